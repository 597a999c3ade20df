#include "log/read/poll.h"

#include <assert.h>
#include <ev.h>
#include <stdlib.h>

#include "base/memory.h"
#include "db/array.h"
#include "db/queue.h"
#include "log/read/row_decoder.h"
#include "log/read/tail_cache.h"
#include "log/wake.h"

/* Partitions are divided into slices. A poll covers at least one slice, and as many as it takes to
 * reach about MIN_PARTITIONS. */
#define SLICES 20u
#define MIN_PARTITIONS 50u

struct read_poll {
  struct db_batch batch;
  struct ev_loop *loop;
  struct db_queue *queue;
  struct wake *wake;
  const struct tail_cache *cache;
  ev_timer timer;
  struct db_array logs, partitions;
  union db_scalar scalar;
  struct db_parameter parameters[3];
  struct db_call call;
  size_t first_slice, slice_count; /* of the last query */
  bool is_empty;                   /* the query has no partition yet */
  int64_t write_count;             /* the last result of count_unnotified_writes() */
  bool needs_all;                  /* that result showed new writes */
  bool in_flight;
  bool is_due;
};

static void add_partition(void *context, int64_t log_id, int32_t partition) {
  struct read_poll *poll = context;
  size_t slice = (size_t)(log_id + partition) % SLICES;
  bool is_turn = (slice + SLICES - poll->first_slice) % SLICES < poll->slice_count;
  if (!is_turn && !poll->is_empty) return; /* the write count needs a row */
  poll->is_empty = false;
  db_array_add_int8(&poll->logs, log_id);
  db_array_add_int4(&poll->partitions, partition);
}

static void read_poll_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct read_poll *poll = container_of(batch, struct read_poll, batch);
  struct wake *wake = poll->wake;
  (void)call;
  /* The count is newer than this query's snapshot, so even a poll of all partitions is repeated. */
  int64_t write_count = db_get_int8(result, 0, 3);
  poll->needs_all = write_count == 0 || write_count != poll->write_count;
  poll->write_count = write_count;
  if (poll->needs_all && poll->slice_count < SLICES) poll->is_due = true;
  for (int row = 0; row < PQntuples(result); row++) {
    if (PQgetisnull(result, row, 2)) {
      wake_signal_log(wake, db_get_int8(result, row, 0));
    } else {
      wake_signal(wake, db_get_int8(result, row, 0), db_get_int4(result, row, 1),
                  db_get_int8(result, row, 2));
    }
  }
}

static void read_poll_on_done(struct db_batch *batch, enum db_outcome outcome,
                              const struct db_failure *failure) {
  struct read_poll *poll = container_of(batch, struct read_poll, batch);
  (void)outcome;
  (void)failure;
  assert(poll->in_flight);
  poll->in_flight = false;
  db_queue_dispatch(poll->queue); /* sends the next poll if that is due */
}

static void choose_slices(struct read_poll *poll) {
  size_t count = 1 + (SLICES * MIN_PARTITIONS - 1) / wake_partition_count(poll->wake);
  bool is_listening = tail_cache_generation(poll->cache) != 0;
  poll->first_slice = (poll->first_slice + poll->slice_count) % SLICES;
  poll->slice_count = poll->needs_all || !is_listening || count > SLICES ? SLICES : count;
}

void read_poll_send(struct read_poll *poll) {
  if (!poll->is_due || poll->in_flight || wake_partition_count(poll->wake) == 0) return;
  struct db_connection *connection = db_queue_connection(poll->queue);
  if (connection == NULL) return;
  poll->is_due = false;
  poll->is_empty = true;
  choose_slices(poll);
  db_array_begin(&poll->logs, DB_INT8);
  db_array_begin(&poll->partitions, DB_INT4);
  wake_each_partition(poll->wake, add_partition, poll);
  poll->parameters[0] = db_array_parameter(&poll->logs);
  poll->parameters[1] = db_array_parameter(&poll->partitions);
  poll->parameters[2] = db_int8(&poll->scalar, poll->write_count);
  poll->call = (struct db_call){.statement = STATEMENT_ENDS, .parameters = poll->parameters};
  poll->in_flight = true;
  db_connection_send(connection, &poll->batch, &poll->call, 1);
}

static void read_poll_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct read_poll *poll = timer->data;
  (void)loop;
  (void)events;
  poll->is_due = wake_partition_count(poll->wake) > 0;
  read_poll_send(poll);
}

struct read_poll *read_poll_open(struct ev_loop *loop, struct db_queue *queue, struct wake *wake,
                                 const struct tail_cache *cache, int64_t interval_ms) {
  struct read_poll *poll = memory_allocate_zeroed(1, sizeof *poll);
  double interval = (double)interval_ms / 1000.0;
  poll->batch = (struct db_batch){.on_result = read_poll_on_result, .on_done = read_poll_on_done};
  poll->loop = loop;
  poll->queue = queue;
  poll->wake = wake;
  poll->cache = cache;
  ev_timer_init(&poll->timer, read_poll_on_timer, interval, interval);
  poll->timer.data = poll;
  ev_timer_start(loop, &poll->timer);
  return poll;
}

void read_poll_close(struct read_poll *poll) {
  ev_timer_stop(poll->loop, &poll->timer);
  db_array_release(&poll->logs);
  db_array_release(&poll->partitions);
  free(poll);
}
