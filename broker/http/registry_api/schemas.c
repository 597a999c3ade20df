/* Schema registry handlers for subjects, schemas and IDs. */
#include "http/registry_api/schemas.h"

#include <ctype.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "base/text.h"
#include "base/text_json.h"
#include "base/version.h"
#include "db/array.h"
#include "http/json.h"
#include "registry/subjects.h"
#include "server/access.h"
#include "server/brokers.h"

/* ------------------------------------------------------------------ request parsing */

static bool authorize_subject(struct api_call *call, enum operation operation) {
  struct slice subject = api_text(call, "subject");
  if (access_may_on(&call->request, operation, ON_SUBJECT, subject)) return true;
  api_reject(call, 403, "not_permitted", "Not authorized to access subject \"%.*s\".",
             SLICE_PRINT(subject));
  return false;
}

static void reject_subject(struct api_call *call, struct slice subject) {
  api_reject(call, 422, "invalid_subject", "Invalid subject name \"%.*s\": %s.",
             SLICE_PRINT(text_truncate(subject, 200)), registry_check_subject(subject));
}

bool schemas_check_subject(struct api_call *call) {
  struct slice subject = api_text(call, "subject");
  if (registry_check_subject(subject) == NULL)
    return authorize_subject(call, call->request.operation);
  reject_subject(call, subject);
  return false;
}

/* "latest", or a number. */
static bool read_version(struct api_call *call, int32_t *version) {
  struct slice text = api_text(call, "version");
  char *end;
  long long number = strtoll((const char *)text.data, &end, 10);
  if (slice_equals_text(text, "latest")) {
    *version = REGISTRY_LATEST;
  } else if (*end == '\0' && (number == REGISTRY_LATEST || number > 0) && number <= INT32_MAX) {
    *version = (int32_t)number;
  } else {
    api_reject(call, 422, "invalid_version", "Version must be a positive integer or \"latest\".");
    return false;
  }
  return true;
}

/* Finds an unsupported field. Such a request is rejected, because the client would otherwise assume
 * that the field took effect. */
static const char *find_given(const struct api_call *call, const char *const names[]) {
  struct json_object *value;
  for (; *names; names++) {
    if (json_object_object_get_ex(call->body, *names, &value) && value) return *names;
  }
  return NULL;
}

/* Collects the members metadata and ruleSet in one object. Returns false if one is invalid. */
static bool read_contract(struct api_call *call, struct slice *contract) {
  static const char *const names[] = {"metadata", "ruleSet"};
  struct json_object *members = json_object_new_object();
  bool is_valid = true;
  for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
    struct json_object *value = json_object_object_get(call->body, names[i]);
    if (value == NULL) continue;
    is_valid &= json_object_is_type(value, json_type_object);
    json_object_object_add(members, names[i], json_object_get(value));
  }
  const char *text = json_object_to_json_string_ext(members, JSON_C_TO_STRING_PLAIN);
  is_valid &= text_is_utf8(slice_text(text)) && !strstr(text, "\\u0000");
  *contract = slice_text(arena_copy_text(&call->request.arena, slice_text(text)));
  json_object_put(members);
  return is_valid;
}

/* Parses the schema in the request. Sends an error and returns NULL if the request is invalid. */
static struct registry_draft *read_draft(struct api_call *call,
                                         void (*on_done)(struct request *,
                                                         const struct registry_result *)) {
  static const char *const unsupported[] = {"ruleset", "schemaTagsToAdd", "schemaTagsToRemove",
                                            NULL};
  struct registry_draft *draft = arena_allocate_zeroed(&call->request.arena, sizeof *draft);
  struct slice type = api_text(call, "schemaType");
  struct json_object *references = json_object_object_get(call->body, "references");
  const char *given = find_given(call, unsupported);
  if (json_object_get_boolean(json_object_object_get(call->body, "propagateSchemaTags")))
    given = "propagateSchemaTags";
  draft->subject = api_text(call, "subject");
  draft->text = api_text(call, "schema");
  draft->keeps_normal_form = api_number(call, "normalize") != 0;
  draft->on_done = on_done;
  if (given) {
    api_reject(call, 422, "invalid_schema", "Field \"%s\" is not supported.", given);
  } else if (!read_contract(call, &draft->contract)) {
    api_reject(call, 422, "invalid_schema",
               "metadata and ruleSet must be objects of UTF-8 text without NUL.");
  } else if (type.length && !schema_type_find(type, &draft->type)) {
    api_reject(call, 422, "invalid_schema", "schemaType must be AVRO, JSON or PROTOBUF.");
  } else if (!registry_read_references(&call->request, references, &draft->references,
                                       &draft->reference_count)) {
    api_reject(call, 422, "invalid_schema",
               "Each reference must be an object with name, subject and version.");
  } else {
    return draft;
  }
  return NULL;
}

