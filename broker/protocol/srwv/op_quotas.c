/* Client quotas (docs/reference/srwv-protocol.md#administration), on top of auth/quotas.h. The
 * protocol's global limit maps to the default user quota. */
#include "admin/client_quotas.h"
#include "base/clock.h"
#include "base/text.h"
#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

/* Unlimited. In the short form of SetQuotaConfig: unchanged. */
#define NO_RATE QUOTA_UNLIMITED

/* Calls `on_done` once this broker has reloaded the quotas. */
static void quotas_wait(struct srwv_call *call, void (*on_done)(struct srwv_call *call)) {
  quotas_wait_until_read(call->request.front_end->services.quotas,
                         srwv_resume_later(call, on_done));
}

/* ------------------------------------------------------------------ GetQuotaConfig */

static void config_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_get_quota_config_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct quota_defaults defaults = client_quotas_defaults(result);
  response->enabled = defaults.is_enforced;
  response->produce_rate_limit = defaults.rates.values[QUOTA_PRODUCER_BYTE_RATE];
  response->fetch_rate_limit = defaults.rates.values[QUOTA_CONSUMER_BYTE_RATE];
  response->request_rate_limit = defaults.rates.values[QUOTA_REQUEST_RATE];
  srwv_respond(call);
}

void srwv_handle_get_quota_config(struct srwv_call *call) {
  client_quotas_get_defaults(&call->request, config_on_row);
}

/* ------------------------------------------------------------------ SetQuotaConfig */

static void config_on_set(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  quotas_wait(call, srwv_respond);
}

/* The request has two forms, distinguished by length. In the long form, NO_RATE removes a limit,
 * and the throttle time and burst size fields are ignored. */
void srwv_handle_set_quota_config(struct srwv_call *call) {
  const struct srwv_set_quota_config_request *request = call->body;
  struct srwv_long_quota_config given;
  struct slice payload = srwv_payload(call);
  struct cursor cursor = cursor_over(payload);
  bool is_long = payload.length == 41 && message_decode(&srwv_long_quota_config_layout, 0, &cursor,
                                                        &call->request.arena, &given);
  int64_t sent = is_long ? given.producer_bytes_per_second : request->produce_rate_limit;
  int64_t fetched = is_long ? given.consumer_bytes_per_second : request->fetch_rate_limit;
  int enabled = is_long ? given.enabled : request->enabled;
  int64_t requests = is_long ? NO_RATE : request->request_rate_limit;
  if (sent < NO_RATE || sent == 0 || fetched < NO_RATE || fetched == 0 || requests < NO_RATE ||
      requests == 0) {
    srwv_fail(call, SRWV_INVALID_CONFIG, "rates must be positive or -1");
    return;
  }
  struct quota_rates rates = quota_rates_unchanged();
  if (is_long || sent != NO_RATE) rates.values[QUOTA_PRODUCER_BYTE_RATE] = sent;
  if (is_long || fetched != NO_RATE) rates.values[QUOTA_CONSUMER_BYTE_RATE] = fetched;
  if (requests != NO_RATE) rates.values[QUOTA_REQUEST_RATE] = requests;
  /* -1 leaves a rate unchanged, so the greatest rate is the way to remove one. */
  for (int key = 0; key < QUOTA_KEYS; key++) {
    if (rates.values[key] == INT64_MAX) rates.values[key] = QUOTA_UNLIMITED;
  }
  client_quotas_set_defaults(&call->request, enabled, rates, config_on_set);
}

/* ------------------------------------------------------------------ clients */

/* A client is identified by user name, or by address if unauthenticated. "/" and the Kafka client
 * ID follow if the quota depends on it. */
static struct slice client_name(struct srwv_call *call, const struct quota_use *use) {
  if (use->client_id.length == 0) return use->principal;
  return slice_text(arena_format(&call->request.arena, "%.*s/%.*s", SLICE_PRINT(use->principal),
                                 SLICE_PRINT(use->client_id)));
}

