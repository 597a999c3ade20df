/* A worker that gets nothing waits here: for records that are appended, for others to give some
 * back, and for leases that run out, of which PostgreSQL tells the next. Holds what it reads until
 * it is told to let go; must never decide who gets what. */
#include "coordinator/share_group.h"

#include <stddef.h>
#include <utlist.h>

#include "base/clock.h"
#include "log/read/fetcher.h"
#include "net/budget.h"
#include "server/access.h"
#include "server/client.h"
#include "server/request.h"
#include "topic/topics.h"

/* However short memory is, a worker gets about so much. */
#define LEAST_BYTES (64 << 10)

/* Asked again after this time even when nothing is to be expected. */
#define LONGEST_WAIT_MS 30000

/* How long PostgreSQL may wait for a partition that others are taking from. */
#define PATIENCE_MS 50

/* A lost answer may have given records to the worker. Others get them when that lease has ended, so
 * nothing speaks against asking again. */
static CONTROL_STATEMENT(
    queue_take,
    .sql =
        "SELECT log_id, partition, delivery_count, first_offset, last_offset, wait_ms FROM "
        "pgcursus.share_member_acquire($1, $2, $3, $4, $5, $6, $7, $8, $9) ORDER BY 1, 2, 4",
    .types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT4, DB_INT8, DB_INT8, DB_BOOL,
              DB_INT4},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true,
    .skips_standby = true);
enum take_column {
  TAKE_LOG,
  TAKE_PARTITION,
  TAKE_DELIVERY_COUNT,
  TAKE_FIRST,
  TAKE_LAST,
  TAKE_WAIT_MS,
};

static CONTROL_STATEMENT(queue_settle,
                         .sql =
                             "SELECT log_id, partition, is_settled FROM "
                             "pgcursus.share_member_acknowledge($1, $2, $3, $4, $5, $6, $7, $8)",
                         .types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY,
                                   DB_INT8_ARRAY, DB_TEXT_ARRAY, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED);

