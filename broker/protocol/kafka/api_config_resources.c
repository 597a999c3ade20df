/* ListConfigResources (KIP-1142). Version 0 lists only client metrics subscriptions (KIP-1000). */
#include "admin/metrics_subscriptions.h"
#include "admin/topic_admin.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/configs.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"
#include "server/rows.h"

#define ALL_TYPES \
  (RESOURCE_TOPIC | RESOURCE_BROKER | RESOURCE_LOGGERS | RESOURCE_CLIENT_METRICS | RESOURCE_GROUP)

struct resources_call {
  struct topic_set topics; /* first */
  struct name_list groups;
  int types; /* the requested resource types, each of which is one bit */
};

static void resources_fail(struct kafka_call *call, enum kafka_error error) {
  ((struct list_config_resources_response *)call->response)->error_code = (int16_t)error;
  kafka_respond(call);
}

static void resources_add(struct list_config_resources_response *response, enum resource_type type,
                          struct slice name) {
  response->config_resources.items[response->config_resources.count++] =
      (struct list_config_resources_response_config_resources){.resource_name = name,
                                                               .resource_type = (int8_t)type};
}

static void resources_respond(struct kafka_call *call) {
  struct list_config_resources_response *response = call->response;
  const struct resources_call *found = call->request.state;
  const struct broker_list *brokers = brokers_list(&call->request);
  const struct metrics_subscriptions *subscriptions =
      call->request.front_end->services.metrics_subscriptions;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->config_resources,
                           list_config_resources_response_config_resources,
                           found->groups.count + subscriptions->count + 2 * (size_t)brokers->count +
                               found->topics.count))
    return;
  response->config_resources.count = 0;
  for (size_t i = 0; i < subscriptions->count && found->types & RESOURCE_CLIENT_METRICS; i++) {
    resources_add(response, RESOURCE_CLIENT_METRICS,
                  slice_text(arena_copy_text(&call->request.arena, subscriptions->items[i].name)));
  }
  for (size_t i = 0; i < found->groups.count; i++)
    resources_add(response, RESOURCE_GROUP, found->groups.items[i]);
  for (unsigned i = 0; i < brokers->count; i++) {
    struct slice id = slice_text(arena_format(&call->request.arena, "%d", brokers->all[i].number));
    if (found->types & RESOURCE_LOGGERS) resources_add(response, RESOURCE_LOGGERS, id);
    if (found->types & RESOURCE_BROKER) resources_add(response, RESOURCE_BROKER, id);
  }
  for (unsigned i = 0; i < found->topics.count; i++)
    resources_add(response, RESOURCE_TOPIC, found->topics.items[i].name);
  kafka_respond(call);
}

static void resources_on_topics(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->status != CONTROL_OK) {
    resources_fail(call, KAFKA_REQUEST_TIMED_OUT);
    return;
  }
  kafka_topics_from_list(request->state, call, result);
  resources_respond(call);
}

static void resources_list_topics(struct kafka_call *call) {
  if (((struct resources_call *)call->request.state)->types & RESOURCE_TOPIC) {
    topic_admin_list(&call->request, resources_on_topics);
  } else {
    resources_respond(call);
  }
}

static void resources_on_groups(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->status != CONTROL_OK) {
    resources_fail(call, KAFKA_REQUEST_TIMED_OUT);
    return;
  }
  ((struct resources_call *)request->state)->groups = rows_to_names(request, result);
  resources_list_topics(call);
}

/* The requested types as a bit set; 0 if one of them is unknown. */
static int resources_read_types(const struct kafka_call *call) {
  const struct list_config_resources_request *request = call->body;
  if (call->version == 0) return RESOURCE_CLIENT_METRICS;
  int types = request->resource_types.count <= 0 ? ALL_TYPES : 0;
  for (int32_t i = 0; i < request->resource_types.count; i++) {
    int type = (uint8_t)request->resource_types.items[i];
    if ((type & ALL_TYPES) == 0 || (type & (type - 1)) != 0) return 0;
    types |= type;
  }
  return types;
}

void kafka_handle_list_config_resources(struct kafka_call *call) {
  struct resources_call *found = kafka_topics_create(call, sizeof *found);
  found->types = resources_read_types(call);
  if (!kafka_permits(call)) {
    resources_fail(call, KAFKA_CLUSTER_AUTHORIZATION_FAILED);
  } else if (found->types == 0) {
    resources_fail(call, KAFKA_UNSUPPORTED_VERSION);
  } else if (found->types & RESOURCE_GROUP) {
    config_overrides_name_groups(&call->request, resources_on_groups);
  } else {
    resources_list_topics(call);
  }
}
