/* Key-value buckets and their entries (SRWV specification, section 19). Reads and writes of small
 * values are batched across clients; large values get their own query. */
#include <ev.h>

#include "base/text.h"
#include "db/control.h"
#include "db/values.h"
#include "kv/read.h"
#include "kv/write.h"
#include "log/notify.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/stores.h"
#include "server/access.h"

/* Larger values are not batched. Order is preserved because such a request starts only after all
 * earlier ones have completed (MAX_OVERLAPPING_BYTES in server/client.c). */
#define LONG_VALUE (128u << 10)
#define LONGEST_TTL_MS 3153600000000 /* a century */

/* ------------------------------------------------------------------ authorization */

bool srwv_may_use(struct srwv_call *call, const char *prefix, struct slice name,
                  enum acl_operation operation) {
  const char *resource = arena_format(&call->arena, "%s%.*s", prefix, SLICE_PRINT(name));
  return access_allows_use(&call->request, ACL_TOPIC, slice_text(resource), operation);
}

bool srwv_is_text(struct slice name) {
  return name.length > 0 && text_is_utf8(name) && memchr(name.data, 0, name.length) == NULL;
}

bool srwv_kv_check(struct srwv_call *call, struct slice bucket, struct slice key,
                   enum acl_operation operation) {
  if (!srwv_is_text(bucket)) {
    srwv_fail(call, SRWV_KV_BUCKET_NOT_FOUND, "invalid bucket name");
  } else if (key.data && !srwv_is_text(key)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid key: expected non-empty UTF-8 text");
  } else if (!srwv_may_use(call, "_kv_", bucket, operation)) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED, "permission denied for bucket \"%.*s\"",
              SLICE_PRINT(bucket));
  } else {
    return true;
  }
  return false;
}

/* ------------------------------------------------------------------ buckets */

static CONTROL_STATEMENT(
    create_bucket,
    .sql = "SELECT pgcursus.create_bucket($1, $2, $3, $4 * interval '1 millisecond')",
    .types = {DB_TEXT, DB_INT4, DB_INT4, DB_INT8}, .isolation = CONTROL_READ_COMMITTED);
static CONTROL_STATEMENT(delete_bucket, .sql = "SELECT pgcursus.delete_bucket($1)",
                         .types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED);
static CONTROL_STATEMENT(list_buckets, .sql = "SELECT * FROM pgcursus_internal.list_buckets()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

static void kv_on_changed(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status == CONTROL_OK) {
    srwv_respond(call);
  } else {
    srwv_fail_with(call, result);
  }
}

void srwv_handle_kv_create_bucket(struct srwv_call *call) {
  const struct srwv_kv_create_bucket_request *request = call->body;
  struct srwv_kv_create_bucket_response *response = call->response;
  if (!srwv_is_text(request->name)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid bucket name: expected non-empty UTF-8 text");
    return;
  }
  int64_t ttl_ms = request->ttl_ms < LONGEST_TTL_MS ? request->ttl_ms : 0;
  response->name = request->name;
  request_query(&call->request, &create_bucket,
                DB_VALUES(db_text(request->name), db_number(request->max_history),
                          db_number(request->max_value_bytes), db_number_if(ttl_ms > 0, ttl_ms)),
                kv_on_changed);
}

void srwv_handle_kv_delete_bucket(struct srwv_call *call) {
  const struct srwv_kv_delete_bucket_request *request = call->body;
  if (srwv_is_text(request->name)) {
    request_query(&call->request, &delete_bucket, DB_VALUES(db_text(request->name)), kv_on_changed);
  } else {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid bucket name: expected non-empty UTF-8 text");
  }
}

static void list_buckets_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_kv_list_buckets_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  int rows = PQntuples(result->rows), count = 0;
  response->buckets.items =
      arena_allocate(&call->arena, (size_t)rows * sizeof *response->buckets.items);
  for (int i = 0; i < rows; i++) {
    struct slice name = db_get_bytes(result->rows, i, 0);
    if (srwv_may_use(call, "_kv_", name, ACL_DESCRIBE)) response->buckets.items[count++] = name;
  }
  response->buckets.count = count;
  srwv_respond(call);
}

