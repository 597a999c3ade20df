#include "registry/subjects.h"

#include "db/array.h"
#include "registry/registry.h"
#include "server/access.h"
#include "server/rows.h"

void subjects_list(struct request *request, bool include_deleted, request_callback on_done) {
  request_query(request, &list_subjects,
                DB_VALUES(db_text(slice_text("")), db_number(include_deleted), db_number(false)),
                on_done);
}

struct name_list subjects_listed(struct request *request, const struct control_result *result) {
  return rows_to_names(request, result);
}

void subjects_list_versions(struct request *request, struct slice subject, bool include_deleted,
                            request_callback on_done) {
  request_query(request, &list_subject_versions,
                DB_VALUES(db_text(subject), db_number(include_deleted), db_number(false)), on_done);
}

void subjects_delete(struct request *request, struct slice subject, const int32_t *version,
                     bool is_permanent, request_callback on_done) {
  request_query(request, &delete_subject_versions,
                DB_VALUES(db_text(subject), version ? db_number(*version) : DB_NULL,
                          db_number(is_permanent), db_number(true)),
                on_done);
}

struct version_list subjects_versions(struct request *request,
                                      const struct control_result *result) {
  struct version_list list;
  if (!ROWS_ALLOCATE(request, list, result->rows)) return list;
  for (size_t i = 0; i < list.count; i++)
    list.items[i] = db_get_int4(result->rows, (int)i, ONLY_COLUMN);
  return list;
}

void subjects_find_version(struct request *request, struct slice subject, int32_t version,
                           request_callback on_done) {
  request_query(request, &find_schema,
                DB_VALUES(db_text(subject), db_number(version), DB_NULL, db_number(false)),
                on_done);
}

struct subject_schema subjects_schema_of_version(const struct control_result *result) {
  return (struct subject_schema){.id = db_get_int4(result->rows, 0, SCHEMA_ID),
                                 .version = db_get_int4(result->rows, 0, SCHEMA_VERSION),
                                 .type = db_get_bytes(result->rows, 0, SCHEMA_TYPE),
                                 .text = db_get_bytes(result->rows, 0, SCHEMA_TEXT),
                                 .references = db_get_bytes(result->rows, 0, SCHEMA_REFERS_TO)};
}

void subjects_find_id(struct request *request, int32_t id, request_callback on_done) {
  request_query(request, &schema_of_id, DB_VALUES(db_number(id), db_number(true)), on_done);
}

bool subjects_schema_of_id(struct request *request, const struct control_result *result,
                           struct subject_schema *schema) {
  const PGresult *rows = result->rows;
  *schema = (struct subject_schema){.id = db_get_int4(rows, 0, BY_ID_ID),
                                    .type = db_get_bytes(rows, 0, BY_ID_TYPE),
                                    .text = db_get_bytes(rows, 0, BY_ID_TEXT),
                                    .references = db_get_bytes(rows, 0, BY_ID_REFERS_TO)};
  struct cursor subjects, versions;
  uint32_t count = db_array_open(&subjects, db_get_bytes(rows, 0, BY_ID_SUBJECTS));
  db_array_open(&versions, db_get_bytes(rows, 0, BY_ID_VERSIONS));
  for (; count > 0; count--) {
    schema->subject = db_array_next(&subjects);
    schema->version = db_array_next_int4(&versions);
    if (access_allows(request, ON_SUBJECT, schema->subject)) return true;
  }
  return false;
}

void subjects_get_compatibility(struct request *request, struct slice subject,
                                request_callback on_done) {
  request_query(request, &read_subject_settings, DB_VALUES(db_text(subject)), on_done);
}

struct slice subjects_compatibility(const struct control_result *result) {
  return db_get_bytes(result->rows, 0, SETTINGS_COMPATIBILITY);
}

void subjects_set_compatibility(struct request *request, struct slice subject, const char *level,
                                request_callback on_done) {
  const char *settings = arena_format(&request->arena, "{\"compatibility\": \"%s\"}", level);
  request_query(request, &set_subject_settings,
                DB_VALUES(db_text(subject), db_text(slice_text(settings)), db_number(false),
                          db_number(false)),
                on_done);
}
