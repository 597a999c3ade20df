/* Copies the committed offsets of consumer groups. See import.h. */
#include "import/import.h"

/* Returns the offsets that belong to topics being imported. */
static struct json_object *select_offsets(const struct import *import, struct json_object *all) {
  struct json_object *selected = json_object_new_array();
  for (size_t i = 0; i < json_object_array_length(all); i++) {
    struct json_object *offset = json_object_array_get_idx(all, i);
    const struct import_topic *topic = import_find_topic(import, import_text_of(offset, "topic"));
    if (topic && topic->is_importing) json_object_array_add(selected, json_object_get(offset));
  }
  return selected;
}

static int store_offsets(struct import *import, const char *group, struct json_object *offsets) {
  PGresult *result = NULL;
  int status = import_begin(import);
  if (status == EXIT_DONE) {
    status = import_query(import, &result, "SELECT pgcursus_internal.import_group_offsets($1, $2)",
                          IMPORT_VALUES(group, json_object_to_json_string(offsets)));
  }
  if (status == EXIT_DONE && !PQgetisnull(result, 0, 0)) {
    import_report_once(import, true, "the offsets of group \"%s\" are not copied: %s", group,
                       PQgetvalue(result, 0, 0));
    if (import->options.cut_over) { /* this is the last chance to copy them */
      (void)cli_error("cannot cut over. Stop the group, or leave it out with --exclude-groups");
      status = EXIT_REJECTED;
    }
  }
  PQclear(result);
  return import_end(import, status);
}

static int copy_group(struct import *import, const char *group, bool is_active, int *count) {
  struct json_object *all = json_object_new_array();
  int status = source_list_group_offsets(&import->source, group, all);
  struct json_object *offsets = select_offsets(import, all);
  if (status == EXIT_DONE && json_object_array_length(offsets) > 0) {
    ++*count;
    if (!import->options.dry_run) status = store_offsets(import, group, offsets);
    if (is_active && import->options.cut_over) {
      import_report_once(import, true,
                         "group \"%s\" still has members at the source. Offsets that they commit "
                         "after the cut-over are not copied",
                         group);
    }
  }
  json_object_put(offsets);
  json_object_put(all);
  return status;
}

int import_copy_groups(struct import *import) {
  struct json_object *groups = json_object_new_object();
  int status = source_list_groups(&import->source, groups), count = 0;
  json_object_object_foreach(groups, name, is_active) {
    if (status == EXIT_DONE && import_selects(&import->group_selection, name)) {
      status = copy_group(import, name, json_object_get_boolean(is_active), &count);
    }
  }
  json_object_put(groups);
  if (status == EXIT_DONE) import_report_once(import, false, "groups with offsets: %d", count);
  return status;
}
