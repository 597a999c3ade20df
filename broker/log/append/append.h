/* The append path: group commit over a small number of PostgreSQL connections.
 *
 * A partition has one queue for the appends that wait for standbys and one for those that do not.
 * They share neither a home connection nor a transaction, so a missing standby blocks only the
 * former. Items queue while a connection's transaction is in flight and are then sent together as
 * one batch in one transaction. Plain items of one partition are merged into one row, and so are
 * those of one CRS2 transaction. Success is reported only after PostgreSQL has committed.
 *
 * A queue has a home connection, but moves to another to share a commit, to bypass large items, or
 * to wait for a lock (docs/internals/architecture.md#append-connections). It has one holder at a
 * time, and never moves while its items are in a transaction, which preserves their order.
 *
 * Ordering guarantee: the items of a partition are stored in the order of the append_submit()
 * calls, so callers may pipeline. An item that has to wait (changed topic, partition locked by an
 * application's transaction, missing standby, transaction retry) delays only the later items of its
 * partition. A rejected item does not block them.
 *
 * There are three exceptions:
 * - Items with and without wait_for_replicas are not ordered against each other. A caller that
 *   needs this must wait for the result before switching.
 * - An item that is repartitioned because the topic gained partitions is ordered only against the
 *   items still queued for its new partition.
 * - An item that is resubmitted after its result counts as new. */
#ifndef PGCURSUS_LOG_APPEND_APPEND_H
#define PGCURSUS_LOG_APPEND_APPEND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "log/columns.h"

struct database;
struct notifier;
struct watermarks;
struct append;
struct tail_cache;
struct topic;
struct topics;

/* The remedies for APPEND_TOO_FEW_REPLICAS, as in missing_copies_hint(). */
#define APPEND_REPLICAS_HINT                                                                 \
  "Add a synchronous standby, or set storage_copies if the storage is replicated, or lower " \
  "min.insync.replicas"

enum append_status {
  APPEND_APPENDED,
  APPEND_DUPLICATE,   /* all records already stored; last_offset is the original one */
  APPEND_STALE_TOPIC, /* the topic changed and the item has no `on_renew` */
  APPEND_NO_PARTITION,
  APPEND_TOO_FEW_REPLICAS,      /* current, expected */
  APPEND_STALE_EPOCH,           /* current is the recorded epoch */
  APPEND_SEQUENCE_GAP,          /* expected; current is the received sequence */
  APPEND_WRONG_FIRST_SEQUENCE,  /* likewise */
  APPEND_ORIGINAL_UNKNOWN,      /* a duplicate whose offset is no longer known */
  APPEND_STANDBY_MISSING,       /* internal: waiting for a synchronous standby */
  APPEND_PARTITION_LOCKED,      /* internal: another transaction has locked the partition */
  APPEND_TRANSACTION_LOCKED,    /* internal: the item's transaction is being modified */
  APPEND_NO_TRANSACTION,        /* the transactional id is not initialized */
  APPEND_FENCED,                /* current is the transactional id's epoch */
  APPEND_NOT_OPEN,              /* current is an enum append_transaction_state */
  APPEND_TRANSACTION_TIMED_OUT, /* the transaction must be aborted first */
  APPEND_CONTENT_DIFFERS,       /* the same request sequence had different content */
  APPEND_OVER_CAPACITY,         /* expected is the record or byte limit */
  APPEND_STREAM_RESERVED,       /* event: stream reserved by transaction `current` (0: open) */
  APPEND_VERSION_CONFLICT,      /* event: current is the stream's version */
  APPEND_OTHER_PARTITION,       /* internal: the event's stream is in partition `current` */
  APPEND_VERSION_TAKEN,         /* identified event: another event has its version */
  APPEND_EVENT_ID_TAKEN,        /* identified event: another event has its id */
  APPEND_ORIGINAL_REMOVED,      /* identified event: the event at its version was removed */
  APPEND_HISTORY_LOST,          /* event: the stream lacks the event that it `follows` */
  APPEND_TOO_MANY_DELAYED,      /* expected is max_delayed_records_per_topic */
  APPEND_READ_ONLY,             /* the topic rejects every append; `reason` says why */
  APPEND_STORAGE_LIMIT,         /* current bytes are in use; expected is max_storage_bytes */
  APPEND_UNAVAILABLE,           /* not appended; retriable */
  APPEND_UNKNOWN,               /* connection lost; may have been appended */
  APPEND_TIMED_OUT,             /* not appended; the deadline passed in the queue */
  APPEND_FAILED,                /* rejected by PostgreSQL; not retriable */
};

/* The states in which a transaction accepts no records. */
enum append_transaction_state {
  TRANSACTION_NOT_BEGUN,
  TRANSACTION_PREPARE_COMMIT,
  TRANSACTION_PREPARE_ABORT,
  TRANSACTION_COMMITTED,
  TRANSACTION_ABORTED,
};

#define APPEND_NO_OFFSET (-1)

