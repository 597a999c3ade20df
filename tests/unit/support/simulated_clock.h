/* The monotonic clock of every unit test, for the code under test and for libev.
 *
 * It advances while the thread sleeps in epoll_wait() or poll(), by at most the timeout of that
 * call, and by one microsecond each time it is read. Computing takes no time and neither does a
 * stalled machine, so a test cannot be late for a timer. The wall clock is the real one. */
#ifndef PGCURSUS_TESTS_SIMULATED_CLOCK_H
#define PGCURSUS_TESTS_SIMULATED_CLOCK_H

#include <stdint.h>

void simulated_clock_advance(int64_t microseconds);

/* From now on an event loop without pending events jumps to its next timer instead of sleeping.
 * This is only for programs that never wait for another thread or for the network. */
void simulated_clock_skip_sleeps(void);

#endif
