/* Reads records from the tail cache or, on a miss, with queries that readers of the same range
 * share.
 *
 * A reader can join a query only before it is sent, because a later reader may know of records that
 * the query's snapshot does not contain.
 *
 * With standbys, a catch-up read takes its records from one of them (log/read/standby_read.h). The
 * result is then like a cache hit. If the reader needs the bounds, the primary is first queried for
 * these alone.
 *
 * Below the local log start offset, the query returns the locations of blocks (block_lists.h), and
 * the records come from the block cache. A read never waits for remote storage; see READ_PENDING.
 */
#ifndef PGCURSUS_LOG_READ_READ_H
#define PGCURSUS_LOG_READ_READ_H

#include <stdbool.h>
#include <stdint.h>

#include "log/batch.h"

struct block;
struct block_cache;
struct database;
struct memory_budget;
struct partition_end;
struct read_pool;
struct standbys;
struct tail_cache;
struct wake;
struct worker_pool;

enum read_status {
  READ_OK,
  READ_PENDING,     /* the first record is in `block`, which is not loaded */
  READ_STALE,       /* the log no longer belongs to the topic */
  READ_UNAVAILABLE, /* PostgreSQL is unavailable; retriable */
  READ_TIMED_OUT,   /* the deadline passed before the query was sent */
  READ_NO_MEMORY,   /* the result is large, and the memory budget is overdrawn; retriable */
  READ_FAILED,      /* see `reason` */
};

/* Valid during the callback. A caller that keeps batches must retain them, and reserve or charge
 * their memory before it returns. */
struct read_result {
  enum read_status status;
  bool bounds_known; /* false on a full cache hit, which implies that the offset is in range */
  bool is_remote;    /* such a hit was in remote storage */
  int64_t earliest_offset;
  int64_t end_offset;         /* the high watermark */
  int64_t stable_offset;      /* the last stable offset */
  int64_t log_end_offset;     /* the next offset to be assigned */
  int32_t log_epoch;          /* the current one */
  int64_t known_epoch_end;    /* where the request's known_epoch ended; INT64_MAX: it has not */
  struct log_batch **batches; /* in order; the first may start below the requested offset */
  unsigned batch_count;
  struct block *block; /* for block_cache_wait() */
  const char *reason;  /* never NULL */
};

/* The caller fills the public members and keeps the struct valid until `on_done`, which is called
 * exactly once and never from within read_submit(). */
struct read_request {
  int64_t log_id;
  int32_t partition;
  int64_t offset;
  int64_t max_records;
  int64_t max_bytes;      /* approximate; the first batch is always returned */
  int64_t max_wire_bytes; /* likewise for log_batch_wire_bytes(); 0: unlimited */
  bool shows_outcomes;    /* a cached batch of an open transaction is read again */
  bool committed;         /* read_committed: only batches below the last stable offset */
  bool accepts_packed;    /* otherwise all batches of the result have columns */
  /* A lower bound of the end offset, from an earlier result or a wake-up; 0: unknown. If the cache
   * covers everything up to it, no query is sent. */
  int64_t known_end;
  /* The result must include the bounds, which forces a query. */
  bool needs_bounds;
  int32_t known_epoch; /* the leader epoch whose end the bounds report */
  uint64_t principal;  /* see db/queue.h */
  int64_t deadline_us;
  void (*on_done)(struct read_request *request, const struct read_result *result);
  /* private to log/read/read.c */
  struct read_pool *pool;
  struct read_request *next;
  struct log_batch **batches;
  unsigned batch_count, batch_capacity;
  int64_t next_offset;
  int64_t records;
  int64_t bytes, wire_bytes;
  bool stays_on_primary; /* a standby has failed to serve it */
};

/* A partition and its offsets, which are as in struct read_result. */
struct partition_bounds {
  int64_t log_id;
  int32_t partition;
  bool exists;
  int64_t earliest_offset, end_offset, stable_offset;
  int32_t log_epoch;
};

/* Reads the bounds of many partitions with one query. The rules of struct read_request apply. */
struct bounds_request {
  struct partition_bounds *partitions; /* the caller sets log_id and partition */
  unsigned count;
  uint64_t principal; /* see db/queue.h */
  int64_t deadline_us;
  void (*on_done)(struct bounds_request *request, enum read_status status, const char *reason);
};

struct read_options {
  const struct database *database;
  const struct memory_budget *budget;
  struct tail_cache *cache;
  struct block_cache *blocks;
  struct wake *wake;
  struct worker_pool *workers;
  struct standbys *standbys; /* may be NULL; stop them before closing the pool */
  unsigned connections;
  int64_t poll_interval_ms; /* for partitions with waiters, in case a notification is lost */
};

struct read_pool *read_pool_open(const struct read_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void read_submit(struct read_pool *pool, struct read_request *request);
void read_submit_bounds(struct read_pool *pool, struct bounds_request *request);

/* Reports another broker's append; see tail_load_add(). */
bool read_pool_wake(struct read_pool *pool, const struct partition_end *end);

/* Reports that a partition's records below `offset` were removed or rewritten. Evicts them from the
 * cache, and makes the partition's waiters query PostgreSQL. */
void read_pool_trim(struct read_pool *pool, int64_t log_id, int32_t partition, int64_t offset);

void read_pool_close(struct read_pool *pool);

#endif
