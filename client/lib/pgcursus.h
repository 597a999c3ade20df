/* libpgcursus: the client library of pgcursus. It speaks CRS2 ("Wire v2").
 *
 * Open a session, and with it a producer or a consumer, or load an aggregate. They connect, log in,
 * follow redirects and retry by themselves. pgcursus_connection.h has the single connection below
 * them, the types of records and errors, and the results.
 *
 * A session and the handles made from it belong to one thread at a time. All work happens during
 * calls, apart from a group's heartbeats and resolving host names. Callbacks run during calls too,
 * and must not call the handle that they belong to. Options must not be NULL. A zeroed struct has
 * the defaults, and the library copies all options.
 *
 * After a result other than PGCURSUS_OK, pgcursus_session_error() tells why, and its `action` what
 * to do next. The handles stay usable. The library never terminates the process, and raises no
 * signals.
 *
 * A call that needs a response waits for it as timeout_ms and retry_ms allow. A call that has a
 * timeout of its own, or is said not to wait, can take 0.1 s longer for each connection that it is
 * opening. Closing a producer or a consumer waits about 2 s at most, and a session not at all.
 *
 * After fork(2), a child sends and receives nothing for its parent, not even when it closes a
 * handle. A session and a producer continue there with new connections and a new ID, and without
 * the parent's records. A consumer, and a producer with a transactional_id or a producer_id, fail
 * with PGCURSUS_INVALID, and can only be closed.
 *
 * Experimental: the ABI may change in a minor release, so rebuild programs for each one. */
#ifndef PGCURSUS_H
#define PGCURSUS_H

#include <poll.h>

#include "pgcursus_connection.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- sessions -------------------------------------------------------------------------------- */

struct pgcursus_session;

struct pgcursus_config {
  /* "host:port,[::1]:port"; NULL = 127.0.0.1:9000. All their addresses are tried in turn, each for
   * up to 5 s per step of connecting. */
  const char *brokers;
  const char *user, *password;               /* NULL = no login */
  const struct pgcursus_tls *tls;            /* NULL = plaintext; changed files are loaded again */
  enum pgcursus_compression compressions[4]; /* in order of preference */
  size_t compression_count;                  /* 0 = no compression */
  int timeout_ms;                            /* for each response and host name; 0 = 40,000 */
  /* How long after its first failure an operation may be attempted again, with a backoff of 0.1 to
   * 2 s. Its last failure is then the result. 0 = 120,000; negative = no retries. */
  int retry_ms;
  int socket_buffer_bytes; /* in each direction; 0 = as the kernel tunes it */
  void *context;           /* for the two callbacks, which may be NULL */
  void (*on_retry)(void *context, const struct pgcursus_error *error); /* once for each outage */
  /* Asked before each retry, and every 0.1 s of a wait for a connection, a response or a flush. If
   * it is true, nothing is retried, and the wait ends within 2 s, or 0.5 s after one that has ended
   * so, such as an abort after a commit. The result is PGCURSUS_INTERRUPTED, unless a transaction
   * may have committed. A last commit thus still reaches a healthy broker. */
  bool (*should_stop)(void *context);
};

/* Does not connect yet. Returns NULL if out of memory. */
struct pgcursus_session *pgcursus_session_open(const struct pgcursus_config *config)
    PGCURSUS_MUST_CHECK;

/* Close its producers and consumers first. All functions that close accept NULL. */
void pgcursus_session_close(struct pgcursus_session *session);

/* The reason for the last failed call, valid until the next call. Print its `readable`. If it is
 * not a broker's error, its class is 0, and its code is that of the result, such as "timeout". */
const struct pgcursus_error *pgcursus_session_error(const struct pgcursus_session *session);

/* Sends any command that has one response, on the connection that the session's handles share. It
 * is retried, so it must be safe to repeat. The reply is valid until the next call. */
enum pgcursus_result pgcursus_session_call(struct pgcursus_session *session, const char *command,
                                           const struct pgcursus_field *fields, size_t field_count,
                                           struct pgcursus_reply *reply) PGCURSUS_MUST_CHECK;

/* Lends that connection, after connecting if necessary. It is valid until the next call. */
enum pgcursus_result pgcursus_session_connection(struct pgcursus_session *session,
                                                 struct pgcursus **connection) PGCURSUS_MUST_CHECK;

/* Opens and logs in another connection, which the caller closes. It tries each broker once. */
enum pgcursus_result pgcursus_session_connect(struct pgcursus_session *session,
                                              struct pgcursus **connection) PGCURSUS_MUST_CHECK;

/* Changes retry_ms, also for the handles that are open. */
void pgcursus_session_set_retry(struct pgcursus_session *session, int retry_ms);

/* ---- producers ------------------------------------------------------------------------------- */

