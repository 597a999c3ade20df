/* One step at a time: looks whether the reader may still read the source in turn, reads it, takes
 * what came, and goes on to the next source; at the end of a round it delivers or waits. Owns the
 * references to what it gathers; must never commit an offset, nor know what becomes of the records.
 */
#include "log/read/fetcher.h"

#include <stddef.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "net/budget.h"

/* However short memory is, a reader gets this much, so that everybody gets on. */
#define MIN_ROOM_BYTES ((size_t)64 << 10)

/* Who follows for ever tries again after this time when PostgreSQL could not be asked. */
#define RETRY_US 500000
#define RETRY_DEADLINE_US 60000000

/* Asked for in place of an offset that is not known yet: beyond the end of any log. */
#define BEYOND_ALL (INT64_MAX - 1)

static void follow_go_on(struct follow *follow);

/* ------------------------------------------------------------------ memory */

/* What was gathered, and what a read on its way may bring, counts as taken until it is delivered:
 * else all who read at once would be given the same free memory. */
static void follow_promise(struct follow *follow, size_t bytes) {
  follow->node->budget->promised += bytes - follow->promised;
  follow->promised = bytes;
}

static size_t follow_room(const struct follow *follow) {
  size_t room = follow->max_bytes - follow->bytes;
  size_t share = memory_budget_free(follow->node->budget) / 4;
  if (share < MIN_ROOM_BYTES) share = MIN_ROOM_BYTES;
  return room < share ? room : share;
}

static bool follow_is_full(const struct follow *follow) {
  return follow->records >= follow->max_records || follow->bytes >= follow->max_bytes ||
         (follow->records > 0 && memory_budget_free(follow->node->budget) == 0);
}

/* ------------------------------------------------------------------ waiting */

static void follow_deliver(struct follow *follow) {
  follow->state = FOLLOW_IDLE;
  ev_timer_stop(follow->node->loop, &follow->timer);
  follow_promise(follow, 0);
  follow->on_ready(follow);
}

static void follow_wait(struct follow *follow, int64_t until_us) {
  int64_t now = clock_monotonic_us();
  if (follow->waits_since_us == 0) follow->waits_since_us = now;
  follow->state = FOLLOW_WAITING;
  ev_timer_stop(follow->node->loop, &follow->timer);
  if (until_us == FOLLOW_FOR_EVER) return;
  int64_t left_us = until_us - now;
  ev_timer_set(&follow->timer, left_us > 0 ? (double)left_us / 1e6 : 0., 0.);
  ev_timer_start(follow->node->loop, &follow->timer);
}

static void follow_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct follow *follow = timer->data;
  (void)loop;
  (void)events;
  if (follow->state != FOLLOW_WAITING) return;
  follow->current = 0;
  follow_go_on(follow);
}

static void follow_watch(struct follow_source *source);

/* A wake-up is noted whatever the follower is doing; only one that waits goes on at once. */
static void follow_on_wake(struct wake_waiter *waiter) {
  struct follow_source *source =
      (struct follow_source *)((char *)waiter - offsetof(struct follow_source, waiter));
  struct follow *follow = source->follow;
  source->has_news = true;
  if (waiter->end_offset == INT64_MAX) {
    source->must_ask = true;
  } else if (waiter->end_offset > source->known_end) {
    source->known_end = waiter->end_offset;
  }
  follow_watch(source);
  if (follow->state != FOLLOW_WAITING) return;
  follow->current = 0;
  follow_go_on(follow);
}

/* What is known already is no news, even when the reader may not see it yet: the end of a
 * transaction is a record of its own. */
static void follow_watch(struct follow_source *source) {
  struct follow *follow = source->follow;
  if (follow->until_us == 0) return;
  source->waiter.offset =
      source->known_end > source->next_offset ? source->known_end : source->next_offset;
  if (source->waiter.partition) return;
  source->waiter.on_wake = follow_on_wake;
  wake_add(follow->node->wake, &source->waiter, source->topic->log_id, source->partition);
}

/* ------------------------------------------------------------------ reading */

/* Until when PostgreSQL may be asked. */
static int64_t follow_deadline(const struct follow *follow) {
  bool is_for_ever = follow->until_us == FOLLOW_FOR_EVER;
  return is_for_ever ? clock_monotonic_us() + RETRY_DEADLINE_US : follow->deadline_us;
}

/* Ends the gathering for all sources that are still to be read. */
static void follow_fail(struct follow *follow, enum follow_status status, const char *reason) {
  struct follow_source *current = &follow->sources[follow->current];
  current->is_behind = current->must_ask = true;
  if (follow->until_us == FOLLOW_FOR_EVER && !follow->is_hurried && status != FOLLOW_FAILED) {
    follow_wait(follow, clock_monotonic_us() + RETRY_US);
    return;
  }
  /* A wait that outlives the deadline is no error: there was nothing. */
  bool is_over = status == FOLLOW_TIMED_OUT && follow->until_us != 0;
  for (unsigned i = 0; i < follow->source_count && !is_over; i++) {
    struct follow_source *source = &follow->sources[i];
    if (source->is_behind && source->status == FOLLOW_OK) source->status = status;
  }
  follow->reason = reason;
  follow_deliver(follow);
}

