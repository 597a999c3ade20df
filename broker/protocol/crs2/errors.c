/* Mapping of core errors and database failures to CRS2 error codes and fields. */
#include <string.h>

#include "db/error_code.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/publish.h"

/* Error templates have the form `code|field|field=text`. A field takes the value of the same name,
 * or the text with each {name} substituted. Fields without a value are omitted. */
#define MAX_VALUES 16

struct values {
  struct error_field list[MAX_VALUES];
  size_t count;
};

static struct slice value_of(const struct values *values, struct slice name) {
  for (size_t i = 0; i < values->count; i++) {
    if (slice_equals(values->list[i].name, name)) return values->list[i].value;
  }
  return slice_of(NULL, 0);
}

static struct slice fill_in(struct call *call, struct slice text, const struct values *values) {
  struct buffer out = {0};
  for (size_t i = 0; i < text.length; i++) {
    if (text.data[i] == '{') {
      struct slice name = slice_of(text.data + i + 1, 0);
      while (name.data[name.length] != '}') name.length++;
      buffer_append_slice(&out, value_of(values, name));
      i += name.length + 1;
    } else {
      buffer_append_u8(&out, text.data[i]);
    }
  }
  struct slice filled = arena_copy(&call->request.arena, buffer_slice(&out));
  buffer_release(&out);
  return filled;
}

static void fail_as(struct call *call, const char *error, const struct values *values,
                    const char *message) {
  struct error_field fields[MAX_VALUES];
  size_t count = 0;
  struct slice code = slice_of(error, strcspn(error, "|"));
  for (error += code.length; *error == '|' && count < MAX_VALUES;) {
    struct slice name = slice_of(error + 1, strcspn(error + 1, "|="));
    struct slice value = value_of(values, name);
    error += 1 + name.length;
    if (*error == '=') {
      value = slice_of(error + 1, strcspn(error + 1, "|"));
      error += 1 + value.length;
      value = fill_in(call, value, values);
    }
    if (value.data) fields[count++] = (struct error_field){.name = name, .value = value};
  }
  code = fill_in(call, code, values);
  call_fail_with(call, (const char *)code.data, fields, count, message);
}

/* ------------------------------------------------------------------ rejections */