struct pgcursus_producer;
struct pgcursus_consumer;

#define PGCURSUS_ANY_PARTITION (-1)
#define PGCURSUS_MAX_OWN 16 /* descriptors of the caller in one wait */

enum pgcursus_outcome {
  PGCURSUS_STORED,  /* in a transaction, it still depends on the commit */
  PGCURSUS_FAILED,  /* it is not stored */
  PGCURSUS_UNKNOWN, /* it was sent, and may be stored; always the outcome with acks "0" */
};

/* The report on one record, valid during the callback. */
struct pgcursus_delivery {
  enum pgcursus_outcome outcome;
  const struct pgcursus_error *error; /* NULL unless something has gone wrong */
  const char *topic;
  int32_t partition; /* PGCURSUS_ANY_PARTITION if the broker has chosen it */
  int64_t offset;    /* -1 in a transaction, and unless it is stored */
  const struct pgcursus_record *record;
  void *tag;       /* as passed to pgcursus_produce() */
  bool ends_batch; /* the records of a batch have the same outcome */
};

struct pgcursus_producer_options {
  /* "all" (the default), "1" or "0". With "all", records are numbered, so that a retry stores no
   * duplicate. A record without a number is never sent again if it may be stored. Records also have
   * none if the client may not describe the topic, and names no partition. */
  const char *acks;
  int linger_ms;                      /* how long a batch that is not full waits for more records */
  size_t batch_records;               /* at most 100,000; 0 = 1,000. A batch also ends at 1 MiB */
  size_t buffer_bytes;                /* of the records without an outcome; 0 = 32 MiB */
  const char *transactional_id;       /* one for each running instance, the same after a restart */
  struct pgcursus_consumer *consumer; /* whose offsets the transactions commit; may be NULL */
  /* NULL = a random ID. Records with an ID of your own are numbered only if `numbers_from_1` is
   * set. The same input can then be sent again without duplicates, while the topic has the same
   * partitions. A higher epoch starts anew. */
  const char *producer_id;
  bool numbers_from_1;
  int64_t epoch;
  /* After a record that was not stored, the producer stops for good, and fails all that it has not
   * sent. If they are numbered, no partition then has a gap. `numbers_from_1` implies it. */
  bool stops_at_failure;
  void *context;
  void (*on_delivery)(void *context, const struct pgcursus_delivery *delivery); /* may be NULL */
};

enum pgcursus_result pgcursus_producer_open(
    struct pgcursus_session *session, const struct pgcursus_producer_options *options,
    struct pgcursus_producer **producer) PGCURSUS_MUST_CHECK;

/* Copies a record into its partition's batch. The partition is given, or follows from the key as
 * the topic's partitioner says, or is the next one in turn. After OK, on_delivery is called exactly
 * once for the record, and otherwise never. An invalid record, such as one above max.message.bytes,
 * fails alone; only with acks "0" is its batch lost with it.
 *
 * It waits while the buffer is full, and if it has to choose the partition without a description of
 * the topic. That is so for the first record, after the broker has not found the topic or
 * partition, and after about 10,000 other topics. A description is renewed after five minutes,
 * without waiting.
 *
 * It sends only full batches. Call pgcursus_producer_poll() or pgcursus_producer_flush() when you
 * have no more records for now. */
enum pgcursus_result pgcursus_produce(struct pgcursus_producer *producer, const char *topic,
                                      int32_t partition, const struct pgcursus_record *record,
                                      void *tag) PGCURSUS_MUST_CHECK;

/* Sends the batches that are due and reports outcomes. It first waits for up to `timeout_ms` until
 * there is such work, a signal arrives, or one of the caller's own descriptors is ready, as in
 * poll(2). `own` may be NULL, and a negative timeout has no limit. It fails only if the producer
 * has stopped, or has given up retrying. */
enum pgcursus_result pgcursus_producer_poll(struct pgcursus_producer *producer, struct pollfd *own,
                                            size_t own_count, int timeout_ms) PGCURSUS_MUST_CHECK;

/* Waits until every record has its outcome. Returns the first failure since the last flush.
 * Outside a transaction its action is to give up, because only on_delivery knows what to repeat. */
enum pgcursus_result pgcursus_producer_flush(struct pgcursus_producer *producer)
    PGCURSUS_MUST_CHECK;

/* Does not flush: the remaining records are reported as FAILED or UNKNOWN. It aborts an open
 * transaction. */
void pgcursus_producer_close(struct pgcursus_producer *producer);

/* ---- consumers ------------------------------------------------------------------------------- */

#define PGCURSUS_NO_OFFSET (-1)

