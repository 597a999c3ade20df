/* Which failures are retried, and exponential backoff with jitter and an overall deadline. */
#ifndef PGCURSUS_CLI_RETRY_H
#define PGCURSUS_CLI_RETRY_H

#include <stdint.h>

#include "pgcursus.h"

/* Whether a request that failed with `result` can succeed later: the connection has failed, or the
 * broker has marked its error as retriable. Any other failure must end the command. */
bool retry_can_succeed(const struct pgcursus *client, enum pgcursus_result result);

/* Zero-initialized until the first failure. Times are monotonic microseconds. */
struct retry {
  int64_t give_up_at, pause_us;
};

/* Records a failure. Returns the time of the next attempt, or 0 after `limit_ms` without a
 * success. */
int64_t retry_after(struct retry *retry, int64_t limit_ms, int64_t now);

#endif
