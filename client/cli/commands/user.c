/* `user` commands: manage the users stored in the database.
 *
 * Passwords are hashed on the client, so they never reach the server or its log. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/credential.h"
#include "cli.h"
#include "database.h"
#include "table.h"

enum { GENERATED_LENGTH = 43, MAX_PASSWORD_LENGTH = 4096, SHORT_PASSWORD = 20 };

/* ---- password input -------------------------------------------------------------------------- */

static bool read_line(FILE *file, char *line, size_t size) {
  if (!fgets(line, (int)size, file)) return false;
  line[strcspn(line, "\r\n")] = '\0';
  return true;
}

static int read_password_file(const char *path, char *password, size_t size) {
  FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "r");
  if (!file) return cli_error("cannot read a password from %s: %s", path, strerror(errno));
  bool read = read_line(file, password, size);
  if (file != stdin) fclose(file);
  return read && *password ? EXIT_DONE : cli_error("no password found in %s", path);
}

/* Prompts on the terminal with echo disabled. */
static bool prompt_hidden(FILE *terminal, const char *prompt, char *response, size_t size) {
  struct termios shown, hidden;
  bool is_terminal = tcgetattr(fileno(terminal), &shown) == 0;
  hidden = shown;
  hidden.c_lflag &= ~(tcflag_t)ECHO;
  if (is_terminal) (void)tcsetattr(fileno(terminal), TCSAFLUSH, &hidden);
  fputs(prompt, terminal);
  fflush(terminal);
  bool read = read_line(terminal, response, size);
  if (is_terminal) (void)tcsetattr(fileno(terminal), TCSAFLUSH, &shown);
  fputc('\n', terminal);
  return read;
}

static int prompt_password(char *password, size_t size) {
  char again[MAX_PASSWORD_LENGTH + 2];
  FILE *terminal = fopen("/dev/tty", "r+");
  if (!terminal) return cli_error("cannot prompt for a password without a terminal");
  bool read = prompt_hidden(terminal, "Password: ", password, size) &&
              prompt_hidden(terminal, "Confirm password: ", again, sizeof again);
  fclose(terminal);
  bool same = read && strcmp(password, again) == 0;
  explicit_bzero(again, sizeof again);
  if (!read || !*password) return cli_error("no password was given");
  return same ? EXIT_DONE : cli_error("the passwords do not match");
}

/* Generates 258 random bits in base64url. */
static void generate_password(char password[GENERATED_LENGTH + 1]) {
  static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  uint8_t bytes[GENERATED_LENGTH];
  random_bytes(bytes, sizeof bytes);
  for (int i = 0; i < GENERATED_LENGTH; i++) password[i] = letters[bytes[i] & 63];
  password[GENERATED_LENGTH] = '\0';
  explicit_bzero(bytes, sizeof bytes);
}

/* ---- user add -------------------------------------------------------------------------------- */

struct user_add {
  const char *permissions, *password_file;
  bool ask, keep_password, replace;
};

static int choose_password(const struct cli *cli, const struct user_add *add, bool *is_generated,
                           char *password, size_t size) {
  int status = EXIT_DONE;
  *is_generated = !add->password_file && !add->ask;
  if (*is_generated) {
    generate_password(password);
    return status;
  }
  status = add->password_file ? read_password_file(add->password_file, password, size)
                              : prompt_password(password, size);
  if (status != EXIT_DONE) return status;
  if (strlen(password) > MAX_PASSWORD_LENGTH) {
    return cli_error("password must not exceed %d bytes", MAX_PASSWORD_LENGTH);
  }
  if (strlen(password) < SHORT_PASSWORD && !cli->quiet) {
    fprintf(stderr,
            "pgcursus: a password of %zu characters may be guessed; omit --password-file and --ask "
            "to generate a random one\n",
            strlen(password));
  }
  return status;
}

/* Converts "a,b" to an array literal. set_user() validates the names. */
static struct buffer array_literal(const char *names) {
  struct buffer literal = {0};
  buffer_append_text(&literal, "{");
  for (const char *name = names; *name;) {
    size_t length = strcspn(name, ",");
    buffer_append_text(&literal, name == names ? "\"" : ",\"");
    for (size_t i = 0; i < length; i++) {
      if (!strchr("\"\\ \t", name[i])) buffer_append(&literal, name + i, 1);
    }
    buffer_append_text(&literal, "\"");
    name += length + (name[length] == ',');
  }
  buffer_append(&literal, "}", 2);
  return literal;
}

/* A NULL `password` keeps the current one. */
static PGresult *store_user(PGconn *database, const char *principal, const struct user_add *add,
                            const char *password) {
  struct buffer credentials[PASSWORD_ALGORITHMS] = {0}, permissions = {0};
  struct credential credential = {.salt = credential_random_salt(PASSWORD_HASH_ITERATIONS)};
  for (int algorithm = 0; password && algorithm < PASSWORD_ALGORITHMS; algorithm++) {
    credential.algorithm = (enum password_algorithm)algorithm;
    credential_derive(&credential, slice_text(password));
    credential_format(&credential, &credentials[algorithm]);
    buffer_append_u8(&credentials[algorithm], '\0');
  }
  if (add->permissions) permissions = array_literal(add->permissions);
  const char *values[] = {principal, (const char *)permissions.data,
                          (const char *)credentials[PASSWORD_SHA256].data,
                          (const char *)credentials[PASSWORD_SHA512].data,
                          add->replace || add->keep_password ? "t" : "f"};
  PGresult *result = database_change(
      database, "SELECT pgcursus.set_user($1::text, $2::text[], $3::text, $4::text, $5::boolean)",
      5, values, NULL, NULL);
  buffer_release(&credentials[PASSWORD_SHA256]);
  buffer_release(&credentials[PASSWORD_SHA512]);
  buffer_release(&permissions);
  return result;
}

