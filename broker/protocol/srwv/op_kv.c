/* Key-value buckets and their entries
 * (docs/reference/srwv-protocol.md#key-value-buckets-and-objects). Reads and writes of small values
 * are batched across clients; large values get their own query. */
#include "base/text.h"
#include "db/control.h"
#include "kv/buckets.h"
#include "kv/read.h"
#include "kv/write.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/stores.h"
#include "server/access.h"

#define LONGEST_TTL_MS 3153600000000 /* a century */

/* ------------------------------------------------------------------ authorization */

bool srwv_is_text(struct slice name) {
  return name.length > 0 && text_is_storable(name);
}

bool srwv_kv_check(struct srwv_call *call, struct slice bucket, struct slice key) {
  if (!srwv_is_text(bucket)) {
    srwv_fail(call, SRWV_KV_BUCKET_NOT_FOUND, "invalid bucket name");
  } else if (key.data && !srwv_is_text(key)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid key: expected non-empty UTF-8 text");
  } else {
    return srwv_authorize(call, ON_BUCKET, bucket);
  }
  return false;
}

/* ------------------------------------------------------------------ buckets */

void srwv_handle_kv_create_bucket(struct srwv_call *call) {
  const struct srwv_kv_create_bucket_request *request = call->body;
  struct srwv_kv_create_bucket_response *response = call->response;
  if (!srwv_is_text(request->name)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid bucket name: expected non-empty UTF-8 text");
    return;
  }
  if (!srwv_authorize(call, ON_BUCKET, request->name)) return;
  int64_t ttl_ms = request->ttl_ms < LONGEST_TTL_MS ? request->ttl_ms : 0;
  response->name = request->name;
  buckets_create(&call->request, request->name, request->max_history, request->max_value_bytes,
                 ttl_ms, srwv_respond_result);
}

void srwv_handle_kv_delete_bucket(struct srwv_call *call) {
  const struct srwv_kv_delete_bucket_request *request = call->body;
  if (!srwv_is_text(request->name)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid bucket name: expected non-empty UTF-8 text");
  } else if (srwv_authorize(call, ON_BUCKET, request->name)) {
    buckets_delete(&call->request, request->name, srwv_respond_result);
  }
}

static void list_buckets_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_kv_list_buckets_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct name_list names = buckets_listed(request, result);
  int32_t count = 0;
  response->buckets.items = names.items; /* filtered in place */
  for (size_t i = 0; i < names.count; i++) {
    struct slice name = names.items[i];
    if (access_allows(request, ON_BUCKET, name)) response->buckets.items[count++] = name;
  }
  response->buckets.count = count;
  srwv_respond(call);
}

void srwv_handle_kv_list_buckets(struct srwv_call *call) {
  buckets_list(&call->request, list_buckets_on_done);
}

/* ------------------------------------------------------------------ KvGet */

struct kv_get {
  struct bucket_lookup lookup;
  struct srwv_call *call;
};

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
  struct srwv_call *call = srwv_call_of(base);
  if (srwv_query_failed(call, result)) return;
  const struct bucket_entry entry = buckets_large_entry(result);
  request_set_charge(&call->request, call->request.charged + entry.length);
  kv_get_respond(call, &entry);
}

static void kv_get_on_done(struct bucket_lookup *lookup, const struct control_result *result,
                           const struct bucket_entry *entry) {
  struct srwv_call *call = container_of(lookup, struct kv_get, lookup)->call;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
  } else if (entry->length > BUCKET_SHARED_VALUE) {
    buckets_get_large(&call->request, lookup->bucket, lookup->key, kv_get_on_long_entry);
  } else {
    kv_get_respond(call, entry);
  }
}

void srwv_handle_kv_get(struct srwv_call *call) {
  const struct srwv_kv_get_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, request->key)) return;
  struct kv_get *get = arena_allocate_zeroed(&call->request.arena, sizeof *get);
  get->call = call;
  get->lookup = (struct bucket_lookup){.bucket = request->bucket,
                                       .key = request->key,
                                       .principal = identity_key(call->request.identity),
                                       .deadline_us = call->request.deadline_us,
                                       .on_done = kv_get_on_done};
  bucket_lookups_submit(call->request.front_end->services.bucket_lookups, &get->lookup);
}

/* ------------------------------------------------------------------ KvPut, KvDelete, KvPurge */

struct kv_change {
  struct bucket_change change;
  struct srwv_call *call;
};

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
  struct srwv_call *call = container_of(change, struct kv_change, change)->call;
  if (!srwv_query_failed(call, result)) kv_change_respond(call, change);
}

static void kv_change_begin(struct srwv_call *call, struct slice bucket, struct slice key,
                            struct slice value, enum bucket_operation operation) {
  if (!srwv_kv_check(call, bucket, key)) return;
  struct kv_change *change = arena_allocate_zeroed(&call->request.arena, sizeof *change);
  change->call = call;
  change->change = (struct bucket_change){.bucket = bucket,
                                          .key = key,
                                          .value = value,
                                          .operation = operation,
                                          .deadline_us = call->request.deadline_us,
                                          .on_done = kv_change_on_done};
  buckets_change(&call->request, &change->change);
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

/* Charges the request for a list whose items encode to `bytes`, and responds. */
static void kv_respond_list(struct srwv_call *call, size_t bytes) {
  bytes += 4; /* the count */
  request_set_charge(&call->request, call->request.charged + bytes);
  srwv_respond_large(call, bytes);
}

static void list_keys_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_kv_list_keys_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct name_list keys = buckets_listed(request, result);
  size_t bytes = 0;
  for (size_t i = 0; i < keys.count; i++) bytes += 2 + keys.items[i].length;
  response->keys.items = keys.items;
  response->keys.count = (int32_t)keys.count;
  kv_respond_list(call, bytes);
}

void srwv_handle_kv_list_keys(struct srwv_call *call) {
  const struct srwv_kv_list_keys_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, slice_of(NULL, 0))) return;
  buckets_list_keys(&call->request, request->bucket, SRWV_MAX_PAYLOAD, list_keys_on_done);
}

static void kv_history_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_kv_history_request *request = call->body;
  struct srwv_kv_history_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct key_history history = buckets_history(base, result);
  size_t bytes = 0;
  if (!SRWV_ARRAY_OR_FAIL(call, response->entries, kv_history_response_entries, history.count))
    return;
  for (size_t i = 0; i < history.count; i++) {
    const struct key_revision *entry = &history.items[i];
    response->entries.items[i] =
        (struct srwv_kv_history_response_entries){.key = request->key,
                                                  .value = entry->value,
                                                  .revision = entry->revision,
                                                  .created_ticks = srwv_ticks(entry->created_us),
                                                  .operation = (int8_t)entry->operation};
    bytes += 23 + request->key.length + entry->value.length;
  }
  kv_respond_list(call, bytes);
}

void srwv_handle_kv_history(struct srwv_call *call) {
  const struct srwv_kv_history_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, request->key)) return;
  buckets_read_history(&call->request, request->bucket, request->key, SRWV_MAX_PAYLOAD,
                       kv_history_on_done);
}
