/* The fetcher handles one source at a time: it rechecks access, reads, collects the batches and
 * moves on. After each round over the sources it delivers the result or waits.
 *
 * If many sources would each need a query to learn whether they have records, a probe first reads
 * all their bounds with one query. Those that are at the end of their log are then not read. */
#include "log/read/fetcher.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/reservation.h"
#include "net/budget.h"

/* Minimum read size under memory pressure, so that every consumer makes progress. */
#define MIN_ROOM_BYTES ((size_t)64 << 10)

/* These limit the memory of a read whose size is given in wire bytes. */
#define MAX_COMPRESSION_RATIO 8
#define MIN_PLAIN_ROOM_BYTES ((size_t)1 << 20)

/* Retry delay of a streaming fetcher while PostgreSQL is unavailable or memory is short. */
#define RETRY_US 500000
#define RETRY_DEADLINE_US 60000000

/* How long a fetch without records waits for remote storage at least: with `reports_sources`, as
 * Kafka's remote.fetch.max.wait.ms; otherwise if it also has local sources. */
#define SHORT_BLOCK_WAIT_US 500000
#define SHARED_BLOCK_WAIT_US 2000000

/* A replay from remote storage would otherwise cost PostgreSQL more for bounds than for records. */
#define REMOTE_BOUNDS_US 1000000

/* A probe costs about as much as one read. */
#define MIN_PROBE_SOURCES 4

/* New records are not loaded in advance for a consumer that is further behind, in records. */
#define MAX_FOLLOWER_LAG 8192

/* An offset beyond any log, read to find the end offset. */
#define BEYOND_ALL (INT64_MAX - 1)

static const enum fetcher_status read_failures[] = {[READ_UNAVAILABLE] = FETCHER_UNAVAILABLE,
                                                    [READ_TIMED_OUT] = FETCHER_TIMED_OUT,
                                                    [READ_NO_MEMORY] = FETCHER_UNAVAILABLE,
                                                    [READ_FAILED] = FETCHER_FAILED};

static void fetcher_resume(struct fetcher *fetcher);
static void fetcher_finish(struct fetcher *fetcher);

/* ------------------------------------------------------------------ memory */

/* Reserves memory for the fetched data and the read in flight until delivery. Otherwise concurrent
 * fetchers would all count the same free memory. */
static void fetcher_reserve(struct fetcher *fetcher, size_t bytes) {
  reservation_resize(RESERVED_READ_BYTES, &fetcher->promised, bytes);
}

/* A read returns a row of any size. The excess is charged for as long as the fetcher holds it. */
static void fetcher_charge_excess(struct fetcher *fetcher) {
  if (fetcher->bytes <= fetcher->promised) return;
  fetcher->charged += fetcher->bytes - fetcher->promised;
  memory_budget_charge(fetcher->services->budget, fetcher->bytes - fetcher->promised);
}

static void fetcher_forget_result(struct fetcher *fetcher) {
  if (fetcher->charged) memory_budget_release(fetcher->services->budget, fetcher->charged);
  fetcher->records = 0;
  fetcher->bytes = fetcher->wire_bytes = fetcher->charged = 0;
}

static size_t fetcher_room(const struct fetcher *fetcher) {
  size_t room = fetcher->max_bytes - fetcher->bytes;
  size_t share = memory_budget_free(fetcher->services->budget) / 4;
  if (share < MIN_ROOM_BYTES) share = MIN_ROOM_BYTES;
  return room < share ? room : share;
}

static bool fetcher_is_full(const struct fetcher *fetcher) {
  return fetcher->records >= fetcher->max_records || fetcher->bytes >= fetcher->max_bytes ||
         (fetcher->max_wire_bytes && fetcher->wire_bytes >= fetcher->max_wire_bytes) ||
         (fetcher->records > 0 && memory_budget_free(fetcher->services->budget) == 0);
}

/* ------------------------------------------------------------------ waiting */

static void fetcher_deliver(struct fetcher *fetcher) {
  fetcher->state = FETCHER_IDLE;
  ev_timer_stop(fetcher->services->loop, &fetcher->timer);
  fetcher_reserve(fetcher, 0);
  fetcher->on_ready(fetcher);
}

static void fetcher_wait(struct fetcher *fetcher, int64_t until_us) {
  int64_t now = clock_monotonic_us();
  if (fetcher->waits_since_us == 0) fetcher->waits_since_us = now;
  fetcher->state = FETCHER_WAITING;
  ev_timer_stop(fetcher->services->loop, &fetcher->timer);
  if (until_us == FETCHER_FOREVER) return;
  int64_t left_us = until_us - now;
  ev_timer_set(&fetcher->timer, left_us > 0 ? (double)left_us / 1e6 : 0., 0.);
  ev_timer_start(fetcher->services->loop, &fetcher->timer);
}

