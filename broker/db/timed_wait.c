/* Polls the socket with a short timeout, so that cancellation is noticed promptly. */
#include "db/timed_wait.h"

#include <errno.h>
#include <poll.h>

#include "base/clock.h"
#include "base/worker.h"

#define POLL_MS 100

bool db_wait_expired(const struct db_wait_limit *wait_limit) {
  return clock_monotonic_us() >= wait_limit->deadline_us ||
         (wait_limit->pool && worker_pool_is_stopping(wait_limit->pool)) ||
         (wait_limit->is_cancelled && atomic_load(wait_limit->is_cancelled));
}

int db_wait_poll_ms(const struct db_wait_limit *wait_limit) {
  int64_t left_ms = (wait_limit->deadline_us - clock_monotonic_us()) / 1000 + 1;
  return left_ms < POLL_MS ? (left_ms < 0 ? 0 : (int)left_ms) : POLL_MS;
}

bool db_await_result(PGconn *pg, const struct db_wait_limit *wait_limit) {
  for (;;) {
    int unsent = PQflush(pg);
    if (unsent < 0) return false;
    if (unsent == 0 && !PQisBusy(pg)) return true;
    if (db_wait_expired(wait_limit)) return false;
    struct pollfd descriptor = {.fd = PQsocket(pg),
                                .events = (short)(POLLIN | (unsent ? POLLOUT : 0))};
    int ready = poll(&descriptor, 1, db_wait_poll_ms(wait_limit));
    if (ready < 0 && errno != EINTR) return false;
    if (ready > 0 && (descriptor.revents & ~POLLOUT) && PQconsumeInput(pg) != 1) return false;
  }
}

PGresult *db_last_result(PGconn *pg, const struct db_wait_limit *wait_limit) {
  PGresult *last = NULL;
  for (;;) {
    PGresult *result = db_await_result(pg, wait_limit) ? PQgetResult(pg) : NULL;
    if (result == NULL) break;
    PQclear(last);
    last = result;
  }
  if (PQtransactionStatus(pg) == PQTRANS_ACTIVE || PQstatus(pg) != CONNECTION_OK) {
    PQclear(last); /* the statement has not ended */
    last = NULL;
  }
  return last;
}
