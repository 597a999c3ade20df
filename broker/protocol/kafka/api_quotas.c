/* DescribeClientQuotas and AlterClientQuotas (KIP-546), on top of auth/quotas.h. A quota entity is
 * a user, a client ID or both; a null name denotes the default entity of its type. */
#include <math.h>

#include "admin/client_quotas.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/repeats.h"
#include "protocol/kafka/rights.h"

enum quota_part { PART_USER, PART_CLIENT_ID, QUOTA_NAMES };
static const char *const part_words[QUOTA_NAMES] = {"user", "client-id"};

/* Stored names for the default entity and for an absent entity type. */
#define DEFAULT_NAME "*"
#define NO_NAME ""

/* Returns the index of `word`, or `count` if it is not found. */
static int index_of(struct slice word, const char *const *words, int count) {
  int index = 0;
  while (index < count && !slice_equals_text(word, words[index])) index++;
  return index;
}

/* ------------------------------------------------------------------ DescribeClientQuotas */

enum match_type { MATCH_NAME, MATCH_DEFAULT, MATCH_ANY };

static struct slice quota_name(const struct client_quota *quota, int part) {
  return part == PART_USER ? quota->user : quota->client_id;
}

/* Whether the quota matches all filter components and, if `strict`, has no other entity type. */
static bool quota_matches(const struct describe_client_quotas_request *request,
                          const struct client_quota *quota) {
  bool is_filtered[QUOTA_NAMES] = {0};
  for (int32_t i = 0; i < request->components.count; i++) {
    const struct describe_client_quotas_request_components *wanted = &request->components.items[i];
    int part = index_of(wanted->entity_type, part_words, QUOTA_NAMES);
    if (part >= QUOTA_NAMES) return false; /* IP quotas are not supported */
    struct slice name = quota_name(quota, part);
    is_filtered[part] = true;
    bool is_default = slice_equals_text(name, DEFAULT_NAME);
    if (name.length == 0 || (wanted->match_type == MATCH_DEFAULT && !is_default) ||
        (wanted->match_type == MATCH_NAME && (is_default || !slice_equals(name, wanted->match)))) {
      return false;
    }
  }
  for (int part = 0; request->strict && part < QUOTA_NAMES; part++) {
    if (!is_filtered[part] && quota_name(quota, part).length > 0) return false;
  }
  return true;
}

static void quota_list(struct kafka_call *call, const struct client_quota *quota,
                       struct describe_client_quotas_response_entries *entry) {
  KAFKA_FIXED_ARRAY(call, entry->entity, describe_client_quotas_response_entries_entity,
                    QUOTA_NAMES);
  KAFKA_FIXED_ARRAY(call, entry->values, describe_client_quotas_response_entries_values,
                    QUOTA_KEYS);
  entry->entity.count = entry->values.count = 0;
  for (int part = 0; part < QUOTA_NAMES; part++) {
    struct slice name = quota_name(quota, part);
    if (name.length == 0) continue;
    struct describe_client_quotas_response_entries_entity *entity =
        &entry->entity.items[entry->entity.count++];
    entity->entity_type = slice_text(part_words[part]);
    entity->entity_name = slice_equals_text(name, DEFAULT_NAME) ? slice_of(NULL, 0) : name;
  }
  for (int key = 0; key < QUOTA_KEYS; key++) {
    int64_t rate = quota->rates.values[key];
    if (rate == QUOTA_UNLIMITED) continue;
    struct describe_client_quotas_response_entries_values *value =
        &entry->values.items[entry->values.count++];
    value->key = slice_text(quota_key_names[key]);
    value->value = (double)rate;
  }
}

static void quotas_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct describe_client_quotas_response *response = call->response;
  if (result->status != CONTROL_OK) {
    response->error_code = KAFKA_REQUEST_TIMED_OUT;
    response->entries.count = -1;
    kafka_respond(call);
    return;
  }
  const struct client_quotas quotas = client_quotas_listed(base, result);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->entries, describe_client_quotas_response_entries,
                           quotas.count))
    return;
  response->entries.count = 0;
  for (size_t i = 0; i < quotas.count; i++) {
    if (!quota_matches(call->body, &quotas.items[i])) continue;
    quota_list(call, &quotas.items[i], &response->entries.items[response->entries.count++]);
  }
  kafka_respond(call);
}

