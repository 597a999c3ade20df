/* Mapping of core errors to SRWV error codes (docs/reference/srwv-protocol.md#errors). */
#include <string.h>

#include "db/control.h"
#include "db/error_code.h"
#include "protocol/srwv/srwv.h"

static const enum srwv_error srwv_errors[DB_ERROR_COUNT] = {
    [DB_ERROR_UNKNOWN] = SRWV_UNKNOWN_ERROR,
    [DB_ERROR_TOPIC_NOT_FOUND] = SRWV_TOPIC_NOT_FOUND,
    [DB_ERROR_TOPIC_EXISTS] = SRWV_INVALID_REQUEST,
    [DB_ERROR_TOPIC_REJECTED] = SRWV_INVALID_REQUEST,
    [DB_ERROR_TOPIC_REVISION_CONFLICT] = SRWV_INVALID_REQUEST,
    [DB_ERROR_TOPIC_IN_USE] = SRWV_INVALID_REQUEST,
    [DB_ERROR_NEEDS_FORCE] = SRWV_INVALID_REQUEST,
    [DB_ERROR_TOPIC_ACCESS_DENIED] = SRWV_AUTHORIZATION_FAILED,
    [DB_ERROR_INVALID_TOPIC_POLICY] = SRWV_INVALID_CONFIG,
    [DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS] = SRWV_INVALID_CONFIG,
    [DB_ERROR_PARTITION_NOT_FOUND] = SRWV_PARTITION_NOT_FOUND,
    [DB_ERROR_STALE_LOG] = SRWV_TOPIC_NOT_FOUND,
    [DB_ERROR_GROUP_NOT_FOUND] = SRWV_GROUP_NOT_FOUND,
    [DB_ERROR_GROUP_IN_USE] = SRWV_GROUP_NOT_EMPTY,
    [DB_ERROR_GROUP_REBALANCING] = SRWV_REBALANCE_IN_PROGRESS,
    [DB_ERROR_MEMBER_NOT_FOUND] = SRWV_UNKNOWN_MEMBER_ID,
    [DB_ERROR_STALE_MEMBER_EPOCH] = SRWV_ILLEGAL_GENERATION,
    [DB_ERROR_WRONG_GENERATION] = SRWV_ILLEGAL_GENERATION,
    [DB_ERROR_NOT_OWNER] = SRWV_ILLEGAL_GENERATION,
    [DB_ERROR_OFFSET_OUT_OF_RANGE] = SRWV_INVALID_OFFSET,
    [DB_ERROR_PRODUCER_NOT_FOUND] = SRWV_UNKNOWN_PRODUCER_ID,
    [DB_ERROR_PRODUCER_FENCED] = SRWV_INVALID_PRODUCER_EPOCH,
    [DB_ERROR_TRANSACTION_COMMITTING] = SRWV_INVALID_TXN_STATE,
    [DB_ERROR_TRANSACTION_NOT_ABORTABLE] = SRWV_INVALID_TXN_STATE,
    [DB_ERROR_TRANSACTION_ABORTED] = SRWV_INVALID_TXN_STATE,
    [DB_ERROR_TRANSACTION_TIMED_OUT] = SRWV_TRANSACTION_TIMEOUT,
    [DB_ERROR_TRANSACTION_ALREADY_COMMITTED] = SRWV_INVALID_TXN_STATE,
    [DB_ERROR_COMMIT_REJECTED] = SRWV_INVALID_TXN_STATE,
    [DB_ERROR_OFFSETS_REJECTED] = SRWV_INVALID_TXN_STATE,
    [DB_ERROR_SUBJECT_NOT_FOUND] = SRWV_SUBJECT_NOT_FOUND,
    [DB_ERROR_VERSION_NOT_FOUND] = SRWV_VERSION_NOT_FOUND,
    [DB_ERROR_SCHEMA_NOT_FOUND] = SRWV_SCHEMA_NOT_FOUND,
    [DB_ERROR_DELETED_ALREADY] = SRWV_SUBJECT_NOT_FOUND,
    [DB_ERROR_BUCKET_NOT_FOUND] = SRWV_KV_BUCKET_NOT_FOUND,
    [DB_ERROR_BUCKET_EXISTS] = SRWV_KV_BUCKET_ALREADY_EXISTS,
    [DB_ERROR_VALUE_TOO_LONG] = SRWV_KV_VALUE_TOO_LARGE,
    [DB_ERROR_STORE_NOT_FOUND] = SRWV_OBJ_STORE_NOT_FOUND,
    [DB_ERROR_OBJECT_NOT_FOUND] = SRWV_OBJ_OBJECT_NOT_FOUND,
    [DB_ERROR_CONNECTOR_NOT_FOUND] = SRWV_CONNECTOR_NOT_FOUND,
    [DB_ERROR_CONNECTOR_EXISTS] = SRWV_CONNECTOR_ALREADY_EXISTS,
    [DB_ERROR_CONNECTOR_REJECTED] = SRWV_INVALID_CONNECTOR_CONFIG,
};

enum srwv_error srwv_unavailable_error(const struct srwv_call *call) {
  return call->opcode->access >= SRWV_FOR_GROUPS ? SRWV_COORDINATOR_NOT_AVAILABLE
                                                 : SRWV_UNKNOWN_ERROR;
}

/* Returns the error's "reason" field, or else its code and first field: "topic exists: orders". */
static const char *srwv_describe(struct srwv_call *call, const char *word,
                                 const struct db_error *db_error) {
  struct slice reason = db_error_message(db_error, &call->request.arena);
  if (reason.data) return (const char *)reason.data;
  char *text = arena_copy_text(&call->request.arena, slice_text(word));
  for (char *at = strchr(text, '_'); at; at = strchr(at, '_')) *at = ' ';
  if (db_error->field_count == 0) return text;
  return arena_format(&call->request.arena, "%s: %.*s", text,
                      SLICE_PRINT(db_error->fields[0].value));
}

enum srwv_error srwv_error_of(struct srwv_call *call, const struct control_result *result,
                              const char **text) {
  if (result->status == CONTROL_REJECTED) {
    const struct db_error db_error =
        db_error_parse(result->code, result->detail, &call->request.arena);
    enum srwv_error error = srwv_errors[db_error.code];
    *text = srwv_describe(call, result->code, &db_error);
    return error ? error : SRWV_INVALID_REQUEST;
  }
  *text = arena_copy_text(&call->request.arena, slice_text(result->code));
  if (result->status == CONTROL_FAILED) return SRWV_UNKNOWN_ERROR;
  call->request.outcome = "availability";
  if (result->status == CONTROL_TIMED_OUT) return SRWV_TIMEOUT;
  return srwv_unavailable_error(call);
}

void srwv_fail_with(struct srwv_call *call, const struct control_result *result) {
  const char *text;
  enum srwv_error error = srwv_error_of(call, result, &text);
  srwv_fail(call, error, "%s", text);
}

bool srwv_query_failed(struct srwv_call *call, const struct control_result *result) {
  if (result->status == CONTROL_OK) return false;
  srwv_fail_with(call, result);
  return true;
}

void srwv_respond_result(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (!srwv_query_failed(call, result)) srwv_respond(call);
}