static bool check_no_rules(struct api_call *call) {
  if (json_object_object_get(call->body, "ruleSet") == NULL) return true;
  api_reject(call, 422, "invalid_schema",
             "Rules are not supported: a ruleSet can only be imported.");
  return false;
}

static bool check_text(struct api_call *call, const struct registry_draft *draft) {
  if (draft->text.length) return true;
  api_reject(call, 422, "invalid_schema", "The request body contains no schema.");
  return false;
}

static void reject_draft(struct api_call *call, const struct registry_result *result) {
  switch (result->outcome) {
    case REGISTRY_INVALID:
      api_reject(call, 422, "invalid_schema", "%.*s", SLICE_PRINT(result->reason));
      break;
    case REGISTRY_INCOMPATIBLE:
      api_reject(call, 409, "incompatible_schema", "%.*s", SLICE_PRINT(text_trim(result->reason)));
      break;
    default:
      api_reject_result(call, result->result);
  }
}

/* ------------------------------------------------------------------ responses */

struct api_call *schemas_call_of(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  return api_query_failed(call, result) ? NULL : call;
}

/* A JSON array paginated by the `offset` and `limit` parameters. */
struct page {
  const struct api_call *call;
  struct buffer *out;
  int64_t slot;
};

static struct page page_begin(struct api_call *call) {
  buffer_append_u8(&call->reply.body, '[');
  return (struct page){.call = call, .out = &call->reply.body};
}

/* Advances, and returns true if the caller should append this element. */
static bool page_has_next(struct page *page) {
  int64_t slot = page->slot++ - api_number(page->call, "offset");
  int64_t limit = api_number(page->call, "limit");
  if (slot < 0 || (limit >= 0 && slot >= limit)) return false;
  if (slot > 0) buffer_append_u8(page->out, ',');
  return true;
}

static void page_respond(struct api_call *call) {
  buffer_append_u8(&call->reply.body, ']');
  api_respond(call);
}

static void respond_numbers(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct page page = page_begin(call);
  for (int row = 0; row < PQntuples(result->rows); row++) {
    if (page_has_next(&page)) json_append_column(page.out, result->rows, row, 0);
  }
  page_respond(call);
}

/* Appends the schema members and closes the object. schemaType is omitted for Avro, the default. */
static void append_schema(struct buffer *out, struct slice type, struct slice text,
                          struct slice refers_to) {
  if (!slice_equals_text(type, schema_type_names[SCHEMA_AVRO])) {
    buffer_append_format(out, "\"schemaType\":\"%.*s\",", SLICE_PRINT(type));
  }
  if (refers_to.data) {
    buffer_append_format(out, "\"references\":%.*s,", SLICE_PRINT(refers_to));
  }
  buffer_append_text(out, "\"schema\":");
  text_append_json_string(out, text);
  buffer_append_u8(out, '}');
}

static void respond_schema(struct api_call *call, struct slice type, struct slice text,
                           struct slice refers_to) {
  append_schema(&call->reply.body, type, text, refers_to);
  api_respond(call);
}

/* State for converting a schema to its serialized form. */
struct reshaped {
  struct registry_draft draft; /* first */
  struct slice refers_to;
};

static void on_serialized(struct request *request, const struct registry_result *result) {
  struct api_call *call = api_call_of(request);
  const struct reshaped *schema = request->state;
  if (result->outcome == REGISTRY_DONE) {
    respond_schema(call, slice_text(schema_type_names[schema->draft.type]), result->serialized,
                   schema->refers_to);
  } else {
    reject_draft(call, result);
  }
}

