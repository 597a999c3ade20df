/* Share sessions (KIP-932): the partition set and the epoch. */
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

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(partitions_are_deduplicated_and_removed),
      cmocka_unit_test(a_session_enforces_its_partition_limit),
      cmocka_unit_test(the_epoch_wraps_to_one_after_int32_max),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
