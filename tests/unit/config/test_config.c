/* Configuration: precedence of sources, validation errors and masking of secrets. */
#include <ctype.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "config/config_private.h"
#include "unit.h"

static char directory[] = "/tmp/pgcursus-config-XXXXXX";

static int make_directory(void **state) {
  (void)state;
  return mkdtemp(directory) ? 0 : -1;
}

static int remove_directory(void **state) {
  (void)state;
  return rmdir(directory);
}

/* Writes a file in the test directory. The last four returned paths stay valid. */
static const char *file(const char *name, const char *text) {
  static char paths[4][128];
  static unsigned next;
  char *path = paths[next++ % 4];
  snprintf(path, sizeof paths[0], "%s/%s", directory, name);
  FILE *out = fopen(path, "w");
  assert_non_null(out);
  fputs(text, out);
  fclose(out);
  return path;
}

enum { ARGUMENTS_MAX = 12 };

static struct config *load_list(char **error, va_list list) {
  char *argv[ARGUMENTS_MAX + 2] = {(char *)(uintptr_t) "pgcursusd"};
  int argc = 1;
  for (char *argument; (argument = va_arg(list, char *));) argv[argc++] = argument;
  return config_load(argc, argv, error);
}

/* Arguments end with NULL. */
static struct config *load([[maybe_unused]] const char *unused, ...) {
  char *error = NULL;
  va_list list;
  va_start(list, unused);
  struct config *config = load_list(&error, list);
  va_end(list);
  if (!config) fail_msg("%s", error);
  return config;
}

static void assert_rejected(const char *message, ...) {
  char *error = NULL;
  va_list list;
  va_start(list, message);
  struct config *config = load_list(&error, list);
  va_end(list);
  if (config) fail_msg("accepted, although: %s", message);
  if (!strstr(error, message)) fail_msg("\"%s\" does not say \"%s\"", error, message);
  free(error);
}

static void assert_file_rejected(const char *text, const char *message) {
  const char *path = file("bad.yaml", text);
  assert_rejected(message, "--config", path, NULL);
  unlink(path);
}

static char *printed(const struct config *config) {
  char *text;
  size_t size;
  FILE *out = open_memstream(&text, &size);
  config_print_effective(config, out);
  fclose(out);
  return text;
}

static void assert_warned(const struct config *config, const char *message) {
  for (unsigned i = 0; i < config->warning_count; i++) {
    if (strstr(config->warnings[i], message)) return;
  }
  fail_msg("no warning says \"%s\"", message);
}

/* Precedence */

static void defaults_are_those_of_the_specification(void **state) {
  (void)state;
  struct config *config = load("", NULL);
  assert_int_equal(config->action, CONFIG_RUN);
  assert_string_equal(config->listen.host, "127.0.0.1");
  assert_string_equal(config->listen.port, "9000");
  assert_string_equal(config->http.port, "9080");
  assert_null(config->advertise.host);
  assert_null(config->advertise.port);
  assert_string_equal(config->database, "");
  assert_int_equal(config->min_insync_replicas, 1);
  assert_true(config->enabled_distribution);
  assert_int_equal(config->max_client_connections, 1000);
  assert_int_equal(config->stream_timeout, 1800000);
  assert_int_equal(config->consumer_session_timeout_ms, 30000);
  assert_int_equal(config->log_retention_bytes, -1);
  assert_int_equal(config->request_memory_bytes, 268435456);
  assert_true(config->log_min_cleanable_dirty_ratio == 0.5);
  assert_string_equal(config->log_cleanup_policy, "delete");
  assert_int_equal(config->log_level, REPORT_INFO);
  assert_int_equal(config->warning_count, 0);
  assert_string_equal(config_origin_of(config, "max_topics"), "default");
  config_free(config);
}

