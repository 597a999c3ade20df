/* Periodically reads the object "owner", lets check_remote_store() judge its token, and writes the
 * next one or looks for the objects that the decision needs. Every broker does so, because each may
 * be configured with another store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/array.h"
#include "log/remote/remote_private.h"
#include "s3/s3.h"

#define TOKEN_LENGTH (OWNER_TOKEN_SIZE - 1)
#define RETRY_MS 1000   /* after a failure, or while the state is about to change */
#define READ_BACK_MS 20 /* between writing a token and reading it */

static CONTROL_STATEMENT(remote_owner_key,
                         .base.sql = "SELECT pgcursus_internal.cluster_id() || '/owner'",
                         .is_read_only = true);
static CONTROL_STATEMENT(check_remote_store,
                         .base.sql =
                             "SELECT state, reason, token, keys, delay_ms FROM "
                             "pgcursus_internal.check_remote_store($1,$2,$3,$4,$5,$6,$7,$8)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8,
                                        DB_INT8, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED);
enum check_column { CHECK_STATE, CHECK_REASON, CHECK_TOKEN, CHECK_KEYS, CHECK_DELAY_MS };

struct owner_check {
  struct remote_storage *remote;
  ev_timer timer;
  struct control_call call;
  struct s3_request request;
  char key[64];
  char token[OWNER_TOKEN_SIZE]; /* as read, and then as written */
  int64_t asked_us;             /* when the object was requested */
  int64_t confirmed_until_us;
  bool is_owner;
  int64_t delay_ms; /* the installation's, as last reported */
  /* The search for the objects that check_remote_store() has named. */
  struct buffer keys;
  struct cursor next_keys;
  char *missing; /* the key that is requested or was not found; empty: all exist; NULL: no search */
  struct metric_series *is_owner_gauge, *is_foreign_gauge;
};

bool owner_check_is_confirmed(const struct owner_check *check) {
  return check->is_owner && check->remote->s3 && clock_monotonic_us() < check->confirmed_until_us;
}

const char *owner_check_key(const struct owner_check *check) {
  return check->key;
}

void owner_token_read(struct slice object, char token[OWNER_TOKEN_SIZE]) {
  memset(token, 0, OWNER_TOKEN_SIZE);
  if (object.length == TOKEN_LENGTH) memcpy(token, object.data, TOKEN_LENGTH);
  if (strspn(token, "0123456789abcdef-") != TOKEN_LENGTH) token[0] = '\0';
}

static void set_missing(struct owner_check *check, char *key) {
  free(check->missing);
  check->missing = key;
}

static void check_again(struct owner_check *check, int64_t max_ms) {
  struct remote_storage *remote = check->remote;
  set_missing(check, NULL);
  if (remote->s3 == NULL) return;
  int64_t ms = remote->check_interval_ms < max_ms ? remote->check_interval_ms : max_ms;
  metric_set(check->is_owner_gauge, owner_check_is_confirmed(check));
  ev_timer_set(&check->timer, (double)ms / 1000, 0.);
  ev_timer_start(remote->loop, &check->timer);
}

static void fail_check(struct owner_check *check, const char *reason) {
  if (check->remote->s3 == NULL) return;
  report_event(REPORT_WARN, "could not confirm the ownership of remote storage", "store",
               check->remote->url, "reason", reason, NULL);
  check_again(check, RETRY_MS);
}

static void on_written(struct s3_request *request, struct s3_result *result) {
  struct owner_check *check = container_of(request, struct owner_check, request);
  if (result->status == S3_OK) {
    check_again(check, READ_BACK_MS);
  } else {
    fail_check(check, result->reason);
  }
}

static void note_state(struct owner_check *check, const PGresult *rows) {
  struct remote_storage *remote = check->remote;
  bool is_owner = slice_equals_text(db_get_bytes(rows, 0, CHECK_STATE), "owner");
  bool is_foreign = !db_is_null(rows, 0, CHECK_REASON);
  if (is_foreign) {
    report_event(REPORT_WARN, "remote storage is not this database's, so it is only read", "store",
                 remote->url, "reason", PQgetvalue(rows, 0, CHECK_REASON), "hint",
                 "Check remote_storage_url and remote_storage_endpoint. If this database replaces "
                 "the owner, call pgcursus.claim_remote_storage().",
                 NULL);
  } else if (is_owner && !check->is_owner) {
    report_event(REPORT_INFO, "remote storage belongs to this database", "store", remote->url,
                 NULL);
  }
  int64_t delay_ms = db_get_int8(rows, 0, CHECK_DELAY_MS);
  if (delay_ms != check->delay_ms && delay_ms > remote->delete_delay_ms) {
    char text[24];
    snprintf(text, sizeof text, "%" PRId64, delay_ms);
    report_event(REPORT_WARN,
                 "remote_delete_delay_ms is shorter than the database's, which applies", "database",
                 text, "hint", "Raise the setting, or call pgcursus.set_remote_delete_delay().",
                 NULL);
  }
  check->delay_ms = delay_ms;
  metric_set(check->is_foreign_gauge, is_foreign);
  check->is_owner = is_owner;
  check->confirmed_until_us = check->asked_us + (3 * remote->check_interval_ms + RETRY_MS) * 1000;
}

