/* See append_fixture.h. */
#include "append_fixture.h"

#include "base/clock.h"
#include "log/notify.h"
#include "log/watermarks.h"
#include "topic/topics.h"
#include "unit.h"

struct tail_cache *cache;
struct wake *wake;
struct append *append;
struct topics *topics;

struct publish publishes[MAX_ITEMS];
unsigned used, completions;
struct db_connection *current_connection, *express, *poller, *waiting, *queries;
static struct control *control;

/* Replaces the notifier: only local waiters are woken. */
void notify_end_offset(struct notifier *notifier, int64_t log_id, int32_t partition,
                       int64_t end_offset) {
  (void)notifier;
  wake_signal(wake, log_id, partition, end_offset);
}

void watermarks_advance(struct watermarks *watermarks, int64_t log_id, int32_t partition) {
  (void)watermarks;
  fail_msg("no test here has a standby, but log %lld partition %d waits for one", (long long)log_id,
           partition);
}

int append_fixture_open(unsigned connections, size_t max_bytes, unsigned max_items) {
  db_fixture_begin();
  cache = tail_cache_create(1 << 20);
  wake = wake_create();
  used = completions = 0;
  memset(publishes, 0, sizeof publishes);
  control = control_open(&(struct control_options){.database = &database, .connections = {1}});
  topics = topics_create(&(struct topics_options){.loop = loop, .control = control});
  append = append_open(&(struct append_options){.database = &database,
                                                .cache = cache,
                                                .topics = topics,
                                                .connections = connections,
                                                .lock_wait_connections = 2,
                                                .batch_max_bytes = max_bytes,
                                                .batch_max_items = max_items,
                                                .min_insync_replicas = 1,
                                                .lock_timeout_ms = 1000});
  queries = db_fixture[0];
  current_connection = db_fixture[1];
  express = db_fixture[1 + 2 * connections];
  poller = db_fixture[3 + 2 * connections];
  waiting = db_fixture[4 + 2 * connections];
  db_fixture_connect();
  return 0;
}

int append_fixture_close(void **state) {
  (void)state;
  if (append) append_close(append);
  append = NULL;
  control_close(control);
  topics_free(topics);
  for (unsigned i = 0; i < used; i++) columns_free_list(publishes[i].item.rows);
  tail_cache_free(cache);
  wake_free(wake);
  db_fixture_end();
  return 0;
}

void record_result(struct append_item *item, const struct append_result *result) {
  struct publish *publish = (struct publish *)item;
  publish->completions++;
  publish->order = completions++;
  publish->status = result->status;
  publish->last_offset = result->last_offset;
  publish->partition = result->partition;
  publish->current = result->current;
  publish->expected = result->expected;
  snprintf(publish->reason, sizeof publish->reason, "%s", result->reason);
}

struct publish *prepare(int32_t partition, struct columns *rows) {
  struct publish *publish = &publishes[used++];
  publish->item = (struct append_item){.topic = slice_text("t"),
                                       .log_id = 1,
                                       .revision = 1,
                                       .partition = partition,
                                       .deadline_us = clock_monotonic_us() + 60000000,
                                       .rows = rows,
                                       .on_done = record_result};
  for (; rows; rows = rows->next) {
    publish->item.row_count++;
    publish->item.bytes += columns_memory(rows);
  }
  return publish;
}

struct publish *submit(struct publish *publish) {
  append_submit(append, &publish->item);
  return publish;
}

struct publish *plain(int32_t partition) {
  return prepare(partition, row_of_size(1, 1));
}

struct publish *idempotent(int32_t partition) {
  struct publish *publish = plain(partition);
  publish->item.rows->idempotent = true;
  publish->item.may_repeat = true;
  return publish;
}

PGresult *append_result_row(const char *status, int64_t base_offset, int count) {
  bool is_appended = strcmp(status, "appended") == 0;
  PGresult *result = db_fixture_result(10);
  db_fixture_set_bytes(result, 0, 0, slice_text(status));
  db_fixture_set_int8(result, 0, 1, base_offset);
  db_fixture_set_int8(result, 0, 2, base_offset + count - 1);
  db_fixture_set_int4(result, 0, 3, is_appended ? count : 0);
  db_fixture_set_int8(result, 0, 4, 0);
  db_fixture_set_int8(result, 0, 5, 33);
  db_fixture_set_int8(result, 0, 6, is_appended ? 0 : 44);
  return result;
}

void commit(void) {
  PGresult *results[MAX_ITEMS] = {NULL};
  const struct sent *sent = &current_connection->sent[0];
  unsigned count = sent->count, rows = 0;
  for (unsigned i = 0; i < count; i++) {
    if (sent->calls[i].statement != STATEMENT_APPEND) continue;
    results[i] = append_result_row("appended", 100 * rows++, (int)db_fixture_number(sent, i, 3));
  }
  db_fixture_commit(current_connection, results, count);
}

unsigned rows_in_flight(void) {
  unsigned rows = 0;
  if (current_connection->in_flight == 0) return 0;
  for (unsigned i = 0; i < current_connection->sent[0].count; i++) {
    rows += current_connection->sent[0].calls[i].statement == STATEMENT_APPEND;
  }
  return rows;
}

void assert_completed(const struct publish *publish, enum append_status status) {
  assert_int_equal(publish->completions, 1);
  assert_int_equal(publish->status, status);
}

struct publish *several_rows(int32_t partition) {
  struct columns *rows = row_of_size(2, 1);
  rows->next = row_of_size(1, 1);
  return prepare(partition, rows);
}

void commit_with(const char *const *statuses) {
  PGresult *results[MAX_ITEMS] = {NULL};
  const struct sent *sent = &current_connection->sent[0];
  unsigned count = sent->count, rows = 0;
  for (unsigned i = 0; i < count; i++) {
    unsigned statement = sent->calls[i].statement;
    if (statement == STATEMENT_NOTE_STANDBYS || statement == STATEMENT_KEEP_PARTITION) continue;
    results[i] = append_result_row(statuses[rows++], 0, 1);
  }
  db_fixture_commit(current_connection, results, count);
}
