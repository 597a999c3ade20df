/* See target.h. */
#include "target.h"

#include <assert.h>
#include <string.h>

#include "settings.h"

#define OUTPUT_OPTIONS "json quiet verbose"
#define BROKER_OPTIONS                                                                          \
  "broker compression user password password-file tls tls-ca tls-cert tls-key tls-server-name " \
  "tls-insecure"

static const struct {
  const char *options; /* the global options that apply, besides OUTPUT_OPTIONS */
  const char *reason;  /* why the others do not */
} targets[] = {
    [TARGET_BROKER] = {"context retry-ms timeout-ms " BROKER_OPTIONS,
                       "connects to a broker. Select the broker with -b HOST:PORT or --context"},
    [TARGET_DATABASE] =
        {"context database",
         "connects to a database. To use a broker instead, give -b HOST:PORT without --database"},
    [TARGET_IMPORT] =
        {"context database retry-ms timeout-ms",
         "connects to a database. Select the database with --database DSN or --context"},
    [TARGET_IMPORT_WITH_REGISTRY] =
        {"context database retry-ms timeout-ms user password password-file tls-ca",
         "connects to --database and --target-registry"},
    [TARGET_NEW_CONTEXT] = {"database " BROKER_OPTIONS, "cannot save it in a context"},
    [TARGET_NONE] = {"", "opens no connection"},
};

struct option_spec target_database_option(struct cli *cli) {
  return (struct option_spec){.name = "database",
                              .argument = "DSN",
                              .kind = OPTION_TEXT,
                              .target = &cli->database,
                              .help =
                                  "libpq connection string or URI of the brokers' database. Keep "
                                  "the password in ~/.pgpass."};
}

static bool has_word(const char *words, const char *wanted) {
  struct slice rest = slice_text(words), word;
  while (text_take_item(&rest, ' ', &word)) {
    if (slice_equals_text(word, wanted)) return true;
  }
  return false;
}

static bool is_set(const struct option_spec *option) {
  if (option->kind == OPTION_FLAG) return *(const bool *)option->target;
  if (option->kind == OPTION_INTEGER) return *(const int64_t *)option->target >= 0;
  assert(option->kind == OPTION_TEXT);
  return *(const char *const *)option->target != NULL;
}

static int check_values(const struct cli *cli) {
  /* An empty value usually comes from an unset shell variable, and would select a default. */
  if (cli->broker && !*cli->broker) return cli_error("--broker must not be empty");
  if (cli->database && !*cli->database) return cli_error("--database must not be empty");
  if (cli->password && cli->password_file) {
    return cli_error("--password cannot be combined with --password-file");
  }
  return EXIT_DONE;
}

static int check_options_apply(const struct cli *cli, const char *command, const bool is_given[]) {
  int status = EXIT_DONE;
  for (size_t i = 0; i < CLI_COMMON_OPTIONS; i++) {
    const char *name = cli->common[i].name;
    if (!is_given[i] || has_word(OUTPUT_OPTIONS, name)) continue;
    if (has_word(targets[cli->target].options, name)) continue;
    status = cli_error("%s: --%s does not apply, because the command %s", command, name,
                       targets[cli->target].reason);
  }
  return status;
}

/* Decides between the targets of a command that has two. */
static enum command_target resolve(const struct cli *cli, const struct option_usage *usage,
                                   bool is_database_given) {
  if (usage->target == TARGET_BROKER_OR_DATABASE) {
    bool uses_database = is_database_given || (cli->database && !cli->user);
    return uses_database ? TARGET_DATABASE : TARGET_BROKER;
  }
  if (usage->target == TARGET_IMPORT &&
      is_set(options_find(usage, "registry", strlen("registry"), 0))) {
    return TARGET_IMPORT_WITH_REGISTRY;
  }
  return usage->target;
}

int target_choose(struct cli *cli, const struct option_usage *usage) {
  /* Until settings_complete() runs, `cli` has only the values from the command line. */
  bool is_given[CLI_COMMON_OPTIONS];
  for (size_t i = 0; i < CLI_COMMON_OPTIONS; i++) is_given[i] = is_set(&cli->common[i]);
  bool is_database_given = cli->database != NULL;
  bool is_password_given = cli->password || cli->password_file;
  bool connects = usage->target != TARGET_NONE && usage->target != TARGET_NEW_CONTEXT;

  int status = check_values(cli);
  if (status == EXIT_DONE && connects) status = settings_complete(cli);
  if (status != EXIT_DONE) return status;

  cli->target = resolve(cli, usage, is_database_given);
  status = check_options_apply(cli, usage->command, is_given);
  if (status != EXIT_DONE || !connects) return status;

  if (is_password_given && !cli->user)
    return cli_error("--password and --password-file need --user");
  return EXIT_DONE;
}