static const char *const rejections[DB_ERROR_COUNT] = {
    [DB_ERROR_UNKNOWN] = "command_failed|reason",
    [DB_ERROR_TOPIC_NOT_FOUND] = "topic_not_found|topic",
    [DB_ERROR_TOPIC_REJECTED] = "create_topic_failed|topic|reason",
    [DB_ERROR_TOPIC_REVISION_CONFLICT] = "topic_revision_conflict|topic|expected|reason",
    [DB_ERROR_TOPIC_IN_USE] = "topic_delete_blocked|topic|reason",
    [DB_ERROR_NEEDS_FORCE] = "create_topic_failed|topic|reason",
    [DB_ERROR_TOPIC_ACCESS_DENIED] = "NOT_AUTHORIZED_FOR_TOPIC|operation|topic",
    [DB_ERROR_INVALID_TOPIC_POLICY] = "invalid_topic_policy|field|reason",
    [DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS] =
        "invalid_min_in_sync_replicas|value|replication_factor",
    [DB_ERROR_PARTITION_NOT_FOUND] = "partition_not_found|topic|partition",
    [DB_ERROR_LEADER_ELECTION_REJECTED] = "leader_election_rejected|topic|partition|broker|reason",
    [DB_ERROR_STALE_LOG] = "topic_not_found",
    [DB_ERROR_GROUP_NOT_FOUND] = "group_not_found|group",
    [DB_ERROR_GROUP_DIFFERS] = "register_group_failed|reason",
    [DB_ERROR_GROUP_IN_USE] = "command_failed|group",
    [DB_ERROR_GROUP_REBALANCING] = "command_failed|group",
    [DB_ERROR_GROUP_EPOCH_MISMATCH] = "group_epoch_mismatch|group",
    [DB_ERROR_HISTORY_CHANGED] = "history_changed|group",
    [DB_ERROR_INVALID_SUBSCRIPTION] = "invalid_subscription|reason",
    [DB_ERROR_TOPIC_NEEDED] = "missing_topic|command",
    [DB_ERROR_TOPIC_NOT_ASSIGNED_TO_GROUP] = "topic_not_assigned_to_group|expected|actual",
    [DB_ERROR_MEMBER_NOT_FOUND] = "member_not_found|member|group",
    [DB_ERROR_NO_MEMBER_ID] = "join_group_failed|reason",
    [DB_ERROR_STALE_MEMBER_EPOCH] = "GEN_MISMATCH|current|requested|group|member",
    [DB_ERROR_WRONG_GENERATION] = "GEN_MISMATCH|current|requested|group|member",
    [DB_ERROR_NOT_OWNER] = "NOT_OWNER|partition|member|group|generation|topic",
    [DB_ERROR_OFFSET_REGRESSION] = "offset_regression|reason",
    [DB_ERROR_OFFSET_OUT_OF_RANGE] = "OFFSET_OUT_OF_RANGE|partition|requested|earliest|latest",
    [DB_ERROR_PRODUCER_NOT_FOUND] = "transaction_not_found|reason",
    [DB_ERROR_PRODUCER_REJECTED] = "init_producer_failed|reason",
    [DB_ERROR_PRODUCER_FENCED] = "producer_fenced|transactional_id|current_epoch|requested_epoch",
    [DB_ERROR_PRODUCER_REINITIALIZATION_REQUIRED] =
        "producer_reinitialization_required|transactional_id|epoch",
    [DB_ERROR_EPOCH_NOT_FOUND] = "transaction_begin_failed|reason",
    [DB_ERROR_TRANSACTION_COMMITTING] =
        "init_producer_failed|reason=the last transaction is being committed; retry END_TXN",
    [DB_ERROR_TRANSACTION_NOT_ABORTABLE] = "transaction_not_abortable|transactional_id|state",
    [DB_ERROR_TRANSACTION_ABORTED] = "transaction_aborted|transactional_id",
    [DB_ERROR_TRANSACTION_NOT_BEGUN] = "transaction_aborted|transactional_id",
    [DB_ERROR_TRANSACTION_TIMED_OUT] = "transaction_aborted|transactional_id",
    [DB_ERROR_TRANSACTION_ALREADY_COMMITTED] = "transaction_already_committed|transactional_id",
    [DB_ERROR_COMMIT_REJECTED] = "transaction_commit_failed|state|reason",
    [DB_ERROR_OFFSETS_REJECTED] = "transaction_offsets_failed|reason",
    [DB_ERROR_SNAPSHOT_VERSION_EXCEEDS_STREAM] = "snapshot_version_exceeds_stream|version|current",
    [DB_ERROR_SNAPSHOT_OUTDATED] = "snapshot_save_failed|reason",
    [DB_ERROR_LIMIT_EXCEEDED] = "limit_exceeded|limit|maximum|reason",
    [DB_ERROR_GROUP_FULL] = "limit_exceeded|limit|maximum|reason",
};

/* Per-command overrides. */
static const struct {
  enum db_error_code rejection;
  enum command_id command;
  const char *error;
} exceptions[] = {
    {DB_ERROR_TOPIC_IN_USE, COMMAND_CREATE, "create_topic_failed|topic|reason"},
    {DB_ERROR_TOPIC_IN_USE, COMMAND_TRUNCATE, "topic_truncate_blocked|topic|reason"},
    {DB_ERROR_TOPIC_IN_USE, COMMAND_TRUNCATE_INSTANCE, "topic_truncate_blocked|topic|reason"},
    {DB_ERROR_PRODUCER_NOT_FOUND, COMMAND_BEGIN_TXN, "transaction_begin_failed|reason"},
};

