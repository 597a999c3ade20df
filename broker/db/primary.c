#include "db/primary.h"

#include <pthread.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/worker.h"
#include "db/database.h"
#include "db/health.h"

struct primary {
  const struct database *database;
  struct db_server_identity reported; /* as last reported to the observers */
  struct primary_observer *observers;
  pthread_mutex_t lock; /* protects all fields below */
  struct db_server_identity server;
  char *host;
};

struct primary *primary_create(const struct database *database) {
  struct primary *primary = memory_allocate_zeroed(1, sizeof *primary);
  primary->database = database;
  pthread_mutex_init(&primary->lock, NULL);
  return primary;
}

void primary_free(struct primary *primary) {
  if (primary == NULL) return;
  pthread_mutex_destroy(&primary->lock);
  free(primary->host);
  free(primary);
}

static bool is_same(struct db_server_identity one, struct db_server_identity other) {
  return one.system == other.system && one.timeline == other.timeline;
}

bool primary_admit(struct primary *primary, struct db_server_identity server, const char *host) {
  pthread_mutex_lock(&primary->lock);
  bool is_unidentified = server.system == 0 && primary->server.system != 0;
  bool is_stale = is_unidentified || (server.system == primary->server.system &&
                                      server.timeline < primary->server.timeline);
  if (!is_stale) {
    primary->server = server;
    free(primary->host);
    primary->host = memory_copy_text(host);
  }
  pthread_mutex_unlock(&primary->lock);
  return !is_stale;
}

char *primary_host(struct primary *primary) {
  pthread_mutex_lock(&primary->lock);
  char *host = primary->host ? memory_copy_text(primary->host) : NULL;
  pthread_mutex_unlock(&primary->lock);
  return host;
}

void primary_add_observer(struct primary *primary, struct primary_observer *observer) {
  DL_APPEND(primary->observers, observer);
}

void primary_remove_observer(struct primary *primary, struct primary_observer *observer) {
  DL_DELETE(primary->observers, observer);
}

struct db_server_identity primary_identity(struct primary *primary) {
  pthread_mutex_lock(&primary->lock);
  struct db_server_identity server = primary->server;
  pthread_mutex_unlock(&primary->lock);
  return server;
}

bool primary_is(struct primary *primary, struct db_server_identity server) {
  return is_same(primary_identity(primary), server);
}

static void call_observers(struct primary *primary) {
  struct primary_observer *observer, *next;
  DL_FOREACH_SAFE(primary->observers, observer, next) observer->on_change(observer);
}

void primary_notify_observers(struct primary *primary) {
  struct db_server_identity server = primary_identity(primary);
  if (is_same(server, primary->reported)) return;
  /* Observers must not reconnect during shutdown. */
  if (worker_pool_is_stopping(primary->database->connect_workers)) return;
  bool is_first = primary->reported.system == 0;
  primary->reported = server;
  if (is_first) return;
  report_event(REPORT_WARN, "failover detected; closing connections to the former primary", NULL);
  call_observers(primary);
}

void primary_set_read_only(struct primary *primary, bool is_read_only) {
  struct db_health *health = primary->database->health;
  if (health->is_read_only == is_read_only) return;
  if (worker_pool_is_stopping(primary->database->connect_workers)) return;
  health->is_read_only = is_read_only;
  if (is_read_only) {
    report_event(REPORT_WARN, "PostgreSQL is read-only; writes get retryable errors", "hint",
                 "default_transaction_read_only is on. A managed service sets it when its disk is "
                 "nearly full.",
                 NULL);
  } else {
    report_event(REPORT_INFO, "PostgreSQL accepts writes again", NULL);
  }
  call_observers(primary);
}
