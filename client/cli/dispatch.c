/* Parses the global options and runs a command. Shared by `pgcursus` and `pgcursus-bench`. */
#include <string.h>

#include "base/secret.h"
#include "base/text_nearest.h"
#include "cli.h"
#include "terminal.h"

static void set_up(struct cli *cli) {
  *cli = (struct cli){.timeout_ms = -1, .retry_ms = -1};
  const struct option_spec common[CLI_COMMON_OPTIONS] = {
      {'b', "broker", "HOST:PORT", OPTION_TEXT, &cli->broker, 0, 0,
       "Broker address, or several with commas, which are tried in turn. Default: "
       "$PGCURSUS_BROKER, or 127.0.0.1:9000."},
      {0, "context", "CONTEXT", OPTION_TEXT, &cli->context, 0, 0,
       "Use a saved context (see pgcursus context --help). Default: $PGCURSUS_CONTEXT, or the "
       "current context."},
      {'j', "json", NULL, OPTION_FLAG, &cli->json, 0, 0,
       "Print one line of JSON per table row or record."},
      {'q', "quiet", NULL, OPTION_FLAG, &cli->quiet, 0, 0,
       "Suppress progress and notices. Errors are still printed."},
      {'v', "verbose", NULL, OPTION_FLAG, &cli_is_verbose, 0, 0,
       "Also print broker errors in their raw form."},
      {0, "retry-ms", "N", OPTION_INTEGER, &cli->retry_ms, 0, 86400000,
       "Retry for N ms while the broker or its database is unavailable. Default: 60000 for "
       "long-running commands once they have connected; other commands do not retry."},
      {0, "timeout-ms", "N", OPTION_INTEGER, &cli->timeout_ms, 1, 86400000,
       "Timeout for connecting and for each response. Default: 40000, which exceeds the broker's "
       "own request timeout."},
      {0, "compression", "C", OPTION_TEXT, &cli->compression, 0, 0,
       "Connection compression: none, gzip, snappy or lz4, or a comma-separated list in order of "
       "preference. Default: none."},
      {0, "user", "PRINCIPAL", OPTION_TEXT, &cli->user, 0, 0,
       "Authenticate as PRINCIPAL. Default: $PGCURSUS_USER, or no authentication."},
      {0, "password-file", "FILE", OPTION_TEXT, &cli->password_file, 0, 0,
       "Read the password from the first line of FILE. Default: $PGCURSUS_PASSWORD_FILE."},
      {0, "password", "PASSWORD", OPTION_TEXT, &cli->password, 0, 0,
       "The password. It is recorded in the shell history, so prefer --password-file or "
       "$PGCURSUS_PASSWORD."},
      {0, "tls", NULL, OPTION_FLAG, &cli->use_tls, 0, 0,
       "Use TLS and verify the broker's certificate and host name. Implied by the other --tls "
       "options. Default: $PGCURSUS_TLS. Each of those options also has a variable: "
       "$PGCURSUS_TLS_CA, ..."},
      {0, "tls-ca", "FILE", OPTION_TEXT, &cli->tls.ca_file, 0, 0,
       "CA certificate for verifying the broker (PEM). Default: the system trust store."},
      {0, "tls-cert", "FILE", OPTION_TEXT, &cli->tls.cert_file, 0, 0,
       "Client certificate for mutual TLS (PEM)."},
      {0, "tls-key", "FILE", OPTION_TEXT, &cli->tls.key_file, 0, 0,
       "Private key of the client certificate (PEM)."},
      {0, "tls-server-name", "NAME", OPTION_TEXT, &cli->tls.server_name, 0, 0,
       "Host name or address to verify the broker's certificate against. Default: the broker's "
       "HOST."},
      {0, "tls-insecure", NULL, OPTION_FLAG, &cli->tls.insecure, 0, 0,
       "Skip certificate verification. For testing only: this allows man-in-the-middle attacks."},
      /* An option of a few commands, which may also precede the command's name. */
      {0, "database", "DSN", OPTION_TEXT, &cli->database, 0, 0, NULL},
  };
  memcpy(cli->common, common, sizeof common);
}

static void print_commands(FILE *to, const char *family) {
  for (const struct cli_command *each = cli_commands; each->name; each++) {
    if (family && (!each->family || strcmp(each->family, family) != 0)) continue;
    char name[32];
    snprintf(name, sizeof name, "%s%s%s", each->family ? each->family : "", each->family ? " " : "",
             each->name);
    fprintf(to, "  %-21s %s\n", name, each->summary);
  }
}

static struct option_usage main_usage(const struct cli *cli) {
  return (struct option_usage){
      .command = "",
      .synopsis = "COMMAND [options] ...",
      .description = cli_program.description,
      .common = cli->common,
      .common_count = CLI_COMMON_OPTIONS,
      .stop_at_word = true,
  };
}

static int finish_main_help(const struct option_usage *usage) {
  puts("\nCommands:");
  print_commands(stdout, NULL);
  options_show_common(usage);
  return cli_finish_output();
}

