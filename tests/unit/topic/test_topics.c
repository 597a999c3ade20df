/* The topic cache: validity, invalidation, loading and access policy. */
#include "topic/topics.h"

#include <ev.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "simulated_clock.h"
#include "unit.h"

struct loading {
  struct topic_load load; /* first */
  unsigned completions;
  enum control_status status;
  int64_t revision; /* -1: no topic */
};

static struct control *control;
static struct topics *topics;

static int open_topics(void **state) {
  (void)state;
  db_fixture_begin();
  control = control_open(&(struct control_options){.database = &database, .connections = {2}});
  topics = topics_create(&(struct topics_options){.loop = loop, .control = control});
  db_fixture_connect();
  return 0;
}

static int close_topics(void **state) {
  (void)state;
  control_close(control);
  topics_free(topics);
  topics_free(NULL);
  db_fixture_end();
  return 0;
}

static struct topic *make(const char *name, int64_t log_id, int64_t revision) {
  struct topic *topic = memory_allocate_zeroed(1, sizeof *topic);
  topic->references = 1;
  topic->name = memory_copy_text(name);
  topic->log_id = log_id;
  topic->revision = revision;
  topic->partition_count = 3;
  return topic;
}

static void put(const char *name, int64_t log_id, int64_t revision) {
  struct topic *topic = make(name, log_id, revision);
  topics_put(topics, topic);
  topic_release(topic);
}

/* Returns the cached revision, or -1. */
static int64_t cached_revision(const char *name) {
  struct topic *topic = topics_find(topics, slice_text(name));
  return topic ? topic->revision : -1;
}

/* ---- validity ---- */

static void definitions_are_cached_while_listening(void **state) {
  (void)state;
  topics_set_listening(topics, true);
  assert_int_equal(cached_revision("t"), -1);
  assert_int_equal(cached_revision(""), -1);
  put("t", 1, 5);
  put("u", 2, 6);
  assert_int_equal(cached_revision("t"), 5);
  assert_int_equal(cached_revision("u"), 6);
  assert_int_equal(cached_revision("tt"), -1);
}

static void without_listening_a_definition_is_trusted_for_a_second(void **state) {
  (void)state;
  put("t", 1, 5);
  assert_int_equal(cached_revision("t"), 5);
  simulated_clock_advance(1050000);
  assert_int_equal(cached_revision("t"), -1);
  put("t", 1, 5);
  assert_int_equal(cached_revision("t"), 5);
}

static void a_change_of_listening_state_clears_the_cache(void **state) {
  (void)state;
  for (unsigned i = 0; i < 4; i++) {
    put("t", 1, 5);
    topics_set_listening(topics, i % 2 == 0);
    assert_int_equal(cached_revision("t"), -1);
  }
}

static void a_notification_invalidates_the_definition(void **state) {
  (void)state;
  topics_set_listening(topics, true);
  put("t", 1, 5);
  put("u", 2, 6);
  for (unsigned i = 0; i < 2; i++) assert_int_equal(topics_forget(topics, slice_text("t")), 1);
  assert_int_equal(topics_forget(topics, slice_text("unknown")), 0);
  assert_int_equal(topics_forget(topics, slice_text("")), 0);
  assert_int_equal(cached_revision("t"), -1);
  assert_int_equal(cached_revision("u"), 6);
  topics_forget_all(topics);
  assert_int_equal(cached_revision("u"), -1);
}

static void an_older_definition_does_not_replace_a_newer_one(void **state) {
  (void)state;
  topics_set_listening(topics, true);
  put("t", 1, 5);
  put("t", 1, 4);
  assert_int_equal(cached_revision("t"), 5);
  put("t", 1, 6);
  assert_int_equal(cached_revision("t"), 6);
  put("t", 2, 1); /* recreated with a new log */
  assert_int_equal(cached_revision("t"), 1);
}

static void a_retained_definition_outlives_the_cache(void **state) {
  (void)state;
  put("t", 1, 5);
  struct topic *topic = topic_retain(topics_find(topics, slice_text("t")));
  topics_forget_all(topics);
  assert_string_equal(topic->name, "t");
  topic_release(topic);
  topic_release(NULL);
}

