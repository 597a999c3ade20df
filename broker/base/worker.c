/* A queue of waiting jobs and a queue of finished jobs, protected by one mutex.
 *
 * Only the event loop thread submits jobs and calls `done`. Only worker threads call `run`, except
 * for jobs that a `done` submits during shutdown. The mutex is never held during either
 * callback. */
#include "base/worker.h"

#include <errno.h>
#include <ev.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/memory.h"

struct job_queue {
  struct worker_job *first, *last;
};

struct worker_pool {
  struct ev_loop *loop;
  ev_async wake;
  pthread_mutex_t lock; /* protects all fields below */
  pthread_cond_t work;
  struct job_queue waiting, finished;
  atomic_bool stopping; /* also read without the lock */
  unsigned thread_count;
  pthread_t *threads;
};

static _Thread_local bool is_worker;

bool worker_is_current_thread(void) {
  return is_worker;
}

bool worker_pool_is_stopping(const struct worker_pool *pool) {
  return atomic_load(&pool->stopping);
}

static void queue_push(struct job_queue *queue, struct worker_job *job) {
  job->next = NULL;
  if (queue->last)
    queue->last->next = job;
  else
    queue->first = job;
  queue->last = job;
}

static struct worker_job *queue_pop(struct job_queue *queue) {
  struct worker_job *job = queue->first;
  if (!job) return NULL;
  queue->first = job->next;
  if (!queue->first) queue->last = NULL;
  job->next = NULL;
  return job;
}

/* The next job, or NULL when the pool stops and nothing is left to do. */
static struct worker_job *worker_next_job(struct worker_pool *pool) {
  pthread_mutex_lock(&pool->lock);
  while (!pool->waiting.first && !pool->stopping) pthread_cond_wait(&pool->work, &pool->lock);
  struct worker_job *job = queue_pop(&pool->waiting);
  pthread_mutex_unlock(&pool->lock);
  return job;
}

static void *worker_main(void *argument) {
  struct worker_pool *pool = argument;
  struct worker_job *job;
  is_worker = true;
  while ((job = worker_next_job(pool))) {
    job->run(job);
    pthread_mutex_lock(&pool->lock);
    queue_push(&pool->finished, job);
    pthread_mutex_unlock(&pool->lock);
    ev_async_send(pool->loop, &pool->wake);
  }
  return NULL;
}

/* Detaches the finished jobs first, so that a `done` can take the lock to submit another job. */
static void pool_report_finished(struct worker_pool *pool) {
  pthread_mutex_lock(&pool->lock);
  struct job_queue finished = pool->finished;
  pool->finished = (struct job_queue){0};
  pthread_mutex_unlock(&pool->lock);
  struct worker_job *job;
  while ((job = queue_pop(&finished))) job->done(job);
}

static void pool_on_wake(struct ev_loop *loop, ev_async *watcher, int events) {
  (void)loop;
  (void)events;
  pool_report_finished(watcher->data);
}

/* The event loop thread handles signals, so workers start with all signals blocked. */
static int pool_start_threads(struct worker_pool *pool, unsigned threads) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  int failure = 0;
  while (pool->thread_count < threads && failure == 0) {
    failure = pthread_create(&pool->threads[pool->thread_count], NULL, worker_main, pool);
    if (failure == 0) pool->thread_count++;
  }
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return failure;
}

static void pool_join_threads(struct worker_pool *pool) {
  pthread_mutex_lock(&pool->lock);
  pool->stopping = true;
  pthread_cond_broadcast(&pool->work);
  pthread_mutex_unlock(&pool->lock);
  for (unsigned i = 0; i < pool->thread_count; i++) pthread_join(pool->threads[i], NULL);
}

struct worker_pool *worker_pool_start(struct ev_loop *loop, unsigned threads) {
  struct worker_pool *pool = memory_allocate_zeroed(1, sizeof *pool);
  pool->loop = loop;
  pool->threads = memory_allocate_zeroed(threads, sizeof *pool->threads);
  pthread_mutex_init(&pool->lock, NULL);
  pthread_cond_init(&pool->work, NULL);
  ev_async_init(&pool->wake, pool_on_wake);
  pool->wake.data = pool;
  ev_async_start(loop, &pool->wake);
  ev_unref(loop);
  int failure = pool_start_threads(pool, threads);
  if (failure == 0) return pool;
  worker_pool_stop(pool);
  errno = failure;
  return NULL;
}

void worker_pool_submit(struct worker_pool *pool, struct worker_job *job) {
  pthread_mutex_lock(&pool->lock);
  queue_push(&pool->waiting, job);
  pthread_cond_signal(&pool->work);
  pthread_mutex_unlock(&pool->lock);
}

void worker_pool_stop(struct worker_pool *pool) {
  pool_join_threads(pool);
  /* The threads are gone, so jobs submitted from here on run inline. */
  pool_report_finished(pool);
  struct worker_job *job;
  while ((job = queue_pop(&pool->waiting))) {
    job->run(job);
    job->done(job);
  }
  ev_ref(pool->loop);
  ev_async_stop(pool->loop, &pool->wake);
  pthread_cond_destroy(&pool->work);
  pthread_mutex_destroy(&pool->lock);
  free(pool->threads);
  free(pool);
}