/* The reason for a failed commit starts with another core error code, which is translated too. */
static struct slice translate_cause(struct call *call, struct slice reason) {
  size_t length = strspn((const char *)reason.data, "abcdefghijklmnopqrstuvwxyz_");
  enum db_error_code cause = db_error_code_of(slice_of(reason.data, length));
  if (cause == DB_ERROR_UNKNOWN) return reason;
  return slice_text(arena_format(&call->request.arena, "%.*s%s",
                                 (int)strcspn(rejections[cause], "|"), rejections[cause],
                                 reason.data + length));
}

static void fail_rejected(struct call *call, const char *word, const char *detail) {
  struct db_error rejection = db_error_parse(word, detail, &call->request.arena);
  struct values values = {.list = {FIELD_TEXT("command", call->command->name)}, .count = 1};
  for (unsigned i = 0; i < rejection.field_count; i++) {
    struct slice name = rejection.fields[i].name, value = rejection.fields[i].value;
    if (slice_equals_text(name, "reason")) {
      value = rejection.code == DB_ERROR_COMMIT_REJECTED
                  ? translate_cause(call, value)
                  : db_error_message(&rejection, &call->request.arena);
    }
    values.list[values.count++] = (struct error_field){.name = name, .value = value};
  }
  const char *error = rejections[rejection.code];
  for (size_t i = 0; i < sizeof exceptions / sizeof *exceptions; i++) {
    bool fits =
        exceptions[i].rejection == rejection.code && exceptions[i].command == call->command->id;
    if (fits) error = exceptions[i].error;
  }
  call->is_rejected = true;
  fail_as(call, error, &values, NULL);
}

/* ------------------------------------------------------------------ failures */

/* Default errors for a query that did not succeed. */
static const char *const statuses[] = {
    [CONTROL_UNAVAILABLE] = "cluster_metadata_unavailable|command",
    [CONTROL_EXHAUSTED] = "cluster_metadata_unavailable|command",
    [CONTROL_UNKNOWN] = "cluster_metadata_unavailable|command",
    [CONTROL_TIMED_OUT] = "request_timeout|outcome=not_accepted",
    [CONTROL_FAILED] = "command_failed|reason",
};

/* Per-command overrides: one for permanent failures, and one for a database outage or an unknown
 * outcome. */
#define COORDINATOR_UNAVAILABLE "coordinator_not_available|reason"
#define COORDINATOR "coordinator_error|reason", COORDINATOR_UNAVAILABLE
#define SYNC_FAILED "transaction_sync_failed|reason"

static const struct failure {
  enum command_id command;
  const char *failed, *unavailable;
} failures[] = {
    {COMMAND_CREATE, "create_topic_failed|topic|reason", NULL},
    {COMMAND_ALTER_TOPIC_CONFIG, "alter_topic_config_failed|reason", NULL},
    {COMMAND_DELETE, "delete_topic_failed|topic|reason", NULL},
    {COMMAND_TRUNCATE, "truncate_topic_failed|topic|reason", NULL},
    {COMMAND_TRUNCATE_INSTANCE, "truncate_topic_failed|topic|reason", NULL},
    {COMMAND_REGISTER_GROUP, "register_group_failed|reason", COORDINATOR_UNAVAILABLE},
    {COMMAND_JOIN_GROUP, "join_group_failed|reason", COORDINATOR_UNAVAILABLE},
    {COMMAND_GROUP_STATUS, "group_status_failed|reason", COORDINATOR_UNAVAILABLE},
    {COMMAND_SYNC_GROUP, COORDINATOR},
    {COMMAND_LEAVE_GROUP, COORDINATOR},
    {COMMAND_HEARTBEAT, COORDINATOR},
    {COMMAND_STREAM, "command_failed|reason", COORDINATOR_UNAVAILABLE},
    {COMMAND_LIST_GROUPS, COORDINATOR},
    {COMMAND_FETCH_OFFSET, COORDINATOR},
    {COMMAND_COMMIT_OFFSET, COORDINATOR},
    {COMMAND_BATCH_COMMIT, COORDINATOR},
    {COMMAND_INIT_PRODUCER_ID, "init_producer_failed|reason", SYNC_FAILED},
    {COMMAND_BEGIN_TXN, "transaction_begin_failed|reason", SYNC_FAILED},
    {COMMAND_SEND_OFFSETS_TO_TXN, "transaction_offsets_failed|reason", SYNC_FAILED},
    {COMMAND_END_TXN, "transaction_{result}_failed|reason", SYNC_FAILED},
    {COMMAND_TXN_STATUS, SYNC_FAILED, SYNC_FAILED},
    {COMMAND_TXN_PUBLISH, "transaction_publish_failed|reason", SYNC_FAILED},
    {COMMAND_TXN_APPEND_STREAM, "transaction_stream_failed|reason", SYNC_FAILED},
    {COMMAND_CLUSTER_STATUS, NULL, "fsm_not_available|command"},
    {COMMAND_LIST_CLUSTER, NULL, "fsm_not_available|command"},
    {COMMAND_ELECT_LEADER, NULL, "fsm_not_available|command"},
};