/* ---- round-robin partitioning ---- */

static void round_robin_continues_after_a_topic_change(void **state) {
  (void)state;
  put("t", 1, 5);
  struct topic *topic = topic_retain(topics_find(topics, slice_text("t")));
  for (int32_t i = 0; i < 4; i++) assert_int_equal(topics_next_partition(topics, topic), i % 3);
  topics_forget(topics, slice_text("t"));
  put("t", 1, 6);
  assert_int_equal(topics_next_partition(topics, topic), 1);
  topic_release(topic);
}

static void round_robin_works_for_an_uncached_topic(void **state) {
  (void)state;
  struct topic *topic = make("t", 1, 5);
  for (int32_t i = 0; i < 4; i++) assert_int_equal(topics_next_partition(topics, topic), i % 3);
  assert_int_equal(cached_revision("t"), -1);
  topic_release(topic);
}

/* ---- loading ---- */

static void on_loaded(struct topic_load *load, enum control_status status, struct topic *topic,
                      const char *reason) {
  struct loading *loading = (struct loading *)load;
  assert_non_null(reason);
  loading->completions++;
  loading->status = status;
  loading->revision = topic ? topic->revision : -1;
}

static void submit_load(struct loading *loading, int64_t time_us) {
  *loading = (struct loading){0};
  loading->load.on_done = on_loaded;
  loading->load.deadline_us = clock_monotonic_us() + time_us;
  topics_load(topics, &loading->load, slice_text("t"));
  assert_int_equal(loading->completions, 0);
}

static void send_queries(void) {
  run_iteration(); /* one iteration to submit the query, one to send it */
  run_iteration();
}

static void load(struct loading *loading) {
  submit_load(loading, 60000000);
  send_queries();
}

static PGresult *definition(int64_t revision) {
  PGresult *rows = db_fixture_result(TOPIC_PARTITION + 1);
  db_fixture_set_int8(rows, 0, TOPIC_PARTITION, 1); /* the position of the name in the query */
  db_fixture_set_bytes(rows, 0, TOPIC_NAME, slice_text("t"));
  db_fixture_set_int8(rows, 0, TOPIC_LOG_ID, 9);
  db_fixture_set_int4(rows, 0, TOPIC_PARTITION_COUNT, 4);
  db_fixture_set_bool(rows, 0, TOPIC_IDEMPOTENT, true);
  db_fixture_set_bytes(rows, 0, TOPIC_PARTITIONER, slice_text("hash_key"));
  db_fixture_set_bytes(rows, 0, TOPIC_AUTH_POLICY, slice_text("acl"));
  db_fixture_set_bytes(rows, 0, TOPIC_READ_ACL, slice_text("alice,bob"));
  db_fixture_set_int8(rows, 0, TOPIC_RETENTION_BYTES, 77);
  db_fixture_set_int8(rows, 0, TOPIC_REVISION, revision);
  db_fixture_set_int8(rows, 0, TOPIC_LIFECYCLE_EPOCH, 2);
  return rows;
}

static void respond(unsigned connection, PGresult *rows) {
  db_fixture_commit(db_fixture[connection], &rows, 1);
}

static void a_definition_that_was_read_is_cached(void **state) {
  (void)state;
  struct loading loading;
  load(&loading);
  struct cursor names;
  assert_int_equal(db_array_open(&names, db_fixture_bytes(&db_fixture[0]->sent[0], 0, 0)), 1);
  assert_slice_text(db_array_next(&names), "t");
  respond(0, definition(3));
  assert_int_equal(loading.completions, 1);
  assert_int_equal(loading.status, CONTROL_OK);
  assert_int_equal(loading.revision, 3);
  struct topic *topic = topics_find(topics, slice_text("t"));
  assert_non_null(topic);
  assert_int_equal(topic->log_id, 9);
  assert_int_equal(topic->partition_count, 4);
  assert_true(topic->idempotent);
  assert_true(topic->partitions_by_key);
  assert_false(topic->aggregate_replay);
  assert_int_equal(topic->min_in_sync_replicas, 0);
  assert_int_equal(topic->retention_bytes, 77);
  assert_int_equal(topic->lifecycle_epoch, 2);
  assert_string_equal(topic->read_acl, "alice,bob");
  assert_string_equal(topic->write_acl, "");
}

