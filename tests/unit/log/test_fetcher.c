/* Following partitions: what is delivered, when a follower waits, what wakes and what ends it. The
 * queries go to a PostgreSQL that a test plays, through the real cache and the real waiters. */
#include "log/read/fetcher.h"

#include "base/memory.h"
#include "db_fixture.h"
#include "fetch_fixture.h"
#include "log/read/tail_cache.h"
#include "log_fixture.h"
#include "net/budget.h"
#include "unit.h"

enum { MANY = 1000, MIB = 1 << 20 };

static struct control *control;
static struct tail_cache *cache;
static struct memory_budget budget;
static struct fetcher_services node;
static struct fetcher fetcher;
static struct fetcher_source sources[2];
static unsigned answers;

static bool may_read(void *owner, const char *principal, const char *peer,
                     const struct topic *topic) {
  (void)owner;
  (void)peer;
  return topic_allows(topic, TOPIC_READ_ACCESS, principal);
}

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  answers = 0;
  budget = (struct memory_budget){.limit = 64u * MIB};
  cache = tail_cache_create(16 << 20);
  control = control_open(&(struct control_options){.database = &database, .connections = {1}});
  node = (struct fetcher_services){
      .loop = loop, .wake = wake_create(), .budget = &budget, .may_read = may_read};
  node.topics = topics_create(&(struct topics_options){.loop = loop, .control = control});
  topics_set_listening(node.topics, true);
  node.reads = read_pool_open(&(struct read_options){.database = &database,
                                                     .cache = cache,
                                                     .wake = node.wake,
                                                     .connections = 1,
                                                     .poll_interval_ms = 3600000});
  db_fixture_connect();
  session = db_fixture[1]; /* that reads */
  return 0;
}

static int close_all(void **state) {
  (void)state;
  fetcher_end(&fetcher);
  assert_int_equal(budget.promised, 0);
  assert_int_equal(wake_partition_count(node.wake), 0);
  control_close(control);
  read_pool_close(node.reads);
  topics_free(node.topics);
  tail_cache_free(cache);
  wake_free(node.wake);
  db_fixture_end();
  return 0;
}

/* Log 1 is topic t. */
static void define(int64_t log_id, int64_t revision, const char *auth_policy) {
  struct topic *topic = memory_allocate_zeroed(1, sizeof *topic);
  topic->references = 1;
  topic->name = memory_copy_text("t");
  topic->log_id = log_id;
  topic->revision = revision;
  topic->auth_policy = memory_copy_text(auth_policy);
  topic->read_acl = memory_copy_text("alice");
  topic->write_acl = memory_copy_text("");
  topics_forget(node.topics, slice_text("t"));
  topics_put(node.topics, topic);
  topic_release(topic);
}

static void on_ready(struct fetcher *ready) {
  assert_ptr_equal(ready, &fetcher);
  answers++;
}