/* Sends the schema in the requested `format`. */
static void respond_schema_in_format(struct api_call *call, struct slice type, struct slice text,
                                     struct slice refers_to) {
  struct slice format = api_text(call, "format");
  bool is_serialized = slice_equals_text(format, "serialized") &&
                       slice_equals_text(type, schema_type_names[SCHEMA_PROTOBUF]);
  bool is_resolved = slice_equals_text(format, "resolved") &&
                     slice_equals_text(type, schema_type_names[SCHEMA_AVRO]) && refers_to.data;
  if (!is_serialized && !is_resolved) {
    respond_schema(call, type, text, refers_to);
    return;
  }
  struct reshaped *schema = arena_allocate_zeroed(&call->request.arena, sizeof *schema);
  struct json_object *list = json_scan_parse_own(refers_to);
  schema->draft.type = is_resolved ? SCHEMA_AVRO : SCHEMA_PROTOBUF;
  schema->draft.text = text;
  schema->draft.on_done = on_serialized;
  schema->refers_to = refers_to;
  if (!registry_read_references(&call->request, list, &schema->draft.references,
                                &schema->draft.reference_count)) {
    schema->draft.reference_count = 0;
  }
  json_object_put(list);
  registry_serialize(&call->request, &schema->draft);
}

/* Appends the members of a JSON object, followed by a comma. */
static void append_contract(struct buffer *out, struct slice object) {
  if (object.length <= 2) return;
  buffer_append_slice(out, slice_of(object.data + 1, object.length - 2));
  buffer_append_u8(out, ',');
}

/* Opens an object and appends the members that describe a version of a subject. */
static void begin_version(struct buffer *out, struct slice subject, int32_t version,
                          bool is_deleted, int64_t registered_ms) {
  buffer_append_text(out, "{\"subject\":");
  text_append_json_string(out, subject);
  buffer_append_format(out, ",\"version\":%d,\"deleted\":%s,\"ts\":%lld,", version,
                       is_deleted ? "true" : "false", (long long)registered_ms);
}

/* Opens an object and appends all members but those of append_schema(). */
static void append_version(struct buffer *out, const PGresult *rows, int row) {
  begin_version(out, db_get_bytes(rows, row, SCHEMA_SUBJECT),
                db_get_int4(rows, row, SCHEMA_VERSION), db_get_bool(rows, row, SCHEMA_IS_DELETED),
                db_get_int8(rows, row, SCHEMA_REGISTERED_MS));
  buffer_append_format(out, "\"id\":%d,\"guid\":\"%.*s\",", db_get_int4(rows, row, SCHEMA_ID),
                       SLICE_PRINT(db_get_bytes(rows, row, SCHEMA_GUID)));
  append_contract(out, db_get_bytes(rows, row, SCHEMA_CONTRACT));
}

static void respond_version(struct api_call *call, const PGresult *rows) {
  append_version(&call->reply.body, rows, 0);
  respond_schema_in_format(call, db_get_bytes(rows, 0, SCHEMA_TYPE),
                           db_get_bytes(rows, 0, SCHEMA_TEXT),
                           db_get_bytes(rows, 0, SCHEMA_REFERS_TO));
}

static void respond_text(struct api_call *call, struct slice text) {
  buffer_append_slice(&call->reply.body, text);
  api_respond(call);
}

/* ------------------------------------------------------------------ subjects */

static void respond_subjects(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct page page = page_begin(call);
  for (int row = 0; row < PQntuples(result->rows); row++) {
    struct slice subject = db_get_bytes(result->rows, row, 0);
    if (access_allows(request, ON_SUBJECT, subject) && page_has_next(&page)) {
      text_append_json_string(page.out, subject);
    }
  }
  page_respond(call);
}

/* The prefix ":*:" selects all contexts. Only one exists, so it is stripped. */
static void query_subjects(struct api_call *call,
                           void (*on_done)(struct request *, const struct control_result *)) {
  struct slice prefix = api_text(call, "subjectPrefix");
  if (prefix.length >= 3 && memcmp(prefix.data, ":*:", 3) == 0) {
    prefix = slice_of(prefix.data + 3, prefix.length - 3);
  }
  if (registry_has_context(prefix)) {
    reject_subject(call, prefix);
    return;
  }
  request_query(
      &call->request, &list_subjects,
      DB_VALUES(db_text(prefix.data ? prefix : slice_text("")),
                db_number(api_number(call, "deleted")), db_number(api_number(call, "deletedOnly"))),
      on_done);
}

void schemas_show_subjects(struct api_call *call) {
  query_subjects(call, respond_subjects);
}

