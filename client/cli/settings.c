/* See settings.h. */
#include "settings.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text_nearest.h"
#include "config/config.h"
#include "lines.h"

#define FILE_LIMIT (256u << 10) /* about a thousand contexts */

enum setting_kind { SETTING_TEXT, SETTING_TARGET, SETTING_FILE, SETTING_FLAG };

static const struct setting {
  const char *name; /* key in the context file */
  const char *variable;
  enum setting_kind kind;
  size_t offset; /* in struct cli */
} settings[] = {
    {"broker", "PGCURSUS_BROKER", SETTING_TARGET, offsetof(struct cli, broker)},
    {"compression", "PGCURSUS_COMPRESSION", SETTING_TEXT, offsetof(struct cli, compression)},
    {"user", "PGCURSUS_USER", SETTING_TEXT, offsetof(struct cli, user)},
    {"password", "PGCURSUS_PASSWORD", SETTING_TEXT, offsetof(struct cli, password)},
    {"password_file", "PGCURSUS_PASSWORD_FILE", SETTING_FILE, offsetof(struct cli, password_file)},
    {"tls", "PGCURSUS_TLS", SETTING_FLAG, offsetof(struct cli, use_tls)},
    {"tls_ca", "PGCURSUS_TLS_CA", SETTING_FILE, offsetof(struct cli, tls.ca_file)},
    {"tls_cert", "PGCURSUS_TLS_CERT", SETTING_FILE, offsetof(struct cli, tls.cert_file)},
    {"tls_key", "PGCURSUS_TLS_KEY", SETTING_FILE, offsetof(struct cli, tls.key_file)},
    {"tls_server_name", "PGCURSUS_TLS_SERVER_NAME", SETTING_TEXT,
     offsetof(struct cli, tls.server_name)},
    {"tls_insecure", "PGCURSUS_TLS_INSECURE", SETTING_FLAG, offsetof(struct cli, tls.insecure)},
    {"database", "PGCURSUS_DATABASE", SETTING_TARGET, offsetof(struct cli, database)},
};
#define SETTING_COUNT (sizeof settings / sizeof *settings)

static const char **text_at(const struct cli *cli, const struct setting *setting) {
  return (const char **)((uintptr_t)cli + setting->offset);
}

static bool *flag_at(const struct cli *cli, const struct setting *setting) {
  return (bool *)((uintptr_t)cli + setting->offset);
}

/* Returns NULL if the variable is unset or empty. */
static const char *variable(const char *name) {
  const char *value = getenv(name);
  return value && *value ? value : NULL;
}

static bool has_target(const struct cli *cli) {
  return cli->broker || cli->database;
}

/* Fills in unset values from one source. The password and the password file count as one setting,
 * and so do the broker and the database. Returns the exit status. */
static int take_settings(struct cli *cli,
                         const char *(*look_up)(const void *, const struct setting *),
                         const void *source) {
  bool had_password = cli->password || cli->password_file;
  bool had_target = has_target(cli);
  for (size_t i = 0; i < SETTING_COUNT; i++) {
    const struct setting *setting = &settings[i];
    const char *value = look_up(source, setting);
    if (!value || (had_password && strncmp(setting->name, "password", 8) == 0)) continue;
    if (had_target && setting->kind == SETTING_TARGET) continue;
    if (setting->kind == SETTING_FLAG) {
      bool is_on;
      if (!config_parse_boolean(value, &is_on)) {
        return cli_error("invalid value \"%s\" for %s: expected true or false", value,
                         source ? setting->name : setting->variable);
      }
      *flag_at(cli, setting) |= is_on;
    } else if (!*text_at(cli, setting)) {
      *text_at(cli, setting) = memory_copy_text(value);
    }
  }
  return EXIT_DONE;
}

static const char *look_up_variable(const void *source, const struct setting *setting) {
  (void)source;
  return variable(setting->variable);
}

static const char *look_up_member(const void *source, const struct setting *setting) {
  struct json_object *value;
  bool is_there = json_object_object_get_ex(source, setting->name, &value);
  return is_there ? json_object_get_string(value) : NULL;
}

/* ---- the file -------------------------------------------------------------------------------- */

/* Returns $XDG_CONFIG_HOME/pgcursus/contexts.json, which the caller frees, or NULL without a home
 * directory. */
static char *file_path(void) {
  const char *folder = variable("XDG_CONFIG_HOME");
  const char *home = variable("HOME");
  if (folder) return memory_format("%s/pgcursus/contexts.json", folder);
  return home ? memory_format("%s/.config/pgcursus/contexts.json", home) : NULL;
}

struct json_object *settings_contexts(struct json_object *file) {
  struct json_object *contexts;
  if (!json_object_object_get_ex(file, "contexts", &contexts)) {
    contexts = json_object_new_object();
    json_object_object_add(file, "contexts", contexts);
  }
  return contexts;
}

struct json_object *settings_load_file(void) {
  char *path = file_path();
  if (!path || access(path, F_OK) != 0) {
    free(path);
    return json_object_new_object();
  }
  struct buffer text = {0};
  if (lines_read_text(path, FILE_LIMIT, &text) != EXIT_DONE) {
    free(path);
    return NULL;
  }
  struct json_object *file = json_scan_parse_own(buffer_slice(&text));
  buffer_release(&text);
  if (!json_object_is_type(file, json_type_object) ||
      !json_object_is_type(settings_contexts(file), json_type_object)) {
    (void)cli_error("cannot parse context file %s", path);
    json_object_put(file);
    file = NULL;
  }
  free(path);
  return file;
}