static int64_t client_rate(const struct quota_use *use, enum quota_direction direction) {
  return use->rates[direction] > 0 ? (int64_t)use->rates[direction] : NO_RATE;
}

static int64_t client_tokens(const struct quota_use *use, enum quota_direction direction) {
  return use->rates[direction] > 0 ? (int64_t)use->left[direction] : NO_RATE;
}

static bool client_waits(const struct quota_use *use) {
  return use->left[QUOTA_SENT] < 0 || use->left[QUOTA_FETCHED] < 0 || use->left[QUOTA_REQUESTS] < 0;
}

/* ------------------------------------------------------------------ DescribeClientQuotas */

/* Some clients send a single name without a count, which never decodes as a list. */
static bool clients_read(struct srwv_call *call, struct srwv_quota_clients *clients) {
  const struct srwv_describe_client_quotas_request *request = call->body;
  struct srwv_quota_client *one = arena_allocate(&call->request.arena, sizeof *one);
  struct cursor cursor = cursor_over(request->clients);
  if (message_decode(&srwv_quota_clients_layout, 0, &cursor, &call->request.arena, clients) &&
      cursor.position == cursor.end) {
    return true;
  }
  cursor = cursor_over(request->clients);
  clients->client_ids.items = &one->client_id;
  clients->client_ids.count = 1;
  return message_decode(&srwv_quota_client_layout, 0, &cursor, &call->request.arena, one);
}

void srwv_handle_describe_client_quotas(struct srwv_call *call) {
  struct srwv_describe_client_quotas_response *response = call->response;
  struct srwv_quota_clients clients;
  if (!clients_read(call, &clients)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "malformed list of client IDs");
    return;
  }
  int64_t monotonic_us = clock_monotonic_us(), now_us = clock_wall_us();
  if (!SRWV_ARRAY_OR_FAIL(call, response->clients, describe_client_quotas_response_clients,
                          clients.client_ids.count))
    return;
  for (int32_t i = 0; i < response->clients.count; i++) {
    struct slice name = clients.client_ids.items[i];
    struct quota_use use = {.client_id = name};
    if (!text_take_item(&use.client_id, '/', &use.principal)) use.principal = name;
    quotas_lookup(call->request.front_end->services.quotas, &use);
    int64_t idle_us = monotonic_us - use.counted_at_us;
    response->clients.items[i] = (struct srwv_describe_client_quotas_response_clients){
        .client_id = name,
        .produce_rate = client_rate(&use, QUOTA_SENT),
        .fetch_rate = client_rate(&use, QUOTA_FETCHED),
        .produce_tokens = client_tokens(&use, QUOTA_SENT),
        .fetch_tokens = client_tokens(&use, QUOTA_FETCHED),
        .is_throttled = client_waits(&use),
        .last_activity_ms = use.counted_at_us ? (now_us - idle_us) / 1000 : 0};
  }
  srwv_respond(call);
}

/* ------------------------------------------------------------------ ListClientQuotas */

static void list_respond(struct srwv_call *call) {
  struct srwv_list_client_quotas_response *response = call->response;
  struct quota_use *uses;
  unsigned count =
      quotas_list(call->request.front_end->services.quotas, &call->request.arena, &uses);
  if (!SRWV_ARRAY_OR_FAIL(call, response->clients, list_client_quotas_response_clients, count))
    return;
  for (unsigned i = 0; i < count; i++) {
    response->clients.items[i] = (struct srwv_list_client_quotas_response_clients){
        .client_id = client_name(call, &uses[i]),
        .produce_rate = client_rate(&uses[i], QUOTA_SENT),
        .fetch_rate = client_rate(&uses[i], QUOTA_FETCHED),
        .is_throttled = client_waits(&uses[i])};
  }
  srwv_respond(call);
}

void srwv_handle_list_client_quotas(struct srwv_call *call) {
  quotas_wait(call, list_respond);
}
