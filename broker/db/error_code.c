/* The words of refusals, as they stand in SQL. */
#include "db/error_code.h"

#include <json-c/json.h>

static const char *const words[REFUSAL_COUNT] = {
    [REFUSAL_TOPIC_NOT_FOUND] = "topic_not_found",
    [REFUSAL_TOPIC_EXISTS] = "topic_exists",
    [REFUSAL_TOPIC_REFUSED] = "topic_refused",
    [REFUSAL_TOPIC_REVISION_CONFLICT] = "topic_revision_conflict",
    [REFUSAL_TOPIC_IN_USE] = "topic_in_use",
    [REFUSAL_TOPIC_ACCESS_DENIED] = "topic_access_denied",
    [REFUSAL_INVALID_TOPIC_POLICY] = "invalid_topic_policy",
    [REFUSAL_INVALID_MIN_IN_SYNC_REPLICAS] = "invalid_min_in_sync_replicas",
    [REFUSAL_PARTITION_NOT_FOUND] = "partition_not_found",
    [REFUSAL_LEADER_ELECTION_REJECTED] = "leader_election_rejected",
    [REFUSAL_STALE_LOG] = "stale_log",
    [REFUSAL_GROUP_NOT_FOUND] = "group_not_found",
    [REFUSAL_GROUP_DIFFERS] = "group_differs",
    [REFUSAL_GROUP_IN_USE] = "group_in_use",
    [REFUSAL_GROUP_REBALANCING] = "group_rebalancing",
    [REFUSAL_GROUP_EPOCH_MISMATCH] = "group_epoch_mismatch",
    [REFUSAL_INVALID_SUBSCRIPTION] = "invalid_subscription",
    [REFUSAL_TOPIC_NEEDED] = "topic_needed",
    [REFUSAL_TOPIC_NOT_ASSIGNED_TO_GROUP] = "topic_not_assigned_to_group",
    [REFUSAL_MEMBER_NOT_FOUND] = "member_not_found",
    [REFUSAL_NO_MEMBER_ID] = "no_member_id",
    [REFUSAL_WRONG_GENERATION] = "wrong_generation",
    [REFUSAL_NOT_OWNER] = "not_owner",
    [REFUSAL_OFFSET_REGRESSION] = "offset_regression",
    [REFUSAL_OFFSET_OUT_OF_RANGE] = "offset_out_of_range",
    [REFUSAL_PRODUCER_NOT_FOUND] = "producer_not_found",
    [REFUSAL_PRODUCER_REFUSED] = "producer_refused",
    [REFUSAL_PRODUCER_FENCED] = "producer_fenced",
    [REFUSAL_PRODUCER_REINITIALIZATION_REQUIRED] = "producer_reinitialization_required",
    [REFUSAL_EPOCH_NOT_FOUND] = "epoch_not_found",
    [REFUSAL_TRANSACTION_COMMITTING] = "transaction_committing",
    [REFUSAL_TRANSACTION_NOT_ABORTABLE] = "transaction_not_abortable",
    [REFUSAL_TRANSACTION_ABORTED] = "transaction_aborted",
    [REFUSAL_TRANSACTION_NOT_BEGUN] = "transaction_not_begun",
    [REFUSAL_TRANSACTION_TIMED_OUT] = "transaction_timed_out",
    [REFUSAL_TRANSACTION_ALREADY_COMMITTED] = "transaction_already_committed",
    [REFUSAL_COMMIT_REFUSED] = "commit_refused",
    [REFUSAL_OFFSETS_REFUSED] = "offsets_refused",
    [REFUSAL_INVALID_PATTERN] = "invalid_pattern",
    [REFUSAL_SNAPSHOT_VERSION_EXCEEDS_STREAM] = "snapshot_version_exceeds_stream",
    [REFUSAL_SNAPSHOT_OUTDATED] = "snapshot_outdated",
    [REFUSAL_SUBJECT_NOT_FOUND] = "subject_not_found",
    [REFUSAL_VERSION_NOT_FOUND] = "version_not_found",
    [REFUSAL_SCHEMA_NOT_FOUND] = "schema_not_found",
    [REFUSAL_REFERENCE_NOT_FOUND] = "reference_not_found",
    [REFUSAL_SUBJECT_CHANGED] = "subject_changed",
    [REFUSAL_MODE_FORBIDS] = "mode_forbids",
    [REFUSAL_NUMBER_TAKEN] = "number_taken",
    [REFUSAL_SCHEMA_IN_USE] = "schema_in_use",
    [REFUSAL_DELETED_ALREADY] = "deleted_already",
    [REFUSAL_NOT_DELETED_YET] = "not_deleted_yet",
    [REFUSAL_BUCKET_NOT_FOUND] = "bucket_not_found",
    [REFUSAL_BUCKET_EXISTS] = "bucket_exists",
    [REFUSAL_BUCKET_REFUSED] = "bucket_refused",
    [REFUSAL_VALUE_TOO_LONG] = "value_too_long",
    [REFUSAL_STORE_NOT_FOUND] = "store_not_found",
    [REFUSAL_OBJECT_NOT_FOUND] = "object_not_found",
    [REFUSAL_OBJECT_REFUSED] = "object_refused",
};

enum refusal_code refusal_code_of(struct slice word) {
  for (unsigned code = REFUSAL_UNKNOWN + 1; code < REFUSAL_COUNT; code++) {
    if (slice_equals_text(word, words[code])) return (enum refusal_code)code;
  }
  return REFUSAL_UNKNOWN;
}

static struct slice copy(const char *text, struct arena *arena) {
  return slice_text(arena_copy_text(arena, slice_text(text)));
}

struct refusal refusal_read(const char *word, const char *fields, struct arena *arena) {
  struct refusal refusal = {.code = refusal_code_of(slice_text(word))};
  struct json_object *object = *fields ? json_tokener_parse(fields) : NULL;
  if (json_object_is_type(object, json_type_object)) {
    json_object_object_foreach(object, name, value) {
      if (refusal.field_count == REFUSAL_MAX_FIELDS) break;
      refusal.fields[refusal.field_count].name = copy(name, arena);
      refusal.fields[refusal.field_count++].value =
          copy(value ? json_object_get_string(value) : "", arena);
    }
  }
  json_object_put(object);
  return refusal;
}

struct slice refusal_field(const struct refusal *refusal, const char *name) {
  for (unsigned i = 0; i < refusal->field_count; i++) {
    if (slice_equals_text(refusal->fields[i].name, name)) return refusal->fields[i].value;
  }
  return slice_of(NULL, 0);
}
