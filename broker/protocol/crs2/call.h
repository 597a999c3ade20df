/* A CRS2 request in progress: a struct request (server/request.h) plus its frame. */
#ifndef PGCURSUS_PROTOCOL_CRS2_CALL_H
#define PGCURSUS_PROTOCOL_CRS2_CALL_H

#include <stdbool.h>
#include <stddef.h>

#include "base/compress.h"
#include "protocol/crs2/arguments.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/trailing_login.h"
#include "protocol/crs2/wire/batch.h"
#include "protocol/crs2/wire/error.h"
#include "protocol/crs2/wire/frame.h"
#include "protocol/crs2/wire/request.h"
#include "server/request.h"

struct command;
struct session;

struct call {
  struct request request; /* first */
  const struct command *command;
  struct frame_header header;
  struct trailing_login login; /* the connection's, which the call can outlive */
  struct buffer encoded;       /* the frame's payload as received */
  struct buffer decoded;       /* the decompressed payload, if compressed */
  struct slice payload;        /* points into one of the two */
  struct request_fields fields;
  struct arguments arguments; /* the validated fields */
  bool is_batch;              /* the payload is a CBV2 batch */
  struct batch batch;
  struct arena batch_arena; /* the batch's records; freed with the payload */
  const char *decode_error; /* why the payload could not be decoded */
  bool reports_limit;       /* private to call.c */
  bool is_malformed_batch;  /* a malformed batch: respond, do not disconnect */
  bool wants_no_response;   /* acks=0: never send a frame */
  bool is_rejected;         /* a client error, whatever its error class */
  /* Set by call_then(). */
  void (*on_success)(struct call *call, const struct control_result *result);
  /* Called once at the end of the call, to free handler state outside the arena. */
  void (*on_free)(struct call *call);

  /* private to call.c and auth.c */
  struct slice concerned_topic;
  void (*proceed)(struct call *call);
  struct buffer text; /* payload for a worker thread to encode */
  void (*build)(struct call *call, struct buffer *out);
  void (*built)(struct call *call);
  enum frame_kind frame_kind; /* of the frames from `build` */
  unsigned frame_count;
  unsigned frame_index; /* being built */
};

static inline struct call *call_of(struct request *request) {
  return container_of(request, struct call, request);
}

/* The call's client connection; NULL if the client has disconnected. */
struct session *call_session(const struct call *call);

static inline struct crs2 *call_crs2(const struct call *call) {
  return container_of(call->request.front_end, struct crs2, base);
}

/* Responses. Each function completes the call, which may be freed before it returns. */

/* Responds OK with a printf-style text. */
void call_reply_format(struct call *call, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void call_reply_bytes(struct call *call, struct slice payload);

/* Responds OK with the payload that `build` appends, on a worker thread if `expected_bytes` is
 * large. `built`, if not NULL, then runs on the event loop to release resources. */
void call_reply_built(struct call *call, size_t expected_bytes,
                      void (*build)(struct call *call, struct buffer *out),
                      void (*built)(struct call *call));

/* A `build` function that appends `call->text`. */
void call_build_text(struct call *call, struct buffer *out);

/* Like call_reply_built(), with several STREAM frames (docs/reference/crs2-wire.md#135-two-frames).
 * `build` is called for each frame in order, with `call->frame_index` set. */
void call_reply_stream_frames(struct call *call, unsigned frame_count, size_t expected_bytes,
                              void (*build)(struct call *call, struct buffer *out),
                              void (*built)(struct call *call));

/* Responds with a typed error. The code determines its class and retryable flag. Field values are
 * copied, and `message` may be NULL. */
void call_fail_with(struct call *call, const char *code, const struct error_field *fields,
                    size_t field_count, const char *message);

#define FIELD_TEXT(field_name, text) \
  { slice_text(field_name), slice_text(text) }
#define FIELD_SLICE(field_name, bytes) \
  { slice_text(field_name), (bytes) }
#define FIELD_NUMBER(call, field_name, number)                                        \
  {                                                                                   \
    slice_text(field_name),                                                           \
        slice_text(arena_format(&(call)->request.arena, "%lld", (long long)(number))) \
  }

#define call_fail(call, code, ...)                                                               \
  call_fail_with((call), (code), (const struct error_field[]){__VA_ARGS__},                      \
                 sizeof((const struct error_field[]){__VA_ARGS__}) / sizeof(struct error_field), \
                 NULL)
#define call_fail_plain(call, code) call_fail_with((call), (code), NULL, 0, NULL)

/* Responds with `code {command=<name>}`, the most common form. */
void call_fail_command(struct call *call, const char *code);

/* Returns the callback to pass to a core function. It calls `on_success` if the query succeeds, and
 * otherwise sends an error (protocol/crs2/errors.c). */
request_callback call_then(struct call *call,
                           void (*on_success)(struct call *call,
                                              const struct control_result *result));

/* The callback that call_then() returns, for handlers that wrap it. */
void call_on_result(struct request *request, const struct control_result *result);

/* Returns the value of a request field, or a null slice if it is absent. */
struct slice call_field(const struct call *call, const char *name);

/* Frees a large payload early, which invalidates all slices into it. */
void call_release_payload(struct call *call);

/* Sets the call's total charge against the memory budget. */
static inline void call_set_charge(struct call *call, size_t bytes) {
  request_set_charge(&call->request, bytes);
}

/* Whether decoding or encoding this many uncompressed bytes would block the event loop for more
 * than a few milliseconds, and so needs a worker thread. */
static inline bool payload_needs_worker(enum compression compression, size_t plain_length) {
  return compression_cost(compression, plain_length) > 512u << 10;
}

static inline bool call_needs_worker(const struct call *call, size_t plain_length) {
  return payload_needs_worker(call->header.compression, plain_length);
}

/* If the request has exceeded a memory limit, sends that error and returns true. Every function
 * that responds starts with this. */
bool call_fail_if_marked(struct call *call);

/* private to session.c: frees the CRS2 part of a request */
void call_free_request(struct request *request);

/* Records a completed call in the request metrics. */
void call_count(const struct call *call);

#endif
