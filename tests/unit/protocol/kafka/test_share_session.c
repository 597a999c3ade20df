/* What a member of a share group reads over its connection. */
#include "protocol/kafka/share_session.h"
#include "unit.h"

static struct share_session_partition place_of(uint8_t topic, int32_t partition) {
  return (struct share_session_partition){{{topic}}, partition};
}

static struct share_session *begin(void) {
  struct share_session *session = NULL;
  assert_int_equal(share_session_advance(&session, slice_text("g"), slice_text("m"), 0),
                   KAFKA_NONE);
  return session;
}

static void places_are_added_once_and_removed(void **state) {
  (void)state;
  struct share_session *session = begin();
  struct share_session_partition first[] = {place_of(2, 1), place_of(1, 7), place_of(2, 1),
                                            place_of(2, 0)};
  assert_int_equal(share_session_change(session, first, 4, NULL, 0), KAFKA_NONE);
  struct share_session_partition more[] = {place_of(1, 7), place_of(3, 0), place_of(1, 0)};
  struct share_session_partition gone[] = {place_of(9, 9), place_of(3, 0), place_of(2, 0)};
  assert_int_equal(share_session_change(session, more, 3, gone, 3), KAFKA_NONE);
  const struct share_session_partition left[] = {place_of(1, 0), place_of(1, 7), place_of(2, 1)};
  assert_int_equal(session->place_count, 3);
  assert_memory_equal(session->places, left, sizeof left);
  share_session_free(session);
}

static void a_session_has_only_so_many_places(void **state) {
  (void)state;
  struct share_session *session = begin();
  struct share_session_partition *places = calloc(SHARE_SESSION_MAX_PARTITIONS + 1, sizeof *places);
  for (int32_t i = 0; i <= (int32_t)SHARE_SESSION_MAX_PARTITIONS; i++) places[i].partition = i;
  assert_int_equal(share_session_change(session, places, SHARE_SESSION_MAX_PARTITIONS + 1, NULL, 0),
                   KAFKA_SHARE_SESSION_LIMIT_REACHED);
  assert_int_equal(session->place_count, 0);
  assert_int_equal(share_session_change(session, places, SHARE_SESSION_MAX_PARTITIONS, NULL, 0),
                   KAFKA_NONE);
  assert_int_equal(
      share_session_change(session, &places[SHARE_SESSION_MAX_PARTITIONS], 1, places, 1),
      KAFKA_NONE);
  free(places);
  share_session_free(session);
}

static void epochs_begin_anew_after_the_greatest(void **state) {
  (void)state;
  struct share_session *session = begin();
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
      cmocka_unit_test(places_are_added_once_and_removed),
      cmocka_unit_test(a_session_has_only_so_many_places),
      cmocka_unit_test(epochs_begin_anew_after_the_greatest),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