static void fetcher_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct fetcher *fetcher = timer->data;
  (void)loop;
  (void)events;
  if (fetcher->state != FETCHER_WAITING) return;
  fetcher->current = 0;
  fetcher_resume(fetcher);
}

static void fetcher_watch(struct fetcher_source *source);

/* A wake-up is recorded in any state, and resumes the fetcher if it is waiting. */
static void fetcher_on_wake(struct wake_waiter *waiter) {
  struct fetcher_source *source = container_of(waiter, struct fetcher_source, waiter);
  struct fetcher *fetcher = source->fetcher;
  source->was_woken = true;
  if (waiter->end_offset == INT64_MAX) {
    source->must_query = true;
  } else if (waiter->end_offset > source->known_end) {
    source->known_end = waiter->end_offset;
  }
  fetcher_watch(source);
  if (fetcher->state != FETCHER_WAITING) return;
  fetcher->current = 0;
  fetcher_resume(fetcher);
}

/* Waits for offsets beyond the known end, even if earlier records are not visible yet: a
 * transaction ends with a marker, which has an offset of its own. */
static void fetcher_watch(struct fetcher_source *source) {
  struct fetcher *fetcher = source->fetcher;
  if (fetcher->until_us == 0) return;
  source->waiter.offset =
      source->known_end > source->next_offset ? source->known_end : source->next_offset;
  source->waiter.follows = source->was_read && !source->is_transactional &&
                           source->waiter.offset - source->next_offset <= MAX_FOLLOWER_LAG;
  if (source->waiter.partition) return;
  source->waiter.on_wake = fetcher_on_wake;
  wake_add(fetcher->services->wake, &source->waiter, source->topic->log_id, source->partition);
}

/* ------------------------------------------------------------------ remote storage */

static void fetcher_on_block(struct block_waiter *waiter) {
  struct fetcher *fetcher = container_of(waiter, struct fetcher_source, block_waiter)->fetcher;
  if (fetcher->state != FETCHER_WAITING) return;
  fetcher->current = 0;
  fetcher_resume(fetcher);
}

static void fetcher_fail_block(struct fetcher_source *source, enum block_state state) {
  source->status = state == BLOCK_DAMAGED ? FETCHER_REMOTE_DAMAGED : FETCHER_REMOTE_UNAVAILABLE;
  source->fetcher->reason = block_problem(state);
}

/* Sets a source aside. A failure is normally reported when the fetch ends, so that the other
 * sources can deliver first. A stream never ends by itself, and retries unless the block is
 * damaged. */
static void fetcher_await_block(struct fetcher_source *source, struct block *block) {
  struct fetcher *fetcher = source->fetcher;
  bool fails_now = fetcher->until_us == FETCHER_FOREVER
                       ? block->state == BLOCK_DAMAGED
                       : block->state != BLOCK_LOADING && fetcher->source_count == 1;
  source->is_behind = true;
  if (fails_now && !fetcher->reports_sources && fetcher->records == 0) {
    fetcher_fail_block(source, block->state);
    return;
  }
  fetcher->awaits_blocks = true;
  source->block_waiter.on_change = fetcher_on_block;
  block_cache_wait(block, &source->block_waiter);
}

/* The end of the wait, which is extended while there are no records and a block is loading. */
static int64_t fetcher_wait_end(const struct fetcher *fetcher) {
  unsigned loading = 0;
  for (unsigned i = 0; i < fetcher->source_count && fetcher->awaits_blocks; i++) {
    const struct block *block = fetcher->sources[i].block_waiter.block;
    loading += block && block->state == BLOCK_LOADING;
  }
  if (loading == 0 || fetcher->records > 0) return fetcher->until_us;
  int64_t end = fetcher->reports_sources          ? fetcher->began_us + SHORT_BLOCK_WAIT_US
                : loading < fetcher->source_count ? fetcher->began_us + SHARED_BLOCK_WAIT_US
                                                  : INT64_MAX;
  if (end > fetcher->deadline_us) end = fetcher->deadline_us;
  return end > fetcher->until_us ? end : fetcher->until_us;
}

/* Fails the sources that are still set aside at the end of a fetch, where that hides no records. */
static void fetcher_report_blocks(struct fetcher *fetcher) {
  if (!fetcher->reports_sources && (fetcher->records > 0 || fetcher->stops_waiting)) return;
  for (unsigned i = 0; i < fetcher->source_count && fetcher->awaits_blocks; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    const struct block *block = source->block_waiter.block;
    if (block == NULL || source->status != FETCHER_OK || source->visible.part_count > 0) continue;
    if (block->state != BLOCK_LOADING || !fetcher->reports_sources) {
      fetcher_fail_block(source, block->state);
    }
  }
}

