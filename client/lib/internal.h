/* Internal state of a libpgcursus connection. Not installed. */
#ifndef PGCURSUS_CLIENT_INTERNAL_H
#define PGCURSUS_CLIENT_INTERNAL_H

#include "base/arena.h"
#include "base/buffer.h"
#include "base/compress.h"
#include "base/slice.h"
#include "pgcursus_connection.h"

/* Exceeds the broker's request timeout (30 s, plus 5 s to resolve the outcome), so that the client
 * receives the broker's more informative error. */
#define DEFAULT_TIMEOUT_MS 40000

/* A request that awaits its response. */
struct pending_request {
  uint64_t id;
  uint16_t command;
  bool has_response; /* has received a frame; more may follow */
};

struct pgcursus {
  struct pgcursus_transport *transport;
  enum compression compression;
  int timeout_ms; /* < 0: none */
  bool broken;
  uint64_t next_request_id;
  /* Bytes to write: output.data[output_sent ..]. */
  struct buffer output;
  size_t output_sent;
  bool is_congested; /* the last write would have blocked */
  /* Unconsumed input: input.data[input_used ..]. Its first `reply_size` bytes hold the last
   * reply. */
  struct buffer input;
  size_t input_used;
  size_t reply_size;
  bool end_of_input;
  struct buffer plain;             /* the last reply, decompressed */
  struct arena scratch;            /* the last reply, decoded */
  struct pending_request *pending; /* pending[pending_first .. pending_end) */
  size_t pending_first, pending_end, pending_capacity;
  struct pgcursus_error error;
  char problem[256];
};

/* Records an error message and returns `result`. BROKEN also marks the handle broken. */
enum pgcursus_result client_fail(struct pgcursus *client, enum pgcursus_result result,
                                 const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Sets the error to "`what`: `reason`". Returns PGCURSUS_NO_MEMORY if `reason` is
 * memory_is_exhausted, otherwise `result`. */
enum pgcursus_result client_fail_codec(struct pgcursus *client, enum pgcursus_result result,
                                       const char *what, const char *reason);

/* The absolute deadline for a timeout that starts now, or -1 for none. */
int64_t client_deadline(int timeout_ms);

/* Waits for `events` until the deadline: OK, TIMEOUT or BROKEN. */
enum pgcursus_result client_wait(struct pgcursus *client, short events, int64_t deadline);

/* Waits until the socket is ready for `events`: 0, or an errno (ETIMEDOUT after the deadline). */
int client_await_socket(int fd, short events, int64_t deadline);

/* Performs the TLS handshake on a connected socket, which the transport then owns. On failure,
 * closes the socket and returns NULL with a message in `problem`. */
struct pgcursus_transport *client_tls_connect(int fd, const struct pgcursus_tls *options,
                                              const char *host, int64_t deadline, char *problem,
                                              size_t size);

/* Writes queued bytes. Returns OK once all are written, AGAIN or BROKEN. */
enum pgcursus_result client_write_some(struct pgcursus *client);

/* Reads once. Returns OK if bytes arrived, AGAIN, or BROKEN (also at EOF). */
enum pgcursus_result client_read_some(struct pgcursus *client);

/* Unread input. */
struct slice client_input(const struct pgcursus *client);

/* Queues a request frame and, if a response is expected, marks it as pending. */
enum pgcursus_result client_queue(struct pgcursus *client, uint16_t command, struct slice payload,
                                  bool expects_response, uint64_t *request_id);

/* Makes an encoded error the last one of the connection. Returns REJECTED unless that fails. */
enum pgcursus_result client_decode_error(struct pgcursus *client, struct slice payload);

/* Whether another response has been read, in which case poll(2) would not report it. */
bool client_has_frame(const struct pgcursus *client);

/* The fields of one request, with storage for formatted numbers. */
struct field_list {
  struct pgcursus_field fields[16];
  size_t count;
  char numbers[16][24];
};

void field_list_add_bytes(struct field_list *list, const char *name, struct pgcursus_bytes value);
void field_list_add_text(struct field_list *list, const char *name,
                         const char *value); /* NULL: empty */
void field_list_add_unsigned(struct field_list *list, const char *name, uint64_t value);
void field_list_add_signed(struct field_list *list, const char *name, int64_t value);

/* These decode a value of a response, and return false if it is empty or does not fit. */
bool client_read_natural(struct pgcursus_bytes digits, int64_t *number) PGCURSUS_MUST_CHECK;
bool client_read_word(struct pgcursus_bytes word, char *text, size_t size) PGCURSUS_MUST_CHECK;

/* Replaces `*bytes` by a copy in the arena. Returns false if out of memory. */
bool client_keep_bytes(struct arena *arena, struct pgcursus_bytes *bytes) PGCURSUS_MUST_CHECK;

static inline struct slice client_slice(struct pgcursus_bytes bytes) {
  return slice_of(bytes.data, bytes.length);
}

static inline struct pgcursus_bytes client_bytes(struct slice slice) {
  return (struct pgcursus_bytes){.data = slice.data, .length = slice.length};
}

#endif