static void flags_override_the_environment_which_overrides_the_file(void **state) {
  (void)state;
  const char *path = file("a.yaml",
                          "# comment\n"
                          "max_topics: 1\n"
                          "max_partitions: 1\n"
                          "min_insync_replicas: 1\n");
  setenv("PGCURSUS_MAX_PARTITIONS", "2", 1);
  setenv("PGCURSUS_MIN_INSYNC_REPLICAS", "2", 1);
  struct config *config = load("", "--config", path, "--min-insync-replicas", "3", NULL);
  assert_int_equal(config->max_topics, 1);
  assert_int_equal(config->max_partitions, 2);
  assert_int_equal(config->min_insync_replicas, 3);
  char origin[160];
  snprintf(origin, sizeof origin, "file %s:2", path);
  assert_string_equal(config_origin_of(config, "max_topics"), origin);
  assert_string_equal(config_origin_of(config, "max-partitions"),
                      "environment PGCURSUS_MAX_PARTITIONS");
  assert_string_equal(config_origin_of(config, "min.insync.replicas"),
                      "flag --min-insync-replicas");
  config_free(config);
  unsetenv("PGCURSUS_MAX_PARTITIONS");
  unsetenv("PGCURSUS_MIN_INSYNC_REPLICAS");
  unlink(path);
}

static void the_file_may_be_named_by_the_environment_and_be_json(void **state) {
  (void)state;
  const char *path = file("a.json", "{\"max.topics\": 5, \"log_level\": \"debug\"}\n");
  setenv("PGCURSUS_CONFIG", path, 1);
  struct config *config = load("", NULL);
  assert_int_equal(config->max_topics, 5);
  assert_int_equal(config->log_level, REPORT_DEBUG);
  config_free(config);
  unsetenv("PGCURSUS_CONFIG");
  unlink(path);
}

static void a_named_file_must_exist_and_be_yaml(void **state) {
  (void)state;
  assert_rejected("No such file", "--config", "/nonexistent/x.yaml", NULL);
  assert_file_rejected("a: [1\nb: 2\n", "bad.yaml:");
  assert_file_rejected("- a\n", "settings are expected");
  assert_file_rejected("max_topics: 1\nmax-topics: 2\n", "set twice");
  assert_file_rejected("max_topics: [1]\n", "bad.yaml:1: max_topics: one value is expected");
  assert_file_rejected("config: other.yaml\n", "cannot be set in a file");
}

static void a_name_without_a_value_in_the_file_changes_nothing(void **state) {
  (void)state;
  const char *path = file("a.yaml", "database:\nmax_topics: ~\nhttp: \"\"\n");
  struct config *config = load("", "--config", path, NULL);
  assert_string_equal(config_origin_of(config, "max_topics"), "default");
  assert_null(config->http.host);
  config_free(config);
  path = file("a.yaml", "");
  config_free(load("", "--config", path, NULL));
  unlink(path);
}

/* Command line */

static void subcommands_help_and_version_are_parsed(void **state) {
  (void)state;
  static const struct {
    const char *argument;
    enum config_action action;
  } cases[] = {{"migrate", CONFIG_MIGRATE},
               {"check-config", CONFIG_CHECK_CONFIG},
               {"--help", CONFIG_HELP},
               {"-h", CONFIG_HELP},
               {"--version", CONFIG_VERSION}};
  for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
    struct config *config = load("", "--database", "dbname=x", cases[i].argument, NULL);
    CHECK(cases[i].argument, config->action == cases[i].action);
    config_free(config);
  }
  struct config *config = load("", "migrate", "--print", NULL);
  assert_true(config->action == CONFIG_MIGRATE && config->print);
  config_free(config);
  assert_rejected("print", "--print", NULL);
  assert_rejected("unexpected \"serve\"", "serve", NULL);
  assert_rejected("unexpected", "migrate", "check-config", NULL);
  assert_rejected("needs a value", "--max-topics", NULL);
}

static void a_boolean_flag_needs_no_value(void **state) {
  (void)state;
  struct config *config = load("", "--no-migrate", "--enable-idempotence", "true",
                               "--enable-exporter=off", "check-config", NULL);
  assert_true(config->no_migrate);
  assert_true(config->enable_idempotence);
  assert_false(config->enable_exporter);
  assert_int_equal(config->action, CONFIG_CHECK_CONFIG);
  config_free(config);
}

/* Names */

