/* Exponential backoff with jitter and an overall deadline. */
#ifndef PGCURSUS_CLI_RETRY_H
#define PGCURSUS_CLI_RETRY_H

#include <stdint.h>

/* Zero-initialized until the first failure. Times are monotonic microseconds. */
struct retry {
  int64_t give_up_at, pause_us;
};

/* Records a failure. Returns the time of the next attempt, or 0 after `limit_ms` without a
 * success. */
int64_t retry_after(struct retry *retry, int64_t limit_ms, int64_t now);

#endif
