/* The library's place in its host process: its threads, and fork(2). */
#include <signal.h>

#include "internal.h"

/* It changes only in a child, before that has a second thread. */
static unsigned forks;

static void count_fork(void) {
  forks++;
}

__attribute__((constructor)) static void watch_forks(void) {
  (void)pthread_atfork(NULL, NULL, count_fork);
}

unsigned client_process(void) {
  return forks;
}

bool client_start_thread(pthread_t *thread, void *(*run)(void *), void *argument) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  bool is_started = pthread_create(thread, NULL, run, argument) == 0;
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return is_started;
}
