#include "registry/payload_schemas.h"

#include <string.h>

#include "db/array.h"
#include "server/access.h"

static CONTROL_STATEMENT(schemas_of_payloads,
                         .base.sql = "SELECT * FROM pgcursus_internal.schemas_of_payloads($1,$2)",
                         .base.types = {DB_INT4_ARRAY, DB_TEXT_ARRAY},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum found_column {
  FOUND_ID, /* NULL: no such schema */
  FOUND_TYPE,
  FOUND_TEXT,
  FOUND_SUBJECTS,
  FOUND_VERSIONS,
  FOUND_IMPORT_NAMES,
  FOUND_IMPORT_TEXTS,
  FOUND_IMPORT_SUBJECTS,
};

struct payload_schema *payload_schemas_add(struct payload_schemas *set,
                                           const struct payload *payload) {
  struct payload_schema *schema = set->items;
  for (; schema < set->items + set->count; schema++) {
    if (schema->wanted_id == payload->schema_id &&
        strcmp(schema->wanted_guid, payload->guid) == 0) {
      return schema;
    }
  }
  if (set->count == PAYLOAD_SCHEMAS_MAX) return NULL;
  set->count++;
  schema->wanted_id = payload->schema_id;
  memcpy(schema->wanted_guid, payload->guid, PAYLOAD_GUID_SIZE);
  return schema;
}

/* ------------------------------------------------------------------ loading */

/* Sets the subject and version, and returns false unless the client may read everything needed. */
static bool authorize(const struct request *request, const PGresult *rows, int row,
                      struct payload_schema *schema) {
  struct cursor subjects, versions;
  uint32_t count = db_array_open(&subjects, db_get_bytes(rows, row, FOUND_IMPORT_SUBJECTS));
  for (; count > 0; count--) {
    if (!access_allows(request, ON_SUBJECT, db_array_next(&subjects))) return false;
  }
  db_array_open(&versions, db_get_bytes(rows, row, FOUND_VERSIONS));
  for (count = db_array_open(&subjects, db_get_bytes(rows, row, FOUND_SUBJECTS)); count > 0;
       count--) {
    schema->subject = db_array_next(&subjects);
    schema->version = db_array_next_int4(&versions);
    if (access_allows(request, ON_SUBJECT, schema->subject)) return true;
  }
  return false;
}

static void refuse(struct request *request, struct payload_schema *schema,
                   enum payload_schema_state state) {
  struct arena *arena = &request->arena;
  const char *name =
      schema->wanted_id ? arena_format(arena, "%d", schema->wanted_id) : schema->wanted_guid;
  schema->state = state;
  schema->problem = state == PAYLOAD_SCHEMA_MISSING
                        ? arena_format(arena, "schema %s does not exist", name)
                        : arena_format(arena, "not authorized to read schema %s", name);
}

static void read_row(struct request *request, const PGresult *rows, int row,
                     struct payload_schema *schema) {
  bool exists = !db_is_null(rows, row, FOUND_ID);
  if (!exists || !authorize(request, rows, row, schema)) {
    refuse(request, schema, exists ? PAYLOAD_SCHEMA_DENIED : PAYLOAD_SCHEMA_MISSING);
    return;
  }
  schema->state = PAYLOAD_SCHEMA_LOADED;
  schema->id = db_get_int4(rows, row, FOUND_ID);
  schema_type_find(db_get_bytes(rows, row, FOUND_TYPE), &schema->type);
  schema->text = db_get_bytes(rows, row, FOUND_TEXT);
  struct cursor names, texts;
  schema->import_count = db_array_open(&names, db_get_bytes(rows, row, FOUND_IMPORT_NAMES));
  db_array_open(&texts, db_get_bytes(rows, row, FOUND_IMPORT_TEXTS));
  schema->imports = arena_try_allocate(
      &request->arena, array_bytes(schema->import_count + 1, sizeof *schema->imports));
  if (schema->imports == NULL) schema->import_count = 0;
  for (size_t i = 0; i < schema->import_count; i++) {
    schema->imports[i] =
        (struct schema_import){.name = db_array_next(&names), .text = db_array_next(&texts)};
  }
}

static void end_loading(struct request *request, const struct control_result *result) {
  const struct payload_schemas *set = request->state;
  request->state = set->request_state;
  request->operation = set->request_operation;
  set->on_done(request, result);
}

static void on_rows(struct request *request, const struct control_result *result) {
  struct payload_schemas *set = request->state;
  for (int row = 0; result->status == CONTROL_OK && row < PQntuples(result->rows); row++) {
    read_row(request, result->rows, row, &set->items[row]);
  }
  end_loading(request, result);
}

static void on_checked(struct request *request, const struct access_result *result) {
  struct payload_schemas *set = request->state;
  if (result->outcome == ACCESS_UNDECIDED) {
    end_loading(request,
                &(struct control_result){.status = result->status, .code = result->reason});
    return;
  }
  if (result->outcome != ACCESS_GRANTED) {
    for (size_t i = 0; i < set->count; i++) refuse(request, &set->items[i], PAYLOAD_SCHEMA_DENIED);
    end_loading(request, &(struct control_result){.status = CONTROL_OK});
    return;
  }
  struct db_array ids = {0}, guids = {0};
  db_array_begin(&ids, DB_INT4);
  db_array_begin(&guids, DB_TEXT);
  for (size_t i = 0; i < set->count; i++) {
    db_array_add_int4(&ids, set->items[i].wanted_id);
    db_array_add_bytes(&guids, slice_text(set->items[i].wanted_guid));
  }
  request_query(request, &schemas_of_payloads,
                DB_VALUES(db_text(db_array_keep(&ids, &request->arena)),
                          db_text(db_array_keep(&guids, &request->arena))),
                on_rows);
}

void payload_schemas_load(struct request *request, struct payload_schemas *set,
                          request_callback on_done) {
  if (set->count == 0) {
    on_done(request, &(struct control_result){.status = CONTROL_OK});
    return;
  }
  set->on_done = on_done;
  set->request_state = request->state;
  set->request_operation = request->operation;
  request->state = set;
  request->operation = OPERATION_DESCRIBE_SUBJECT;
  access_check(request, &(struct access_claim){0}, on_checked);
}

/* ------------------------------------------------------------------ parsing */

static void free_parsed(struct payload_schemas *set) {
  for (size_t i = 0; i < set->count; i++) {
    schema_free(set->items[i].parsed);
    set->items[i].parsed = NULL;
  }
  set->parsed_bytes = 0;
}

const struct schema *payload_schemas_parse(struct payload_schemas *set,
                                           struct payload_schema *schema) {
  if (schema->parsed || schema->problem) return schema->parsed;
  if (set->parsed_bytes > SCHEMA_MAX_MEMORY) free_parsed(set);
  char problem[PAYLOAD_PROBLEM_SIZE];
  schema->parsed = schema_parse(schema->type, schema->text, schema->imports, schema->import_count,
                                problem, sizeof problem);
  if (schema->parsed) {
    set->parsed_bytes += schema_memory(schema->parsed);
  } else {
    schema->problem =
        arena_format(&set->problems, "schema %d cannot be parsed: %s", schema->id, problem);
  }
  return schema->parsed;
}

void payload_schemas_release(struct payload_schemas *set) {
  free_parsed(set);
  arena_release(&set->problems);
}
