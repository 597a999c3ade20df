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
  make_idempotent(publish->item.rows);
  publish->item.may_repeat = true;
  return publish;
}

static void read_request(struct slice request, struct sent_row *row) {
  struct cursor cursor = cursor_over(request);
  assert_int_equal(cursor_u32(&cursor), APPEND_PARAMETERS);
  for (unsigned i = 0; i < APPEND_PARAMETERS; i++) {
    assert_int_not_equal(cursor_u32(&cursor), 0); /* the type */
    row->values[i] = db_array_next(&cursor);
  }
  assert_true(cursor_is_finished(&cursor));
}

unsigned sent_rows(const struct sent *sent, struct sent_row *rows) {
  unsigned count = 0;
  for (unsigned call = 0; call < sent->count; call++) {
    unsigned statement = sent->calls[call].statement;
    if (statement == STATEMENT_NOTE_STANDBYS || statement == STATEMENT_KEEP_PARTITION) continue;
    if (statement != STATEMENT_APPEND_MANY && statement != STATEMENT_APPEND_IN_TRANSACTIONS) {
      rows[count] = (struct sent_row){.call = call};
      for (unsigned i = 0; append_statements[statement].types[i]; i++) {
        const struct db_parameter *value = &sent->calls[call].parameters[i];
        rows[count].values[i] = slice_of(value->data, (size_t)value->length);
      }
      count++;
      continue;
    }
    struct cursor requests;
    for (uint32_t n = db_array_open(&requests, db_fixture_bytes(sent, call, 0)); n > 0; n--) {
      rows[count].call = call;
      read_request(db_array_next(&requests), &rows[count++]);
    }
  }
  return count;
}

static struct sent_row decoded[MAX_ITEMS];

int64_t sent_row_number(const struct sent *sent, unsigned row, unsigned number) {
  assert_true(row < sent_rows(sent, decoded));
  const struct db_parameter value = db_bytes(decoded[row].values[number]);
  const struct db_call call = {.parameters = &value};
  return db_fixture_number(&(struct sent){.calls = &call, .count = 1}, 0, 0);
}

PGresult *add_append_result(PGresult *result, const char *status, int64_t base_offset, int count) {
  bool is_appended = strcmp(status, "appended") == 0;
  if (result == NULL) result = db_fixture_result(10);
  int row = PQntuples(result);
  db_fixture_set_bytes(result, row, 0, slice_text(status));
  db_fixture_set_int8(result, row, 1, base_offset);
  db_fixture_set_int8(result, row, 2, base_offset + count - 1);
  db_fixture_set_int4(result, row, 3, is_appended ? count : 0);
  db_fixture_set_int8(result, row, 4, 0);
  db_fixture_set_int8(result, row, 5, 33);
  db_fixture_set_int8(result, row, 6, is_appended ? 0 : 44);
  return result;
}

PGresult *append_result_row(const char *status, int64_t base_offset, int count) {
  return add_append_result(NULL, status, base_offset, count);
}

void commit(void) {
  PGresult *results[MAX_ITEMS] = {NULL};
  const struct sent *sent = &current_connection->sent[0];
  for (unsigned i = 0, count = sent_rows(sent, decoded); i < count; i++) {
    PGresult **result = &results[decoded[i].call];
    *result = add_append_result(*result, "appended", 100 * i, (int)sent_row_number(sent, i, 3));
  }
  db_fixture_commit(current_connection, results, sent->count);
}

unsigned rows_in_flight(void) {
  return current_connection->in_flight ? sent_rows(&current_connection->sent[0], decoded) : 0;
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
  for (unsigned i = 0, count = sent_rows(sent, decoded); i < count; i++) {
    PGresult **result = &results[decoded[i].call];
    *result = add_append_result(*result, statuses[i], 0, 1);
  }
  db_fixture_commit(current_connection, results, sent->count);
}