/* ------------------------------------------------------------------ reading */

/* The deadline for a query. */
static int64_t fetcher_deadline(const struct fetcher *fetcher) {
  bool is_streaming = fetcher->until_us == FETCHER_FOREVER;
  return is_streaming ? clock_monotonic_us() + RETRY_DEADLINE_US : fetcher->deadline_us;
}

static bool fetcher_lacks_bounds(const struct fetcher_source *source) {
  return source->fetcher->needs_bounds && !source->has_bounds && source->status == FETCHER_OK;
}

/* Fails all sources whose records or bounds remain to be read. A streaming fetcher retries
 * transient failures instead. */
static void fetcher_fail(struct fetcher *fetcher, enum fetcher_status status, const char *reason) {
  struct fetcher_source *current = &fetcher->sources[fetcher->current];
  current->is_behind = current->must_query = true;
  if (fetcher->until_us == FETCHER_FOREVER && !fetcher->stops_waiting && status != FETCHER_FAILED) {
    fetcher_wait(fetcher, clock_monotonic_us() + RETRY_US);
    return;
  }
  /* A long poll that reaches its deadline returns an empty result, not an error. */
  bool is_over = status == FETCHER_TIMED_OUT && fetcher->until_us != 0;
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    bool lacks_records = source->is_behind && source->status == FETCHER_OK && !is_over;
    if (lacks_records || fetcher_lacks_bounds(source)) source->status = status;
  }
  fetcher->reason = reason;
  fetcher_deliver(fetcher);
}

static void fetcher_reject(struct fetcher *fetcher, enum fetcher_status status) {
  fetcher->sources[fetcher->current].status = status;
  fetcher_resume(fetcher);
}

/* Applies the log bounds from a read. False if the read must be discarded, because its offset is
 * out of range or the source has moved. */
static bool fetcher_take_bounds(struct fetcher *fetcher, struct fetcher_source *source,
                                const struct read_result *result) {
  source->earliest_offset = result->earliest_offset;
  source->end_offset = result->end_offset;
  source->stable_offset = result->stable_offset;
  source->bounds_at_us = clock_monotonic_us();
  source->has_bounds = source->is_following = true;
  /* Trust the query unless a wake-up arrived meanwhile. An earlier notification may have been
   * wrong, or its records lost in a failover. */
  if (!source->was_woken) source->known_end = result->end_offset;
  bool is_below = source->next_offset < result->earliest_offset;
  if (!source->is_resolved) {
    if (source->offset == FETCHER_FROM_LATEST) source->offset = result->end_offset;
  } else if (fetcher->from_earliest && is_below) {
    source->offset = result->earliest_offset;
  } else if (is_below ||
             (!fetcher->waits_beyond && fetcher->read.offset > result->log_end_offset)) {
    /* An offset beyond the end comes from another log, for example from before a restore. Compare
     * the offset of the read, because a commit may have moved the source since. */
    source->status = FETCHER_OUT_OF_RANGE;
    return false;
  } else {
    return true;
  }
  source->is_resolved = source->is_behind = true;
  source->next_offset = source->offset;
  return false;
}

/* Applies the source's epoch rule to a read. False when the read must be discarded: the source has
 * failed, or has to be read again. */
static bool fetcher_check_epoch(struct fetcher_source *source, const struct read_result *result) {
  int32_t epoch = result->bounds_known ? result->log_epoch : 0;
  int64_t reached =
      source->next_offset; /* end of the source's epoch in this read; lost batches may be cached */
  for (unsigned i = 0; i < result->batch_count; i++) {
    const struct log_batch *batch = result->batches[i];
    if (batch->log_epoch > epoch) epoch = batch->log_epoch;
    if (batch->log_epoch <= source->leader_epoch) reached = batch->last_offset + 1;
  }
  if (source->epoch_rule == EPOCH_IGNORE || epoch <= source->leader_epoch) return true;
  if (source->epoch_rule == EPOCH_FENCE) {
    source->status = FETCHER_FENCED;
    return false;
  }
  if (result->bounds_known) {
    bool is_lost = source->next_offset > result->known_epoch_end;
    if (is_lost && source->epoch_rule == EPOCH_VALIDATE) {
      source->status = FETCHER_TRUNCATED;
      source->earliest_offset = result->earliest_offset;
      source->end_offset = result->known_epoch_end;
      return false;
    }
    if (is_lost && source->was_inside)
      source->offset = source->next_offset = result->known_epoch_end;
    source->leader_epoch = epoch;
    if (reached <= result->known_epoch_end) return true;
  }
  source->known_end = 0;
  source->is_behind = source->must_query = true;
  return false;
}

