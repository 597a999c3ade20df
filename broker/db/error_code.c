/* Maps the error names that SQL raises to enum db_error_code. */
#include "db/error_code.h"

#include <json-c/json.h>

#include "base/json_scan.h"

static const char *const code_names[DB_ERROR_COUNT] = {
    [DB_ERROR_TOPIC_NOT_FOUND] = "topic_not_found",
    [DB_ERROR_TOPIC_EXISTS] = "topic_exists",
    [DB_ERROR_TOPIC_REJECTED] = "topic_rejected",
    [DB_ERROR_TOPIC_REVISION_CONFLICT] = "topic_revision_conflict",
    [DB_ERROR_TOPIC_IN_USE] = "topic_in_use",
    [DB_ERROR_TOPIC_ACCESS_DENIED] = "topic_access_denied",
    [DB_ERROR_INVALID_TOPIC_POLICY] = "invalid_topic_policy",
    [DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS] = "invalid_min_in_sync_replicas",
    [DB_ERROR_PARTITION_NOT_FOUND] = "partition_not_found",
    [DB_ERROR_LEADER_ELECTION_REJECTED] = "leader_election_rejected",
    [DB_ERROR_STALE_LOG] = "stale_log",
    [DB_ERROR_GROUP_NOT_FOUND] = "group_not_found",
    [DB_ERROR_GROUP_DIFFERS] = "group_differs",
    [DB_ERROR_GROUP_IN_USE] = "group_in_use",
    [DB_ERROR_GROUP_REBALANCING] = "group_rebalancing",
    [DB_ERROR_GROUP_EPOCH_MISMATCH] = "group_epoch_mismatch",
    [DB_ERROR_HISTORY_CHANGED] = "history_changed",
    [DB_ERROR_NOT_A_QUEUE] = "not_a_queue",
    [DB_ERROR_POSITION_LOST] = "position_lost",
    [DB_ERROR_NEEDS_FORCE] = "needs_force",
    [DB_ERROR_EFFECTS_CHANGED] = "effects_changed",
    [DB_ERROR_INVALID_RECEIPT] = "invalid_receipt",
    [DB_ERROR_INVALID_PAGE] = "invalid_page",
    [DB_ERROR_LEASE_LOST] = "lease_lost",
    [DB_ERROR_INVALID_SUBSCRIPTION] = "invalid_subscription",
    [DB_ERROR_TOPIC_NEEDED] = "topic_needed",
    [DB_ERROR_TOPIC_NOT_ASSIGNED_TO_GROUP] = "topic_not_assigned_to_group",
    [DB_ERROR_INSTANCE_FENCED] = "instance_fenced",
    [DB_ERROR_MEMBER_NOT_FOUND] = "member_not_found",
    [DB_ERROR_NO_MEMBER_ID] = "no_member_id",
    [DB_ERROR_STALE_MEMBER_EPOCH] = "stale_member_epoch",
    [DB_ERROR_WRONG_GENERATION] = "wrong_generation",
    [DB_ERROR_NOT_OWNER] = "not_owner",
    [DB_ERROR_OFFSET_REGRESSION] = "offset_regression",
    [DB_ERROR_OFFSET_OUT_OF_RANGE] = "offset_out_of_range",
    [DB_ERROR_PRODUCER_NOT_FOUND] = "producer_not_found",
    [DB_ERROR_PRODUCER_REJECTED] = "producer_rejected",
    [DB_ERROR_PRODUCER_FENCED] = "producer_fenced",
    [DB_ERROR_PRODUCER_REINITIALIZATION_REQUIRED] = "producer_reinitialization_required",
    [DB_ERROR_EPOCH_NOT_FOUND] = "epoch_not_found",
    [DB_ERROR_TRANSACTION_COMMITTING] = "transaction_committing",
    [DB_ERROR_TRANSACTION_NOT_ABORTABLE] = "transaction_not_abortable",
    [DB_ERROR_TRANSACTION_ABORTED] = "transaction_aborted",
    [DB_ERROR_TRANSACTION_NOT_BEGUN] = "transaction_not_begun",
    [DB_ERROR_TRANSACTION_TIMED_OUT] = "transaction_timed_out",
    [DB_ERROR_TRANSACTION_ALREADY_COMMITTED] = "transaction_already_committed",
    [DB_ERROR_COMMIT_REJECTED] = "commit_rejected",
    [DB_ERROR_OFFSETS_REJECTED] = "offsets_rejected",
    [DB_ERROR_SNAPSHOT_VERSION_EXCEEDS_STREAM] = "snapshot_version_exceeds_stream",
    [DB_ERROR_SNAPSHOT_OUTDATED] = "snapshot_outdated",
    [DB_ERROR_SUBJECT_NOT_FOUND] = "subject_not_found",
    [DB_ERROR_VERSION_NOT_FOUND] = "version_not_found",
    [DB_ERROR_SCHEMA_NOT_FOUND] = "schema_not_found",
    [DB_ERROR_REFERENCE_NOT_FOUND] = "reference_not_found",
    [DB_ERROR_SUBJECT_CHANGED] = "subject_changed",
    [DB_ERROR_MODE_FORBIDS] = "mode_forbids",
    [DB_ERROR_NUMBER_TAKEN] = "number_taken",
    [DB_ERROR_VERSION_NOT_NEXT] = "version_not_next",
    [DB_ERROR_IMPORT_NEEDS_FORCE] = "import_needs_force",
    [DB_ERROR_SCHEMA_IN_USE] = "schema_in_use",
    [DB_ERROR_DELETED_ALREADY] = "deleted_already",
    [DB_ERROR_NOT_DELETED_YET] = "not_deleted_yet",
    [DB_ERROR_BUCKET_NOT_FOUND] = "bucket_not_found",
    [DB_ERROR_BUCKET_EXISTS] = "bucket_exists",
    [DB_ERROR_BUCKET_REJECTED] = "bucket_rejected",
    [DB_ERROR_VALUE_TOO_LONG] = "value_too_long",
    [DB_ERROR_KEY_REVISION_CONFLICT] = "key_revision_conflict",
    [DB_ERROR_STORE_NOT_FOUND] = "store_not_found",
    [DB_ERROR_OBJECT_NOT_FOUND] = "object_not_found",
    [DB_ERROR_OBJECT_REJECTED] = "object_rejected",
    [DB_ERROR_CONNECTOR_NOT_FOUND] = "connector_not_found",
    [DB_ERROR_CONNECTOR_EXISTS] = "connector_exists",
    [DB_ERROR_CONNECTOR_REJECTED] = "connector_rejected",
    [DB_ERROR_USER_NOT_FOUND] = "user_not_found",
    [DB_ERROR_USER_EXISTS] = "user_exists",
    [DB_ERROR_USER_REVISION_CONFLICT] = "user_revision_conflict",
    [DB_ERROR_USER_REJECTED] = "user_rejected",
    [DB_ERROR_LIMIT_EXCEEDED] = "limit_exceeded",
    [DB_ERROR_GROUP_FULL] = "group_full",
};

