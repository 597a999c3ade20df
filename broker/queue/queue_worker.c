#include "queue/queue_worker.h"

#include <inttypes.h>

#include "base/password_hash.h"
#include "server/rows.h"
#include "topic/topics.h"

static CONTROL_STATEMENT(
    settle_statement,
    .base.sql = "SELECT pgcursus_internal.queue_worker_settle($1, $2, $3, $4, $5, $6)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT_ARRAY, DB_TEXT, DB_INT8, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED);

void queue_worker_take(struct request *request, struct share_acquire *acquire,
                       const struct topic *topic) {
  uint64_t holder[2];
  random_bytes((uint8_t *)holder, sizeof holder);
  acquire->worker =
      slice_text(arena_format(&request->arena, "%016" PRIx64 "%016" PRIx64, holder[0], holder[1]));
  acquire->has_no_member = true;
  acquire->source_count = (unsigned)topic->partition_count;
  acquire->sources = arena_try_allocate(
      &request->arena, array_bytes(acquire->source_count, sizeof *acquire->sources));
  if (acquire->sources == NULL) acquire->source_count = 0;
  for (int32_t i = 0; i < (int32_t)acquire->source_count; i++) {
    acquire->sources[i] = (struct share_source){.topic = topic, .partition = i};
  }
  share_acquire(request, acquire);
}

void queue_worker_append_receipt(struct buffer *out, const struct share_acquire *acquire,
                                 const struct share_range *range, int64_t offset) {
  buffer_append_format(out, "%" PRId64 "-%" PRId64 "-%d-%" PRId64 "-%.*s", acquire->group_id,
                       range->log_id, range->partition, offset, SLICE_PRINT(acquire->worker));
}

void queue_worker_settle(struct request *request, const struct queue_settlement *settlement,
                         request_callback on_done) {
  static const char *const words[] = {[QUEUE_ACCEPT] = "accept",
                                      [QUEUE_RELEASE] = "release",
                                      [QUEUE_REJECT] = "reject",
                                      [QUEUE_EXTEND] = "extend",
                                      [QUEUE_RETRY] = "retry"};
  request_query(
      request, &settle_statement,
      DB_VALUES(db_text(settlement->group), db_text(settlement->topic),
                rows_text_array(request, &settlement->receipts, NULL),
                db_text(slice_text(words[settlement->outcome])),
                settlement->duration_ms < 0 ? DB_NULL : db_number(settlement->duration_ms),
                db_text(settlement->error)),
      on_done);
}
