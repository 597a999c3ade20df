/* Routes for client quotas. They need the same rights as DescribeClientQuotas and
 * AlterClientQuotas. */
#include <json-c/json.h>

#include "admin/client_quotas.h"
#include "base/text_json.h"
#include "http/management/routes.h"

enum { MAX_NAME_LENGTH = 1000 }; /* as in the table client_quotas */

/* ------------------------------------------------------------------ listing */

static void append_name(struct buffer *out, struct slice name) {
  if (name.length) {
    text_append_json_string(out, name);
  } else {
    buffer_append_text(out, "null");
  }
}

static void append_quota(struct buffer *out, const struct client_quota *quota) {
  const char *separator = "";
  buffer_append_text(out, "{\"principal\":");
  append_name(out, quota->user);
  buffer_append_text(out, ",\"client_id\":");
  append_name(out, quota->client_id);
  buffer_append_text(out, ",\"values\":{");
  for (int key = 0; key < QUOTA_KEYS; key++) {
    if (quota->rates.values[key] == QUOTA_UNLIMITED) continue;
    buffer_append_format(out, "%s\"%s\":%lld", separator, quota_key_names[key],
                         (long long)quota->rates.values[key]);
    separator = ",";
  }
  buffer_append_text(out, "}}");
}

static void on_defaults(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  buffer_append_format(&call->reply.body, "\"is_enforced\":%s}",
                       client_quotas_defaults(result).is_enforced ? "true" : "false");
  api_respond(call);
}

static void on_quotas(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *out = &call->reply.body;
  if (api_query_failed(call, result)) return;
  const struct client_quotas quotas = client_quotas_listed(request, result);
  size_t skip = (size_t)api_number(call, "skip"), end = skip + (size_t)api_number(call, "limit");
  buffer_append_text(out, "{\"quotas\":[");
  for (size_t i = skip; i < quotas.count && i < end; i++) {
    if (i > skip) buffer_append_u8(out, ',');
    append_quota(out, &quotas.items[i]);
  }
  buffer_append_format(out, "],\"total\":%zu,", quotas.count);
  client_quotas_get_defaults(request, on_defaults);
}

static void list_quotas(struct api_call *call) {
  client_quotas_list(&call->request, on_quotas);
}

/* ------------------------------------------------------------------ changing */

/* Returns NULL, or an error message. */
static const char *read_value(struct arena *arena, const char *name, struct json_object *value,
                              struct client_quota *quota) {
  int key = 0;
  while (key < QUOTA_KEYS && strcmp(name, quota_key_names[key]) != 0) key++;
  if (key == QUOTA_KEYS) {
    return arena_format(arena, "Unknown quota \"%.100s\": expected " QUOTA_KEY_LIST, name);
  }
  bool is_count = key >= QUOTA_MAX_GROUPS;
  int64_t number = json_object_get_int64(value);
  if (value && is_count && quota->client_id.length) {
    return arena_format(arena, "Quota \"%s\" applies to users, not to client IDs", name);
  }
  if (value && (!json_object_is_type(value, json_type_int) || number < (is_count ? 0 : 1) ||
                number == INT64_MAX /* json-c clamps larger numbers */)) {
    return arena_format(arena, "Invalid value %.100s for quota \"%s\": expected %s",
                        json_object_to_json_string(value), name,
                        is_count ? "a count of 0 or more" : "a positive integer");
  }
  quota->rates.values[key] = value ? number : QUOTA_UNLIMITED;
  return NULL;
}

static const char *read_values(struct api_call *call, struct client_quota *quota) {
  struct json_object *values = json_object_object_get(call->body, "values");
  if (!json_object_is_type(values, json_type_object)) return "values must be an object in the body";
  json_object_object_foreach(values, name, value) {
    const char *problem = read_value(&call->request.arena, name, value, quota);
    if (problem) return problem;
  }
  return NULL;
}

/* An omitted part of the entity is stored as an empty name. */
static struct slice read_name(const struct api_call *call, const char *parameter) {
  struct slice name = api_text(call, parameter);
  return name.length ? name : slice_text("");
}

static void store_quota(struct api_call *call, bool removes_all) {
  struct client_quota quota = {.user = read_name(call, "principal"),
                               .client_id = read_name(call, "client_id"),
                               .rates = quota_rates_unchanged()};
  for (int key = 0; removes_all && key < QUOTA_KEYS; key++) {
    quota.rates.values[key] = QUOTA_UNLIMITED;
  }
  const char *problem = removes_all ? NULL : read_values(call, &quota);
  if (quota.user.length == 0 && quota.client_id.length == 0) {
    problem = "A principal or a client ID is required; * is the default for all";
  } else if (!removes_all && strncmp((const char *)quota.user.data, "User:", 5) == 0) {
    problem = "The principal of a quota is a name without \"User:\"";
  } else if (quota.user.length > MAX_NAME_LENGTH || quota.client_id.length > MAX_NAME_LENGTH) {
    problem = "A principal or a client ID must have at most 1000 bytes";
  } else if (client_quota_check(&quota)) {
    problem =
        arena_format(&call->request.arena, "Invalid principal: %s", client_quota_check(&quota));
  }
  if (problem) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "%s.", problem);
  } else {
    client_quotas_set(&call->request, &quota, api_respond_empty);
  }
}

static void change_quota(struct api_call *call) {
  store_quota(call, false);
}

static void delete_listed_quota(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  const struct client_quotas quotas = client_quotas_listed(request, result);
  struct slice user = read_name(call, "principal"), client_id = read_name(call, "client_id");
  for (size_t i = 0; i < quotas.count; i++) {
    if (slice_equals(quotas.items[i].user, user) &&
        slice_equals(quotas.items[i].client_id, client_id)) {
      store_quota(call, true);
      return;
    }
  }
  api_reject(call, MHD_HTTP_NOT_FOUND, "not_found",
             "No quota has the principal \"%.*s\" and the client ID \"%.*s\".", SLICE_PRINT(user),
             SLICE_PRINT(client_id));
}

static void delete_quota(struct api_call *call) {
  client_quotas_list(&call->request, delete_listed_quota);
}

/* ------------------------------------------------------------------ routes */

#define ENTITY(...)                                                             \
  OPTIONAL("principal", "User name, or `*` for the default user", __VA_ARGS__), \
      OPTIONAL("client_id", "Client ID, or `*` for the default client ID", __VA_ARGS__)

const struct api_route quota_routes[] = {
    {"GET",
     "/quotas",
     {OPERATION_DESCRIBE_CLUSTER_CONFIGS},
     "Lists the [client quotas](../operations/sizing.md#quotas).",
     {PAGE_PARAMETERS},
     .handle = list_quotas,
     .response = "`quotas`, each with `principal`, `client_id` and `values`; `total`, their number "
                 "before paging; and `is_enforced`, which is false while quotas are suspended."},
    {"PATCH",
     "/quotas",
     {OPERATION_ALTER_CLUSTER_CONFIGS},
     "Sets values of the quota of a user, a client ID, or a combination of both.",
     {ENTITY(.is_new_name = true),
      REQUIRED("values", "An object with any of " QUOTA_KEY_LIST "; `null` removes a value")},
     .handle = change_quota},
    {"DELETE",
     "/quotas",
     {OPERATION_ALTER_CLUSTER_CONFIGS},
     "Removes all values of a quota.",
     {ENTITY()},
     .handle = delete_quota},
    {0},
};