static void a_load_that_raced_with_a_change_is_not_cached(void **state) {
  (void)state;
  struct loading loading;
  topics_set_listening(topics, true);
  load(&loading);
  topics_forget(topics, slice_text("t"));
  respond(0, definition(3));
  assert_int_equal(loading.revision, 3); /* still usable: the append checks it */
  assert_int_equal(cached_revision("t"), -1);
  load(&loading);
  topics_set_listening(topics, false);
  respond(0, definition(3));
  assert_int_equal(cached_revision("t"), -1);
  load(&loading);
  respond(0, definition(4));
  assert_int_equal(cached_revision("t"), 4);
}

static void concurrent_loads_share_a_query(void **state) {
  (void)state;
  struct loading many[100], later[2];
  for (unsigned i = 0; i < 100; i++) submit_load(&many[i], 60000000);
  send_queries();
  assert_int_equal(db_fixture[0]->batches, 1);
  for (unsigned i = 0; i < 2; i++) load(&later[i]); /* the query in flight may be stale */
  assert_int_equal(db_fixture[0]->batches + db_fixture[1]->batches, 1);
  respond(0, definition(3));
  for (unsigned i = 0; i < 100; i++) assert_int_equal(many[i].revision, 3);
  assert_int_equal(later[0].completions, 0);
  send_queries();
  respond(0, definition(4));
  for (unsigned i = 0; i < 2; i++) assert_int_equal(later[i].revision, 4);
  assert_int_equal(db_fixture[0]->batches + db_fixture[1]->batches, 2);
}

static void different_names_share_a_query(void **state) {
  (void)state;
  struct loading missing = {.load = {.on_done = on_loaded, .deadline_us = INT64_MAX}}, found;
  topics_load(topics, &missing.load, slice_text("missing"));
  load(&found);
  assert_int_equal(db_fixture[0]->batches + db_fixture[1]->batches, 1);
  PGresult *rows = definition(3);
  db_fixture_set_int8(rows, 0, TOPIC_PARTITION, 2);
  respond(0, rows);
  assert_int_equal(missing.revision, -1);
  assert_int_equal(found.revision, 3);
}