/* Only the password goes to stdout, so that it can be redirected to a file. */
static int print_user(const struct cli *cli, const char *principal, const char *password) {
  static const struct table_column columns[] = {{"PRINCIPAL", TABLE_TEXT},
                                                {"PASSWORD", TABLE_TEXT}};
  if (cli->json) {
    struct table table = TABLE(columns);
    table_add(&table, principal);
    table_add(&table, password);
    return table_print(&table, cli);
  }
  if (password) puts(password);
  return cli_finish_output();
}

static int add_user(struct cli *cli, const struct user_add *add, const char *principal) {
  char password[MAX_PASSWORD_LENGTH + 2];
  bool is_generated = false;
  int status = EXIT_DONE;
  if (!add->keep_password)
    status = choose_password(cli, add, &is_generated, password, sizeof password);
  PGconn *database = status == EXIT_DONE ? database_connect(cli, &status) : NULL;
  if (!database) return status;
  PGresult *result = store_user(database, principal, add, add->keep_password ? NULL : password);
  if (PQresultStatus(result) != PGRES_TUPLES_OK) {
    status = database_report(database, result);
  } else {
    if (!cli->quiet) {
      bool is_new = strcmp(PQgetvalue(result, 0, 0), "t") == 0;
      fprintf(stderr, "user %s %s%s\n", principal, is_new ? "added" : "changed",
              is_generated ? "; the password is shown only once" : "");
    }
    status = print_user(cli, principal, is_generated ? password : NULL);
  }
  explicit_bzero(password, sizeof password);
  PQclear(result);
  PQfinish(database);
  return status;
}

int cmd_user_add(struct cli *cli, int argc, char **argv) {
  struct user_add add = {0};
  const struct option_spec options[] = {
      {0, "permissions", "LIST", OPTION_TEXT, &add.permissions, 0, 0,
       "Comma-separated permissions: admin, topic.read, topic.write, group, transaction or *. "
       "A user with none may do only what ACLs allow. Default: none, or the current ones with "
       "--replace."},
      {0, "password-file", "FILE", OPTION_TEXT, &add.password_file, 0, 0,
       "Read the new user's password from the first line of FILE; - is standard input."},
      {0, "replace", NULL, OPTION_FLAG, &add.replace, 0, 0,
       "Replace the password of an existing user, and its permissions if they are given."},
      {0, "keep-password", NULL, OPTION_FLAG, &add.keep_password, 0, 0,
       "Change the permissions only."},
      {0, "ask", NULL, OPTION_FLAG, &add.ask, 0, 0, "Prompt for the password on the terminal."},
  };
  struct option_usage usage = {
      .command = "user add",
      .synopsis = "PRINCIPAL [options]",
      .description =
          "Creates a user in the database, effective immediately on all brokers. The password is "
          "read from --password-file (- is standard input), prompted for with --ask, or generated "
          "and printed on stdout. Only SCRAM credentials are stored, which do not suffice to log "
          "in.",
      .examples =
          "  pgcursus user add billing --permissions topic.read,group > billing.password\n"
          "  pgcursus --user billing --password-file billing.password consume orders\n",
      .options = options,
      .option_count = sizeof options / sizeof options[0],
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  if (add.keep_password && !add.permissions) {
    return cli_error("user add: --keep-password requires --permissions");
  }
  return add_user(cli, &add, argv[0]);
}

/* ---- user remove, user list ------------------------------------------------------------------ */

int cmd_user_remove(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "user remove",
      .synopsis = "PRINCIPAL [options]",
      .description =
          "Deletes a user from the database. The next request on each of its open connections is "
          "rejected.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  PGconn *database = database_connect(cli, &status);
  if (!database) return status;
  const char *values[] = {argv[0]};
  PGresult *result =
      database_change(database, "SELECT pgcursus.remove_user($1::text)", 1, values, NULL, NULL);
  if (PQresultStatus(result) != PGRES_TUPLES_OK) {
    status = database_report(database, result);
  } else if (strcmp(PQgetvalue(result, 0, 0), "t") != 0) {
    (void)cli_error("user %s does not exist in the database", argv[0]);
    status = EXIT_REJECTED;
  } else {
    status = EXIT_DONE;
  }
  PQclear(result);
  PQfinish(database);
  return status;
}

int cmd_user_list(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {
      {"PRINCIPAL", TABLE_TEXT}, {"PERMISSIONS", TABLE_LIST}, {"CHANGED AT", TABLE_TEXT}};
  struct option_usage usage = {
      .command = "user list",
      .synopsis = "",
      .description =
          "Lists the users stored in the database (--database). Users defined in the broker "
          "configuration are not included.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  PGconn *database = database_connect(cli, &status);
  if (!database) return status;
  PGresult *result =
      PQexec(database,
             "SELECT principal, array_to_string(permissions, ','), "
             "to_char(changed_at AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"') "
             "FROM pgcursus.list_users()");
  if (PQresultStatus(result) != PGRES_TUPLES_OK) {
    status = database_report(database, result);
  } else {
    struct table table = TABLE(columns);
    for (int i = 0; i < PQntuples(result) * 3; i++) {
      table_add(&table, PQgetvalue(result, i / 3, i % 3));
    }
    status = table_print(&table, cli);
  }
  PQclear(result);
  PQfinish(database);
  return status;
}
