#include "protocol/kafka/topics.h"

#include "db/error_code.h"
#include "protocol/kafka/kafka.h"

enum kafka_error kafka_topic_failure(struct kafka_call *call, const struct control_result *result,
                                     const char **reason) {
  *reason = arena_copy_text(&call->request.arena, slice_text(result->code));
  if (result->status != CONTROL_REJECTED) {
    return result->status == CONTROL_FAILED ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_REQUEST_TIMED_OUT;
  }
  struct db_error db_error = db_error_parse(result->code, result->detail, &call->request.arena);
  struct slice said = db_error_field(&db_error, "reason");
  if (said.data) *reason = (const char *)said.data;
  switch (db_error.code) {
    case DB_ERROR_TOPIC_EXISTS:
      *reason = "topic already exists";
      return KAFKA_TOPIC_ALREADY_EXISTS;
    case DB_ERROR_TOPIC_NOT_FOUND:
      *reason = "topic does not exist";
      return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case DB_ERROR_TOPIC_REJECTED:
      return KAFKA_INVALID_PARTITIONS;
    case DB_ERROR_LIMIT_EXCEEDED:
    case DB_ERROR_TOPIC_IN_USE:
      return KAFKA_POLICY_VIOLATION;
    case DB_ERROR_INVALID_TOPIC_POLICY:
    case DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS:
      return KAFKA_INVALID_CONFIG;
    default:
      return KAFKA_UNKNOWN_SERVER_ERROR;
  }
}

const char *kafka_invalid_topic_name(struct kafka_call *call, struct slice name) {
  return arena_format(&call->request.arena,
                      "invalid topic name \"%.*s\": expected 1 to 249 ASCII letters, digits, "
                      "'.', '_' or '-'",
                      SLICE_PRINT(name));
}

static int kafka_creation_error(struct request *request, const struct control_result *result) {
  const char *reason;
  return kafka_topic_failure((struct kafka_call *)request, result, &reason);
}

void kafka_topics_begin(struct topic_set *set, struct kafka_call *call, int32_t count) {
  static const struct topic_set_errors errors = {.invalid_name = KAFKA_INVALID_TOPIC,
                                                 .unknown = KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                                                 .unknown_id = KAFKA_UNKNOWN_TOPIC_ID,
                                                 .denied = KAFKA_TOPIC_AUTHORIZATION_FAILED,
                                                 .unavailable = KAFKA_LEADER_NOT_AVAILABLE,
                                                 .of_creation = kafka_creation_error};
  topic_set_begin(set, &call->request, &errors, count);
}