static void respond_schemas(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct buffer *out = &call->reply.body;
  const PGresult *rows = result->rows;
  buffer_append_u8(out, '[');
  for (int row = 0; row < PQntuples(rows); row++) {
    if (row) buffer_append_u8(out, ',');
    append_version(out, rows, row);
    append_schema(out, db_get_bytes(rows, row, SCHEMA_TYPE), db_get_bytes(rows, row, SCHEMA_TEXT),
                  db_get_bytes(rows, row, SCHEMA_REFERS_TO));
  }
  buffer_append_u8(out, ']');
  api_respond(call);
}

/* Pagination happens in SQL, so the query gets only the subjects that the client may see. */
static void on_subjects_to_show(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct db_array subjects = {0};
  db_array_begin(&subjects, DB_TEXT);
  for (int row = 0; row < PQntuples(result->rows); row++) {
    struct slice subject = db_get_bytes(result->rows, row, 0);
    if (access_allows(request, ON_SUBJECT, subject)) db_array_add_bytes(&subjects, subject);
  }
  request_query(
      request, &list_schemas,
      DB_VALUES(db_text(db_array_keep(&subjects, &call->request.arena)),
                db_number(api_number(call, "deleted")), db_number(api_number(call, "latestOnly")),
                db_number(api_number(call, "offset")), db_number(api_number(call, "limit"))),
      respond_schemas);
}

void schemas_show_schemas(struct api_call *call) {
  if (exchange_query(call->exchange, "ruleType")) {
    api_reject(call, 400, "invalid_parameter", "Parameter \"ruleType\" is not supported.");
    return;
  }
  query_subjects(call, on_subjects_to_show);
}

void schemas_show_versions(struct api_call *call) {
  if (!schemas_check_subject(call)) return;
  request_query(
      &call->request, &list_subject_versions,
      DB_VALUES(db_text(api_text(call, "subject")), db_number(api_number(call, "deleted")),
                db_number(api_number(call, "deletedOnly"))),
      respond_numbers);
}

static void query_version(struct api_call *call,
                          void (*on_done)(struct request *, const struct control_result *)) {
  int32_t version;
  if (!schemas_check_subject(call) || !read_version(call, &version)) return;
  request_query(&call->request, &find_schema,
                DB_VALUES(db_text(api_text(call, "subject")), db_number(version), DB_NULL,
                          db_number(api_number(call, "deleted"))),
                on_done);
}

static void on_version(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call) respond_version(call, result->rows);
}

void schemas_show_version(struct api_call *call) {
  query_version(call, on_version);
}

static void on_version_text(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call) respond_text(call, db_get_bytes(result->rows, 0, SCHEMA_TEXT));
}

void schemas_show_version_text(struct api_call *call) {
  query_version(call, on_version_text);
}

void schemas_show_referrers(struct api_call *call) {
  int32_t version;
  if (!schemas_check_subject(call) || !read_version(call, &version)) return;
  request_query(&call->request, &list_schema_referrers,
                DB_VALUES(db_text(api_text(call, "subject")), db_number(version),
                          db_number(api_number(call, "deleted"))),
                respond_numbers);
}

static void query_delete(struct api_call *call, struct db_value version,
                         void (*on_done)(struct request *, const struct control_result *)) {
  request_query(&call->request, &delete_subject_versions,
                DB_VALUES(db_text(api_text(call, "subject")), version,
                          db_number(api_number(call, "permanent")), db_number(false)),
                on_done);
}

static bool check_deletion(struct api_call *call) {
  if (api_number(call, "permanent")) call->request.operation = OPERATION_PURGE_SUBJECT;
  return schemas_check_subject(call);
}

static void on_subject_deleted(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  for (int row = 0; row < PQntuples(result->rows); row++) {
    buffer_append_u8(&call->reply.body, row ? ',' : '[');
    json_append_column(&call->reply.body, result->rows, row, 0);
  }
  buffer_append_u8(&call->reply.body, ']');
  api_respond(call);
}

void schemas_delete_subject(struct api_call *call) {
  if (check_deletion(call)) query_delete(call, DB_NULL, on_subject_deleted);
}

static void on_version_deleted(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  json_append_column(&call->reply.body, result->rows, 0, 0);
  api_respond(call);
}

void schemas_delete_version(struct api_call *call) {
  int32_t version;
  if (!check_deletion(call) || !read_version(call, &version)) return;
  query_delete(call, db_number(version), on_version_deleted);
}