enum db_error_code db_error_code_of(struct slice code_name) {
  for (unsigned code = DB_ERROR_UNKNOWN + 1; code < DB_ERROR_COUNT; code++) {
    if (slice_equals_text(code_name, code_names[code])) return (enum db_error_code)code;
  }
  return DB_ERROR_UNKNOWN;
}

static struct slice copy(const char *text, struct arena *arena) {
  return slice_text(arena_copy_text(arena, slice_text(text)));
}

struct db_error db_error_parse(const char *code_name, const char *fields, struct arena *arena) {
  struct db_error error = {.code = db_error_code_of(slice_text(code_name))};
  struct json_object *object = json_scan_parse_own(slice_text(fields));
  if (json_object_is_type(object, json_type_object)) {
    json_object_object_foreach(object, name, value) {
      if (error.field_count == DB_ERROR_MAX_FIELDS) break;
      error.fields[error.field_count].name = copy(name, arena);
      error.fields[error.field_count++].value =
          copy(value ? json_object_get_string(value) : "", arena);
    }
  }
  json_object_put(object);
  return error;
}

struct slice db_error_field(const struct db_error *error, const char *name) {
  for (unsigned i = 0; i < error->field_count; i++) {
    if (slice_equals_text(error->fields[i].name, name)) return error->fields[i].value;
  }
  return slice_of(NULL, 0);
}

struct slice db_error_message(const struct db_error *error, struct arena *arena) {
  struct slice reason = db_error_field(error, "reason"), hint = db_error_field(error, "hint");
  if (!reason.data || !hint.data) return reason;
  return slice_text(arena_format(arena, "%.*s; %.*s", SLICE_PRINT(reason), SLICE_PRINT(hint)));
}
