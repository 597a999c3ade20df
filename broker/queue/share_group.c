/* A consumer that acquires nothing is parked until records are appended or released, or until the
 * next acquisition lock expires. The query returns the time until that expiry. SQL decides which
 * records each consumer gets. */
#include "queue/share_group.h"

#include <stddef.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "log/read/fetcher.h"
#include "net/budget.h"
#include "queue/share_delivery.h"
#include "server/access.h"
#include "server/request.h"

/* Minimum byte limit under memory pressure. */
#define MIN_BYTES (64 << 10)

/* Limit on the stored batches that one request reads. SQL limits only the keys and payloads of the
 * acquired records, but the request holds whole batches, with their headers. */
#define MAX_READ_BYTES (64 << 20)
/* They are read and charged in steps of this size. */
#define READ_STEP_BYTES (8 << 20)

/* Poll interval when no lock expiry is pending. */
#define MAX_WAIT_MS 30000

/* Maximum wait for a partition that other consumers are acquiring from. */
#define LOCK_WAIT_MS 50

/* The time for a release that no client has requested. It bounds their number while PostgreSQL is
 * unavailable. */
#define RELEASE_TIMEOUT_US 2000000

/* Safe to retry: records acquired by a lost attempt are redelivered when their lock expires. */
static CONTROL_STATEMENT(
    acquire_statement,
    .base.sql =
        "SELECT log_id, partition, delivery_count, first_offset, last_offset, wait_ms, has_copy,"
        " lease_ms::int FROM pgcursus_internal.share_member_acquire($1, $2, $3, $4, $5, $6, $7, $8)"
        " ORDER BY 1, 2, 4",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT4, DB_INT8, DB_BOOL,
                   DB_INT4},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true,
    .skips_standby = true);
/* The same with one more parameter and column. */
static CONTROL_STATEMENT(
    worker_acquire_statement,
    .base.sql =
        "SELECT log_id, partition, delivery_count, first_offset, last_offset, wait_ms, has_copy,"
        " lease_ms::int, group_id"
        " FROM pgcursus_internal.queue_worker_acquire($1, $2, $3, $4, $5, $6, $7, $8, $9)"
        " ORDER BY 1, 2, 4",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT4, DB_INT8, DB_BOOL,
                   DB_INT4, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true,
    .skips_standby = true);
enum acquire_column {
  ACQUIRE_LOG,
  ACQUIRE_PARTITION,
  ACQUIRE_DELIVERY_COUNT,
  ACQUIRE_FIRST,
  ACQUIRE_LAST,
  ACQUIRE_WAIT_MS,
  ACQUIRE_HAS_COPY,
  ACQUIRE_LEASE_MS,
  ACQUIRE_GROUP_ID, /* only from worker_acquire_statement */
};

static CONTROL_STATEMENT(
    copies_statement,
    .base.sql =
        "SELECT record_count, end_offset, offset_deltas, payloads, keys, timestamps,"
        " NULL, NULL, NULL, event_types, schema_versions, aggregate_versions, metadata,"
        " event_ids, payload_digests, headers"
        " FROM pgcursus_internal.fetch_job_copies($1, $2, $3, $4, $5)",
    .base.types = {DB_TEXT, DB_INT8, DB_INT4, DB_INT8, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);
enum copy_column {
  COPY_RECORD_COUNT,
  COPY_END_OFFSET,
  COPY_OFFSET_DELTAS,
  COPY_FIRST_ARRAY, /* the columns of enum column follow, in that order */
};

static CONTROL_STATEMENT(
    acknowledge_statement,
    .base.sql =
        "SELECT log_id, partition, is_settled, lease_ms::int FROM "
        "pgcursus_internal.share_member_acknowledge($1, $2, $3, $4, $5, $6, $7)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY,
                   DB_TEXT_ARRAY},
    .isolation = CONTROL_READ_COMMITTED);
