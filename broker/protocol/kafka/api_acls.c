/* DescribeAcls, CreateAcls and DeleteAcls (KIP-140; prefixed patterns: KIP-290). Maps Kafka's enum
 * values to the ACL entries of auth/acls.h. */
#include "admin/acl_entries.h"
#include "db/control.h"
#include "db/error_code.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"

/* Kafka's enum values, where 0 is UNKNOWN. Filters may also use the pattern type MATCH, which
 * selects all entries that apply to a resource name. */
static const struct acl_numbers acl_numbers = {.any = 1,
                                               .first = {[ACL_PART_RESOURCE] = 2,
                                                         [ACL_PART_PATTERN] = 3,
                                                         [ACL_PART_OPERATION] = 2,
                                                         [ACL_PART_PERMISSION] = 2}};
#define PATTERN_MATCH 2

static bool filter_read(struct acl_filter *filter, struct acl_message *wanted) {
  *filter = (struct acl_filter){.is_of_resource = wanted->pattern == PATTERN_MATCH};
  if (filter->is_of_resource) wanted->pattern = acl_numbers.any;
  return acl_filter_read(filter, &acl_numbers, wanted);
}

/* ------------------------------------------------------------------ common checks */

static enum kafka_error acls_check(const struct kafka_call *call, const char **reason) {
  *reason = "ACLs are unavailable because authentication is disabled";
  if (access_is_open(&call->request)) return KAFKA_SECURITY_DISABLED;
  *reason = "permission denied: managing ACLs requires the admin permission";
  return kafka_permits(call) ? KAFKA_NONE : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
}

static enum kafka_error acls_failure(const struct control_result *result) {
  if (result->status == CONTROL_REJECTED) return KAFKA_POLICY_VIOLATION;
  return result->status == CONTROL_FAILED ? KAFKA_INVALID_REQUEST : KAFKA_REQUEST_TIMED_OUT;
}

/* Returns the reason for a rejected change, or a null slice for any other failure. */
static struct slice acls_reason(struct kafka_call *call, const struct control_result *result) {
  if (result->status != CONTROL_REJECTED) return slice_of(NULL, 0);
  const struct db_error db_error =
      db_error_parse(result->code, result->detail, &call->request.arena);
  return db_error_field(&db_error, "reason");
}

/* ------------------------------------------------------------------ DescribeAcls */

static void describe_acls_reject(struct kafka_call *call, enum kafka_error error,
                                 const char *reason) {
  struct describe_acls_response *response = call->response;
  response->error_code = (int16_t)error;
  response->error_message = slice_text(reason);
  kafka_respond(call);
}

static bool is_same_resource(const struct acl_entry *a, const struct acl_entry *b) {
  for (int part = ACL_PART_RESOURCE; part <= ACL_PART_PATTERN; part++) {
    if (!slice_equals(a->parts[part], b->parts[part])) return false;
  }
  return true;
}

/* Entries are sorted by resource. */
static void describe_acls_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct describe_acls_response *response = call->response;
  const struct acl_filter *filter = call->request.state;
  if (result->status != CONTROL_OK) {
    describe_acls_reject(call, acls_failure(result), "could not read ACLs from the database");
    return;
  }
  const struct acl_entries entries = acl_entries_listed(base, result);
  const struct acl_entry *last = NULL;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->resources, describe_acls_response_resources,
                           entries.count))
    return;
  response->resources.count = 0;
  struct describe_acls_response_resources *resource = NULL;
  for (size_t i = 0; i < entries.count; i++) {
    const struct acl_entry *entry = &entries.items[i];
    if (!acl_filter_matches(filter, entry)) continue;
    const struct acl_message shown = acl_entry_show(&acl_numbers, entry);
    if (last == NULL || !is_same_resource(last, entry)) {
      resource = &response->resources.items[response->resources.count++];
      resource->resource_type = shown.resource;
      resource->resource_name = shown.name;
      resource->pattern_type = shown.pattern;
      size_t end = i + 1;
      while (end < entries.count && is_same_resource(entry, &entries.items[end])) end++;
      if (!KAFKA_ARRAY_OR_FAIL(call, resource->acls, describe_acls_response_resources_acls,
                               end - i))
        return;
      resource->acls.count = 0;
    }
    last = entry;
    struct describe_acls_response_resources_acls *acl =
        &resource->acls.items[resource->acls.count++];
    acl->principal = shown.principal;
    acl->host = shown.host;
    acl->operation = shown.operation;
    acl->permission_type = shown.permission;
  }
  kafka_respond(call);
}

void kafka_handle_describe_acls(struct kafka_call *call) {
  const struct describe_acls_request *request = call->body;
  struct acl_filter *filter = arena_allocate(&call->request.arena, sizeof *filter);
  struct acl_message wanted = {.resource = request->resource_type_filter,
                               .name = request->resource_name_filter,
                               .pattern = request->pattern_type_filter,
                               .principal = request->principal_filter,
                               .host = request->host_filter,
                               .operation = request->operation,
                               .permission = request->permission_type};
  const char *reason;
  enum kafka_error error = acls_check(call, &reason);
  if (error) {
    describe_acls_reject(call, error, reason);
  } else if (!filter_read(filter, &wanted)) {
    describe_acls_reject(
        call, KAFKA_INVALID_REQUEST,
        "ACL filter has an unknown resource type, pattern type, operation or permission type");
  } else {
    call->request.state = filter;
    acl_entries_list(&call->request, describe_acls_on_rows);
  }
}

/* ------------------------------------------------------------------ CreateAcls */

