/* The route that erases chosen records.
 *
 * The key is personal data. It travels only in the body, which is neither logged nor audited, so a
 * preview is a POST too.
 *
 * An erasure can take seconds, and waits for the transactions of the topic's workers. At READ
 * COMMITTED each such wait ends with the lock timeout, which releases the workers that queue behind
 * it, and the call is retried until the request's deadline. */
#include <ctype.h>
#include <json-c/json.h>

#include "base/base64.h"
#include "base/clock.h"
#include "db/error_code.h"
#include "http/management/management_private.h"
#include "http/management/routes.h"

#define MAX_TIME_MS 253402300799999 /* the end of the year 9999 */

/* $1 is only for is_exclusive. It limits a principal's erasures to one connection, which leaves the
 * others to its producers' transactions. */
static CONTROL_STATEMENT(
    records_erase,
    .base.sql = "SELECT * FROM pgcursus_internal.erase_for_client($2,$3,$4,$5,$6,$7,$8,false)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BYTEA, DB_INT4, DB_TEXT, DB_INT8, DB_INT8, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true,
    .audit = {"erase_records", "topic", 2});
static CONTROL_STATEMENT(
    records_erase_preview,
    .base.sql = "SELECT * FROM pgcursus_internal.erase_for_client($2,$3,$4,$5,$6,$7,$8,true)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BYTEA, DB_INT4, DB_TEXT, DB_INT8, DB_INT8, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true, .is_read_only = true,
    .audit = {NULL, "topic", 2});

enum erasure_parameter {
  TOPIC,
  KEY,
  KEY_BASE64,
  PARTITION,
  OFFSETS,
  SINCE,
  UNTIL,
  MAX_COUNT,
  PREVIEW
};

static void on_erased(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->status == CONTROL_REJECTED) {
    struct db_error error = db_error_parse(result->code, result->detail, &request->arena);
    struct slice reason = db_error_field(&error, "reason");
    if (reason.length) { /* it already names the topic */
      api_reject(call, MHD_HTTP_BAD_REQUEST, result->code, "%c%s.", toupper(reason.data[0]),
                 (const char *)reason.data + 1);
      return;
    }
  }
  if (result->status == CONTROL_TIMED_OUT) {
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "timed_out",
               "The erasure timed out: repeat it. It waits for other erasures, and for "
               "the open transactions of the topic's workers.");
    return;
  }
  if (!call->values[PREVIEW].number) management_of(call)->changed_us = clock_monotonic_us();
  api_respond_row(request, result);
}

/* Whether the body lacks the member or has a string. A null must not select every key. */
static bool is_text_or_absent(const struct api_call *call, const char *name) {
  struct json_object *member;
  return !json_object_object_get_ex(call->body, name, &member) ||
         json_object_is_type(member, json_type_string);
}

/* Returns NULL, or why the key is invalid. */
static const char *read_key(struct api_call *call, struct db_value *key) {
  if (exchange_query(call->exchange, "key") || exchange_query(call->exchange, "key_base64")) {
    return "The key must be in the body, because proxies log URLs.";
  }
  if (!is_text_or_absent(call, "key") || !is_text_or_absent(call, "key_base64")) {
    return "The key must be a string.";
  }
  *key = call->values[KEY];
  if (call->values[KEY_BASE64].is_null) return NULL;
  if (!key->is_null) return "Only one of key and key_base64 may be given.";
  size_t length;
  const char *bytes = base64_decode(call->values[KEY_BASE64].bytes, &call->request.arena, &length);
  if (bytes == NULL) return "key_base64 is not valid Base64.";
  *key = db_text(slice_of(bytes, length));
  return NULL;
}

static void erase(struct api_call *call) {
  const struct db_value *values = call->values;
  struct db_value key;
  const char *problem = read_key(call, &key);
  if (problem) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "%s", problem);
    return;
  }
  const char *turn = arena_format(&call->request.arena, "erasure by %llu",
                                  (unsigned long long)identity_key(call->request.identity));
  request_query(&call->request, values[PREVIEW].number ? &records_erase_preview : &records_erase,
                DB_VALUES(db_text(slice_text(turn)), values[TOPIC], key, values[PARTITION],
                          values[OFFSETS], values[SINCE], values[UNTIL], values[MAX_COUNT]),
                on_erased);
}

const struct api_route erasure_routes[] = {
    {"POST",
     "/topics/{topic}/erase",
     {OPERATION_DELETE_RECORDS},
     "[Erases](../guides/topics.md#erase-a-customers-data-gdpr) the records that meet all given "
     "conditions, with their copies. It needs a key, `offsets`, `since` or `until`.",
     {[TOPIC] = REQUIRED("topic", "Topic name"),
      [KEY] = OPTIONAL("key",
                       "The key or aggregate, only in the body. An empty string is the empty key"),
      [KEY_BASE64] = OPTIONAL("key_base64", "The same in Base64, for a binary key"),
      [PARTITION] =
          OPTIONAL("partition", "Partition number", .type = DB_INT4, .maximum = INT32_MAX),
      [OFFSETS] = OPTIONAL(
          "offsets", "Up to a million offsets of that partition, as a string such as `3,5,10-20`"),
      [SINCE] = OPTIONAL("since", "The first append time, in Unix milliseconds", .type = DB_INT8,
                         .maximum = MAX_TIME_MS),
      [UNTIL] = OPTIONAL("until", "The first append time to keep", .type = DB_INT8,
                         .maximum = MAX_TIME_MS),
      [MAX_COUNT] = OPTIONAL("max_count", "Erase nothing if the three counts add up to more",
                             .type = DB_INT8, .maximum = INT64_MAX),
      [PREVIEW] = OPTIONAL("preview", "Only count", .type = DB_BOOL, .has_default = true)},
     .handle = erase,
     .response = "The counts `records`, `delayed` and `dead_letters`."},
    {0},
};