/* ------------------------------------------------------------------ registering */

static void on_registered(struct request *request, const struct registry_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->outcome != REGISTRY_DONE) {
    reject_draft(call, result);
    return;
  }
  buffer_append_format(&call->reply.body, "{\"id\":%d,\"version\":%d,\"guid\":\"%.*s\"}",
                       result->schema_id, result->version, SLICE_PRINT(result->guid));
  api_respond(call);
}

/* Reads the optional GUID in lower case. Returns false if it is not a UUID. */
static bool read_guid(struct api_call *call, struct slice *guid) {
  static const char shape[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  struct slice given = api_text(call, "guid");
  if (given.data == NULL) return true;
  if (given.length != strlen(shape)) return false;
  char *text = arena_copy_text(&call->request.arena, given);
  for (size_t i = 0; i < given.length; i++) {
    if (shape[i] == '-' ? text[i] != '-' : !isxdigit(given.data[i])) return false;
    text[i] = (char)tolower(given.data[i]);
  }
  *guid = slice_text(text);
  return true;
}

/* Clients send -1 or 0 for "none". */
static int32_t read_optional_number(const struct api_call *call, const char *name) {
  int64_t number = api_number(call, name);
  return number > 0 ? (int32_t)number : 0;
}

/* A registration without a schema changes the metadata of the latest one. */
static void on_latest_schema(struct request *request, const struct control_result *result) {
  struct registry_draft *draft = request->state;
  struct api_call *call = api_call_of(request);
  if (result->status == CONTROL_OK) {
    struct slice refers_to = db_get_bytes(result->rows, 0, SCHEMA_REFERS_TO);
    struct json_object *list = json_scan_parse_own(refers_to);
    schema_type_find(db_get_bytes(result->rows, 0, SCHEMA_TYPE), &draft->type);
    if (registry_read_references(request, list, &draft->references, &draft->reference_count)) {
      draft->text = db_get_bytes(result->rows, 0, SCHEMA_TEXT);
    }
    json_object_put(list);
  } else if (result->status != CONTROL_REJECTED) {
    api_reject_result(call, result);
    return;
  }
  if (check_text(call, draft)) registry_register(request, draft);
}

/* In IMPORT mode, the client supplies the ID, version and GUID from the source registry. */
void schemas_register_version(struct api_call *call) {
  bool is_forced = api_number(call, "force") != 0;
  if (!schemas_check_subject(call)) return;
  if (is_forced && !authorize_subject(call, OPERATION_ALTER_SUBJECT_CONFIGS)) return;
  if (read_optional_number(call, "id") == 0 && !check_no_rules(call)) return;
  struct registry_draft *draft = read_draft(call, on_registered);
  if (draft == NULL) return;
  draft->is_forced = is_forced;
  draft->schema_id = read_optional_number(call, "id");
  draft->version = draft->schema_id ? read_optional_number(call, "version")
                                    : (int32_t)api_number(call, "version");
  draft->is_deleted = api_number(call, "deleted") != 0;
  if (!read_guid(call, &draft->guid)) {
    api_reject(call, 422, "invalid_schema", "Invalid guid \"%.*s\": expected a UUID.",
               SLICE_PRINT(api_text(call, "guid")));
  } else if (!draft->schema_id && (draft->is_deleted || draft->guid.data)) {
    api_reject(call, 422, "invalid_schema",
               "guid and deleted can be specified only together with an id, in IMPORT mode.");
  } else if (!draft->schema_id && draft->text.length == 0 &&
             json_object_object_get(call->body, "metadata")) {
    call->request.state = draft;
    subjects_find_version(&call->request, draft->subject, REGISTRY_LATEST, on_latest_schema);
  } else if (check_text(call, draft)) {
    registry_register(&call->request, draft);
  }
}

static void on_found(struct request *request, const struct registry_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->outcome == REGISTRY_DONE) {
    respond_version(call, result->result->rows);
  } else {
    reject_draft(call, result);
  }
}

void schemas_find_version(struct api_call *call) {
  if (!schemas_check_subject(call)) return;
  struct registry_draft *draft = read_draft(call, on_found);
  if (draft == NULL || !check_text(call, draft)) return;
  draft->with_deleted = api_number(call, "deleted") != 0;
  registry_find(&call->request, draft);
}

