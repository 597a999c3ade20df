/* A CRS2 request, from its frame to its answer: a request (server/request.h) with the frame that it
 * came in. */
#ifndef PGCURSUS_PROTOCOL_CRS2_CALL_H
#define PGCURSUS_PROTOCOL_CRS2_CALL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/compress.h"
#include "db/values.h"
#include "protocol/crs2/arguments.h"
#include "protocol/crs2/wire/batch.h"
#include "protocol/crs2/wire/error.h"
#include "protocol/crs2/wire/frame.h"
#include "protocol/crs2/wire/request.h"
#include "server/request.h"

struct command;
struct crs2;
struct session;

struct call {
  union { /* first */
    struct request request;
    struct request; /* call->arena, call->deadline_us and the like */
    struct {        /* its first two members, by the names and types that they have here */
      struct session *session; /* NULL: the client has gone */
      struct crs2 *crs2;
    };
  };
  const struct command *command;
  struct frame_header header;
  struct buffer encoded; /* the frame's payload as received */
  struct buffer decoded; /* decompressed, when it was compressed */
  struct slice payload;  /* a view of one of them */
  struct request_fields fields;
  struct arguments arguments; /* the same, as the command's row reads them */
  bool is_batch;              /* the payload is a CBV2 batch */
  struct batch batch;
  struct arena batch_arena; /* the batch's records; goes with the payload */
  const char *refusal;      /* why the payload cannot be read */
  bool is_refused_batch;    /* ... but it was meant as a batch: answered, not cut off */
  bool wants_no_answer;     /* acks=0: never a frame */
  bool is_refused;          /* by a rule: no fault of the node's, whatever class the error has */
  /* The last question to PostgreSQL: who makes an answer of its rows, and these. */
  void (*answer_rows)(struct call *call, const PGresult *rows);
  const PGresult *rows;
  /* Gives back what a handler holds outside the arena; called once, when the call ends. */
  void (*on_free)(struct call *call);

  /* private to call.c and auth.c */
  struct slice concerned_topic;
  void (*proceed)(struct call *call);
  struct buffer text; /* of an answer that a worker encodes */
  void (*build)(struct call *call, struct buffer *out);
  void (*built)(struct call *call);
  enum frame_kind frame_kind; /* of what `build` makes */
  unsigned frame_count;
  unsigned frame_index; /* being built */
};

/* Answers. Each ends the call: it may be freed when the function returns. */

/* OK with a text made like printf. */
void call_reply_format(struct call *call, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void call_reply_bytes(struct call *call, struct slice payload);

/* OK with a payload that `build` appends to a buffer; on a worker thread when `expected_bytes` is
 * large. `built` (may be NULL) is called on the loop before the call ends, to give back what
 * `build` needed. */
void call_reply_built(struct call *call, size_t expected_bytes,
                      void (*build)(struct call *call, struct buffer *out),
                      void (*built)(struct call *call));

/* The same with several frames, as STREAM frames with status OK (crs2-wire 13.5): `build` is called
 * for each in order, and `call->frame_index` says for which. */
void call_reply_stream_frames(struct call *call, unsigned frame_count, size_t expected_bytes,
                              void (*build)(struct call *call, struct buffer *out),
                              void (*built)(struct call *call));

/* A typed error; class and retryable come from the registry by code. Field values are copied.
 * `message` may be NULL. */
void call_fail_with(struct call *call, const char *code, const struct error_field *fields,
                    size_t field_count, const char *message);

#define FIELD_TEXT(field_name, text) \
  { slice_text(field_name), slice_text(text) }
#define FIELD_SLICE(field_name, bytes) \
  { slice_text(field_name), (bytes) }
#define FIELD_NUMBER(call, field_name, number) \
  { slice_text(field_name), slice_text(arena_format(&(call)->arena, "%lld", (long long)(number))) }

#define call_fail(call, code, ...)                                                               \
  call_fail_with((call), (code), (const struct error_field[]){__VA_ARGS__},                      \
                 sizeof((const struct error_field[]){__VA_ARGS__}) / sizeof(struct error_field), \
                 NULL)
#define call_fail_plain(call, code) call_fail_with((call), (code), NULL, 0, NULL)

/* `code {command=<name>}`, the commonest shape. */
void call_fail_command(struct call *call, const char *code);

/* Asks PostgreSQL, with a struct db_value for each parameter of the statement. `answer` gets the
 * rows, which stay as long as the call; every failure is answered for it (protocol/crs2/errors.c).
 */
#define call_ask(call, statement, answer, ...) \
  call_ask_with((call), (statement), (answer), DB_VALUES(__VA_ARGS__))
void call_ask_with(struct call *call, const struct control_statement *statement,
                   void (*answer)(struct call *call, const PGresult *rows),
                   const struct db_value *values);

/* What becomes of the answer, for who gives request_query() a callback of its own. */
void call_on_answer(struct request *request, const struct control_result *result);

/* The value of a request field; an absent one is the empty slice. */
struct slice call_field(const struct call *call, const char *name);

/* True when the field was sent, even empty. */
bool call_has_field(const struct call *call, const char *name);

/* Forgets the request's bytes early, when a handler has taken what it needs of a large one. Slices
 * of the payload are invalid afterwards. */
void call_release_payload(struct call *call);

/* Moves the charge on the memory budget to `bytes` in all. */
static inline void call_set_charge(struct call *call, size_t bytes) {
  request_set_charge(&call->request, bytes);
}

/* Decoding or encoding that many plain bytes would hold the loop for more than a few milliseconds:
 * a worker does it. */
static inline bool call_needs_worker(const struct call *call, size_t plain_length) {
  return compression_cost(call->header.compression, plain_length) > 512u << 10;
}

/* private to session.c: the protocol's part in freeing a request */
void call_free_request(struct request *request);

/* Counts a call that has ended, with or without an answer. */
void call_count(const struct call *call);

#endif