static void fetcher_take_batches(struct fetcher *fetcher, struct fetcher_source *source,
                                 const struct read_result *result) {
  for (unsigned i = 0; i < result->batch_count; i++) {
    struct log_batch *batch = result->batches[i];
    if (batch->last_offset < source->next_offset) continue;
    const struct visible before = source->visible;
    visible_add(&source->visible, batch, source->next_offset, fetcher->only_committed);
    fetcher->records += source->visible.records - before.records;
    fetcher->bytes += source->visible.bytes - before.bytes;
    fetcher->wire_bytes += source->visible.wire_bytes - before.wire_bytes;
    source->next_offset = batch->last_offset + 1;
    source->is_transactional = batch->transaction_id != 0;
  }
  fetcher_charge_excess(fetcher);
  int64_t end = fetcher->read.known_end;
  if (result->bounds_known) {
    bool is_held = fetcher->below_stable && result->stable_offset < result->end_offset;
    end = is_held ? result->stable_offset : result->end_offset;
    /* An empty result means that the records from here to the end were removed. */
    if (result->batch_count == 0 && source->next_offset < end) source->next_offset = end;
  }
  source->is_behind = source->next_offset < end || (end == 0 && !result->bounds_known);
  /* Skip invisible records, so that they are not read again. */
  if (source->visible.records == 0) source->offset = source->next_offset;
}

/* Extends the bounds over a cache hit. They stay current only if the source has reached the end
 * that it was woken for, and no transaction is open. */
static void fetcher_extend_bounds(struct fetcher_source *source, const struct read_result *result) {
  for (unsigned i = 0; i < result->batch_count; i++) {
    const struct log_batch *batch = result->batches[i];
    if (batch->last_offset < source->end_offset) continue;
    if (source->stable_offset == source->end_offset && !log_batch_is_undecided(batch))
      source->stable_offset = batch->last_offset + 1;
    source->end_offset = batch->last_offset + 1;
  }
  source->has_bounds =
      source->is_following && !source->is_behind && source->stable_offset == source->end_offset;
}

/* A change of the log start offset would have woken the source, and forced a query. */
static bool fetcher_has_recent_bounds(const struct fetcher_source *source) {
  return source->waiter.partition && source->bounds_at_us && !source->must_query &&
         source->next_offset <= source->stable_offset &&
         clock_monotonic_us() - source->bounds_at_us < REMOTE_BOUNDS_US;
}

static void fetcher_on_read(struct read_request *read, const struct read_result *result) {
  struct fetcher *fetcher = container_of(read, struct fetcher, read);
  struct fetcher_source *source = &fetcher->sources[fetcher->current];
  assert(fetcher->state == FETCHER_READING);
  if (result->status == READ_STALE) {
    topics_forget(fetcher->services->topics, slice_text(source->topic->name));
    fetcher_reject(fetcher, FETCHER_TOPIC_GONE);
    return;
  }
  if (result->status == READ_NO_MEMORY && fetcher->records > 0) {
    source->is_behind = source->must_query = true;
    fetcher_finish(fetcher);
    return;
  }
  if (result->status != READ_OK && result->status != READ_PENDING) {
    fetcher_fail(fetcher, read_failures[result->status], result->reason);
    return;
  }
  source->was_read = true;
  if (source->offset > source->next_offset) source->next_offset = source->offset;
  if (fetcher_check_epoch(source, result) &&
      (!result->bounds_known || fetcher_take_bounds(fetcher, source, result))) {
    if (!result->bounds_known || source->next_offset <= result->log_end_offset)
      source->was_inside = true;
    if (result->status == READ_PENDING) {
      fetcher_await_block(source, result->block);
    } else {
      fetcher_take_batches(fetcher, source, result);
    }
    if (result->is_remote) {
      source->has_bounds = fetcher_has_recent_bounds(source);
    } else if (!result->bounds_known) {
      fetcher_extend_bounds(source, result);
    }
  }
  fetcher_watch(source); /* for records after this read */
  /* Stay on a source until it yields a visible record, or the consumer would never get past a run
   * of aborted records. */
  if (fetcher->records > 0 || !source->is_behind) fetcher->current++;
  if (fetcher->stops_waiting) {
    fetcher_finish(fetcher);
  } else {
    fetcher_resume(fetcher);
  }
}

