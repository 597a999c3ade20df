/* The fetcher: which records it delivers, when it waits, and what wakes or ends it. PostgreSQL is
 * mocked; the tail cache and the waiters are real. */
#include "log/read/fetcher.h"

#include "base/memory.h"
#include "db_fixture.h"
#include "fetch_fixture.h"
#include "log/read/row_decoder.h"
#include "log/read/tail_cache.h"
#include "log_fixture.h"
#include "net/budget.h"
#include "unit.h"

enum { MANY = 1000, MIB = 1 << 20 };

static struct db_connection *reader_connection;
static struct control *control;
static struct tail_cache *cache;
static struct memory_budget budget;
static struct fetcher_services services;
static struct fetcher fetcher;
static struct fetcher_source sources[5];
static unsigned completions;

static struct identity alice = {.principal = "alice", .address = "gone", .references = 1};

static bool may_read(void *owner, const struct identity *identity, const struct topic *topic) {
  (void)owner;
  return topic_allows(topic, TOPIC_READ_ACCESS, identity->principal);
}

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  completions = 0;
  budget = (struct memory_budget){.limit = 64u * MIB};
  cache = tail_cache_create(16 << 20);
  control = control_open(&(struct control_options){.database = &database, .connections = {1}});
  services = (struct fetcher_services){
      .loop = loop, .wake = wake_create(), .budget = &budget, .may_read = may_read};
  services.topics = topics_create(&(struct topics_options){.loop = loop, .control = control});
  topics_set_listening(services.topics, true);
  services.reads = read_pool_open(&(struct read_options){.database = &database,
                                                         .budget = &budget,
                                                         .cache = cache,
                                                         .wake = services.wake,
                                                         .connections = 1,
                                                         .poll_interval_ms = 3600000});
  db_fixture_connect();
  reader_connection = db_fixture[1];
  return 0;
}

static int close_all(void **state) {
  (void)state;
  fetcher_end(&fetcher);
  assert_int_equal(reservation_total(RESERVED_READ_BYTES), 0);
  assert_int_equal(wake_partition_count(services.wake), 0);
  control_close(control);
  read_pool_close(services.reads);
  topics_free(services.topics);
  tail_cache_free(cache);
  wake_free(services.wake);
  db_fixture_end();
  return 0;
}

/* Puts a definition of topic "t" in the topic cache. */
static void define(int64_t log_id, int64_t revision, const char *auth_policy) {
  struct topic *topic = memory_allocate_zeroed(1, sizeof *topic);
  topic->references = 1;
  topic->name = memory_copy_text("t");
  topic->log_id = log_id;
  topic->revision = revision;
  topic->auth_policy = memory_copy_text(auth_policy);
  topic->read_acl = memory_copy_text("alice");
  topic->write_acl = memory_copy_text("");
  topics_forget(services.topics, slice_text("t"));
  topics_put(services.topics, topic);
  topic_release(topic);
}

static void on_ready(struct fetcher *ready) {
  assert_ptr_equal(ready, &fetcher);
  completions++;
}

/* Sets up a fetch of the first `count` partitions of "t" from `offset`. A test may adjust it before
 * begin(). */
static void prepare(unsigned count, int64_t offset, int64_t until_us) {
  define(1, 1, "acl");
  struct topic *topic = topics_find(services.topics, slice_text("t"));
  for (unsigned i = 0; i < count; i++) {
    sources[i] = (struct fetcher_source){
        .topic = topic_retain(topic), .partition = (int32_t)i, .offset = offset};
  }
  fetcher = (struct fetcher){.services = &services,
                             .sources = sources,
                             .source_count = count,
                             .below_stable = true,
                             .only_committed = true,
                             .max_records = MANY,
                             .max_bytes = MIB,
                             .until_us = until_us,
                             .deadline_us = clock_monotonic_us() + 60000000,
                             .on_ready = on_ready};
}

static void begin(void) {
  fetcher_begin(&fetcher, &alice);
  assert_int_equal(completions, 0);
  run_iteration();
}

static void respond_with(PGresult *rows) {
  db_fixture_commit(reader_connection, &rows, 1);
  run_iteration();
}

static int64_t queried_offset(void) {
  assert_int_equal(reader_connection->in_flight, 1);
  return db_fixture_number(&reader_connection->sent[0], 0, 2);
}

static void wake(int32_t partition, int64_t end_offset) {
  wake_signal(services.wake, 1, partition, end_offset);
  run_iteration();
}