/* Partitions 0 and on of topic t, from `offset`; a test changes what it likes and begins. */
static void prepare(unsigned count, int64_t offset, int64_t until_us) {
  define(1, 1, "acl");
  struct topic *topic = topics_find(node.topics, slice_text("t"));
  for (unsigned i = 0; i < count; i++) {
    sources[i] = (struct fetcher_source){
        .topic = topic_retain(topic), .partition = (int32_t)i, .offset = offset};
  }
  fetcher = (struct fetcher){.services = &node,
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
  fetcher_begin(&fetcher, "alice", "gone");
  assert_int_equal(answers, 0);
  turn();
}

static void answer_with(PGresult *rows) {
  db_fixture_commit(session, &rows, 1);
  turn();
}

static int64_t asked_offset(void) {
  assert_int_equal(session->in_flight, 1);
  return db_fixture_number(&session->sent[0], 0, 2);
}

static void wake(int32_t partition, int64_t end_offset) {
  wake_signal(node.wake, 1, partition, end_offset);
  turn();
}

/* The follower has delivered `records`, and ends behind them. */
static void assert_delivered(int64_t records, int64_t next_offset) {
  assert_int_equal(answers, 1);
  assert_int_equal(sources[0].status, FETCHER_OK);
  assert_int_equal(fetcher.records, records);
  assert_int_equal(sources[0].next_offset, next_offset);
}

static void take_all(void) {
  fetcher_advance(&fetcher, (struct fetcher_position){.source = fetcher.source_count});
  answers = 0;
}

static void go_on(void) {
  take_all();
  fetcher_next(&fetcher);
  turn();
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

/* ---- once ---- */

static void who_does_not_wait_has_what_is_there(void **state) {
  (void)state;
  prepare(1, 5, 0);
  begin();
  assert_int_equal(asked_offset(), 5);
  answer_with(batches(0, 2, 10, 1, 20));
  assert_delivered(15, 20);
  assert_int_equal(sources[0].end_offset, 20);
}

static void who_does_not_wait_has_nothing_at_the_end(void **state) {
  (void)state;
  prepare(1, 5, 0);
  begin();
  answer_with(nothing(0, 5));
  assert_delivered(0, 5);
}

static void an_offset_that_does_not_exist_is_out_of_range(void **state) {
  (void)state;
  for (int64_t offset = 2; offset < 10; offset += 7) {
    prepare(1, offset, FETCHER_FOREVER);
    begin();
    answer_with(nothing(3, 8));
    assert_int_equal(answers, 1);
    assert_int_equal(sources[0].status, FETCHER_OUT_OF_RANGE);
    assert_int_equal(sources[0].earliest_offset, 3);
    assert_int_equal(sources[0].end_offset, 8);
    fetcher_end(&fetcher);
    answers = 0;
  }
}

static void an_offset_below_the_earliest_may_mean_that_one(void **state) {
  (void)state;
  prepare(1, 2, 0);
  fetcher.from_earliest = true;
  begin();
  answer_with(nothing(5, 8));
  assert_int_equal(asked_offset(), 5);
  answer_with(batches(5, 1, 3, 1, 8));
  assert_delivered(3, 8);
}

/* ---- waiting ---- */

static void who_waits_is_woken_by_what_comes(void **state) {
  (void)state;
  prepare(1, 0, in_ms(60000));
  begin();
  answer_with(nothing(0, 0));
  assert_int_equal(answers, 0);
  wake(1, 1); /* another partition */
  assert_int_equal(session->in_flight, 0);
  wake(0, 1);
  answer_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

static void what_comes_during_a_read_is_not_missed(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  wake(0, 1);
  answer_with(nothing(0, 0)); /* as it was before */
  assert_int_equal(asked_offset(), 0);
  answer_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

static void what_comes_while_nobody_reads_is_delivered_next(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  answer_with(batches(0, 1, 1, 1, 1));
  wake(0, 2);
  wake(0, 3);
  assert_int_equal(session->in_flight, 0);
  assert_delivered(1, 1);
  go_on();
  assert_int_equal(asked_offset(), 1);
  answer_with(batches(1, 2, 1, 1, 3));
  assert_delivered(2, 3);
}

static void what_came_between_gatherings_needs_no_wait(void **state) {
  (void)state;
  prepare(1, 0, in_ms(60000));
  begin();
  answer_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
  wake(0, 2);
  fetcher.until_us = 0;
  go_on();
  answer_with(batches(1, 1, 1, 1, 2));
  assert_delivered(1, 2);
}

static void who_never_waits_asks_again_each_time(void **state) {
  (void)state;
  prepare(1, 0, 0);
  begin();
  answer_with(nothing(0, 0));
  go_on();
  answer_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

/* Its caller still uses what the answer gives back. */
static void a_gathering_that_does_not_wait_asks_for_the_end(void **state) {
  (void)state;
  prepare(1, 0, in_ms(60000));
  begin();
  answer_with(batches(0, 1, 1, 1, 1));
  take_all();
  fetcher.until_us = 0;
  fetcher_next(&fetcher);
  assert_int_equal(answers, 0);
  turn();
  answer_with(batches(1, 1, 1, 1, 2)); /* no notification has arrived yet */
  assert_delivered(1, 2);
}

static void an_offset_beyond_the_end_may_be_waited_for(void **state) {
  (void)state;
  prepare(1, 7, in_ms(60000));
  fetcher.waits_beyond = true;
  begin();
  answer_with(nothing(0, 5));
  wake(0, 7);
  assert_int_equal(answers, 0);
  assert_int_equal(session->in_flight, 0);
  wake(0, 8);
  answer_with(batches(7, 1, 1, 1, 8));
  assert_delivered(1, 8);
}

static void a_wait_is_over_on_time_without_an_error(void **state) {
  (void)state;
  prepare(1, 0, in_ms(20));
  begin();
  answer_with(nothing(0, 0));
  run_until(answers > 0);
  assert_true(clock_monotonic_us() >= fetcher.until_us);
  assert_true(fetcher.waited_us > 0 && fetcher.waits_since_us == 0);
  assert_delivered(0, 0);
}

static void who_is_hurried_waits_no_longer(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  fetcher_stop_waiting(&fetcher); /* what is read is waited for */
  turn();
  assert_int_equal(answers, 0);
  answer_with(nothing(0, 0));
  assert_delivered(0, 0);
  fetcher_end(&fetcher);
  answers = 0;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  answer_with(nothing(0, 0));
  fetcher_stop_waiting(&fetcher);
  assert_int_equal(answers, 0);
  run_until(answers > 0);
  assert_delivered(0, 0);
}

static void from_latest_only_what_is_new_is_delivered(void **state) {
  (void)state;
  prepare(1, FETCHER_FROM_LATEST, FETCHER_FOREVER);
  begin();
  answer_with(nothing(0, 7));
  turn();
  assert_int_equal(session->in_flight, 0);
  assert_int_equal(sources[0].offset, 7);
  wake(0, 8);
  assert_int_equal(asked_offset(), 7);
  answer_with(batches(7, 1, 1, 1, 8));
  assert_delivered(1, 8);
}

/* ---- what cannot be seen ---- */

static void aborted_records_are_passed_over_once(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  answer_with(transaction("aborted", 0, 8, 8));
  assert_int_equal(asked_offset(), 4);
  answer_with(transaction("aborted", 4, 8, 8));
  assert_int_equal(sources[0].offset, 8);
  wake(0, 8); /* no news */
  assert_int_equal(session->in_flight, 0);
  assert_int_equal(answers, 0);
}

/* The end of the transaction is a record, which is announced. */
static void behind_an_open_transaction_known_records_are_no_news(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  PGresult *held = fetch_rows();
  fetch_set_bounds(held, 0, 0, 0, 4);
  answer_with(held);
  wake(0, 4);
  assert_int_equal(session->in_flight, 0);
  wake(0, 5);
  assert_int_equal(asked_offset(), 0);
  answer_with(transaction("committed", 0, 4, 4));
  assert_delivered(4, 4);
}

static void offsets_that_were_removed_are_passed_over(void **state) {
  (void)state;
  prepare(1, 3, FETCHER_FOREVER);
  begin();
  answer_with(nothing(0, 9));
  assert_int_equal(sources[0].offset, 9);
  wake(0, 9);
  assert_int_equal(session->in_flight, 0);
}

static void who_commits_ahead_is_not_sent_what_is_before(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  sources[0].offset = 5;
  answer_with(batches(0, 3, 4, 1, 12));
  assert_delivered(7, 12);
  assert_int_equal(sources[0].visible.parts[0].from_offset, 5);
}

/* ---- limits ---- */

static void what_was_not_delivered_comes_again(void **state) {
  (void)state;
  prepare(2, 0, FETCHER_FOREVER);
  begin();
  answer_with(batches(0, 1, 4, 1, 4));
  answer_with(batches(0, 1, 4, 1, 4));
  assert_delivered(8, 4);
  fetcher_advance(&fetcher, (struct fetcher_position){.source = 0, .offset = 3});
  assert_int_equal(sources[0].offset, 3);
  assert_int_equal(sources[1].offset, 0);
  answers = 0;
  fetcher_next(&fetcher);
  for (unsigned i = 0; i < 4; i++) turn(); /* the cache has it */
  assert_delivered(5, 4);
}

static void a_full_gathering_leaves_the_next_partition_alone(void **state) {
  (void)state;
  prepare(2, 0, 0);
  fetcher.max_records = 3;
  begin();
  answer_with(batches(0, 1, 4, 1, 4));
  assert_delivered(4, 4);
  assert_false(sources[1].was_read);
}

static void too_little_is_waited_for(void **state) {
  (void)state;
  prepare(2, 0, in_ms(60000));
  fetcher.min_bytes = 2000;
  begin();
  answer_with(batches(0, 1, 1, 1000, 1));
  answer_with(nothing(0, 0));
  assert_int_equal(answers, 0);
  wake(1, 1);
  answer_with(batches(0, 1, 1, 1000, 1));
  assert_delivered(2, 1);
  assert_int_equal(sources[1].visible.records, 1);
}

static void less_is_read_while_memory_is_short(void **state) {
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
    budget.promised = cases[i].promised;
    begin();
    assert_int_equal(db_fixture_number(&session->sent[0], 0, 4), cases[i].room);
    assert_int_equal(budget.promised, cases[i].promised + (size_t)cases[i].room);
    answer_with(nothing(0, 0));
    assert_int_equal(budget.promised, cases[i].promised);
    fetcher_end(&fetcher);
    answers = 0;
  }
  budget.used = budget.promised = 0;
}

/* ---- definitions ---- */

static void a_reader_who_may_not_read_any_more_is_refused(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  answer_with(nothing(0, 0));
  define(1, 2, "open"); /* a change that leaves the right */
  wake_signal_log(node.wake, 1);
  turn();
  answer_with(nothing(0, 0));
  assert_int_equal(answers, 0);
  define(1, 3, "deny_read");
  wake(0, 1);
  turn();
  assert_int_equal(session->in_flight, 0); /* what is cached is not enough for a refusal */
  assert_int_equal(db_fixture[0]->in_flight, 1);
  PGresult *rows = db_fixture_result(TOPIC_PARTITION);
  db_fixture_set_bytes(rows, 0, TOPIC_NAME, slice_text("t"));
  db_fixture_set_int8(rows, 0, TOPIC_LOG_ID, 1);
  db_fixture_set_bytes(rows, 0, TOPIC_AUTH_POLICY, slice_text("deny_read"));
  db_fixture_commit(db_fixture[0], &rows, 1);
  assert_int_equal(answers, 1);
  assert_int_equal(sources[0].status, FETCHER_DENIED);
}

static void who_may_not_read_any_more_when_it_begins_has_nothing(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  define(1, 2, "deny_read");
  begin();
  assert_int_equal(session->in_flight, 0);
  turn();
  db_fixture_refuse(db_fixture[0], 0, "XX000", "a failure", ""); /* the look comes again */
  assert_int_equal(answers, 0);
  fetcher_stop_waiting(&fetcher);
  run_until(fetcher.state == FETCHER_LOADING_TOPIC);
  turn();
  turn();
  PGresult *none = db_fixture_result(TOPIC_PARTITION);
  db_fixture_commit(db_fixture[0], &none, 1);
  assert_int_equal(answers, 1);
  assert_int_equal(sources[0].status, FETCHER_TOPIC_GONE);
}

static void a_log_that_is_gone_ends_it(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  begin();
  PGresult *gone = nothing(0, 0);
  db_fixture_set_bool(gone, 0, 0, false);
  answer_with(gone);
  assert_int_equal(answers, 1);
  assert_int_equal(sources[0].status, FETCHER_TOPIC_GONE);
  assert_null(topics_find(node.topics, slice_text("t")));
}

/* ---- PostgreSQL goes away ---- */

static void who_reads_once_is_told_that_postgresql_is_away(void **state) {
  (void)state;
  prepare(2, 0, 0);
  db_fixture_make_down(session);
  begin();
  assert_int_equal(answers, 1);
  assert_int_equal(sources[0].status, FETCHER_UNAVAILABLE);
  assert_int_equal(sources[1].status, FETCHER_UNAVAILABLE);
}

static void who_reads_for_ever_tries_again(void **state) {
  (void)state;
  prepare(1, 0, FETCHER_FOREVER);
  db_fixture_make_down(session);
  begin();
  db_fixture_make_ready(session);
  run_until(fetcher.state == FETCHER_READING);
  turn();
  answer_with(batches(0, 1, 1, 1, 1));
  assert_delivered(1, 1);
}

/* ---- all at once ---- */

/* A partition, and what a follower has had of it. */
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
  int64_t end, announced;
  int64_t first_open; /* -1: no transaction is open */
  int64_t delivered;  /* the last offset, or -1 */
  bool only_committed;
};

static int64_t stable_end(const struct model *model) {
  return model->first_open < 0 ? model->end : model->first_open;
}

/* As pgcursus_internal.fetch_batches() does it. */
static void answer_from(struct model *model) {
  if (session->in_flight == 0) return;
  int64_t offset = asked_offset(), stable = stable_end(model);
  bool committed = db_fixture_number(&session->sent[0], 0, 6) != 0;
  PGresult *rows = fetch_rows();
  unsigned most = 1 + (unsigned)noise_below(&model->noise, 4), row = 0;
  fetch_set_bounds(rows, 0, 0, stable, model->end);
  for (unsigned i = 0; i < model->count && row < most; i++) {
    if (model->rows[i].base + model->rows[i].records <= offset) continue;
    if (committed && model->rows[i].base >= stable) break;
    fetch_set_bounds(rows, (int)row, 0, stable, model->end);
    fetch_set_batch(rows, (int)row++, model->rows[i].kind, model->rows[i].state,
                    model->rows[i].base, model->rows[i].records, 1);
  }
  answer_with(rows);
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
    if (noise_below(&model->noise, 2)) return; /* by another node */
    struct log_batch *batch =
        batch_of_size(model->rows[model->count - 1].base, model->rows[model->count - 1].records, 1);
    tail_cache_insert(cache, batch, batch->base_offset);
    log_batch_release(batch);
  }
}

static bool is_to_see(const struct model *model, unsigned row) {
  const char *state = model->rows[row].state;
  if (!model->only_committed) return true;
  return model->rows[row].kind == BATCH_DATA && (state == NULL || strcmp(state, "committed") == 0);
}

/* The next offset to see behind the last that was delivered, or -1. */
static int64_t next_to_see(const struct model *model) {
  int64_t end = model->only_committed ? stable_end(model) : model->end;
  for (unsigned i = 0; i < model->count; i++) {
    int64_t last = model->rows[i].base + model->rows[i].records - 1;
    if (last <= model->delivered || !is_to_see(model, i)) continue;
    int64_t first = model->rows[i].base;
    if (first <= model->delivered) first = model->delivered + 1;
    return first < end ? first : -1;
  }
  return -1;
}

/* Checks what came record by record, and leaves some of it undelivered. */
static void deliver(struct model *model) {
  if (answers == 0) return;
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
    assert_int_equal(record.offset, next_to_see(model));
    model->delivered = record.offset;
  }
  answers = 0;
  fetcher_advance(&fetcher, rest);
  fetcher_next(&fetcher);
}

static void notifier(struct model *model) {
  model->announced = model->end;
  wake_signal(node.wake, 1, 0, model->end);
}

static void nothing_is_lost_or_repeated_however_it_comes(void **state) {
  for (uint64_t seed = 1; seed <= 300; seed++) {
    struct model model = {.noise = seed * 7919, .first_open = -1, .delivered = -1};
    model.only_committed = seed % 2 == 0;
    prepare(1, 0, FETCHER_FOREVER);
    fetcher.below_stable = fetcher.only_committed = model.only_committed;
    fetcher.max_records = 1 + (int64_t)noise_below(&model.noise, 30);
    fetcher_begin(&fetcher, "alice", "gone");
    for (unsigned step = 0; step < 200; step++) {
      switch (noise_below(&model.noise, 7)) {
        case 0:
        case 1:
          append(&model);
          break;
        case 2:
          notifier(&model);
          break;
        case 3:
          deliver(&model);
          break;
        case 4:
          answer_from(&model);
          break;
        case 5:
          if (noise_below(&model.noise, 10)) break;
          db_fixture_lose(session);
          db_fixture_make_ready(session);
          break;
        default:
          turn();
      }
    }
    if (model.first_open >= 0) end_transaction(&model, "committed");
    notifier(&model);
    for (unsigned idle = 0, i = 0; idle < 4; i++) {
      bool is_busy = session->in_flight + answers > 0 || fetcher.state != FETCHER_WAITING;
      idle = is_busy ? 0 : idle + 1;
      answer_from(&model);
      deliver(&model);
      turn();
      assert_true(i < 2 * MANY); /* it comes to rest */
    }
    assert_int_equal(next_to_see(&model), -1);
    wake(0, model.end); /* what is known is no news */
    assert_int_equal(session->in_flight, 0);
    close_all(state);
    open_all(state);
  }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)

int main(void) {
  const struct CMUnitTest tests[] = {
      TEST(who_does_not_wait_has_what_is_there),
      TEST(who_does_not_wait_has_nothing_at_the_end),
      TEST(an_offset_that_does_not_exist_is_out_of_range),
      TEST(an_offset_below_the_earliest_may_mean_that_one),
      TEST(who_waits_is_woken_by_what_comes),
      TEST(what_comes_during_a_read_is_not_missed),
      TEST(what_comes_while_nobody_reads_is_delivered_next),
      TEST(what_came_between_gatherings_needs_no_wait),
      TEST(who_never_waits_asks_again_each_time),
      TEST(a_gathering_that_does_not_wait_asks_for_the_end),
      TEST(an_offset_beyond_the_end_may_be_waited_for),
      TEST(a_wait_is_over_on_time_without_an_error),
      TEST(who_is_hurried_waits_no_longer),
      TEST(from_latest_only_what_is_new_is_delivered),
      TEST(aborted_records_are_passed_over_once),
      TEST(behind_an_open_transaction_known_records_are_no_news),
      TEST(offsets_that_were_removed_are_passed_over),
      TEST(who_commits_ahead_is_not_sent_what_is_before),
      TEST(what_was_not_delivered_comes_again),
      TEST(a_full_gathering_leaves_the_next_partition_alone),
      TEST(too_little_is_waited_for),
      TEST(less_is_read_while_memory_is_short),
      TEST(a_reader_who_may_not_read_any_more_is_refused),
      TEST(who_may_not_read_any_more_when_it_begins_has_nothing),
      TEST(a_log_that_is_gone_ends_it),
      TEST(who_reads_once_is_told_that_postgresql_is_away),
      TEST(who_reads_for_ever_tries_again),
      TEST(nothing_is_lost_or_repeated_however_it_comes),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
