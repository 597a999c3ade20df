/* Merges flags, environment, file and defaults, in that order of precedence. Values stay text until
 * all sources are read; then the winning text of each setting is parsed, in table order.
 *
 * The only setting known by name here is `config`. Cross-setting logic is in config_check.c. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "config/config_private.h"

extern char **environ;

void config_add_warning(struct config *config, char *text) {
  config->warnings = memory_resize(
      config->warnings, array_bytes(config->warning_count + 1, sizeof *config->warnings));
  config->warnings[config->warning_count++] = text;
}

/* ------------------------------------------------------------------ collecting values */

void config_set_value(struct config *config, unsigned row, enum config_source source,
                      const char *origin, const char *text) {
  struct config_value before = config->values[row];
  config->values[row] = (struct config_value){
      .source = source, .origin = memory_copy_text(origin), .text = memory_copy_text(text)};
  free(before.origin);
  free(before.text);
}

static bool asks_for_protection(const struct config_inapplicable *setting, const char *text) {
  bool flag;
  if (!setting->unprotected) return false;
  if (config_parse_boolean(text, &flag)) text = flag ? "true" : "false";
  return strcmp(text, setting->unprotected) != 0;
}

/* `text` may be a secret, so no message quotes it. */
static bool take_unknown(struct config *config, const char *name, const char *text,
                         const char *origin, char **error) {
  const struct config_inapplicable *inapplicable = config_inapplicable_find(name);
  if (inapplicable && asks_for_protection(inapplicable, text)) {
    *error = memory_format("%s: security setting \"%s\" is not supported. Hint: %s", origin, name,
                           inapplicable->hint);
    return false;
  }
  if (inapplicable) {
    config_warn(config, "%s: %s does not apply to pgcursus and is ignored", origin, name);
    return true;
  }
  const char *nearest = config_nearest_name(name);
  *error =
      nearest
          ? memory_format("%s: unknown setting \"%s\"; did you mean %s?", origin, name, nearest)
          : memory_format("%s: unknown setting \"%s\"; --help lists all settings", origin, name);
  return false;
}

bool config_take(struct config *config, const char *name, const char *text,
                 enum config_source source, const char *origin, char **error) {
  int row = config_setting_find(name);
  if (row < 0) return take_unknown(config, name, text, origin, error);
  const struct config_value *before = &config->values[row];
  if (source == CONFIG_FROM_FILE && before->source == CONFIG_FROM_FILE) {
    *error = memory_format("%s: %s is set twice (%s)", origin, name, before->origin);
  } else if (source == CONFIG_FROM_FILE && (config_settings[row].flags & CONFIG_NOT_IN_FILE)) {
    *error = memory_format("%s: %s cannot be set in a file", origin, name);
  }
  if (*error) return false;
  if (source < before->source) return true;
  if (source == CONFIG_FROM_FLAG && before->source == CONFIG_FROM_FLAG) {
    config_warn(config, "%s is repeated, and only the last value is used%s", origin,
                strcmp(config_settings[row].name, "listen") == 0
                    ? "; use --listeners for several addresses"
                    : "");
  }
  char *list = NULL;
  if (config_is_list(&config_settings[row])) {
    list = config_file_load_list(text, origin, error);
    if (!list) return false;
  }
  config_set_value(config, (unsigned)row, source, origin, list ? list : text);
  free(list);
  return true;
}

/* ------------------------------------------------------------------ the environment */

/* Kubernetes injects PGCURSUS_PORT=tcp://10.0.0.1:9000, PGCURSUS_SERVICE_HOST and similar variables
 * into pods when a service is named pgcursus. They are not settings. */
static bool is_service_link(const char *name, const char *value) {
  size_t length = strlen(name);
  const char *host = "SERVICE_HOST";
  bool ends_in_host = length >= strlen(host) && strcmp(name + length - strlen(host), host) == 0;
  bool is_url = strncmp(value, "tcp://", 6) == 0 || strncmp(value, "udp://", 6) == 0;
  return (is_url && strstr(name, "PORT")) || ends_in_host || strstr(name, "SERVICE_PORT") ||
         strstr(name, "_TCP_") || strstr(name, "_UDP_");
}

