/* Endpoints for key-value buckets and object stores. Keys and object names are never part of a
 * path, because browsers would resolve names such as "..". */
#include <string.h>

#include "base/base64.h"
#include "http/json.h"
#include "http/management/routes.h"
#include "kv/buckets.h"
#include "kv/objects.h"
#include "server/access.h"

#define MAX_PUT_BODY_BYTES (12u << 20) /* for a value of 8 MiB in base64 */
#define MAX_TTL_MS 3153600000000       /* a century */

static CONTROL_STATEMENT(show_buckets, .base.sql = "SELECT * FROM pgcursus_internal.show_buckets()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_stores, .base.sql = "SELECT * FROM pgcursus_internal.show_stores()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_keys,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_keys($1,$2,$3,$4,$5)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT4, DB_BOOL},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .is_exclusive = true);
static CONTROL_STATEMENT(bucket_deletion_effects,
                         .base.sql = "SELECT * FROM pgcursus_internal.bucket_deletion_effects($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true, .is_exclusive = true);
static CONTROL_STATEMENT(delete_bucket,
                         .base.sql = "SELECT pgcursus_internal.delete_shown_bucket($1,$2::jsonb)",
                         .base.types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .audit = {"delete_bucket", "bucket", 1});
static CONTROL_STATEMENT(show_key_history,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_key_history($1,$2)",
                         .base.types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(show_value_part,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_value_part($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT4}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(
    show_bucket_changes,
    .base.sql = "SELECT * FROM pgcursus_internal.show_bucket_changes($1,$2,$3)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    change_key_at_revision,
    .base.sql = "SELECT * FROM pgcursus_internal.change_key_at_revision($1,$2,$3,$4,$5,$6)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BYTEA, DB_INT4, DB_INT8, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true);
static CONTROL_STATEMENT(
    delete_key_audited,
    .base.sql = "SELECT * FROM pgcursus_internal.delete_key_audited($1,$2,$3,$4,$5)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BOOL, DB_INT8, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true,
    .audit = {"delete_key", "bucket", 1});
static CONTROL_STATEMENT(show_objects,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_objects($1,$2,$3,$4)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT4},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_object_part,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_object_part($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
/* These two are exclusive for the object's name, as in kv/objects.c. */
static CONTROL_STATEMENT(
    save_object_part,
    .base.sql = "SELECT * FROM pgcursus_internal.save_object_part($1,$2,$3,$4,$5,$6,$7)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_INT8, DB_BOOL, DB_BYTEA},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true);
static CONTROL_STATEMENT(delete_object_audited,
                         .base.sql = "SELECT pgcursus_internal.delete_object_audited($2,$1)",
                         .base.types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_exclusive = true, .audit = {"delete_object", "store", 2});
enum { PART_DATA_PARAMETER = 6 };

/* ------------------------------------------------------------------ authorization */

static enum resource resource_of(const struct api_call *call) {
  return operation_concerns(call->request.operation, ON_BUCKET) ? ON_BUCKET : ON_STORE;
}

/* Checks the parameter `bucket` or `store`. On denial, responds and returns false. */
static bool authorize(struct api_call *call) {
  const char *kind = resource_namings[resource_of(call)].name;
  struct slice name = api_text(call, kind);
  if (access_allows(&call->request, resource_of(call), name)) return true;
  api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
             "Access to %s \"%.*s\" is denied by an ACL.", kind, SLICE_PRINT(name));
  return false;
}

static void run_statement(struct api_call *call) {
  if (authorize(call)) api_run_statement(call);
}

/* Decodes the parameter `base64`. If it is invalid, responds and returns false. */
static bool decode_data(struct api_call *call, struct slice *data) {
  struct slice text = api_text(call, "base64");
  *data = slice_text("");
  if (text.length == 0) return true;
  data->data = (const uint8_t *)base64_decode(text, &call->request.arena, &data->length);
  if (data->data) return true;
  api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "base64 is not valid Base64.");
  return false;
}

/* ------------------------------------------------------------------ buckets and stores */

/* Pages after filtering, so that a page reveals nothing about the rows that are denied. */
static void on_listed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  const char *after = (const char *)api_text(call, "after").data;
  int64_t count = 0, limit = api_number(call, "limit");
  int last = 0;
  buffer_append_format(body, "{\"%s\":[", call->route->list);
  for (int row = 0; row < PQntuples(result->rows); row++) {
    const char *name = PQgetvalue(result->rows, row, 0);
    if (after && strcmp(name, after) <= 0) continue;
    if (!access_allows(request, resource_of(call), slice_text(name))) continue;
    if (++count > limit) break;
    if (count > 1) buffer_append_u8(body, ',');
    json_append_row(body, result->rows, row);
    last = row;
  }
  buffer_append_text(body, "],\"next\":");
  if (count > limit) {
    json_append_column(body, result->rows, last, 0);
  } else {
    buffer_append_text(body, "null");
  }
  buffer_append_u8(body, '}');
  api_respond(call);
}

static void list_buckets(struct api_call *call) {
  request_query(&call->request, &show_buckets, NULL, on_listed);
}

static void list_stores(struct api_call *call) {
  request_query(&call->request, &show_stores, NULL, on_listed);
}

static void create_bucket(struct api_call *call) {
  if (!authorize(call)) return;
  buckets_create(&call->request, api_text(call, "bucket"), (int32_t)api_number(call, "max_history"),
                 (int32_t)api_number(call, "max_value_bytes"), api_number(call, "ttl_ms"),
                 api_respond_empty);
}

static void create_store(struct api_call *call) {
  if (!authorize(call)) return;
  objects_create_store(&call->request, api_text(call, "store"), api_respond_empty);
}

static void put_object_part(struct api_call *call) {
  struct slice data;
  if (!decode_data(call, &data)) return;
  call->values[PART_DATA_PARAMETER] = db_text(data);
  run_statement(call);
}

/* ------------------------------------------------------------------ keys */

static void on_value_part(struct request *request, const struct control_result *result) {
  struct api_call *call = (struct api_call *)request;
  struct json_object *part = api_parse_row(call, result, "key");
  if (part == NULL) return;
  json_append_value(&call->reply.body, part);
  api_respond(call);
}

static void get_value_part(struct api_call *call) {
  if (authorize(call)) request_query(&call->request, &show_value_part, call->values, on_value_part);
}

struct key_change {
  struct bucket_change change;
  struct api_call *call;
};

static void on_key_changed(struct bucket_change *change, const struct control_result *result) {
  struct api_call *call = container_of(change, struct key_change, change)->call;
  if (api_query_failed(call, result)) return;
  buffer_append_format(&call->reply.body, "{\"revision\":%lld}", (long long)change->revision);
  api_respond(call);
}

/* Like authorize(), and also checks the parameter `key`. */
static bool admit_change(struct api_call *call) {
  if (!authorize(call)) return false;
  if (api_text(call, "key").length <= INT16_MAX) return true;
  api_reject(call, MHD_HTTP_CONTENT_TOO_LARGE, "invalid_parameter", "The key exceeds %d bytes.",
             INT16_MAX);
  return false;
}

static struct db_value optional_number(const struct api_call *call, const char *name) {
  return api_text(call, name).data ? db_number(api_number(call, name)) : DB_NULL;
}

static void put_key(struct api_call *call) {
  struct slice key = api_text(call, "key"), value = api_text(call, "value");
  if ((!value.data && !decode_data(call, &value)) || !admit_change(call)) return;
  if (api_text(call, "expected_revision").data || api_text(call, "expected_version").data) {
    request_query(&call->request, &change_key_at_revision,
                  DB_VALUES(db_text(api_text(call, "bucket")), db_text(key), db_text(value),
                            db_number(BUCKET_PUT), optional_number(call, "expected_revision"),
                            optional_number(call, "expected_version")),
                  api_respond_row);
    return;
  }
  struct key_change *change = arena_allocate_zeroed(&call->request.arena, sizeof *change);
  change->call = call;
  change->change = (struct bucket_change){.bucket = api_text(call, "bucket"),
                                          .key = key,
                                          .value = value,
                                          .operation = BUCKET_PUT,
                                          .deadline_us = call->request.deadline_us,
                                          .on_done = on_key_changed};
  buckets_change(&call->request, &change->change);
}

static void delete_key(struct api_call *call) {
  if (admit_change(call)) api_run_statement(call);
}

/* ------------------------------------------------------------------ routes */

#define BUCKET REQUIRED("bucket", "Bucket name")
#define KEY REQUIRED("key", "The key")
#define EXPECTED_REVISION                                                                       \
  OPTIONAL("expected_revision",                                                                 \
           "Fail unless the key has this revision; 0: unless it has no value", .type = DB_INT8, \
           .maximum = INT64_MAX)
#define EXPECTED_VERSION                                                                           \
  OPTIONAL("expected_version", "Fail unless the bucket still has this `version`", .type = DB_INT8, \
           .maximum = INT64_MAX)
#define STORE REQUIRED("store", "Store name")
#define OBJECT REQUIRED("name", "Object name")
#define PREFIX OPTIONAL("prefix", "Only names that start with this text")
#define PAGE                                                                        \
  OPTIONAL("after", "`next` from the previous response"),                           \
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT4, .minimum = 1, \
               .maximum = 500, .otherwise = 100, .has_default = true)

const struct api_route bucket_routes[] = {
    {"GET",
     "/buckets",
     {OPERATION_LIST_BUCKETS},
     "Lists the key-value buckets by name.",
     {PAGE},
     .handle = list_buckets,
     .list = "buckets",
     .response = "`buckets`, each with its settings, its latest `revision` and `changed_at`; and "
                 "`next`, which is `null` on the last page."},
    {"POST",
     "/buckets",
     {OPERATION_CREATE_BUCKET},
     "Creates a key-value bucket.",
     {REQUIRED("bucket", "Bucket name", .is_new_name = true),
      OPTIONAL("max_history", "Entries retained per key", .type = DB_INT4, .minimum = 1,
               .maximum = INT32_MAX, .otherwise = 1, .has_default = true),
      OPTIONAL("max_value_bytes", "Maximum size of a value", .type = DB_INT4, .maximum = INT32_MAX,
               .otherwise = 1 << 20, .has_default = true),
      OPTIONAL("ttl_ms", "Time after which entries expire; 0: never", .type = DB_INT8,
               .maximum = MAX_TTL_MS, .has_default = true)},
     .handle = create_bucket},
    {"DELETE",
     "/buckets/{bucket}",
     {OPERATION_DELETE_BUCKET},
     "Deletes a bucket with all its keys.",
     {BUCKET, SHOWN},
     .statement = &delete_bucket,
     .handle = run_statement,
     .is_silent = true},
    {"GET",
     "/buckets/{bucket}/effects/delete",
     {OPERATION_DELETE_BUCKET},
     "Tells how many keys deleting a bucket would remove.",
     {BUCKET},
     .statement = &bucket_deletion_effects,
     .handle = run_statement,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/buckets/{bucket}/keys",
     {OPERATION_READ_BUCKET},
     "Lists the keys of a bucket that have a value, in bytewise order.",
     {BUCKET, PREFIX, PAGE,
      OPTIONAL("deleted", "List the deleted keys that have a history instead",
               .has_default = true)},
     .is_metered = true,
     .statement = &show_keys,
     .handle = run_statement,
     .response = "The bucket's settings; `keys`, each with `key`, `revision`, `created_at`, "
                 "`bytes` and the first 200 bytes as `value`; and `next`. Binary values are "
                 "returned as `{\"base64\": \"...\"}`."},
    {"PUT",
     "/buckets/{bucket}/keys",
     {OPERATION_WRITE_BUCKET},
     "Sets the value of a key. The body may have 12 MiB.",
     {BUCKET, KEY, OPTIONAL("value", "The value as text; empty by default"),
      OPTIONAL("base64", "The value in Base64, if `value` is omitted"), EXPECTED_REVISION,
      EXPECTED_VERSION},
     .is_metered = true,
     .max_body_bytes = MAX_PUT_BODY_BYTES,
     .handle = put_key,
     .response = "The new `revision`."},
    {"DELETE",
     "/buckets/{bucket}/keys",
     {OPERATION_WRITE_BUCKET},
     "Deletes a key.",
     {BUCKET, KEY,
      OPTIONAL("purge", "Also remove its history", .type = DB_BOOL, .has_default = true),
      EXPECTED_REVISION, EXPECTED_VERSION},
     .statement = &delete_key_audited,
     .handle = delete_key,
     .response = "The new `revision`."},
    {"GET",
     "/buckets/{bucket}/value",
     {OPERATION_READ_BUCKET},
     "Returns up to 1 MiB of the value of a key.",
     {BUCKET, KEY, OPTIONAL("position", "Byte offset", .maximum = 1 << 30, .has_default = true)},
     .is_metered = true,
     .statement = &show_value_part,
     .handle = get_value_part,
     .response = "The data as `base64`; `bytes`, the size of the value; and its revision as "
                 "`version`."},
    {"GET",
     "/buckets/{bucket}/changes",
     {OPERATION_READ_BUCKET},
     "Returns the changes after a revision, without waiting. Changes are kept for at least a "
     "minute.",
     {BUCKET, OPTIONAL("key", "Only changes of this key"),
      OPTIONAL("after", "`next` from the previous response; by default the latest revision")},
     .is_metered = true,
     .statement = &show_bucket_changes,
     .handle = run_statement,
     .response = "`changes`, each with `revision`, `operation` (`put`, `delete` or `purge`), `key` "
                 "and the value as `base64`; `next`; and `version`, which changes when the bucket "
                 "is deleted and created again."},
    {"GET",
     "/buckets/{bucket}/history",
     {OPERATION_READ_BUCKET},
     "Returns the retained revisions of a key, newest first: at most 100, and about 4 MiB.",
     {BUCKET, KEY},
     .is_metered = true,
     .statement = &show_key_history,
     .handle = run_statement,
     .list = "entries",
     .response =
         "`entries`, each with `revision`, `created_at`, `operation` (`put` or `delete`), "
         "`bytes`, the first 128 KiB as `value`, the number of `older` revisions, and the bucket's "
         "`max_history` and `version`."},

    {"GET",
     "/stores",
     {OPERATION_READ_STORE},
     "Lists the object stores by name.",
     {PAGE},
     .handle = list_stores,
     .list = "stores",
     .response = "`stores`, each with `created_at`, `objects` and `bytes`, and `next`. The totals "
                 "are `null` for a store with more than 1,000 objects."},
    {"POST",
     "/stores",
     {OPERATION_CREATE_STORE},
     "Creates an object store if it does not exist.",
     {REQUIRED("store", "Store name", .is_new_name = true)},
     .handle = create_store},
    {"GET",
     "/stores/{store}/objects",
     {OPERATION_READ_STORE},
     "Lists the objects of a store by name.",
     {STORE, PREFIX, PAGE},
     .statement = &show_objects,
     .handle = run_statement,
     .response = "`objects`, each with `name`, `bytes`, `content_type` and `created_at`, and "
                 "`next`."},
    {"DELETE",
     "/stores/{store}/objects",
     {OPERATION_WRITE_STORE},
     "Deletes an object.",
     {OBJECT, STORE},
     .statement = &delete_object_audited,
     .is_silent = true,
     .handle = run_statement},
    {"GET",
     "/stores/{store}/content",
     {OPERATION_READ_STORE},
     "Returns up to 1 MiB of an object.",
     {STORE, OBJECT,
      OPTIONAL("position", "Byte offset", .maximum = INT64_MAX, .has_default = true)},
     .is_metered = true,
     .statement = &show_object_part,
     .handle = run_statement,
     .response = "The data as `base64`; `bytes`, the size of the object; and `version`, which "
                 "changes when the object is replaced."},
    {"PUT",
     "/stores/{store}/content",
     {OPERATION_WRITE_STORE},
     "Uploads an object, or one part of it. The last part atomically replaces an object of the "
     "same "
     "name. An upload expires after an hour of inactivity.",
     {OBJECT, STORE, OPTIONAL("content_type", "Media type, in the first part"),
      OPTIONAL("upload", "`upload` from the previous response; omitted in the first part"),
      OPTIONAL("position", "Total size of the earlier parts", .maximum = INT64_MAX,
               .has_default = true),
      OPTIONAL("is_last", "`false` if more parts follow", .otherwise = true, .has_default = true),
      OPTIONAL("base64", "The data in Base64; empty by default")},
     .is_metered = true,
     .statement = &save_object_part,
     .handle = put_object_part,
     .response = "`upload`, the ID of the upload."},
    {0},
};
