/* The fetcher reads partitions from given offsets, collects the records visible to the consumer,
 * and waits if there are too few (a delayed fetch).
 *
 * Each fetch ends with one call of `on_ready`, and nothing more is read until fetcher_next().
 * Request-response protocols fetch once. Streaming protocols call fetcher_next() after the previous
 * result has been sent, so a slow client holds one result in memory and blocks no other client.
 *
 * A source that needs a block from remote storage is set aside until that is loaded, and the others
 * continue. A fetch without any records then waits longer than `until_us`, and ends with an error
 * instead of suggesting that there are none. */
#ifndef PGCURSUS_LOG_READ_FETCHER_H
#define PGCURSUS_LOG_READ_FETCHER_H

#include <ev.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth/identity.h"
#include "log/read/read.h"
#include "log/read/visible.h"
#include "log/remote/block_cache.h"
#include "log/wake.h"
#include "topic/topics.h"

struct memory_budget;

/* The services that a broker's fetchers share. */
struct fetcher_services {
  struct ev_loop *loop;
  struct read_pool *reads;
  struct topics *topics;
  struct wake *wake;
  struct memory_budget *budget;
  /* Whether an identity may read a topic. */
  bool (*may_read)(void *owner, const struct identity *identity, const struct topic *topic);
  void *owner;
};

enum fetcher_status {
  FETCHER_OK,
  FETCHER_OUT_OF_RANGE, /* below the log start offset or beyond the end */
  FETCHER_FENCED,       /* the leader epoch is newer than source->leader_epoch */
  FETCHER_TRUNCATED,    /* records below the offset were lost, from source->end_offset on */
  FETCHER_TOPIC_GONE,   /* the topic was deleted, or has a new log */
  FETCHER_DENIED,       /* read access was revoked */
  FETCHER_UNAVAILABLE,  /* PostgreSQL is, or memory is short; retriable */
  FETCHER_TIMED_OUT,    /* the deadline passed before the query was sent */
  FETCHER_FAILED,       /* see fetcher->reason */
  /* These two also set fetcher->reason. */
  FETCHER_REMOTE_UNAVAILABLE, /* remote storage has failed or has not responded; retriable */
  FETCHER_REMOTE_DAMAGED,     /* an object in remote storage is missing or corrupt */
};

#define FETCHER_FROM_LATEST (-1)

/* How a source reacts when a restart, failover or restore begins a new leader epoch (KIP-320). */
enum fetcher_epoch_rule {
  EPOCH_IGNORE,   /* continues: the client specified no epoch */
  EPOCH_FENCE,    /* fails with FETCHER_FENCED: the client validates its offset itself */
  EPOCH_VALIDATE, /* fails with FETCHER_TRUNCATED if the old epoch ended below its offset */
  EPOCH_REWIND,   /* like EPOCH_VALIDATE, but continues where the old epoch ended */
};

/* One partition of a fetch. */
struct fetcher_source {
  /* Set before fetcher_begin(): */
  struct topic *topic; /* a reference, released by fetcher_end() */
  int32_t partition;
  /* The next offset to deliver, or FETCHER_FROM_LATEST for the current end. The caller may raise it
   * at any time, and the fetcher advances it past invisible records. */
  int64_t offset;
  size_t max_bytes; /* per fetch, exceeded by a first batch; 0: unlimited */
  enum fetcher_epoch_rule epoch_rule;
  int32_t leader_epoch; /* the epoch in which `offset` is valid; the fetcher raises it */
  /* Optional: an idle fetcher's source that has reached `offset` of the same partition. Its
   * knowledge of the log saves a query. It is not used after fetcher_begin(). */
  const struct fetcher_source *predecessor;

  /* Valid in on_ready(): */
  enum fetcher_status status;
  struct visible visible;
  int64_t next_offset; /* after the fetched records */
  bool was_read;       /* at least one read has completed */
  /* The bounds. They are valid after FETCHER_OUT_OF_RANGE, and with FETCHER_OK if the fetcher has
   * `needs_bounds`. */
  int64_t earliest_offset, end_offset, stable_offset;

  /* private to log/read/fetcher.c */
  struct fetcher *fetcher;
  struct wake_waiter waiter;
  struct block_waiter block_waiter;
  int64_t bounds_at_us;  /* when the bounds were queried */
  int64_t known_end;     /* lower bound of the end offset; 0: unknown */
  bool is_resolved;      /* FETCHER_FROM_LATEST has been resolved */
  bool was_inside;       /* a read found the offset in range */
  bool is_behind;        /* the last read stopped before the end of the log */
  bool was_woken;        /* woken since the last read */
  bool has_bounds;       /* the bounds are current enough for this fetch */
  bool is_following;     /* it has kept up with the wake-ups since its bounds were queried */
  bool must_query;       /* bypass the cache: the log itself may have changed */
  bool is_transactional; /* the last batch was; log/read/tail_load.h skips such batches */
  enum fetcher_probe {
    PROBE_NONE,
    PROBE_SENT,
    PROBE_DONE /* the source must be read */
  } probe;
};

#define FETCHER_FOREVER INT64_MAX

