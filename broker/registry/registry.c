/* Registration runs in steps: load references, parse, search for an identical version, check
 * compatibility, and store. Each step is a query or a worker job. A concurrent change to the
 * subject restarts the compatibility check. A schema is reported as registered only after
 * PostgreSQL has confirmed it.
 *
 * Other registries hold schemas that these parsers reject. An import stores such a schema as opaque
 * text, which can be fetched and looked up, but not compared or used by decode_payload(). */
#include "registry/registry.h"

#include <ctype.h>
#include <json-c/json.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/report.h"
#include "base/text.h"
#include "db/array.h"
#include "db/error_code.h"
#include "server/access.h"
#include "server/request.h"

/* ------------------------------------------------------------------ statements */

CONTROL_STATEMENT(find_schema,
                  .base.sql = "SELECT * FROM pgcursus_internal.find_schema($1,$2,$3,$4)",
                  .base.types = {DB_TEXT, DB_INT4, DB_BYTEA, DB_BOOL},
                  .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(schema_of_id, .base.sql = "SELECT * FROM pgcursus_internal.schema_of_id($1,$2)",
                  .base.types = {DB_INT4, DB_BOOL}, .isolation = CONTROL_SNAPSHOT,
                  .is_read_only = true);
CONTROL_STATEMENT(
    schema_of_guid,
    .base.sql =
        "SELECT * FROM "
        "pgcursus_internal.schema_of_id(pgcursus_internal.schema_id_of_guid($1),true)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(list_schemas,
                  .base.sql = "SELECT * FROM pgcursus_internal.list_schemas($1,$2,$3,$4,$5)",
                  .base.types = {DB_TEXT_ARRAY, DB_BOOL, DB_BOOL, DB_INT4, DB_INT4},
                  .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(list_subjects,
                  .base.sql = "SELECT * FROM pgcursus_internal.list_subjects($1,$2,$3)",
                  .base.types = {DB_TEXT, DB_BOOL, DB_BOOL}, .isolation = CONTROL_SNAPSHOT,
                  .is_read_only = true);
CONTROL_STATEMENT(list_subject_versions,
                  .base.sql = "SELECT * FROM pgcursus_internal.list_subject_versions($1,$2,$3)",
                  .base.types = {DB_TEXT, DB_BOOL, DB_BOOL}, .isolation = CONTROL_SNAPSHOT,
                  .is_read_only = true);
CONTROL_STATEMENT(list_schema_referrers,
                  .base.sql = "SELECT * FROM pgcursus_internal.list_schema_referrers($1,$2,$3)",
                  .base.types = {DB_TEXT, DB_INT4, DB_BOOL}, .isolation = CONTROL_SNAPSHOT,
                  .is_read_only = true);
CONTROL_STATEMENT(read_subject_settings,
                  .base.sql = "SELECT * FROM pgcursus_internal.read_subject_settings($1)",
                  .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
/* Modifying statements are serialized by a lock. */
CONTROL_STATEMENT(
    delete_subject_versions,
    .base.sql = "SELECT * FROM pgcursus_internal.delete_subject_versions($1,$2,$3,$4)",
    .base.types = {DB_TEXT, DB_INT4, DB_BOOL, DB_BOOL}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"delete_schema", "subject", 1});
CONTROL_STATEMENT(
    set_subject_settings,
    .base.sql = "SELECT * FROM pgcursus_internal.set_subject_settings($1,$2::jsonb,$3,$4)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BOOL, DB_BOOL}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"alter_subject_settings", "subject", 1});

static CONTROL_STATEMENT(
    find_identical_schema,
    .base.sql = "SELECT * FROM pgcursus_internal.find_schema($1,$2,$3,$4,$5::jsonb)",
    .base.types = {DB_TEXT, DB_INT4, DB_BYTEA, DB_BOOL, DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
    .is_read_only = true);
/* A successful lookup acknowledges a registration, so it must wait for the standbys and is not
 * marked as read-only. */
static CONTROL_STATEMENT(
    find_registered_schema,
    .base.sql = "SELECT * FROM pgcursus_internal.find_schema($1,$2,$3,$4,$5::jsonb)",
    .base.types = {DB_TEXT, DB_INT4, DB_BYTEA, DB_BOOL, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);
static CONTROL_STATEMENT(register_schema,
                         .base.sql =
                             "SELECT * FROM "
                             "pgcursus_internal.register_schema($1,$2,$3,$4,$5,$6,$7,$8,$9::jsonb,$"
                             "10::jsonb,$11,$12)",
                         .base.types = {DB_TEXT, DB_INT8, DB_TEXT, DB_TEXT, DB_BYTEA, DB_TEXT_ARRAY,
                                        DB_TEXT_ARRAY, DB_INT4_ARRAY, DB_TEXT, DB_TEXT, DB_INT4,
                                        DB_BYTEA},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true,
                         .audit = {"register_schema", "subject", 1});
static CONTROL_STATEMENT(reserve_schema_id,
                         .base.sql = "SELECT pgcursus_internal.reserve_schema_id($1,$2)",
                         .base.types = {DB_TEXT, DB_INT4}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true, .audit = {"reserve_schema_id", "subject", 1});
static CONTROL_STATEMENT(import_schema,
                         .base.sql =
                             "SELECT * FROM pgcursus_internal.import_schema("
                             "$1,$2,$3,$4,$5,$6,$7,$8,$9,$10::jsonb,$11::jsonb,$12,$13,$14)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT4, DB_TEXT, DB_TEXT, DB_BYTEA,
                                        DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_INT4_ARRAY, DB_TEXT,
                                        DB_TEXT, DB_TEXT, DB_BOOL, DB_BYTEA},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true,
                         .audit = {"import_schema", "subject", 1});
enum registered_column { REGISTERED_ID, REGISTERED_VERSION, REGISTERED_GUID };
static CONTROL_STATEMENT(referenced_schemas,
                         .base.sql = "SELECT * FROM pgcursus_internal.referenced_schemas($1,$2,$3)",
                         .base.types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_INT4_ARRAY},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(schemas_to_compare,
                         .base.sql = "SELECT * FROM pgcursus_internal.schemas_to_compare($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT4}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum earlier_column {
  EARLIER_COMPATIBILITY,
  EARLIER_REVISION,
  EARLIER_VERSION, /* NULL: no more versions */
  EARLIER_TYPE,
  EARLIER_TEXT,
  EARLIER_IMPORT_NAMES,
  EARLIER_IMPORT_TEXTS,
  EARLIER_NORMALIZE,
  EARLIER_VALIDATE,
};

/* ------------------------------------------------------------------ names */

const char *registry_find_compatibility(struct slice name) {
  static const char *const words[] = {"NONE",           "BACKWARD",           "BACKWARD_TRANSITIVE",
                                      "FORWARD",        "FORWARD_TRANSITIVE", "FULL",
                                      "FULL_TRANSITIVE"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    const char *at = words[i];
    size_t taken = 0;
    for (; taken < name.length && *at; taken++) {
      if (*at == '_' && name.data[taken] != '_') at++;
      if (toupper(name.data[taken]) != *at++) break;
    }
    if (taken == name.length && *at == '\0') return words[i];
  }
  return NULL;
}

static bool registry_name_is_valid(struct slice name) {
  return name.length >= 1 && name.length <= 1000 && text_is_storable(name);
}

bool registry_has_context(struct slice name) {
  return (name.length >= 2 && memcmp(name.data, ":.", 2) == 0) ||
         (name.length >= 3 && memcmp(name.data, ":*:", 3) == 0);
}

const char *registry_check_subject(struct slice subject) {
  if (!registry_name_is_valid(subject)) return "it must be 1 to 1000 bytes of UTF-8";
  for (size_t i = 0; i < subject.length; i++) {
    if (iscntrl(subject.data[i])) return "it contains a control character";
  }
  return registry_has_context(subject) ? "contexts are not supported" : NULL;
}

bool registry_read_references(struct request *request, struct json_object *list,
                              const struct registry_reference **references, size_t *count) {
  if (list && !json_object_is_type(list, json_type_array)) return false;
  *count = list ? json_object_array_length(list) : 0;
  struct registry_reference *found =
      arena_try_allocate(&request->arena, array_bytes(*count + 1, sizeof *found));
  if (found == NULL) return false;
  *references = found;
  for (size_t i = 0; i < *count; i++) {
    struct json_object *row = json_object_array_get_idx(list, i), *name, *subject, *version;
    if (!json_object_object_get_ex(row, "name", &name) ||
        !json_object_object_get_ex(row, "subject", &subject) ||
        !json_object_object_get_ex(row, "version", &version)) {
      return false;
    }
    found[i] = (struct registry_reference){
        .name =
            slice_text(arena_copy_text(&request->arena, slice_text(json_object_get_string(name)))),
        .subject = slice_text(
            arena_copy_text(&request->arena, slice_text(json_object_get_string(subject)))),
        .version = json_object_get_int(version)};
    if (!registry_name_is_valid(found[i].name) || !registry_name_is_valid(found[i].subject)) {
      return false;
    }
  }
  return true;
}

/* ------------------------------------------------------------------ completion */

static struct slice registry_keep(struct request *request, struct buffer *text) {
  struct slice kept = arena_copy(&request->arena, buffer_slice(text));
  buffer_release(text);
  return kept;
}

static void registry_end(struct request *request, const struct registry_result *result) {
  struct registry_draft *draft = request->state;
  if (draft->schema) request->held -= schema_memory(draft->schema);
  schema_free(draft->schema);
  draft->schema = NULL;
  draft->on_done(request, result);
}

static void registry_reject(struct request *request, enum registry_outcome outcome,
                            struct slice reason) {
  registry_end(request, &(struct registry_result){.outcome = outcome, .reason = reason});
}

static bool registry_is_error(const struct control_result *result, enum db_error_code code) {
  return result->status == CONTROL_REJECTED && db_error_code_of(slice_text(result->code)) == code;
}

/* An unresolved reference makes the schema invalid. */
static void registry_fail(struct request *request, const struct control_result *result) {
  if (registry_is_error(result, DB_ERROR_REFERENCE_NOT_FOUND)) {
    const struct db_error error = db_error_parse(result->code, result->detail, &request->arena);
    const char *reason = arena_format(
        &request->arena, "unresolved reference %.*s: subject %.*s has no version %.*s",
        SLICE_PRINT(db_error_field(&error, "name")), SLICE_PRINT(db_error_field(&error, "subject")),
        SLICE_PRINT(db_error_field(&error, "version")));
    registry_reject(request, REGISTRY_INVALID, slice_text(reason));
  } else {
    registry_end(request, &(struct registry_result){.outcome = REGISTRY_FAILED, .result = result});
  }
}

/* Ends the request and returns true if its job was cancelled or has used too much memory. */
static bool registry_end_if_interrupted(struct request *request) {
  struct control_result result = {
      .status = CONTROL_TIMED_OUT, .code = "the schema check was cancelled", .detail = ""};
  if (request_is_over_limit(request)) {
    result = request_limit_result(request);
  } else if (!cancellation_is_due(&request->cancellation)) {
    return false;
  }
  registry_fail(request, &result);
  return true;
}

/* ------------------------------------------------------------------ registering */

static void registry_begin_to_compare(struct request *request);
static void registry_compare_below(struct request *request, struct db_value version);

struct reference_arrays {
  struct slice names, subjects, versions;
};

static struct reference_arrays registry_encode_references(struct request *request) {
  const struct registry_draft *draft = request->state;
  struct db_array names = {0}, subjects = {0}, versions = {0};
  db_array_begin(&names, DB_TEXT);
  db_array_begin(&subjects, DB_TEXT);
  db_array_begin(&versions, DB_INT4);
  for (size_t i = 0; i < draft->reference_count; i++) {
    db_array_add_bytes(&names, draft->references[i].name);
    db_array_add_bytes(&subjects, draft->references[i].subject);
    db_array_add_int4(&versions, draft->references[i].version);
  }
  return (struct reference_arrays){.names = db_array_keep(&names, &request->arena),
                                   .subjects = db_array_keep(&subjects, &request->arena),
                                   .versions = db_array_keep(&versions, &request->arena)};
}

static void registry_on_registered(struct request *request, const struct control_result *result) {
  if (registry_is_error(result, DB_ERROR_SUBJECT_CHANGED)) {
    registry_begin_to_compare(request);
  } else if (result->status != CONTROL_OK) {
    registry_fail(request, result);
  } else {
    registry_end(request, &(struct registry_result){
                              .schema_id = db_get_int4(result->rows, 0, REGISTERED_ID),
                              .version = db_get_int4(result->rows, 0, REGISTERED_VERSION),
                              .guid = db_get_bytes(result->rows, 0, REGISTERED_GUID)});
  }
}

/* Detects a serialized descriptor, which contains neither ';' nor '}' and is not worth storing as
 * text. */
static bool registry_is_readable(const struct registry_draft *draft) {
  return draft->type != SCHEMA_PROTOBUF || memchr(draft->text.data, ';', draft->text.length) ||
         memchr(draft->text.data, '}', draft->text.length);
}

static struct db_value registry_contract(const struct registry_draft *draft) {
  return db_text(draft->contract.length ? draft->contract : slice_text("{}"));
}

static void registry_store(struct request *request) {
  const struct registry_draft *draft = request->state;
  const struct reference_arrays refers_to = registry_encode_references(request);
  struct db_value type = db_text(slice_text(schema_type_names[draft->type]));
  bool keeps_text = (draft->schema_id || !draft->keeps_normal_form) && registry_is_readable(draft);
  struct db_value text = db_text(keeps_text                 ? draft->text
                                 : draft->keeps_normal_form ? draft->normal_form
                                                            : draft->unsorted_form);
  struct db_value fingerprint = db_text(draft->fingerprint);
  struct db_value resolved = db_text(draft->resolved_fingerprint);
  struct db_value version = db_number_if(draft->version != 0, draft->version);
  struct db_value names = db_text(refers_to.names), subjects = db_text(refers_to.subjects),
                  versions = db_text(refers_to.versions);
  struct db_value description = draft->description.length ? db_text(draft->description) : DB_NULL;
  if (draft->schema_id) {
    if (draft->schema == NULL) {
      report_event(REPORT_WARN, "importing a schema as opaque text", "schema_id",
                   arena_format(&request->arena, "%d", draft->schema_id), "reason",
                   (const char *)draft->reason.data, NULL);
    }
    request_query(
        request, &import_schema,
        DB_VALUES(db_text(draft->subject), db_number(draft->schema_id), version, type, text,
                  fingerprint, names, subjects, versions, description, registry_contract(draft),
                  db_text(draft->guid), db_number(draft->is_deleted), resolved),
        registry_on_registered);
  } else {
    request_query(request, &register_schema,
                  DB_VALUES(db_text(draft->subject), db_number(draft->revision), type, text,
                            fingerprint, names, subjects, versions, description,
                            registry_contract(draft), version, resolved),
                  registry_on_registered);
  }
}

/* ------------------------------------------------------------------ comparing */

static struct schema *registry_parse_earlier(const PGresult *rows, int row, struct arena *arena,
                                             char *problem, size_t problem_size) {
  struct cursor names, texts;
  uint32_t count = db_array_open(&names, db_get_bytes(rows, row, EARLIER_IMPORT_NAMES));
  db_array_open(&texts, db_get_bytes(rows, row, EARLIER_IMPORT_TEXTS));
  struct schema_import *imports =
      arena_try_allocate(arena, array_bytes(count + 1, sizeof *imports));
  for (uint32_t i = 0; i < count; i++) {
    imports[i] =
        (struct schema_import){.name = db_array_next(&names), .text = db_array_next(&texts)};
  }
  enum schema_type type = SCHEMA_AVRO;
  schema_type_find(db_get_bytes(rows, row, EARLIER_TYPE), &type);
  return schema_parse(type, db_get_bytes(rows, row, EARLIER_TEXT), imports, count, problem,
                      problem_size);
}

/* BACKWARD: the new schema reads data of the earlier one. FORWARD: the reverse. FULL: both. */
static bool registry_fits(const struct schema *schema, const struct schema *earlier,
                          const char *compatibility, const struct cancellation *cancellation,
                          struct buffer *reasons) {
  bool is_full = strncmp(compatibility, "FULL", 4) == 0;
  bool reads = !(is_full || strncmp(compatibility, "BACKWARD", 8) == 0) ||
               schema_reads_until(schema, earlier, cancellation, reasons);
  bool is_read = !(is_full || strncmp(compatibility, "FORWARD", 7) == 0) ||
                 schema_reads_until(earlier, schema, cancellation, reasons);
  return reads && is_read;
}

/* Stops at the first incompatible version. */
static void registry_run_compare(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct registry_draft *draft = request->state;
  const PGresult *rows = draft->earlier;
  const char *compatibility = PQgetvalue(rows, 0, EARLIER_COMPATIBILITY);
  for (int row = 0; row < PQntuples(rows) && draft->reason.data == NULL; row++) {
    if (cancellation_is_due(&request->cancellation)) return;
    struct arena arena = {0};
    struct buffer reasons = {0};
    char problem[500];
    buffer_append_format(&reasons, "version %d of %.*s, compatibility %s:\n",
                         db_get_int4(rows, row, EARLIER_VERSION), SLICE_PRINT(draft->subject),
                         compatibility);
    struct schema *earlier = registry_parse_earlier(rows, row, &arena, problem, sizeof problem);
    if (earlier == NULL) {
      buffer_append_format(&reasons, "this version cannot be parsed: %s\n", problem);
    }
    if (earlier == NULL ||
        !registry_fits(draft->schema, earlier, compatibility, &request->cancellation, &reasons)) {
      draft->reason = registry_keep(request, &reasons);
    }
    schema_free(earlier);
    buffer_release(&reasons);
    arena_release(&arena);
  }
}

static void registry_on_compared(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct registry_draft *draft = request->state;
  const PGresult *rows = draft->earlier;
  if (registry_end_if_interrupted(request)) return;
  if (draft->reason.data) {
    registry_reject(request, REGISTRY_INCOMPATIBLE, draft->reason);
    return;
  }
  int32_t below = db_get_int4(rows, PQntuples(rows) - 1, EARLIER_VERSION);
  request_drop_rows(request, rows);
  registry_compare_below(request, db_number(below));
}

/* Receives the versions a page at a time, newest first. The registration is conditional on the
 * subject's revision at the first page. */
static void registry_on_earlier(struct request *request, const struct control_result *result) {
  struct registry_draft *draft = request->state;
  if (result->status != CONTROL_OK) {
    registry_fail(request, result);
    return;
  }
  if (draft->revision < 0) draft->revision = db_get_int8(result->rows, 0, EARLIER_REVISION);
  draft->keeps_normal_form |= db_get_bool(result->rows, 0, EARLIER_NORMALIZE);
  const char *defect = schema_defect(draft->schema);
  if (defect && (draft->keeps_normal_form || db_get_bool(result->rows, 0, EARLIER_VALIDATE))) {
    registry_reject(request, REGISTRY_INVALID,
                    slice_text(arena_copy_text(&request->arena, slice_text(defect))));
  } else if (!db_is_null(result->rows, 0, EARLIER_VERSION) && !draft->is_forced) {
    draft->earlier = result->rows;
    request->job.run = registry_run_compare;
    request->job.done = registry_on_compared;
    worker_pool_submit(request->front_end->services.schema_workers, &request->job);
  } else if (draft->is_new) {
    registry_store(request);
  } else {
    registry_end(request, &(struct registry_result){.outcome = REGISTRY_DONE});
  }
}

static void registry_compare_below(struct request *request, struct db_value version) {
  const struct registry_draft *draft = request->state;
  request_query(
      request, &schemas_to_compare,
      DB_VALUES(db_text(draft->subject),
                db_number_if(!draft->is_new && draft->version != 0, draft->version), version),
      registry_on_earlier);
}

static void registry_begin_to_compare(struct request *request) {
  struct registry_draft *draft = request->state;
  draft->revision = -1;
  registry_compare_below(request, DB_NULL);
}

/* ------------------------------------------------------------------ lookup */

static void registry_on_found(struct request *request, const struct control_result *result) {
  const struct registry_draft *draft = request->state;
  if (result->status == CONTROL_OK) {
    registry_end(request,
                 &(struct registry_result){.schema_id = db_get_int4(result->rows, 0, SCHEMA_ID),
                                           .version = db_get_int4(result->rows, 0, SCHEMA_VERSION),
                                           .guid = db_get_bytes(result->rows, 0, SCHEMA_GUID),
                                           .result = result});
  } else if (draft->schema == NULL && result->status == CONTROL_REJECTED) {
    registry_reject(request, REGISTRY_INVALID, draft->reason);
  } else if (draft->is_new && result->status == CONTROL_REJECTED) { /* not registered yet */
    registry_begin_to_compare(request);
  } else {
    registry_fail(request, result);
  }
}

static void registry_find_identical(struct request *request) {
  const struct registry_draft *draft = request->state;
  if (draft->version > 0 && draft->schema) { /* the client asks for a new version */
    registry_begin_to_compare(request);
    return;
  }
  request_query(
      request, draft->is_new ? &find_registered_schema : &find_identical_schema,
      DB_VALUES(db_text(draft->subject), db_number_if(draft->version != 0, draft->version),
                db_text(draft->fingerprint), db_number(draft->with_deleted),
                registry_contract(draft)),
      registry_on_found);
}

/* ------------------------------------------------------------------ parsing */

/* The fingerprint includes the references, because they affect the meaning. Fingerprints are
 * stored, so this computation must never change. */
static struct slice registry_hash(struct request *request, struct slice text,
                                  const struct registry_reference *references, size_t count) {
  const struct registry_draft *draft = request->state;
  uint8_t *hash = arena_allocate(&request->arena, SHA256_DIGEST_LENGTH);
  struct buffer all = {0};
  buffer_append_string(&all, slice_text(schema_type_names[draft->type]));
  buffer_append_string(&all, text);
  for (size_t i = 0; i < count; i++) {
    buffer_append_string(&all, references[i].name);
    buffer_append_string(&all, references[i].subject);
    buffer_append_u32(&all, (uint32_t)references[i].version);
  }
  SHA256(all.data, all.length, hash);
  buffer_release(&all);
  return slice_of(hash, SHA256_DIGEST_LENGTH);
}

static int registry_order_references(const void *left, const void *right) {
  const struct registry_reference *a = left, *b = right;
  int order = slice_compare(a->name, b->name);
  if (order == 0) order = slice_compare(a->subject, b->subject);
  return order ? order : (a->version > b->version) - (a->version < b->version);
}

static void registry_take_fingerprints(struct request *request) {
  struct registry_draft *draft = request->state;
  size_t count = draft->reference_count;
  struct registry_reference *sorted =
      arena_try_allocate(&request->arena, array_bytes(count + 1, sizeof *sorted));
  if (sorted == NULL) return;
  for (size_t i = 0; i < count; i++) sorted[i] = draft->references[i];
  qsort(sorted, count, sizeof *sorted, registry_order_references);
  draft->fingerprint = registry_hash(request, draft->normal_form, sorted, count);
  if (draft->schema && draft->serialized.length) {
    draft->resolved_fingerprint = registry_hash(request, draft->serialized, NULL, 0);
  }
}

/* Normalization writes names in full, so its output can be much longer than the schema. */
#define MAX_WRITTEN_BYTES (8 * SCHEMA_MAX_BYTES)

/* Writes the normal forms and, if wanted, the serialized form and the description. False if one is
 * too long. */
static bool registry_write_forms(struct request *request) {
  struct registry_draft *draft = request->state;
  struct buffer normal = {.limit = MAX_WRITTEN_BYTES}, serialized = {.limit = MAX_WRITTEN_BYTES};
  struct buffer unsorted = {.limit = MAX_WRITTEN_BYTES}, description = {.limit = MAX_WRITTEN_BYTES};
  schema_write_normal(draft->schema, &normal);
  schema_write_unsorted(draft->schema, &unsorted);
  bool needs_resolved = draft->is_new && draft->type == SCHEMA_AVRO && draft->reference_count > 0;
  if (draft->is_serialized || needs_resolved) schema_write_serialized(draft->schema, &serialized);
  if (draft->is_new) schema_write_description(draft->schema, &description);
  bool fits = !buffer_is_full(&normal) && !buffer_is_full(&unsorted) &&
              !buffer_is_full(&serialized) && !buffer_is_full(&description);
  draft->description = registry_keep(request, &description);
  draft->normal_form = registry_keep(request, &normal);
  draft->unsorted_form = registry_keep(request, &unsorted);
  draft->serialized = registry_keep(request, &serialized);
  return fits;
}

static void registry_run_parse(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct registry_draft *draft = request->state;
  if (cancellation_is_due(&request->cancellation)) return;
  const PGresult *rows = draft->imports;
  int count = rows ? PQntuples(rows) : 0;
  struct schema_import *imports =
      arena_try_allocate(&request->arena, array_bytes((size_t)count + 1, sizeof *imports));
  if (imports == NULL) return;
  for (int i = 0; i < count; i++) {
    imports[i] =
        (struct schema_import){.name = db_get_bytes(rows, i, 0), .text = db_get_bytes(rows, i, 1)};
  }
  char problem[500];
  draft->schema =
      schema_parse(draft->type, draft->text, imports, (size_t)count, problem, sizeof problem);
  if (draft->schema && !registry_write_forms(request)) {
    schema_free(draft->schema);
    draft->schema = NULL;
    snprintf(problem, sizeof problem, "the normalized schema is longer than %zu bytes",
             MAX_WRITTEN_BYTES);
  }
  if (draft->schema == NULL) {
    draft->reason = slice_text(arena_copy_text(&request->arena, slice_text(problem)));
    draft->description = slice_of(NULL, 0);
    draft->normal_form = draft->unsorted_form = draft->text;
  }
  if (draft->unsorted_form.length == 0) draft->unsorted_form = draft->normal_form;
  registry_take_fingerprints(request);
}

static void registry_on_parsed(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct registry_draft *draft = request->state;
  if (draft->schema) request->held += schema_memory(draft->schema);
  if (registry_end_if_interrupted(request)) return;
  if (draft->schema || (draft->may_be_opaque && draft->text.length <= SCHEMA_MAX_BYTES)) {
    draft->on_parsed(request);
  } else {
    registry_reject(request, REGISTRY_INVALID, draft->reason);
  }
}

static void registry_parse(struct request *request) {
  request->job.run = registry_run_parse;
  request->job.done = registry_on_parsed;
  worker_pool_submit(request->front_end->services.schema_workers, &request->job);
}

static void registry_on_imports(struct request *request, const struct control_result *result) {
  struct registry_draft *draft = request->state;
  if (result->status != CONTROL_OK) {
    registry_fail(request, result);
  } else {
    draft->imports = result->rows;
    registry_parse(request);
  }
}

#define MAX_CONTRACT_BYTES (64 << 10)

/* Checks made before parsing. Returns NULL or the error. */
static const char *registry_precheck(struct request *request, const struct registry_draft *draft) {
  if (!text_is_storable(draft->text)) return "the schema is not valid UTF-8 text";
  if (draft->contract.length > MAX_CONTRACT_BYTES)
    return "metadata and rules are longer than 64 KiB";
  if (draft->reference_count > SCHEMA_MAX_IMPORTS) return "the schema has too many references";
  for (size_t i = 0; i < draft->reference_count && !draft->is_serialized; i++) {
    if (!access_may_on(request, OPERATION_DESCRIBE_SUBJECT, ON_SUBJECT,
                       draft->references[i].subject)) {
      return "not authorized to access a referenced subject";
    }
  }
  return NULL;
}

static void registry_begin(struct request *request, struct registry_draft *draft,
                           void (*on_parsed)(struct request *request)) {
  request->state = draft;
  draft->on_parsed = on_parsed;
  const char *error = registry_precheck(request, draft);
  if (error) {
    registry_reject(request, REGISTRY_INVALID, slice_text(error));
  } else if (draft->reference_count == 0) {
    registry_parse(request);
  } else {
    const struct reference_arrays refers_to = registry_encode_references(request);
    request_query(request, &referenced_schemas,
                  DB_VALUES(db_text(refers_to.names), db_text(refers_to.subjects),
                            db_text(refers_to.versions)),
                  registry_on_imports);
  }
}

/* ------------------------------------------------------------------ entry points */

static void registry_on_reserved(struct request *request, const struct control_result *result) {
  if (result->status == CONTROL_OK) {
    registry_begin(request, request->state, registry_store);
  } else {
    registry_fail(request, result);
  }
}

void registry_register(struct request *request, struct registry_draft *draft) {
  draft->is_new = draft->may_be_opaque = true;
  if (draft->schema_id) {
    request->state = draft;
    request_query(request, &reserve_schema_id,
                  DB_VALUES(db_text(draft->subject), db_number(draft->schema_id)),
                  registry_on_reserved);
  } else {
    registry_begin(request, draft, registry_find_identical);
  }
}

void registry_find(struct request *request, struct registry_draft *draft) {
  draft->may_be_opaque = true;
  registry_begin(request, draft, registry_find_identical);
}

void registry_compare(struct request *request, struct registry_draft *draft) {
  registry_begin(request, draft, registry_begin_to_compare);
}

static void registry_end_serialized(struct request *request) {
  const struct registry_draft *draft = request->state;
  registry_end(request, &(struct registry_result){.serialized = draft->serialized});
}

void registry_serialize(struct request *request, struct registry_draft *draft) {
  draft->is_serialized = true;
  registry_begin(request, draft, registry_end_serialized);
}
