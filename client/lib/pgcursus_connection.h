/* The single connection of libpgcursus, on which pgcursus.h builds. The commands and their
 * responses are documented in docs/reference/ of the pgcursus sources.
 *
 * A `struct pgcursus` is one connection. The broker responds in request order, so parallel work
 * needs several connections. A handle may be passed between threads but must not be used by two at
 * once. A connection raises no signals, and starts a thread only to resolve a host name. In a child
 * of fork(2) it is broken, and closing it there sends nothing; a custom transport must see to that
 * itself.
 *
 * The blocking and non-blocking interfaces can be mixed. The blocking calls are pgcursus_call(),
 * pgcursus_publish(), pgcursus_publish_batch() and pgcursus_consume(). For non-blocking use, queue
 * requests with pgcursus_send*(), poll(2) pgcursus_fd() for pgcursus_poll_events(), and then call
 * pgcursus_try_flush() and pgcursus_try_receive().
 *
 * Returned data (reply payloads, errors, records) is owned by the handle and valid until the next
 * call that receives. Running out of memory is reported
 * as a result. It does not reconnect: after PGCURSUS_BROKEN, close the handle and open a new one.
 */
#ifndef PGCURSUS_CONNECTION_H
#define PGCURSUS_CONNECTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PGCURSUS_MUST_CHECK __attribute__((warn_unused_result))

struct pgcursus;

/* A borrowed byte string, not NUL-terminated. */
struct pgcursus_bytes {
  const void *data;
  size_t length;
};

struct pgcursus_bytes pgcursus_text(const char *text);

enum pgcursus_result {
  PGCURSUS_OK = 0,
  PGCURSUS_REJECTED,  /* the broker returned an error: pgcursus_last_error() */
  PGCURSUS_INVALID,   /* invalid request, nothing was sent: pgcursus_problem() */
  PGCURSUS_AGAIN,     /* pgcursus_try_*() would block */
  PGCURSUS_TIMEOUT,   /* no complete response in time; the outcome is unknown */
  PGCURSUS_BROKEN,    /* connection lost or protocol violation; close the handle */
  PGCURSUS_NO_MEMORY, /* out of memory; queued requests and responses are kept */
  /* Only from the functions of pgcursus.h: */
  PGCURSUS_ABORTED, /* a rebalance or another writer was faster; continue as the function says */
  PGCURSUS_INTERRUPTED, /* should_stop() has ended a wait or the retries */
  PGCURSUS_END,         /* a consumer with stops_at_end has read everything */
};

enum pgcursus_compression {
  PGCURSUS_NONE = 0,
  PGCURSUS_GZIP = 1,
  PGCURSUS_SNAPPY = 2,
  PGCURSUS_LZ4 = 3,
};

/* ---- transport ------------------------------------------------------------------------------- */

/* A byte transport. Plain TCP and TLS are built in. For a custom transport, embed this struct as
 * the first member of your own. All callbacks must be non-blocking. */
struct pgcursus_transport {
  int fd;            /* descriptor to poll */
  short read_wants;  /* POLLIN, or POLLOUT while a read needs a write first */
  short write_wants; /* POLLOUT, or POLLIN while a write needs a read first */
  /* Return the bytes transferred, 0 from read at EOF, or -1 with errno (EAGAIN: would block). */
  ssize_t (*read)(struct pgcursus_transport *transport, void *data, size_t size);
  ssize_t (*write)(struct pgcursus_transport *transport, const void *data, size_t length);
  void (*close)(struct pgcursus_transport *transport); /* also frees it */
  /* Describes the last read or write error. If NULL or empty, errno is used. */
  const char *(*problem)(const struct pgcursus_transport *transport);
};

/* Takes ownership of a connected stream socket and makes it non-blocking. If out of memory, closes
 * the socket and returns NULL. */
struct pgcursus_transport *pgcursus_transport_socket(int fd);

/* ---- connection ------------------------------------------------------------------------------ */

/* Options for TLS 1.2 or later. A zeroed struct verifies the broker's certificate against the
 * system trust store and the host name. */
struct pgcursus_tls {
  const char *ca_file;     /* CA certificate, PEM; NULL = system trust store */
  const char *cert_file;   /* client certificate, PEM; set with key_file */
  const char *key_file;    /* PEM, without a passphrase */
  const char *server_name; /* name to verify; NULL = `host` */
  bool insecure;           /* skip verification; allows man-in-the-middle attacks */
};

