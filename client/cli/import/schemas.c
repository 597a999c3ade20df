/* Copies a schema registry: versions with their IDs and references, soft deletions, and
 * configurations. See import.h.
 *
 * The target is written through a broker's REST API, because only brokers can parse schemas. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "import/import.h"
#include "import/registry_client.h"

/* The contents of a registry. */
struct contents {
  /* By "VERSION SUBJECT": the response for that version, with a member "deleted". */
  struct json_object *versions;
  /* By subject, or "" for the global one: the response of GET /config. */
  struct json_object *configs;
};

struct transfer {
  struct import *import;
  struct registry_client source, target;
  struct contents wanted, present;
  bool is_writing;
  bool differs; /* a difference was reported instead of repaired */
};

/* ---- reading --------------------------------------------------------------------------------- */

static size_t length_of(struct json_object *array) {
  return json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
}

static int number_of(struct json_object *object, const char *name) {
  return json_object_get_int(json_object_object_get(object, name));
}

/* The key in `versions` of a version or a reference. The caller frees it. */
static char *key_of(struct json_object *version) {
  return memory_format("%d %s", number_of(version, "version"), import_text_of(version, "subject"));
}

static struct json_object *find_version(const struct contents *in, struct json_object *version) {
  char *key = key_of(version);
  struct json_object *found = json_object_object_get(in->versions, key);
  free(key);
  return found;
}

static void add_version(struct contents *contents, struct json_object *version) {
  char *key = key_of(version);
  json_object_object_add(contents->versions, key, json_object_get(version));
  free(key);
}

static bool is_deleted(struct json_object *version) {
  return json_object_get_boolean(json_object_object_get(version, "deleted"));
}

static int get(struct registry_client *client, const char *prefix, const char *subject,
               const char *suffix, struct json_object **response) {
  struct registry_request request = {
      .prefix = prefix, .subject = subject, .suffix = suffix, .may_be_missing = subject != NULL};
  return registry_client_call(client, request, response);
}

/* `subject` is NULL for the global configuration. */
static int load_config(struct registry_client *client, const char *subject, struct contents *into) {
  struct json_object *config;
  int status = get(client, "/config", subject, NULL, &config);
  if (config) json_object_object_add(into->configs, subject ? subject : "", config);
  return status;
}

static int load_version(struct registry_client *client, const char *subject, int number,
                        struct json_object *live, struct contents *into) {
  char suffix[64];
  snprintf(suffix, sizeof suffix, "/versions/%d?deleted=true", number);
  struct json_object *version;
  int status = get(client, "/subjects", subject, suffix, &version);
  if (json_object_is_type(version, json_type_object)) {
    bool is_live = false;
    for (size_t i = 0; i < length_of(live); i++) {
      is_live |= json_object_get_int(json_object_array_get_idx(live, i)) == number;
    }
    json_object_object_add(version, "deleted", json_object_new_boolean(!is_live));
    add_version(into, version);
  }
  json_object_put(version);
  return status;
}

static int load_subject(struct registry_client *client, const char *subject,
                        struct contents *into) {
  /* In this order, a version that is registered meanwhile does not seem deleted. */
  struct json_object *all, *live = NULL;
  int status = get(client, "/subjects", subject, "/versions?deleted=true", &all);
  if (status == EXIT_DONE) status = get(client, "/subjects", subject, "/versions", &live);
  for (size_t i = 0; i < length_of(all) && status == EXIT_DONE; i++) {
    int number = json_object_get_int(json_object_array_get_idx(all, i));
    status = load_version(client, subject, number, live, into);
  }
  json_object_put(all);
  json_object_put(live);
  return status == EXIT_DONE ? load_config(client, subject, into) : status;
}

