#include "protocol/kafka/topics.h"

#include <stdlib.h>

#include "admin/topic_definitions.h"
#include "db/error_code.h"
#include "protocol/kafka/internal_topics.h"
#include "protocol/kafka/kafka.h"

enum kafka_error kafka_topic_failure(struct kafka_call *call, const struct control_result *result,
                                     const char **reason) {
  *reason = arena_copy_text(&call->request.arena, slice_text(result->code));
  if (result->status != CONTROL_REJECTED) {
    return result->status == CONTROL_FAILED ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_REQUEST_TIMED_OUT;
  }
  struct db_error db_error = db_error_parse(result->code, result->detail, &call->request.arena);
  struct slice said = db_error_message(&db_error, &call->request.arena);
  if (said.data) *reason = (const char *)said.data;
  switch (db_error.code) {
    case DB_ERROR_TOPIC_EXISTS:
      *reason = "topic already exists";
      return KAFKA_TOPIC_ALREADY_EXISTS;
    case DB_ERROR_TOPIC_NOT_FOUND:
      *reason = "topic does not exist";
      return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case DB_ERROR_TOPIC_REJECTED:
      return slice_equals_text(db_error_field(&db_error, "field"), "assignments")
                 ? KAFKA_INVALID_REPLICA_ASSIGNMENT
                 : KAFKA_INVALID_PARTITIONS;
    case DB_ERROR_LIMIT_EXCEEDED:
    case DB_ERROR_TOPIC_IN_USE:
    case DB_ERROR_NEEDS_FORCE:
      return KAFKA_POLICY_VIOLATION;
    case DB_ERROR_INVALID_TOPIC_POLICY:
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
  return kafka_topic_failure(kafka_call_of(request), result, &reason);
}

#define LOOKUP_ERRORS(of_invalid_name)                                                \
  {                                                                                   \
    .invalid_name = (of_invalid_name), .unknown = KAFKA_UNKNOWN_TOPIC_OR_PARTITION,   \
    .unknown_id = KAFKA_UNKNOWN_TOPIC_ID, .denied = KAFKA_TOPIC_AUTHORIZATION_FAILED, \
    .unavailable = KAFKA_LEADER_NOT_AVAILABLE, .of_creation = kafka_creation_error    \
  }

static bool begin_set(struct topic_set *set, struct kafka_call *call, int32_t count) {
  static const struct topic_set_errors errors = LOOKUP_ERRORS(KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
  if (!topic_set_begin(set, &call->request, &errors, count)) return false;
  kafka_internal_topics_begin(set, call);
  return true;
}

bool kafka_topics_begin(struct topic_set *set, struct kafka_call *call, int32_t count) {
  return kafka_check_allocation(call, begin_set(set, call, count));
}

void kafka_topics_validate_names(struct topic_set *set) {
  static const struct topic_set_errors errors = LOOKUP_ERRORS(KAFKA_INVALID_TOPIC);
  set->errors = &errors;
}

void kafka_topics_from_list(struct topic_set *set, struct kafka_call *call,
                            const struct control_result *result) {
  struct listed_topics topics =
      topic_definitions_listed(&call->request, result, NULL, slice_of(NULL, 0));
  if (!begin_set(set, call, (int32_t)topics.count + 1)) {
    for (size_t i = 0; i < topics.count; i++) topic_release(topics.items[i]);
    free(topics.items);
    return;
  }
  struct topic *internal = set->built_in; /* until it has been inserted */
  if (internal == NULL) set->count--;
  for (size_t i = 0, next = 0; i < set->count; i++) {
    struct topic_set_item *item = &set->items[i];
    if (internal &&
        (next == topics.count || strcmp(internal->name, topics.items[next]->name) < 0)) {
      item->topic = topic_retain(internal);
      internal = NULL;
    } else {
      item->topic = topics.items[next++];
    }
    item->name = slice_text(item->topic->name);
    if (!access_allows_topic(&call->request, item->topic))
      item->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
  }
  free(topics.items);
}

static void kafka_topics_free(struct kafka_call *call) {
  topic_set_release(call->request.state);
}

void *kafka_topics_create(struct kafka_call *call, size_t size) {
  call->request.state = arena_allocate_small_zeroed(&call->request.arena, size);
  call->on_free = kafka_topics_free;
  return call->request.state;
}

enum kafka_error kafka_partition_error(const struct topic_set_item *item, int32_t partition) {
  if (item->error) return (enum kafka_error)item->error;
  bool exists = partition >= 0 && partition < item->topic->partition_count;
  return exists ? KAFKA_NONE : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
}