static void follow_refuse(struct follow *follow, enum follow_status status) {
  follow->sources[follow->current].status = status;
  follow_go_on(follow);
}

/* Takes what PostgreSQL says of the log. False when the read is of no use: its offset is out of
 * range, or the source begins elsewhere and must be read from there. */
static bool follow_take_bounds(struct follow *follow, struct follow_source *source,
                               const struct read_result *result) {
  source->earliest_offset = result->earliest_offset;
  source->end_offset = result->end_offset;
  source->stable_offset = result->stable_offset;
  /* Unless something was announced meanwhile this is the newest that is known: an announcement may
   * have been wrong, and a fail-over may have lost what it announced. */
  if (!source->has_news) source->known_end = result->end_offset;
  bool is_below = source->next_offset < result->earliest_offset;
  if (!source->is_placed) {
    if (source->offset == FOLLOW_FROM_LATEST) source->offset = result->end_offset;
  } else if (follow->from_earliest && is_below) {
    source->offset = result->earliest_offset;
  } else if (is_below || (!follow->waits_beyond && follow->read.offset > result->log_end_offset)) {
    /* Beyond the end is a reader that remembers another log, from before a restore say. It is the
     * end as the read found it: a commit may have moved the source since. */
    source->status = FOLLOW_OUT_OF_RANGE;
    return false;
  } else {
    return true;
  }
  source->is_placed = source->is_behind = true;
  source->next_offset = source->offset;
  return false;
}

/* Applies the source's epoch rule to a read. False when the read must be discarded: the source has
 * failed, or has to be read again. */