enum acknowledge_column {
  ACKNOWLEDGE_LOG,
  ACKNOWLEDGE_PARTITION,
  ACKNOWLEDGE_IS_APPLIED,
  ACKNOWLEDGE_LEASE_MS
};

static CONTROL_STATEMENT(
    release_statement,
    .base.sql = "SELECT pgcursus_internal.share_member_release($1, $2, $3, $4, $5, $6, $7)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY,
                   DB_INT4_ARRAY},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true,
    .skips_standby = true);

/* ------------------------------------------------------------------ waiting */

static void acquire_query(struct request *request);

/* Finds another request for the same group and partitions whose `is_querying` has the given value.
 * NULL if there is none. The result of a rejected request says nothing about the records. */
static struct share_acquire *acquire_find_similar(const struct share_acquire *acquire,
                                                  bool is_querying) {
  struct parked *parked;
  DL_FOREACH(acquire->base.request->front_end->parked, parked) {
    struct share_acquire *other = container_of(parked, struct share_acquire, base);
    if (parked->query == acquire_query && other != acquire && parked->is_querying == is_querying &&
        !other->was_rejected && slice_equals(other->base.group, acquire->base.group) &&
        slice_equals(other->logs, acquire->logs) &&
        slice_equals(other->partitions, acquire->partitions)) {
      return other;
    }
  }
  return NULL;
}

static void acquire_on_wake(struct wake_waiter *waiter) {
  struct share_source *source = container_of(waiter, struct share_source, waiter);
  if (waiter->end_offset < INT64_MAX) source->known_end = waiter->end_offset;
  parked_wake(&source->acquire->base);
}

/* Registers for wake-ups before the query, so that no append is missed. */
static void acquire_watch(struct share_acquire *acquire) {
  struct wake *wake = acquire->base.request->front_end->services.wake;
  for (unsigned i = 0; i < acquire->source_count && acquire->wait_ms > 0; i++) {
    struct share_source *source = &acquire->sources[i];
    if (source->waiter.partition) continue;
    source->acquire = acquire;
    source->waiter.on_wake = acquire_on_wake;
    source->waiter.offset = source->known_end;
    wake_add(wake, &source->waiter, source->topic->log_id, source->partition);
  }
}

static void acquire_finish(struct share_acquire *acquire, const struct control_result *result) {
  acquire->on_done(acquire->base.request, result);
}

/* Wakes the next request that waits for the same partitions. */
static void acquire_hand_over(const struct share_acquire *acquire) {
  struct share_acquire *next = acquire_find_similar(acquire, false);
  if (next) parked_wake(&next->base);
}

/* Called after unparking. */
static void acquire_end_wait(struct share_acquire *acquire) {
  for (unsigned i = 0; i < acquire->source_count; i++) {
    wake_remove(acquire->base.request->front_end->services.wake, &acquire->sources[i].waiter);
  }
  acquire_hand_over(acquire);
}

static void acquire_cancel(struct request *request) {
  struct share_acquire *acquire = request->state;
  request->waited_us = clock_monotonic_us() - request->started_us;
  acquire_end_wait(acquire);
  acquire_finish(acquire, &acquire->outcome);
}

/* ------------------------------------------------------------------ returning unsent records */

/* If returning records has failed, their acquisition locks expire. */
static void acquire_on_released(struct request *request, const struct control_result *result) {
  struct share_acquire *acquire = request->state;
  (void)result;
  acquire_finish(acquire, &acquire->outcome);
}

/* The request may have used up its time, so this has its own. */
static void acquire_return(struct share_acquire *acquire, struct share_acks *unsent) {
  struct request *request = acquire->base.request;
  int64_t deadline_us = clock_monotonic_us() + RELEASE_TIMEOUT_US;
  if (request->deadline_us < deadline_us) request->deadline_us = deadline_us;
  share_acknowledge(request, unsent, acquire_on_released);
}

/* Returns all acquired records, so that they neither wait for their locks to expire nor lose an
 * attempt. */
