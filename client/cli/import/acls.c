/* Copies ACL entries. They are only added, because the target may have entries of its own. See
 * import.h. */
#include <string.h>

#include "import/import.h"

static bool covers_imported_topic(const struct import *import, const char *name, bool is_prefix) {
  for (size_t i = 0; i < import->topic_count; i++) {
    const char *topic = import->topics[i].name;
    if (is_prefix ? strncmp(topic, name, strlen(name)) == 0
                  : strcmp(name, "*") == 0 || strcmp(topic, name) == 0) {
      return true;
    }
  }
  return false;
}

static bool is_selected(const struct import *import, struct json_object *entry) {
  const char *type = import_text_of(entry, "resource_type");
  const char *name = import_text_of(entry, "resource_name");
  bool is_prefix = strcmp(import_text_of(entry, "pattern_type"), "prefixed") == 0;
  if (strcmp(type, "topic") == 0) {
    /* The second case is an entry for topics that do not exist yet. */
    return covers_imported_topic(import, name, is_prefix) ||
           import_selects(&import->topic_selection, name);
  }
  if (strcmp(type, "group") != 0 || is_prefix || strcmp(name, "*") == 0) return true;
  return import_selects(&import->group_selection, name);
}

static bool is_understood(struct json_object *entry) {
  static const char *const fields[] = {"resource_type", "pattern_type", "operation", "permission"};
  for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
    const char *value = import_text_of(entry, fields[i]);
    if (strcmp(value, "unknown") == 0 || strcmp(value, "unsupported") == 0) return false;
  }
  return true;
}

static int store_entries(struct import *import, struct json_object *entries) {
  int status = import_begin(import);
  if (status == EXIT_DONE) {
    status = import_query(
        import, NULL,
        "SELECT pgcursus_internal.add_acl_entries(array_agg(resource_type),"
        " array_agg(resource_name), array_agg(pattern_type), array_agg(principal), array_agg(host),"
        " array_agg(operation), array_agg(permission))"
        " FROM jsonb_populate_recordset(NULL::pgcursus_internal.acl_entries, $1)",
        IMPORT_VALUES(json_object_to_json_string(entries)));
  }
  return import_end(import, status);
}

/* Kafka does not reveal credentials, so the ACLs are the only list of its users. */
static int report_missing_users(struct import *import, struct json_object *entries) {
  PGresult *result;
  int status = import_query(
      import, &result,
      "SELECT string_agg(DISTINCT substr(e.principal, 6), ', ')"
      " FROM jsonb_to_recordset($1) AS e (principal text) WHERE e.principal <> 'User:*' AND"
      " e.principal NOT IN (SELECT 'User:' || u.principal FROM pgcursus.list_users() u)",
      IMPORT_VALUES(json_object_to_json_string(entries)));
  if (status == EXIT_DONE && !PQgetisnull(result, 0, 0)) {
    import_report_once(import, false, "users to create with `pgcursus user add`: %s",
                       PQgetvalue(result, 0, 0));
  }
  PQclear(result);
  return status;
}

/* Any entry closes a topic. This one grants nothing, because ACLs do not restrict the owner. */
int import_close_topic(struct import *import, const struct import_topic *topic) {
  import_report_once(import, true,
                     "the source may have an authorizer, so the imported topics admit only "
                     "administrators and the principals in their ACLs");
  return import_query(import, NULL,
                      "SELECT pgcursus.add_acl_entry('topic', $1,"
                      " 'User:role:' || pg_get_userbyid(nspowner), 'describe')"
                      " FROM pg_namespace WHERE nspname = 'pgcursus'",
                      IMPORT_VALUES(topic->name));
}

int import_copy_acls(struct import *import) {
  struct json_object *all = json_object_new_array(), *entries = json_object_new_array();
  const char *denial;
  int status = source_list_acls(&import->source, all, &denial);
  for (size_t i = 0; i < json_object_array_length(all); i++) {
    struct json_object *entry = json_object_array_get_idx(all, i);
    if (!is_selected(import, entry)) continue;
    if (is_understood(entry)) {
      json_object_array_add(entries, json_object_get(entry));
    } else {
      import_report_once(import, true, "an ACL entry is not copied, add it with kafka-acls: %s",
                         json_object_to_json_string(entry));
    }
  }
  if (denial) {
    import_report_once(import, true, "ACLs are not copied: %s", denial);
  } else if (status == EXIT_DONE) {
    import_report_once(import, false, "ACL entries: %zu", json_object_array_length(entries));
    status = store_entries(import, entries);
    if (status == EXIT_DONE) status = report_missing_users(import, entries);
  }
  json_object_put(all);
  json_object_put(entries);
  return status;
}
