/* What CONSUME, STREAM and BROWSE_MESSAGES have in common: which topics they read, where they
 * begin, and why they are refused. */
#ifndef PGCURSUS_PROTOCOL_CRS2_READING_H
#define PGCURSUS_PROTOCOL_CRS2_READING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "coordinator/offset_lookups.h"
#include "db/control.h"
#include "log/read/fetcher.h"
#include "topic/topics.h"

struct call;

/* Where a group stands in a source. */
struct reading_start {
  struct offset_lookup request;
  struct reading *reading;
  int64_t committed;  /* the next offset, or -1 */
  uint64_t requested; /* what an error names as asked for */
};

/* First in the handler's state, which is the call's. What is read, and from where on, is said by
 * the call's arguments. */
struct reading {
  struct call *call;
  struct slice group; /* empty: none, whose offsets nobody asks for */
  bool is_pattern;    /* the topic */
  bool is_fresh;      /* the definition is always asked for */
  /* The topics are there, may be read, and each source has its offset. */
  void (*on_found)(struct reading *reading);

  struct reading_start *starts; /* one a source */
  struct fetcher fetcher;

  /* private to protocol/crs2/reading.c */
  size_t request_bytes; /* of the memory budget, for the request itself */
  unsigned rounds;
  unsigned starts_pending;
  enum control_status start_status; /* the worst */
  const char *start_reason;
  struct topic_load load;
  struct control_call list;
};

/* The call's state, zeroed but for what the arguments say and a follower needs for all three; what
 * it holds goes with the call. `size` is that of the handler's struct. */
void *reading_create(struct call *call, size_t size, void (*on_found)(struct reading *reading))
    __attribute__((returns_nonnull, warn_unused_result));

/* Calls `on_found`, or fails the call. */
void reading_find(struct reading *reading);

static inline struct reading *reading_of(struct fetcher *fetcher) {
  return (struct reading *)((char *)fetcher - offsetof(struct reading, fetcher));
}

/* In the follower's on_ready(): whether it has succeeded. Else the call was failed, or the topics
 * are looked for again because one has changed. */
bool reading_is_done(struct reading *reading) __attribute__((warn_unused_result));

/* Charges the call with the batches that were gathered and `copies` of them. */
void reading_charge(struct reading *reading, size_t copies);

#endif