static void an_unknown_setting_is_an_error_with_a_suggestion(void **state) {
  (void)state;
  assert_rejected("did you mean min_insync_replicas", "--min-insync-replica", "1", NULL);
  assert_rejected("did you mean listen", "--listn=1:2", NULL);
  assert_rejected("--help lists all", "--zzzzzzzzzzzzzzzz", "1", NULL);
  setenv("PGCURSUS_MAX_TOPIC", "1", 1);
  assert_rejected("did you mean max_topics", NULL);
  unsetenv("PGCURSUS_MAX_TOPIC");
  const char *path = file("a.yaml", "max_topics: 1\nuse_tsl: true\n");
  assert_rejected("a.yaml:2: unknown setting \"use_tsl\"; did you mean use_tls", "--config", path,
                  NULL);
  unlink(path);
}

static void inapplicable_cursus_settings_are_ignored_with_a_warning(void **state) {
  (void)state;
  const char *path = file("a.yaml",
                          "log_dir: /x\n"
                          "raft_peers: [a, b]\n"
                          "topic_channel_buffer_size: 4\n"
                          "channel_buffer_size: 4\n"
                          "log_cleanup_interval: 100\n"
                          "static_cluster_members: {a: b}\n"
                          "transaction_coordinator_shards: 50\n");
  setenv("PGCURSUS_DISK_FLUSH_BATCH", "1", 1);
  struct config *config = load("", "--config", path, "--linger-ms", "5", NULL);
  assert_int_equal(config->warning_count, 9);
  assert_warned(config, "log_dir does not apply");
  assert_warned(config, "environment PGCURSUS_DISK_FLUSH");
  assert_warned(config, "flag --linger-ms");
  config_free(config);
  unsetenv("PGCURSUS_DISK_FLUSH_BATCH");
  unlink(path);
}

static void unrelated_environment_variables_are_ignored(void **state) {
  (void)state;
  static const char *const variables[][2] = {
      {"PGCURSUS_PORT", "tcp://10.0.0.1:9000"},
      {"PGCURSUS_BROKER_PORT", "tcp://10.0.0.1:9000"}, /* Kubernetes service variable */
      {"PGCURSUS_SERVICE_HOST", "10.0.0.1"},
      {"PGCURSUS_SERVICE_PORT_CLIENTS", "9000"},
      {"PGCURSUS_PORT_9000_TCP_ADDR", "10.0.0.1"},
      {"PGCURSUS_CONTEXT", "production"},
      {"PGCURSUS_COMPRESSION", "lz4"},
      {"PGCURSUS_PASSWORD", "of the command line client"},
      {"PGCURSUS_MAX_TOPICS", ""},
  };
  size_t count = sizeof variables / sizeof variables[0];
  for (size_t i = 0; i < count; i++) setenv(variables[i][0], variables[i][1], 1);
  struct config *config = load("", NULL);
  assert_string_equal(config->listen.port, "9000");
  assert_string_equal(config_origin_of(config, "broker_port"), "default");
  assert_int_equal(config->warning_count, 0);
  config_free(config);
  for (size_t i = 0; i < count; i++) unsetenv(variables[i][0]);
}

/* Values */

/* Loads a configuration with one setting from `source`. */
static struct config *load_one(const char *name, const char *text, enum config_source source,
                               char **error) {
  char program[] = "pgcursusd", argument[200], line[200], variable[100];
  char *argv[] = {program, argument, NULL};
  if (source == CONFIG_FROM_FLAG) {
    snprintf(argument, sizeof argument, "--%s=%s", name, text);
    return config_load(2, argv, error);
  }
  if (source == CONFIG_FROM_FILE) {
    snprintf(line, sizeof line, "%s: %s\n", name, text);
    const char *path = file("one.yaml", line);
    snprintf(argument, sizeof argument, "--config=%s", path);
    struct config *config = config_load(2, argv, error);
    unlink(path);
    return config;
  }
  snprintf(variable, sizeof variable, CONFIG_ENVIRONMENT_PREFIX "%s", name);
  for (char *c = variable; *c; c++) *c = (char)toupper((unsigned char)*c);
  setenv(variable, text, 1);
  struct config *config = config_load(1, argv, error);
  unsetenv(variable);
  return config;
}

