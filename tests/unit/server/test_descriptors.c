/* The open file limit: raising it at startup, and the share available to clients. */
#include "descriptors.h"

#include <sys/resource.h>

#include "unit.h"

static void set_soft_limit(rlim_t soft) {
  struct rlimit limit;
  getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = soft;
  assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static void the_soft_limit_is_raised_to_the_hard_limit(void **state) {
  (void)state;
  set_soft_limit(100);
  descriptors_raise_limit();
  struct rlimit limit;
  getrlimit(RLIMIT_NOFILE, &limit);
  assert_true(limit.rlim_cur == limit.rlim_max);
}

static void clients_get_the_unreserved_descriptors_but_never_none(void **state) {
  (void)state;
  set_soft_limit(300);
  assert_int_equal(descriptors_for_clients(100, 50), 200);
  assert_int_equal(descriptors_for_clients(100, 1000), 200);
  assert_int_equal(descriptors_for_clients(400, 1000), 150);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_soft_limit_is_raised_to_the_hard_limit),
      cmocka_unit_test(clients_get_the_unreserved_descriptors_but_never_none),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