static bool make_folders(char *path) {
  for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
    *slash = '\0';
    bool is_made = mkdir(path, 0700) == 0 || errno == EEXIST;
    *slash = '/';
    if (!is_made) return false;
  }
  return true;
}

static bool write_file(const char *path, struct json_object *file) {
  int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (fd < 0) return false;
  bool is_written = fchmod(fd, 0600) == 0 &&
                    json_object_to_fd(fd, file, JSON_C_TO_STRING_PRETTY) == 0 && fsync(fd) == 0;
  return close(fd) == 0 && is_written;
}

int settings_store_file(struct json_object *file) {
  if (strlen(json_object_to_json_string_ext(file, JSON_C_TO_STRING_PRETTY)) > FILE_LIMIT) {
    return cli_error("cannot save contexts: the file would be larger than 256 KiB");
  }
  char *path = file_path();
  if (!path) return cli_error("cannot save contexts: $HOME is not set");
  char *draft = memory_format("%s.new", path);
  errno = 0;
  bool is_stored = make_folders(path) && write_file(draft, file) && rename(draft, path) == 0;
  int status = is_stored ? EXIT_DONE : cli_error("cannot write %s: %s", path, strerror(errno));
  free(draft);
  free(path);
  return status;
}

/* ---- contexts -------------------------------------------------------------------------------- */

struct json_object *settings_find(struct json_object *file, const char *name) {
  struct json_object *context;
  struct json_object *contexts = settings_contexts(file);
  if (json_object_object_get_ex(contexts, name, &context)) return context;
  struct text_nearest nearest = text_nearest_to(name);
  json_object_object_foreach(contexts, each, value) {
    (void)value;
    text_offer(&nearest, slice_text(each));
  }
  char guess[CLI_GUESS];
  (void)cli_error("context %s does not exist%s", name, cli_guess(&nearest, guess));
  return NULL;
}

struct json_object *settings_describe(const struct cli *cli) {
  struct json_object *context = json_object_new_object();
  for (size_t i = 0; i < SETTING_COUNT; i++) {
    const struct setting *setting = &settings[i];
    if (setting->kind == SETTING_FLAG) {
      if (*flag_at(cli, setting)) {
        json_object_object_add(context, setting->name, json_object_new_boolean(true));
      }
      continue;
    }
    const char *value = *text_at(cli, setting);
    if (!value) continue;
    char *path = setting->kind == SETTING_FILE ? realpath(value, NULL) : strdup(value);
    if (!path) {
      (void)cli_error("%s: %s", value, strerror(errno));
      json_object_put(context);
      return NULL;
    }
    json_object_object_add(context, setting->name, json_object_new_string(path));
    free(path);
  }
  return context;
}

/* Reports the first unknown key. Ignoring one could silently drop the credentials. */
static bool check_context(const char *name, struct json_object *context) {
  if (!json_object_is_type(context, json_type_object)) {
    (void)cli_error("context %s is not a JSON object", name);
    return false;
  }
  json_object_object_foreach(context, key, value) {
    (void)value;
    size_t i = 0;
    while (i < SETTING_COUNT && strcmp(settings[i].name, key) != 0) i++;
    if (i < SETTING_COUNT) continue;
    struct text_nearest nearest = text_nearest_to(key);
    for (i = 0; i < SETTING_COUNT; i++) text_offer(&nearest, slice_text(settings[i].name));
    if (strcmp(key, "token") == 0) nearest.found = slice_text("password");
    if (strcmp(key, "token_file") == 0) nearest.found = slice_text("password_file");
    char guess[CLI_GUESS], *path = file_path();
    (void)cli_error("unknown key \"%s\" in context %s of %s%s", key, name, path,
                    cli_guess(&nearest, guess));
    free(path);
    return false;
  }
  return true;
}

/* Applies the selected context. A named context must exist. */
static int take_context(struct cli *cli) {
  const char *name = cli->context ? cli->context : variable("PGCURSUS_CONTEXT");
  if (!name && (has_target(cli) || variable("PGCURSUS_BROKER"))) return EXIT_DONE;
  struct json_object *file = settings_load_file();
  if (!file) return EXIT_UNUSABLE;
  struct json_object *current;
  if (!name && json_object_object_get_ex(file, "current", &current)) {
    name = json_object_get_string(current);
  }
  struct json_object *context = name ? settings_find(file, name) : NULL;
  if (context && !check_context(name, context)) context = NULL;
  int status = name && !context ? EXIT_UNUSABLE : EXIT_DONE;
  if (context) {
    bool had_target = has_target(cli);
    status = take_settings(cli, look_up_member, context);
    cli->is_target_from_context = !had_target && has_target(cli);
  }
  json_object_put(file);
  return status;
}

int settings_complete(struct cli *cli) {
  if (cli->is_complete) return EXIT_DONE;
  int status = take_context(cli);
  if (status == EXIT_DONE) status = take_settings(cli, look_up_variable, NULL);
  if (status != EXIT_DONE) return status;
  if (!cli->broker && !cli->is_target_from_context) cli->broker = "127.0.0.1:9000";
  if (cli->timeout_ms < 0) cli->timeout_ms = 40000;
  if (!cli->compression) cli->compression = "none";
  cli->is_complete = true;
  return EXIT_DONE;
}