/* The CLI and the test suite use the same prefix and often run from the same shell. */
static bool is_foreign_variable(const char *name) {
  static const char *const names[] = {
      "BROKER",          "USER",         "PASSWORD", "PASSWORD_FILE", "CONTEXT",
      "COMPRESSION",     "TLS",          "TLS_CA",   "TLS_CERT",      "TLS_KEY",
      "TLS_SERVER_NAME", "TLS_INSECURE", "BUILD",    "VECTORS",       "POSTGRES_BIN"};
  for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
    if (strcmp(name, names[i]) == 0) return true;
  }
  return strncmp(name, "TEST_", 5) == 0;
}

static bool take_environment(struct config *config, char **error) {
  size_t prefix = strlen(CONFIG_ENVIRONMENT_PREFIX);
  bool taken = true;
  for (char **variable = environ; *variable && taken; variable++) {
    const char *value = strchr(*variable, '=');
    if (!value || strncmp(*variable, CONFIG_ENVIRONMENT_PREFIX, prefix) != 0) continue;
    char *origin = memory_format("environment %.*s", (int)(value++ - *variable), *variable);
    const char *name = origin + strlen("environment ") + prefix;
    if (*value && !is_service_link(name, value) && !is_foreign_variable(name)) {
      taken = config_take(config, name, value, CONFIG_FROM_ENVIRONMENT, origin, error);
    }
    free(origin);
  }
  return taken;
}

/* ------------------------------------------------------------------ the command line */

/* Reads the flag at argv[*position]. Its value follows "=" or is the next argument. */
static bool take_flag(struct config *config, char **argv, int *position, char **error) {
  const char *argument = argv[*position], *next = argv[*position + 1];
  size_t length = strcspn(argument, "=");
  char *origin = memory_format("flag %.*s", (int)length, argument);
  const char *name = origin + strlen("flag --");
  int row = config_setting_find(name);
  bool is_switch = row >= 0 && config_settings[row].kind == CONFIG_BOOLEAN, unused;
  const char *value = argument[length] ? argument + length + 1 : NULL;
  if (!value && is_switch && !(next && config_parse_boolean(next, &unused))) {
    value = "true";
  } else if (!value && next && strncmp(next, "--", 2) != 0) {
    value = next;
    ++*position;
  }
  bool taken = false;
  if (row >= 0 && !value) {
    *error = memory_format("%s needs a value", origin);
  } else {
    taken = config_take(config, name, value ? value : "", CONFIG_FROM_FLAG, origin, error);
  }
  free(origin);
  return taken;
}

static bool take_word(struct config *config, const char *word, char **error) {
  enum config_action action = strcmp(word, "migrate") == 0        ? CONFIG_MIGRATE
                              : strcmp(word, "check-config") == 0 ? CONFIG_CHECK_CONFIG
                                                                  : CONFIG_RUN;
  if (action == CONFIG_RUN || (config->action != CONFIG_RUN && config->action != action)) {
    *error = memory_format(
        "unexpected \"%s\": the commands are migrate and check-config, settings are --NAME VALUE",
        word);
    return false;
  }
  config->action = action;
  return true;
}

static bool take_command_line(struct config *config, char **error) {
  char **argv = config->argv;
  for (int i = 1; i < config->argc; i++) {
    if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
      config->action = CONFIG_HELP;
      return true;
    }
    if (strcmp(argv[i], "--version") == 0 || strcmp(argv[i], "-V") == 0) {
      config->action = CONFIG_VERSION;
      return true;
    }
    if (strcmp(argv[i], "--print") == 0 && config->action == CONFIG_MIGRATE) {
      config->print = true;
      continue;
    }
    bool taken = strncmp(argv[i], "--", 2) == 0 ? take_flag(config, argv, &i, error)
                                                : take_word(config, argv[i], error);
    if (!taken) return false;
  }
  return true;
}

