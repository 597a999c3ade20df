/* A library for LD_PRELOAD that shifts PostgreSQL's clock by the microseconds in the file
 * SERVER_CLOCK_FILE. PostgreSQL also reads the time in signal handlers, where libfaketime is not
 * safe. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *shift_us;

__attribute__((constructor)) static void map_shift(void) {
  int fd = open(getenv("SERVER_CLOCK_FILE"), O_RDONLY);
  shift_us = mmap(NULL, sizeof *shift_us, PROT_READ, MAP_SHARED, fd, 0);
  if (shift_us == MAP_FAILED) abort();
  close(fd);
}

static int64_t now_us(void) {
  struct timespec real;
  clock_gettime(CLOCK_REALTIME, &real);
  return real.tv_sec * 1000000 + real.tv_nsec / 1000 + (shift_us ? *shift_us : 0);
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  (void)zone;
  int64_t us = now_us();
  *now = (struct timeval){.tv_sec = us / 1000000, .tv_usec = us % 1000000};
  return 0;
}

/* pg_ctl compares this with the server's start time. */
time_t time(time_t *result) {
  time_t now = now_us() / 1000000;
  if (result) *result = now;
  return now;
}

/* PostgreSQL keeps a timer that it expects to expire in time for the next timeout. The kernel's
 * timers do not follow the shift, so after a step back and forward, that can be hours away. An
 * early signal only makes PostgreSQL set the timer again. */
int setitimer(int which, const struct itimerval *restrict timer, struct itimerval *restrict old) {
  struct itimerval limited = *timer;
  if (limited.it_value.tv_sec > 60) limited.it_value.tv_sec = 60;
  return (int)syscall(SYS_setitimer, which, &limited, old);
}