static void acquire_undo(struct share_acquire *acquire) {
  struct share_acks unsent = {.group = acquire->base.group, .worker = acquire->worker};
  for (unsigned i = 0; i < acquire->range_count; i++) {
    const struct share_range *range = &acquire->ranges[i];
    share_acks_add(&unsent, range->log_id, range->partition, range->first_offset,
                   range->last_offset, SHARE_ACK_UNDO);
  }
  share_acquire_release(acquire);
  acquire_return(acquire, &unsent);
}

/* ------------------------------------------------------------------ reading acquired records */

static void acquire_read(struct share_acquire *acquire);

/* An error that would repeat counts as an attempt, or an unreadable record would stop the queue. */
static void acquire_fail_reading(struct share_acquire *acquire,
                                 const struct control_result *failure) {
  if (failure->status == CONTROL_FAILED || failure->status == CONTROL_REJECTED) {
    acquire_finish(acquire, failure);
    return;
  }
  acquire->outcome.status = failure->status;
  acquire->outcome.code = arena_copy_text(&acquire->base.request->arena, slice_text(failure->code));
  acquire_undo(acquire);
}

/* Returns the offset of the range's first record that does not fit in `room`, or one beyond the
 * range. Adds the size of the others to `*bytes`. If that is 0, the first record always fits. */
static int64_t acquire_measure(const struct share_acquire *acquire, const struct share_range *range,
                               int64_t room, int64_t *bytes) {
  struct visible_iterator iterator;
  struct log_record record;
  const struct log_batch *batch = NULL;
  visible_iterator_begin(&iterator, &range->records);
  while (visible_iterator_next(&iterator, &record) && record.offset <= range->last_offset) {
    int64_t size = (int64_t)(record.key.length + record.payload.length); /* a lower bound */
    if (size <= room) size = (int64_t)acquire->measure(acquire, &record);
    if (iterator.records.batch != batch) size += (int64_t)acquire->batch_overhead;
    if (size > room && *bytes > 0) return record.offset;
    batch = iterator.records.batch;
    room -= size;
    *bytes += size;
  }
  return range->last_offset + 1;
}

/* The bytes that the response may have after the range's partition, given those before it. */
static int64_t acquire_limit(const struct share_acquire *acquire, const struct share_range *range,
                             int64_t bytes) {
  const struct share_source *source = acquire->sources;
  while (source->topic->log_id != range->log_id || source->partition != range->partition) source++;
  bool is_tighter = source->max_bytes > 0 && bytes + source->max_bytes < acquire->max_bytes;
  return is_tighter ? bytes + source->max_bytes : acquire->max_bytes;
}

/* Ends the range before `end`. False if no records remain, which releases it. */
static bool range_truncate(struct share_range *range, int64_t end) {
  unsigned parts = end > range->first_offset ? range->records.part_count : 0;
  while (parts > 0 && range->records.parts[parts - 1].batch->base_offset >= end) parts--;
  range->last_offset = end - 1;
  if (parts == 0) {
    visible_release(&range->records);
  } else {
    visible_truncate(&range->records, parts);
  }
  return parts > 0;
}

/* SQL can only estimate the size of the records, so those that exceed the limit are returned to the
 * group, like those that were not read. Ranges whose records were removed meanwhile are dropped. */