void srwv_handle_kv_list_buckets(struct srwv_call *call) {
  request_query(&call->request, &list_buckets, NULL, list_buckets_on_done);
}

/* ------------------------------------------------------------------ KvGet */

struct kv_get {
  struct bucket_lookup lookup; /* first */
  struct srwv_call *call;
};

static CONTROL_STATEMENT(
    find_long_entry,
    .sql =
        "SELECT has_bucket, revision, created_at, value"
        "  FROM pgcursus_internal.find_entries(ARRAY[$1], ARRAY[$2], 2147483647)",
    .types = {DB_TEXT, DB_BYTEA}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

static void kv_get_respond(struct srwv_call *call, const struct bucket_entry *entry) {
  const struct srwv_kv_get_request *request = call->body;
  struct srwv_kv_entry_response *response = call->response;
  if (!entry->has_bucket) {
    srwv_fail(call, SRWV_KV_BUCKET_NOT_FOUND, "bucket \"%.*s\" does not exist",
              SLICE_PRINT(request->bucket));
  } else if (entry->revision == 0) {
    srwv_fail(call, SRWV_KV_KEY_NOT_FOUND, "bucket \"%.*s\" has no key \"%.*s\"",
              SLICE_PRINT(request->bucket), SLICE_PRINT(request->key));
  } else {
    *response = (struct srwv_kv_entry_response){.key = request->key,
                                                .value = entry->value,
                                                .revision = entry->revision,
                                                .created_ticks = srwv_ticks(entry->created_us)};
    srwv_respond_large(call, entry->length);
  }
}

static void kv_get_on_long_entry(struct request *base, const struct control_result *result) {
  enum { HAS_BUCKET, REVISION, CREATED_AT, VALUE };
  struct srwv_call *call = (struct srwv_call *)base;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const struct slice value = db_get_bytes(result->rows, 0, VALUE);
  request_set_charge(&call->request, call->charged + value.length);
  kv_get_respond(call, &(struct bucket_entry){
                           .has_bucket = db_get_bool(result->rows, 0, HAS_BUCKET),
                           .revision = db_get_int8(result->rows, 0, REVISION),
                           .created_us = db_get_int8(result->rows, 0, CREATED_AT) + DB_EPOCH_US,
                           .length = value.length,
                           .value = value});
}

static void kv_get_on_done(struct bucket_lookup *lookup, const struct control_result *result,
                           const struct bucket_entry *entry) {
  struct srwv_call *call = ((struct kv_get *)lookup)->call;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
  } else if (entry->length > BUCKET_SHARED_VALUE) {
    request_query(&call->request, &find_long_entry,
                  DB_VALUES(db_text(lookup->bucket), db_text(lookup->key)), kv_get_on_long_entry);
  } else {
    kv_get_respond(call, entry);
  }
}

void srwv_handle_kv_get(struct srwv_call *call) {
  const struct srwv_kv_get_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, request->key, ACL_READ)) return;
  struct kv_get *get = arena_allocate_zeroed(&call->arena, sizeof *get);
  get->call = call;
  get->lookup = (struct bucket_lookup){.bucket = request->bucket,
                                       .key = request->key,
                                       .deadline_us = call->deadline_us,
                                       .on_done = kv_get_on_done};
  bucket_lookups_submit(call->front_end->bucket_lookups, &get->lookup);
}

/* ------------------------------------------------------------------ KvPut, KvDelete, KvPurge */

struct kv_change {
  struct bucket_change change; /* first */
  struct srwv_call *call;
  ev_timer timer; /* retries a large value while the bucket is locked */
};

/* An application may hold the bucket lock for a long time, and each retry resends the value. */
#define BUSY_PAUSE_SECONDS 0.2

