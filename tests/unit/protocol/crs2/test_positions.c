/* The consumer positions that a connection caches. */
#include <stdio.h>

#include "protocol/crs2/positions.h"
#include "unit.h"

static struct position_key key_of(const char *group, const char *member, int64_t log_id,
                                  int64_t generation, int32_t partition) {
  return (struct position_key){.group = slice_text(group),
                               .member = slice_text(member),
                               .log_id = log_id,
                               .generation = generation,
                               .partition = partition};
}

static void positions_with_different_keys_are_separate(void **state) {
  (void)state;
  struct positions positions = {0};
  int32_t epoch = -1;
  const struct position_key key = key_of("g", "m", 7, 1, 0);
  assert_int_equal(positions_find(&positions, &key, &epoch), -1);
  positions_put(&positions, &key, 7, 4);
  assert_int_equal(positions_find(&positions, &key, &epoch), 7);
  assert_int_equal(epoch, 4);
  const struct position_key others[] = {
      key_of("h", "m", 7, 1, 0), key_of("g", "n", 7, 1, 0), key_of("g", "m", 8, 1, 0),
      key_of("g", "m", 7, 2, 0), key_of("g", "m", 7, 1, 1), key_of("g", "m", 7, -1, 0),
      key_of("gm", "", 7, 1, 0), key_of("", "gm", 7, 1, 0),
  };
  for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
    assert_int_equal(positions_find(&positions, &others[i], &epoch), -1);
  }
  positions_put(&positions, &key, 3, 4);
  assert_int_equal(positions_find(&positions, &key, &epoch), 3);
  positions_release(&positions);
}

static void the_least_recently_updated_position_is_evicted(void **state) {
  (void)state;
  struct positions positions = {0};
  int32_t epoch = -1;
  const struct position_key first = key_of("g", "m", 7, 1, 0), second = key_of("g", "m", 7, 1, 1);
  positions_put(&positions, &first, 1, 4);
  positions_put(&positions, &second, 2, 4);
  for (int32_t i = 2; i < 2048; i++) {
    const struct position_key key = key_of("g", "m", 7, 1, i);
    positions_put(&positions, &key, i, 4);
  }
  positions_put(&positions, &first, 9, 4);
  const struct position_key one_more = key_of("g", "m", 7, 1, 2048);
  positions_put(&positions, &one_more, 5, 4);
  assert_int_equal(positions_find(&positions, &first, &epoch), 9);
  assert_int_equal(positions_find(&positions, &one_more, &epoch), 5);
  assert_int_equal(positions_find(&positions, &second, &epoch), -1);
  positions_release(&positions);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(positions_with_different_keys_are_separate),
      cmocka_unit_test(the_least_recently_updated_position_is_evicted),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
