/* Which logins may be verified ahead of the login queue. */
#include "auth/login_throttle.h"
#include "unit.h"

#define NOW_US 1000000000LL

/* Chosen values instead of keyed hashes, which could collide. */
static struct login_origin origin(uint64_t address, uint64_t principal) {
  return (struct login_origin){address, principal, address * 100 + principal};
}

static void failures_throttle_their_address_and_their_principal(void **state) {
  (void)state;
  struct login_throttle *throttle = login_throttle_create();
  for (uint64_t i = 0; i < LOGIN_THROTTLE_BURST; i++) {
    assert_true(login_throttle_allows(throttle, origin(1, 1), NOW_US));
    login_throttle_record_failure(throttle, origin(1, 10 + i), NOW_US);
    login_throttle_record_failure(throttle, origin(10 + i, 1), NOW_US);
  }
  assert_false(login_throttle_allows(throttle, origin(1, 2), NOW_US));
  assert_false(login_throttle_allows(throttle, origin(2, 1), NOW_US));
  assert_true(login_throttle_allows(throttle, origin(2, 2), NOW_US));
  login_throttle_free(throttle);
}

static void one_failure_is_forgotten_per_interval(void **state) {
  (void)state;
  struct login_throttle *throttle = login_throttle_create();
  const int64_t later_us = NOW_US + LOGIN_THROTTLE_INTERVAL_US;
  for (int i = 0; i < 1000; i++) login_throttle_record_failure(throttle, origin(1, 1), NOW_US);
  assert_false(login_throttle_allows(throttle, origin(1, 1), later_us - 1));
  assert_true(login_throttle_allows(throttle, origin(1, 1), later_us));
  login_throttle_record_failure(throttle, origin(1, 1), later_us);
  assert_false(login_throttle_allows(throttle, origin(1, 1), later_us));
  login_throttle_free(throttle);
}

static void a_known_pair_is_throttled_only_by_its_own_failures(void **state) {
  (void)state;
  struct login_throttle *throttle = login_throttle_create();
  login_throttle_record_success(throttle, origin(1, 1));
  for (int i = 0; i < LOGIN_THROTTLE_BURST; i++) {
    login_throttle_record_failure(throttle, origin(1, 2), NOW_US);
    login_throttle_record_failure(throttle, origin(2, 1), NOW_US);
  }
  for (int i = 0; i < LOGIN_THROTTLE_BURST; i++) {
    assert_true(login_throttle_allows(throttle, origin(1, 1), NOW_US));
    login_throttle_record_failure(throttle, origin(1, 1), NOW_US);
  }
  login_throttle_record_success(throttle, origin(1, 1));
  assert_false(login_throttle_allows(throttle, origin(1, 1), NOW_US));
  login_throttle_free(throttle);
}

static bool share_failures(const char *first, const char *second) {
  struct login_throttle *throttle = login_throttle_create();
  struct login_origin one = login_throttle_origin(throttle, slice_text(first), slice_text("a"));
  struct login_origin other = login_throttle_origin(throttle, slice_text(second), slice_text("a"));
  login_throttle_free(throttle);
  return one.address == other.address;
}

static void the_addresses_of_an_ipv6_network_share_their_failures(void **state) {
  (void)state;
  assert_true(share_failures("2001:db8:0:1::1", "2001:db8:0:1:ffff::2"));
  assert_true(share_failures("fe80::1%eth0", "fe80::2%eth0"));
  assert_false(share_failures("2001:db8:0:1::1", "2001:db8:0:2::1"));
  assert_false(share_failures("10.0.0.1", "10.0.0.2"));
  assert_false(share_failures("::ffff:10.0.0.1", "::ffff:10.0.0.2"));
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(failures_throttle_their_address_and_their_principal),
      cmocka_unit_test(one_failure_is_forgotten_per_interval),
      cmocka_unit_test(a_known_pair_is_throttled_only_by_its_own_failures),
      cmocka_unit_test(the_addresses_of_an_ipv6_network_share_their_failures),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
