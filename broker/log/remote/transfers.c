/* Several transfers wait for the store at once. Only one upload at a time reads and encodes
 * records, so that tiering needs one database connection and the working memory of one upload. */
#include "log/remote/transfers.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/reservation.h"
#include "db/array.h"
#include "net/budget.h"

/* Partitions that fail or stall must leave room for the others. So retries get only some of the
 * transfers and of the memory, and the last transfers are for topics that have none. */
#define MAX_TRANSFERS 20
#define MAX_RETRIES 8
#define RESERVED_TRANSFERS 4
#define REPEAT_SECONDS 0.1
/* Fractions of the memory budget's limit. */
#define TOTAL_DIVISOR 2
#define MAX_OBJECT_DIVISOR 3
#define MIN_ROOM_DIVISOR 12
#define STEP_DIVISOR 32

static CONTROL_STATEMENT(
    begin_transfer,
    .base.sql =
        "SELECT log_id, partition, began_at, is_retry, base_offset, end_offset,"
        " key, blocks FROM pgcursus_internal.begin_transfer($1,$2,$3,$4,$5)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_BOOL, DB_INT8_ARRAY},
    .isolation = CONTROL_READ_COMMITTED);

struct transfers {
  struct remote_storage *remote;
  struct transfer *running;
  size_t charged; /* the sum over them */
  struct control_call call;
  struct db_array skipped_logs; /* its argument */
  int64_t begun_us;             /* when the call was submitted; 0: it has ended */
  struct metric *uploads_total, *offloads_total;
};

void *transfer_create(struct remote_storage *remote, size_t size, PGresult *task,
                      void (*release)(struct transfer *transfer)) {
  struct transfer *transfer = memory_allocate_zeroed(1, size);
  *transfer = (struct transfer){.remote = remote, .task = task, .release = release};
  DL_APPEND(remote->transfers->running, transfer);
  reservation_take(RESERVED_REMOTE_TRANSFERS, 1);
  return transfer;
}

void transfer_charge(struct transfer *transfer, size_t bytes) {
  size_t before = transfer->charged;
  transfer->charged = bytes;
  transfer->remote->transfers->charged += bytes - before;
  if (bytes > before) {
    memory_budget_charge(transfer->remote->budget, bytes - before);
  } else {
    memory_budget_release(transfer->remote->budget, before - bytes);
  }
}

size_t transfers_room(const struct transfers *transfers) {
  size_t limit = transfers->remote->budget->limit, total = limit / TOTAL_DIVISOR;
  return MIN(total - MIN(transfers->charged, total), limit / MAX_OBJECT_DIVISOR);
}

size_t transfers_step_bytes(const struct transfers *transfers, size_t wanted) {
  return MIN(wanted, transfers->remote->budget->limit / STEP_DIVISOR);
}

static void on_repeat(struct ev_loop *loop, ev_timer *timer, int events) {
  struct transfer *transfer = container_of(timer, struct transfer, repeat);
  (void)loop;
  (void)events;
  if (transfer->remote->s3) control_submit(transfer->remote->control, &transfer->finish, NULL);
}

bool transfer_repeats_finish(struct transfer *transfer, const struct control_result *result) {
  if (result->status != CONTROL_OK || !db_is_null(result->rows, 0, 0) ||
      clock_monotonic_us() > transfer->finish.deadline_us) {
    return false;
  }
  ev_timer_init(&transfer->repeat, on_repeat, REPEAT_SECONDS, 0.);
  ev_timer_start(transfer->remote->loop, &transfer->repeat);
  return true;
}

static void free_transfer(struct transfer *transfer) {
  ev_timer_stop(transfer->remote->loop, &transfer->repeat);
  transfer->release(transfer);
  transfer_charge(transfer, 0);
  DL_DELETE(transfer->remote->transfers->running, transfer);
  reservation_return(RESERVED_REMOTE_TRANSFERS, 1);
  PQclear(transfer->task);
  free(transfer);
}