/* Formats the field that the broker reads, as a user would write it. The caller frees it. */
static char *format_field(const struct config *config, const struct config_setting *setting) {
  const void *field = (const char *)config + setting->offset;
  switch (setting->kind) {
    case CONFIG_NUMBER:
      if (setting->size == sizeof(unsigned)) return memory_format("%u", *(const unsigned *)field);
      return memory_format("%" PRId64, *(const int64_t *)field);
    case CONFIG_DURATION:
      return memory_format("%" PRId64 "ms", *(const int64_t *)field);
    case CONFIG_REAL:
      return memory_format("%g", *(const double *)field);
    case CONFIG_BOOLEAN:
      return memory_copy_text(*(const bool *)field ? "1" : "0");
    case CONFIG_CHOICE:
      return memory_copy_text(setting->choices[*(const unsigned *)field]);
    case CONFIG_ADDRESS: {
      const struct config_address *address = field;
      return memory_format("%s:%s", address->host, address->port);
    }
    case CONFIG_PORT:
      return memory_copy_text(*(char *const *)field ? *(char *const *)field : "0");
    case CONFIG_TEXT:
    case CONFIG_DATABASE:
    case CONFIG_POLICY:
      return memory_copy_text(*(char *const *)field);
    case CONFIG_USERS:
    case CONFIG_GROUPS:
    case CONFIG_LISTENERS:
      break;
  }
  return memory_copy_text("a list");
}

/* Checks that `text` becomes the setting's value or is an error, from every source alike. Returns
 * the error for the flag, which the caller frees, or NULL. */
static char *try_value(const struct config_setting *setting, const char *text) {
  char *error = NULL;
  unsigned accepted = 0;
  for (enum config_source source = CONFIG_FROM_FILE; source <= CONFIG_FROM_FLAG; source++) {
    free(error);
    struct config *config = load_one(setting->name, text, source, &error);
    if (!config) continue;
    char *value = format_field(config, setting);
    if (strcmp(value, text) != 0) fail_msg("%s: %s became %s", setting->name, text, value);
    free(value);
    config_free(config);
    accepted++;
  }
  CHECK(setting->name, accepted == 0 || accepted == 3);
  return error;
}

static void try_number(const struct config_setting *setting, int64_t number) {
  char text[32], expected[200];
  snprintf(text, sizeof text, "%" PRId64 "%s", number,
           setting->kind == CONFIG_DURATION ? "ms" : "");
  snprintf(expected, sizeof expected, "%s: %s is out of range: expected %" PRId64 " to %" PRId64,
           setting->name, text, setting->minimum, setting->maximum);
  bool is_unlimited = number == -1 && (setting->flags & CONFIG_MAY_BE_UNLIMITED);
  char *error = try_value(setting, text);
  if (is_unlimited || (number >= setting->minimum && number <= setting->maximum)) {
    CHECK(error, !error || strstr(error, "must be below consumer_session_timeout_ms"));
  } else {
    CHECK(expected, error && strstr(error, expected));
  }
  free(error);
}

static void every_value_of_every_setting_takes_effect_or_is_an_error(void **state) {
  (void)state;
  static const char *const texts[] = {"-1", "0", "1", "0.25", "shred", "compact", "host:1"};
  for (unsigned row = 0; row < config_setting_count; row++) {
    const struct config_setting *setting = &config_settings[row];
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) free(try_value(setting, texts[i]));
    for (const char *const *choice = setting->choices; choice && *choice; choice++) {
      assert_null(try_value(setting, *choice));
    }
    if (setting->minimum == setting->maximum || setting->kind == CONFIG_REAL) continue;
    const int64_t numbers[] = {-2, -1, setting->minimum - 1, setting->minimum, setting->maximum};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) try_number(setting, numbers[i]);
    if (setting->maximum < INT64_MAX) try_number(setting, setting->maximum + 1);
  }
}

static void retention_may_be_unlimited_but_not_zero(void **state) {
  (void)state;
  struct config *config = load("", "--log-retention-hours", "-1", NULL);
  assert_int_equal(config_retention_ms(config), -1);
  config_free(config);
  assert_rejected("or -1 for no limit", "--log-retention-hours", "0", NULL);
  assert_rejected("or -1 for no limit", "--log-retention-bytes", "0", NULL);
}

