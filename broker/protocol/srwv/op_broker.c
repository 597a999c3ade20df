/* ElectLeader, DescribeBrokerConfig and AlterBrokerConfig
 * (docs/reference/srwv-protocol.md#administration). */
#include <string.h>

#include "admin/broker_settings.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/brokers.h"

/* ------------------------------------------------------------------ ElectLeader */

static void elect_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_elect_leader_request *request = call->body;
  struct srwv_elect_leader_response *response = call->response;
  if (!SRWV_ARRAY_OR_FAIL(call, response->results, elect_leader_response_results,
                          call->topics.count))
    return;
  for (int32_t i = 0; i < response->results.count; i++) {
    const struct topic_set_item *item = &call->topics.items[i];
    struct srwv_elect_leader_response_results *row = &response->results.items[i];
    row->topic = item->name;
    row->partition = request->partitions.items[i].partition;
    bool is_there =
        item->error || (row->partition >= 0 && row->partition < item->topic->partition_count);
    row->error_code = (uint16_t)(is_there ? item->error : SRWV_PARTITION_NOT_FOUND);
    if (row->error_code) row->message = slice_text(srwv_topic_error_message(row->error_code));
  }
  srwv_respond(call);
}

void srwv_handle_elect_leader(struct srwv_call *call) {
  const struct srwv_elect_leader_request *request = call->body;
  if (!srwv_begin_topics(call, request->partitions.count)) return;
  for (unsigned i = 0; i < call->topics.count; i++) {
    struct slice name = request->partitions.items[i].topic;
    call->topics.items[i].name = name;
    if (!srwv_topic_name_is_valid(name)) call->topics.items[i].error = SRWV_INVALID_REQUEST;
  }
  call->topics.on_done = elect_on_topics;
  topic_set_find(&call->topics);
}

/* ------------------------------------------------------------------ broker configs */

/* An empty key list selects all configs. */
static bool config_is_wanted(const struct srwv_describe_broker_config_request *request,
                             const char *name) {
  int32_t i = 0;
  while (i < request->keys.count && !slice_equals_text(request->keys.items[i], name)) i++;
  return request->keys.count <= 0 || i < request->keys.count;
}

void srwv_handle_describe_broker_config(struct srwv_call *call) {
  const struct srwv_describe_broker_config_request *request = call->body;
  struct srwv_describe_broker_config_response *response = call->response;
  if (request->broker_id != -1 && request->broker_id != brokers_own_number(&call->request)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "configs of broker %d must be requested from that broker",
              request->broker_id);
    return;
  }
  struct broker_setting *settings;
  unsigned count = broker_settings_list(&call->request, &settings);
  if (!SRWV_ARRAY_OR_FAIL(call, response->configs, describe_broker_config_response_configs, count))
    return;
  response->configs.count = 0;
  for (unsigned i = 0; i < count; i++) {
    if (!config_is_wanted(request, settings[i].name)) continue;
    /* Kafka's default does not apply to SRWV, which accepts what a frame holds. */
    if (settings[i].is_default && strcmp(settings[i].name, "message.max.bytes") == 0) {
      settings[i].value = arena_format(&call->request.arena, "%u", (unsigned)SRWV_MAX_PAYLOAD);
    }
    bool is_secret = settings[i].value == NULL;
    response->configs.items[response->configs.count++] =
        (struct srwv_describe_broker_config_response_configs){
            .name = slice_text(settings[i].name),
            .value = slice_text(is_secret ? "********" : settings[i].value),
            .is_read_only = true,
            .is_default = settings[i].is_default,
            .is_sensitive = is_secret};
  }
  srwv_respond(call);
}

/* Broker configs are read-only, because a change would not survive a restart. */
void srwv_handle_alter_broker_config(struct srwv_call *call) {
  srwv_fail(call, SRWV_INVALID_CONFIG, "broker configs are read-only; they are set at startup");
}