/* ------------------------------------------------------------------ parsing values */

static bool read_value(struct config *config, unsigned row, char **error) {
  const struct config_setting *setting = &config_settings[row];
  const struct config_value *value = &config->values[row];
  char *problem = config_value_parse(config, setting, value->text);
  if (!problem) return true;
  *error = memory_format("%s: %s: %s", value->origin, setting->name, problem);
  free(problem);
  return false;
}

/* In the table, an address setting precedes the separate settings for its host and port. They
 * override the address if their source has at least the same precedence. */
static bool read_values(struct config *config, char **error) {
  enum config_source whole = CONFIG_FROM_DEFAULT;
  for (unsigned row = 0; row < config_setting_count; row++) {
    enum config_source source = config->values[row].source;
    bool is_part = config_settings[row].flags & CONFIG_PART;
    if (!is_part) whole = source;
    if (is_part && source < whole) {
      config_set_value(config, row, CONFIG_FROM_DEFAULT, "default",
                       config_settings[row].default_text);
    }
    if (is_part && (source == CONFIG_FROM_DEFAULT || source < whole)) continue;
    if (!read_value(config, row, error)) return false;
  }
  config_derive(config);
  return true;
}

/* ------------------------------------------------------------------ loading */

static struct config *create(int argc, char **argv) {
  struct config *config = memory_allocate_zeroed(1, sizeof *config);
  config->references = 1;
  config->values = memory_allocate_zeroed(config_setting_count, sizeof *config->values);
  for (unsigned row = 0; row < config_setting_count; row++) {
    config_set_value(config, row, CONFIG_FROM_DEFAULT, "default",
                     config_settings[row].default_text);
  }
  config->argc = argc;
  config->argv = memory_allocate_zeroed((size_t)argc + 1, sizeof(char *));
  for (int i = 0; i < argc; i++) config->argv[i] = memory_copy_text(argv[i]);
  return config;
}

static bool load(struct config *config, char **error) {
  if (!take_command_line(config, error)) return false;
  if (config->action == CONFIG_HELP || config->action == CONFIG_VERSION) return true;
  if (!take_environment(config, error)) return false;
  const char *path = config->values[config_setting_find("config")].text;
  return (!*path || config_file_load(config, path, error)) && read_values(config, error) &&
         config_check(config, error);
}

struct config *config_load(int argc, char **argv, char **error) {
  struct config *config = create(argc, argv);
  *error = NULL;
  if (load(config, error)) return config;
  config_free(config);
  return NULL;
}

struct config *config_reload(const struct config *current, char **error) {
  struct config *config = config_load(current->argc, current->argv, error);
  if (!config) return NULL;
  for (unsigned row = 0; row < config_setting_count; row++) {
    const struct config_value *before = &current->values[row], *now = &config->values[row];
    if (config_settings[row].flags & CONFIG_RELOADABLE) continue;
    if (strcmp(before->text, now->text) != 0) {
      config_warn(config, "%s: changing %s requires a restart", now->origin,
                  config_settings[row].name);
    }
    config_set_value(config, row, before->source, before->origin, before->text);
  }
  if (read_values(config, error)) return config;
  config_free(config);
  return NULL;
}

struct config *config_retain(struct config *config) {
  config->references++;
  return config;
}

void config_replace(struct config *config, struct config *successor) {
  config->successor = config_retain(successor);
  config_free(config);
}

static void free_one(struct config *config) {
  for (unsigned row = 0; row < config_setting_count; row++) {
    config_value_free(config, &config_settings[row]);
    free(config->values[row].origin);
    free(config->values[row].text);
  }
  for (unsigned i = 0; i < config->warning_count; i++) free(config->warnings[i]);
  for (int i = 0; i < config->argc; i++) free(config->argv[i]);
  free(config->warnings);
  free(config->argv);
  free(config->values);
  free(config);
}

void config_free(struct config *config) {
  while (config && --config->references == 0) {
    struct config *successor = config->successor;
    free_one(config);
    config = successor;
  }
}
