/* See simulated_clock.h. These definitions replace those of the C library. */
#include "simulated_clock.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* It starts at one day, so that zero is long ago. */
static _Atomic int64_t now_us = INT64_C(86400000000);
static bool skips_sleeps;

void simulated_clock_advance(int64_t microseconds) {
  now_us += microseconds;
}

void simulated_clock_skip_sleeps(void) {
  skips_sleeps = true;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (clock != CLOCK_MONOTONIC) return (int)syscall(SYS_clock_gettime, clock, time);
  int64_t now = ++now_us;
  *time = (struct timespec){.tv_sec = now / 1000000, .tv_nsec = now % 1000000 * 1000};
  return 0;
}

static int64_t real_time_us(void) {
  struct timespec time;
  syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &time);
  return (int64_t)time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

/* A negative timeout is infinite. */
static void count_sleep(int64_t began_us, int timeout_ms) {
  int64_t slept_us = real_time_us() - began_us, timeout_us = timeout_ms * INT64_C(1000);
  now_us += timeout_ms >= 0 && slept_us > timeout_us ? timeout_us : slept_us;
}

int epoll_wait(int fd, struct epoll_event *events, int capacity, int timeout_ms) {
  int count = epoll_pwait(fd, events, capacity, 0, NULL);
  if (count != 0 || timeout_ms == 0) return count;
  if (skips_sleeps && timeout_ms > 0) {
    now_us += timeout_ms * INT64_C(1000);
    return 0;
  }
  int64_t began_us = real_time_us();
  count = epoll_pwait(fd, events, capacity, timeout_ms, NULL);
  count_sleep(began_us, timeout_ms);
  return count;
}

int poll(struct pollfd *fds, nfds_t fd_count, int timeout_ms) {
  struct timespec timeout = {.tv_sec = timeout_ms / 1000, .tv_nsec = timeout_ms % 1000 * 1000000L};
  int64_t began_us = real_time_us();
  int count = ppoll(fds, fd_count, timeout_ms < 0 ? NULL : &timeout, NULL);
  count_sleep(began_us, timeout_ms);
  return count;
}
