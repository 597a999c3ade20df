/* The compressed size says nothing about the work, so even a small batch goes to a worker. */
#include "log/read/unpack.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/worker.h"

struct unpack_item {
  struct log_batch *stored; /* retained */
  /* A shallow copy for the worker, because the event loop changes some members of `stored`. */
  struct log_batch view;
  struct log_batch *unpacked; /* NULL if the reader accepts `stored` */
};

struct unpack {
  struct worker_job job;
  struct read_request *request;
  unpack_callback deliver;
  struct read_result result;
  int64_t max_bytes;
  bool accepts_packed;
  unsigned usable_count; /* set by the worker */
  struct unpack_item items[];
};

static bool is_acceptable(const struct log_batch *batch, bool accepts_packed) {
  return log_batch_has_columns(batch) || (accepts_packed && batch->packed.skip == 0);
}

bool unpack_is_needed(const struct read_request *request, const struct read_result *result) {
  for (unsigned i = 0; i < result->batch_count; i++) {
    if (!is_acceptable(result->batches[i], request->accepts_packed)) return true;
  }
  return false;
}

static void unpack_run(struct worker_job *job) {
  struct unpack *unpack = container_of(job, struct unpack, job);
  int64_t bytes = 0;
  do {
    struct unpack_item *item = &unpack->items[unpack->usable_count];
    if (!is_acceptable(&item->view, unpack->accepts_packed)) {
      item->unpacked = log_batch_unpack(&item->view);
      if (item->unpacked == NULL) return;
    }
    bytes += (int64_t)(item->unpacked ? item->unpacked->memory : item->view.memory);
  } while (++unpack->usable_count < unpack->result.batch_count && bytes < unpack->max_bytes);
}

static void report_corrupt(const struct log_batch *batch) {
  char place[96];
  snprintf(place, sizeof place, "log %" PRId64 ", partition %d, offset %" PRId64, batch->log_id,
           batch->partition, batch->base_offset);
  report_event(REPORT_ERROR, "the packed records of a row are corrupt", "row", place, NULL);
}

static void unpack_on_done(struct worker_job *job) {
  struct unpack *unpack = container_of(job, struct unpack, job);
  struct read_result result = unpack->result;
  struct log_batch **batches = memory_allocate(array_bytes(result.batch_count, sizeof *batches));
  for (unsigned i = 0; i < unpack->usable_count; i++) {
    const struct unpack_item *item = &unpack->items[i];
    batches[i] = item->unpacked ? item->unpacked : item->stored;
  }
  result.batches = batches;
  result.batch_count = unpack->usable_count;
  if (unpack->usable_count == 0) {
    report_corrupt(unpack->items[0].stored);
    result =
        (struct read_result){.status = READ_FAILED, .reason = "the stored records cannot be read"};
  }
  unpack->deliver(unpack->request, &result);
  for (unsigned i = 0; i < unpack->result.batch_count; i++) {
    log_batch_release(unpack->items[i].stored);
    log_batch_release(unpack->items[i].unpacked);
  }
  free(batches);
  free(unpack);
}

void unpack_and_deliver(struct worker_pool *workers, struct read_request *request,
                        const struct read_result *result, unpack_callback deliver) {
  assert(result->batch_count > 0);
  struct unpack *unpack =
      memory_allocate(sizeof *unpack + array_bytes(result->batch_count, sizeof *unpack->items));
  *unpack = (struct unpack){.job = {.run = unpack_run, .done = unpack_on_done},
                            .request = request,
                            .deliver = deliver,
                            .result = *result,
                            .max_bytes = request->max_bytes,
                            .accepts_packed = request->accepts_packed};
  for (unsigned i = 0; i < result->batch_count; i++) {
    struct log_batch *batch = log_batch_retain(result->batches[i]);
    unpack->items[i] = (struct unpack_item){.stored = batch, .view = *batch};
  }
  worker_pool_submit(workers, &unpack->job);
}
