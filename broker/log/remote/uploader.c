/* Uploads one object at a time: begin_upload() names it, the records are read from the primary and
 * encoded, the object is written, and finish_upload() adds it to the log.
 *
 * Before each step, the upload charges the memory for that step to the budget of the requests. It
 * never waits for memory, so it can neither starve nor deadlock with a client. During a shortage it
 * ends the object after the current block instead. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/worker.h"
#include "log/read/row_decoder.h"
#include "log/remote/object_builder.h"
#include "log/remote/remote_private.h"
#include "net/budget.h"
#include "s3/s3.h"

#define MIN_PAUSE_US 250000 /* after a failure; it doubles with each further one */
#define MAX_PAUSE_US 16000000

/* A reader holds whole blocks, so their size times the number of replaying consumers should fit
 * into remote_cache_bytes. Query engines prefer large ones. */
#define BLOCK_BYTES ((size_t)2 << 20)
#define OBJECT_BYTES ((size_t)80 << 20) /* a segment of a tiered topic is normally smaller */
#define READ_BYTES ((size_t)4 << 20)
#define READ_RECORDS 20000
/* With a small budget, these sizes are lowered to a fraction of its limit. */
#define OBJECT_DIVISOR 3
#define STEP_DIVISOR 32 /* for a read and for a block */