static void an_input_that_would_be_ignored_is_an_error(void **state) {
  (void)state;
  assert_rejected("must not be empty", "migrate", "--database", "", NULL);
  assert_rejected("must not be empty", "migrate", "--config=", NULL);
  assert_rejected("uses no database", "migrate", "--print", "--database", "dbname=x", NULL);
  assert_file_rejected("max_topics: 1\n---\nlog_retention_hours: -1\n",
                       ":2: only one YAML document");
  setenv("PGCURSUS_DATABASE", "tcp://db:5432", 1);
  assert_rejected("not a libpq", NULL);
  unsetenv("PGCURSUS_DATABASE");
}

static void an_unparsable_value_is_an_error(void **state) {
  (void)state;
  static const char *const cases[][2] = {
      {"--max-topics", "ten"},    {"--max-topics", "10x"},
      {"--max-topics", ""},       {"--max-topics", "99999999999999999999"},
      {"--broker-port", "65536"}, {"--stream-timeout", "30"},
      {"--stream-timeout", "m"},  {"--stream-timeout", "9999999999999999999h"},
      {"--use-tls=maybe", NULL},  {"--log-level", "loud"},
      {"--listen", "localhost"},  {"--listen", "host:port"},
      {"--listen", "::1:9000"},   {"--listen", "[::1:9000"},
      {"--listen", "h:70000"},    {"--listen", "off"},
      {"--database", "host"},     {"--log-min-cleanable-dirty-ratio", "half"},
  };
  for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
    assert_rejected(cases[i][0][2] == 'u' ? "neither true" : "flag --", cases[i][0], cases[i][1],
                    NULL);
  }
}

/* libpq would quote the password in an error, or take a part of it for the host or the port. */
static void a_malformed_connection_string_is_rejected(void **state) {
  (void)state;
  static const char *const cases[] = {
      "host=db password=a secret", "postgresql://u:secret%zz@db/events",
      "postgresql://u:secret/a@db/events", "postgresql://u:a@secret@db/events"};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    assert_rejected(": database: not a libpq", "--database", cases[i], NULL);
    assert_rejected(": standby_database: not a libpq", "--standby-database", cases[i], NULL);
  }
  config_free(load("", "--database", "host=/run/pg@15,@abstract,db port=5432,,5433", NULL));
}

static void durations_and_addresses_are_parsed(void **state) {
  (void)state;
  struct config *config = load("", "--stream-timeout", "1h30m5s10ms", "--listen", "[::1]:0",
                               "--http", "*:8080", "--advertise", "lb.example:19000", NULL);
  assert_int_equal(config->stream_timeout, 5405010);
  assert_string_equal(config->listen.host, "::1");
  assert_string_equal(config->listen.port, "0");
  assert_string_equal(config->http.host, "");
  assert_string_equal(config->http.port, "8080");
  assert_string_equal(config->advertise.host, "lb.example");
  assert_string_equal(config->advertise.port, "19000");
  config_free(config);
}

static void cursus_settings_set_the_host_or_port_of_an_address(void **state) {
  (void)state;
  const char *path = file("a.yaml", "broker_port: 9100\nhealth_check_port: 9180\n");
  struct config *config = load("", "--config", path, NULL);
  assert_string_equal(config->listen.host, "127.0.0.1");
  assert_string_equal(config->listen.port, "9100");
  assert_string_equal(config->http.port, "9180");
  config_free(config);
  config = load("", "--config", path, "--listen", "*:9200", NULL); /* the flag overrides the file */
  assert_string_equal(config->listen.port, "9200");
  char *text = printed(config);
  assert_null(strstr(text, "broker_port"));
  free(text);
  config_free(config);
  config = load("", "--broker-port", "9300", "--listen", "*:9200", "--http", "off", NULL);
  assert_string_equal(config->listen.port, "9300");
  assert_string_equal(config->listen.host, "");
  assert_null(config->http.port);
  config_free(config);
  config = load("", "--advertised-client-host", "lb", "--advertised-broker-port", "0", NULL);
  assert_string_equal(config->advertise.host, "lb");
  assert_null(config->advertise.port);
  config_free(config);
  config = load("", "--advertised-broker-port", "19000", NULL);
  assert_null(config->advertise.host);
  assert_string_equal(config->advertise.port, "19000");
  config_free(config);
  unlink(path);
}

static void the_heartbeat_check_stays_below_the_session_timeout(void **state) {
  (void)state;
  struct config *config = load("", "--consumer-session-timeout-ms", "3000", NULL);
  assert_int_equal(config->consumer_heartbeat_check_ms, 1500);
  config_free(config);
}

