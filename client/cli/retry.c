/* See retry.h. */
#include "retry.h"

#define FIRST_PAUSE_US 100000
#define LONGEST_PAUSE_US 2000000

bool retry_can_succeed(const struct pgcursus *client, enum pgcursus_result result) {
  if (result == PGCURSUS_REJECTED) return pgcursus_last_error(client)->retryable;
  return result == PGCURSUS_BROKEN || result == PGCURSUS_TIMEOUT;
}

int64_t retry_after(struct retry *retry, int64_t limit_ms, int64_t now) {
  if (retry->give_up_at == 0) {
    *retry = (struct retry){.give_up_at = now + limit_ms * 1000, .pause_us = FIRST_PAUSE_US};
  } else {
    retry->pause_us *= 2;
    if (retry->pause_us > LONGEST_PAUSE_US) retry->pause_us = LONGEST_PAUSE_US;
  }
  if (now >= retry->give_up_at) return 0;
  /* The clock's low bits provide jitter, so that clients do not reconnect in step. */
  return now + retry->pause_us - retry->pause_us * (now % 256) / 1024;
}
