/* Tells a long computation on a worker thread that its result is no longer needed. */
#ifndef PGCURSUS_BASE_CANCELLATION_H
#define PGCURSUS_BASE_CANCELLATION_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct cancellation {
  int64_t deadline_us;      /* monotonic */
  atomic_bool is_requested; /* may be set while the computation runs */
  /* If above 0, a socket whose end of input cancels the computation. It must stay open. This is for
   * clients that the event loop does not watch while they wait. */
  int socket;
};

/* Whether the computation should stop; false for NULL. Thread-safe. It may make a system call, so
 * an inner loop should call it only occasionally. */
bool cancellation_is_due(const struct cancellation *cancellation);

/* Gives all computations of the process a monotonic deadline, for shutdown. */
void cancellation_set_process_deadline(int64_t deadline_us);

#endif