static int show_main_help(const struct cli *cli) {
  struct option_usage usage = main_usage(cli);
  options_show_help(&usage);
  return finish_main_help(&usage);
}

const struct cli_command *cli_find_command(int count, char **words, int *used) {
  for (const struct cli_command *each = cli_commands; each->name; each++) {
    if (!each->family && strcmp(each->name, words[0]) == 0) {
      *used = 1;
      return each;
    }
    if (each->family && count > 1 && strcmp(each->family, words[0]) == 0 &&
        strcmp(each->name, words[1]) == 0) {
      *used = 2;
      return each;
    }
  }
  return NULL;
}

static bool is_family(const char *word) {
  for (const struct cli_command *each = cli_commands; each->name; each++) {
    if (each->family && strcmp(each->family, word) == 0) return true;
  }
  return false;
}

/* Returns the command without a family that has this name, or the one for a synonym, or NULL. */
static const char *command_for(const char *word) {
  for (const struct cli_command *each = cli_commands; each->name; each++) {
    if (!each->family && strcmp(each->name, word) == 0) return each->name;
  }
  for (const struct cli_synonym *each = cli_program.synonyms; each && each->word; each++) {
    if (strcmp(each->word, word) == 0) return each->command;
  }
  return NULL;
}

static struct text_nearest guess_command(const char *word) {
  struct text_nearest nearest = text_nearest_to(word);
  for (const struct cli_command *each = cli_commands; each->name; each++) {
    text_offer(&nearest, slice_text(each->family ? each->family : each->name));
  }
  if (command_for(word)) nearest.found = slice_text(command_for(word));
  return nearest;
}

/* Returns the command that the unknown subcommand `word` of `family` stands for, or NULL. */
static const char *subcommand_for(const char *family, const char *word) {
  const char *command = command_for(word);
  if (!command) return NULL;
  size_t length = strlen(family);
  bool is_in_family = strncmp(command, family, length) == 0 && command[length] == ' ';
  /* rpk has "topic produce" and "topic consume". */
  bool is_rpk_form = strcmp(family, "topic") == 0 &&
                     (strcmp(command, "produce") == 0 || strcmp(command, "consume") == 0);
  return is_in_family || is_rpk_form ? command : NULL;
}

/* Lists the subcommands if the first word is a family. Otherwise suggests a command. */
static int reject_command(char **words, int count, bool wants_help) {
  const char *meant = count > 1 ? subcommand_for(words[0], words[1]) : NULL;
  if (meant) {
    return cli_error("unknown command %s %s. Did you mean %s %s?", words[0], words[1],
                     options_program, meant);
  }
  if (is_family(words[0])) {
    wants_help = wants_help || (count > 1 && strcmp(words[1], "--help") == 0);
    FILE *to = wants_help ? stdout : stderr;
    fprintf(to, "%s %s has these subcommands:\n", options_program, words[0]);
    print_commands(to, words[0]);
    return wants_help ? cli_finish_output() : EXIT_UNUSABLE;
  }
  struct text_nearest nearest = guess_command(words[0]);
  char guess[CLI_GUESS];
  return cli_error("unknown command %s (see: %s --help)%s", words[0], options_program,
                   cli_guess(&nearest, guess));
}

static int dispatch(struct cli *cli, int count, char **words) {
  int used;
  bool wants_help = strcmp(words[0], "help") == 0;
  if (wants_help && count == 1) return show_main_help(cli);
  words += wants_help;
  count -= wants_help;
  const struct cli_command *command = cli_find_command(count, words, &used);
  if (!command) return reject_command(words, count, wants_help);
  if (!wants_help) return command->run(cli, count - used + 1, words + used - 1);
  char help[] = "--help";
  char *arguments[] = {words[0], help, NULL};
  return command->run(cli, 2, arguments);
}

/* A password has many spellings in a connection string, and libcurl needs no scheme in a URL. */
static bool is_secret_option(const char *name) {
  static const char *const names[] = {"password", "database", "registry", "target-registry"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
    if (strcmp(name, names[i]) == 0) return true;
  }
  return false;
}

int cli_main(int argc, char **argv) {
  static struct cli cli;
  argv = secret_hide_arguments(argc, argv, is_secret_option);
  terminal_protect();
  options_program = cli_program.name;
  set_up(&cli);
  cli_catch_signals();
  if (argc == 2 && strcmp(argv[1], "--version") == 0) {
    printf("%s %s\n", options_program, cli_program.version);
    return cli_finish_output();
  }
  struct option_usage usage = main_usage(&cli);
  usage.given = &cli.given;
  int count = 0;
  switch (options_parse(&usage, argc, argv, &count)) {
    case OPTIONS_HELP_SHOWN:
      return finish_main_help(&usage);
    case OPTIONS_WRONG:
      return EXIT_UNUSABLE;
    case OPTIONS_PARSED:
      break;
  }
  int status = count > 0 ? dispatch(&cli, count, argv) : show_main_help(&cli);
  pgcursus_session_close(cli.session);
  return status;
}
