/* Follows partitions: reads them from given offsets on, gathers what the reader may see, and waits
 * for more while there is too little.
 *
 * A follower works in gatherings. Each ends with one call of `on_ready`; then nothing is read until
 * follow_next(). So who answers once asks once, and who sends for ever asks again when what was
 * gathered has left: a slow client holds one gathering in memory and stops nobody. */
#ifndef PGCURSUS_LOG_READ_FETCHER_H
#define PGCURSUS_LOG_READ_FETCHER_H

#include <ev.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "log/read/read.h"
#include "log/read/visible.h"
#include "log/wake.h"
#include "topic/topics.h"

struct memory_budget;

/* What the followers of a node stand on. */
struct follow_node {
  struct ev_loop *loop;
  struct read_pool *reads;
  struct topics *topics;
  struct wake *wake;
  struct memory_budget *budget;
  /* Whether a principal (NULL: nobody) who comes from `peer` may read a topic. */
  bool (*may_read)(void *owner, const char *principal, const char *peer, const struct topic *topic);
  void *owner;
};

enum follow_status {
  FOLLOW_OK,
  FOLLOW_OUT_OF_RANGE, /* the offset lies below the earliest, or beyond the end */
  FOLLOW_FENCED,       /* the partition has a later leader epoch than source->leader_epoch */
  FOLLOW_TRUNCATED,    /* records below the offset were lost; source->end_offset says from where */
  FOLLOW_GONE,         /* the topic was deleted, or has another log */
  FOLLOW_DENIED,       /* the reader may not read it any more */
  FOLLOW_UNAVAILABLE,  /* PostgreSQL cannot be asked now; worth trying again */
  FOLLOW_TIMED_OUT,    /* the deadline passed before PostgreSQL was asked */
  FOLLOW_FAILED,       /* follow->reason */
};

#define FOLLOW_FROM_LATEST (-1)

/* What a source does when a crash, failover or restore has begun a new leader epoch (KIP-320). */
enum follow_epoch_rule {
  EPOCH_IGNORE,   /* reads on: the client has named no epoch */
  EPOCH_FENCE,    /* fails with FOLLOW_FENCED: the client validates its offset itself */
  EPOCH_VALIDATE, /* fails with FOLLOW_TRUNCATED if the old epoch ended below its offset */
  EPOCH_REWIND,   /* in that case continues where the old epoch ended */
};

/* A partition. */
struct follow_source {
  /* Set before follow_begin(): */
  struct topic *topic; /* a reference, which follow_end() gives back */
  int32_t partition;
  /* The next record to deliver, or FOLLOW_FROM_LATEST: the end as it is found. May be raised at any
   * time; the follower raises it over what the reader may not see. */
  int64_t offset;
  size_t max_bytes; /* of stored batches, in a gathering; the first one always comes. 0: any */
  enum follow_epoch_rule epoch_rule;
  int32_t leader_epoch; /* in which `offset` is valid; the follower raises it */

  /* Valid in on_ready(): */
  enum follow_status status;
  struct visible visible;
  int64_t next_offset; /* behind what was gathered */
  bool was_read;       /* ... at least once */
  /* As PostgreSQL told them last. 0, when the cache had all that was wanted each time. */
  int64_t earliest_offset, end_offset, stable_offset;

  /* private to log/read/fetcher.c */
  struct follow *follow;
  struct wake_waiter waiter;
  int64_t known_end; /* the log reaches at least this far; 0: not known */
  bool is_placed;    /* the end was found where it is to begin */
  bool was_inside;   /* a read has found its offset within the log */
  bool is_behind;    /* the log goes on where the last read ended, as far as that knew */
  bool has_news;     /* something was announced since */
  bool must_ask;     /* PostgreSQL, since the log itself may have changed */
};

#define FOLLOW_FOR_EVER INT64_MAX

/* Set the first part and leave the rest zero. The struct and its sources stay where they are until
 * follow_end(). */
struct follow {
  const struct follow_node *node;
  struct follow_source *sources;
  unsigned source_count;
  bool below_stable;   /* reads only what is decided: up to the first open transaction */
  bool only_committed; /* gathers no markers, and nothing of aborted transactions */
  bool from_earliest;  /* an offset below the earliest means that one */
  bool waits_beyond;   /* ... and one beyond the end is waited for */
  bool needs_bounds;   /* sources must tell earliest, end and stable offset as they are now */
  /* A gathering is full with so many records, or so many bytes of stored batches; the last batch
   * may go beyond. It is smaller while memory is short, but has one batch at least. */
  int64_t max_records;
  size_t max_bytes;
  size_t min_bytes;    /* it waits for so many, and for one record */
  int64_t until_us;    /* how long it waits, monotonic; 0: not at all; or FOLLOW_FOR_EVER */
  int64_t deadline_us; /* of reading. Who follows for ever has none, and tries again */
  /* Never called before follow_begin() or follow_next() has returned. A source that has failed ends
   * the gathering without a wait; others may have records all the same. */
  void (*on_ready)(struct follow *follow);

  int64_t records; /* gathered, of all sources */
  size_t bytes;
  int64_t waited_us;  /* for more to come */
  const char *reason; /* in on_ready(): why something failed, for a person */

  /* private to log/read/fetcher.c */
  char *principal, *peer;
  enum follow_state { FOLLOW_IDLE, FOLLOW_LOOKING, FOLLOW_READING, FOLLOW_WAITING } state;
  unsigned current; /* source */
  size_t promised;  /* of the memory budget */
  bool is_hurried;
  int64_t waits_since_us; /* 0: it does not wait */
  ev_timer timer;
  struct topic_load look;
  struct read_request read;
};

/* The log reaches at least this far, as far as the follower knows. */
static inline int64_t follow_end_of(const struct follow_source *source) {
  int64_t end = source->end_offset > source->known_end ? source->end_offset : source->known_end;
  return end > source->next_offset ? end : source->next_offset;
}

/* Begins the first gathering. The caller has seen that `principal` (NULL: nobody), whose address is
 * `peer`, may read the topics; before each further read the follower looks by itself. Both are
 * copied. */
void follow_begin(struct follow *follow, const char *principal, const char *peer);

/* A record among those gathered; a source of source_count is the end. */
struct follow_place {
  unsigned source;
  int64_t offset;
};

/* Says what became of a gathering, and gives its batches back: everything before `rest` was
 * delivered, and nothing from there on. */
void follow_settle(struct follow *follow, struct follow_place rest);

/* Counts records as delivered to consumers, up to an offset: for who reads without a follower. */
void follow_count(const struct visible *visible, int64_t end_offset);

/* Begins the next gathering, where the last one was settled. No source may have failed. */
void follow_next(struct follow *follow);

/* The gathering ends with the read that is on its way, or now. */
void follow_hurry(struct follow *follow);

/* Gives everything back. Must not be called while a gathering is in progress; harmless before
 * follow_begin(). */
void follow_end(struct follow *follow);

#endif