struct pgcursus_options {
  const char *host; /* name or address; NULL = 127.0.0.1; ignored with `transport` */
  const char *port; /* NULL = 9000 */
  /* Accepted codecs in order of preference. NULL = no compression. */
  const enum pgcursus_compression *compressions;
  size_t compression_count; /* at most 4, no duplicates */
  int timeout_ms; /* for connecting and for each response; 0 = 40,000, negative = no limit */
  const struct pgcursus_tls *tls;       /* NULL = plaintext; ignored with `transport` */
  struct pgcursus_transport *transport; /* connected; owned by the library, even on failure */
};

/* Connects and negotiates with the first of the host's addresses that works. They share the timeout
 * equally. On failure, returns NULL with a message of at most `size` bytes in `problem`. errno is
 * then EKEYREJECTED if the TLS options are unusable or either side has rejected a certificate, so
 * that a retry would fail too. */
struct pgcursus *pgcursus_connect(const struct pgcursus_options *options, char *problem,
                                  size_t size) PGCURSUS_MUST_CHECK;

/* Opens the TCP or TLS connection that pgcursus_connect() would use, without the CRS2 handshake.
 * Returns NULL with a message in `problem`. The caller closes it, or passes it as `transport`. */
struct pgcursus_transport *pgcursus_transport_connect(const struct pgcursus_options *options,
                                                      char *problem,
                                                      size_t size) PGCURSUS_MUST_CHECK;

/* Closes the connection immediately. The broker may still execute requests in flight. Accepts
 * NULL. */
void pgcursus_close(struct pgcursus *client);

enum pgcursus_compression pgcursus_negotiated(const struct pgcursus *client);
const char *pgcursus_compression_name(enum pgcursus_compression compression);
bool pgcursus_compression_by_name(const char *name,
                                  enum pgcursus_compression *compression) PGCURSUS_MUST_CHECK;

/* Sets the timeout for later calls, as in struct pgcursus_options. */
void pgcursus_set_timeout(struct pgcursus *client, int timeout_ms);

/* The error message for the last result that was INVALID, TIMEOUT, BROKEN or NO_MEMORY. */
const char *pgcursus_problem(const struct pgcursus *client);

/* ---- requests and responses ------------------------------------------------------------------ */

struct pgcursus_field {
  struct pgcursus_bytes name;
  struct pgcursus_bytes value; /* any bytes */
};

/* What to do after an error. */
enum pgcursus_action {
  PGCURSUS_GIVE_UP, /* trying again would fail too, or could store something twice */
  PGCURSUS_RETRY,   /* repeat the call; in a delivery report, produce the record again */
  /* The work since the last poll or load is void. Abort the transaction, if one is open, discard
   * what you have derived from that work, and poll, load or begin again. */
  PGCURSUS_START_OVER,
};

/* An error of the broker or the library. */
struct pgcursus_error {
  struct pgcursus_bytes code;
  int error_class;        /* CRS2 error class, from 1 (validation) to 8 (internal) */
  const char *class_name; /* "validation", ... */
  bool retryable;
  struct pgcursus_bytes message;
  size_t field_count;
  const struct pgcursus_field *fields;
  const char *readable; /* the whole error on one line, beginning "ERROR: " */
  enum pgcursus_action action;
};

struct pgcursus_reply {
  uint64_t request_id;
  uint16_t command;   /* as from pgcursus_command_by_name() */
  bool is_stream;     /* a stream frame (kind 5) rather than a response (kind 4) */
  bool is_stream_end; /* the stream has ended; the payload has the reason */
  struct pgcursus_bytes
      payload; /* decompressed: text "OK ...", JSON, a batch, or an encoded error */
};

/* The error of the last REJECTED result, valid until the next response is received. */
const struct pgcursus_error *pgcursus_last_error(const struct pgcursus *client);

/* The value of an error's field, or empty if it is absent. */
struct pgcursus_bytes pgcursus_error_field(const struct pgcursus_error *error, const char *name);

/* The number of a command, by case-insensitive name, or 0 if it is unknown. */
uint16_t pgcursus_command_by_name(const char *name);
const char *pgcursus_command_name(uint16_t command);

/* Sends one request and waits for its response. A PUBLISH with acks 0 has no response and returns
 * OK with an empty reply once it is written. Returns INVALID if earlier responses are
 * outstanding. */
enum pgcursus_result pgcursus_call(struct pgcursus *client, uint16_t command,
                                   const struct pgcursus_field *fields, size_t field_count,
                                   struct pgcursus_reply *reply) PGCURSUS_MUST_CHECK;

