/* Uploads one object: its records are read from the primary and encoded, the object is written, and
 * finish_upload() adds it to the log.
 *
 * The memory for each step is charged before that step. During a shortage the object ends after the
 * current block.
 *
 * A single row may exceed each of the sizes below. As for any read, its copies are not charged
 * while it is received or unpacked. */
#include <openssl/sha.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/worker.h"
#include "log/read/row_decoder.h"
#include "log/remote/object_builder.h"
#include "log/remote/transfers.h"
#include "net/budget.h"
#include "s3/s3.h"

/* A reader holds whole blocks, so their size times the number of replaying consumers should fit
 * into remote_cache_bytes. Query engines prefer large ones. A small budget lowers these sizes. */
#define BLOCK_BYTES ((size_t)2 << 20)
#define OBJECT_BYTES ((size_t)80 << 20) /* a segment of a tiered topic is normally smaller */
#define READ_BYTES ((size_t)4 << 20)
#define READ_RECORDS 20000

static CONTROL_STATEMENT(fetch_for_upload,
                         .base.sql = "SELECT " FETCH_COLUMNS
                                     " FROM pgcursus_internal.fetch_batches("
                                     "$1, $2, $3, $4, $5, $3, true)",
                         .base.types = {DB_INT8, DB_INT4, DB_INT8, DB_INT8, DB_INT8},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(finish_upload,
                         .base.sql = "SELECT pgcursus_internal.finish_upload($1,$2,$3,$4,$5,$6)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TIMESTAMPTZ, DB_INT8, DB_INFERRED,
                                        DB_BYTEA},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);

struct upload {
  struct transfer transfer;
  const char *key;
  int64_t read_records;    /* the limit of the next read; see read_rows() */
  int64_t put_deadline_us; /* a PUT that starts later could end after the lease has expired */
  bool has_failed;
  struct control_call read;
  PGresult *rows; /* NULL unless the job has a result to add */
  struct worker_job job;
  struct object_builder builder;
  const char *error; /* from the job */
  struct s3_digests digests;
  uint8_t footer_sha256[SHA256_DIGEST_LENGTH];
  struct s3_request put;
};

/* Sets the charge to the builder's memory plus `extra` bytes. */
static void charge_upload(struct upload *upload, size_t extra) {
  transfer_charge(&upload->transfer, object_builder_memory(&upload->builder) + extra);
}

static void release_upload(struct transfer *transfer) {
  object_builder_release(&container_of(transfer, struct upload, transfer)->builder);
}

static void note_failure(struct upload *upload, const char *reason) {
  upload->has_failed = true;
  report_event(REPORT_WARN, "could not upload to remote storage", "object", upload->key, "reason",
               reason, NULL);
}

static void on_finished(struct control_call *call, const struct control_result *result) {
  struct upload *upload = container_of(call, struct upload, transfer.finish);
  if (upload->transfer.remote->s3 == NULL) return;
  if (transfer_repeats_finish(&upload->transfer, result)) return;
  if (!upload->has_failed && result->status != CONTROL_OK) note_failure(upload, result->code);
  transfer_end(&upload->transfer, upload->has_failed                ? "failed"
                                  : db_get_bool(result->rows, 0, 0) ? "stored"
                                                                    : "discarded");
}

/* `error` is NULL if the object has been written. */
static void finish(struct upload *upload, const char *error) {
  struct remote_storage *remote = upload->transfer.remote;
  const struct object_builder *builder = &upload->builder;
  if (remote->s3 == NULL) return;
  if (error) note_failure(upload, error);
  remote_call(remote, &upload->transfer.finish, &finish_upload,
              DB_VALUES(db_text(slice_text(remote->address)), db_text(slice_text(upload->key)),
                        db_text(db_get_bytes(upload->transfer.task, 0, TASK_BEGAN_AT)),
                        db_number((int64_t)builder->object.length),
                        error ? DB_NULL : db_text(buffer_slice(&builder->blocks.bytes)),
                        db_text(slice_of(upload->footer_sha256, sizeof upload->footer_sha256))),
              on_finished);
}

static void on_written(struct s3_request *request, struct s3_result *result) {
  finish(container_of(request, struct upload, put),
         result->status == S3_OK ? NULL : result->reason);
}

static void encode_step(struct worker_job *job) {
  struct upload *upload = container_of(job, struct upload, job);
  struct object_builder *builder = &upload->builder;
  upload->error =
      upload->rows ? object_builder_add(builder, upload->rows) : object_builder_advance(builder);
  PQclear(upload->rows);
  upload->rows = NULL;
  if (builder->object.data == NULL) return;
  s3_compute_digests(builder->object, &upload->digests);
  SHA256(builder->footer.data, builder->footer.length, upload->footer_sha256);
}

