#include "log/read/tail_load.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/metrics.h"
#include "db/array.h"
#include "db/queue.h"
#include "log/read/row_decoder.h"
#include "log/read/tail_cache.h"
#include "log/wake.h"

#define MAX_BYTES (4 << 20) /* of a result */
#define MAX_ENDS 4096u      /* of a query; the waiters of further ones are woken at once */

struct end_list {
  size_t count;
  struct partition_end items[MAX_ENDS];
};

struct tail_load {
  struct db_batch batch;
  struct db_queue *queue;
  struct wake *wake;
  struct tail_cache *cache;
  struct end_list noted, sent; /* `sent` is empty unless a query is in flight */
  uint64_t generation;         /* of the cache, when the query was sent */
  struct db_array logs, partitions, offsets;
  union db_scalar scalar;
  struct db_parameter parameters[4];
  struct db_call call;
  struct metric_series *queries_total;
};

/* The first offset that a follower of the partition lacks and that is not cached; INT64_MAX or the
 * end offset if there is none. */
static int64_t first_missing_offset(struct tail_load *load, const struct partition_end *end) {
  int64_t offset = wake_follower_offset(load->wake, end->log_id, end->partition);
  return tail_cache_run_end(load->cache, end->log_id, end->partition, offset, MAX_BYTES);
}

bool tail_load_add(struct tail_load *load, const struct partition_end *end) {
  bool is_useful = end->end_offset != INT64_MAX && tail_cache_takes(load->cache, MAX_BYTES) &&
                   first_missing_offset(load, end) < end->end_offset;
  if (!is_useful || load->noted.count == MAX_ENDS) {
    return wake_signal(load->wake, end->log_id, end->partition, end->end_offset);
  }
  load->noted.items[load->noted.count++] = *end;
  return true;
}

static void wake_sent(struct tail_load *load) {
  for (size_t i = 0; i < load->sent.count; i++) {
    const struct partition_end *end = &load->sent.items[i];
    wake_signal(load->wake, end->log_id, end->partition, end->end_offset);
  }
  load->sent.count = 0;
}

static void tail_load_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct tail_load *load = container_of(batch, struct tail_load, batch);
  (void)call;
  if (load->generation != tail_cache_generation(load->cache)) return; /* perhaps a failover */
  for (int row = 0; row < PQntuples(result); row++) {
    struct fetch_rows fetched = {0};
    fetch_read_rows(result, row, row + 1, db_get_int8(result, row, PQnfields(result) - 2),
                    db_get_int4(result, row, PQnfields(result) - 1), &fetched);
    for (unsigned i = 0; i < fetched.batch_count; i++) {
      tail_cache_insert(load->cache, fetched.batches[i], fetched.batches[i]->base_offset);
    }
    fetch_rows_release(&fetched);
  }
}

static void tail_load_on_done(struct db_batch *batch, enum db_outcome outcome,
                              const struct db_failure *failure) {
  struct tail_load *load = container_of(batch, struct tail_load, batch);
  (void)outcome;
  (void)failure;
  wake_sent(load);
  db_queue_dispatch(load->queue); /* sends the next query */
}

void tail_load_send(struct tail_load *load) {
  if (load->noted.count == 0 || load->sent.count > 0) return;
  db_array_begin(&load->logs, DB_INT8);
  db_array_begin(&load->partitions, DB_INT4);
  db_array_begin(&load->offsets, DB_INT8);
  qsort(load->noted.items, load->noted.count, sizeof *load->noted.items, partition_end_compare);
  const struct partition_end *queried = NULL;
  unsigned count = 0;
  for (size_t i = 0; i < load->noted.count; i++) {
    const struct partition_end *end = &load->noted.items[i];
    load->sent.items[load->sent.count++] = *end;
    int64_t offset = first_missing_offset(load, end);
    if (offset >= end->end_offset || (queried && partition_end_compare(queried, end) == 0))
      continue;
    db_array_add_int8(&load->logs, end->log_id);
    db_array_add_int4(&load->partitions, end->partition);
    db_array_add_int8(&load->offsets, offset);
    queried = end;
    count++;
  }
  load->noted.count = 0;
  /* For one partition, the waiters' own query is cheaper. */
  struct db_connection *connection = count > 1 ? db_queue_connection(load->queue) : NULL;
  if (connection == NULL) {
    wake_sent(load);
    return;
  }
  load->parameters[0] = db_array_parameter(&load->logs);
  load->parameters[1] = db_array_parameter(&load->partitions);
  load->parameters[2] = db_array_parameter(&load->offsets);
  load->parameters[3] = db_int8(&load->scalar, MAX_BYTES);
  load->call = (struct db_call){.statement = STATEMENT_TAILS, .parameters = load->parameters};
  load->generation = tail_cache_generation(load->cache);
  metric_add(load->queries_total, 1);
  db_connection_send(connection, &load->batch, &load->call, 1);
}

struct tail_load *tail_load_open(struct db_queue *queue, struct wake *wake,
                                 struct tail_cache *cache, struct metric_series *queries_total) {
  struct tail_load *load = memory_allocate_zeroed(1, sizeof *load);
  load->batch = (struct db_batch){.on_result = tail_load_on_result, .on_done = tail_load_on_done};
  load->queue = queue;
  load->wake = wake;
  load->cache = cache;
  load->queries_total = queries_total;
  return load;
}

void tail_load_close(struct tail_load *load) {
  db_array_release(&load->logs);
  db_array_release(&load->partitions);
  db_array_release(&load->offsets);
  free(load);
}