static void read_token(struct owner_check *check);
static void look_for_next_object(struct owner_check *check);

static void on_object(struct s3_request *request, struct s3_result *result) {
  struct owner_check *check = container_of(request, struct owner_check, request);
  if (result->status == S3_FAILED || check->remote->s3 == NULL) {
    fail_check(check, result->reason);
  } else if (result->status == S3_OK) {
    look_for_next_object(check);
  } else {
    read_token(check);
  }
}

static void look_for_next_object(struct owner_check *check) {
  struct slice key = slice_text("");
  bool has_next = db_array_read_bytes(&check->next_keys, &key);
  set_missing(check, memory_copy_slice(key));
  if (!has_next) {
    read_token(check);
    return;
  }
  check->request = (struct s3_request){
      .method = S3_GET, .key = check->missing, .length = 1, .on_done = on_object};
  s3_submit(check->remote->s3, &check->request);
}

static void on_judged(struct control_call *call, const struct control_result *result) {
  struct owner_check *check = container_of(call, struct owner_check, call);
  if (check->remote->s3 == NULL) return;
  if (result->status != CONTROL_OK) {
    fail_check(check, result->code);
    return;
  }
  if (!db_is_null(result->rows, 0, CHECK_KEYS)) {
    check->is_owner = false;
    check->keys.length = 0;
    buffer_append_slice(&check->keys, db_get_bytes(result->rows, 0, CHECK_KEYS));
    db_array_open(&check->next_keys, buffer_slice(&check->keys));
    look_for_next_object(check);
    return;
  }
  note_state(check, result->rows);
  if (db_is_null(result->rows, 0, CHECK_TOKEN)) {
    bool is_settled = check->is_owner || !db_is_null(result->rows, 0, CHECK_REASON);
    check_again(check, is_settled ? INT64_MAX : RETRY_MS);
    return;
  }
  snprintf(check->token, sizeof check->token, "%s", PQgetvalue(result->rows, 0, CHECK_TOKEN));
  check->request = (struct s3_request){
      .method = S3_PUT, .key = check->key, .body = slice_text(check->token), .on_done = on_written};
  s3_submit(check->remote->s3, &check->request);
}

static void on_read(struct s3_request *request, struct s3_result *result) {
  struct owner_check *check = container_of(request, struct owner_check, request);
  struct remote_storage *remote = check->remote;
  if (result->status == S3_FAILED || remote->s3 == NULL) {
    fail_check(check, result->reason);
    return;
  }
  owner_token_read(buffer_slice(&result->body), check->token);
  remote_call(remote, &check->call, &check_remote_store,
              DB_VALUES(db_text(slice_text(remote->broker_id)), db_text(slice_text(remote->url)),
                        db_text(slice_text(remote->address)),
                        result->status == S3_OK ? db_text(slice_text(check->token)) : DB_NULL,
                        check->missing ? db_text(slice_text(check->missing)) : DB_NULL,
                        db_number((clock_monotonic_us() - check->asked_us) / 1000),
                        db_number(remote->check_interval_ms), db_number(remote->delete_delay_ms)),
              on_judged);
}

static void read_token(struct owner_check *check) {
  check->asked_us = clock_monotonic_us();
  check->request = (struct s3_request){.method = S3_GET, .key = check->key, .on_done = on_read};
  s3_submit(check->remote->s3, &check->request);
}

static void on_key(struct control_call *call, const struct control_result *result) {
  struct owner_check *check = container_of(call, struct owner_check, call);
  if (result->status != CONTROL_OK || check->remote->s3 == NULL) {
    check_again(check, RETRY_MS); /* others report that PostgreSQL is unavailable */
    return;
  }
  snprintf(check->key, sizeof check->key, "%s", PQgetvalue(result->rows, 0, 0));
  read_token(check);
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct owner_check *check = container_of(timer, struct owner_check, timer);
  (void)loop;
  (void)events;
  remote_call(check->remote, &check->call, &remote_owner_key, NULL, on_key);
}

struct owner_check *owner_check_start(struct remote_storage *remote) {
  struct owner_check *check = memory_allocate_zeroed(1, sizeof *check);
  check->remote = remote;
  check->is_owner_gauge = metric_plain_gauge(
      "pgcursus_remote_store_owned",
      "1 while this broker may upload, offload and delete: it has recently confirmed that "
      "remote storage belongs to this database.");
  check->is_foreign_gauge = metric_plain_gauge(
      "pgcursus_remote_store_foreign",
      "1 if remote storage belongs to another copy of the database, or is not the "
      "database's store.");
  ev_init(&check->timer, on_timer);
  check_again(check, 0);
  return check;
}

void owner_check_free(struct owner_check *check) {
  if (check == NULL) return;
  ev_timer_stop(check->remote->loop, &check->timer);
  buffer_release(&check->keys);
  free(check->missing);
  free(check);
}