static void cleanup_policies_are_normalized(void **state) {
  (void)state;
  struct config *config = load("", "--log-cleanup-policy", " Compact , DELETE,compact", NULL);
  assert_string_equal(config->log_cleanup_policy, "delete,compact");
  config_free(config);
}

/* Security */

static void users_are_read_inline_or_from_a_separate_file(void **state) {
  (void)state;
  const char *users =
      "- {principal: alice, token: s3cret, permissions: [topic.read, Group]}\n"
      "- {principal: root, token: \" x \", permissions: ['*']}\n";
  const char *list = file("users.yaml", users);
  struct config *config = load("", "--enable-sasl", "--sasl-users", list, NULL);
  assert_int_equal(config->sasl_users.count, 2);
  struct config_user *alice = &config->sasl_users.items[0];
  assert_string_equal(alice->principal, "alice");
  assert_string_equal(alice->password, "s3cret");
  assert_int_equal(alice->rights.permissions,
                   CONFIG_PERMISSION_TOPIC_READ | CONFIG_PERMISSION_GROUP);
  assert_string_equal(config->sasl_users.items[1].password, " x ");
  assert_int_equal(config->sasl_users.items[1].rights.permissions, CONFIG_PERMISSION_ALL);
  config_free(config);
  const char *path = file("a.yaml",
                          "enable_sasl: true\n"
                          "sasl_users:\n"
                          "  - principal: bob\n"
                          "    token: t\n"
                          "    permissions: [admin]\n");
  config = load("", "--config", path, NULL);
  assert_int_equal(config->sasl_users.count, 1);
  config_free(config);
  unlink(path);
  unlink(list);
}

static void invalid_users_are_an_error_when_sasl_is_on(void **state) {
  (void)state;
  static const char *const cases[][2] = {
      {"[{principal: ' ', token: t, permissions: [admin]}]", "has a blank principal"},
      {"[{token: t, permissions: [admin]}]", "has a blank principal"},
      {"[{principal: 'role:a', token: t, permissions: [admin]}]", "begins with role:"},
      {"[{principal: a, token: ' ', permissions: [admin]}]", "has a blank password"},
      {"[{principal: a, permissions: [admin]}]", "has a blank password"},
      {"[{principal: a, token: t, permissions: [read]}]", "unknown permission \"read\""},
      {"[{principal: a, token: t, permissions: [admin, ADMIN]}]", "twice"},
      {"[{principal: a, token: t, permissions: [admin]}, "
       "{principal: a, token: u, permissions: [admin]}]",
       "user 2 (\"a\") is listed twice"},
  };
  for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
    const char *path = file("users.yaml", cases[i][0]);
    assert_rejected(cases[i][1], "--enable-sasl", "--sasl-users", path, NULL);
    config_free(load("", "--sasl-users", path, NULL)); /* not validated with SASL off */
    unlink(path);
  }
  config_free(load("", "--enable-sasl", NULL)); /* users may also be stored in PostgreSQL */
}

static void a_malformed_user_list_is_always_an_error(void **state) {
  (void)state;
  static const char *const cases[][2] = {
      {"a: b", "a list is expected"},
      {"- x", "a mapping is expected"},
      {"- {principal: a, secret: p}", "unknown user key \"secret\""},
      {"- {principal: a, password: p, token: t}", "both password and token"},
      {"- {principal: [a]}", "text expected for principal"},
      {"- {principal: a, permissions: admin}", "a list is expected for permissions"},
      {"- {permissions: [a], permissions: [b]}", "duplicate key"},
      {"- &a [*a]", "nested too deeply"},
  };
  for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
    const char *path = file("users.yaml", cases[i][0]);
    assert_rejected(cases[i][1], "--sasl-users", path, NULL);
    unlink(path);
  }
}

static void tls_needs_files_that_can_be_read(void **state) {
  (void)state;
  const char *path = file("cert.pem", "x");
  assert_rejected("use_tls needs tls_cert_path", "--use-tls", NULL);
  assert_rejected("use_tls needs tls_key_path", "--use-tls", "--tls-cert-path", path, NULL);
  assert_rejected("/nonexistent/key.pem", "--use-tls", "--tls-cert-path", path, "--tls-key-path",
                  "/nonexistent/key.pem", NULL);
  assert_rejected("use_tls needs tls_ca_path", "--use-tls", "--tls-cert-path", path,
                  "--tls-key-path", path, "--require-client-cert", NULL);
  config_free(load("", "--use-tls", "--tls-cert-path", path, "--tls-key-path", path, NULL));
  unlink(path);
}

