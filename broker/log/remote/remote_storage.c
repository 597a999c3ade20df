#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/worker.h"
#include "config/config.h"
#include "log/remote/block_cache.h"
#include "log/remote/remote_private.h"
#include "s3/s3.h"

#define POLL_INTERVAL_MS 1000
#define CALL_TIMEOUT_US 30000000

static CONTROL_STATEMENT(remote_work_due,
                         .base.sql =
                             "SELECT has_transfers, has_deletions FROM "
                             "pgcursus_internal.remote_work_due()",
                         .is_read_only = true);
enum due_column { DUE_TRANSFERS, DUE_DELETIONS };

void remote_call(struct remote_storage *remote, struct control_call *call,
                 const struct control_statement *statement, const struct db_value *values,
                 void (*on_done)(struct control_call *call, const struct control_result *result)) {
  *call = (struct control_call){.statement = statement,
                                .deadline_us = clock_monotonic_us() + CALL_TIMEOUT_US,
                                .on_done = on_done,
                                .keeps_rows = call->keeps_rows,
                                .max_result_bytes = call->max_result_bytes};
  control_submit(remote->control, call, values);
}

static void schedule_poll(struct remote_storage *remote) {
  int64_t ms =
      remote->check_interval_ms < POLL_INTERVAL_MS ? remote->check_interval_ms : POLL_INTERVAL_MS;
  ev_timer_set(&remote->poll_timer, (double)ms / 1000, 0.);
  ev_timer_start(remote->loop, &remote->poll_timer);
}

static void on_polled(struct control_call *call, const struct control_result *result) {
  struct remote_storage *remote = container_of(call, struct remote_storage, poll);
  if (remote->s3 == NULL) return;
  schedule_poll(remote);
  if (result->status != CONTROL_OK) return;
  if (db_get_bool(result->rows, 0, DUE_TRANSFERS)) transfers_wake(remote->transfers);
  if (db_get_bool(result->rows, 0, DUE_DELETIONS)) deleter_wake(remote->deleter);
}

static void on_poll_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct remote_storage *remote = container_of(timer, struct remote_storage, poll_timer);
  (void)loop;
  (void)events;
  if (owner_check_is_confirmed(remote->owner_check)) {
    remote_call(remote, &remote->poll, &remote_work_due, NULL, on_polled);
  } else {
    schedule_poll(remote);
  }
}

static bool open_store(struct remote_storage *remote, const struct config *config) {
  const struct s3_options options = {.url = config->remote_storage_url,
                                     .endpoint = config->remote_storage_endpoint,
                                     .addressing = config->remote_storage_addressing,
                                     .encryption = config->remote_storage_encryption,
                                     .storage_class = config->remote_storage_class,
                                     .timeout_ms = config->remote_storage_timeout_ms};
  char *error = NULL;
  remote->s3 = s3_open(remote->loop, &options, &error);
  /* An upload occupies one thread for a long time. */
  if (remote->s3) remote->workers = worker_pool_start(remote->loop, config->worker_threads + 1);
  if (remote->workers == NULL) {
    report_event(REPORT_ERROR, "cannot start", "reason", error ? error : "could not start a thread",
                 NULL);
    free(error);
    return false;
  }
  remote->url = memory_copy_text(s3_url(remote->s3));
  remote->address = s3_address(remote->s3);
  return true;
}

struct remote_storage *remote_storage_open(struct ev_loop *loop, const struct config *config) {
  struct remote_storage *remote = memory_allocate_zeroed(1, sizeof *remote);
  remote->loop = loop;
  remote->timeout_ms = config->remote_storage_timeout_ms;
  remote->check_interval_ms = config->remote_storage_check_interval_ms;
  remote->delete_delay_ms = config->remote_delete_delay_ms;
  ev_init(&remote->poll_timer, on_poll_timer);
  if (*config->remote_storage_url && !open_store(remote, config)) {
    if (remote->s3) s3_close(remote->s3);
    free(remote);
    return NULL;
  }
  remote->blocks =
      block_cache_open(&(struct block_cache_options){.loop = loop,
                                                     .s3 = remote->s3,
                                                     .workers = remote->workers,
                                                     .limit = config->remote_cache_bytes,
                                                     .decode = object_decode_block});
  return remote;
}

void remote_storage_start(struct remote_storage *remote, struct control *control,
                          struct memory_budget *budget, const char *broker_id) {
  if (remote->s3 == NULL) return;
  remote->control = control;
  remote->budget = budget;
  remote->broker_id = broker_id;
  remote->owner_check = owner_check_start(remote);
  remote->transfers = transfers_create(remote);
  remote->deleter = deleter_create(remote);
  schedule_poll(remote);
}

struct block_cache *remote_storage_blocks(const struct remote_storage *remote) {
  return remote->blocks;
}

const char *remote_storage_url(const struct remote_storage *remote) {
  return remote->url;
}

const char *remote_storage_address(const struct remote_storage *remote) {
  return remote->address;
}

struct s3 *remote_storage_s3(const struct remote_storage *remote) {
  return remote->s3;
}

void remote_storage_stop(struct remote_storage *remote) {
  if (remote == NULL) return;
  struct s3 *s3 = remote->s3;
  remote->s3 = NULL;
  ev_timer_stop(remote->loop, &remote->poll_timer);
  block_cache_stop(remote->blocks);
  if (s3 == NULL) return;
  s3_close(s3);
  worker_pool_stop(remote->workers);
}

void remote_storage_free(struct remote_storage *remote) {
  if (remote == NULL) return;
  owner_check_free(remote->owner_check);
  transfers_free(remote->transfers);
  deleter_free(remote->deleter);
  block_cache_free(remote->blocks);
  free(remote->url);
  free(remote->address);
  free(remote);
}
