/* Offloads one segment: reads the store's token and every object of the segment, and reports them
 * to finish_offload(), which removes the records from PostgreSQL.
 *
 * A HEAD request would show neither a changed object, nor one that the broker cannot read because
 * of its storage class or its encryption key.
 *
 * An object that is lost between this read and finish_offload() is not noticed, like one that is
 * lost later. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/worker.h"
#include "db/array.h"
#include "log/remote/block_location.h"
#include "log/remote/transfers.h"
#include "s3/s3.h"

#define READ_BYTES ((size_t)8 << 20) /* exceeded only by a single block */

static CONTROL_STATEMENT(
    finish_offload, .base.sql = "SELECT pgcursus_internal.finish_offload($1,$2,$3,$4,$5,$6,$7)",
    .base.types = {DB_TEXT, DB_INT8, DB_INT4, DB_TIMESTAMPTZ, DB_TEXT, DB_INT8, DB_BOOL},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .skips_standby = true);

struct offload {
  struct transfer transfer;
  char token[OWNER_TOKEN_SIZE];
  struct block_location *blocks;
  unsigned count;
  unsigned first, end; /* the blocks of the current request; the earlier ones are intact */
  char *key;           /* of that request */
  struct s3_request get;
  struct buffer body;
  struct worker_job job;
  const char *damage;  /* from the job */
  const char *outcome; /* NULL unless a step has failed */
};

static void release_offload(struct transfer *transfer) {
  struct offload *offload = container_of(transfer, struct offload, transfer);
  buffer_release(&offload->body);
  free(offload->blocks);
  free(offload->key);
}

static void on_finished(struct control_call *call, const struct control_result *result) {
  struct offload *offload = container_of(call, struct offload, transfer.finish);
  if (offload->transfer.remote->s3 == NULL) return;
  if (transfer_repeats_finish(&offload->transfer, result)) return;
  const char *outcome = offload->outcome                  ? offload->outcome
                        : result->status != CONTROL_OK    ? "failed"
                        : db_get_bool(result->rows, 0, 0) ? "offloaded"
                                                          : "discarded";
  transfer_end(&offload->transfer, outcome);
}

/* `reason` is NULL if all blocks are intact. */
static void finish(struct offload *offload, const char *reason, bool is_damaged) {
  struct remote_storage *remote = offload->transfer.remote;
  const PGresult *task = offload->transfer.task;
  if (reason) {
    offload->outcome = is_damaged ? "damaged" : "failed";
    report_event(is_damaged ? REPORT_ERROR : REPORT_WARN,
                 "could not read an object back, so its records stay in PostgreSQL", "object",
                 offload->key, "reason", reason, NULL);
  }
  int64_t read_end = offload->first < offload->count ? offload->blocks[offload->first].base_offset
                     : offload->count ? offload->blocks[offload->count - 1].end_offset
                                      : 0;
  remote_call(
      remote, &offload->transfer.finish, &finish_offload,
      DB_VALUES(db_text(slice_text(remote->address)), db_number(db_get_int8(task, 0, TASK_LOG_ID)),
                db_number(db_get_int4(task, 0, TASK_PARTITION)),
                db_text(db_get_bytes(task, 0, TASK_BEGAN_AT)), db_text(slice_text(offload->token)),
                db_number(MAX(read_end, db_get_int8(task, 0, TASK_BASE_OFFSET))),
                db_number(is_damaged)),
      on_finished);
}

static void check_blocks(struct worker_job *job) {
  struct offload *offload = container_of(job, struct offload, job);
  while (offload->first < offload->end && offload->damage == NULL) {
    const struct block_extent *extent = &offload->blocks[offload->first].extent;
    offload->damage = object_check_block(
        slice_of(offload->body.data + (extent->position - offload->get.position), extent->length),
        extent);
    offload->first += offload->damage == NULL;
  }
  buffer_release(&offload->body);
}

static void read_blocks(struct offload *offload);

static void on_checked(struct worker_job *job) {
  struct offload *offload = container_of(job, struct offload, job);
  if (offload->transfer.remote->s3 == NULL) return;
  if (offload->damage) {
    finish(offload, offload->damage, true);
  } else {
    read_blocks(offload);
  }
}

static void on_blocks(struct s3_request *request, struct s3_result *result) {
  struct offload *offload = container_of(request, struct offload, get);
  if (offload->transfer.remote->s3 == NULL) return;
  if (result->status != S3_OK) {
    finish(offload, result->reason, result->status == S3_NOT_FOUND);
    return;
  }
  offload->body = result->body;
  result->body = (struct buffer){0};
  offload->job = (struct worker_job){.run = check_blocks, .done = on_checked};
  worker_pool_submit(offload->transfer.remote->workers, &offload->job);
}

/* Requests the next blocks, as many of one object as fit into the memory that is charged. */
static void read_blocks(struct offload *offload) {
  if (offload->first == offload->count) {
    finish(offload, NULL, false);
    return;
  }
  const struct block_location *first = &offload->blocks[offload->first];
  uint64_t length = 0;
  for (offload->end = offload->first; offload->end < offload->count; offload->end++) {
    const struct block_location *block = &offload->blocks[offload->end];
    uint64_t longer = block->extent.position + block->extent.length - first->extent.position;
    if (!slice_equals(block->key, first->key) || longer > offload->transfer.charged) break;
    length = longer;
  }
  free(offload->key);
  offload->key = memory_copy_slice(first->key);
  offload->get = (struct s3_request){.method = S3_GET,
                                     .key = offload->key,
                                     .position = first->extent.position,
                                     .length = length,
                                     .on_done = on_blocks};
  s3_submit(offload->transfer.remote->s3, &offload->get);
}

static void on_token(struct s3_request *request, struct s3_result *result) {
  struct offload *offload = container_of(request, struct offload, get);
  if (offload->transfer.remote->s3 == NULL) return;
  if (result->status == S3_OK) {
    owner_token_read(buffer_slice(&result->body), offload->token);
    read_blocks(offload);
  } else {
    finish(offload, result->reason, false);
  }
}

void offload_start(struct remote_storage *remote, PGresult *task) {
  struct offload *offload = transfer_create(remote, sizeof *offload, task, release_offload);
  struct cursor locations;
  offload->count = db_array_open(&locations, db_get_bytes(task, 0, TASK_BLOCKS));
  offload->blocks = memory_allocate_zeroed(offload->count, sizeof *offload->blocks);
  size_t total = 0, largest = 0;
  for (unsigned i = 0; i < offload->count; i++) {
    offload->blocks[i] = block_location_read(db_array_next(&locations));
    total += offload->blocks[i].extent.length;
    largest = MAX(largest, offload->blocks[i].extent.length);
  }
  size_t step = transfers_step_bytes(remote->transfers, READ_BYTES);
  transfer_charge(&offload->transfer, MAX(largest, MIN(total, step)));
  offload->key = memory_copy_text(owner_check_key(remote->owner_check));
  offload->get = (struct s3_request){.method = S3_GET, .key = offload->key, .on_done = on_token};
  s3_submit(remote->s3, &offload->get);
}
