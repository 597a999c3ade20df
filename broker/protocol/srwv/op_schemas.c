/* Schema registry (docs/reference/srwv-protocol.md#schema-registry), on top of
 * registry/registry.h. */
#include <json-c/json.h>

#include "base/json_scan.h"
#include "base/text.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "registry/registry.h"
#include "registry/subjects.h"

/* ------------------------------------------------------------------ common helpers */

/* Validates and authorizes the subject. On failure, responds and returns false. */
static bool schema_check(struct srwv_call *call, struct slice subject) {
  const char *problem = registry_check_subject(subject);
  if (problem == NULL) return srwv_authorize(call, ON_SUBJECT, subject);
  srwv_fail(call, SRWV_INVALID_REQUEST, "invalid subject name: %s", problem);
  return false;
}

static void schema_fail(struct srwv_call *call, const struct registry_result *registry_result) {
  switch (registry_result->outcome) {
    case REGISTRY_INVALID:
      srwv_fail(call, SRWV_INVALID_SCHEMA, "%.*s", SLICE_PRINT(registry_result->reason));
      break;
    case REGISTRY_INCOMPATIBLE:
      srwv_fail(call, SRWV_INCOMPATIBLE_SCHEMA, "%.*s",
                SLICE_PRINT(text_trim(registry_result->reason)));
      break;
    default:
      srwv_fail_with(call, registry_result->result);
  }
}

/* Responds and returns NULL for an unsupported schema type. Unknown type names mean Avro. */
static struct registry_draft *schema_draft(struct srwv_call *call, struct slice subject,
                                           struct slice type, struct slice text) {
  struct registry_draft *draft = arena_allocate_zeroed(&call->request.arena, sizeof *draft);
  if (slice_equals_ignoring_case(type, slice_text("FLATBUFFERS"))) {
    srwv_fail(call, SRWV_INVALID_SCHEMA, "schema type FLATBUFFERS is not supported");
    return NULL;
  }
  draft->subject = subject;
  draft->text = text;
  if (!schema_type_find(type, &draft->type)) draft->type = SCHEMA_AVRO;
  return draft;
}

/* ------------------------------------------------------------------ subjects */

static void list_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct srwv_list_subjects_response *response = call->response;
  const struct name_list subjects = subjects_listed(request, result);
  response->subjects.items = subjects.items; /* filtered in place */
  for (size_t i = 0; i < subjects.count; i++) {
    struct slice subject = subjects.items[i];
    if (!access_allows(request, ON_SUBJECT, subject)) continue;
    response->subjects.items[response->subjects.count++] = subject;
  }
  srwv_respond(call);
}

void srwv_handle_list_subjects(struct srwv_call *call) {
  const struct srwv_list_subjects_request *request = call->body;
  subjects_list(&call->request, request->include_deleted, list_on_rows);
}

static void versions_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct srwv_get_subject_versions_response *response = call->response;
  const struct version_list versions = subjects_versions(request, result);
  response->versions.items = versions.items;
  response->versions.count = (int32_t)versions.count;
  srwv_respond(call);
}

void srwv_handle_get_subject_versions(struct srwv_call *call) {
  const struct srwv_get_subject_versions_request *request = call->body;
  if (!schema_check(call, request->subject)) return;
  subjects_list_versions(&call->request, request->subject, request->include_deleted,
                         versions_on_rows);
}

/* ------------------------------------------------------------------ schemas */

static void register_on_done(struct request *request,
                             const struct registry_result *registry_result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_register_schema_response *response = call->response;
  if (registry_result->outcome != REGISTRY_DONE) {
    schema_fail(call, registry_result);
    return;
  }
  response->schema_id = registry_result->schema_id;
  response->version = registry_result->version;
  srwv_respond(call);
}

void srwv_handle_register_schema(struct srwv_call *call) {
  const struct srwv_register_schema_request *request = call->body;
  if (!schema_check(call, request->subject)) return;
  struct registry_draft *draft =
      schema_draft(call, request->subject, request->schema_type, request->schema);
  if (draft == NULL) return;
  draft->on_done = register_on_done;
  registry_register(&call->request, draft);
}