struct pgcursus_partition {
  const char *topic;
  int32_t partition;
  int64_t offset;     /* the first to read; PGCURSUS_NO_OFFSET = by auto_offset_reset */
  int64_t end_offset; /* with stops_at_end, the first not to read; PGCURSUS_NO_OFFSET = none */
};

/* A member's partitions after a join or a rebalance, with their committed offsets. */
struct pgcursus_assignment {
  const char *member;
  int64_t generation;
  bool is_new_member; /* it has lost its earlier partitions, if it had any */
  struct pgcursus_partition *partitions;
  size_t count;
};

/* Where to read without a committed offset, and after retention has passed the position. A group
 * reads a partition or a topic that it has gained later from its start. */
enum pgcursus_offset_reset {
  PGCURSUS_RESET_EARLIEST,
  PGCURSUS_RESET_LATEST,
  PGCURSUS_RESET_ERROR, /* begin at the earliest; later, fail with OFFSET_OUT_OF_RANGE */
};

struct pgcursus_consumer_options {
  const char *group; /* NULL = read the partitions of pgcursus_consumer_assign() */
  /* Of the group: "orders", "orders,refunds", or a pattern such as "shop.*", which gains new topics
   * whenever a member joins. A group without members accepts other topics, and keeps its offsets.
   */
  const char *topics;
  const char *client_id; /* the beginning of the member's ID; NULL = "pgcursus" */
  enum pgcursus_offset_reset auto_offset_reset;
  bool reads_uncommitted; /* also the records of open and aborted transactions, and markers */
  bool streams;           /* the broker pushes records (STREAM), instead of being polled */
  bool stops_at_end;      /* of each partition, instead of waiting; not with `streams` */
  bool stores_manually;   /* commit only what pgcursus_consumer_store() has marked */
  /* A member has a thread and a connection of its own for heartbeats, so it keeps its partitions
   * while the application is busy. The thread blocks all signals, and calls no callback. It pauses
   * if the application has not polled or committed for max_poll_interval_ms, and the group then
   * takes the partitions away. */
  int heartbeat_interval_ms; /* 0 = 3,000 */
  int max_poll_interval_ms;  /* 0 = 300,000; negative = no limit */
  void *context;
  /* May be NULL. It may change the two offsets of partitions that are new to the member, and use
   * the session. The call that has caused it fails with any result but OK. */
  enum pgcursus_result (*on_assignment)(void *context, struct pgcursus_assignment *assignment);
};

/* A member joins its group in the first poll. A consumer uses at most seven connections.
 *
 * A restore, a failover or a truncation can lose records that it has returned, and others then get
 * their offsets. A member returns to its committed offsets whenever PostgreSQL has recovered. Any
 * other consumer returns to the first lost offset, or with PGCURSUS_RESET_ERROR fails. */
enum pgcursus_result pgcursus_consumer_open(
    struct pgcursus_session *session, const struct pgcursus_consumer_options *options,
    struct pgcursus_consumer **consumer) PGCURSUS_MUST_CHECK;

/* Adds a partition to a consumer without a group. For one that any consumer has, it only moves the
 * position, and discards the records that were fetched ahead. A group's committed offset never
 * moves back, so commits are rejected with offset_regression until the position has reached it. */
enum pgcursus_result pgcursus_consumer_assign(struct pgcursus_consumer *consumer,
                                              const struct pgcursus_partition *partition)
    PGCURSUS_MUST_CHECK;

/* Returns up to `max_records` of one partition, in order. They are valid until the next poll,
 * and the topic's name ends with NUL. The batch is empty after `timeout_ms` or a signal. Joining
 * and following a rebalance need responses, and so can take longer.
 *
 * With stops_at_end, the result is PGCURSUS_END after the last record. If reading a partition has
 * failed, `batch` names it. */
enum pgcursus_result pgcursus_consumer_poll(struct pgcursus_consumer *consumer, size_t max_records,
                                            int timeout_ms,
                                            struct pgcursus_batch *batch) PGCURSUS_MUST_CHECK;

/* For an event loop: waits until a poll may have something to do, or as pgcursus_producer_poll().
 */
enum pgcursus_result pgcursus_consumer_wait(struct pgcursus_consumer *consumer, struct pollfd *own,
                                            size_t own_count, int timeout_ms) PGCURSUS_MUST_CHECK;

/* With stores_manually: marks a partition's records before `next_offset` as processed. It ignores a
 * partition that the member no longer has. */
void pgcursus_consumer_store(struct pgcursus_consumer *consumer, const char *topic,
                             int32_t partition, uint64_t next_offset);

/* Commits the offsets after the records that were polled, so call it after processing them. That
 * includes the transaction markers and erased records that a poll has passed.
 * PGCURSUS_ABORTED: a rebalance has taken some of those partitions, or PostgreSQL has recovered.
 * Their records are delivered again; the others are committed.
 *
 * Without a call, a member commits only where it begins in a partition, if that is not the earliest
 * offset. Otherwise the partition's next owner would begin later. */