static CONTROL_STATEMENT(
    put_long_value,
    .sql =
        "SELECT status, bucket_id, first_revision, created_at, max_value_bytes"
        "  FROM pgcursus_internal.change_bucket($1, ARRAY[$2], ARRAY[$3], ARRAY[0], 20)",
    .types = {DB_TEXT, DB_BYTEA, DB_BYTEA}, .isolation = CONTROL_READ_COMMITTED,
    .is_exclusive = true);

static void kv_change_respond(struct srwv_call *call, const struct bucket_change *change) {
  struct srwv_kv_entry_response *response = call->response;
  if (change->operation != BUCKET_PURGE) {
    *response = (struct srwv_kv_entry_response){.key = change->key,
                                                .value = change->value,
                                                .revision = change->revision,
                                                .created_ticks = srwv_ticks(change->created_us),
                                                .operation = (int8_t)change->operation};
  }
  srwv_respond_large(call, change->value.length);
}

static void kv_change_on_done(struct bucket_change *change, const struct control_result *result) {
  struct srwv_call *call = ((struct kv_change *)change)->call;
  if (result->status == CONTROL_OK) {
    kv_change_respond(call, change);
  } else {
    srwv_fail_with(call, result);
  }
}

static void kv_put_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct kv_change *put = request->state;
  struct bucket_change *change = &put->change;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
  } else if (db_get_int4(result->rows, 0, CHANGE_STATUS) == CHANGE_BUSY) {
    ev_timer_start(call->front_end->loop, &put->timer);
  } else if (db_get_int4(result->rows, 0, CHANGE_STATUS) == CHANGE_NO_BUCKET) {
    srwv_fail(call, SRWV_KV_BUCKET_NOT_FOUND, "bucket \"%.*s\" does not exist",
              SLICE_PRINT(change->bucket));
  } else if (change->value.length > (size_t)db_get_int4(result->rows, 0, CHANGE_MAX_VALUE_BYTES)) {
    srwv_fail(call, SRWV_KV_VALUE_TOO_LARGE,
              "value is too large for bucket \"%.*s\": the limit is %d bytes",
              SLICE_PRINT(change->bucket), db_get_int4(result->rows, 0, CHANGE_MAX_VALUE_BYTES));
  } else {
    change->revision = db_get_int8(result->rows, 0, CHANGE_FIRST_REVISION);
    change->created_us = db_get_int8(result->rows, 0, CHANGE_CREATED_AT) + DB_EPOCH_US;
    notify_end_offset(call->front_end->notifier, db_get_int8(result->rows, 0, CHANGE_BUCKET_ID), 0,
                      change->revision + 1);
    kv_change_respond(call, change);
  }
}

static void kv_put_long(struct ev_loop *loop, ev_timer *timer, int events) {
  struct kv_change *put = timer->data;
  const struct bucket_change *change = &put->change;
  (void)loop;
  (void)events;
  request_query(&put->call->request, &put_long_value,
                DB_VALUES(db_text(change->bucket), db_text(change->key), db_text(change->value)),
                kv_put_on_done);
}

static void kv_change_begin(struct srwv_call *call, struct slice bucket, struct slice key,
                            struct slice value, enum bucket_operation operation) {
  if (!srwv_kv_check(call, bucket, key, ACL_WRITE)) return;
  struct kv_change *change = arena_allocate_zeroed(&call->arena, sizeof *change);
  change->call = call;
  change->change = (struct bucket_change){.bucket = bucket,
                                          .key = key,
                                          .value = value,
                                          .operation = operation,
                                          .deadline_us = call->deadline_us,
                                          .on_done = kv_change_on_done};
  if (value.length > LONG_VALUE) {
    call->state = change;
    ev_timer_init(&change->timer, kv_put_long, BUSY_PAUSE_SECONDS, 0.);
    change->timer.data = change;
    kv_put_long(call->front_end->loop, &change->timer, 0);
  } else {
    bucket_changes_submit(call->front_end->bucket_changes, &change->change);
    call->is_enqueued = true;
  }
}