/* Validates the components of the filter. Sets `*reason` if it returns an error. */
static enum kafka_error quotas_check_filter(struct kafka_call *call, const char **reason) {
  static const char *const types[] = {"user", "client-id", "ip"};
  enum { TYPE_IP = QUOTA_NAMES, TYPES };
  const struct describe_client_quotas_request *request = call->body;
  struct arena *arena = &call->request.arena;
  bool is_seen[TYPES] = {0};
  for (int32_t i = 0; i < request->components.count; i++) {
    const struct describe_client_quotas_request_components *wanted = &request->components.items[i];
    int type = index_of(wanted->entity_type, types, TYPES);
    if (type == TYPES) {
      *reason = arena_format(arena, "unsupported quota entity type \"%.*s\"",
                             SLICE_PRINT(wanted->entity_type));
      return wanted->entity_type.length ? KAFKA_UNSUPPORTED_VERSION : KAFKA_INVALID_REQUEST;
    }
    if (is_seen[type] || (i > 0 && (type == TYPE_IP || is_seen[TYPE_IP]))) {
      *reason = arena_format(arena, "quota entity type \"%s\" conflicts with an earlier component",
                             types[type]);
      return KAFKA_INVALID_REQUEST;
    }
    if (wanted->match_type < MATCH_NAME || wanted->match_type > MATCH_ANY ||
        (wanted->match_type == MATCH_NAME) != (wanted->match.data != NULL)) {
      *reason =
          arena_format(arena, "invalid match type %d: expected 0 with a name, or 1 or 2 without",
                       wanted->match_type);
      return KAFKA_INVALID_REQUEST;
    }
    is_seen[type] = true;
  }
  return KAFKA_NONE;
}

void kafka_handle_describe_client_quotas(struct kafka_call *call) {
  struct describe_client_quotas_response *response = call->response;
  const char *reason = "permission denied to describe quotas";
  enum kafka_error error =
      kafka_permits(call) ? quotas_check_filter(call, &reason) : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  if (error == KAFKA_NONE) {
    client_quotas_list(&call->request, quotas_on_rows);
    return;
  }
  response->error_code = (int16_t)error;
  response->error_message = slice_text(reason);
  response->entries.count = -1;
  kafka_respond(call);
}

/* ------------------------------------------------------------------ AlterClientQuotas */

struct quota_changes {
  struct changes base;        /* first */
  const enum repeat *repeats; /* one per entry */
};

static const char *quota_read_names(struct kafka_call *call,
                                    const struct alter_client_quotas_request_entries *entry,
                                    struct slice names[QUOTA_NAMES]) {
  for (int part = 0; part < QUOTA_NAMES; part++) names[part] = slice_text(NO_NAME);
  for (int32_t i = 0; i < entry->entity.count; i++) {
    const struct alter_client_quotas_request_entries_entity *entity = &entry->entity.items[i];
    int part = index_of(entity->entity_type, part_words, QUOTA_NAMES);
    if (part >= QUOTA_NAMES)
      return arena_format(&call->request.arena,
                          "unsupported quota entity type \"%.*s\": expected user or client-id",
                          SLICE_PRINT(entity->entity_type));
    names[part] = entity->entity_name.data ? entity->entity_name : slice_text(DEFAULT_NAME);
    if (names[part].length == 0 || !kafka_text_is_valid(names[part]) ||
        (entity->entity_name.data && slice_equals_text(names[part], DEFAULT_NAME))) {
      return arena_format(&call->request.arena, "invalid quota entity name \"%.*s\"",
                          SLICE_PRINT(names[part]));
    }
  }
  return entry->entity.count > 0 ? NULL : "quota entity must specify a user or a client ID";
}

/* Returns an error message, or NULL. */
static const char *quota_read_rates(struct kafka_call *call,
                                    const struct alter_client_quotas_request_entries *entry,
                                    bool has_client_id, struct quota_rates *rates) {
  bool is_seen[QUOTA_KEYS] = {0};
  for (int32_t i = 0; i < entry->ops.count; i++) {
    const struct alter_client_quotas_request_entries_ops *change = &entry->ops.items[i];
    int key = index_of(change->key, quota_key_names, QUOTA_KEYS);
    bool is_count = key >= QUOTA_MAX_GROUPS;
    if (key == QUOTA_KEYS) {
      return arena_format(&call->request.arena,
                          "unsupported quota \"%.*s\": expected " QUOTA_KEY_LIST,
                          SLICE_PRINT(change->key));
    }
    if (is_seen[key]) {
      return arena_format(&call->request.arena, "duplicate quota \"%s\"", quota_key_names[key]);
    }
    is_seen[key] = true;
    if (is_count && has_client_id) {
      return arena_format(&call->request.arena, "quota \"%s\" applies to users, not to client IDs",
                          quota_key_names[key]);
    }
    if (change->remove) {
      rates->values[key] = QUOTA_UNLIMITED;
    } else if ((is_count ? change->value >= 0 : change->value > 0) && change->value < 9e18 &&
               change->value == floor(change->value)) {
      rates->values[key] = (int64_t)change->value;
    } else {
      return arena_format(&call->request.arena, "invalid value %g for quota \"%s\": expected %s",
                          change->value, quota_key_names[key],
                          is_count ? "a count of 0 or more" : "a positive integer");
    }
  }
  return NULL;
}

