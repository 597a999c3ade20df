/* Share sessions (KIP-932): the partition set and the epoch. */
#include <stdlib.h>

#include "protocol/kafka/share_session.h"
#include "unit.h"

static struct share_session_partition partition_of(uint8_t topic, int32_t partition) {
  return (struct share_session_partition){.topic_id = {{topic}}, .partition = partition};
}

static struct share_session *open_session(void) {
  struct share_session *session = NULL;
  assert_int_equal(share_session_advance(&session, slice_text("g"), slice_text("m"), 0),
                   KAFKA_NONE);
  return session;
}

static void partitions_are_deduplicated_and_removed(void **state) {
  (void)state;
  struct share_session *session = open_session();
  struct share_session_partition first[] = {partition_of(2, 1), partition_of(1, 7),
                                            partition_of(2, 1), partition_of(2, 0)};
  assert_int_equal(share_session_change(session, first, 4, NULL, 0), KAFKA_NONE);
  struct share_session_partition more[] = {partition_of(1, 7), partition_of(3, 0),
                                           partition_of(1, 0)};
  struct share_session_partition removed[] = {partition_of(9, 9), partition_of(3, 0),
                                              partition_of(2, 0)};
  assert_int_equal(share_session_change(session, more, 3, removed, 3), KAFKA_NONE);
  const struct share_session_partition left[] = {partition_of(1, 0), partition_of(1, 7),
                                                 partition_of(2, 1)};
  assert_int_equal(session->partition_count, 3);
  assert_memory_equal(session->partitions, left, sizeof left);
  share_session_free(session);
}

static void a_session_enforces_its_partition_limit(void **state) {
  (void)state;
  struct share_session *session = open_session();
  struct share_session_partition *partitions =
      calloc(SHARE_SESSION_MAX_PARTITIONS + 1, sizeof *partitions);
  for (int32_t i = 0; i <= (int32_t)SHARE_SESSION_MAX_PARTITIONS; i++) partitions[i].partition = i;
  assert_int_equal(
      share_session_change(session, partitions, SHARE_SESSION_MAX_PARTITIONS + 1, NULL, 0),
      KAFKA_SHARE_SESSION_LIMIT_REACHED);
  assert_int_equal(session->partition_count, 0);
  assert_int_equal(share_session_change(session, partitions, SHARE_SESSION_MAX_PARTITIONS, NULL, 0),
                   KAFKA_NONE);
  assert_int_equal(
      share_session_change(session, &partitions[SHARE_SESSION_MAX_PARTITIONS], 1, partitions, 1),
      KAFKA_NONE);
  free(partitions);
  share_session_free(session);
}

static void the_epoch_wraps_to_one_after_int32_max(void **state) {
  (void)state;
  struct share_session *session = open_session();
  session->next_epoch = INT32_MAX;
  const struct slice group = slice_text("g"), member = slice_text("m");
  assert_int_equal(share_session_advance(&session, group, member, INT32_MAX), KAFKA_NONE);
  assert_int_equal(share_session_advance(&session, group, member, 1), KAFKA_NONE);
  assert_int_equal(share_session_advance(&session, group, slice_text("other"), 2),
                   KAFKA_SHARE_SESSION_NOT_FOUND);
  share_session_free(session);
}

/* The model has the attempt of each offset, or 0. */
static void a_session_tracks_exactly_the_latest_delivery_of_each_offset(void **state) {
  (void)state;
  enum { PARTITIONS = 3, OFFSETS = 40 };
  struct share_session *session = open_session();
  int32_t model[PARTITIONS][OFFSETS] = {0};
  unsigned seed = 1;
  for (int round = 0; round < 2000; round++) {
    struct share_delivery changes[PARTITIONS * OFFSETS];
    size_t count = 0;
    for (int32_t p = PARTITIONS - 1; p >= 0; p--) {
      for (int first = rand_r(&seed) % 60, last; first < OFFSETS;
           first = last + 1 + rand_r(&seed) % 9) {
        last = first + rand_r(&seed) % (OFFSETS - first);
        int32_t attempt = rand_r(&seed) % 3;
        changes[count++] = (struct share_delivery){7, p, attempt, first, last};
        for (int offset = first; offset <= last; offset++) model[p][offset] = attempt;
      }
    }
    share_session_track(session, changes, count);
    int32_t tracked[PARTITIONS][OFFSETS] = {0};
    for (size_t i = 0; i < session->delivery_count; i++) {
      const struct share_delivery *each = &session->deliveries[i];
      assert_true(each->attempt > 0 && each->first_offset <= each->last_offset);
      for (int64_t offset = each->first_offset; offset <= each->last_offset; offset++)
        tracked[each->partition][offset] += each->attempt;
    }
    assert_memory_equal(tracked, model, sizeof model);
  }
  share_session_free(session);
}

static void the_deliveries_of_a_session_are_bounded(void **state) {
  (void)state;
  struct share_session *session = open_session();
  static struct share_delivery changes[SHARE_SESSION_MAX_DELIVERIES + 1];
  for (int64_t i = 0; i <= (int64_t)SHARE_SESSION_MAX_DELIVERIES; i++)
    changes[i] = (struct share_delivery){7, 0, 1, i, i};
  share_session_track(session, changes, SHARE_SESSION_MAX_DELIVERIES + 1);
  share_session_track(session, &(struct share_delivery){7, 1, 1, 0, 0}, 1);
  assert_int_equal(session->delivery_count, 1);
  share_session_free(session);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(partitions_are_deduplicated_and_removed),
      cmocka_unit_test(a_session_enforces_its_partition_limit),
      cmocka_unit_test(the_epoch_wraps_to_one_after_int32_max),
      cmocka_unit_test(a_session_tracks_exactly_the_latest_delivery_of_each_offset),
      cmocka_unit_test(the_deliveries_of_a_session_are_bounded),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