struct append_result {
  enum append_status status;
  int64_t last_offset;     /* APPEND_NO_OFFSET if any record of the item was delayed */
  int64_t appended_at;     /* Unix microseconds; 0: not appended by this attempt */
  int64_t earliest_offset; /* the log start offset, if `appended_at` is set; -1: unknown */
  int32_t partition;       /* may differ from the item's for a transactional duplicate */
  int64_t current;
  int64_t expected;
  const char *reason; /* human-readable; never NULL; valid during the callback */
};

/* The offset of the first of an item's `count` records, or APPEND_NO_OFFSET. */
static inline int64_t append_base_offset(const struct append_result *result, int32_t count) {
  return result->last_offset == APPEND_NO_OFFSET ? APPEND_NO_OFFSET
                                                 : result->last_offset - count + 1;
}

/* The transaction of a single-record item. The producer is taken from the record. */
struct append_transaction {
  struct slice transactional_id;
  int32_t requested_partition; /* -1: chosen by the broker */
  int64_t client_sequence;     /* deduplicates retries of the request */
  bool is_event;               /* the record's aggregate version is the next one of its stream */
};

/* One append. The caller fills the public members and keeps the struct and the rows valid until
 * `on_done`, which is called exactly once and never from within append_submit(). The item may then
 * be resubmitted. */
struct append_item {
  struct slice topic; /* name; same lifetime as the rows */
  int64_t log_id;
  int64_t revision; /* of the topic definition that the caller validated against */
  int32_t partition;
  bool may_repeat;        /* safe to retry: idempotent rows or identified events */
  bool wait_for_replicas; /* acks=all */
  /* Apply Kafka's idempotence rules (KIP-98): the rows are deduplicated as a whole, and the stored
   * sequence number wraps from 2147483648 to 1. */
  bool is_kafka_batch;
  int64_t deadline_us;  /* monotonic */
  struct columns *rows; /* linked by `next`; appended atomically */
  unsigned row_count;
  size_t bytes;                                 /* memory of the rows */
  const struct append_transaction *transaction; /* NULL: none; else one row of one record */
  /* If not empty, the transactional id of a producer that may run several transactions per epoch.
   * The rows join its open transaction and carry the client-visible producer id and epoch
   * (append_in_transactions()). */
  struct slice transactional_id;
  bool may_begin; /* may start the epoch's first transaction */
  /* If not empty, the item is an event of the stream with this key: a single record with its
   * intended version and, if the topic identifies events, an event id (append_events()). */
  struct slice stream_key;
  int64_t append_id; /* of an event; 0: PostgreSQL assigns one */
  bool has_follows;
  int64_t follows; /* the append ID that the stream's previous event must have; 0: any */
  void (*on_done)(struct append_item *item, const struct append_result *result);
  /* Called when the topic changed after validation. Revalidates the item, sets log_id, revision and
   * partition, and returns true. Returning false means that the callback has rejected the item, and
   * `on_done` is not called. `topic` is borrowed, and NULL if it was deleted. */
  bool (*on_renew)(struct append_item *item, const struct topic *topic);
  /* Optional, and called before each attempt. If it returns true, the item times out at once. */
  bool (*is_abandoned)(const struct append_item *item);
  /* Optional with `is_kafka_batch`, and called before each attempt. True if an earlier batch of the
   * producer may not have been stored, so that this one must not become its first. */
  bool (*follows_failure)(const struct append_item *item);
  struct append_item *next; /* see append_submit(); private from then until `on_done` */
  /* private to log/append/ */
  uint64_t arrival;               /* submission number; orders a partition's items */
  bool is_large;                  /* its request is */
  bool alone;                     /* needs a batch of its own */
  unsigned conflicts;             /* attempts that conflicted with another transaction */
  unsigned renewals;              /* attempts that found the topic changed */
  enum append_status retry_cause; /* reason for the retry */
  bool maybe_appended;            /* an earlier attempt had an unknown outcome */
};

struct append_options {
  const struct database *database;
  struct tail_cache *cache;
  struct notifier *notifier;
  struct watermarks *watermarks;
  struct topics *topics;
  unsigned connections;           /* connections of each kind */
  unsigned lock_wait_connections; /* connections that wait for partition locks; at least 2 */
  size_t batch_max_bytes;
  unsigned batch_max_items;
  int min_insync_replicas; /* the broker's default */
  int64_t lock_timeout_ms;
};

struct append *append_open(const struct append_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Submits the items of one request, linked by `next`. They share a transaction if they are small
 * enough, but each has its own outcome. */
void append_submit(struct append *append, struct append_item *items);

/* The number of items queued or in flight. */
unsigned append_pending(const struct append *append);

/* True while acks=all appends are blocked by a missing synchronous standby. */
bool append_waits_for_standby(const struct append *append);

/* Reports a log epoch that began after the connections were opened, for example through
 * after_restore(). This is needed because a connection knows only the epoch in which it
 * connected. */
void append_set_log_epoch(struct append *append, int32_t log_epoch);

/* Fails queued items, closes the connections and frees everything. Items in flight are
 * abandoned. */
void append_close(struct append *append);

#endif
