/* Routes that tell what a deletion would destroy. Each needs the right for the deletion itself. */
#include <json-c/json.h>

#include "base/json_scan.h"
#include "base/text.h"
#include "http/management/routes.h"

static CONTROL_STATEMENT(
    topic_deletion_effects,
    .base.sql = "SELECT * FROM pgcursus_internal.topic_deletion_effects($1, false)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    truncation_effects,
    .base.sql = "SELECT * FROM pgcursus_internal.topic_deletion_effects($1, true)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(trim_effects,
                         .base.sql = "SELECT * FROM pgcursus_internal.trim_effects($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(group_deletion_effects,
                         .base.sql = "SELECT * FROM pgcursus_internal.group_deletion_effects($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

/* Whether PostgreSQL can store the value as text. */
static bool is_text(struct json_object *value) {
  return json_object_is_type(value, json_type_string) &&
         text_is_utf8(slice_of((const uint8_t *)json_object_get_string(value),
                               (size_t)json_object_get_string_len(value)));
}

/* Returns a copy with only the members that are compared, or NULL if the effect is invalid. */
static struct json_object *copy_effect(struct json_object *effect) {
  struct json_object *kind = json_object_object_get(effect, "kind");
  struct json_object *name = json_object_object_get(effect, "name");
  struct json_object *count = json_object_object_get(effect, "count");
  if (!is_text(kind) || (name && !is_text(name)) ||
      (count && !json_object_is_type(count, json_type_int))) {
    return nullptr;
  }
  struct json_object *copy = json_object_new_object();
  json_object_object_add(copy, "kind", json_object_get(kind));
  json_object_object_add(copy, "name", json_object_get(name));
  if (count)
    json_object_object_add(copy, "count", json_object_new_int64(json_object_get_int64(count)));
  return copy;
}

const char *api_convert_shown(struct arena *arena, struct slice *text) {
  constexpr unsigned max_depth = 4;
  struct json_object *given = nullptr, *shown = json_object_new_array();
  bool is_valid = json_scan_parse(*text, max_depth, &given, nullptr) &&
                  json_object_is_type(given, json_type_array);
  for (size_t i = 0; is_valid && i < json_object_array_length(given); i++) {
    struct json_object *effect = copy_effect(json_object_array_get_idx(given, i));
    is_valid = effect != nullptr;
    json_object_array_add(shown, effect);
  }
  *text = slice_text(arena_copy_text(arena, slice_text(json_object_to_json_string(shown))));
  json_object_put(shown);
  json_object_put(given);
  return is_valid ? nullptr : "must be the array of effects that the preview has returned";
}

const struct api_route effect_routes[] = {
    {"GET",
     "/topics/{topic}/effects/delete",
     {OPERATION_DELETE_TOPIC},
     "Tells which records, schedules, jobs and offsets deleting a topic would remove.",
     {REQUIRED("topic", "Topic name")},
     .statement = &topic_deletion_effects,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/topics/{topic}/effects/truncate",
     {OPERATION_DELETE_RECORDS},
     "Tells which records, jobs and offsets truncating a topic would remove.",
     {REQUIRED("topic", "Topic name")},
     .statement = &truncation_effects,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/topics/{topic}/effects/trim",
     {OPERATION_DELETE_RECORDS},
     "Tells which jobs trimming a partition would remove, and how many aggregates it would break.",
     {REQUIRED("topic", "Topic name"),
      REQUIRED("partition", "Partition number", .maximum = INT32_MAX),
      REQUIRED("before", "The first offset to keep", .maximum = INT64_MAX)},
     .statement = &trim_effects,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/groups/{group}/effects/delete",
     {OPERATION_DELETE_GROUP},
     "Tells which offsets, connector, workers, jobs and schedules deleting a group would affect, "
     "and how its consumers can start again.",
     {REQUIRED("group", "Group name")},
     .statement = &group_deletion_effects,
     .list = "effects",
     .response = EFFECTS},
    {0},
};
