#include "base/reservation.h"
#include "unit.h"

static void a_shutdown_notices_every_kind_that_was_not_returned(void **state) {
  (void)state;
  for (enum reservation_kind kind = 0; kind < RESERVATION_KINDS; kind++) {
    size_t held = 0;
    reservation_resize(kind, &held, 5);
    reservation_resize(kind, &held, 1);
    assert_int_equal(reservation_total(kind), 1);
    assert_false(reservations_check_returned());
    reservation_return(kind, held);
  }
  assert_true(reservations_check_returned());
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_shutdown_notices_every_kind_that_was_not_returned),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
