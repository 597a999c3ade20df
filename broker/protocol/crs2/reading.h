/* Shared by CONSUME, STREAM and BROWSE_MESSAGES: topic lookup, start offsets and errors. */
#ifndef PGCURSUS_PROTOCOL_CRS2_READING_H
#define PGCURSUS_PROTOCOL_CRS2_READING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "db/control.h"
#include "group/offset_lookups.h"
#include "log/read/fetcher.h"
#include "protocol/crs2/positions.h"
#include "topic/topics.h"

struct call;

/* The group's start offset in one source. */
struct reading_start {
  struct offset_lookup request;
  struct reading *reading;
  int64_t committed;  /* the next offset, or -1 */
  uint64_t requested; /* reported in OFFSET_OUT_OF_RANGE */
};

/* The first member of the handler's state. Topic, partition and offset come from the call's
 * arguments. */
struct reading {
  struct call *call;
  struct slice group; /* if empty, committed offsets are ignored */
  bool is_pattern;    /* the topic argument is a pattern */
  bool is_fresh;      /* bypass the topic cache */
  /* Called once the topics are found and authorized, and each source has its offset: the
   * request's, or the committed one if that is higher. */
  void (*on_found)(struct reading *reading);

  struct reading_start *starts; /* one per source */
  struct fetcher fetcher;

  /* private to protocol/crs2/reading.c */
  size_t request_bytes; /* memory charge of the request itself */
  unsigned rounds;
  unsigned starts_pending;
  enum control_status start_status; /* the first failure */
  const char *start_reason;
  struct topic_load load;
};

/* Allocates `size` zeroed bytes as the call's state, and initializes the fetcher from the
 * arguments. Its resources are released with the call. */
void *reading_create(struct call *call, size_t size, void (*on_found)(struct reading *reading))
    __attribute__((returns_nonnull, warn_unused_result));

/* Calls `on_found`, or fails the call. */
void reading_find(struct reading *reading);

/* The request's offset. One that exceeds a bigint is clamped, and still out of range. */
int64_t reading_given_offset(const struct reading *reading);

/* The key of the consumer's position in a source. */
struct position_key reading_position_key(const struct reading *reading, unsigned source);

static inline struct reading *reading_of(struct fetcher *fetcher) {
  return container_of(fetcher, struct reading, fetcher);
}

/* The source whose failure reading_is_done() reports, or the number of sources if none failed. */
unsigned reading_find_failure(const struct reading *reading);

/* Call from the fetcher's on_ready(). Returns true on success. Otherwise it has failed the call, or
 * restarted the lookup because a topic changed. */
bool reading_is_done(struct reading *reading) __attribute__((warn_unused_result));

/* Lets the fetch wait for records as long as the request says. */
void reading_set_wait(struct reading *reading);

/* Charges the call for the fetched batches plus `copies` copies of them. */
void reading_charge(struct reading *reading, size_t copies);

#endif