static void acquire_end_reading(struct share_acquire *acquire) {
  if (request_is_abandoned(acquire->base.request)) {
    acquire_undo(acquire);
    return;
  }
  struct share_acks excess = {.group = acquire->base.group, .worker = acquire->worker};
  struct share_range last = {0};
  int64_t bytes = 0, limit = 0;
  unsigned kept = 0;
  for (unsigned i = 0; i < acquire->range_count; i++) {
    struct share_range range = acquire->ranges[i];
    if (range.log_id != last.log_id || range.partition != last.partition) {
      limit = acquire_limit(acquire, &range, bytes);
    }
    last = range;
    int64_t end = acquire_measure(acquire, &range, limit - bytes, &bytes);
    /* Reading may have stopped for lack of memory, in or before the current range. */
    if (i == acquire->current && acquire->read.offset > 0) {
      if (end > acquire->read.offset) end = acquire->read.offset;
    } else if (i >= acquire->current) {
      end = range.first_offset;
    }
    if (end <= range.last_offset) {
      share_acks_add(&excess, range.log_id, range.partition, end, range.last_offset,
                     SHARE_ACK_UNDO);
      limit = 0; /* later records of the partition must not overtake these */
    }
    if (range_truncate(&range, end)) acquire->ranges[kept++] = range;
  }
  acquire->range_count = kept;
  if (excess.logs.count > 0) {
    acquire_return(acquire, &excess);
  } else {
    acquire_finish(acquire, &acquire->outcome);
  }
}

static void acquire_charge(struct share_acquire *acquire, size_t bytes) {
  acquire->read_bytes += (int64_t)bytes;
  request_set_charge(acquire->base.request, acquire->base.request->charged + bytes);
}

static void acquire_on_read(struct read_request *read, const struct read_result *result) {
  struct share_acquire *acquire = container_of(read, struct share_acquire, read);
  static const enum control_status failures[] = {[READ_PENDING] = CONTROL_UNAVAILABLE,
                                                 [READ_UNAVAILABLE] = CONTROL_UNAVAILABLE,
                                                 [READ_TIMED_OUT] = CONTROL_TIMED_OUT,
                                                 [READ_FAILED] = CONTROL_FAILED};
  struct share_range *range = &acquire->ranges[acquire->current];
  if (result->status == READ_NO_MEMORY) {
    acquire_end_reading(acquire);
    return;
  }
  if (result->status != READ_OK && result->status != READ_STALE) {
    acquire_fail_reading(
        acquire, &(struct control_result){
                     .status = failures[result->status], .code = result->reason, .detail = ""});
    return;
  }
  int64_t next = read->offset;
  range->end_offset = range->last_offset + 1;
  if (result->bounds_known && result->stable_offset > range->end_offset)
    range->end_offset = result->stable_offset;
  for (unsigned i = 0; i < result->batch_count; i++) {
    struct log_batch *batch = result->batches[i];
    if (batch->last_offset < next || batch->base_offset > range->last_offset) continue;
    visible_add(&range->records, batch, next, false); /* SQL has applied the isolation level */
    acquire_charge(acquire, batch->memory);
    next = batch->last_offset + 1;
  }
  read->offset = next;
  if (next > range->last_offset || result->batch_count == 0) {
    acquire->current++;
    read->offset = 0;
  }
  acquire_read(acquire);
}

static void acquire_on_copies(struct request *request, const struct control_result *result) {
  struct share_acquire *acquire = request->state;
  if (result->status != CONTROL_OK) {
    acquire_fail_reading(acquire, result);
    return;
  }
  const PGresult *rows = result->rows;
  struct share_range *range = &acquire->ranges[acquire->current++];
  if (PQntuples(rows) > 0) {
    struct log_batch source = {.log_id = range->log_id,
                               .partition = range->partition,
                               .base_offset = range->first_offset,
                               .last_offset = range->last_offset,
                               .record_count = (uint32_t)db_get_int4(rows, 0, COPY_RECORD_COUNT),
                               .kind = BATCH_DATA,
                               .appended_at = clock_wall_us(),
                               .offset_deltas = db_get_bytes(rows, 0, COPY_OFFSET_DELTAS)};
    for (int i = 0; i < COLUMN_COUNT; i++) {
      source.columns[i] = db_get_bytes(rows, 0, COPY_FIRST_ARRAY + i);
    }
    struct log_batch *batch = log_batch_copy(&source);
    if (batch) visible_add(&range->records, batch, range->first_offset, true);
    acquire_charge(acquire, range->records.bytes);
    log_batch_release(batch);
    range->end_offset = db_get_int8(rows, 0, COPY_END_OFFSET);
  }
  acquire_read(acquire);
}