/* Returns NULL if the default applies. */
static const char *error_of_failure(const struct call *call, enum control_status status) {
  const struct failure *failure = failures, *end = failures + sizeof failures / sizeof *failures;
  while (failure < end && failure->command != call->command->id) failure++;
  if (failure == end || status == CONTROL_TIMED_OUT) return NULL;
  if (status == CONTROL_FAILED) return failure->failed;
  if (status == CONTROL_EXHAUSTED && !failure->unavailable) return failure->failed;
  /* These templates have no reason field to say that the change may have been applied. */
  if (status == CONTROL_UNKNOWN && !failure->failed) return NULL;
  return failure->unavailable;
}

static void fail_control(struct call *call, const char *error, enum control_status status,
                         const char *reason) {
  const struct values values = {
      .list = {FIELD_TEXT("command", call->command->name),
               FIELD_SLICE("topic", call->arguments.topic),
               FIELD_SLICE("result", call->arguments.result), FIELD_TEXT("reason", reason)},
      .count = 4};
  bool has_reason = error || status == CONTROL_FAILED;
  fail_as(call, error ? error : statuses[status], &values, has_reason ? NULL : reason);
}

void call_fail_control_status(struct call *call, enum control_status status, const char *reason) {
  fail_control(call, NULL, status, reason);
}

void call_fail_control(struct call *call, const struct control_result *result) {
  if (result->status == CONTROL_REJECTED) {
    fail_rejected(call, result->code, result->detail);
  } else {
    fail_control(call, error_of_failure(call, result->status), result->status, result->code);
  }
}

/* ------------------------------------------------------------------ appends */

/* Errors for a failed append; the first matching entry wins. An empty code means the command's
 * append_failure. */