/* Queues a request. `request_id` may be NULL. Field names must be unique. */
enum pgcursus_result pgcursus_send(struct pgcursus *client, uint16_t command,
                                   const struct pgcursus_field *fields, size_t field_count,
                                   uint64_t *request_id) PGCURSUS_MUST_CHECK;

/* Writes all queued requests within the timeout, buffering responses meanwhile to avoid a deadlock.
 */
enum pgcursus_result pgcursus_flush(struct pgcursus *client) PGCURSUS_MUST_CHECK;

/* Flushes and waits for the next response, both within the timeout. Returns BROKEN if a response
 * arrives out of request order. `reply` is also filled in for REJECTED. */
enum pgcursus_result pgcursus_receive(struct pgcursus *client,
                                      struct pgcursus_reply *reply) PGCURSUS_MUST_CHECK;

/* The number of requests that await a response. */
size_t pgcursus_outstanding(const struct pgcursus *client);

/* Non-blocking variants. On AGAIN, poll pgcursus_fd() for pgcursus_poll_events(). */
enum pgcursus_result pgcursus_try_flush(struct pgcursus *client) PGCURSUS_MUST_CHECK;
enum pgcursus_result pgcursus_try_receive(struct pgcursus *client,
                                          struct pgcursus_reply *reply) PGCURSUS_MUST_CHECK;
int pgcursus_fd(const struct pgcursus *client);
short pgcursus_poll_events(const struct pgcursus *client);

/* For load generators: sends a complete frame, already encoded with the negotiated compression. Its
 * request ID is overwritten. `expects_response` is false for acks 0. */
enum pgcursus_result pgcursus_send_frame(struct pgcursus *client, uint8_t *frame, size_t length,
                                         bool expects_response) PGCURSUS_MUST_CHECK;

/* ---- records --------------------------------------------------------------------------------- */

/* A zeroed struct with a payload is a valid record to publish. */
struct pgcursus_record {
  uint64_t offset; /* received records only */
  struct pgcursus_bytes payload;
  struct pgcursus_bytes key;
  int64_t timestamp_ms; /* Unix milliseconds; 0 = none */
  struct pgcursus_bytes producer_id;
  uint64_t sequence;
  int64_t epoch;
  struct pgcursus_bytes event_type;
  uint32_t schema_version;
  uint64_t aggregate_version;
  struct pgcursus_bytes metadata;
  /* These two are an extension of pgcursus. They can be published only in a batch, and are received
   * only with `with_headers`. `headers` is empty, or a count and then each name and value with its
   * length. All are 32-bit big-endian integers, and the length of a null value is -1. */
  struct pgcursus_bytes headers;
  bool is_tombstone; /* the payload is null */
  /* Received records only: */
  struct pgcursus_bytes transactional_id;
  struct pgcursus_bytes transaction_state;  /* empty, "open", "committed", "aborted" */
  struct pgcursus_bytes transaction_marker; /* empty, "commit", "abort" */
  struct pgcursus_bytes event_id;
  struct pgcursus_bytes payload_digest;
};

/* Reads the header at `*position` of a record's `headers`, and advances. Begin with 0. Returns
 * false after the last one. A null value has NULL data. */
bool pgcursus_next_header(struct pgcursus_bytes headers, size_t *position,
                          struct pgcursus_field *header);

/* Encodes a record's `headers`. Returns their length, and writes them only if that is at most
 * `size`. */
size_t pgcursus_encode_headers(const struct pgcursus_field *headers, size_t count, void *out,
                               size_t size);

struct pgcursus_batch {
  struct pgcursus_bytes topic;
  int32_t partition;
  struct pgcursus_bytes acks; /* "", "0", "none", "1", "-1" or "all"; "" = "1", "none" = "0" */
  bool idempotent;
  size_t record_count; /* at most 100,000 */
  const struct pgcursus_record *records;
};

/* The acknowledgement of a PUBLISH. `last_offset` is -1 for acks 0. */
struct pgcursus_ack {
  int64_t last_offset;
  uint64_t sequence_start;
  uint64_t sequence_end;
};

/* Publishes one record. If `partition` is negative, the broker chooses it. `acks` is as in a batch;
 * NULL = "1". The record's producer ID must not be empty. */
enum pgcursus_result pgcursus_publish(struct pgcursus *client, const char *topic, int32_t partition,
                                      const char *acks, bool idempotent,
                                      const struct pgcursus_record *record,
                                      struct pgcursus_ack *ack) PGCURSUS_MUST_CHECK;