/* A fetcher has at most one request in flight. Its state names that request, and the request's
 * callback asserts the state. fetcher_next() and fetcher_end() assert that there is none.
 *
 *   state          waits for                       next state
 *   IDLE           fetcher_next()                  WAITING or resume
 *   WAITING        a wake-up, a block, the timer   resume
 *   PROBING        the bounds of many sources      resume
 *   LOADING_TOPIC  the current source's topic      READING; resume if it is gone or denied
 *   READING        the current source's records    resume; finish after fetcher_stop_waiting()
 *   FINISHING      the bounds that sources lack    IDLE; resume if cached records are gone
 *
 * "Resume" is PROBING, LOADING_TOPIC or READING if the result has room and a source is due.
 * Otherwise it is "finish" if the fetch can end, and WAITING if not. "Finish" is FINISHING if
 * bounds are lacking, and otherwise IDLE. A failed request leads to IDLE, or to WAITING if the
 * fetcher retries it. Every change to IDLE calls on_ready().
 *
 * A source is in the first of these states that applies:
 *
 *   failed     `status` is not FETCHER_OK  it is not read again, and the fetch ends without waiting
 *   set aside  `block_waiter` has a block  it is skipped until the block's state changes
 *   due        `is_behind` or `was_woken`  it is read; a wake-up counts only until the wait ends
 *   caught up  otherwise                   a wake-up makes it due */
enum fetcher_state {
  FETCHER_IDLE,
  FETCHER_WAITING,
  FETCHER_PROBING,
  FETCHER_LOADING_TOPIC,
  FETCHER_READING,
  FETCHER_FINISHING,
};

/* Set the public members and zero the rest. The struct and its sources must not move until
 * fetcher_end(). */
struct fetcher {
  const struct fetcher_services *services;
  struct fetcher_source *sources;
  unsigned source_count;
  bool below_stable;   /* read only up to the last stable offset */
  bool only_committed; /* skip markers and aborted records */
  bool shows_outcomes; /* the `decision` of each batch must be current */
  bool accepts_packed; /* otherwise all batches have columns (log/batch.h) */
  bool from_earliest;  /* raise an offset below the log start offset to it */
  bool takes_turns;    /* a fetch begins with the source after the last one that was read */
  bool waits_beyond;   /* wait for an offset beyond the end instead of failing */
  /* Report the bounds of every source. They are queried during the fetch, except for a source that
   * follows the end of its log. That one's are as recent as the last wake-up or poll. One that
   * replays remote storage reuses its own for a second. */
  bool needs_bounds;
  /* The client gets an end offset and a retriable error for each source. One that waits for remote
   * storage may then have no records, and its failure does not affect the others. */
  bool reports_sources;
  /* Limits per fetch, which the last batch may exceed. Bytes are those of stored batches. Under
   * memory pressure a fetch is smaller, but has at least one batch. */
  int64_t max_records;
  size_t max_bytes;
  /* If not 0, a further limit on log_batch_wire_bytes(), which `min_bytes` and the sources'
   * `max_bytes` then count too. */
  size_t max_wire_bytes;
  size_t min_bytes;    /* wait for this many bytes, and at least one record */
  int64_t until_us;    /* end of the wait, monotonic; 0: no wait; or FETCHER_FOREVER */
  int64_t deadline_us; /* for reads; with FETCHER_FOREVER they are retried instead */
  /* Never called from within fetcher_begin() or fetcher_next(). If a source fails, the fetch ends
   * without waiting; the other sources may still have records. */
  void (*on_ready)(struct fetcher *fetcher);

  int64_t records; /* fetched from all sources */
  size_t bytes, wire_bytes;
  int64_t waited_us;  /* time spent waiting for records */
  const char *reason; /* in on_ready(): human-readable cause of a failure */

  /* private to log/read/fetcher.c */
  struct identity *identity;
  enum fetcher_state state;
  unsigned current; /* index into sources */
  size_t promised;  /* bytes reserved in the memory budget */
  size_t charged;   /* bytes by which reads have exceeded their reservations */
  bool stops_waiting;
  bool awaits_blocks; /* some source has done so */
  int64_t began_us;
  int64_t waits_since_us; /* 0: not waiting */
  ev_timer timer;
  struct topic_load load;
  struct read_request read;
  struct bounds_request bounds;
};

/* Starts the first fetch. The caller has authorized `identity` for the topics; the fetcher retains
 * it and rechecks before each later read. */
void fetcher_begin(struct fetcher *fetcher, struct identity *identity);

/* In on_ready(): whether the source had no further records when it was last read. */
static inline bool fetcher_is_caught_up(const struct fetcher_source *source) {
  return !source->is_behind;
}

/* A record's position in a fetch result. source == source_count denotes the end. */
struct fetcher_position {
  unsigned source;
  int64_t offset;
};

/* Removes a source's batches after the first `count` from the result, for example because they do
 * not fit into the response. The next fetch reads them again. */
void fetcher_truncate(struct fetcher_source *source, unsigned count);

/* Marks everything before `rest` as delivered, and releases the result's batches. */
void fetcher_advance(struct fetcher *fetcher, struct fetcher_position rest);

/* Counts records below `end_offset` as delivered, for callers that read without a fetcher. */
void fetcher_count_delivered(const struct visible *visible, int64_t end_offset);
void fetcher_register_metrics(void); /* once, at startup */

/* Starts the next fetch where fetcher_advance() left off. No source may have failed. */
void fetcher_next(struct fetcher *fetcher);

/* Ends the fetch now, or after the read in flight. */
void fetcher_stop_waiting(struct fetcher *fetcher);

/* Releases all resources. Must not be called during a fetch; harmless before fetcher_begin(). */
void fetcher_end(struct fetcher *fetcher);

#endif