/* Takes the records of a range from the last batch of the previous one, if that has all of them.
 * Otherwise each range would read and hold its own copy of a batch that is not cached. */
static bool range_reuse_batch(struct share_range *range, const struct share_range *previous) {
  if (range->has_copy || previous->records.part_count == 0) return false;
  struct log_batch *batch = previous->records.parts[previous->records.part_count - 1].batch;
  if (previous->log_id != range->log_id || previous->partition != range->partition ||
      batch->last_offset < range->last_offset) {
    return false;
  }
  visible_add(&range->records, batch, range->first_offset, false);
  range->records.bytes = 0; /* an earlier range counts the batch */
  range->end_offset =
      previous->end_offset > range->last_offset ? previous->end_offset : range->last_offset + 1;
  return true;
}

static void acquire_read(struct share_acquire *acquire) {
  while (acquire->current > 0 && acquire->current < acquire->range_count &&
         range_reuse_batch(&acquire->ranges[acquire->current],
                           &acquire->ranges[acquire->current - 1])) {
    acquire->current++;
  }
  int64_t room = MAX_READ_BYTES - acquire->read_bytes;
  if (acquire->current == acquire->range_count || room <= 0 ||
      (acquire->read_bytes > 0 && request_budget_is_overdrawn(acquire->base.request))) {
    acquire_end_reading(acquire);
    return;
  }
  const struct share_range *range = &acquire->ranges[acquire->current];
  if (range->has_copy) {
    request_query(acquire->base.request, &copies_statement,
                  DB_VALUES(db_text(acquire->base.group), db_number(range->log_id),
                            db_number(range->partition), db_number(range->first_offset),
                            db_number(range->last_offset)),
                  acquire_on_copies);
    return;
  }
  int64_t offset =
      acquire->read.offset > range->first_offset ? acquire->read.offset : range->first_offset;
  acquire->read =
      (struct read_request){.log_id = range->log_id,
                            .partition = range->partition,
                            .offset = offset,
                            .max_records = range->last_offset - offset + 1,
                            .max_bytes = room < READ_STEP_BYTES ? room : READ_STEP_BYTES,
                            .known_end = range->last_offset + 1,
                            .needs_bounds = acquire->needs_end_offsets,
                            .principal = identity_key(acquire->base.request->identity),
                            .deadline_us = acquire->base.request->deadline_us,
                            .on_done = acquire_on_read};
  read_submit(acquire->base.request->front_end->services.fetcher->reads, &acquire->read);
}

/* ------------------------------------------------------------------ acquiring */