static void read_rows(struct upload *upload);

static void on_encoded(struct worker_job *job) {
  struct upload *upload = container_of(job, struct upload, job);
  struct remote_storage *remote = upload->transfer.remote;
  if (remote->s3 == NULL) return;
  charge_upload(upload, 0);
  upload->builder.is_last_block = remote->budget->is_short;
  if (upload->error) {
    finish(upload, upload->error);
  } else if (clock_monotonic_us() > upload->put_deadline_us) {
    finish(upload, "reading the records took longer than remote_storage_timeout_ms");
  } else if (object_builder_needs_rows(&upload->builder)) {
    read_rows(upload);
  } else if (upload->builder.object.data == NULL) {
    worker_pool_submit(remote->workers, &upload->job);
  } else {
    upload->put = (struct s3_request){.method = S3_PUT,
                                      .key = upload->key,
                                      .body = upload->builder.object,
                                      .digests = &upload->digests,
                                      .has_storage_class = true,
                                      .on_done = on_written};
    s3_submit(remote->s3, &upload->put);
    upload->transfer.is_building = false;
    transfers_wake(remote->transfers);
  }
}

static size_t read_bytes(const struct upload *upload) {
  return transfers_step_bytes(upload->transfer.remote->transfers, READ_BYTES);
}

static void on_rows(struct control_call *call, const struct control_result *result) {
  struct upload *upload = container_of(call, struct upload, read);
  if (upload->transfer.remote->s3 == NULL) {
    if (result->status == CONTROL_OK) PQclear(result->rows);
  } else if (result->status == CONTROL_OK) {
    size_t bytes = PQresultMemorySize(result->rows);
    if (bytes <= read_bytes(upload)) {
      upload->read_records = MIN(2 * upload->read_records, READ_RECORDS);
    }
    charge_upload(upload, 2 * bytes); /* the result, and its copy in batches */
    upload->rows = result->rows;
    worker_pool_submit(upload->transfer.remote->workers, &upload->job);
  } else if (call->is_too_large && call->max_result_bytes) {
    upload->read_records = 1;
    read_rows(upload);
  } else {
    finish(upload, result->code);
  }
}

/* The size of the records does not bound the memory of a result exactly, because it omits the
 * overhead of rows and arrays. So a result is discarded if it grows to twice the requested size.
 * The next read takes a single row, of any size, and the limit on records then doubles after each
 * small result. */
static void read_rows(struct upload *upload) {
  const struct object_builder *builder = &upload->builder;
  int64_t records = MIN(upload->read_records, builder->end_offset - builder->next_offset);
  bool is_single_row = records == 1;
  size_t bytes = read_bytes(upload);
  charge_upload(upload, 2 * bytes);
  upload->read.keeps_rows = true;
  upload->read.max_result_bytes = is_single_row ? 0 : 2 * bytes;
  remote_call(upload->transfer.remote, &upload->read, &fetch_for_upload,
              DB_VALUES(db_number(builder->log_id), db_number(builder->partition),
                        db_number(builder->next_offset), db_number(records),
                        db_number(is_single_row ? -1 : (int64_t)bytes)),
              on_rows);
}

void upload_start(struct remote_storage *remote, PGresult *task, int64_t begun_us) {
  struct upload *upload = transfer_create(remote, sizeof *upload, task, release_upload);
  upload->transfer.is_building = true;
  upload->key = PQgetvalue(task, 0, TASK_KEY);
  upload->read_records = db_get_bool(task, 0, TASK_IS_RETRY) ? 1 : READ_RECORDS;
  upload->put_deadline_us = begun_us + (remote_lease_ms(remote) - remote->timeout_ms) * 1000;
  upload->job = (struct worker_job){.run = encode_step, .done = on_encoded};
  upload->builder =
      (struct object_builder){.log_id = db_get_int8(task, 0, TASK_LOG_ID),
                              .partition = db_get_int4(task, 0, TASK_PARTITION),
                              .next_offset = db_get_int8(task, 0, TASK_BASE_OFFSET),
                              .end_offset = db_get_int8(task, 0, TASK_END_OFFSET),
                              .block_bytes = transfers_step_bytes(remote->transfers, BLOCK_BYTES),
                              .object_bytes = MIN(OBJECT_BYTES, transfers_room(remote->transfers))};
  read_rows(upload);
}