static void create_acls_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct create_acls_response *response = call->response;
  for (int32_t i = 0; result->status != CONTROL_OK && i < response->results.count; i++) {
    if (response->results.items[i].error_code) continue;
    response->results.items[i].error_code = (int16_t)acls_failure(result);
    response->results.items[i].error_message = acls_reason(call, result);
  }
  kafka_respond(call);
}

void kafka_handle_create_acls(struct kafka_call *call) {
  const struct create_acls_request *request = call->body;
  struct create_acls_response *response = call->response;
  const char *denial;
  enum kafka_error error = acls_check(call, &denial);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results, create_acls_response_results,
                           request->creations.count))
    return;
  struct acl_change *change = acl_change_begin(&call->request);
  for (int32_t i = 0; i < request->creations.count; i++) {
    const struct create_acls_request_creations *wanted = &request->creations.items[i];
    struct create_acls_response_results *row = &response->results.items[i];
    const struct acl_message entry = {.resource = wanted->resource_type,
                                      .name = wanted->resource_name,
                                      .pattern = wanted->resource_pattern_type,
                                      .principal = wanted->principal,
                                      .host = wanted->host,
                                      .operation = wanted->operation,
                                      .permission = wanted->permission_type};
    const char *reason = error ? denial : acl_change_add(change, &acl_numbers, &entry);
    if (reason == NULL) continue;
    row->error_code = error ? (int16_t)error : KAFKA_INVALID_REQUEST;
    row->error_message = slice_text(reason);
  }
  acl_change_store(change, false, create_acls_on_done);
}

/* ------------------------------------------------------------------ DeleteAcls */

/* Each filter is compared with each entry, on the event loop. */
#define MAX_FILTER_COMPARISONS 10000000

static void delete_acls_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct delete_acls_response *response = call->response;
  for (int32_t i = 0; result->status != CONTROL_OK && i < response->filter_results.count; i++) {
    response->filter_results.items[i].error_code = (int16_t)acls_failure(result);
    response->filter_results.items[i].error_message = acls_reason(call, result);
    response->filter_results.items[i].matching_acls.count = 0;
  }
  kafka_respond(call);
}

static void delete_acls_list(struct kafka_call *call, struct acl_entries entries,
                             const struct acl_filter *filter, struct acl_change *change,
                             bool *is_deleted, struct delete_acls_response_filter_results *out) {
  int fitting = 0;
  for (size_t i = 0; i < entries.count; i++)
    fitting += acl_filter_matches(filter, &entries.items[i]);
  if (!KAFKA_ARRAY(call, out->matching_acls, delete_acls_response_filter_results_matching_acls,
                   fitting))
    return;
  out->matching_acls.count = 0;
  for (size_t i = 0; i < entries.count; i++) {
    const struct acl_entry *entry = &entries.items[i];
    if (!acl_filter_matches(filter, entry)) continue;
    const struct acl_message shown = acl_entry_show(&acl_numbers, entry);
    out->matching_acls.items[out->matching_acls.count++] =
        (struct delete_acls_response_filter_results_matching_acls){
            .resource_type = shown.resource,
            .resource_name = shown.name,
            .pattern_type = shown.pattern,
            .principal = shown.principal,
            .host = shown.host,
            .operation = shown.operation,
            .permission_type = shown.permission};
    if (!is_deleted[i]) acl_change_add_entry(change, entry);
    is_deleted[i] = true;
  }
}

static void delete_acls_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct delete_acls_request *request = call->body;
  struct delete_acls_response *response = call->response;
  if (result->status != CONTROL_OK) {
    delete_acls_on_done(base, result);
    return;
  }
  const struct acl_entries entries = acl_entries_listed(base, result);
  struct acl_change *change = acl_change_begin(base);
  bool *is_deleted = arena_try_allocate_zeroed(&base->arena, entries.count);
  for (int32_t i = 0; i < request->filters.count && is_deleted; i++) {
    const struct delete_acls_request_filters *filter = &request->filters.items[i];
    struct delete_acls_response_filter_results *out = &response->filter_results.items[i];
    struct acl_message wanted = {.resource = filter->resource_type_filter,
                                 .name = filter->resource_name_filter,
                                 .pattern = filter->pattern_type_filter,
                                 .principal = filter->principal_filter,
                                 .host = filter->host_filter,
                                 .operation = filter->operation,
                                 .permission = filter->permission_type};
    struct acl_filter wanted_entries;
    if ((size_t)i * entries.count > MAX_FILTER_COMPARISONS) {
      out->error_code = KAFKA_INVALID_REQUEST;
      out->error_message = slice_text("too many ACL filters in one request");
    } else if (filter_read(&wanted_entries, &wanted)) {
      delete_acls_list(call, entries, &wanted_entries, change, is_deleted, out);
    } else {
      out->error_code = KAFKA_INVALID_REQUEST;
      out->error_message = slice_text(
          "ACL filter has an unknown resource type, pattern type, operation or permission type");
    }
  }
  acl_change_store(change, true, delete_acls_on_done);
}

void kafka_handle_delete_acls(struct kafka_call *call) {
  const struct delete_acls_request *request = call->body;
  struct delete_acls_response *response = call->response;
  const char *reason;
  enum kafka_error error = acls_check(call, &reason);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->filter_results, delete_acls_response_filter_results,
                           request->filters.count))
    return;
  if (error == KAFKA_NONE) {
    acl_entries_list(&call->request, delete_acls_on_rows);
    return;
  }
  for (int32_t i = 0; i < request->filters.count; i++) {
    response->filter_results.items[i].error_code = (int16_t)error;
    response->filter_results.items[i].error_message = slice_text(reason);
  }
  kafka_respond(call);
}