static void acquire_on_result(struct request *request, const struct control_result *result) {
  struct share_acquire *acquire = request->state;
  const PGresult *rows = result->rows;
  bool is_early = result->status == CONTROL_REJECTED && acquire->may_join_late;
  bool is_empty = result->status == CONTROL_OK && db_is_null(rows, 0, ACQUIRE_PARTITION);
  int64_t left_ms = (acquire->until_us - clock_monotonic_us()) / 1000;
  if (result->status == CONTROL_OK)
    acquire->lock_duration_ms = db_get_int4(rows, 0, ACQUIRE_LEASE_MS);
  if ((is_empty || is_early) && left_ms > 0) {
    int64_t wait_ms = is_early || db_is_null(rows, 0, ACQUIRE_WAIT_MS)
                          ? MAX_WAIT_MS
                          : db_get_int8(rows, 0, ACQUIRE_WAIT_MS);
    acquire->has_waited = true;
    acquire->was_rejected = is_early;
    if (is_early) acquire_hand_over(acquire);
    parked_wait(&acquire->base, wait_ms < left_ms ? wait_ms : left_ms);
    return;
  }
  parked_end(&acquire->base);
  acquire_end_wait(acquire);
  if (result->status != CONTROL_OK || is_empty) {
    acquire_finish(acquire, result);
    return;
  }
  if (acquire->has_no_member) acquire->group_id = db_get_int8(rows, 0, ACQUIRE_GROUP_ID);
  acquire->range_count = (unsigned)PQntuples(rows);
  acquire->ranges = arena_try_allocate_zeroed(
      &request->arena, array_bytes(acquire->range_count, sizeof *acquire->ranges));
  if (acquire->ranges == NULL) { /* the leases will expire */
    const struct control_result failure = request_limit_result(request);
    acquire->range_count = 0;
    acquire_finish(acquire, &failure);
    return;
  }
  for (unsigned i = 0; i < acquire->range_count; i++) {
    int row = (int)i;
    acquire->ranges[i] =
        (struct share_range){.log_id = db_get_int8(rows, row, ACQUIRE_LOG),
                             .partition = db_get_int4(rows, row, ACQUIRE_PARTITION),
                             .delivery_count = db_get_int4(rows, row, ACQUIRE_DELIVERY_COUNT),
                             .has_copy = db_get_bool(rows, row, ACQUIRE_HAS_COPY),
                             .first_offset = db_get_int8(rows, row, ACQUIRE_FIRST),
                             .last_offset = db_get_int8(rows, row, ACQUIRE_LAST)};
  }
  if (request->client == NULL ||
      (acquire->has_waited && !access_allows(request, ON_GROUP, acquire->base.group))) {
    acquire_undo(acquire);
  } else {
    acquire_read(acquire);
  }
}

/* An append wakes all requests that wait for the same group and partitions, but only one of them
 * queries at a time. The next takes over when that one completes. */
static void acquire_send(struct share_acquire *acquire) {
  struct request *request = acquire->base.request;
  int64_t left_ms = (acquire->until_us - clock_monotonic_us()) / 1000;
  int64_t room = (int64_t)(memory_budget_free(request->front_end->services.budget) / 4);
  if (room < MIN_BYTES) room = MIN_BYTES;
  if (room > acquire->max_bytes) room = acquire->max_bytes;
  if (left_ms > 0 && !acquire->was_rejected && acquire_find_similar(acquire, true)) {
    acquire->has_waited = true;
    parked_wait(&acquire->base, left_ms);
    return;
  }
  request_query(
      request, acquire->has_no_member ? &worker_acquire_statement : &acquire_statement,
      DB_VALUES(db_text(acquire->base.group), db_text(acquire->worker), db_text(acquire->logs),
                db_text(acquire->partitions), db_number(acquire->max_records), db_number(room),
                db_number(acquire->from_end), db_number(LOCK_WAIT_MS),
                db_number(acquire->lease_ms)),
      acquire_on_result);
}

/* Whether the source that is being checked is still valid with this definition of its topic. */
static bool acquire_fits_topic(const struct share_acquire *acquire, const struct topic *topic) {
  const struct topic *known = acquire->sources[acquire->checked].topic;
  return topic && topic->log_id == known->log_id &&
         topic->partition_count == known->partition_count &&
         access_allows_topic(acquire->base.request, topic);
}

static void acquire_check_topics(struct share_acquire *acquire);

static void acquire_on_topic(struct topic_load *load, enum control_status status,
                             struct topic *topic, const char *reason) {
  struct share_acquire *acquire = container_of(load, struct share_acquire, load);
  if (acquire_fits_topic(acquire, topic)) {
    acquire->checked++;
    acquire_check_topics(acquire);
    return;
  }
  parked_end(&acquire->base);
  acquire_end_wait(acquire);
  acquire_finish(acquire, &(struct control_result){.status = status, .code = reason, .detail = ""});
}

/* During the wait, a topic may have been removed, extended or closed to the consumer. The consumer
 * then gets an empty response, and its next request is checked in full. A cached definition can let
 * the request continue, but only a fresh one can end it. */