static const struct {
  enum append_status status;
  enum command_id command; /* 0: any */
  const char *error;
} appends[] = {
    {APPEND_NO_PARTITION, 0, "partition_not_found|partition"},
    {APPEND_TOO_FEW_REPLICAS, 0,
     "insufficient_in_sync_replicas|current|required={expected}|reason=" APPEND_REPLICAS_HINT},
    {APPEND_STORAGE_LIMIT, 0,
     "|reason=storage limit exceeded: {current} bytes are in use, and max_storage_bytes is "
     "{expected}"},
    {APPEND_STALE_EPOCH, 0, "stale_producer_epoch|producer|current|got={epoch}"},
    {APPEND_SEQUENCE_GAP, COMMAND_APPEND_STREAM,
     "|reason=the producer's next sequence is {expected}, got {current}"},
    {APPEND_SEQUENCE_GAP, 0,
     "|reason=idempotency gap for producer {producer}: expected {expected}, got {current}"},
    {APPEND_WRONG_FIRST_SEQUENCE, COMMAND_APPEND_STREAM,
     "|reason=the producer's next sequence is {expected}, got {current}"},
    {APPEND_WRONG_FIRST_SEQUENCE, 0,
     "|reason=idempotency error for producer {producer}: expected {expected}, got {current}"},
    {APPEND_ORIGINAL_UNKNOWN, COMMAND_APPEND_STREAM,
     "|reason=the producer has used sequence {sequence} for another event"},
    {APPEND_ORIGINAL_UNKNOWN, 0, "|reason=a duplicate whose original offset is no longer known"},
    {APPEND_TOO_MANY_DELAYED, 0,
     "|reason=the topic has reached the limit of {expected} delayed records"},
    /* events */
    {APPEND_VERSION_CONFLICT, COMMAND_APPEND_STREAM, "version_conflict|current|expected={version}"},
    {APPEND_VERSION_CONFLICT, 0,
     "stream_version_conflict|current|expected={version}|next={expected}"},
    {APPEND_STREAM_RESERVED, 0,
     "|reason=the stream is reserved: another transaction has appended to it and has not ended"},
    {APPEND_VERSION_TAKEN, 0, "aggregate_identity_conflict|sequence={version}"},
    {APPEND_EVENT_ID_TAKEN, 0, "aggregate_identity_conflict|event_id"},
    {APPEND_ORIGINAL_REMOVED, 0, "aggregate_proof_unavailable|sequence={version}"},
    /* in a transaction */
    {APPEND_NO_TRANSACTION, 0,
     "transaction_not_found|reason=transactional id {transactional_id} is not initialized"},
    {APPEND_FENCED, 0,
     "producer_fenced|transactional_id|current_epoch={current}|requested_epoch={epoch}"},
    {APPEND_NOT_OPEN, 0, "|reason=transaction {transactional_id} is {state}"},
    {APPEND_CONTENT_DIFFERS, 0,
     "|reason=seqNum {sequence} conflicts with existing client sequence"},
    {APPEND_OVER_CAPACITY, 0,
     "transaction_publish_failed|reason=transaction capacity exceeded: {expected} {unit}"},
    /* failures */
    {APPEND_TIMED_OUT, 0, "request_timeout|outcome=not_accepted"},
    {APPEND_UNAVAILABLE, 0, "cluster_metadata_unavailable|command"},
    {APPEND_UNKNOWN, COMMAND_PUBLISH, "replication_unavailable|reason=outcome unknown: {reason}"},
    {APPEND_UNKNOWN, COMMAND_APPEND_STREAM, "|reason=outcome unknown: {reason}"},
    {APPEND_UNKNOWN, 0, "transaction_sync_failed|reason=outcome unknown: {reason}"},
};

void publish_fail(struct publish *publish, const struct append_result *result) {
  static const char *const states[] = {"aborted", "prepare_commit", "prepare_abort", "committed",
                                       "aborted"};
  struct call *call = publish->call;
  const struct log_record *record = &publish->record;
  bool is_state = result->current >= 0 && result->current <= TRANSACTION_ABORTED;
  const struct values values = {
      .list = {FIELD_TEXT("command", call->command->name), FIELD_TEXT("reason", result->reason),
               FIELD_NUMBER(call, "current", result->current),
               FIELD_NUMBER(call, "expected", result->expected),
               FIELD_NUMBER(call, "partition", publish->produce.item.partition),
               FIELD_SLICE("producer", publish->producer_id),
               FIELD_NUMBER(call, "epoch", publish->producer_epoch),
               FIELD_NUMBER(call, "sequence", record->sequence),
               FIELD_NUMBER(call, "version", record->aggregate_version),
               FIELD_SLICE("event_id", record->event_id),
               FIELD_SLICE("transactional_id", publish->transaction.transactional_id),
               FIELD_TEXT("state", states[is_state ? result->current : TRANSACTION_NOT_BEGUN]),
               FIELD_TEXT("unit", result->expected == 10000 ? "records" : "bytes")},
      .count = 13};
  const char *error = "|reason={reason}";
  for (size_t i = sizeof appends / sizeof *appends; i-- > 0;) {
    bool fits = appends[i].command == 0 || appends[i].command == call->command->id;
    if (appends[i].status == result->status && fits) error = appends[i].error;
  }
  if (*error == '|') {
    error = arena_format(&call->request.arena, "%s%s", call->command->append_failure, error);
  }
  call->is_rejected = result->status < APPEND_UNAVAILABLE;
  fail_as(call, error, &values, result->status == APPEND_UNAVAILABLE ? result->reason : NULL);
}