static int load(struct registry_client *client, struct contents *into) {
  struct json_object *subjects;
  int status = get(client, "/subjects", NULL, "?deleted=true", &subjects);
  for (size_t i = 0; i < length_of(subjects) && status == EXIT_DONE; i++) {
    const char *subject = json_object_get_string(json_object_array_get_idx(subjects, i));
    if (subject) status = load_subject(client, subject, into);
  }
  json_object_put(subjects);
  return status == EXIT_DONE ? load_config(client, NULL, into) : status;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Releases `value`. */
static int put_setting(struct registry_client *client, const char *prefix, const char *subject,
                       const char *suffix, const char *name, struct json_object *value) {
  struct json_object *body = json_object_new_object();
  json_object_object_add(body, name, value);
  int status = registry_client_call(
      client, (struct registry_request){"PUT", prefix, subject, suffix, .body = body}, NULL);
  json_object_put(body);
  return status;
}

/* Returns true if a difference is to be repaired. Otherwise it reports it, except in a dry run. */
static bool note_difference(struct transfer *transfer, const char *what, const char *subject) {
  if (!transfer->is_writing && !transfer->import->options.dry_run) {
    transfer->differs = true;
    (void)cli_error("the registries differ: %s%s%s", what, *subject ? " of subject " : "", subject);
  }
  return transfer->is_writing;
}

/* The request body that registers or looks up a version. */
static struct json_object *describe_version(struct json_object *version, bool has_numbers) {
  static const char *const members[] = {"id",         "version",    "guid",     "schema",
                                        "schemaType", "references", "metadata", "ruleSet"};
  struct json_object *body = json_object_new_object();
  for (size_t i = has_numbers ? 0 : 3; i < sizeof members / sizeof *members; i++) {
    struct json_object *value = json_object_object_get(version, members[i]);
    if (value) json_object_object_add(body, members[i], json_object_get(value));
  }
  return body;
}

/* Registries format schemas differently, so the target decides whether two texts are equal. */
static int is_present(struct transfer *transfer, struct json_object *version, bool *is_equal) {
  struct json_object *present = find_version(&transfer->present, version);
  *is_equal = present && number_of(present, "id") == number_of(version, "id") &&
              (!is_deleted(present) || is_deleted(version));
  if (!*is_equal ||
      strcmp(import_text_of(present, "schema"), import_text_of(version, "schema")) == 0) {
    return EXIT_DONE;
  }
  struct json_object *body = describe_version(version, false), *found;
  int status = registry_client_call(
      &transfer->target,
      (struct registry_request){"POST", "/subjects", import_text_of(version, "subject"),
                                "?deleted=true", body, .may_be_missing = true},
      &found);
  *is_equal = found != NULL;
  json_object_put(body);
  json_object_put(found);
  return status;
}

static int register_version(struct transfer *transfer, struct json_object *version) {
  struct json_object *body = describe_version(version, true);
  const char *subject = import_text_of(version, "subject");
  struct json_object *present = find_version(&transfer->present, version);
  int status = EXIT_REJECTED;
  /* The target would replace a soft-deleted version, whose ID its own records may still use. */
  if (present && number_of(present, "id") != number_of(version, "id")) {
    (void)cli_error("the target has that version with ID %d", number_of(present, "id"));
  } else {
    status = registry_client_call(
        &transfer->target,
        (struct registry_request){"POST", "/subjects", subject, "/versions", .body = body}, NULL);
  }
  if (status != EXIT_DONE) {
    (void)cli_error("cannot import version %d of subject \"%s\" with ID %d",
                    number_of(version, "version"), subject, number_of(version, "id"));
  }
  json_object_put(body);
  return status;
}

/* Copies the versions that `version` refers to, then itself. Each is added to `order` once. */
static int copy_version(struct transfer *transfer, struct json_object *version,
                        struct json_object *order) {
  if (!version || json_object_object_get_ex(version, "visited", NULL)) return EXIT_DONE;
  json_object_object_add(version, "visited", NULL);
  struct json_object *references = json_object_object_get(version, "references");
  int status = EXIT_DONE;
  for (size_t i = 0; i < length_of(references) && status == EXIT_DONE; i++) {
    struct json_object *reference = json_object_array_get_idx(references, i);
    status = copy_version(transfer, find_version(&transfer->wanted, reference), order);
  }
  json_object_array_add(order, json_object_get(version));
  bool is_equal = true;
  if (status == EXIT_DONE) status = is_present(transfer, version, &is_equal);
  if (status != EXIT_DONE || is_equal) return status;
  char what[32];
  snprintf(what, sizeof what, "version %d", number_of(version, "version"));
  if (!note_difference(transfer, what, import_text_of(version, "subject"))) return EXIT_DONE;
  return register_version(transfer, version);
}

static int copy_deletion(struct transfer *transfer, struct json_object *version) {
  if (!is_deleted(version) || is_deleted(find_version(&transfer->present, version)))
    return EXIT_DONE;
  const char *subject = import_text_of(version, "subject");
  char text[48];
  snprintf(text, sizeof text, "the deletion of version %d", number_of(version, "version"));
  if (!note_difference(transfer, text, subject)) return EXIT_DONE;
  snprintf(text, sizeof text, "/versions/%d", number_of(version, "version"));
  return registry_client_call(
      &transfer->target, (struct registry_request){"DELETE", "/subjects", subject, .suffix = text},
      NULL);
}

static int copy_versions(struct transfer *transfer) {
  struct json_object *order = json_object_new_array();
  int status = EXIT_DONE;
  json_object_object_foreach(transfer->wanted.versions, key, version) {
    (void)key;
    if (status == EXIT_DONE) status = copy_version(transfer, version, order);
  }
  /* Backwards, because a version cannot be deleted while another refers to it. */
  for (size_t i = length_of(order); i > 0 && status == EXIT_DONE; i--) {
    status = copy_deletion(transfer, json_object_array_get_idx(order, i - 1));
  }
  json_object_put(order);
  return status;
}

static int copy_config(struct transfer *transfer, const char *subject, struct json_object *config) {
  static const struct {
    const char *shown, *name, *title;
  } settings[] = {{"compatibilityLevel", "compatibility", "the compatibility level"},
                  {"normalize", "normalize", "the setting normalize"},
                  {"validateNewSchemas", "validateNewSchemas", "the setting validateNewSchemas"}};
  struct json_object *present = json_object_object_get(transfer->present.configs, subject);
  int status = EXIT_DONE;
  for (size_t i = 0; i < sizeof settings / sizeof *settings && status == EXIT_DONE; i++) {
    struct json_object *value = json_object_object_get(config, settings[i].shown);
    if (value && !json_object_equal(value, json_object_object_get(present, settings[i].shown)) &&
        note_difference(transfer, settings[i].title, subject)) {
      status = put_setting(&transfer->target, "/config", *subject ? subject : NULL, NULL,
                           settings[i].name, json_object_get(value));
    }
  }
  return status;
}

static int copy_configs(struct transfer *transfer) {
  int status = EXIT_DONE;
  json_object_object_foreach(transfer->wanted.configs, subject, config) {
    if (status == EXIT_DONE) status = copy_config(transfer, subject, config);
  }
  return status;
}

/* In IMPORT mode the target assigns no IDs, which the source might assign to other schemas. */
static int set_mode(struct registry_client *target, const char *from, const char *to) {
  struct json_object *current;
  int status = get(target, "/mode", NULL, NULL, &current);
  if (status == EXIT_DONE && strcmp(import_text_of(current, "mode"), from) == 0) {
    status = put_setting(target, "/mode", NULL, "?force=true", "mode", json_object_new_string(to));
  }
  json_object_put(current);
  return status;
}

/* Enters IMPORT mode, unless the topics are cut over: clients then need to register schemas.
 * Another process may have cut them over while this one was reading the source. */
static int begin_writing(struct transfer *transfer) {
  int status = import_load_all_positions(transfer->import);
  if (status != EXIT_DONE) return status;
  if (!import_is_cut_over(transfer->import))
    return set_mode(&transfer->target, "READWRITE", "IMPORT");
  struct json_object *current;
  status = get(&transfer->target, "/mode", NULL, NULL, &current);
  transfer->is_writing = strcmp(import_text_of(current, "mode"), "IMPORT") == 0;
  json_object_put(current);
  return status;
}

/* ---- connections ----------------------------------------------------------------------------- */

static void open_source(const struct import *import, struct registry_client *client) {
  static const struct {
    const char *property;
    CURLoption option;
  } options[] = {{"basic.auth.user.info", CURLOPT_USERPWD},
                 {"ssl.ca.location", CURLOPT_CAINFO},
                 {"ssl.certificate.location", CURLOPT_SSLCERT},
                 {"ssl.key.location", CURLOPT_SSLKEY},
                 {"ssl.key.password", CURLOPT_KEYPASSWD}};
  registry_client_open(client, "source", import->options.registry, import->cli->timeout_ms);
  curl_easy_setopt(client->curl, CURLOPT_KEYPASSWD, ""); /* OpenSSL would prompt without one */
  for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
    const char *value = import_text_of(import->registry_properties, options[i].property);
    if (*value) curl_easy_setopt(client->curl, options[i].option, value);
  }
}

