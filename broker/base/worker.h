/* Thread pool for work that would block the event loop: compression and checksums of large
 * payloads, connecting to PostgreSQL, large sends.
 *
 * A job's `run` is called on a worker thread, and its `done` on the event loop in order of
 * completion. A running job must have exclusive access to its data. */
#ifndef PGCURSUS_BASE_WORKER_H
#define PGCURSUS_BASE_WORKER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/container_of.h"

struct ev_loop;
struct worker_pool;

/* Embedded in the caller's own struct, which stays valid until `done` has been called. */
struct worker_job {
  void (*run)(struct worker_job *job);  /* on a worker thread */
  void (*done)(struct worker_job *job); /* on the loop */
  struct worker_job *next;              /* private to the pool */
};

/* Starts `threads` threads that report to `loop`. Returns NULL and sets errno on failure. The pool
 * does not keep the loop alive (ev_unref). */
struct worker_pool *worker_pool_start(struct ev_loop *loop, unsigned threads)
    __attribute__((warn_unused_result));

/* Queues a job. Jobs start in the order they were submitted. */
void worker_pool_submit(struct worker_pool *pool, struct worker_job *job);

/* Whether the calling thread belongs to a pool. */
bool worker_is_current_thread(void);

/* True once the pool is stopping; blocked jobs should then abort. Thread-safe. */
bool worker_pool_is_stopping(const struct worker_pool *pool);

/* Waits for all queued jobs, calls their remaining `done` callbacks and frees the pool. */
void worker_pool_stop(struct worker_pool *pool);

#endif
