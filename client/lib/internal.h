/* Internal state of a libpgcursus connection. Not installed. */
#ifndef PGCURSUS_CLIENT_INTERNAL_H
#define PGCURSUS_CLIENT_INTERNAL_H

#include <openssl/types.h>
#include <pthread.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/compress.h"
#include "base/slice.h"
#include "pgcursus_connection.h"

/* Exceeds the broker's request timeout (30 s, plus 5 s to resolve the outcome), so that the client
 * receives the broker's more informative error. */
#define DEFAULT_TIMEOUT_MS 40000
#define DEFAULT_PORT "9000"

/* A number that differs in every child of fork(2) from that of its ancestors. It needs no system
 * call. Each handle remembers the one in which it was opened. */
unsigned client_process(void);

/* Starts a thread that blocks all signals. */
bool client_start_thread(pthread_t *thread, void *(*run)(void *),
                         void *argument) PGCURSUS_MUST_CHECK;

bool client_is_ip_address(const char *host);

/* A request that awaits its response. */
struct pending_request {
  uint64_t id;
  uint16_t command;
  bool has_response; /* has received a frame; more may follow */
};

struct pgcursus {
  struct pgcursus_transport *transport;
  struct pgcursus_session *session; /* which may end its waits, or NULL */
  unsigned process;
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

/* Returns BROKEN if the handle is broken, or belongs to another process. */
enum pgcursus_result client_check_usable(struct pgcursus *client);

/* The loaded certificates, which any number of connections share. Zeroed: none yet. */
struct tls_context {
  SSL_CTX *ssl;
  uint64_t version; /* of the files */
};

struct failure;

/* Loads the files, unless they are unchanged. If they have changed and are not valid, as in the
 * middle of a renewal, the earlier ones stay in use. */
bool tls_context_load(struct tls_context *context, const struct pgcursus_tls *options,
                      struct failure *failure);

/* Returns another reference, which any thread may use. */
struct tls_context tls_context_share(const struct tls_context *context);
void tls_context_release(struct tls_context *context);

/* Takes ownership of a non-blocking socket, for TLS to the server `name`. After a failure, errno
 * is EKEYREJECTED if the name is not valid. */
struct pgcursus_transport *client_tls_open(int fd, const struct tls_context *context,
                                           const char *name);

/* Continues the handshake. If it returns false, errno is EAGAIN to wait for `read_wants`, or else
 * the transport has a problem. */
bool client_tls_handshake(struct pgcursus_transport *transport) PGCURSUS_MUST_CHECK;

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

static inline enum pgcursus_action client_action_of(enum pgcursus_result result,
                                                    bool is_retryable) {
  if (result == PGCURSUS_ABORTED) return PGCURSUS_START_OVER;
  return is_retryable ? PGCURSUS_RETRY : PGCURSUS_GIVE_UP;
}

static inline struct slice client_slice(struct pgcursus_bytes bytes) {
  return slice_of(bytes.data, bytes.length);
}

static inline struct pgcursus_bytes client_bytes(struct slice slice) {
  return (struct pgcursus_bytes){.data = slice.data, .length = slice.length};
}

#endif
