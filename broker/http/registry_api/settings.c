/* Handlers for the configuration (/config) and the mode (/mode), global or per subject. A route
 * of the management API has only the compatibility level. */
#include <json-c/json.h>
#include <string.h>
#include <strings.h>

#include "base/json_scan.h"
#include "http/registry_api/schemas.h"

struct setting {
  const char *name;   /* in requests; NULL ends a list */
  const char *shown;  /* in responses to GET and DELETE */
  const char *column; /* of subject_settings */
  /* Returns the canonical form of a value, or NULL. Not set for a Boolean. */
  const char *(*find_word)(struct slice given);
};

/* The settings of a route, and its error codes. */
struct setting_list {
  const char *title, *missing, *invalid;
  struct setting settings[4];
};

static const char *find_mode(struct slice given) {
  static const char *const words[] = {"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (strcasecmp((const char *)given.data, words[i]) == 0) return words[i];
  }
  return NULL;
}

#define COMPATIBILITY \
  { "compatibility", "compatibilityLevel", "compatibility", registry_find_compatibility }

static const struct setting_list config = {
    "configuration",
    "no_compatibility",
    "invalid_compatibility",
    {COMPATIBILITY,
     {"normalize", "normalize", "normalizes", NULL},
     {"validateNewSchemas", "validateNewSchemas", "validates", NULL}}};
static const struct setting_list compatibility = {
    "compatibility level", "no_compatibility", "invalid_compatibility", {COMPATIBILITY}};
static const struct setting_list mode = {
    "mode", "no_mode", "invalid_mode", {{"mode", "mode", "mode", find_mode}}};

static const struct setting_list *settings_of(const struct api_call *call) {
  if (call->api != &registry_api) return &compatibility;
  return strncmp(call->route->path, "/mode", 5) == 0 ? &mode : &config;
}

/* An empty subject selects the global settings. */
static struct slice subject_or_all(const struct api_call *call) {
  struct slice subject = api_text(call, "subject");
  return subject.data ? subject : slice_text("");
}

static bool check_subject_or_all(struct api_call *call) {
  return subject_or_all(call).length == 0 || schemas_check_subject(call);
}

/* Sends the route's settings from a JSON object of columns, or the error `missing` if it has none.
 */
static void respond_settings(struct api_call *call, struct slice text, const char *missing) {
  const struct setting_list *list = settings_of(call);
  struct json_object *columns = json_scan_parse_own(text);
  struct buffer *out = &call->reply.body;
  for (const struct setting *setting = list->settings; setting->name; setting++) {
    struct json_object *value = json_object_object_get(columns, setting->column);
    if (value == NULL) continue;
    buffer_append_format(out, "%c\"%s\":%s", out->length ? ',' : '{', setting->shown,
                         json_object_to_json_string(value));
  }
  json_object_put(columns);
  if (out->length == 0) {
    api_reject(call, 404, missing, "Subject \"%.*s\" has no %s of its own.",
               SLICE_PRINT(subject_or_all(call)), list->title);
    return;
  }
  buffer_append_u8(out, '}');
  api_respond(call);
}

static void on_setting(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  int column = api_number(call, "defaultToGlobal") ? SETTINGS_EFFECTIVE : SETTINGS_OWN;
  respond_settings(call, db_get_bytes(result->rows, 0, column), settings_of(call)->missing);
}

void schemas_show_setting(struct api_call *call) {
  if (!check_subject_or_all(call)) return;
  request_query(&call->request, &read_subject_settings, DB_VALUES(db_text(subject_or_all(call))),
                on_setting);
}

/* ------------------------------------------------------------------ changes */

/* `members` is a list of JSON members, each preceded by a comma. */
static void change_settings(struct api_call *call, const char *members, request_callback on_done) {
  const char *change = arena_format(&call->request.arena, "{%s}", members + (*members != '\0'));
  request_query(
      &call->request, &set_subject_settings,
      DB_VALUES(db_text(subject_or_all(call)), db_text(slice_text(change)),
                db_number(api_number(call, "force")), db_number(api_number(call, "recursive"))),
      on_done);
}

/* Sends the body that schemas_set_setting() has prepared. */
static void on_set(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call) api_respond(call);
}

/* Whether a value is null, false or empty, or has only such members. Other registries' settings
 * then ask for nothing. */
static bool is_unset(struct json_object *value) {
  if (json_object_is_type(value, json_type_object)) {
    json_object_object_foreach(value, name, member) {
      (void)name;
      if (!is_unset(member)) return false;
    }
    return true;
  }
  if (json_object_is_type(value, json_type_array)) return json_object_array_length(value) == 0;
  return !json_object_get_boolean(value);
}

/* Finds a setting that only other registries enforce, so that the request can be rejected. */
static const char *find_other(const struct api_call *call) {
  if (call->body == NULL) return NULL;
  json_object_object_foreach(call->body, name, value) {
    const struct setting *setting = settings_of(call)->settings;
    while (setting->name && strcmp(setting->name, name) != 0) setting++;
    if (setting->name == NULL && !is_unset(value)) return name;
  }
  return NULL;
}

/* Returns the value as JSON, or NULL if it is invalid. */
static const char *encode_value(struct api_call *call, const struct setting *setting,
                                struct slice given) {
  if (given.data == NULL) return "null";
  if (setting->find_word == NULL) {
    bool is_boolean = slice_equals_text(given, "true") || slice_equals_text(given, "false");
    return is_boolean ? (const char *)given.data : NULL;
  }
  const char *word = setting->find_word(given);
  return word ? arena_format(&call->request.arena, "\"%s\"", word) : NULL;
}

/* Omitted settings are unchanged. Clients omit a mode that is null, so that removes it. */
void schemas_set_setting(struct api_call *call) {
  const struct setting_list *list = settings_of(call);
  const char *other = find_other(call), *change = "", *echo = "";
  if (!check_subject_or_all(call)) return;
  if (other) {
    api_reject(call, 422, list->invalid, "Setting \"%s\" is not supported.", other);
    return;
  }
  for (const struct setting *setting = list->settings; setting->name; setting++) {
    struct slice given = api_text(call, setting->name);
    bool is_named =
        call->body && (list == &mode || json_object_object_get_ex(call->body, setting->name, NULL));
    if (given.data == NULL && !is_named) continue;
    const char *value = encode_value(call, setting, given);
    if (value == NULL) {
      api_reject(call, 422, list->invalid, "Invalid value \"%.*s\" for setting \"%s\".",
                 SLICE_PRINT(given), setting->name);
      return;
    }
    change = arena_format(&call->request.arena, "%s,\"%s\":%s", change, setting->column, value);
    echo = arena_format(&call->request.arena, "%s,\"%s\":%s", echo, setting->name, value);
  }
  if (*change == '\0' && (call->body == NULL || json_object_object_length(call->body) == 0)) {
    api_reject(call, 422, list->invalid, "The request contains no setting.");
    return;
  }
  buffer_append_format(&call->reply.body, "{%s}", echo + (*echo != '\0'));
  change_settings(call, change, on_set);
}

static void on_unset(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call)
    respond_settings(call, db_get_bytes(result->rows, 0, CHANGED_PREVIOUS), "subject_not_found");
}

void schemas_unset_setting(struct api_call *call) {
  const char *change = "";
  if (!check_subject_or_all(call)) return;
  for (const struct setting *setting = settings_of(call)->settings; setting->name; setting++) {
    change = arena_format(&call->request.arena, "%s,\"%s\":null", change, setting->column);
  }
  change_settings(call, change, on_unset);
}
