/* Handlers for the compatibility level (/config) and the mode (/mode), global or per subject. */
#include <json-c/json.h>
#include <string.h>

#include "http/registry_api/schemas.h"

struct setting {
  const char *name;  /* in requests and in PostgreSQL */
  const char *shown; /* in responses */
  const char *(*find_word)(struct slice given);
  enum subject_settings_column own, effective;
  const char *missing, *invalid; /* error codes */
};

static const char *find_mode(struct slice given) {
  static const char *const words[] = {"READWRITE", "READONLY", "IMPORT"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (slice_equals_text(given, words[i])) return words[i];
  }
  return NULL;
}

static const struct setting compatibility = {.name = "compatibility",
                                             .shown = "compatibilityLevel",
                                             .find_word = registry_find_compatibility,
                                             .own = SETTINGS_OWN_COMPATIBILITY,
                                             .effective = SETTINGS_COMPATIBILITY,
                                             .missing = "no_compatibility",
                                             .invalid = "invalid_compatibility"};
static const struct setting mode = {.name = "mode",
                                    .shown = "mode",
                                    .find_word = find_mode,
                                    .own = SETTINGS_OWN_MODE,
                                    .effective = SETTINGS_MODE,
                                    .missing = "no_mode",
                                    .invalid = "invalid_mode"};

static const struct setting *setting_of(const struct api_call *call) {
  return strncmp(call->route->path, "/mode", 5) == 0 ? &mode : &compatibility;
}

/* An empty subject selects the global setting. */
static struct slice subject_or_all(const struct api_call *call) {
  struct slice subject = api_text(call, "subject");
  return subject.data ? subject : slice_text("");
}

static bool check_subject_or_all(struct api_call *call) {
  return subject_or_all(call).length == 0 || schemas_check_subject(call);
}

static void respond_setting(struct api_call *call, const char *name, struct slice value) {
  buffer_append_format(&call->reply.body, "{\"%s\":\"%.*s\"}", name, SLICE_PRINT(value));
  api_respond(call);
}

static void reject_missing_setting(struct api_call *call) {
  const struct setting *setting = setting_of(call);
  api_reject(call, 404, setting->missing, "Subject \"%.*s\" has no subject-level %s configured.",
             SLICE_PRINT(subject_or_all(call)), setting->name);
}

static void on_setting(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  const struct setting *setting = setting_of(call);
  if (db_is_null(result->rows, 0, (int)setting->own) && !api_number(call, "defaultToGlobal")) {
    reject_missing_setting(call);
  } else {
    respond_setting(call, setting->shown, db_get_bytes(result->rows, 0, (int)setting->effective));
  }
}

void schemas_show_setting(struct api_call *call) {
  if (!check_subject_or_all(call)) return;
  request_query(&call->request, &read_subject_settings, DB_VALUES(db_text(subject_or_all(call))),
                on_setting);
}

/* ------------------------------------------------------------------ changes */

/* A NULL `word` removes the setting. */
static void change_setting(struct api_call *call, const char *word,
                           void (*on_done)(struct request *, const struct control_result *)) {
  const char *quote = word ? "\"" : "";
  const char *change = arena_format(&call->request.arena, "{\"%s\":%s%s%s}", setting_of(call)->name,
                                    quote, word ? word : "null", quote);
  request_query(&call->request, &set_subject_settings,
                DB_VALUES(db_text(subject_or_all(call)), db_text(slice_text(change))), on_done);
}

static void on_set(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  const struct setting *setting = setting_of(call);
  respond_setting(call, setting->name,
                  slice_text(setting->find_word(api_text(call, setting->name))));
}

/* Finds a setting that only other registries support, so that the request can be rejected. */
static const char *find_other(const struct api_call *call, const char *known) {
  if (call->body == NULL) return NULL;
  json_object_object_foreach(call->body, name, value) {
    if (value && strcmp(name, known) != 0) return name;
  }
  return NULL;
}

void schemas_set_setting(struct api_call *call) {
  const struct setting *setting = setting_of(call);
  struct slice given = api_text(call, setting->name);
  const char *word = setting->find_word(given), *other = find_other(call, setting->name);
  if (!check_subject_or_all(call)) return;
  if (other) {
    api_reject(call, 422, setting->invalid, "Setting \"%s\" is not supported.", other);
  } else if (word == NULL) {
    api_reject(call, 422, setting->invalid, "\"%.*s\" is not a valid %s.", SLICE_PRINT(given),
               setting->name);
  } else {
    change_setting(call, word, on_set);
  }
}

/* The `effective` column of this result holds the subject's previous setting. */
static void on_unset(struct request *request, const struct control_result *result) {
  struct api_call *call = schemas_call_of(request, result);
  if (call == NULL) return;
  const struct setting *setting = setting_of(call);
  if (db_is_null(result->rows, 0, (int)setting->effective)) {
    reject_missing_setting(call);
  } else {
    respond_setting(call, setting->shown, db_get_bytes(result->rows, 0, (int)setting->effective));
  }
}

void schemas_unset_setting(struct api_call *call) {
  if (check_subject_or_all(call)) change_setting(call, NULL, on_unset);
}