/* With `verbose`, the response lists the reasons, and an invalid schema is reported among them
 * instead of as an error. */
static void on_compared(struct request *request, const struct registry_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *out = &call->reply.body;
  bool is_verbose = api_number(call, "verbose") != 0;
  if (result->outcome == REGISTRY_FAILED || (result->outcome == REGISTRY_INVALID && !is_verbose)) {
    reject_draft(call, result);
    return;
  }
  buffer_append_format(out, "{\"is_compatible\":%s",
                       result->outcome == REGISTRY_DONE ? "true" : "false");
  if (is_verbose) {
    struct slice rest = result->reason, line;
    const char *separator = ",\"messages\":[";
    if (result->outcome == REGISTRY_INVALID) {
      rest = slice_text(arena_format(&request->arena, "Invalid schema: %.*s", SLICE_PRINT(rest)));
    }
    if (rest.length == 0) buffer_append_text(out, separator);
    while (text_take_item(&rest, '\n', &line)) {
      buffer_append_text(out, separator);
      text_append_json_string(out, line);
      separator = ",";
    }
    buffer_append_u8(out, ']');
  }
  buffer_append_u8(out, '}');
  api_respond(call);
}

void schemas_compare_with_all(struct api_call *call) {
  if (!schemas_check_subject(call) || !check_no_rules(call)) return;
  struct registry_draft *draft = read_draft(call, on_compared);
  if (draft && check_text(call, draft)) registry_compare(&call->request, draft);
}

void schemas_compare_with_version(struct api_call *call) {
  int32_t version;
  if (!schemas_check_subject(call) || !read_version(call, &version) || !check_no_rules(call))
    return;
  struct registry_draft *draft = read_draft(call, on_compared);
  if (draft == NULL || !check_text(call, draft)) return;
  draft->version = version;
  registry_compare(&call->request, draft);
}

/* ------------------------------------------------------------------ ids */

/* Iterates over the subjects that use a schema and that the client may describe. */
struct holders {
  struct cursor subjects, versions;
  struct slice subject;
  int32_t version;
  int32_t position; /* of that version among all, from 1 */
};

static struct holders holders_of(const PGresult *rows) {
  struct holders holders = {0};
  db_array_open(&holders.subjects, db_get_bytes(rows, 0, BY_ID_SUBJECTS));
  db_array_open(&holders.versions, db_get_bytes(rows, 0, BY_ID_VERSIONS));
  return holders;
}

static bool holders_next(struct request *request, struct holders *holders) {
  while (db_array_read_bytes(&holders->subjects, &holders->subject)) {
    holders->version = db_array_next_int4(&holders->versions);
    holders->position++;
    if (access_allows(request, ON_SUBJECT, holders->subject)) return true;
  }
  return false;
}

static void query_id(struct api_call *call, bool with_deleted,
                     void (*on_done)(struct request *, const struct control_result *)) {
  if (registry_has_context(api_text(call, "subject"))) {
    reject_subject(call, api_text(call, "subject"));
    return;
  }
  request_query(&call->request, &schema_of_id,
                DB_VALUES(db_number(api_number(call, "id")), db_number(with_deleted)), on_done);
}

/* Sends an error and returns NULL unless the client may describe one of the schema's subjects. */
static struct api_call *call_of_holder(struct request *request,
                                       const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  struct holders holders;
  if (call == NULL) return NULL;
  holders = holders_of(result->rows);
  if (holders_next(request, &holders)) return call;
  api_reject(call, 403, "not_permitted", "Not authorized to access this schema.");
  return NULL;
}

/* Prefers the subject that the request names. Deserializers name their topic's, which may lack the
 * schema. */
static struct holders choose_holder(struct api_call *call, const PGresult *rows) {
  struct holders holders = holders_of(rows), first = {0};
  while (holders_next(&call->request, &holders)) {
    if (slice_equals(holders.subject, api_text(call, "subject"))) return holders;
    if (first.position == 0) first = holders;
    if (api_text(call, "subject").length == 0) break;
  }
  return first;
}