enum pgcursus_result pgcursus_consumer_commit(struct pgcursus_consumer *consumer)
    PGCURSUS_MUST_CHECK;

/* The same without waiting. Later polls complete it. If it fails, the next commit includes it. */
void pgcursus_consumer_commit_async(struct pgcursus_consumer *consumer);

/* Leaves the group. It does not commit, and does not wait for an asynchronous commit. */
void pgcursus_consumer_close(struct pgcursus_consumer *consumer);

/* ---- transactions ---------------------------------------------------------------------------- */

/* A producer with a transactional_id produces only in transactions. A transaction has at most
 * 10,000 records and, by default, 60 s. If one of its records fails, the commit does.
 *
 * The producer's `consumer` is a member of a group in the same session, without stores_manually. A
 * transaction commits the offsets after all records that it has polled, and it commits in no other
 * way. Whenever a transaction does not begin or does not commit, the consumer returns to its
 * committed offsets, so a processor just polls again. */
enum pgcursus_result pgcursus_transaction_begin(struct pgcursus_producer *producer)
    PGCURSUS_MUST_CHECK;

/* The transaction has ended after any result:
 *
 *   PGCURSUS_ABORTED  Nothing is committed, because of a rebalance, a timeout, a fence or an
 * outage. The next transaction can succeed. After several in a row, beginning it pauses up to 2 s.
 *   PGCURSUS_TIMEOUT  It may have committed. The consumer rejoins its group, and finds that out.
 *   any other error   Nothing is committed. Unless it is PGCURSUS_INTERRUPTED, the same transaction
 * would fail again. */
enum pgcursus_result pgcursus_transaction_commit(struct pgcursus_producer *producer)
    PGCURSUS_MUST_CHECK;

/* Discards the records, and returns the consumer to its committed offsets, even if no transaction
 * is open. If the broker cannot be told, the next transaction or the timeout aborts this one. */
void pgcursus_transaction_abort(struct pgcursus_producer *producer);

/* ---- event streams --------------------------------------------------------------------------- */

/* One aggregate in a topic with event sourcing. The application keeps the state in `context`, and
 * changes it only in the callbacks. They must not use the session. */
struct pgcursus_aggregate {
  const char *topic, *key;
  void *context;
  void (*apply)(void *context, const struct pgcursus_record *event);
  /* Both or neither. A snapshot is UTF-8 text. `restore` replaces the whole state, and the result
   * of `save` must stay valid until the call that has asked for it returns. */
  void (*restore)(void *context, struct pgcursus_bytes snapshot);
  struct pgcursus_bytes (*save)(void *context);
  unsigned snapshot_interval; /* an append saves a snapshot after so many events; 0 = 500 */
  uint64_t version;           /* of the last event in the state; begin with 0 */
  uint64_t snapshot_version;  /* of the last snapshot that was restored or saved */
  bool is_in_doubt;           /* the last append may have stored its event */
  /* Returns the state to that before the first event; may be NULL. After a restore or a failover,
   * the state can contain events that the stream has lost. Loading then starts again with `reset`.
   * Without it, calls fail with history_changed until you reset the state and `version`. */
  void (*reset)(void *context);
  struct {
    uint64_t version, append_id; /* of the last event in the state */
    uint64_t seed, seed_version; /* of the IDs of appends that are in doubt */
    unsigned seed_process;
  } internal; /* begin with zeros */
};

/* Brings the state up to date, from the snapshot if that is newer. */
enum pgcursus_result pgcursus_aggregate_load(
    struct pgcursus_session *session, struct pgcursus_aggregate *aggregate) PGCURSUS_MUST_CHECK;

/* Appends an event as the next version, and applies it. It uses the record's payload, event_type,
 * schema_version, metadata and timestamp_ms, and in a topic with aggregate replay also event_id,
 * producer_id, sequence and epoch.
 *
 * PGCURSUS_ABORTED: the event is not stored, because another writer was faster or the state is
 * outdated. Load the aggregate and decide again. After another error, `is_in_doubt` tells whether
 * the event may be stored. Repeat the same call before you load, and it is stored once: the append
 * has a random ID, or with aggregate replay its event_id. */
enum pgcursus_result pgcursus_aggregate_append(
    struct pgcursus_session *session, struct pgcursus_aggregate *aggregate,
    const struct pgcursus_record *event) PGCURSUS_MUST_CHECK;

/* Saves a snapshot of the state now. */
enum pgcursus_result pgcursus_aggregate_snapshot(
    struct pgcursus_session *session, struct pgcursus_aggregate *aggregate) PGCURSUS_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