static void schema_show_references(struct srwv_call *call, struct slice text) {
  struct srwv_get_schema_by_id_response *response = call->response;
  struct json_object *list = json_scan_parse_own(text);
  const struct registry_reference *references;
  size_t count;
  if (!registry_read_references(&call->request, list, &references, &count)) count = 0;
  if (!SRWV_ARRAY(call, response->references, get_schema_by_id_response_references, count))
    count = 0;
  for (size_t i = 0; i < count; i++) {
    response->references.items[i].name = references[i].name;
    response->references.items[i].subject = references[i].subject;
    response->references.items[i].version = references[i].version;
  }
  json_object_put(list);
}

/* Sends the response. SRWV strings are limited to INT16_MAX bytes. */
static void schema_respond(struct srwv_call *call, const struct subject_schema *schema) {
  struct srwv_get_schema_by_id_response *response = call->response;
  enum schema_type found = SCHEMA_AVRO;
  struct slice text = schema->text;
  response->id = schema->id;
  response->subject = schema->subject;
  response->version = schema->version;
  if (text.length > INT16_MAX) {
    srwv_fail(call, SRWV_MESSAGE_TOO_LARGE,
              "schema of %zu bytes exceeds the SRWV limit of %d; fetch it over HTTP", text.length,
              INT16_MAX);
    return;
  }
  schema_type_find(schema->type, &found);
  response->schema_type = (int8_t)found;
  response->schema = text;
  schema_show_references(call, schema->references);
  srwv_respond(call);
}

/* Access to any subject that uses the schema is sufficient. */
static void by_id_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  const struct srwv_get_schema_by_id_request *requested = call->body;
  struct subject_schema schema;
  if (!subjects_schema_of_id(request, result, &schema)) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED, "permission denied for schema %d",
              requested->schema_id);
    return;
  }
  schema_respond(call, &schema);
}

void srwv_handle_get_schema_by_id(struct srwv_call *call) {
  const struct srwv_get_schema_by_id_request *request = call->body;
  subjects_find_id(&call->request, request->schema_id, by_id_on_row);
}

static void by_version_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  const struct srwv_get_schema_by_version_request *requested = call->body;
  struct subject_schema schema = subjects_schema_of_version(result);
  schema.subject = requested->subject;
  schema_respond(call, &schema);
}

void srwv_handle_get_schema_by_version(struct srwv_call *call) {
  const struct srwv_get_schema_by_version_request *request = call->body;
  if (!schema_check(call, request->subject)) return;
  subjects_find_version(&call->request, request->subject, request->version, by_version_on_row);
}

/* ------------------------------------------------------------------ deleting */

static void delete_subject_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct srwv_delete_subject_response *response = call->response;
  const struct version_list versions = subjects_versions(request, result);
  response->deleted_versions.items = versions.items;
  response->deleted_versions.count = (int32_t)versions.count;
  srwv_respond(call);
}

void srwv_handle_delete_subject(struct srwv_call *call) {
  const struct srwv_delete_subject_request *request = call->body;
  if (request->permanent) call->request.operation = OPERATION_PURGE_SUBJECT;
  if (!schema_check(call, request->subject)) return;
  subjects_delete(&call->request, request->subject, NULL, request->permanent,
                  delete_subject_on_done);
}

static void delete_version_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct srwv_delete_schema_version_response *response = call->response;
  const struct version_list versions = subjects_versions(request, result);
  response->deleted_version = versions.count ? versions.items[0] : 0;
  srwv_respond(call);
}

void srwv_handle_delete_schema_version(struct srwv_call *call) {
  const struct srwv_delete_schema_version_request *request = call->body;
  if (request->permanent) call->request.operation = OPERATION_PURGE_SUBJECT;
  if (!schema_check(call, request->subject)) return;
  subjects_delete(&call->request, request->subject, &request->version, request->permanent,
                  delete_version_on_done);
}