static bool follow_check_epoch(struct follow_source *source, const struct read_result *result) {
  int32_t epoch = result->bounds_known ? result->log_epoch : 0;
  int64_t reached =
      source->next_offset; /* in the source's epoch; the cache may hold lost batches */
  for (unsigned i = 0; i < result->batch_count; i++) {
    const struct log_batch *batch = result->batches[i];
    if (batch->log_epoch > epoch) epoch = batch->log_epoch;
    if (batch->log_epoch <= source->leader_epoch) reached = batch->last_offset + 1;
  }
  if (source->epoch_rule == EPOCH_IGNORE || epoch <= source->leader_epoch) return true;
  if (source->epoch_rule == EPOCH_FENCE) {
    source->status = FOLLOW_FENCED;
    return false;
  }
  if (result->bounds_known) {
    bool is_lost = source->next_offset > result->known_epoch_end;
    if (is_lost && source->epoch_rule == EPOCH_VALIDATE) {
      source->status = FOLLOW_TRUNCATED;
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
  source->is_behind = source->must_ask = true;
  return false;
}

static void follow_take_batches(struct follow *follow, struct follow_source *source,
                                const struct read_result *result) {
  for (unsigned i = 0; i < result->batch_count; i++) {
    struct log_batch *batch = result->batches[i];
    if (batch->last_offset < source->next_offset) continue;
    const struct visible before = source->visible;
    visible_add(&source->visible, batch, source->next_offset, follow->only_committed);
    follow->records += source->visible.records - before.records;
    follow->bytes += source->visible.bytes - before.bytes;
    source->next_offset = batch->last_offset + 1;
  }
  int64_t end = follow->read.known_end;
  if (result->bounds_known) {
    bool is_held = follow->below_stable && result->stable_offset < result->end_offset;
    end = is_held ? result->stable_offset : result->end_offset;
    /* Nothing is stored from here to the end: those offsets were removed. */
    if (result->batch_count == 0 && source->next_offset < end) source->next_offset = end;
  }
  source->is_behind = source->next_offset < end || (end == 0 && !result->bounds_known);
  /* What the reader may not see is passed over, and not read again. */
  if (source->visible.records == 0) source->offset = source->next_offset;
}

static void follow_on_read(struct read_request *read, const struct read_result *result) {
  struct follow *follow = (struct follow *)((char *)read - offsetof(struct follow, read));
  struct follow_source *source = &follow->sources[follow->current];
  static const enum follow_status failures[] = {[READ_UNAVAILABLE] = FOLLOW_UNAVAILABLE,
                                                [READ_TIMED_OUT] = FOLLOW_TIMED_OUT,
                                                [READ_FAILED] = FOLLOW_FAILED};
  if (result->status == READ_STALE) {
    topics_forget(follow->node->topics, slice_text(source->topic->name));
    follow_refuse(follow, FOLLOW_GONE);
    return;
  }
  if (result->status != READ_OK) {
    follow_fail(follow, failures[result->status], result->reason);
    return;
  }
  source->was_read = true;
  if (source->offset > source->next_offset) source->next_offset = source->offset;
  if (follow_check_epoch(source, result) &&
      (!result->bounds_known || follow_take_bounds(follow, source, result))) {
    if (!result->bounds_known || source->next_offset <= result->log_end_offset)
      source->was_inside = true;
    follow_take_batches(follow, source, result);
  }
  follow_watch(source); /* for what is newer than this read */
  /* A source is read on while there was nothing to see, or its reader would stand before aborted
   * records for ever. */
  if (follow->records > 0 || !source->is_behind) follow->current++;
  if (follow->is_hurried) {
    follow_deliver(follow);
  } else {
    follow_go_on(follow);
  }
}

static void follow_read(struct follow *follow) {
  struct follow_source *source = &follow->sources[follow->current];
  if (source->offset > source->next_offset) source->next_offset = source->offset;
  size_t room = follow_room(follow);
  if (source->max_bytes && source->max_bytes < room) room = source->max_bytes;
  follow_promise(follow, follow->bytes + room);
  follow->read = (struct read_request){
      .log_id = source->topic->log_id,
      .partition = source->partition,
      .offset = source->is_placed ? source->next_offset : BEYOND_ALL,
      .max_records = follow->max_records - follow->records,
      .max_bytes = (int64_t)room,
      .committed = follow->below_stable,
      .known_end = source->known_end,
      .needs_bounds = follow->needs_bounds || source->must_ask || !source->is_placed,
      .known_epoch = source->epoch_rule >= EPOCH_VALIDATE ? source->leader_epoch : 0,
      .deadline_us = follow_deadline(follow),
      .on_done = follow_on_read,
  };
  source->is_behind = source->has_news = source->must_ask = false;
  follow->state = FOLLOW_READING;
  read_submit(follow->node->reads, &follow->read);
}

/* ------------------------------------------------------------------ rights */

static bool follow_may_read(const struct follow *follow, const struct topic *topic) {
  const struct topic *followed = follow->sources[follow->current].topic;
  return topic && topic->log_id == followed->log_id &&
         follow->node->may_read(follow->node->owner, follow->principal, follow->peer, topic);
}

static void follow_on_look(struct topic_load *look, enum control_status status, struct topic *topic,
                           const char *reason) {
  struct follow *follow = (struct follow *)((char *)look - offsetof(struct follow, look));
  if (status != CONTROL_OK) {
    follow_fail(follow, status == CONTROL_TIMED_OUT ? FOLLOW_TIMED_OUT : FOLLOW_UNAVAILABLE,
                reason);
  } else if (follow_may_read(follow, topic)) {
    follow_read(follow);
  } else if (topic && topic->log_id == follow->sources[follow->current].topic->log_id) {
    follow_refuse(follow, FOLLOW_DENIED);
  } else {
    follow_refuse(follow, FOLLOW_GONE);
  }
}

/* Who may read when a follower begins may lose that later, so each read looks first. What is cached
 * is enough to go on, but not to refuse. */
static void follow_look(struct follow *follow) {
  struct follow_source *source = &follow->sources[follow->current];
  struct topics *topics = follow->node->topics;
  struct slice name = slice_text(source->topic->name);
  /* The caller has just looked; but who follows for ever may have been held up since. */
  bool was_seen = !source->was_read && follow->until_us != FOLLOW_FOR_EVER;
  follow_watch(source); /* before the read: nothing slips between */
  if (was_seen || follow_may_read(follow, topics_find(topics, name))) {
    follow_read(follow);
    return;
  }
  follow->state = FOLLOW_LOOKING;
  follow->look =
      (struct topic_load){.deadline_us = follow_deadline(follow), .on_done = follow_on_look};
  topics_load(topics, &follow->look, name);
}

/* ------------------------------------------------------------------ gathering */

/* Finds the source in turn, from `current` on. News that come when the time is over are left to the
 * next gathering; else there might be no end. */
static bool follow_find_source(struct follow *follow, bool is_over) {
  for (; follow->current < follow->source_count; follow->current++) {
    const struct follow_source *source = &follow->sources[follow->current];
    bool has_more = source->is_behind || (source->has_news && !is_over);
    if (has_more && source->status == FOLLOW_OK) return true;
  }
  return false;
}

static bool follow_has_failed(const struct follow *follow) {
  for (unsigned i = 0; i < follow->source_count; i++) {
    if (follow->sources[i].status != FOLLOW_OK) return true;
  }
  return false;
}

/* Reads the next source; at the end of a round delivers, begins another round, or waits. */
static void follow_go_on(struct follow *follow) {
  follow_promise(follow, follow->bytes);
  if (follow->waits_since_us) {
    follow->waited_us += clock_monotonic_us() - follow->waits_since_us;
    follow->waits_since_us = 0;
  }
  bool is_over = follow->is_hurried || clock_monotonic_us() >= follow->until_us;
  bool is_full = follow_is_full(follow);
  if (!is_full && follow_find_source(follow, is_over)) {
    follow_look(follow);
    return;
  }
  bool is_enough = follow->records > 0 && follow->bytes >= follow->min_bytes;
  if (is_full || is_enough || follow_has_failed(follow)) {
    follow_deliver(follow);
    return;
  }
  follow->current = 0;
  if (follow_find_source(follow, is_over)) {
    follow_look(follow);
  } else if (is_over) {
    follow_deliver(follow);
  } else {
    follow_wait(follow, follow->until_us);
  }
}

/* A notification arrives after the producer's acknowledgement. So a gathering that does not wait
 * cannot rely on notifications, and checks where every partition ends. */
void follow_next(struct follow *follow) {
  follow->waited_us = 0;
  for (unsigned i = 0; i < follow->source_count; i++) {
    struct follow_source *source = &follow->sources[i];
    if (follow->until_us == 0) source->known_end = 0;
    if (follow->until_us == 0 || source->has_news || source->waiter.partition == NULL) {
      source->is_behind = true;
    }
  }
  follow->current = 0;
  if (follow_find_source(follow, false)) {
    follow_go_on(follow);
  } else { /* the answer must not come before this returns, also when there is no time to wait */
    follow_wait(follow, follow->is_hurried ? 0 : follow->until_us);
  }
}

void follow_begin(struct follow *follow, const char *principal, const char *peer) {
  follow->principal = principal ? memory_copy_text(principal) : NULL;
  follow->peer = memory_copy_text(peer);
  ev_timer_init(&follow->timer, follow_on_timer, 0., 0.);
  follow->timer.data = follow;
  for (unsigned i = 0; i < follow->source_count; i++) {
    struct follow_source *source = &follow->sources[i];
    source->follow = follow;
    source->next_offset = source->offset;
    source->is_placed = source->offset != FOLLOW_FROM_LATEST;
    source->is_behind = true;
  }
  follow_next(follow);
}

/* Where compaction left holes the last batch counts by the share of its offsets. */
void follow_count(const struct visible *visible, int64_t end_offset) {
  static struct metric_series *records_total, *bytes_total;
  if (records_total == NULL) {
    records_total =
        metric_with(metric_counter("pgcursus_records_delivered_total",
                                   "Records delivered to consumers by this node.", NULL, NULL),
                    NULL, NULL);
    bytes_total =
        metric_with(metric_counter("pgcursus_bytes_delivered_total",
                                   "Their payloads and keys, as they are stored.", NULL, NULL),
                    NULL, NULL);
  }
  for (unsigned i = 0; i < visible->part_count; i++) {
    const struct log_batch *batch = visible->parts[i].batch;
    int64_t from = visible->parts[i].from_offset, to = batch->last_offset + 1;
    if (from < batch->base_offset) from = batch->base_offset;
    if (to > end_offset) to = end_offset;
    if (from >= to) break;
    double share = (double)(to - from) / (double)(batch->last_offset + 1 - batch->base_offset);
    size_t bytes = batch->columns[COLUMN_PAYLOADS].length + batch->columns[COLUMN_KEYS].length;
    metric_add(records_total, share * batch->record_count);
    metric_add(bytes_total, share * (double)bytes);
  }
}

void follow_settle(struct follow *follow, struct follow_place rest) {
  for (unsigned i = 0; i < follow->source_count; i++) {
    struct follow_source *source = &follow->sources[i];
    if (i <= rest.source) follow_count(&source->visible, i < rest.source ? INT64_MAX : rest.offset);
    if (i >= rest.source && source->visible.part_count > 0) {
      source->next_offset = i == rest.source ? rest.offset : source->visible.parts[0].from_offset;
      source->is_behind = true;
    }
    if (source->offset < source->next_offset) source->offset = source->next_offset;
    visible_release(&source->visible);
  }
  follow->records = 0;
  follow->bytes = 0;
}

void follow_hurry(struct follow *follow) {
  follow->is_hurried = true;
  if (follow->state == FOLLOW_WAITING) follow_wait(follow, 0);
}

void follow_end(struct follow *follow) {
  for (unsigned i = 0; i < follow->source_count; i++) {
    wake_remove(follow->node->wake, &follow->sources[i].waiter);
    visible_release(&follow->sources[i].visible);
    topic_release(follow->sources[i].topic);
  }
  follow->source_count = 0;
  follow->records = 0;
  follow->bytes = 0;
  free(follow->principal);
  free(follow->peer);
  follow->principal = follow->peer = NULL;
}