void transfer_end(struct transfer *transfer, const char *outcome) {
  struct transfers *transfers = transfer->remote->transfers;
  bool is_upload = !db_is_null(transfer->task, 0, TASK_KEY);
  metric_add(
      metric_with(is_upload ? transfers->uploads_total : transfers->offloads_total, outcome, NULL),
      1);
  free_transfer(transfer);
  transfers_wake(transfers);
}

static void on_begun(struct control_call *call, const struct control_result *result) {
  struct transfers *transfers = container_of(call, struct transfers, call);
  struct remote_storage *remote = transfers->remote;
  int64_t begun_us = transfers->begun_us;
  transfers->begun_us = 0;
  if (result->status != CONTROL_OK) {
    if (remote->s3 == NULL) return;
    report_event(REPORT_WARN, "could not begin a transfer to remote storage", "reason",
                 result->code, NULL);
  } else if (remote->s3 == NULL || PQntuples(result->rows) == 0) {
    PQclear(result->rows);
  } else if (db_is_null(result->rows, 0, TASK_KEY)) {
    offload_start(remote, result->rows);
    transfers_wake(transfers);
  } else {
    upload_start(remote, result->rows, begun_us);
  }
}

void transfers_wake(struct transfers *transfers) {
  struct remote_storage *remote = transfers->remote;
  if (transfers->begun_us || !owner_check_is_confirmed(remote->owner_check)) return;
  unsigned count = 0, retries = 0;
  size_t retry_bytes = 0, min_room = remote->budget->limit / MIN_ROOM_DIVISOR;
  const struct transfer *transfer;
  DL_FOREACH(transfers->running, transfer) {
    if (transfer->is_building) return;
    count++;
    if (!db_get_bool(transfer->task, 0, TASK_IS_RETRY)) continue;
    retries++;
    retry_bytes += transfer->charged;
  }
  bool has_memory = !remote->budget->is_short && transfers_room(transfers) >= min_room;
  if (count == MAX_TRANSFERS || (count > 0 && !has_memory)) return;
  db_array_begin(&transfers->skipped_logs, DB_INT8);
  DL_FOREACH(transfers->running, transfer) {
    if (count < MAX_TRANSFERS - RESERVED_TRANSFERS) break;
    db_array_add_int8(&transfers->skipped_logs, db_get_int8(transfer->task, 0, TASK_LOG_ID));
  }
  transfers->begun_us = clock_monotonic_us();
  transfers->call.keeps_rows = true;
  remote_call(remote, &transfers->call, &begin_transfer,
              DB_VALUES(db_text(slice_text(remote->broker_id)),
                        db_text(slice_text(remote->address)), db_number(remote_lease_ms(remote)),
                        db_number(retries < MAX_RETRIES && retry_bytes < min_room),
                        db_text(buffer_slice(&transfers->skipped_logs.bytes))),
              on_begun);
}

static struct metric *outcome_counter(const char *name, const char *help,
                                      const char *const outcomes[]) {
  struct metric *counter = metric_counter(name, help, "outcome", NULL);
  for (; *outcomes; outcomes++) metric_add(metric_with(counter, *outcomes, NULL), 0);
  return counter;
}

struct transfers *transfers_create(struct remote_storage *remote) {
  struct transfers *transfers = memory_allocate_zeroed(1, sizeof *transfers);
  transfers->remote = remote;
  transfers->uploads_total = outcome_counter(
      "pgcursus_remote_uploads_total",
      "Attempts to upload an object, by outcome: stored, failed, or discarded because it was no "
      "longer needed.",
      (const char *const[]){"stored", "discarded", "failed", NULL});
  transfers->offloads_total = outcome_counter(
      "pgcursus_remote_offloads_total",
      "Attempts to read a segment back from the store and remove it from PostgreSQL, by outcome: "
      "offloaded, failed, discarded because it was no longer allowed, or damaged if an object was "
      "missing or corrupt and is uploaded again.",
      (const char *const[]){"offloaded", "discarded", "failed", "damaged", NULL});
  return transfers;
}

void transfers_free(struct transfers *transfers) {
  if (transfers == NULL) return;
  while (transfers->running) free_transfer(transfers->running);
  db_array_release(&transfers->skipped_logs);
  free(transfers);
}