static void each_load_of_a_shared_query_has_its_own_deadline(void **state) {
  (void)state;
  struct loading hasty, patient;
  db_fixture_lose(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  submit_load(&patient, 60000000);
  submit_load(&hasty, 0);
  run_until(hasty.completions);
  assert_int_equal(hasty.status, CONTROL_TIMED_OUT);
  assert_int_equal(patient.completions, 0);
  send_queries();
  db_fixture_make_ready(db_fixture[0]);
  respond(0, definition(3));
  assert_int_equal(patient.revision, 3);
}

static void an_unavailable_database_fails_all_pending_loads(void **state) {
  (void)state;
  struct loading first, second;
  load(&first);
  load(&second);
  db_fixture_fail(db_fixture[0], 0, "57P03", "it starts", "");
  assert_int_equal(first.status, CONTROL_UNAVAILABLE);
  assert_int_equal(second.completions, 1);
  assert_int_equal(second.status, CONTROL_UNAVAILABLE);
}

static void closing_completes_pending_loads(void **state) {
  struct loading loading;
  submit_load(&loading, 60000000);
  close_topics(state);
  assert_int_equal(loading.completions, 1);
  assert_int_equal(loading.status, CONTROL_UNAVAILABLE);
  open_topics(state);
}

static void a_deleted_topic_leaves_the_cache(void **state) {
  (void)state;
  struct loading loading;
  put("t", 1, 5);
  load(&loading);
  respond(0, db_fixture_result(TOPIC_PARTITION));
  assert_int_equal(loading.status, CONTROL_OK);
  assert_int_equal(loading.revision, -1);
  assert_int_equal(cached_revision("t"), -1);
}

static void a_failed_load_changes_nothing(void **state) {
  (void)state;
  struct loading loading;
  put("t", 1, 5);
  load(&loading);
  db_fixture_fail(db_fixture[0], 0, "57P03", "it starts", "");
  assert_int_equal(loading.completions, 1);
  assert_int_equal(loading.status, CONTROL_UNAVAILABLE);
  assert_int_equal(cached_revision("t"), 5);
}

/* ---- policy ---- */

struct policy_case {
  const char *policy, *acl, *principal;
  bool reads, writes;
};

static void the_policy_controls_read_and_write_access(void **state) {
  (void)state;
  static const struct policy_case cases[] = {
      {"open", "", NULL, true, true},
      {"open", "alice", "bob", true, true}, /* ACLs apply only to the acl policy */
      {"deny_write", "", NULL, true, false},
      {"deny_write", "*", "alice", true, false},
      {"deny_read", "", NULL, false, true},
      {"deny_read", "*", "alice", false, true},
      {"acl", "", NULL, false, false},
      {"acl", "*", NULL, false, false}, /* * excludes anonymous clients */
      {"acl", "", "alice", false, false},
      {"acl", "*", "alice", true, true},
      {"acl", "alice", "alice", true, true},
      {"acl", "bob,alice", "alice", true, true},
      {"acl", "alice,bob", "alice", true, true},
      {"acl", "bob,*", "alice", true, true},
      {"acl", "Alice", "alice", false, false},
      {"acl", "alic", "alice", false, false},
      {"acl", "alicex", "alice", false, false},
      {"acl", "bob,alicex,al", "alice", false, false},
      {"acl", "**", "alice", false, false},
      {"", "", "alice", false, false}, /* an unknown policy denies access */
  };
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    const struct policy_case *c = &cases[i];
    CHECK(c->acl,
          topic_policy_allows(c->policy, c->acl, TOPIC_READ_ACCESS, c->principal) == c->reads);
    CHECK(c->acl,
          topic_policy_allows(c->policy, c->acl, TOPIC_WRITE_ACCESS, c->principal) == c->writes);
  }
}

static void reads_and_writes_have_separate_acls(void **state) {
  (void)state;
  struct topic *topic = make("t", 1, 1);
  topic->auth_policy = memory_copy_text("acl");
  topic->read_acl = memory_copy_text("reader");
  topic->write_acl = memory_copy_text("writer");
  assert_true(topic_allows(topic, TOPIC_READ_ACCESS, "reader"));
  assert_false(topic_allows(topic, TOPIC_WRITE_ACCESS, "reader"));
  assert_false(topic_allows(topic, TOPIC_READ_ACCESS, "writer"));
  assert_true(topic_allows(topic, TOPIC_WRITE_ACCESS, "writer"));
  topic_release(topic);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_topics, close_topics)

int main(void) {
  simulated_clock_skip_sleeps();
  report_set_level(REPORT_ERROR + 1);
  const struct CMUnitTest tests[] = {
      TEST(definitions_are_cached_while_listening),
      TEST(without_listening_a_definition_is_trusted_for_a_second),
      TEST(a_change_of_listening_state_clears_the_cache),
      TEST(a_notification_invalidates_the_definition),
      TEST(an_older_definition_does_not_replace_a_newer_one),
      TEST(a_retained_definition_outlives_the_cache),
      TEST(round_robin_continues_after_a_topic_change),
      TEST(round_robin_works_for_an_uncached_topic),
      TEST(a_definition_that_was_read_is_cached),
      TEST(a_load_that_raced_with_a_change_is_not_cached),
      TEST(concurrent_loads_share_a_query),
      TEST(different_names_share_a_query),
      TEST(each_load_of_a_shared_query_has_its_own_deadline),
      TEST(an_unavailable_database_fails_all_pending_loads),
      TEST(closing_completes_pending_loads),
      TEST(a_deleted_topic_leaves_the_cache),
      TEST(a_failed_load_changes_nothing),
      TEST(the_policy_controls_read_and_write_access),
      TEST(reads_and_writes_have_separate_acls),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