static void acquire_check_topics(struct share_acquire *acquire) {
  const struct request *request = acquire->base.request;
  struct topics *topics = request->front_end->services.topics;
  for (; acquire->checked < acquire->source_count; acquire->checked++) {
    const struct share_source *source = &acquire->sources[acquire->checked];
    if (acquire->checked > 0 && source->topic == source[-1].topic) continue;
    struct slice name = slice_text(source->topic->name);
    if (acquire_fits_topic(acquire, topics_find(topics, name))) continue;
    acquire->load =
        (struct topic_load){.deadline_us = request->deadline_us, .on_done = acquire_on_topic};
    topics_load(topics, &acquire->load, name);
    return;
  }
  acquire_send(acquire);
}

static void acquire_query(struct request *request) {
  struct share_acquire *acquire = request->state;
  acquire_watch(acquire);
  if (acquire->has_waited) {
    request->waited_us = clock_monotonic_us() - request->started_us;
    acquire->checked = 0;
    acquire_check_topics(acquire);
  } else {
    acquire_send(acquire);
  }
}

void share_acquire(struct request *request, struct share_acquire *acquire) {
  struct partition_list list = {0};
  for (unsigned i = 0; i < acquire->source_count; i++) {
    partition_list_add(&list, acquire->sources[i].topic->log_id, acquire->sources[i].partition);
  }
  partition_list_keep(&list, &request->arena, &acquire->logs, &acquire->partitions);
  acquire->until_us = clock_monotonic_us() + acquire->wait_ms * 1000;
  acquire->outcome = (struct control_result){.status = CONTROL_OK, .code = "", .detail = ""};
  acquire->base.request = request;
  acquire->base.query = acquire_query;
  acquire->base.cancel = acquire_cancel;
  request->state = acquire;
  parked_begin(&acquire->base);
}

void share_acquire_release(struct share_acquire *acquire) {
  for (unsigned i = 0; i < acquire->range_count; i++) visible_release(&acquire->ranges[i].records);
  acquire->range_count = 0;
}

/* ------------------------------------------------------------------ acknowledging */

static void share_acks_begin(struct share_acks *acks) {
  db_array_begin(&acks->logs, DB_INT8);
  db_array_begin(&acks->partitions, DB_INT4);
  db_array_begin(&acks->firsts, DB_INT8);
  db_array_begin(&acks->lasts, DB_INT8);
  db_array_begin(&acks->outcomes, DB_TEXT);
}

void share_acks_add(struct share_acks *acks, int64_t log_id, int32_t partition,
                    int64_t first_offset, int64_t last_offset, enum share_ack_type outcome) {
  static const char *const words[SHARE_ACK_TYPES] = {
      [SHARE_ACK_GAP] = "skip",      [SHARE_ACK_ACCEPT] = "accept", [SHARE_ACK_RELEASE] = "fail",
      [SHARE_ACK_REJECT] = "reject", [SHARE_ACK_RENEW] = "extend",  [SHARE_ACK_UNDO] = "release"};
  if (acks->logs.count == 0) share_acks_begin(acks);
  db_array_add_int8(&acks->logs, log_id);
  db_array_add_int4(&acks->partitions, partition);
  db_array_add_int8(&acks->firsts, first_offset);
  db_array_add_int8(&acks->lasts, last_offset);
  db_array_add_bytes(&acks->outcomes, slice_text(words[outcome]));
}

void share_acknowledge(struct request *request, struct share_acks *acks,
                       void (*on_done)(struct request *request,
                                       const struct control_result *result)) {
  struct arena *arena = &request->arena;
  if (acks->logs.count == 0) share_acks_begin(acks);
  request_query(request, &acknowledge_statement,
                DB_VALUES(db_text(acks->group), db_text(acks->worker),
                          db_text(db_array_keep(&acks->logs, arena)),
                          db_text(db_array_keep(&acks->partitions, arena)),
                          db_text(db_array_keep(&acks->firsts, arena)),
                          db_text(db_array_keep(&acks->lasts, arena)),
                          db_text(db_array_keep(&acks->outcomes, arena))),
                on_done);
}