static void fetcher_read(struct fetcher *fetcher) {
  assert(fetcher->current < fetcher->source_count);
  struct fetcher_source *source = &fetcher->sources[fetcher->current];
  if (source->offset > source->next_offset) source->next_offset = source->offset;
  size_t room = fetcher_room(fetcher), wire_room = 0;
  if (fetcher->max_wire_bytes) {
    wire_room = fetcher->max_wire_bytes - fetcher->wire_bytes;
    if (source->max_bytes && source->max_bytes < wire_room) wire_room = source->max_bytes;
    size_t plain_room = MIN_PLAIN_ROOM_BYTES + wire_room * MAX_COMPRESSION_RATIO;
    if (plain_room < room) room = plain_room;
  } else if (source->max_bytes && source->max_bytes < room) {
    room = source->max_bytes;
  }
  fetcher_reserve(fetcher, fetcher->bytes + room);
  fetcher->read = (struct read_request){
      .log_id = source->topic->log_id,
      .partition = source->partition,
      .offset = source->is_resolved ? source->next_offset : BEYOND_ALL,
      .max_records = fetcher->max_records - fetcher->records,
      .max_bytes = (int64_t)room,
      .max_wire_bytes = (int64_t)wire_room,
      .committed = fetcher->below_stable,
      .shows_outcomes = fetcher->shows_outcomes,
      .accepts_packed = fetcher->accepts_packed,
      .known_end = source->known_end,
      .needs_bounds = source->must_query || !source->is_resolved,
      .known_epoch = source->epoch_rule >= EPOCH_VALIDATE ? source->leader_epoch : 0,
      .principal = identity_key(fetcher->identity),
      .deadline_us = fetcher_deadline(fetcher),
      .on_done = fetcher_on_read,
  };
  source->is_behind = source->was_woken = source->must_query = false;
  source->probe = PROBE_NONE;
  fetcher->state = FETCHER_READING;
  read_submit(fetcher->services->reads, &fetcher->read);
}

/* ------------------------------------------------------------------ bounds */

/* Queries the bounds of the `count` sources that `is_wanted` selects. `on_done` frees the request's
 * partitions. */
static void fetcher_query_bounds(struct fetcher *fetcher, unsigned count,
                                 bool (*is_wanted)(const struct fetcher_source *source),
                                 void (*on_done)(struct bounds_request *request,
                                                 enum read_status status, const char *reason)) {
  struct partition_bounds *next = memory_allocate(array_bytes(count, sizeof *next));
  fetcher->bounds = (struct bounds_request){.partitions = next,
                                            .count = count,
                                            .principal = identity_key(fetcher->identity),
                                            .deadline_us = fetcher_deadline(fetcher),
                                            .on_done = on_done};
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    const struct fetcher_source *source = &fetcher->sources[i];
    if (!is_wanted(source)) continue;
    *next++ =
        (struct partition_bounds){.log_id = source->topic->log_id, .partition = source->partition};
  }
  read_submit_bounds(fetcher->services->reads, &fetcher->bounds);
}

/* Applies queried bounds. False if they show that the cache has served records that are gone. The
 * source must then be read again. */
static bool fetcher_apply_bounds(struct fetcher_source *source,
                                 const struct partition_bounds *bounds) {
  bool is_outside = source->visible.part_count > 0 &&
                    (source->visible.parts[0].from_offset < bounds->earliest_offset ||
                     source->next_offset > bounds->end_offset);
  if (is_outside) {
    fetcher_truncate(source, 0);
    source->must_query = true;
    return false;
  }
  if (!bounds->exists) source->status = FETCHER_TOPIC_GONE;
  source->earliest_offset = bounds->earliest_offset;
  source->end_offset = bounds->end_offset;
  source->stable_offset = bounds->stable_offset;
  source->bounds_at_us = clock_monotonic_us();
  source->has_bounds = source->is_following = true;
  /* An unread source gets no known end, with which the cache would accept any offset. */
  if (source->was_read && source->known_end < bounds->end_offset) {
    source->known_end = bounds->end_offset;
    if (source->next_offset < bounds->end_offset) source->is_behind = true;
  }
  return true;
}

static void fetcher_on_bounds(struct bounds_request *request, enum read_status status,
                              const char *reason) {
  struct fetcher *fetcher = container_of(request, struct fetcher, bounds);
  const struct partition_bounds *next = request->partitions;
  bool is_complete = true;
  assert(fetcher->state == FETCHER_FINISHING);
  for (unsigned i = 0; i < fetcher->source_count && status == READ_OK; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    if (fetcher_lacks_bounds(source) && !fetcher_apply_bounds(source, next++)) is_complete = false;
  }
  free(request->partitions);
  if (status != READ_OK) {
    fetcher_fail(fetcher, read_failures[status], reason);
  } else if (is_complete) {
    fetcher_deliver(fetcher);
  } else {
    fetcher_resume(fetcher);
  }
}

/* Delivers the result, after one query for all the bounds that it lacks. */
static void fetcher_finish(struct fetcher *fetcher) {
  unsigned count = 0;
  fetcher_report_blocks(fetcher);
  for (unsigned i = fetcher->source_count; i-- > 0;) {
    if (!fetcher_lacks_bounds(&fetcher->sources[i])) continue;
    fetcher->current = i;
    count++;
  }
  if (count == 0) {
    fetcher_deliver(fetcher);
  } else {
    fetcher->state = FETCHER_FINISHING;
    fetcher_query_bounds(fetcher, count, fetcher_lacks_bounds, fetcher_on_bounds);
  }
}