static CONTROL_STATEMENT(queue_release,
                         .sql = "SELECT pgcursus.share_member_release($1, $2, $3, $4)",
                         .types = {DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);

static CONTROL_STATEMENT(queue_beat,
                         .sql =
                             "SELECT status, epoch, topics FROM "
                             "pgcursus.share_member_heartbeat($1, $2, $3, $4, $5, $6, $7, $8)",
                         .types = {DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT_ARRAY, DB_TEXT, DB_TEXT,
                                   DB_TEXT, DB_INT4},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true,
                         .is_exclusive = true, .skips_standby = true);
CONTROL_STATEMENT(queue_workers,
                  .sql =
                      "SELECT name, member_id, rack_id, client_id, client_host, topics, epoch "
                      "FROM pgcursus.describe_share_groups($1)",
                  .types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(queue_offsets,
                  .sql =
                      "SELECT topic, partition, start_offset, leader_epoch, log_id, lag FROM "
                      "pgcursus.queue_offsets($1)",
                  .types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(queue_move,
                  .sql = "SELECT place, refusal FROM pgcursus.alter_queue_offsets($1, $2, $3, $4)",
                  .types = {DB_TEXT, DB_TEXT_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY},
                  .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true);

CONTROL_STATEMENT(queue_settings,
                  .sql = "SELECT group_name, from_end FROM pgcursus.queue_settings_of($1)",
                  .types = {DB_TEXT_ARRAY}, .is_read_only = true);
CONTROL_STATEMENT(queue_set, .sql = "SELECT pgcursus.set_queue_start($1, $2)",
                  .types = {DB_TEXT, DB_BOOL}, .is_repeatable = true, .is_exclusive = true);

void share_heartbeat(struct request *request, const struct share_heartbeat *beat,
                     void (*on_done)(struct request *request,
                                     const struct control_result *result)) {
  const char *host = arena_format(&request->arena, "%s", client_peer(request->client));
  request_query(request, &queue_beat,
                DB_VALUES(db_text(beat->group), db_text(beat->worker), db_number(beat->epoch),
                          db_text(beat->topics), db_text(beat->rack_id), db_text(beat->client_id),
                          db_text(slice_text(host)), db_number(SHARE_SESSION_TIMEOUT_MS)),
                on_done);
}

/* ------------------------------------------------------------------ waiting */

static void take_ask(struct request *request);

/* The first worker of the queue that wants records from the same places and is just asking, or just
 * waiting; NULL: there is none. */
static struct share_acquire *take_find_alike(const struct share_acquire *take, bool is_querying) {
  struct parked *parked;
  DL_FOREACH(take->request->front_end->parked, parked) {
    struct share_acquire *other = (struct share_acquire *)parked;
    if (parked->query == take_ask && other != take && parked->is_querying == is_querying &&
        slice_equals(other->group, take->group) && slice_equals(other->logs, take->logs) &&
        slice_equals(other->partitions, take->partitions)) {
      return other;
    }
  }
  return NULL;
}

static void take_on_wake(struct wake_waiter *waiter) {
  struct share_source *source =
      (struct share_source *)((char *)waiter - offsetof(struct share_source, waiter));
  if (waiter->end_offset < INT64_MAX) source->known_end = waiter->end_offset;
  parked_wake((struct parked *)source->take);
}

/* Before PostgreSQL is asked, so that nothing slips between. */
static void take_watch(struct share_acquire *take) {
  struct wake *wake = take->request->front_end->wake;
  for (unsigned i = 0; i < take->source_count && take->wait_ms > 0; i++) {
    struct share_source *source = &take->sources[i];
    if (source->waiter.partition) continue;
    source->take = take;
    source->waiter.on_wake = take_on_wake;
    source->waiter.offset = source->known_end;
    wake_add(wake, &source->waiter, source->topic->log_id, source->partition);
  }
}

static void take_finish(struct share_acquire *take, const struct control_result *result) {
  take->on_done(take->request, result);
}

/* When it is parked no more. Whoever counted on it is the next to ask. */
static void take_end_wait(struct share_acquire *take) {
  for (unsigned i = 0; i < take->source_count; i++) {
    wake_remove(take->request->front_end->wake, &take->sources[i].waiter);
  }
  struct share_acquire *next = take_find_alike(take, false);
  if (next) parked_wake((struct parked *)next);
}

static void take_give_up(struct request *request) {
  struct share_acquire *take = request->state;
  take_end_wait(take);
  take_finish(take, &(struct control_result){.status = CONTROL_OK, .code = "", .detail = ""});
}

/* ------------------------------------------------------------------ reading what it got */

static void take_read(struct share_acquire *take);

/* Lots whose records were removed meanwhile are left out. */
static void take_end_reading(struct share_acquire *take, const struct control_result *result) {
  unsigned kept = 0;
  for (unsigned i = 0; i < take->range_count; i++) {
    if (take->ranges[i].records.records > 0) take->ranges[kept++] = take->ranges[i];
  }
  take->range_count = kept;
  take_finish(take, result);
}

static void take_on_read(struct read_request *read, const struct read_result *result) {
  struct share_acquire *take =
      (struct share_acquire *)((char *)read - offsetof(struct share_acquire, read));
  static const enum control_status failures[] = {[READ_UNAVAILABLE] = CONTROL_UNAVAILABLE,
                                                 [READ_TIMED_OUT] = CONTROL_TIMED_OUT,
                                                 [READ_FAILED] = CONTROL_FAILED};
  struct share_range *lot = &take->ranges[take->current];
  if (result->status != READ_OK && result->status != READ_STALE) {
    take_finish(take,
                &(struct control_result){
                    .status = failures[result->status], .code = result->reason, .detail = ""});
    return;
  }
  int64_t next = read->offset;
  lot->end_offset = result->bounds_known ? result->stable_offset : lot->last_offset + 1;
  for (unsigned i = 0; i < result->batch_count; i++) {
    struct log_batch *batch = result->batches[i];
    if (batch->last_offset < next || batch->base_offset > lot->last_offset) continue;
    visible_add(&lot->records, batch, next, true);
    next = batch->last_offset + 1;
  }
  read->offset = next;
  if (next > lot->last_offset || result->batch_count == 0) {
    take->current++;
    read->offset = 0;
  }
  take_read(take);
}

static void take_read(struct share_acquire *take) {
  if (take->current == take->range_count) {
    take_end_reading(take,
                     &(struct control_result){.status = CONTROL_OK, .code = "", .detail = ""});
    return;
  }
  const struct share_range *lot = &take->ranges[take->current];
  int64_t offset = take->read.offset > lot->first_offset ? take->read.offset : lot->first_offset;
  take->read = (struct read_request){.log_id = lot->log_id,
                                     .partition = lot->partition,
                                     .offset = offset,
                                     .max_records = lot->last_offset - offset + 1,
                                     .max_bytes = INT64_MAX,
                                     .committed = true,
                                     .known_end = lot->last_offset + 1,
                                     .deadline_us = take->request->deadline_us,
                                     .on_done = take_on_read};
  read_submit(take->request->front_end->fetcher->reads, &take->read);
}

/* ------------------------------------------------------------------ asking */

static void take_on_released(struct request *request, const struct control_result *result) {
  (void)result;
  take_finish(request->state,
              &(struct control_result){.status = CONTROL_OK, .code = "", .detail = ""});
}

/* Who has waited may have lost the right to read, by an entry or by a topic's policy. Where that is
 * not known at once the worker goes empty, and its next request tells. */
static bool take_may_read(const struct share_acquire *take) {
  const struct request *request = take->request;
  for (unsigned i = 0; i < take->source_count && take->has_waited; i++) {
    const struct topic *topic = take->sources[i].topic;
    if (i > 0 && topic == take->sources[i - 1].topic) continue;
    topic = topics_find(request->front_end->topics, slice_text(topic->name));
    if (topic == NULL || !access_may(request, USE_READ, topic)) return false;
  }
  return true;
}

/* The worker has gone while PostgreSQL was asked, or may not have the records: others shall not
 * wait for its leases to end. */
static void take_give_back(struct share_acquire *take) {
  struct share_acks settlement = {.group = take->group, .worker = take->worker};
  do { /* there is one at least */
    const struct share_range *lot = &take->ranges[--take->range_count];
    share_acks_add(&settlement, lot->log_id, lot->partition, lot->first_offset, lot->last_offset,
                   SHARE_ACK_RELEASE);
  } while (take->range_count > 0);
  share_acknowledge(take->request, &settlement, take_on_released);
}

static void take_on_answer(struct request *request, const struct control_result *result) {
  struct share_acquire *take = request->state;
  const PGresult *rows = result->rows;
  bool is_early = result->status == CONTROL_REJECTED && take->may_join_late;
  bool is_empty = result->status == CONTROL_OK && db_is_null(rows, 0, TAKE_PARTITION);
  int64_t left_ms = (take->until_us - clock_monotonic_us()) / 1000;
  if ((is_empty || is_early) && left_ms > 0) {
    int64_t wait_ms = is_early || db_is_null(rows, 0, TAKE_WAIT_MS)
                          ? LONGEST_WAIT_MS
                          : db_get_int8(rows, 0, TAKE_WAIT_MS);
    take->has_waited = true;
    parked_wait((struct parked *)take, wait_ms < left_ms ? wait_ms : left_ms);
    return;
  }
  parked_end((struct parked *)take);
  take_end_wait(take);
  if (result->status != CONTROL_OK || is_empty) {
    take_finish(take, result);
    return;
  }
  take->range_count = (unsigned)PQntuples(rows);
  take->ranges = arena_allocate_zeroed(&request->arena, take->range_count * sizeof *take->ranges);
  for (unsigned i = 0; i < take->range_count; i++) {
    int row = (int)i;
    take->ranges[i] =
        (struct share_range){.log_id = db_get_int8(rows, row, TAKE_LOG),
                             .partition = db_get_int4(rows, row, TAKE_PARTITION),
                             .delivery_count = db_get_int4(rows, row, TAKE_DELIVERY_COUNT),
                             .first_offset = db_get_int8(rows, row, TAKE_FIRST),
                             .last_offset = db_get_int8(rows, row, TAKE_LAST)};
  }
  if (request->client == NULL || !take_may_read(take)) {
    take_give_back(take);
  } else {
    take_read(take);
  }
}

/* A record wakes all who wait, and one can have it: the others ask when that one had some. */
static void take_ask(struct request *request) {
  struct share_acquire *take = request->state;
  int64_t left_ms = (take->until_us - clock_monotonic_us()) / 1000;
  int64_t room = (int64_t)(memory_budget_free(request->front_end->budget) / 4);
  if (room < LEAST_BYTES) room = LEAST_BYTES;
  if (room > take->max_bytes) room = take->max_bytes;
  take_watch(take);
  if (left_ms > 0 && take_find_alike(take, true)) {
    take->has_waited = true;
    parked_wait((struct parked *)take, left_ms);
    return;
  }
  request_query(request, &queue_take,
                DB_VALUES(db_text(take->group), db_text(take->worker), db_text(take->logs),
                          db_text(take->partitions), db_number(take->max_records), db_number(room),
                          db_number(SHARE_LOCK_DURATION_MS), db_number(take->from_end),
                          db_number(PATIENCE_MS)),
                take_on_answer);
}

void share_acquire(struct request *request, struct share_acquire *take) {
  struct db_array logs = {0}, partitions = {0};
  db_array_begin(&logs, DB_INT8);
  db_array_begin(&partitions, DB_INT4);
  for (unsigned i = 0; i < take->source_count; i++) {
    db_array_add_int8(&logs, take->sources[i].topic->log_id);
    db_array_add_int4(&partitions, take->sources[i].partition);
  }
  take->logs = db_array_keep(&logs, &request->arena);
  take->partitions = db_array_keep(&partitions, &request->arena);
  take->until_us = clock_monotonic_us() + take->wait_ms * 1000;
  take->request = request;
  take->query = take_ask;
  take->cancel = take_give_up;
  request->state = take;
  parked_begin((struct parked *)take);
}

void share_acquire_release(struct share_acquire *take) {
  for (unsigned i = 0; i < take->range_count; i++) visible_release(&take->ranges[i].records);
  take->range_count = 0;
}

/* ------------------------------------------------------------------ what became of them */

void share_acks_add(struct share_acks *settlement, int64_t log_id, int32_t partition,
                    int64_t first_offset, int64_t last_offset, enum share_ack_type outcome) {
  static const char *const words[SHARE_ACK_TYPES] = {[SHARE_ACK_GAP] = "skip",
                                                     [SHARE_ACK_ACCEPT] = "accept",
                                                     [SHARE_ACK_RELEASE] = "release",
                                                     [SHARE_ACK_REJECT] = "reject",
                                                     [SHARE_ACK_RENEW] = "extend"};
  if (settlement->logs.count == 0) {
    db_array_begin(&settlement->logs, DB_INT8);
    db_array_begin(&settlement->partitions, DB_INT4);
    db_array_begin(&settlement->firsts, DB_INT8);
    db_array_begin(&settlement->lasts, DB_INT8);
    db_array_begin(&settlement->outcomes, DB_TEXT);
  }
  db_array_add_int8(&settlement->logs, log_id);
  db_array_add_int4(&settlement->partitions, partition);
  db_array_add_int8(&settlement->firsts, first_offset);
  db_array_add_int8(&settlement->lasts, last_offset);
  db_array_add_bytes(&settlement->outcomes, slice_text(words[outcome]));
}

void share_acknowledge(struct request *request, struct share_acks *settlement,
                       void (*on_done)(struct request *request,
                                       const struct control_result *result)) {
  struct arena *arena = &request->arena;
  request_query(request, &queue_settle,
                DB_VALUES(db_text(settlement->group), db_text(settlement->worker),
                          db_text(db_array_keep(&settlement->logs, arena)),
                          db_text(db_array_keep(&settlement->partitions, arena)),
                          db_text(db_array_keep(&settlement->firsts, arena)),
                          db_text(db_array_keep(&settlement->lasts, arena)),
                          db_text(db_array_keep(&settlement->outcomes, arena)),
                          db_number(SHARE_LOCK_DURATION_MS)),
                on_done);
}

void share_release_all(struct request *request, struct slice group, struct slice worker,
                       struct slice logs, struct slice partitions,
                       void (*on_done)(struct request *request,
                                       const struct control_result *result)) {
  request_query(request, &queue_release,
                DB_VALUES(db_text(group), db_text(worker), db_text(logs), db_text(partitions)),
                on_done);
}

bool share_was_acknowledged(const PGresult *rows, int64_t log_id, int32_t partition) {
  int first = 0, end = PQntuples(rows); /* in order of both */
  while (first < end) {
    int middle = first + (end - first) / 2;
    int64_t found_log = db_get_int8(rows, middle, 0);
    int32_t found = db_get_int4(rows, middle, 1);
    if (found_log == log_id && found == partition) return db_get_bool(rows, middle, 2);
    if (found_log < log_id || (found_log == log_id && found < partition)) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return false;
}
