#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/reservation.h"
#include "unit.h"

static bool shutdown_aborts(void) {
  pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_DUMPABLE, 0);
    close(STDERR_FILENO);
    signal(SIGABRT, SIG_DFL);
    reservations_assert_returned();
    _exit(0);
  }
  int status;
  assert_int_equal(waitpid(child, &status, 0), child);
  return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}

static void a_shutdown_notices_every_kind_that_was_not_returned(void **state) {
  (void)state;
  for (enum reservation_kind kind = 0; kind < RESERVATION_KINDS; kind++) {
    size_t held = 0;
    reservation_resize(kind, &held, 5);
    reservation_resize(kind, &held, 1);
    assert_int_equal(reservation_total(kind), 1);
    assert_true(shutdown_aborts());
    reservation_return(kind, held);
  }
  assert_false(shutdown_aborts());
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_shutdown_notices_every_kind_that_was_not_returned),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