static void secrets_are_never_shown(void **state) {
  (void)state;
  const char *users = file("users.yaml",
                           "[{principal: a, token: hush1, permissions: [admin]}, "
                           "{principal: b, password: hush4, permissions: [admin]}]");
  struct config *config =
      load("", "--sasl-users", users, "--database",
           "postgresql://u:hush2@h1,h2/db?sslpassword=hush3&target_session_attrs=read-write", NULL);
  char *text = printed(config);
  assert_null(strstr(text, "hush"));
  assert_non_null(strstr(text, "target_session_attrs=read-write"));
  assert_non_null(strstr(text, "host=h1,h2"));
  assert_string_equal(config->sasl_users.items[1].password, "hush4");
  assert_non_null(strstr(text, "\"password\":\"***\""));
  assert_non_null(strstr(text, "\"token\":\"***\""));
  free(text);
  config_free(config);
  char *masked = config_mask_database("host=h password='hu sh' user=u");
  assert_string_equal(masked, "user=u password=*** host=h");
  free(masked);
  masked = config_mask_database("password hush");
  assert_string_equal(masked, "***");
  free(masked);
  char *error = NULL;
  char *argv[] = {(char *)(uintptr_t) "pgcursusd", (char *)(uintptr_t) "--database=password hush"};
  assert_null(config_load(2, argv, &error));
  assert_null(strstr(error, "hush"));
  free(error);
  unlink(users);
}

static void static_groups_are_read(void **state) {
  (void)state;
  const char *path = file("a.yaml",
                          "static_consumer_groups:\n"
                          "  - name: g\n"
                          "    consumer_count: 3\n"
                          "    topics: [a, b]\n"
                          "    topic_partitions: {b: 4, c: 2}\n"
                          "  - {name: h, topics: [a]}\n");
  struct config *config = load("", "--config", path, NULL);
  assert_int_equal(config->static_consumer_groups.count, 2);
  struct config_group *group = &config->static_consumer_groups.items[0];
  assert_string_equal(group->name, "g");
  assert_int_equal(group->consumer_count, 3);
  assert_int_equal(group->topic_count, 3);
  assert_int_equal(group->topics[0].partitions, 0);
  assert_int_equal(group->topics[1].partitions, 4);
  assert_string_equal(group->topics[2].topic, "c");
  config_free(config);
  unlink(path);
  assert_file_rejected("static_consumer_groups: [{topics: [a]}]", "a group needs a name");
  assert_file_rejected("static_consumer_groups: [{name: g h, topics: [a]}]", "without white space");
  assert_file_rejected("static_consumer_groups: [{name: g}]", "no topics for group g");
  assert_file_rejected("static_consumer_groups: [{name: g, consumer_count: 0}]",
                       "must be a positive integer");
}

/* Output and reload */

static void check_config_output_loads_as_the_same_configuration(void **state) {
  (void)state;
  struct config *config =
      load("", "--listen", "[::1]:0", "--broker-id", "a \"b\" # c", "--http", "off",
           "--log-cleanup-policy", "compact,delete", "--advertised-client-host", "lb", NULL);
  char *first = printed(config);
  const char *path = file("copy.yaml", first);
  struct config *copy = load("", "--config", path, NULL);
  assert_string_equal(copy->broker_id, "a \"b\" # c");
  assert_string_equal(copy->listen.host, "::1");
  assert_string_equal(copy->listen.port, "0");
  assert_string_equal(copy->advertise.host, "lb");
  assert_null(copy->advertise.port);
  assert_null(copy->http.host);
  assert_string_equal(copy->log_cleanup_policy, "delete,compact");
  free(first);
  config_free(copy);
  config_free(config);
  unlink(path);
}

