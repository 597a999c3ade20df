/* The routes for subjects and schemas. Those that the Confluent-compatible API also has use its
 * handlers, so that the CLI reaches them over its broker connection. */
#include <stdlib.h>

#include "base/base64.h"
#include "base/text_json.h"
#include "http/json.h"
#include "http/management/routes.h"
#include "http/registry_api/schemas.h"
#include "registry/payload_schemas.h"
#include "server/access.h"

static CONTROL_STATEMENT(show_subjects,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_subjects($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(show_subject,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_subject($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

/* ------------------------------------------------------------------ subjects */

static void respond_subjects(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct buffer *out = &call->reply.body;
  int64_t total = 0, skip = api_number(call, "skip"), limit = api_number(call, "limit");
  buffer_append_text(out, "{\"subjects\":[");
  for (int row = 0; row < PQntuples(result->rows); row++) {
    if (!access_allows(request, ON_SUBJECT, db_get_bytes(result->rows, row, 0))) continue;
    int64_t slot = total++ - skip;
    if (slot < 0 || slot >= limit) continue;
    if (slot > 0) buffer_append_u8(out, ',');
    json_append_row(out, result->rows, row);
  }
  buffer_append_format(out, "],\"total\":%lld}", (long long)total);
  api_respond(call);
}

static void list_subjects_allowed(struct api_call *call) {
  request_query(&call->request, &show_subjects, call->values, respond_subjects);
}

static void describe_subject(struct api_call *call) {
  if (schemas_check_subject(call)) api_run_statement(call);
}

/* ------------------------------------------------------------------ one schema */

struct lookup {
  struct payload_schemas set; /* has one schema */
  void (*proceed)(struct api_call *call);
  char problem[PAYLOAD_PROBLEM_SIZE]; /* of encoding; empty: none */
};

static void on_loaded(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  const struct lookup *lookup = request->state;
  const struct payload_schema *schema = &lookup->set.items[0];
  if (schema->state == PAYLOAD_SCHEMA_LOADED) {
    lookup->proceed(call);
  } else if (schema->state == PAYLOAD_SCHEMA_DENIED) {
    api_reject(call, MHD_HTTP_FORBIDDEN, "not_permitted", "Not authorized to read schema %.*s.",
               SLICE_PRINT(api_text(call, "id")));
  } else {
    api_reject(call, MHD_HTTP_NOT_FOUND, "schema_not_found", "Schema %.*s does not exist.",
               SLICE_PRINT(api_text(call, "id")));
  }
}

static void find_schema_of_call(struct api_call *call, void (*proceed)(struct api_call *call)) {
  struct slice name = api_text(call, "id");
  struct payload wanted = {0};
  char *end;
  long long id = strtoll((const char *)name.data, &end, 10);
  if (name.length == PAYLOAD_GUID_SIZE - 1) {
    memcpy(wanted.guid, name.data, name.length);
  } else if (*end == '\0' && id > 0 && id <= INT32_MAX) {
    wanted.schema_id = (int32_t)id;
  } else {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "\"%.*s\" is not a schema ID or a GUID.", SLICE_PRINT(name));
    return;
  }
  struct lookup *lookup = arena_try_allocate_zeroed(&call->request.arena, sizeof *lookup);
  if (lookup == NULL) {
    api_respond(call); /* sends the error */
    return;
  }
  lookup->proceed = proceed;
  call->request.state = lookup;
  payload_schemas_add(&lookup->set, &wanted);
  payload_schemas_load(&call->request, &lookup->set, on_loaded);
}

static void respond_schema(struct api_call *call) {
  const struct payload_schema *schema = ((struct lookup *)call->request.state)->set.items;
  struct buffer *out = &call->reply.body;
  buffer_append_format(out, "{\"id\":%d,\"type\":\"%s\",\"version\":%d,\"subject\":", schema->id,
                       schema_type_names[schema->type], schema->version);
  text_append_json_string(out, schema->subject);
  buffer_append_text(out, ",\"schema\":");
  text_append_json_string(out, schema->text);
  buffer_append_text(out, ",\"imports\":[");
  for (size_t i = 0; i < schema->import_count; i++) {
    buffer_append_format(out, "%s{\"name\":", i ? "," : "");
    text_append_json_string(out, schema->imports[i].name);
    buffer_append_text(out, ",\"schema\":");
    text_append_json_string(out, schema->imports[i].text);
    buffer_append_u8(out, '}');
  }
  buffer_append_text(out, "]}");
  api_respond(call);
}

static void show_schema(struct api_call *call) {
  find_schema_of_call(call, respond_schema);
}

/* Runs on a worker thread. */
static void encode(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  struct lookup *lookup = call->request.state;
  struct payload_schema *found = lookup->set.items;
  struct buffer bytes = {0};
  if (cancellation_is_due(&call->request.cancellation)) return;
  const struct schema *schema = payload_schemas_parse(&lookup->set, found);
  if (schema == NULL) {
    snprintf(lookup->problem, sizeof lookup->problem, "%s", found->problem);
  } else if (payload_encode(schema, found->id, api_text(call, "message"), api_text(call, "json"),
                            &bytes, lookup->problem)) {
    *lookup->problem = '\0';
    buffer_append_text(&call->reply.body, "{\"base64\":\"");
    base64_append(&call->reply.body, buffer_slice(&bytes));
    buffer_append_text(&call->reply.body, "\"}");
  }
  buffer_release(&bytes);
  payload_schemas_release(&lookup->set);
}

static void on_encoded(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  const struct lookup *lookup = call->request.state;
  if (*lookup->problem) {
    api_reject(call, 422, "invalid_value", "The value does not match schema %d: %s.",
               lookup->set.items[0].id, lookup->problem);
  } else if (call->reply.body.length == 0) {
    api_reject_result(call, &(struct control_result){.status = CONTROL_TIMED_OUT});
  } else {
    api_respond(call);
  }
}

static void begin_encoding(struct api_call *call) {
  call->request.job = (struct worker_job){.run = encode, .done = on_encoded};
  worker_pool_submit(call->request.front_end->services.schema_workers, &call->request.job);
}

static void encode_value(struct api_call *call) {
  find_schema_of_call(call, begin_encoding);
}

/* ------------------------------------------------------------------ routes */

#define SUBJECT REQUIRED("subject", "Subject name")
#define VERSION REQUIRED("version", "Version number, or `latest`")
#define ID REQUIRED("id", "Schema ID or GUID")
#define PERMANENT \
  OPTIONAL("permanent", "Permanently delete what is already soft-deleted", .type = DB_BOOL)
#define SCHEMA                                                          \
  REQUIRED("schema", "Schema text"),                                    \
      OPTIONAL("schemaType", "`AVRO` (default), `JSON` or `PROTOBUF`"), \
      OPTIONAL("references", "Schema references: objects with `name`, `subject` and `version`")

const struct api_route schema_routes[] = {
    {"GET",
     "/subjects",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists the subjects of the schema registry.",
     {OPTIONAL("search", "Case-insensitive substring of the name"),
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT8, .minimum = 1, .maximum = 1000,
               .otherwise = 100, .has_default = true),
      OPTIONAL("skip", "Number of results to skip", .type = DB_INT8, .maximum = INT32_MAX,
               .has_default = true)},
     .handle = list_subjects_allowed,
     .response =
         "`subjects`, each with its `compatibility`, the number of `versions`, and the "
         "`version`, `id` and `type` of the latest; and `total`, their number before paging."},
    {"GET",
     "/subjects/{subject}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Describes a subject.",
     {SUBJECT},
     .statement = &show_subject,
     .handle = describe_subject,
     .response =
         "`compatibility`, `mode`, and the newest 1,000 `versions`, including soft-deleted ones."},
    {"DELETE",
     "/subjects/{subject}",
     {OPERATION_DELETE_SUBJECT, OPERATION_PURGE_SUBJECT},
     "Soft-deletes a subject. Records that use its schemas can still be decoded.",
     {SUBJECT, PERMANENT},
     .handle = schemas_delete_subject,
     .response = "An array of the deleted versions."},
    {"POST",
     "/subjects/{subject}/versions",
     {OPERATION_REGISTER_SCHEMA, OPERATION_DESCRIBE_SUBJECT},
     "Registers a schema as the next version, unless the subject already has it.",
     {SUBJECT, SCHEMA},
     .handle = schemas_register_version,
     .response = "`id`, `version` and `guid`."},
    {"GET",
     "/subjects/{subject}/versions/{version}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns a version of a subject.",
     {SUBJECT, VERSION, OPTIONAL("deleted", "Include soft-deleted versions", .type = DB_BOOL)},
     .handle = schemas_show_version,
     .response = "As in the [schema registry API](schemas.md)."},
    {"DELETE",
     "/subjects/{subject}/versions/{version}",
     {OPERATION_DELETE_SUBJECT, OPERATION_PURGE_SUBJECT},
     "Soft-deletes a version.",
     {SUBJECT, VERSION, PERMANENT},
     .handle = schemas_delete_version,
     .response = "The version's number."},
    {"POST",
     "/subjects/{subject}/check",
     {OPERATION_DESCRIBE_SUBJECT},
     "Checks whether a schema is compatible as the next version, without registering it.",
     {SUBJECT, SCHEMA,
      OPTIONAL("verbose", "Include `messages`", .type = DB_BOOL, .otherwise = true,
               .has_default = true)},
     .handle = schemas_compare_with_all,
     .response = "`is_compatible`, and the reasons in `messages`."},
    {"PUT",
     "/subjects/{subject}/compatibility",
     {OPERATION_ALTER_SUBJECT_CONFIGS},
     "Sets the compatibility level of a subject.",
     {SUBJECT, REQUIRED("compatibility",
                        "`NONE`, `BACKWARD`, `FORWARD` or `FULL`, the last three "
                        "also with `_TRANSITIVE`")},
     .handle = schemas_set_setting},
    {"DELETE",
     "/subjects/{subject}/compatibility",
     {OPERATION_ALTER_SUBJECT_CONFIGS},
     "Makes a subject follow the global compatibility level.",
     {SUBJECT},
     .handle = schemas_unset_setting},
    {"GET",
     "/schemas/{id}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns a schema with everything that it references.",
     {ID},
     .handle = show_schema,
     .response = "`id`, `type`, `schema`, a `subject` and `version` that have it, and `imports`, "
                 "each with `name` and `schema`."},
    {"POST",
     "/schemas/{id}/encode",
     {OPERATION_DESCRIBE_SUBJECT},
     "Converts a JSON value to a key or payload in the registry's wire format.",
     {ID, REQUIRED("json", "The value, as a string of JSON text"),
      OPTIONAL("message", "The Protobuf message type; by default the first")},
     .handle = encode_value,
     .response = "`base64`, for the `key_base64` or `value_base64` of a new record."},
    {0},
};