/* ------------------------------------------------------------------ compatibility */

static void check_on_done(struct request *request, const struct registry_result *registry_result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_check_compatibility_response *response = call->response;
  response->is_compatible = registry_result->outcome == REGISTRY_DONE;
  if (registry_result->outcome == REGISTRY_INCOMPATIBLE) {
    struct slice rest = registry_result->reason, line;
    response->messages.items =
        arena_try_allocate(&call->request.arena,
                           array_bytes(registry_result->reason.length + 1, sizeof(struct slice)));
    if (!srwv_check_allocation(call, response->messages.items != NULL)) return;
    while (text_take_item(&rest, '\n', &line)) {
      response->messages.items[response->messages.count++] = line;
    }
  } else if (registry_result->outcome != REGISTRY_DONE) {
    schema_fail(call, registry_result);
    return;
  }
  srwv_respond(call);
}

void srwv_handle_check_compatibility(struct srwv_call *call) {
  const struct srwv_check_compatibility_request *request = call->body;
  if (!schema_check(call, request->subject)) return;
  struct registry_draft *draft =
      schema_draft(call, request->subject, request->schema_type, request->schema);
  if (draft == NULL) return;
  draft->version = request->version > 0 ? request->version : 0;
  draft->on_done = check_on_done;
  registry_compare(&call->request, draft);
}

/* Removes the underscore from the stored name, giving for example BACKWARDTRANSITIVE. */
static struct slice compatibility_for_client(struct srwv_call *call, struct slice word) {
  char *text = arena_copy_text(&call->request.arena, word), *end = text;
  for (const char *at = text; *at; at++) {
    if (*at != '_') *end++ = *at;
  }
  return slice_of(text, (size_t)(end - text));
}

static void config_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  const struct srwv_get_compatibility_config_request *requested = call->body;
  struct srwv_get_compatibility_config_response *response = call->response;
  response->compatibility = compatibility_for_client(call, subjects_compatibility(result));
  response->is_global = requested->subject.length == 0;
  srwv_respond(call);
}

void srwv_handle_get_compatibility_config(struct srwv_call *call) {
  const struct srwv_get_compatibility_config_request *request = call->body;
  struct slice subject = request->subject.length ? request->subject : slice_text("");
  if (subject.length && !schema_check(call, subject)) return;
  subjects_get_compatibility(&call->request, subject, config_on_row);
}

void srwv_handle_set_compatibility_config(struct srwv_call *call) {
  const struct srwv_set_compatibility_config_request *request = call->body;
  struct srwv_set_compatibility_config_response *response = call->response;
  struct slice subject = request->subject.length ? request->subject : slice_text("");
  struct slice requested =
      request->compatibility.data ? request->compatibility : slice_text("BACKWARD");
  const char *word = registry_find_compatibility(requested);
  call->request.operation =
      subject.length ? OPERATION_ALTER_SUBJECT_CONFIGS : OPERATION_ALTER_CLUSTER_CONFIGS;
  if (subject.length ? !schema_check(call, subject)
                     : !srwv_authorize(call, ON_CLUSTER, slice_text(ACL_CLUSTER_NAME)))
    return;
  if (word == NULL) {
    srwv_fail(call, SRWV_INVALID_CONFIG, "invalid compatibility level \"%.*s\"",
              SLICE_PRINT(requested));
    return;
  }
  response->compatibility = compatibility_for_client(call, slice_text(word));
  subjects_set_compatibility(&call->request, subject, word, srwv_respond_result);
}

void srwv_handle_get_schema_types(struct srwv_call *call) {
  struct srwv_get_schema_types_response *response = call->response;
  response->types.items = arena_allocate(&call->request.arena, SCHEMA_TYPES * sizeof(struct slice));
  for (; response->types.count < SCHEMA_TYPES; response->types.count++) {
    response->types.items[response->types.count] =
        slice_text(schema_type_names[response->types.count]);
  }
  srwv_respond(call);
}