/* Asserts that the fetcher delivered `records` records and stopped at `next_offset`. */
static void assert_delivered(int64_t records, int64_t next_offset) {
  assert_int_equal(completions, 1);
  assert_int_equal(sources[0].status, FETCHER_OK);
  assert_int_equal(fetcher.records, records);
  assert_int_equal(sources[0].next_offset, next_offset);
}

static void take_all(void) {
  fetcher_advance(&fetcher, (struct fetcher_position){.source = fetcher.source_count});
  completions = 0;
}

static void fetch_next(void) {
  take_all();
  fetcher_next(&fetcher);
  run_iteration();
}

static int64_t in_ms(int64_t time_ms) {
  return clock_monotonic_us() + time_ms * 1000;
}

/* One row of four records of a transaction. */
static PGresult *transaction(const char *decision, int64_t base, int64_t stable, int64_t end) {
  PGresult *rows = fetch_rows();
  fetch_set_bounds(rows, 0, 0, stable, end);
  fetch_set_batch(rows, 0, BATCH_DATA, decision, base, 4, 1);
  return rows;
}

/* ---- immediate fetches ---- */

static void an_immediate_fetch_returns_the_available_records(void **state) {
  (void)state;
  prepare(1, 5, 0);
  begin();
  assert_int_equal(queried_offset(), 5);
  respond_with(batches(0, 2, 10, 1, 20));
  assert_delivered(15, 20);
  assert_int_equal(sources[0].end_offset, 20);
}

static void an_immediate_fetch_at_the_end_is_empty(void **state) {
  (void)state;
  prepare(1, 5, 0);
  begin();
  respond_with(empty_fetch(0, 5));
  assert_delivered(0, 5);
}

static void an_offset_that_does_not_exist_is_out_of_range(void **state) {
  (void)state;
  for (int64_t offset = 2; offset < 10; offset += 7) {
    prepare(1, offset, FETCHER_FOREVER);
    begin();
    respond_with(empty_fetch(3, 8));
    assert_int_equal(completions, 1);
    assert_int_equal(sources[0].status, FETCHER_OUT_OF_RANGE);
    assert_int_equal(sources[0].earliest_offset, 3);
    assert_int_equal(sources[0].end_offset, 8);
    fetcher_end(&fetcher);
    completions = 0;
  }
}

static void an_offset_below_the_log_start_may_reset_to_earliest(void **state) {
  (void)state;
  prepare(1, 2, 0);
  fetcher.from_earliest = true;
  begin();
  respond_with(empty_fetch(5, 8));
  assert_int_equal(queried_offset(), 5);
  respond_with(batches(5, 1, 3, 1, 8));
  assert_delivered(3, 8);
}

/* ---- delayed fetches ---- */

