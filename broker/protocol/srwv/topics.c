/* Topic lookup and auto-creation for SRWV requests. */
#include <stdlib.h>

#include "admin/topic_admin.h"
#include "admin/topic_definitions.h"
#include "protocol/srwv/srwv.h"

static int srwv_creation_error(struct request *request, const struct control_result *result) {
  const char *text;
  return (int)srwv_error_of(srwv_call_of(request), result, &text);
}

bool srwv_authorize(struct srwv_call *call, enum resource resource, struct slice name) {
  if (access_allows(&call->request, resource, name)) return true;
  srwv_fail(
      call, resource == ON_GROUP ? SRWV_GROUP_AUTHORIZATION_FAILED : SRWV_AUTHORIZATION_FAILED,
      "permission denied for %s \"%.*s\"", resource_namings[resource].name, SLICE_PRINT(name));
  return false;
}

bool srwv_topic_name_is_valid(struct slice name) {
  return topic_name_is_valid(name) && !slice_equals_text(name, "__consumer_offsets");
}

const char *srwv_topic_error_message(int error) {
  switch (error) {
    case SRWV_INVALID_REQUEST:
      return "invalid topic name";
    case SRWV_TOPIC_NOT_FOUND:
      return "topic does not exist";
    case SRWV_PARTITION_NOT_FOUND:
      return "partition does not exist";
    case SRWV_AUTHORIZATION_FAILED:
      return "permission denied for topic";
    default:
      return "could not look up topic";
  }
}

static void srwv_take_topic(struct request *request) {
  struct srwv_call *call = srwv_call_of(request);
  struct topic_set_item *item = call->topics.items;
  if (item->error == SRWV_NONE && call->needs_partition &&
      (call->partition < 0 || call->partition >= item->topic->partition_count)) {
    item->error = SRWV_PARTITION_NOT_FOUND;
  }
  const char *problem = srwv_topic_error_message(item->error);
  if (item->error == SRWV_NONE) {
    call->on_found(call, item->topic);
  } else if (call->on_topic_error) {
    call->on_topic_error(call, (enum srwv_error)item->error, problem);
  } else {
    srwv_fail(call, (enum srwv_error)item->error, "%s: %.*s", problem, SLICE_PRINT(item->name));
  }
}

/* A client that may not create a missing topic gets an authorization error. */
void srwv_create_missing(struct srwv_call *call, void (*on_done)(struct request *request)) {
  if (!call->request.config->auto_create_topics) {
    on_done(&call->request);
    return;
  }
  call->request.state = &call->topics;
  topic_set_create_missing(&call->topics, on_done);
}

static void srwv_take_or_create(struct request *request) {
  srwv_create_missing(srwv_call_of(request), srwv_take_topic);
}

bool srwv_begin_topics(struct srwv_call *call, int32_t count) {
  static const struct topic_set_errors errors = {.invalid_name = SRWV_INVALID_REQUEST,
                                                 .unknown = SRWV_TOPIC_NOT_FOUND,
                                                 .unknown_id = SRWV_TOPIC_NOT_FOUND,
                                                 .denied = SRWV_AUTHORIZATION_FAILED,
                                                 .unavailable = SRWV_UNKNOWN_ERROR,
                                                 .of_creation = srwv_creation_error};
  bool has_items = topic_set_begin(&call->topics, &call->request, &errors, count);
  call->topics.error_if_unavailable = (int)srwv_unavailable_error(call);
  return srwv_check_allocation(call, has_items);
}

void srwv_find_topics(struct srwv_call *call, const struct slice *names, int32_t count,
                      void (*on_done)(struct request *request)) {
  if (!srwv_begin_topics(call, count)) return;
  for (int32_t i = 0; i < count; i++) call->topics.items[i].name = names[i];
  call->topics.on_done = on_done;
  topic_set_find(&call->topics);
}

void srwv_find_topic(struct srwv_call *call, struct slice name, bool creates,
                     void (*on_found)(struct srwv_call *call, struct topic *topic)) {
  if (!srwv_begin_topics(call, 1)) return;
  /* The cached definition may predate a newly added partition. */
  if (call->needs_partition && call->partition < INT32_MAX) {
    call->topics.items->min_partitions = call->partition + 1;
  }
  call->topics.on_done = creates ? srwv_take_or_create : srwv_take_topic;
  call->topics.items->name = name;
  if (!srwv_topic_name_is_valid(name)) call->topics.items->error = SRWV_INVALID_REQUEST;
  call->on_found = on_found;
  topic_set_find(&call->topics);
}

void srwv_find_partition(struct srwv_call *call, struct slice name, int32_t partition, bool creates,
                         void (*on_found)(struct srwv_call *call, struct topic *topic)) {
  call->needs_partition = true;
  call->partition = partition;
  srwv_find_topic(call, name, creates, on_found);
}

static void srwv_take_list(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct listed_topics topics = topic_definitions_listed(request, result, NULL, slice_of(NULL, 0));
  void (*on_done)(struct request * request) = call->topics.on_done;
  if (!srwv_begin_topics(call, (int32_t)topics.count)) {
    listed_topics_release(topics);
    return;
  }
  for (size_t i = 0; i < topics.count; i++) {
    struct topic_set_item *item = &call->topics.items[i];
    item->topic = topics.items[i];
    item->name = slice_text(item->topic->name);
    item->error = access_allows_topic(request, item->topic) ? SRWV_NONE : SRWV_AUTHORIZATION_FAILED;
  }
  free(topics.items);
  on_done(request);
}

void srwv_list_topics(struct srwv_call *call, void (*on_done)(struct request *request)) {
  call->topics.on_done = on_done;
  topic_admin_list(&call->request, srwv_take_list);
}

void srwv_respond_topic_change(struct request *request, const struct control_result *result) {
  topics_forget(request->front_end->services.topics, srwv_call_of(request)->topics.items->name);
  srwv_respond_result(request, result);
}