static CONTROL_STATEMENT(begin_upload,
                         .base.sql =
                             "SELECT key, log_id, partition, base_offset, end_offset FROM "
                             "pgcursus_internal.begin_upload($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED);
enum begin_column { BEGIN_KEY, BEGIN_LOG_ID, BEGIN_PARTITION, BEGIN_BASE_OFFSET, BEGIN_END_OFFSET };
static CONTROL_STATEMENT(fetch_for_upload,
                         .base.sql = "SELECT " FETCH_COLUMNS
                                     " FROM pgcursus_internal.fetch_batches("
                                     "$1, $2, $3, $4, $5, $3, true)",
                         .base.types = {DB_INT8, DB_INT4, DB_INT8, DB_INT8, DB_INT8},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(finish_upload,
                         .base.sql = "SELECT pgcursus_internal.finish_upload($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_INT8, DB_INFERRED},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);

struct uploader {
  struct remote_storage *remote;
  bool is_busy;
  int64_t pause_us, paused_until_us;
  struct metric *uploads_total;
  int64_t read_records; /* the limit of the next read; see read_rows() */
  /* The upload in progress. */
  size_t charged; /* bytes in the memory budget */
  char *key;
  int64_t put_deadline_us; /* a PUT that starts later could end after the lease has expired */
  bool has_failed;
  struct control_call call, read;
  PGresult *rows; /* NULL unless the job has a result to add */
  struct worker_job job;
  struct object_builder builder;
  const char *error; /* from the job */
  struct s3_digests digests;
  struct s3_request put;
};

/* Sets the charge to the builder's memory plus `extra` bytes. */
static void charge_upload(struct uploader *uploader, size_t extra) {
  size_t before = uploader->charged;
  uploader->charged = object_builder_memory(&uploader->builder) + extra;
  if (uploader->charged > before) {
    memory_budget_charge(uploader->remote->budget, uploader->charged - before);
  } else {
    memory_budget_release(uploader->remote->budget, before - uploader->charged);
  }
}

static void release_upload(struct uploader *uploader) {
  object_builder_release(&uploader->builder);
  charge_upload(uploader, 0);
  free(uploader->key);
  uploader->key = NULL;
}

static void note_failure(struct uploader *uploader, const char *reason) {
  uploader->has_failed = true;
  uploader->pause_us = uploader->pause_us ? 2 * uploader->pause_us : MIN_PAUSE_US;
  if (uploader->pause_us > MAX_PAUSE_US) uploader->pause_us = MAX_PAUSE_US;
  uploader->paused_until_us = clock_monotonic_us() + uploader->pause_us;
  metric_add(metric_with(uploader->uploads_total, "failed", NULL), 1);
  report_event(REPORT_WARN, "could not upload to remote storage", "object", uploader->key, "reason",
               reason, NULL);
}

static void on_finished(struct control_call *call, const struct control_result *result) {
  struct uploader *uploader = container_of(call, struct uploader, call);
  if (uploader->remote->s3 == NULL) return;
  if (!uploader->has_failed && result->status != CONTROL_OK) note_failure(uploader, result->code);
  if (!uploader->has_failed) {
    bool is_stored = db_get_bool(result->rows, 0, 0);
    metric_add(metric_with(uploader->uploads_total, is_stored ? "stored" : "discarded", NULL), 1);
    uploader->pause_us = 0;
  }
  release_upload(uploader);
  uploader->is_busy = false;
  uploader_wake(uploader);
}

/* `error` is NULL if the object has been written. */
static void finish(struct uploader *uploader, const char *error) {
  const struct object_builder *builder = &uploader->builder;
  if (uploader->remote->s3 == NULL) return;
  if (error) note_failure(uploader, error);
  remote_call(
      uploader->remote, &uploader->call, &finish_upload,
      DB_VALUES(db_text(slice_text(uploader->key)), db_number((int64_t)builder->object.length),
                error ? DB_NULL : db_text(buffer_slice(&builder->blocks.bytes))),
      on_finished);
}

static void on_written(struct s3_request *request, struct s3_result *result) {
  finish(container_of(request, struct uploader, put),
         result->status == S3_OK ? NULL : result->reason);
}

static void encode_step(struct worker_job *job) {
  struct uploader *uploader = container_of(job, struct uploader, job);
  struct object_builder *builder = &uploader->builder;
  uploader->error = uploader->rows ? object_builder_add(builder, uploader->rows)
                                   : object_builder_advance(builder);
  PQclear(uploader->rows);
  uploader->rows = NULL;
  if (builder->object.data) s3_compute_digests(builder->object, &uploader->digests);
}

static void read_rows(struct uploader *uploader);

static void on_encoded(struct worker_job *job) {
  struct uploader *uploader = container_of(job, struct uploader, job);
  if (uploader->remote->s3 == NULL) return;
  charge_upload(uploader, 0);
  uploader->builder.is_last_block = uploader->remote->budget->is_short;
  if (uploader->error) {
    finish(uploader, uploader->error);
  } else if (clock_monotonic_us() > uploader->put_deadline_us) {
    finish(uploader, "reading the records took longer than remote_storage_timeout_ms");
  } else if (object_builder_needs_rows(&uploader->builder)) {
    read_rows(uploader);
  } else if (uploader->builder.object.data == NULL) {
    worker_pool_submit(uploader->remote->workers, &uploader->job);
  } else {
    uploader->put = (struct s3_request){.method = S3_PUT,
                                        .key = uploader->key,
                                        .body = uploader->builder.object,
                                        .digests = &uploader->digests,
                                        .has_storage_class = true,
                                        .on_done = on_written};
    s3_submit(uploader->remote->s3, &uploader->put);
  }
}

static size_t read_bytes(const struct uploader *uploader) {
  return MIN(READ_BYTES, uploader->remote->budget->limit / STEP_DIVISOR);
}

static void on_rows(struct control_call *call, const struct control_result *result) {
  struct uploader *uploader = container_of(call, struct uploader, read);
  if (uploader->remote->s3 == NULL) {
    if (result->status == CONTROL_OK) PQclear(result->rows);
  } else if (result->status == CONTROL_OK) {
    size_t bytes = PQresultMemorySize(result->rows);
    if (bytes <= read_bytes(uploader)) {
      uploader->read_records = MIN(2 * uploader->read_records, READ_RECORDS);
    }
    charge_upload(uploader, 2 * bytes); /* the result, and its copy in batches */
    uploader->rows = result->rows;
    worker_pool_submit(uploader->remote->workers, &uploader->job);
  } else {
    uploader->read_records = 1;
    if (call->is_too_large && call->max_result_bytes) {
      read_rows(uploader);
    } else {
      finish(uploader, result->code);
    }
  }
}

/* The size of the records does not bound the memory of a result exactly, because it omits the
 * overhead of rows and arrays. So a result is discarded if it grows to
 * twice the requested size. The next read takes a single row, of any size, and the limit on records
 * then doubles after each small result. */
static void read_rows(struct uploader *uploader) {
  const struct object_builder *builder = &uploader->builder;
  int64_t records = MIN(uploader->read_records, builder->end_offset - builder->next_offset);
  bool is_single_row = records == 1;
  size_t bytes = read_bytes(uploader);
  charge_upload(uploader, 2 * bytes);
  uploader->read.keeps_rows = true;
  uploader->read.max_result_bytes = is_single_row ? 0 : 2 * bytes;
  remote_call(uploader->remote, &uploader->read, &fetch_for_upload,
              DB_VALUES(db_number(builder->log_id), db_number(builder->partition),
                        db_number(builder->next_offset), db_number(records),
                        db_number(is_single_row ? -1 : (int64_t)bytes)),
              on_rows);
}

static void on_begun(struct control_call *call, const struct control_result *result) {
  struct uploader *uploader = container_of(call, struct uploader, call);
  if (uploader->remote->s3 == NULL) return;
  if (result->status != CONTROL_OK) note_failure(uploader, result->code);
  uploader->is_busy = result->status == CONTROL_OK && PQntuples(result->rows) > 0;
  if (!uploader->is_busy) return;
  const PGresult *rows = result->rows;
  size_t limit = uploader->remote->budget->limit;
  uploader->key = memory_copy_slice(db_get_bytes(rows, 0, BEGIN_KEY));
  uploader->has_failed = false;
  uploader->builder =
      (struct object_builder){.log_id = db_get_int8(rows, 0, BEGIN_LOG_ID),
                              .partition = db_get_int4(rows, 0, BEGIN_PARTITION),
                              .next_offset = db_get_int8(rows, 0, BEGIN_BASE_OFFSET),
                              .end_offset = db_get_int8(rows, 0, BEGIN_END_OFFSET),
                              .block_bytes = MIN(BLOCK_BYTES, limit / STEP_DIVISOR),
                              .object_bytes = MIN(OBJECT_BYTES, limit / OBJECT_DIVISOR)};
  read_rows(uploader);
}

void uploader_wake(struct uploader *uploader) {
  struct remote_storage *remote = uploader->remote;
  int64_t now = clock_monotonic_us();
  if (uploader->is_busy || now < uploader->paused_until_us) return;
  if (!owner_check_is_confirmed(remote->owner_check)) return;
  uploader->is_busy = true;
  uploader->put_deadline_us = now + (remote_lease_ms(remote) - remote->timeout_ms) * 1000;
  remote_call(remote, &uploader->call, &begin_upload,
              DB_VALUES(db_text(slice_text(remote->broker_id)), db_text(slice_text(remote->url)),
                        db_number(remote_lease_ms(remote))),
              on_begun);
}

struct uploader *uploader_create(struct remote_storage *remote) {
  static const char *const outcomes[] = {"stored", "discarded", "failed"};
  struct uploader *uploader = memory_allocate_zeroed(1, sizeof *uploader);
  uploader->remote = remote;
  uploader->read_records = READ_RECORDS;
  uploader->job = (struct worker_job){.run = encode_step, .done = on_encoded};
  uploader->uploads_total = metric_counter(
      "pgcursus_remote_uploads_total",
      "Attempts to upload an object, by outcome: stored, failed, or discarded because it was no "
      "longer needed.",
      "outcome", NULL);
  for (size_t i = 0; i < sizeof outcomes / sizeof *outcomes; i++) {
    metric_add(metric_with(uploader->uploads_total, outcomes[i], NULL), 0);
  }
  return uploader;
}

void uploader_free(struct uploader *uploader) {
  if (uploader) release_upload(uploader);
  free(uploader);
}
