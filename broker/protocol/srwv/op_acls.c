/* DescribeAcls, CreateAcls and DeleteAcls (docs/reference/srwv-protocol.md#administration). Maps
 * the protocol's enum values to the ACL entries of auth/acls.h. */
#include "admin/acl_entries.h"
#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

static const struct acl_numbers acl_numbers = {
    .any = 0,
    .first = {[ACL_PART_RESOURCE] = 1,
              [ACL_PART_PATTERN] = 1,
              [ACL_PART_OPERATION] = 1,
              [ACL_PART_PERMISSION] = 1},
    /* The protocol lacks the resource and operations of KIP-373. */
    .count = {[ACL_PART_RESOURCE] = ACL_USER, [ACL_PART_OPERATION] = ACL_CREATE_TOKENS}};

static const char *const auth_disabled = "ACLs are unavailable because authentication is disabled";

/* ------------------------------------------------------------------ DescribeAcls */

static void acls_list(struct srwv_call *call, const struct control_result *result,
                      struct acl_change *removal) {
  struct srwv_describe_acls_response *response = call->response;
  const struct acl_filter *filter = call->request.state;
  const struct acl_entries entries = acl_entries_listed(&call->request, result);
  if (!SRWV_ARRAY(call, response->acls, describe_acls_response_acls, entries.count)) return;
  response->acls.count = 0;
  for (size_t i = 0; i < entries.count; i++) {
    const struct acl_entry *entry = &entries.items[i];
    if (!acl_filter_matches(filter, entry)) continue;
    const struct acl_message shown = acl_entry_show(&acl_numbers, entry);
    response->acls.items[response->acls.count++] =
        (struct srwv_describe_acls_response_acls){.resource_type = shown.resource,
                                                  .resource_name = shown.name,
                                                  .pattern_type = shown.pattern,
                                                  .principal = shown.principal,
                                                  .host = shown.host,
                                                  .operation = shown.operation,
                                                  .permission = shown.permission};
    if (removal) acl_change_add_entry(removal, entry);
  }
}

/* Queries all entries, and stores the request's filter as the call's state. */
static void acls_find(struct srwv_call *call,
                      void (*on_rows)(struct request *, const struct control_result *)) {
  const struct srwv_describe_acls_request *request = call->body;
  const struct acl_message wanted = {.resource = request->resource_type,
                                     .name = request->resource_name,
                                     .pattern = request->pattern_type,
                                     .principal = request->principal,
                                     .host = request->host,
                                     .operation = request->operation,
                                     .permission = request->permission};
  struct acl_filter *filter = arena_allocate_zeroed(&call->request.arena, sizeof *filter);
  filter->ignores_case = true;
  if (access_is_open(&call->request)) {
    srwv_fail(call, SRWV_SECURITY_DISABLED, "%s", auth_disabled);
  } else if (!acl_filter_read(filter, &acl_numbers, &wanted)) {
    srwv_fail(
        call, SRWV_INVALID_ACL_FILTER,
        "ACL filter has an unknown resource type, pattern type, operation or permission type");
  } else {
    call->request.state = filter;
    acl_entries_list(&call->request, on_rows);
  }
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  acls_list(call, result, NULL);
  srwv_respond(call);
}

void srwv_handle_describe_acls(struct srwv_call *call) {
  acls_find(call, describe_on_rows);
}

/* ------------------------------------------------------------------ DeleteAcls */

static void delete_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_describe_acls_response *response = call->response;
  if (result->status == CONTROL_OK) {
    srwv_respond(call);
  } else {
    response->acls.count = 0;
    srwv_fail_with(call, result);
  }
}

static void delete_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct acl_change *removal = acl_change_begin(request);
  acls_list(call, result, removal);
  acl_change_store(removal, true, delete_on_done);
}

void srwv_handle_delete_acls(struct srwv_call *call) {
  acls_find(call, delete_on_rows);
}

/* ------------------------------------------------------------------ CreateAcls */

static void create_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_create_acls_response *response = call->response;
  const char *text = NULL;
  enum srwv_error error =
      result->status == CONTROL_OK ? SRWV_NONE : srwv_error_of(call, result, &text);
  for (int32_t i = 0; i < response->results.count; i++) {
    if (response->results.items[i].error_code) continue;
    response->results.items[i].error_code = (uint16_t)error;
    response->results.items[i].message = slice_text(text);
  }
  srwv_respond(call);
}

/* Each entry has its own result. */
void srwv_handle_create_acls(struct srwv_call *call) {
  const struct srwv_create_acls_request *request = call->body;
  struct srwv_create_acls_response *response = call->response;
  bool is_valid = !access_is_open(&call->request);
  if (!SRWV_ARRAY_OR_FAIL(call, response->results, create_acls_response_results,
                          request->entries.count))
    return;
  struct acl_change *change = acl_change_begin(&call->request);
  for (int32_t i = 0; i < response->results.count; i++) {
    const struct srwv_create_acls_request_entries *wanted = &request->entries.items[i];
    const struct acl_message entry = {.resource = wanted->resource_type,
                                      .name = wanted->resource_name,
                                      .pattern = wanted->pattern_type,
                                      .principal = wanted->principal,
                                      .host = wanted->host.data ? wanted->host : slice_text("*"),
                                      .operation = wanted->operation,
                                      .permission = wanted->permission};
    const char *reason = is_valid ? acl_change_add(change, &acl_numbers, &entry) : auth_disabled;
    if (reason == NULL) continue;
    response->results.items[i].error_code =
        is_valid ? SRWV_INVALID_REQUEST : SRWV_SECURITY_DISABLED;
    response->results.items[i].message = slice_text(reason);
  }
  acl_change_store(change, false, create_on_done);
}
