/* Client quotas: which quota applies, and the throttle time when it is exceeded. */
#include "auth/quotas.h"

#include <ev.h>

#include "base/arena.h"
#include "unit.h"

static struct ev_loop *loop;
static struct quotas *quotas;

static int open_quotas(void **state) {
  (void)state;
  loop = ev_loop_new(EVFLAG_AUTO);
  quotas = quotas_open(loop, NULL);
  return 0;
}

static int close_quotas(void **state) {
  (void)state;
  quotas_close(quotas);
  ev_loop_destroy(loop);
  return 0;
}

static void set(const char *principal, const char *client_id, double rate) {
  quotas_set(quotas, slice_text(principal), slice_text(client_id), QUOTA_SENT, rate);
}

static int64_t sent(const char *principal, const char *client_id, size_t bytes) {
  return quotas_charge(quotas, QUOTA_SENT, slice_text(principal), slice_text(client_id), bytes);
}

static void one_second_of_burst_is_free_and_the_excess_is_throttled(void **state) {
  (void)state;
  set("ann", "", 1000);
  assert_int_equal(sent("ann", "a", 1000), 0);
  assert_in_range(sent("ann", "a", 2000), 1900, 2001);
  assert_in_range(sent("ann", "other", 1000), 2900, 3001); /* a user quota spans client IDs */
  assert_int_equal(sent("bob", "a", 1000000), 0);
  assert_int_equal(
      quotas_charge(quotas, QUOTA_FETCHED, slice_text("ann"), slice_text("a"), 1000000), 0);
}

static void the_throttle_time_is_capped(void **state) {
  (void)state;
  set("ann", "", 1);
  assert_int_equal(sent("ann", "", 1 << 30), QUOTA_MAX_THROTTLE_MS);
  assert_int_equal(sent("ann", "", 1), QUOTA_MAX_THROTTLE_MS);
}

static void the_most_specific_quota_applies(void **state) {
  (void)state;
  set("", "*", 10);
  assert_true(sent("ann", "a", 1010) > 30000 - 1);
  set("*", "", 100);
  assert_in_range(sent("eve", "a", 200), 900, 1001);
  set("ann", "b", 1000);
  assert_in_range(sent("ann", "b", 2000), 900, 1001);
}

static void the_default_quota_applies_to_each_user_separately(void **state) {
  (void)state;
  set("*", "", 1000);
  assert_true(sent("ann", "a", 3000) > 0);
  assert_int_equal(sent("bob", "a", 1000), 0);
  for (int i = 0; i < 5000; i++) { /* one-off user names */
    char name[16];
    snprintf(name, sizeof name, "n%d", i);
    assert_int_equal(sent(name, "", 0), 0);
  }
  assert_true(sent("ann", "b", 1) > 1000); /* a throttled user is not evicted */
}

static void users_of_a_default_quota_are_listed(void **state) {
  (void)state;
  struct arena arena = {0};
  struct quota_use *uses;
  set("*", "", 1000);
  assert_true(sent("ann", "a", 3000) > 0);
  assert_int_equal(quotas_list(quotas, &arena, &uses), 2);
  const struct quota_use *ann = &uses[slice_equals_text(uses[1].principal, "ann")];
  assert_true(slice_equals_text(ann->principal, "ann") && ann->client_id.length == 0);
  assert_true(ann->left[QUOTA_SENT] < -1900 && ann->rates[QUOTA_SENT] == 1000);
  assert_true(ann->rates[QUOTA_FETCHED] == 0 && ann->counted_at_us > 0);
  arena_release(&arena);
}

int main(void) {
#define TEST(function) cmocka_unit_test_setup_teardown(function, open_quotas, close_quotas)
  const struct CMUnitTest tests[] = {
      TEST(one_second_of_burst_is_free_and_the_excess_is_throttled),
      TEST(the_throttle_time_is_capped),
      TEST(the_most_specific_quota_applies),
      TEST(the_default_quota_applies_to_each_user_separately),
      TEST(users_of_a_default_quota_are_listed),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
