/* Tests the store for `pgcursus doctor`: writes a small object, reads it back and deletes it. */
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/memory.h"
#include "log/remote/remote_private.h"
#include "s3/s3.h"

/* For all steps together. It is shorter than the time after which a stalled request fails. */
#define TIMEOUT_SECONDS 8.

static CONTROL_STATEMENT(
    choose_probe_object,
    .base.sql = "SELECT key, may_write FROM pgcursus_internal.choose_probe_object($1)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum probe_column { PROBE_KEY, PROBE_MAY_WRITE };

struct probe {
  struct remote_storage *remote;
  struct remote_probe_wait *waits;
  ev_timer timer; /* inactive once the probe is overdue */
  struct control_call call;
  struct s3_request request;
  char key[128]; /* also the contents of the object */
  bool may_write;
  const char *action; /* the current step */
  char problem[400];  /* the first failure, or empty */
};

static void note_failure(struct probe *probe, const char *reason) {
  if (*probe->problem) return;
  snprintf(probe->problem, sizeof probe->problem, "could not %s: %s", probe->action, reason);
}

static void end_waits(struct probe *probe) {
  struct remote_probe_wait *waits = probe->waits, *wait, *next;
  probe->waits = NULL;
  LL_FOREACH_SAFE(waits, wait, next) {
    wait->on_done(wait, *probe->problem ? probe->problem : NULL, probe->may_write);
  }
}

static void finish(struct probe *probe) {
  ev_timer_stop(probe->remote->loop, &probe->timer);
  probe->remote->probe = NULL;
  end_waits(probe);
  free(probe);
}

/* The steps continue, so that the object is still deleted. */
static void on_timeout(struct ev_loop *loop, ev_timer *timer, int events) {
  struct probe *probe = container_of(timer, struct probe, timer);
  (void)loop;
  (void)events;
  note_failure(probe, "timed out");
  end_waits(probe);
}

static void on_response(struct s3_request *request, struct s3_result *result);

static void submit(struct probe *probe, enum s3_method method) {
  static const char *const actions[] = {
      [S3_PUT] = "write an object", [S3_GET] = "read an object", [S3_DELETE] = "delete an object"};
  probe->action = actions[method];
  if (probe->remote->s3 == NULL) {
    note_failure(probe, "the broker is stopping");
    finish(probe);
    return;
  }
  probe->request = (struct s3_request){
      .method = method, .key = probe->key, .body = slice_text(probe->key), .on_done = on_response};
  s3_submit(probe->remote->s3, &probe->request);
}

/* A write that has failed may have taken effect, so a deletion follows it too. */
static void on_response(struct s3_request *request, struct s3_result *result) {
  struct probe *probe = container_of(request, struct probe, request);
  if (result->status == S3_FAILED || (result->status == S3_NOT_FOUND && probe->may_write)) {
    note_failure(probe, result->reason);
  } else if (probe->may_write && request->method == S3_GET &&
             !slice_equals_text(buffer_slice(&result->body), probe->key)) {
    note_failure(probe, "its contents differ from those that were written");
  }
  if (!probe->may_write || request->method == S3_DELETE) {
    finish(probe);
  } else {
    submit(probe, request->method == S3_PUT && !*probe->problem ? S3_GET : S3_DELETE);
  }
}

static void on_chosen(struct control_call *call, const struct control_result *result) {
  struct probe *probe = container_of(call, struct probe, call);
  if (result->status != CONTROL_OK) {
    note_failure(probe, result->code);
    finish(probe);
    return;
  }
  snprintf(probe->key, sizeof probe->key, "%s", PQgetvalue(result->rows, 0, PROBE_KEY));
  probe->may_write = db_get_bool(result->rows, 0, PROBE_MAY_WRITE);
  submit(probe, probe->may_write ? S3_PUT : S3_GET);
}

void remote_storage_probe(struct remote_storage *remote, struct remote_probe_wait *wait) {
  struct probe *probe = remote->probe;
  if (probe) {
    LL_PREPEND(probe->waits, wait);
    if (!ev_is_active(&probe->timer)) end_waits(probe);
    return;
  }
  probe = remote->probe = memory_allocate_zeroed(1, sizeof *probe);
  probe->remote = remote;
  probe->action = "query PostgreSQL for the store's owner";
  LL_PREPEND(probe->waits, wait);
  ev_timer_init(&probe->timer, on_timeout, TIMEOUT_SECONDS, 0.);
  ev_timer_start(remote->loop, &probe->timer);
  remote_call(remote, &probe->call, &choose_probe_object,
              DB_VALUES(db_text(slice_text(remote->address))), on_chosen);
}