/* Like pgcursus_publish(), but only queues the request. */
enum pgcursus_result pgcursus_send_publish(struct pgcursus *client, const char *topic,
                                           int32_t partition, const char *acks, bool idempotent,
                                           const struct pgcursus_record *record,
                                           uint64_t *request_id) PGCURSUS_MUST_CHECK;

/* Publishes a batch to one partition, atomically. */
enum pgcursus_result pgcursus_publish_batch(struct pgcursus *client,
                                            const struct pgcursus_batch *batch,
                                            struct pgcursus_ack *ack) PGCURSUS_MUST_CHECK;
enum pgcursus_result pgcursus_send_batch(struct pgcursus *client,
                                         const struct pgcursus_batch *batch,
                                         uint64_t *request_id) PGCURSUS_MUST_CHECK;

/* Decodes a PUBLISH response. Returns BROKEN if it is not an acknowledgement. */
enum pgcursus_result pgcursus_read_ack(struct pgcursus *client, const struct pgcursus_reply *reply,
                                       struct pgcursus_ack *ack) PGCURSUS_MUST_CHECK;

struct pgcursus_fetch {
  const char *topic;
  int32_t partition;
  uint64_t offset;
  const char *member;    /* NULL = "pgcursus" */
  const char *group;     /* NULL = default group; its committed offset overrides `offset` */
  const char *isolation; /* NULL = read_committed */
  unsigned max_records;  /* 0 = as many as the broker allows */
  unsigned wait_ms;      /* long poll, at most 30,000; added to the timeout */
  bool with_headers;     /* receive headers and tombstones; otherwise headers arrive as metadata */
  bool is_standalone;    /* ignore `group` and read from `offset`; needs no rights on a group */
};

/* Sends one CONSUME and waits for the batch, which may be empty. */
enum pgcursus_result pgcursus_consume(struct pgcursus *client, const struct pgcursus_fetch *fetch,
                                      struct pgcursus_batch *batch) PGCURSUS_MUST_CHECK;
enum pgcursus_result pgcursus_send_consume(struct pgcursus *client,
                                           const struct pgcursus_fetch *fetch,
                                           uint64_t *request_id) PGCURSUS_MUST_CHECK;

/* Queues a STREAM request. `group` is required and `wait_ms` is ignored. Call pgcursus_receive()
 * until is_stream_end; it returns batches, and an empty keepalive at least every 5 s. After the
 * first frame, the connection cannot be used for other requests. */
enum pgcursus_result pgcursus_send_stream(struct pgcursus *client,
                                          const struct pgcursus_fetch *fetch,
                                          uint64_t *request_id) PGCURSUS_MUST_CHECK;

/* True when a payload is a batch rather than text. */
bool pgcursus_is_batch(struct pgcursus_bytes payload);

/* Decodes a batch. Returns BROKEN if it is malformed. */
enum pgcursus_result pgcursus_read_batch(struct pgcursus *client,
                                         const struct pgcursus_reply *reply,
                                         struct pgcursus_batch *batch) PGCURSUS_MUST_CHECK;

/* The partition of a key in a topic whose METADATA has partitioner=murmur2: the one that Kafka's
 * Java producer chooses. */
int32_t pgcursus_murmur2_partition(struct pgcursus_bytes key, int32_t partition_count);

/* The same for partitioner=hash_key: FNV-1a 64 of the key modulo the partition count. */
int32_t pgcursus_partition_of_key(struct pgcursus_bytes key, int32_t partition_count);

/* The value of `name` in a response of the form "OK name=value ...", or empty if it is absent. A
 * value ends at a space, except within a list such as "[0 1]". */
struct pgcursus_bytes pgcursus_ok_field(struct pgcursus_bytes text, const char *name);

/* The value of a member of a JSON object, such as the response to DESCRIBE or GROUP_STATUS, or
 * empty if it is absent or the text is not valid. The value is JSON text again, so a string keeps
 * its quotes. If `json` is an array, `name` is an index such as "0". */
struct pgcursus_bytes pgcursus_json_field(struct pgcursus_bytes json, const char *name);

/* A partition that is assigned to a member of a group. */
struct pgcursus_assigned {
  struct pgcursus_bytes topic; /* points into the response; empty if the request named the topic */
  int32_t partition;
};

/* Parses the response to JOIN_GROUP or SYNC_GROUP, whose list may have spaces or commas. Sets
 * `*count` to the number of partitions, and stores up to `capacity` of them. Returns false if the
 * assignment is missing or malformed. */
bool pgcursus_parse_assignment(struct pgcursus_bytes text, struct pgcursus_assigned *items,
                               size_t capacity, size_t *count);

#ifdef __cplusplus
}
#endif

#endif