/* The array arguments of release_statement. */
struct release_arrays {
  struct slice logs, partitions, firsts, lasts, attempts;
};

static struct release_arrays release_encode(const struct share_delivery *deliveries, size_t count,
                                            struct arena *arena) {
  struct db_array logs = {0}, partitions = {0}, firsts = {0}, lasts = {0}, attempts = {0};
  db_array_begin(&logs, DB_INT8);
  db_array_begin(&partitions, DB_INT4);
  db_array_begin(&firsts, DB_INT8);
  db_array_begin(&lasts, DB_INT8);
  db_array_begin(&attempts, DB_INT4);
  for (size_t i = 0; i < count; i++) {
    db_array_add_int8(&logs, deliveries[i].log_id);
    db_array_add_int4(&partitions, deliveries[i].partition);
    db_array_add_int8(&firsts, deliveries[i].first_offset);
    db_array_add_int8(&lasts, deliveries[i].last_offset);
    db_array_add_int4(&attempts, deliveries[i].attempt);
  }
  return (struct release_arrays){db_array_keep(&logs, arena), db_array_keep(&partitions, arena),
                                 db_array_keep(&firsts, arena), db_array_keep(&lasts, arena),
                                 db_array_keep(&attempts, arena)};
}

void share_release(struct request *request, struct slice group, struct slice worker,
                   const struct share_delivery *deliveries, size_t count,
                   void (*on_done)(struct request *request, const struct control_result *result)) {
  const struct release_arrays arrays = release_encode(deliveries, count, &request->arena);
  request_query(
      request, &release_statement,
      DB_VALUES(db_text(group), db_text(worker), db_text(arrays.logs), db_text(arrays.partitions),
                db_text(arrays.firsts), db_text(arrays.lasts), db_text(arrays.attempts)),
      on_done);
}

struct abandoned {
  struct control_call call;
  struct arena arena;
};

static void abandoned_on_done(struct control_call *call, const struct control_result *result) {
  (void)result;
  struct abandoned *abandoned = container_of(call, struct abandoned, call);
  arena_release(&abandoned->arena);
  free(abandoned);
}

void share_release_abandoned(struct front_end *front_end, struct slice group, struct slice worker,
                             const struct share_delivery *deliveries, size_t count) {
  if (count == 0 || front_end->is_draining) return;
  struct abandoned *abandoned = memory_allocate_zeroed(1, sizeof *abandoned);
  struct arena *arena = &abandoned->arena;
  const struct release_arrays arrays = release_encode(deliveries, count, arena);
  abandoned->call = (struct control_call){.statement = &release_statement,
                                          .deadline_us = clock_monotonic_us() + RELEASE_TIMEOUT_US,
                                          .on_done = abandoned_on_done};
  control_submit(front_end->services.control, &abandoned->call,
                 DB_VALUES(db_text(slice_text(arena_copy_text(arena, group))),
                           db_text(slice_text(arena_copy_text(arena, worker))),
                           db_text(arrays.logs), db_text(arrays.partitions), db_text(arrays.firsts),
                           db_text(arrays.lasts), db_text(arrays.attempts)));
}

bool share_was_acknowledged(const struct control_result *result, int64_t log_id,
                            int32_t partition) {
  const PGresult *rows = result->rows;
  int first = 0, end = PQntuples(rows); /* sorted by log and partition */
  while (first < end) {
    int middle = first + (end - first) / 2;
    int64_t found_log = db_get_int8(rows, middle, ACKNOWLEDGE_LOG);
    int32_t found = db_get_int4(rows, middle, ACKNOWLEDGE_PARTITION);
    if (found_log == log_id && found == partition)
      return db_get_bool(rows, middle, ACKNOWLEDGE_IS_APPLIED);
    if (found_log < log_id || (found_log == log_id && found < partition)) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return false;
}

int32_t share_lock_duration_ms(const struct control_result *result) {
  return db_get_int4(result->rows, 0, ACKNOWLEDGE_LEASE_MS);
}