/* ------------------------------------------------------------------ authorization */

static bool fetcher_may_read(const struct fetcher_source *source, const struct topic *topic) {
  const struct fetcher *fetcher = source->fetcher;
  return topic && topic->log_id == source->topic->log_id &&
         fetcher->services->may_read(fetcher->services->owner, fetcher->identity, topic);
}

static void fetcher_on_topic(struct topic_load *load, enum control_status status,
                             struct topic *topic, const char *reason) {
  struct fetcher *fetcher = container_of(load, struct fetcher, load);
  assert(fetcher->state == FETCHER_LOADING_TOPIC);
  if (status != CONTROL_OK) {
    fetcher_fail(fetcher, status == CONTROL_TIMED_OUT ? FETCHER_TIMED_OUT : FETCHER_UNAVAILABLE,
                 reason);
  } else if (fetcher_may_read(&fetcher->sources[fetcher->current], topic)) {
    fetcher_read(fetcher);
  } else if (topic && topic->log_id == fetcher->sources[fetcher->current].topic->log_id) {
    fetcher_reject(fetcher, FETCHER_DENIED);
  } else {
    fetcher_reject(fetcher, FETCHER_TOPIC_GONE);
  }
}

/* Access is rechecked before each read, since it may have been revoked. A cached definition can
 * grant access, but only a fresh one can deny it. */
static bool fetcher_is_authorized(const struct fetcher_source *source) {
  /* The caller authorized the first read. A streaming fetcher checks again, because it may start
   * much later. */
  if (!source->was_read && source->fetcher->until_us != FETCHER_FOREVER) return true;
  struct topics *topics = source->fetcher->services->topics;
  return fetcher_may_read(source, topics_find(topics, slice_text(source->topic->name)));
}

static void fetcher_authorize(struct fetcher *fetcher) {
  struct fetcher_source *source = &fetcher->sources[fetcher->current];
  fetcher_watch(source); /* before the read, so that no append is missed */
  if (fetcher_is_authorized(source)) {
    fetcher_read(fetcher);
    return;
  }
  fetcher->state = FETCHER_LOADING_TOPIC;
  fetcher->load =
      (struct topic_load){.deadline_us = fetcher_deadline(fetcher), .on_done = fetcher_on_topic};
  topics_load(fetcher->services->topics, &fetcher->load, slice_text(source->topic->name));
}

/* ------------------------------------------------------------------ probes */

static bool fetcher_needs_probe(const struct fetcher_source *source) {
  bool is_unknown = source->must_query || (source->is_behind && source->known_end == 0);
  return is_unknown && source->probe == PROBE_NONE && source->is_resolved &&
         source->status == FETCHER_OK && fetcher_is_authorized(source);
}

static bool fetcher_is_in_probe(const struct fetcher_source *source) {
  return source->probe == PROBE_SENT;
}

/* Completes a source for which a read would return nothing and change nothing. Every other case,
 * such as a new epoch or a wake-up during the query, is left to a read. */
static void fetcher_apply_probe(struct fetcher_source *source,
                                const struct partition_bounds *bounds) {
  /* Cached records that the source holds are checked only by fetcher_apply_bounds(). */
  if (!bounds->exists || source->visible.part_count > 0) return;
  int64_t end = source->fetcher->below_stable ? bounds->stable_offset : bounds->end_offset;
  bool is_same_epoch =
      source->epoch_rule == EPOCH_IGNORE || bounds->log_epoch <= source->leader_epoch;
  bool is_at_end = source->next_offset == end && end >= bounds->earliest_offset &&
                   source->offset <= end && is_same_epoch && !source->was_woken;
  source->earliest_offset = bounds->earliest_offset;
  source->end_offset = bounds->end_offset;
  source->stable_offset = bounds->stable_offset;
  source->has_bounds = true;
  source->is_following = is_at_end;
  if (!is_at_end) return;
  source->known_end = bounds->end_offset;
  source->was_read = source->was_inside = true;
  source->is_behind = source->must_query = false;
  source->probe = PROBE_NONE;
  fetcher_watch(source);
}

static void fetcher_on_probe(struct bounds_request *request, enum read_status status,
                             const char *reason) {
  struct fetcher *fetcher = container_of(request, struct fetcher, bounds);
  const struct partition_bounds *next = request->partitions;
  assert(fetcher->state == FETCHER_PROBING);
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    if (!fetcher_is_in_probe(source)) continue;
    source->probe = status == READ_OK ? PROBE_DONE : PROBE_NONE;
    if (status == READ_OK) fetcher_apply_probe(source, next++);
  }
  free(request->partitions);
  if (status == READ_OK) {
    fetcher_resume(fetcher);
  } else {
    fetcher_fail(fetcher, read_failures[status], reason);
  }
}