void srwv_handle_kv_put(struct srwv_call *call) {
  const struct srwv_kv_put_request *request = call->body;
  kv_change_begin(call, request->bucket, request->key, request->value, BUCKET_PUT);
}

void srwv_handle_kv_delete(struct srwv_call *call) {
  const struct srwv_kv_delete_request *request = call->body;
  kv_change_begin(call, request->bucket, request->key, slice_text(""), BUCKET_DELETE);
}

void srwv_handle_kv_purge(struct srwv_call *call) {
  const struct srwv_kv_purge_request *request = call->body;
  kv_change_begin(call, request->bucket, request->key, slice_text(""), BUCKET_PURGE);
}

/* ------------------------------------------------------------------ KvListKeys, KvHistory */

/* Exclusive, so that concurrent listings of a large bucket cannot occupy all connections. */
static CONTROL_STATEMENT(list_keys, .sql = "SELECT * FROM pgcursus_internal.list_keys($1, $2)",
                         .types = {DB_TEXT, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true, .is_exclusive = true);
static CONTROL_STATEMENT(entries_of_key,
                         .sql =
                             "SELECT revision, created_at, operation, value FROM "
                             "pgcursus_internal.entries_of_key($1, $2, $3)",
                         .types = {DB_TEXT, DB_BYTEA, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

/* Computes the encoded size of a list, with `more` bytes per row in addition to `column`, and
 * charges it to the request. If the query failed, responds and returns false. */
static bool kv_measure_list(struct srwv_call *call, const struct control_result *result, int column,
                            size_t more, size_t *bytes) {
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return false;
  }
  *bytes = 4;
  for (int i = 0; i < PQntuples(result->rows); i++) {
    *bytes += more + (size_t)PQgetlength(result->rows, i, column);
  }
  request_set_charge(&call->request, call->charged + *bytes);
  return true;
}

static void list_keys_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_kv_list_keys_response *response = call->response;
  size_t bytes;
  if (!kv_measure_list(call, result, 0, 2, &bytes)) return;
  response->keys.count = PQntuples(result->rows);
  response->keys.items =
      arena_allocate(&call->arena, (size_t)response->keys.count * sizeof *response->keys.items);
  for (int i = 0; i < response->keys.count; i++) {
    response->keys.items[i] = db_get_bytes(result->rows, i, 0);
  }
  srwv_respond_large(call, bytes);
}

void srwv_handle_kv_list_keys(struct srwv_call *call) {
  const struct srwv_kv_list_keys_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, slice_of(NULL, 0), ACL_READ)) return;
  request_query(&call->request, &list_keys,
                DB_VALUES(db_text(request->bucket), db_number(SRWV_MAX_PAYLOAD)),
                list_keys_on_done);
}

static void kv_history_on_done(struct request *base, const struct control_result *result) {
  enum { REVISION, CREATED_AT, OPERATION, VALUE };
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_kv_history_request *request = call->body;
  struct srwv_kv_history_response *response = call->response;
  size_t bytes;
  if (!kv_measure_list(call, result, VALUE, request->key.length + 23, &bytes)) return;
  SRWV_ARRAY(call, response->entries, kv_history_response_entries, PQntuples(result->rows));
  for (int i = 0; i < response->entries.count; i++) {
    response->entries.items[i] = (struct srwv_kv_history_response_entries){
        .key = request->key,
        .value = db_get_bytes(result->rows, i, VALUE),
        .revision = db_get_int8(result->rows, i, REVISION),
        .created_ticks = srwv_ticks(db_get_int8(result->rows, i, CREATED_AT) + DB_EPOCH_US),
        .operation = (int8_t)db_get_int2(result->rows, i, OPERATION)};
  }
  srwv_respond_large(call, bytes);
}

void srwv_handle_kv_history(struct srwv_call *call) {
  const struct srwv_kv_history_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, request->key, ACL_READ)) return;
  request_query(
      &call->request, &entries_of_key,
      DB_VALUES(db_text(request->bucket), db_text(request->key), db_number(SRWV_MAX_PAYLOAD)),
      kv_history_on_done);
}