static void help_names_every_setting(void **state) {
  (void)state;
  char *text;
  size_t size;
  FILE *out = open_memstream(&text, &size);
  config_print_help(out);
  fclose(out);
  assert_non_null(strstr(text, "--min-insync-replicas N"));
  assert_non_null(strstr(text, "[127.0.0.1:9000]"));
  assert_non_null(strstr(text, "PGCURSUS_MIN_INSYNC_REPLICAS"));
  free(text);
}

static void a_reload_applies_reloadable_settings_and_warns_about_others(void **state) {
  (void)state;
  const char *path = file("a.yaml", "log_level: info\nmax_topics: 5\n");
  struct config *config = load("", "--config", path, NULL);
  file("a.yaml",
       "log_level: debug\nmax_topics: 6\nlisten: '*:1'\n"
       "sasl_users: [{principal: a, token: t, permissions: [admin]}]\n");
  char *error = NULL;
  struct config *changed = config_reload(config, &error);
  assert_non_null(changed);
  assert_int_equal(changed->log_level, REPORT_DEBUG);
  assert_int_equal(changed->sasl_users.count, 1);
  assert_int_equal(changed->max_topics, 5);
  assert_string_equal(changed->listen.port, "9000");
  assert_warned(changed, "changing max_topics requires a restart");
  assert_warned(changed, "changing listen requires a restart");
  config_free(config);

  file("a.yaml", "log_level: loud\n");
  assert_null(config_reload(changed, &error));
  assert_non_null(strstr(error, "loud"));
  free(error);
  config_free(changed);
  unlink(path);
}

static void retaining_a_configuration_keeps_its_successors_alive(void **state) {
  (void)state;
  struct config *first = load("", NULL), *second = load("", NULL), *third = load("", NULL);
  struct config *held = config_retain(first);
  config_replace(first, second);
  const char *policy = second->log_cleanup_policy;
  config_replace(second, third);
  assert_string_equal(held->log_cleanup_policy, "delete");
  assert_string_equal(policy, "delete");
  config_free(held);
  assert_string_equal(third->log_cleanup_policy, "delete");
  config_free(third);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(defaults_are_those_of_the_specification),
      cmocka_unit_test(flags_override_the_environment_which_overrides_the_file),
      cmocka_unit_test(the_file_may_be_named_by_the_environment_and_be_json),
      cmocka_unit_test(a_named_file_must_exist_and_be_yaml),
      cmocka_unit_test(a_name_without_a_value_in_the_file_changes_nothing),
      cmocka_unit_test(subcommands_help_and_version_are_parsed),
      cmocka_unit_test(a_boolean_flag_needs_no_value),
      cmocka_unit_test(an_unknown_setting_is_an_error_with_a_suggestion),
      cmocka_unit_test(inapplicable_cursus_settings_are_ignored_with_a_warning),
      cmocka_unit_test(unrelated_environment_variables_are_ignored),
      cmocka_unit_test(every_value_of_every_setting_takes_effect_or_is_an_error),
      cmocka_unit_test(retention_may_be_unlimited_but_not_zero),
      cmocka_unit_test(an_input_that_would_be_ignored_is_an_error),
      cmocka_unit_test(an_unparsable_value_is_an_error),
      cmocka_unit_test(a_malformed_connection_string_is_rejected),
      cmocka_unit_test(durations_and_addresses_are_parsed),
      cmocka_unit_test(cursus_settings_set_the_host_or_port_of_an_address),
      cmocka_unit_test(the_heartbeat_check_stays_below_the_session_timeout),
      cmocka_unit_test(cleanup_policies_are_normalized),
      cmocka_unit_test(users_are_read_inline_or_from_a_separate_file),
      cmocka_unit_test(invalid_users_are_an_error_when_sasl_is_on),
      cmocka_unit_test(a_malformed_user_list_is_always_an_error),
      cmocka_unit_test(tls_needs_files_that_can_be_read),
      cmocka_unit_test(secrets_are_never_shown),
      cmocka_unit_test(static_groups_are_read),
      cmocka_unit_test(check_config_output_loads_as_the_same_configuration),
      cmocka_unit_test(help_names_every_setting),
      cmocka_unit_test(a_reload_applies_reloadable_settings_and_warns_about_others),
      cmocka_unit_test(retaining_a_configuration_keeps_its_successors_alive),
  };
  return cmocka_run_group_tests(tests, make_directory, remove_directory);
}