/* Starts a probe if the current source and enough later ones need it. */
static bool fetcher_probe(struct fetcher *fetcher) {
  if (!fetcher_needs_probe(&fetcher->sources[fetcher->current])) return false;
  unsigned count = 0;
  for (unsigned i = fetcher->current; i < fetcher->source_count; i++) {
    if (!fetcher_needs_probe(&fetcher->sources[i])) continue;
    fetcher->sources[i].probe = PROBE_SENT;
    count++;
  }
  for (unsigned i = fetcher->current; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    if (!fetcher_is_in_probe(source)) continue;
    if (count < MIN_PROBE_SOURCES) {
      source->probe = PROBE_DONE;
      continue;
    }
    source->is_behind = true;
    source->was_woken = false;
    fetcher_watch(source); /* before the query, so that no append is missed */
  }
  if (count < MIN_PROBE_SOURCES) return false;
  fetcher->state = FETCHER_PROBING;
  fetcher_query_bounds(fetcher, count, fetcher_is_in_probe, fetcher_on_probe);
  return true;
}

/* ------------------------------------------------------------------ fetch loop */

/* Advances `current` to the next source to read. Wake-ups after the wait has expired are left to
 * the next fetch, so that this one terminates. */
static bool fetcher_find_source(struct fetcher *fetcher, bool is_over) {
  for (; fetcher->current < fetcher->source_count; fetcher->current++) {
    const struct fetcher_source *source = &fetcher->sources[fetcher->current];
    bool has_more = source->is_behind || (source->was_woken && !is_over);
    if (has_more && source->status == FETCHER_OK && !source->block_waiter.block) return true;
  }
  return false;
}

static bool fetcher_has_failed(const struct fetcher *fetcher) {
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    if (fetcher->sources[i].status != FETCHER_OK) return true;
  }
  return false;
}

static bool fetcher_is_over(const struct fetcher *fetcher) {
  int64_t now = clock_monotonic_us();
  return fetcher->stops_waiting || (now >= fetcher->until_us && now >= fetcher_wait_end(fetcher));
}

/* Reads the next source; at the end of a round delivers, begins another round, or waits. */
static void fetcher_resume(struct fetcher *fetcher) {
  fetcher_reserve(fetcher, fetcher->bytes);
  if (fetcher->waits_since_us) {
    fetcher->waited_us += clock_monotonic_us() - fetcher->waits_since_us;
    fetcher->waits_since_us = 0;
  }
  bool is_over = fetcher_is_over(fetcher);
  bool is_full = fetcher_is_full(fetcher);
  if (!is_full && fetcher_find_source(fetcher, is_over)) {
    if (!fetcher_probe(fetcher)) fetcher_authorize(fetcher);
    return;
  }
  size_t bytes = fetcher->max_wire_bytes ? fetcher->wire_bytes : fetcher->bytes;
  bool is_enough = fetcher->records > 0 && bytes >= fetcher->min_bytes;
  if (is_full || is_enough || fetcher_has_failed(fetcher)) {
    fetcher_finish(fetcher);
    return;
  }
  fetcher->current = 0;
  if (fetcher_find_source(fetcher, is_over)) {
    if (!fetcher_probe(fetcher)) fetcher_authorize(fetcher);
  } else if (is_over) {
    fetcher_finish(fetcher);
  } else {
    fetcher_wait(fetcher, fetcher_wait_end(fetcher));
  }
}

/* A notification arrives after the producer's acknowledgement. A fetch that does not wait therefore
 * cannot rely on notifications, and checks the end of every partition. */
void fetcher_next(struct fetcher *fetcher) {
  assert(fetcher->state == FETCHER_IDLE || fetcher->state == FETCHER_WAITING);
  fetcher->waited_us = 0;
  fetcher->began_us = clock_monotonic_us();
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    if (fetcher->until_us == 0) source->known_end = 0;
    if (fetcher->until_us == 0 || source->waiter.partition == NULL) source->is_behind = true;
    if (source->is_behind) source->is_following = false;
    if (source->was_woken) source->is_behind = true;
    if (source->is_behind) source->has_bounds = false;
    source->probe = PROBE_NONE;
  }
  if (!fetcher->takes_turns || !fetcher_find_source(fetcher, false)) fetcher->current = 0;
  if (fetcher_find_source(fetcher, false)) {
    fetcher_resume(fetcher);
  } else { /* use the timer: on_ready must not run before this returns */
    fetcher_wait(fetcher, fetcher->stops_waiting ? 0 : fetcher->until_us);
  }
}