static void open_target(const struct import *import, struct registry_client *client) {
  const struct cli *cli = import->cli;
  registry_client_open(client, "target", import->options.target_registry, cli->timeout_ms);
  if (cli->user) {
    curl_easy_setopt(client->curl, CURLOPT_USERNAME, cli->user);
    curl_easy_setopt(client->curl, CURLOPT_PASSWORD, import->registry_password);
  }
  if (cli->tls.ca_file) curl_easy_setopt(client->curl, CURLOPT_CAINFO, cli->tls.ca_file);
}

static int run_transfer(struct import *import, bool is_writing) {
  struct transfer transfer = {.import = import,
                              .wanted = {json_object_new_object(), json_object_new_object()},
                              .present = {json_object_new_object(), json_object_new_object()},
                              .is_writing = is_writing};
  open_source(import, &transfer.source);
  open_target(import, &transfer.target);
  int status = load(&transfer.source, &transfer.wanted);
  if (status == EXIT_DONE && is_writing) status = begin_writing(&transfer);
  if (status == EXIT_DONE) status = load(&transfer.target, &transfer.present);
  if (status == EXIT_DONE) status = copy_versions(&transfer);
  if (status == EXIT_DONE) status = copy_configs(&transfer);
  if (status == EXIT_DONE) {
    import_report_once(import, false, "schema versions: %d",
                       json_object_object_length(transfer.wanted.versions));
  }
  if (status == EXIT_DONE && transfer.differs) status = EXIT_REJECTED;
  json_object_put(transfer.wanted.versions);
  json_object_put(transfer.wanted.configs);
  json_object_put(transfer.present.versions);
  json_object_put(transfer.present.configs);
  registry_client_close(&transfer.source);
  registry_client_close(&transfer.target);
  return status;
}

int import_copy_schemas(struct import *import) {
  return run_transfer(import, !import->options.dry_run);
}

int import_verify_schemas(struct import *import) {
  return run_transfer(import, false);
}

int import_finish_schemas(struct import *import) {
  struct registry_client target;
  open_target(import, &target);
  int status = set_mode(&target, "IMPORT", "READWRITE");
  registry_client_close(&target);
  return status;
}