static void on_schema(struct request *request, const struct control_result *result) {
  struct api_call *call = call_of_holder(request, result);
  if (call == NULL) return;
  struct buffer *out = &call->reply.body;
  const struct holders holder = choose_holder(call, result->rows);
  begin_version(out, holder.subject, holder.version,
                holder.position > db_get_int4(result->rows, 0, BY_ID_LIVE_COUNT),
                db_get_int8(result->rows, 0, BY_ID_REGISTERED_MS));
  if (api_number(call, "fetchMaxId")) {
    buffer_append_format(out, "\"maxId\":%d,", db_get_int4(result->rows, 0, BY_ID_MAX_ID));
  }
  buffer_append_format(out, "\"guid\":\"%.*s\",",
                       SLICE_PRINT(db_get_bytes(result->rows, 0, BY_ID_GUID)));
  append_contract(out, db_get_bytes(result->rows, 0, BY_ID_CONTRACT));
  respond_schema_in_format(call, db_get_bytes(result->rows, 0, BY_ID_TYPE),
                           db_get_bytes(result->rows, 0, BY_ID_TEXT),
                           db_get_bytes(result->rows, 0, BY_ID_REFERS_TO));
}

void schemas_show_schema(struct api_call *call) {
  query_id(call, true, on_schema);
}

static void query_guid(struct api_call *call,
                       void (*on_done)(struct request *, const struct control_result *)) {
  request_query(&call->request, &schema_of_guid, DB_VALUES(db_text(api_text(call, "guid"))),
                on_done);
}

void schemas_show_schema_of_guid(struct api_call *call) {
  query_guid(call, on_schema);
}

static void on_guid_ids(struct request *request, const struct control_result *result) {
  struct api_call *call = call_of_holder(request, result);
  if (call == NULL) return;
  buffer_append_format(&call->reply.body, "[{\"context\":\".\",\"id\":%d}]",
                       db_get_int4(result->rows, 0, BY_ID_ID));
  api_respond(call);
}

void schemas_show_guid_ids(struct api_call *call) {
  query_guid(call, on_guid_ids);
}

static void on_schema_text(struct request *request, const struct control_result *result) {
  struct api_call *call = call_of_holder(request, result);
  if (call) respond_text(call, db_get_bytes(result->rows, 0, BY_ID_TEXT));
}

void schemas_show_schema_text(struct api_call *call) {
  query_id(call, true, on_schema_text);
}

static void on_schema_subjects(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct holders holders = holders_of(result->rows);
  struct page page = page_begin(call);
  while (holders_next(request, &holders)) {
    if (page_has_next(&page)) text_append_json_string(page.out, holders.subject);
  }
  page_respond(call);
}

void schemas_show_schema_subjects(struct api_call *call) {
  query_id(call, api_number(call, "deleted") != 0, on_schema_subjects);
}

static void on_schema_versions(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  struct holders holders = holders_of(result->rows);
  struct page page = page_begin(call);
  while (holders_next(request, &holders)) {
    if (!page_has_next(&page)) continue;
    buffer_append_text(page.out, "{\"subject\":");
    text_append_json_string(page.out, holders.subject);
    buffer_append_format(page.out, ",\"version\":%d}", holders.version);
  }
  page_respond(call);
}

void schemas_show_schema_versions(struct api_call *call) {
  query_id(call, api_number(call, "deleted") != 0, on_schema_versions);
}

/* ------------------------------------------------------------------ constant responses */

void schemas_show_types(struct api_call *call) {
  respond_text(call, slice_text("[\"JSON\",\"PROTOBUF\",\"AVRO\"]"));
}

void schemas_show_contexts(struct api_call *call) {
  struct page page = page_begin(call);
  if (page_has_next(&page)) buffer_append_text(page.out, "\".\"");
  page_respond(call);
}

void schemas_show_cluster_id(struct api_call *call) {
  buffer_append_format(
      &call->reply.body,
      "{\"id\":\"\",\"scope\":{\"path\":[],\"clusters\":{\"kafka-cluster\":\"%.*s\","
      "\"schema-registry-cluster\":\"schema-registry\"}}}",
      SLICE_PRINT(brokers_cluster_id(&call->request)));
  api_respond(call);
}

void schemas_show_server_version(struct api_call *call) {
  buffer_append_format(&call->reply.body, "{\"version\":\"%s\"}", version_text);
  api_respond(call);
}

void schemas_show_deployment(struct api_call *call) {
  respond_text(call, slice_text("{\"attributes\":[]}"));
}

void schemas_show_associations(struct api_call *call) {
  respond_text(call, slice_text("[]"));
}