/* The predecessor is registered for wake-ups, so it has missed no append. */
static void fetcher_inherit(struct fetcher_source *source) {
  const struct fetcher_source *old = source->predecessor;
  source->predecessor = NULL;
  if (old == NULL || old->waiter.partition == NULL) return;
  assert(old->status == FETCHER_OK && old->next_offset == source->offset);
  source->earliest_offset = old->earliest_offset;
  source->end_offset = old->end_offset;
  source->stable_offset = old->stable_offset;
  source->bounds_at_us = old->bounds_at_us;
  source->known_end = old->known_end;
  source->was_read = old->was_read;
  source->was_inside = old->was_inside;
  source->is_behind = old->is_behind;
  source->was_woken = old->was_woken;
  source->has_bounds = old->has_bounds;
  source->is_following = old->is_following;
  source->must_query = old->must_query;
  source->is_transactional = old->is_transactional;
  fetcher_watch(source);
}

void fetcher_begin(struct fetcher *fetcher, struct identity *identity) {
  fetcher->identity = identity_retain(identity);
  ev_timer_init(&fetcher->timer, fetcher_on_timer, 0., 0.);
  fetcher->timer.data = fetcher;
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    source->fetcher = fetcher;
    source->next_offset = source->offset;
    source->is_resolved = source->offset != FETCHER_FROM_LATEST;
    source->is_behind = true;
    fetcher_inherit(source);
  }
  fetcher_next(fetcher);
}

static struct metric_series *records_total, *bytes_total;

void fetcher_register_metrics(void) {
  records_total = metric_plain_counter("pgcursus_records_delivered_total",
                                       "Records delivered to consumers by this broker.");
  bytes_total = metric_plain_counter("pgcursus_bytes_delivered_total",
                                     "Payload and key bytes delivered to consumers, as stored.");
}

/* Partial batches are prorated by offset range, which is approximate after compaction. */
void fetcher_count_delivered(const struct visible *visible, int64_t end_offset) {
  for (unsigned i = 0; i < visible->part_count; i++) {
    const struct log_batch *batch = visible->parts[i].batch;
    int64_t from = visible->parts[i].from_offset, to = batch->last_offset + 1;
    if (from < batch->base_offset) from = batch->base_offset;
    if (to > end_offset) to = end_offset;
    if (from >= to) break;
    double share = (double)(to - from) / (double)(batch->last_offset + 1 - batch->base_offset);
    size_t bytes = batch->columns[COLUMN_PAYLOADS].length + batch->columns[COLUMN_KEYS].length;
    if (!log_batch_has_columns(batch)) bytes = batch->packed.bytes.length;
    metric_add(records_total, share * batch->record_count);
    metric_add(bytes_total, share * (double)bytes);
  }
}

void fetcher_truncate(struct fetcher_source *source, unsigned count) {
  struct fetcher *fetcher = source->fetcher;
  const struct visible before = source->visible;
  if (count >= before.part_count) return;
  /* The removed batches show that the log extends this far. */
  if (source->known_end < source->next_offset) source->known_end = source->next_offset;
  source->next_offset = before.parts[count].from_offset;
  source->is_behind = true;
  visible_truncate(&source->visible, count);
  fetcher->records -= before.records - source->visible.records;
  fetcher->bytes -= before.bytes - source->visible.bytes;
  fetcher->wire_bytes -= before.wire_bytes - source->visible.wire_bytes;
}

void fetcher_advance(struct fetcher *fetcher, struct fetcher_position rest) {
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    if (i <= rest.source)
      fetcher_count_delivered(&source->visible, i < rest.source ? INT64_MAX : rest.offset);
    if (i >= rest.source && source->visible.part_count > 0) {
      source->next_offset = i == rest.source ? rest.offset : source->visible.parts[0].from_offset;
      source->is_behind = true;
    }
    if (source->offset < source->next_offset) source->offset = source->next_offset;
    visible_release(&source->visible);
  }
  fetcher_forget_result(fetcher);
}

void fetcher_stop_waiting(struct fetcher *fetcher) {
  fetcher->stops_waiting = true;
  if (fetcher->state == FETCHER_WAITING) fetcher_wait(fetcher, 0);
}

void fetcher_end(struct fetcher *fetcher) {
  assert(fetcher->state == FETCHER_IDLE || fetcher->state == FETCHER_WAITING);
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    wake_remove(fetcher->services->wake, &fetcher->sources[i].waiter);
    block_cache_cancel(&fetcher->sources[i].block_waiter);
    visible_release(&fetcher->sources[i].visible);
    topic_release(fetcher->sources[i].topic);
  }
  fetcher->source_count = 0;
  fetcher_forget_result(fetcher);
  identity_release(fetcher->identity);
  fetcher->identity = NULL;
}
