#include "base/cancellation.h"

#include <poll.h>
#include <stddef.h>

#include "base/clock.h"

static _Atomic int64_t process_deadline_us = INT64_MAX;

bool cancellation_is_due(const struct cancellation *cancellation) {
  if (cancellation == NULL) return false;
  int64_t now_us = clock_monotonic_us();
  struct pollfd peer = {.fd = cancellation->socket, .events = POLLRDHUP};
  return atomic_load(&cancellation->is_requested) || now_us >= cancellation->deadline_us ||
         now_us >= atomic_load(&process_deadline_us) || (peer.fd > 0 && poll(&peer, 1, 0) > 0);
}

void cancellation_set_process_deadline(int64_t deadline_us) {
  atomic_store(&process_deadline_us, deadline_us);
}
