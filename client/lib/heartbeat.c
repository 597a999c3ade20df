/* The thread that keeps a member in its group while the application is busy. It has a session of
 * its own, and shares only the fields below the mutex with the application's thread. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/memory.h"
#include "consumer.h"

/* Well below a session timeout, so that another broker gets a chance. */
#define RESPONSE_TIMEOUT_MS 3000
#define FAILURE_PAUSE_MS 250

struct heartbeat {
  const struct pgcursus_consumer_options *options;
  const char *topic;
  struct pgcursus_session *session;
  unsigned process;
  pthread_t thread;
  pthread_cond_t stopped;
  pthread_mutex_t mutex;
  char member[MEMBER_ID_SIZE];
  int64_t generation;
  int64_t alive_us; /* when the application has last polled or committed */
  bool has_news, is_sending, is_stopping;
};

/* Without a generation, a heartbeat also renews the session of a member that has not seen the last
 * rebalance. Returns the current generation, 0 after a rejection, or -1 if it has to be repeated.
 */
static int64_t send_heartbeat(const struct heartbeat *heartbeat, const char *member) {
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "group", heartbeat->options->group);
  if (heartbeat->topic) field_list_add_text(&list, "topic", heartbeat->topic);
  field_list_add_text(&list, "member", member);
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(heartbeat->session, COMMAND_HEARTBEAT, &list, NULL, &reply);
  int64_t generation;
  if (result == PGCURSUS_OK)
    return client_read_natural(pgcursus_ok_field(reply.payload, "generation"), &generation)
               ? generation
               : 0;
  return result == PGCURSUS_REJECTED && !heartbeat->session->failure.error.retryable ? 0 : -1;
}

/* Both are called with the mutex held. This one returns the time until the next heartbeat. */
static int beat(struct heartbeat *heartbeat) {
  int interval_ms = heartbeat->options->heartbeat_interval_ms,
      max_ms = heartbeat->options->max_poll_interval_ms;
  if (heartbeat->member[0] == '\0') return interval_ms;
  if (max_ms > 0 && clock_monotonic_us() - heartbeat->alive_us > max_ms * INT64_C(1000)) {
    heartbeat->has_news = true;
    return interval_ms;
  }
  char member[MEMBER_ID_SIZE];
  memcpy(member, heartbeat->member, sizeof member);
  heartbeat->is_sending = true;
  pthread_mutex_unlock(&heartbeat->mutex);
  int64_t generation = send_heartbeat(heartbeat, member);
  pthread_mutex_lock(&heartbeat->mutex);
  heartbeat->is_sending = false;
  if (generation < 0) return interval_ms < FAILURE_PAUSE_MS ? interval_ms : FAILURE_PAUSE_MS;
  if (generation != heartbeat->generation) heartbeat->has_news = true;
  return interval_ms;
}

static void rest(struct heartbeat *heartbeat, int pause_ms) {
  struct timespec until;
  clock_gettime(CLOCK_MONOTONIC, &until);
  int64_t nanoseconds = until.tv_nsec + pause_ms * INT64_C(1000000);
  until.tv_sec += nanoseconds / 1000000000;
  until.tv_nsec = nanoseconds % 1000000000;
  while (!heartbeat->is_stopping && pthread_cond_clockwait(&heartbeat->stopped, &heartbeat->mutex,
                                                           CLOCK_MONOTONIC, &until) == 0)
    continue;
}

static void *run(void *argument) {
  struct heartbeat *heartbeat = argument;
  pthread_mutex_lock(&heartbeat->mutex);
  while (!heartbeat->is_stopping) rest(heartbeat, beat(heartbeat));
  pthread_mutex_unlock(&heartbeat->mutex);
  return NULL;
}

/* Returns NULL if out of memory. */
static struct pgcursus_session *open_session_like(struct pgcursus_session *model) {
  struct pgcursus_config config = model->config;
  config.retry_ms = -1;
  config.on_retry = NULL;
  config.should_stop = NULL;
  if (config.timeout_ms > RESPONSE_TIMEOUT_MS) config.timeout_ms = RESPONSE_TIMEOUT_MS;
  struct pgcursus_session *session = pgcursus_session_open(&config);
  if (session == NULL) return NULL;
  /* If the files are not valid, the first poll reports that. */
  if (config.tls) (void)tls_context_load(&model->tls_context, config.tls, &session->failure);
  session->tls_context = tls_context_share(&model->tls_context);
  session->place = model->place;
  return session;
}

enum pgcursus_result heartbeat_start(struct pgcursus_consumer *consumer) {
  struct heartbeat *heartbeat = memory_allocate(sizeof *heartbeat);
  if (heartbeat == NULL) return session_fail_without_memory(consumer->session);
  *heartbeat = (struct heartbeat){.options = &consumer->options,
                                  .topic = consumer->only_topic,
                                  .session = open_session_like(consumer->session),
                                  .process = client_process(),
                                  .stopped = PTHREAD_COND_INITIALIZER,
                                  .mutex = PTHREAD_MUTEX_INITIALIZER};
  bool is_started = heartbeat->session && client_start_thread(&heartbeat->thread, run, heartbeat);
  if (is_started) {
    consumer->heartbeat = heartbeat;
    return PGCURSUS_OK;
  }
  pgcursus_session_close(heartbeat->session);
  free(heartbeat);
  return failure_set(&consumer->session->failure, PGCURSUS_NO_MEMORY,
                     "cannot start the thread for heartbeats");
}

void heartbeat_set_member(struct heartbeat *heartbeat, const char *member, int64_t generation) {
  pthread_mutex_lock(&heartbeat->mutex);
  snprintf(heartbeat->member, sizeof heartbeat->member, "%s", member);
  heartbeat->generation = generation;
  heartbeat->alive_us = clock_monotonic_us();
  heartbeat->has_news = false; /* the next heartbeat repeats any that is still true */
  pthread_mutex_unlock(&heartbeat->mutex);
}

bool heartbeat_has_news(struct heartbeat *heartbeat) {
  pthread_mutex_lock(&heartbeat->mutex);
  bool has_news = heartbeat->has_news;
  heartbeat->alive_us = clock_monotonic_us();
  pthread_mutex_unlock(&heartbeat->mutex);
  return has_news;
}

static void join_thread(struct heartbeat *heartbeat) {
  heartbeat->session->exit_at_us = clock_monotonic_us();
  pthread_mutex_lock(&heartbeat->mutex);
  heartbeat->is_stopping = true;
  pthread_cond_signal(&heartbeat->stopped);
  pthread_mutex_unlock(&heartbeat->mutex);
  pthread_join(heartbeat->thread, NULL);
}

/* A child of fork(2) has no thread, and its mutex may be locked for good. If the thread was
 * sending, the child's copy of the session may be from the middle of a change, and is left alone.
 */
void heartbeat_stop(struct heartbeat *heartbeat) {
  if (heartbeat == NULL) return;
  if (heartbeat->process == client_process()) join_thread(heartbeat);
  if (!heartbeat->is_sending) pgcursus_session_close(heartbeat->session);
  free(heartbeat);
}