static void quota_reject(struct alter_client_quotas_response_entries *row, enum kafka_error error,
                         const char *reason) {
  row->error_code = (int16_t)error;
  row->error_message = slice_text(reason);
}

static void quota_on_set(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct alter_client_quotas_response *response = call->response;
  struct changes *changes = call->request.state;
  struct alter_client_quotas_response_entries *row = &response->entries.items[changes->next++];
  if (result->status != CONTROL_OK) {
    quota_reject(row, KAFKA_REQUEST_TIMED_OUT, "could not store the quota in the database");
  }
  changes_continue(request);
}

static bool quota_begin(struct kafka_call *call, int32_t index) {
  const struct alter_client_quotas_request *request = call->body;
  struct alter_client_quotas_response *response = call->response;
  const struct alter_client_quotas_request_entries *entry = &request->entries.items[index];
  struct alter_client_quotas_response_entries *row = &response->entries.items[index];
  if (!KAFKA_ARRAY(call, row->entity, alter_client_quotas_response_entries_entity,
                   entry->entity.count))
    return false;
  for (int32_t i = 0; i < entry->entity.count; i++) {
    row->entity.items[i].entity_type = entry->entity.items[i].entity_type;
    row->entity.items[i].entity_name = entry->entity.items[i].entity_name;
  }
  if (!kafka_permits(call)) {
    quota_reject(row, KAFKA_CLUSTER_AUTHORIZATION_FAILED,
                 "permission denied: altering quotas requires the admin permission");
    return false;
  }
  struct slice names[QUOTA_NAMES] = {};
  struct quota_rates rates = quota_rates_unchanged();
  const char *reason = quota_read_names(call, entry, names);
  if (reason == NULL &&
      ((struct quota_changes *)call->request.state)->repeats[index] == REPEAT_LATER) {
    reason = "the request names this quota entity more than once";
  }
  if (reason == NULL)
    reason = quota_read_rates(call, entry, names[PART_CLIENT_ID].length > 0, &rates);
  const struct client_quota quota = {names[PART_USER], names[PART_CLIENT_ID], rates};
  if (reason == NULL) reason = client_quota_check(&quota);
  if (reason) quota_reject(row, KAFKA_INVALID_REQUEST, reason);
  if (reason || request->validate_only) return false;
  client_quotas_set(&call->request, &quota, quota_on_set);
  return true;
}

static int quota_compare_entities(const void *left, const void *right) {
  const struct client_quota *one = left, *other = right;
  int order = slice_compare(one->user, other->user);
  return order ? order : slice_compare(one->client_id, other->client_id);
}

static const enum repeat *quota_find_repeats(struct kafka_call *call) {
  const struct alter_client_quotas_request *request = call->body;
  size_t count = (size_t)request->entries.count;
  struct client_quota *entities =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(count, sizeof *entities));
  if (entities == NULL) return NULL;
  for (size_t i = 0; i < count; i++) {
    struct slice names[QUOTA_NAMES];
    if (quota_read_names(call, &request->entries.items[i], names)) continue;
    entities[i] =
        (struct client_quota){.user = names[PART_USER], .client_id = names[PART_CLIENT_ID]};
  }
  return kafka_find_repeats(&call->request.arena, entities, count, sizeof *entities,
                            quota_compare_entities);
}

void kafka_handle_alter_client_quotas(struct kafka_call *call) {
  const struct alter_client_quotas_request *request = call->body;
  struct alter_client_quotas_response *response = call->response;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->entries, alter_client_quotas_response_entries,
                           request->entries.count))
    return;
  struct quota_changes *changes =
      changes_create(call, sizeof *changes, request->entries.count, quota_begin);
  changes->repeats = quota_find_repeats(call);
  changes_continue(&call->request);
}