static void a_delayed_fetch_is_woken_by_an_append(void **state) {
  (void)state;
  prepare(1, 0, in_ms(60000));
  begin();
  respond_with(empty_fetch(0, 0));
  assert_int_equal(completions, 0);
  wake(1, 1); /* another partition */
  assert_int_equal(reader_connection->in_flight, 0);
  wake(0, 1);
  respond_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

static void an_append_during_a_read_is_not_missed(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  wake(0, 1);
  respond_with(empty_fetch(0, 0)); /* a snapshot from before the append */
  assert_int_equal(queried_offset(), 0);
  respond_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

static void appends_between_fetches_are_delivered_next(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  respond_with(batches(0, 1, 1, 1, 1));
  wake(0, 2);
  wake(0, 3);
  assert_int_equal(reader_connection->in_flight, 0);
  assert_delivered(1, 1);
  fetch_next();
  assert_int_equal(queried_offset(), 1);
  respond_with(batches(1, 2, 1, 1, 3));
  assert_delivered(2, 3);
}

static void a_notification_between_fetches_is_remembered(void **state) {
  (void)state;
  prepare(1, 0, in_ms(60000));
  begin();
  respond_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
  wake(0, 2);
  fetcher.until_us = 0;
  fetch_next();
  respond_with(batches(1, 1, 1, 1, 2));
  assert_delivered(1, 2);
}

static void an_immediate_fetch_queries_every_time(void **state) {
  (void)state;
  prepare(1, 0, 0);
  begin();
  respond_with(empty_fetch(0, 0));
  fetch_next();
  respond_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

/* The callback must not run inside fetcher_next(), whose caller still uses the fetcher. */
static void an_immediate_fetch_queries_the_end_offset_without_a_notification(void **state) {
  (void)state;
  prepare(1, 0, in_ms(60000));
  begin();
  respond_with(batches(0, 1, 1, 1, 1));
  take_all();
  fetcher.until_us = 0;
  fetcher_next(&fetcher);
  assert_int_equal(completions, 0);
  run_iteration();
  respond_with(batches(1, 1, 1, 1, 2)); /* no notification has arrived yet */
  assert_delivered(1, 2);
}

static void an_offset_beyond_the_end_may_be_waited_for(void **state) {
  (void)state;
  prepare(1, 7, in_ms(60000));
  fetcher.waits_beyond = true;
  begin();
  respond_with(empty_fetch(0, 5));
  wake(0, 7);
  assert_int_equal(completions, 0);
  assert_int_equal(reader_connection->in_flight, 0);
  wake(0, 8);
  respond_with(batches(7, 1, 1, 1, 8));
  assert_delivered(1, 8);
}

static void a_delayed_fetch_expires_without_an_error(void **state) {
  (void)state;
  prepare(1, 0, in_ms(20));
  begin();
  respond_with(empty_fetch(0, 0));
  run_until(completions > 0);
  assert_true(clock_monotonic_us() >= fetcher.until_us);
  assert_true(fetcher.waited_us > 0 && fetcher.waits_since_us == 0);
  assert_delivered(0, 0);
}

static void a_delayed_fetch_can_be_completed_early(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  fetcher_stop_waiting(&fetcher); /* the read in flight still completes */
  run_iteration();
  assert_int_equal(completions, 0);
  respond_with(empty_fetch(0, 0));
  assert_delivered(0, 0);
  fetcher_end(&fetcher);
  completions = 0;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  respond_with(empty_fetch(0, 0));
  fetcher_stop_waiting(&fetcher);
  assert_int_equal(completions, 0);
  run_until(completions > 0);
  assert_delivered(0, 0);
}

static void a_fetch_from_latest_delivers_only_new_records(void **state) {
  (void)state;
  prepare(1, FETCHER_FROM_LATEST, FETCHER_FOREVER);
  begin();
  respond_with(empty_fetch(0, 7));
  run_iteration();
  assert_int_equal(reader_connection->in_flight, 0);
  assert_int_equal(sources[0].offset, 7);
  wake(0, 8);
  assert_int_equal(queried_offset(), 7);
  respond_with(batches(7, 1, 1, 1, 8));
  assert_delivered(1, 8);
}

/* ---- invisible records ---- */

static void aborted_records_are_read_only_once(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  respond_with(transaction("aborted", 0, 8, 8));
  assert_int_equal(queried_offset(), 4);
  respond_with(transaction("aborted", 4, 8, 8));
  assert_int_equal(sources[0].offset, 8);
  wake(0, 8); /* already known */
  assert_int_equal(reader_connection->in_flight, 0);
  assert_int_equal(completions, 0);
}

/* Ending the transaction appends a marker, which triggers a notification. */
static void a_known_end_offset_behind_an_open_transaction_triggers_no_query(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  PGresult *held = fetch_rows();
  fetch_set_bounds(held, 0, 0, 0, 4);
  respond_with(held);
  wake(0, 4);
  assert_int_equal(reader_connection->in_flight, 0);
  wake(0, 5);
  assert_int_equal(queried_offset(), 0);
  respond_with(transaction("committed", 0, 4, 4));
  assert_delivered(4, 4);
}

static void removed_offsets_are_skipped(void **state) {
  (void)state;
  prepare(1, 3, FETCHER_FOREVER);
  begin();
  respond_with(empty_fetch(0, 9));
  assert_int_equal(sources[0].offset, 9);
  wake(0, 9);
  assert_int_equal(reader_connection->in_flight, 0);
}

static void advancing_the_offset_during_a_read_skips_earlier_records(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  sources[0].offset = 5;
  respond_with(batches(0, 3, 4, 1, 12));
  assert_delivered(7, 12);
  assert_int_equal(sources[0].visible.parts[0].from_offset, 5);
}

/* ---- limits ---- */

static void undelivered_records_are_fetched_again(void **state) {
  (void)state;
  prepare(2, 0, FETCHER_FOREVER);
  begin();
  respond_with(batches(0, 1, 4, 1, 4));
  respond_with(batches(0, 1, 4, 1, 4));
  assert_delivered(8, 4);
  fetcher_advance(&fetcher, (struct fetcher_position){.source = 0, .offset = 3});
  assert_int_equal(sources[0].offset, 3);
  assert_int_equal(sources[1].offset, 0);
  completions = 0;
  fetcher_next(&fetcher);
  for (unsigned i = 0; i < 4; i++) run_iteration(); /* served from the cache */
  assert_delivered(5, 4);
}

static void a_full_result_skips_the_remaining_partitions(void **state) {
  (void)state;
  prepare(2, 0, 0);
  fetcher.max_records = 3;
  begin();
  respond_with(batches(0, 1, 4, 1, 4));
  assert_delivered(4, 4);
  assert_false(sources[1].was_read);
}

static void a_fetch_waits_for_min_bytes(void **state) {
  (void)state;
  prepare(2, 0, in_ms(60000));
  fetcher.min_bytes = 2000;
  begin();
  respond_with(batches(0, 1, 1, 1000, 1));
  respond_with(empty_fetch(0, 0));
  assert_int_equal(completions, 0);
  wake(1, 1);
  respond_with(batches(0, 1, 1, 1000, 1));
  assert_delivered(2, 1);
  assert_int_equal(sources[1].visible.records, 1);
}

static void reads_shrink_under_memory_pressure(void **state) {
  (void)state;
  static const struct {
    size_t used, promised;
    int64_t room;
  } cases[] = {
      {0, 0, 8 * MIB}, {56 * MIB, 0, 2 * MIB}, {0, 56 * MIB, 2 * MIB}, {80 * MIB, 0, 65536}};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    prepare(1, 0, 0);
    fetcher.max_bytes = 8 * MIB;
    budget.used = cases[i].used;
    reservation_take(RESERVED_READ_BYTES, cases[i].promised);
    begin();
    assert_int_equal(db_fixture_number(&reader_connection->sent[0], 0, 4), cases[i].room);
    assert_int_equal(reservation_total(RESERVED_READ_BYTES),
                     cases[i].promised + (size_t)cases[i].room);
    respond_with(empty_fetch(0, 0));
    assert_int_equal(reservation_total(RESERVED_READ_BYTES), cases[i].promised);
    fetcher_end(&fetcher);
    reservation_return(RESERVED_READ_BYTES, cases[i].promised);
    completions = 0;
  }
  budget.used = 0;
}

/* ---- probes ---- */

/* The bounds of five partitions, all alike. */
static PGresult *probed(int64_t earliest, int64_t stable, int64_t end, int32_t epoch) {
  assert_int_equal(reader_connection->sent[0].calls->statement, STATEMENT_BOUNDS);
  PGresult *rows = db_fixture_result(4);
  for (int row = 0; row < 5; row++) {
    db_fixture_set_int8(rows, row, 0, earliest);
    db_fixture_set_int8(rows, row, 1, end);
    db_fixture_set_int8(rows, row, 2, stable);
    db_fixture_set_int4(rows, row, 3, epoch);
  }
  return rows;
}

static void assert_reading(int32_t partition) {
  assert_int_equal(reader_connection->in_flight, 1);
  assert_int_equal(reader_connection->sent[0].calls->statement, STATEMENT_FETCH);
  assert_int_equal(fetcher.read.partition, partition);
}

static void partitions_at_their_end_share_one_query(void **state) {
  (void)state;
  prepare(5, 7, in_ms(60000));
  begin();
  respond_with(probed(0, 7, 9, 0)); /* a transaction is open */
  assert_int_equal(fetcher.state, FETCHER_WAITING);
  wake(3, 10);
  assert_reading(3);
  respond_with(batches(7, 1, 3, 1, 10));
  assert_delivered(3, 7);
}

static void an_append_during_a_probe_is_not_missed(void **state) {
  (void)state;
  prepare(5, 7, in_ms(60000));
  begin();
  wake(4, 8);
  respond_with(probed(0, 7, 7, 0));
  assert_reading(4);
  respond_with(batches(7, 1, 1, 1, 8));
  assert_delivered(1, 7);
}

static void a_probe_leaves_a_new_epoch_to_a_read(void **state) {
  (void)state;
  prepare(5, 7, 0);
  sources[2].epoch_rule = EPOCH_VALIDATE;
  begin();
  respond_with(probed(0, 7, 7, 1));
  assert_reading(2);
  respond_with(empty_fetch(0, 7));
}

static void a_probe_leaves_an_offset_below_the_log_start_to_a_read(void **state) {
  (void)state;
  prepare(5, 7, 0);
  begin();
  respond_with(probed(8, 7, 9, 0));
  for (unsigned i = 0; i < 5; i++) respond_with(empty_fetch(8, 9));
  assert_int_equal(sources[4].status, FETCHER_OUT_OF_RANGE);
}

static void a_changed_log_is_probed_again(void **state) {
  (void)state;
  prepare(5, 7, in_ms(60000));
  begin();
  respond_with(probed(0, 7, 7, 0));
  wake_signal_log(services.wake, 1);
  run_iteration();
  respond_with(empty_fetch(0, 7)); /* the first source to be woken */
  respond_with(probed(0, 7, 7, 0));
  assert_int_equal(fetcher.state, FETCHER_WAITING);
  fetcher_stop_waiting(&fetcher);
  run_until(completions > 0);
}

/* ---- topic changes ---- */

static void revoked_access_ends_the_fetch(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  respond_with(empty_fetch(0, 0));
  define(1, 2, "open"); /* access is still allowed */
  wake_signal_log(services.wake, 1);
  run_iteration();
  respond_with(empty_fetch(0, 0));
  assert_int_equal(completions, 0);
  define(1, 3, "deny_read");
  wake(0, 1);
  run_iteration();
  assert_int_equal(reader_connection->in_flight, 0); /* reloads the topic before denying */
  assert_int_equal(db_fixture[0]->in_flight, 1);
  PGresult *rows = db_fixture_result(TOPIC_PARTITION + 1);
  db_fixture_set_int8(rows, 0, TOPIC_PARTITION, 1); /* the position in the batch of names */
  db_fixture_set_bytes(rows, 0, TOPIC_NAME, slice_text("t"));
  db_fixture_set_int8(rows, 0, TOPIC_LOG_ID, 1);
  db_fixture_set_bytes(rows, 0, TOPIC_AUTH_POLICY, slice_text("deny_read"));
  db_fixture_commit(db_fixture[0], &rows, 1);
  assert_int_equal(completions, 1);
  assert_int_equal(sources[0].status, FETCHER_DENIED);
}

static void a_topic_changed_before_the_fetch_begins_is_reloaded(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  define(1, 2, "deny_read");
  begin();
  assert_int_equal(reader_connection->in_flight, 0);
  run_iteration();
  db_fixture_fail(db_fixture[0], 0, "XX000", "a failure", ""); /* the load is retried */
  assert_int_equal(completions, 0);
  fetcher_stop_waiting(&fetcher);
  run_until(fetcher.state == FETCHER_LOADING_TOPIC);
  run_iteration();
  run_iteration();
  PGresult *none = db_fixture_result(TOPIC_PARTITION);
  db_fixture_commit(db_fixture[0], &none, 1);
  assert_int_equal(completions, 1);
  assert_int_equal(sources[0].status, FETCHER_TOPIC_GONE);
}

static void a_deleted_log_ends_the_fetch(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  PGresult *gone = empty_fetch(0, 0);
  db_fixture_set_bool(gone, 0, 0, false);
  respond_with(gone);
  assert_int_equal(completions, 1);
  assert_int_equal(sources[0].status, FETCHER_TOPIC_GONE);
  assert_null(topics_find(services.topics, slice_text("t")));
}

/* ---- PostgreSQL unavailable ---- */

static void a_single_fetch_fails_while_postgresql_is_unavailable(void **state) {
  (void)state;
  prepare(2, 0, 0);
  db_fixture_make_down(reader_connection);
  begin();
  assert_int_equal(completions, 1);
  assert_int_equal(sources[0].status, FETCHER_UNAVAILABLE);
  assert_int_equal(sources[1].status, FETCHER_UNAVAILABLE);
}

static void a_streaming_fetch_retries(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  db_fixture_make_down(reader_connection);
  begin();
  db_fixture_make_ready(reader_connection);
  run_until(fetcher.state == FETCHER_READING);
  run_iteration();
  respond_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

/* ---- randomized interleavings ---- */

/* A model of one partition and of the consumer's progress in it. */
struct model {
  uint64_t noise;
  struct {
    int64_t base;
    unsigned records;
    enum batch_kind kind;
    bool is_transactional;
    const char *state;
  } rows[MANY];
  unsigned count;
  int64_t end, notified;
  int64_t first_open; /* -1: no transaction is open */
  int64_t delivered;  /* the last offset, or -1 */
  bool only_committed;
};

static int64_t stable_end(const struct model *model) {
  return model->first_open < 0 ? model->end : model->first_open;
}

/* Completes the query in flight as pgcursus_internal.fetch_batches() would. */
static void respond_from(struct model *model) {
  if (reader_connection->in_flight == 0) return;
  int64_t offset = queried_offset(), stable = stable_end(model);
  bool committed = db_fixture_number(&reader_connection->sent[0], 0, 6) != 0;
  PGresult *rows = fetch_rows();
  unsigned max_rows = 1 + (unsigned)noise_below(&model->noise, 4), row = 0;
  fetch_set_bounds(rows, 0, 0, stable, model->end);
  for (unsigned i = 0; i < model->count && row < max_rows; i++) {
    if (model->rows[i].base + model->rows[i].records <= offset) continue;
    if (committed && model->rows[i].base >= stable) break;
    fetch_set_bounds(rows, (int)row, 0, stable, model->end);
    fetch_set_batch(rows, (int)row++, model->rows[i].kind, model->rows[i].state,
                    model->rows[i].base, model->rows[i].records, 1);
  }
  respond_with(rows);
}

static void store(struct model *model, enum batch_kind kind, bool is_transactional,
                  const char *state) {
  unsigned records = kind == BATCH_DATA ? 1 + (unsigned)noise_below(&model->noise, 5) : 1;
  model->rows[model->count].base = model->end;
  model->rows[model->count].records = records;
  model->rows[model->count].kind = kind;
  model->rows[model->count].is_transactional = is_transactional;
  model->rows[model->count++].state = state;
  model->end += records;
}

static void end_transaction(struct model *model, const char *state) {
  for (unsigned i = 0; i < model->count; i++) {
    if (model->rows[i].state && strcmp(model->rows[i].state, "open") == 0) {
      model->rows[i].state = state;
    }
  }
  bool commits = strcmp(state, "committed") == 0;
  store(model, commits ? BATCH_COMMIT_MARKER : BATCH_ABORT_MARKER, true, state);
  model->first_open = -1;
}

static void append(struct model *model) {
  if (noise_below(&model->noise, 3) == 0) {
    if (model->first_open < 0) model->first_open = model->end;
    store(model, BATCH_DATA, true, "open");
  } else if (model->first_open >= 0 && noise_below(&model->noise, 2)) {
    end_transaction(model, noise_below(&model->noise, 2) ? "committed" : "aborted");
  } else {
    store(model, BATCH_DATA, false, NULL);
    if (noise_below(&model->noise, 2)) return; /* appended by another broker */
    struct log_batch *batch =
        batch_of_size(model->rows[model->count - 1].base, model->rows[model->count - 1].records, 1);
    tail_cache_insert(cache, batch, batch->base_offset);
    log_batch_release(batch);
  }
}

static bool is_visible(const struct model *model, unsigned row) {
  const char *state = model->rows[row].state;
  if (!model->only_committed) return true;
  return model->rows[row].kind == BATCH_DATA && (state == NULL || strcmp(state, "committed") == 0);
}

/* Returns the first visible offset after the last delivered one, or -1. */
static int64_t next_visible(const struct model *model) {
  int64_t end = model->only_committed ? stable_end(model) : model->end;
  for (unsigned i = 0; i < model->count; i++) {
    int64_t last = model->rows[i].base + model->rows[i].records - 1;
    if (last <= model->delivered || !is_visible(model, i)) continue;
    int64_t first = model->rows[i].base;
    if (first <= model->delivered) first = model->delivered + 1;
    return first < end ? first : -1;
  }
  return -1;
}

/* Checks the fetch result record by record, and sometimes leaves part of it undelivered. */
static void deliver(struct model *model) {
  if (completions == 0) return;
  struct visible_iterator iterator;
  struct log_record record;
  struct fetcher_position rest = {.source = 1};
  assert_int_equal(sources[0].status, FETCHER_OK);
  assert_true(fetcher.records > 0);
  visible_iterator_begin(&iterator, &sources[0].visible);
  for (unsigned i = 0; visible_iterator_next(&iterator, &record); i++) {
    if (i > 0 && noise_below(&model->noise, 20) == 0) {
      rest = (struct fetcher_position){.source = 0, .offset = record.offset};
      break;
    }
    assert_int_equal(record.offset, next_visible(model));
    model->delivered = record.offset;
  }
  completions = 0;
  fetcher_advance(&fetcher, rest);
  fetcher_next(&fetcher);
}

static void notify(struct model *model) {
  model->notified = model->end;
  wake_signal(services.wake, 1, 0, model->end);
}

static void no_record_is_lost_or_repeated_under_random_interleavings(void **state) {
  for (uint64_t seed = 1; seed <= 300; seed++) {
    struct model model = {.noise = seed * 7919, .first_open = -1, .delivered = -1};
    model.only_committed = seed % 2 == 0;
    prepare(1, 0, FETCHER_FOREVER);
    fetcher.below_stable = fetcher.only_committed = model.only_committed;
    fetcher.max_records = 1 + (int64_t)noise_below(&model.noise, 30);
    fetcher_begin(&fetcher, &alice);
    for (unsigned step = 0; step < 200; step++) {
      switch (noise_below(&model.noise, 7)) {
        case 0:
        case 1:
          append(&model);
          break;
        case 2:
          notify(&model);
          break;
        case 3:
          deliver(&model);
          break;
        case 4:
          respond_from(&model);
          break;
        case 5:
          if (noise_below(&model.noise, 10)) break;
          db_fixture_lose(reader_connection);
          db_fixture_make_ready(reader_connection);
          break;
        default:
          run_iteration();
      }
    }
    if (model.first_open >= 0) end_transaction(&model, "committed");
    notify(&model);
    for (unsigned idle = 0, i = 0; idle < 4; i++) {
      bool is_busy =
          reader_connection->in_flight + completions > 0 || fetcher.state != FETCHER_WAITING;
      idle = is_busy ? 0 : idle + 1;
      respond_from(&model);
      deliver(&model);
      run_iteration();
      assert_true(i < 2 * MANY); /* it must quiesce */
    }
    assert_int_equal(next_visible(&model), -1);
    wake(0, model.end); /* a known end offset triggers no query */
    assert_int_equal(reader_connection->in_flight, 0);
    close_all(state);
    open_all(state);
  }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)

int main(void) {
  fetcher_register_metrics();
  const struct CMUnitTest tests[] = {
      TEST(an_immediate_fetch_returns_the_available_records),
      TEST(an_immediate_fetch_at_the_end_is_empty),
      TEST(an_offset_that_does_not_exist_is_out_of_range),
      TEST(an_offset_below_the_log_start_may_reset_to_earliest),
      TEST(a_delayed_fetch_is_woken_by_an_append),
      TEST(an_append_during_a_read_is_not_missed),
      TEST(appends_between_fetches_are_delivered_next),
      TEST(a_notification_between_fetches_is_remembered),
      TEST(an_immediate_fetch_queries_every_time),
      TEST(an_immediate_fetch_queries_the_end_offset_without_a_notification),
      TEST(an_offset_beyond_the_end_may_be_waited_for),
      TEST(a_delayed_fetch_expires_without_an_error),
      TEST(a_delayed_fetch_can_be_completed_early),
      TEST(a_fetch_from_latest_delivers_only_new_records),
      TEST(aborted_records_are_read_only_once),
      TEST(a_known_end_offset_behind_an_open_transaction_triggers_no_query),
      TEST(removed_offsets_are_skipped),
      TEST(advancing_the_offset_during_a_read_skips_earlier_records),
      TEST(undelivered_records_are_fetched_again),
      TEST(a_full_result_skips_the_remaining_partitions),
      TEST(a_fetch_waits_for_min_bytes),
      TEST(reads_shrink_under_memory_pressure),
      TEST(partitions_at_their_end_share_one_query),
      TEST(an_append_during_a_probe_is_not_missed),
      TEST(a_probe_leaves_a_new_epoch_to_a_read),
      TEST(a_probe_leaves_an_offset_below_the_log_start_to_a_read),
      TEST(a_changed_log_is_probed_again),
      TEST(revoked_access_ends_the_fetch),
      TEST(a_topic_changed_before_the_fetch_begins_is_reloaded),
      TEST(a_deleted_log_ends_the_fetch),
      TEST(a_single_fetch_fails_while_postgresql_is_unavailable),
      TEST(a_streaming_fetch_retries),
      TEST(no_record_is_lost_or_repeated_under_random_interleavings),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
