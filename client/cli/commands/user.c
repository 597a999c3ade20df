/* `user` commands: manage users through the broker or, for the first one, in the database.
 *
 * Passwords are hashed on the client, so they never reach the server or its log. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#include "api_client.h"
#include "base/buffer.h"
#include "base/credential.h"
#include "base/json_scan.h"
#include "cli.h"
#include "database.h"
#include "rights.h"
#include "target.h"

enum { GENERATED_LENGTH = 43, MAX_PASSWORD_LENGTH = 4096, SHORT_PASSWORD = 20 };

/* ---- password input -------------------------------------------------------------------------- */

static bool read_line(FILE *file, char *line, size_t size) {
  if (!fgets(line, (int)size, file)) return false;
  line[strcspn(line, "\r\n")] = '\0';
  return true;
}

static int read_password_file(const char *path, char *password, size_t size) {
  char *line = cli_read_password(path);
  if (!line) return EXIT_UNUSABLE;
  snprintf(password, size, "%s", line); /* a truncated one is still too long */
  explicit_bzero(line, strlen(line));
  free(line);
  return *password ? EXIT_DONE : cli_error("no password found in %s", path);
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

/* ---- password output ------------------------------------------------------------------------- */

/* Creates the file, which must not exist, and removes it again after a failure. */
static int save_password(const char *path, const char *password) {
  int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return cli_error("cannot create %s: %s", path, strerror(errno));
  bool is_written = dprintf(fd, "%s\n", password) > 0 && fsync(fd) == 0;
  if (close(fd) == 0 && is_written) return EXIT_DONE;
  int status = cli_error("cannot write %s: %s", path, strerror(errno));
  unlink(path);
  return status;
}

/* The shell creates the file of a redirection with the umask, which usually lets all users read
 * it. */
static int make_output_private(void) {
  struct stat output;
  bool is_exposed = fstat(STDOUT_FILENO, &output) == 0 && S_ISREG(output.st_mode) &&
                    (output.st_mode & (S_IRWXG | S_IRWXO));
  if (!is_exposed || fchmod(STDOUT_FILENO, 0600) == 0) return EXIT_DONE;
  return cli_error("cannot make standard output private: %s. Use --save-password FILE",
                   strerror(errno));
}

/* ---- previews -------------------------------------------------------------------------------- */

/* Requests a preview as api_request() does. Only a dry run reports an error response, since the
 * change gets the same one; `*preview` is then NULL. */
static int request_preview(struct cli *cli, const char *route, struct json_object *parameters,
                           bool is_dry_run, struct json_object **preview) {
  *preview = NULL;
  if (cli->target == TARGET_DATABASE) {
    json_object_put(parameters);
    return is_dry_run ? cli_error("--dry-run needs a broker, so omit --database") : EXIT_DONE;
  }
  int http_status;
  int status = api_try(cli, route, parameters, preview, &http_status);
  if (status != EXIT_DONE || http_status < 400) return status;
  if (is_dry_run) status = api_report(cli, *preview, http_status);
  json_object_put(*preview);
  *preview = NULL;
  return status;
}

/* Reports and releases the preview of a change that has ended with `status`, and returns that. */
static int report_preview(const struct cli *cli, struct json_object *preview, bool is_dry_run,
                          int status) {
  if (status == EXIT_DONE) rights_report(cli, preview, is_dry_run);
  json_object_put(preview);
  return status;
}

/* ---- user add -------------------------------------------------------------------------------- */

struct user_add {
  const char *permissions, *kind, *password_file, *save_password;
  bool ask, keep_password, replace, is_dry_run;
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

/* The arguments of set_user(). A NULL credential, `permissions` or `kind` keeps the current value.
 */
struct user_record {
  const char *principal, *permissions, *kind, *credentials[PASSWORD_ALGORITHMS];
  bool replaces;
};

static int store_in_database(struct cli *cli, const struct user_record *user, bool *is_new) {
  int status;
  PGconn *database = database_connect(cli, &status);
  if (!database) return status;
  const char *values[] = {user->principal,
                          user->permissions,
                          user->credentials[PASSWORD_SHA256],
                          user->credentials[PASSWORD_SHA512],
                          user->replaces ? "t" : "f",
                          user->kind};
  PGresult *result = database_change(
      database,
      "SELECT pgcursus.set_user($1::text, string_to_array(replace($2::text, ' ', ''), ','),"
      " $3::text, $4::text, $5::boolean, $6::text)",
      6, values, NULL, NULL);
  if (PQresultStatus(result) == PGRES_TUPLES_OK) {
    *is_new = strcmp(PQgetvalue(result, 0, 0), "t") == 0;
  } else {
    status = database_report(database, result);
  }
  PQclear(result);
  PQfinish(database);
  return status;
}

static int store_through_broker(struct cli *cli, const struct user_record *user, bool *is_new) {
  struct json_object *response;
  int status =
      api_request(cli, "PUT /users/{principal}",
                  API_FIELDS({"principal", user->principal}, {"permissions", user->permissions},
                             {"scram_sha256", user->credentials[PASSWORD_SHA256]},
                             {"scram_sha512", user->credentials[PASSWORD_SHA512]},
                             {"replace", user->replaces ? "true" : "false"}, {"kind", user->kind}),
                  &response);
  *is_new = api_flag(response, "is_new");
  json_object_put(response);
  return status;
}

/* A NULL `password` keeps the current one. */
static int store_user(struct cli *cli, const char *principal, const struct user_add *add,
                      const char *password, bool *is_new) {
  struct user_record user = {.principal = principal,
                             .permissions = add->permissions,
                             .kind = add->kind,
                             .replaces = add->replace || add->keep_password};
  struct buffer texts[PASSWORD_ALGORITHMS] = {0};
  struct credential credential = {.salt = credential_random_salt(PASSWORD_HASH_ITERATIONS)};
  for (int algorithm = 0; password && algorithm < PASSWORD_ALGORITHMS; algorithm++) {
    credential.algorithm = (enum password_algorithm)algorithm;
    credential_derive(&credential, slice_text(password));
    credential_format(&credential, &texts[algorithm]);
    buffer_append_u8(&texts[algorithm], '\0');
    user.credentials[algorithm] = (const char *)texts[algorithm].data;
  }
  int status = cli->target == TARGET_DATABASE ? store_in_database(cli, &user, is_new)
                                              : store_through_broker(cli, &user, is_new);
  for (int i = 0; i < PASSWORD_ALGORITHMS; i++) buffer_release(&texts[i]);
  return status;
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
  bool is_generated = false, is_new = false;
  int status = EXIT_DONE;
  if (!add->keep_password)
    status = choose_password(cli, add, &is_generated, password, sizeof password);
  /* This comes first, so that no user gets a password that cannot be kept. */
  bool is_printed = is_generated && !add->save_password;
  if (is_generated) {
    status = is_printed ? make_output_private() : save_password(add->save_password, password);
  }
  if (status == EXIT_DONE) {
    status = store_user(cli, principal, add, add->keep_password ? NULL : password, &is_new);
    if (status != EXIT_DONE && add->save_password) unlink(add->save_password);
  }
  if (status == EXIT_DONE) {
    if (!cli->quiet) {
      fprintf(stderr, "user %s %s%s\n", principal, is_new ? "added" : "changed",
              is_printed ? "; the password is shown only once" : "");
    }
    status = print_user(cli, principal, is_printed ? password : NULL);
  }
  explicit_bzero(password, sizeof password);
  return status;
}

static bool lacks_login(const struct pgcursus_session *session) {
  const struct pgcursus_error *error = session ? pgcursus_session_error(session) : NULL;
  return error && slice_equals_text(slice_of(error->code.data, error->code.length),
                                    "authentication_required");
}

int cmd_user_add(struct cli *cli, int argc, char **argv) {
  struct user_add add = {0};
  const struct option_spec options[] = {
      {0, "permissions", "LIST", OPTION_TEXT, &add.permissions, 0, 0,
       "Comma-separated permissions: admin, topic.read, topic.write, group, transaction or *. "
       "Default: none, or the current ones with --replace."},
      {0, "kind", "KIND", OPTION_TEXT, &add.kind, 0, 0,
       "acl: the user may do whatever ACL entries allow. permissions: entries count only within "
       "its permissions. Default: the current kind, or acl for a new user without permissions."},
      {0, "dry-run", NULL, OPTION_FLAG, &add.is_dry_run, 0, 0,
       "Only print what the user would gain and lose."},
      {0, "save-password", "FILE", OPTION_TEXT, &add.save_password, 0, 0,
       "Write the generated password to FILE, which must not exist and which only you can read."},
      {0, "password-file", "FILE", OPTION_TEXT, &add.password_file, 0, 0,
       "Read the new user's password from the first line of FILE; - is standard input."},
      {0, "replace", NULL, OPTION_FLAG, &add.replace, 0, 0,
       "Replace the password of an existing user, and its permissions if they are given."},
      {0, "keep-password", NULL, OPTION_FLAG, &add.keep_password, 0, 0,
       "Change only the permissions or the kind."},
      {0, "ask", NULL, OPTION_FLAG, &add.ask, 0, 0, "Prompt for the password on the terminal."},
      target_database_option(cli),
  };
  struct option_usage usage = {
      .command = "user add",
      .target = TARGET_BROKER_OR_DATABASE,
      .synopsis = "PRINCIPAL [options]",
      .description =
          "Creates a user, effective immediately on all brokers. The password is "
          "read from --password-file (- is standard input), prompted for with --ask, or generated "
          "and then saved with --save-password or printed on stdout. Only SCRAM credentials are "
          "stored, which do not suffice to log "
          "in.\n\n"
          "Requires the admin permission. To create the first user, give --database for a member "
          "of pgcursus_owner. Your own --password-file goes before the command.",
      .examples =
          "  pgcursus user add billing --permissions topic.read,group --save-password "
          "billing.password\n"
          "  pgcursus --user billing --password-file billing.password consume orders\n",
      .options = options,
      .option_count = sizeof options / sizeof options[0],
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  if (add.keep_password && !add.permissions && !add.kind) {
    return cli_error("user add: --keep-password requires --permissions or --kind");
  }
  if (add.keep_password + add.ask + (add.password_file != NULL) > 1) {
    return cli_error("user add: give only one of --password-file, --ask and --keep-password");
  }
  if (add.save_password && (add.keep_password || add.ask || add.password_file)) {
    return cli_error(
        "user add: --save-password cannot be combined with --password-file, --ask or "
        "--keep-password");
  }
  if (add.save_password && strcmp(add.save_password, "-") == 0) {
    return cli_error("user add: omit --save-password to print the password");
  }
  struct json_object *preview;
  status = request_preview(
      cli, "GET /users/{principal}/effects/change",
      API_FIELDS({"principal", argv[0]}, {"permissions", add.permissions}, {"kind", add.kind}),
      add.is_dry_run, &preview);
  if (status == EXIT_DONE && !add.is_dry_run) status = add_user(cli, &add, argv[0]);
  if (status == EXIT_REJECTED && lacks_login(cli->session)) {
    cli_notice(
        cli,
        "to create the first user, add --database DSN for a member of pgcursus_owner, and omit -b");
  }
  return report_preview(cli, preview, add.is_dry_run, status);
}

/* ---- user remove, user list ------------------------------------------------------------------ */

static int remove_from_database(struct cli *cli, const char *principal) {
  int status;
  PGconn *database = database_connect(cli, &status);
  if (!database) return status;
  PGresult *result =
      database_change(database, "SELECT pgcursus.drop_user($1::text)", 1, &principal, NULL, NULL);
  if (PQresultStatus(result) != PGRES_TUPLES_OK) {
    status = database_report(database, result);
  }
  PQclear(result);
  PQfinish(database);
  return status;
}

int cmd_user_remove(struct cli *cli, int argc, char **argv) {
  bool is_dry_run = false;
  const struct option_spec options[] = {
      {0, "dry-run", NULL, OPTION_FLAG, &is_dry_run, 0, 0, "Only print what the user would lose."},
      target_database_option(cli)};
  struct option_usage usage = {
      .command = "user remove",
      .target = TARGET_BROKER_OR_DATABASE,
      .synopsis = "PRINCIPAL [options]",
      .description =
          "Deletes a user. The next request on each of its open connections is rejected. Its ACLs "
          "and quotas remain.",
      .examples = "  pgcursus user remove billing\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *preview;
  status = request_preview(cli, "GET /users/{principal}/effects/delete",
                           API_FIELDS({"principal", argv[0]}), is_dry_run, &preview);
  if (status == EXIT_DONE && !is_dry_run) {
    status = cli->target == TARGET_DATABASE ? remove_from_database(cli, argv[0])
                                            : api_request(cli, "DELETE /users/{principal}",
                                                          API_FIELDS({"principal", argv[0]}), NULL);
  }
  return report_preview(cli, preview, is_dry_run, status);
}

/* Builds the response that GET /users would have without sasl_users and the kinds. */
static int list_from_database(struct cli *cli, struct json_object **response) {
  int status;
  PGconn *database = database_connect(cli, &status);
  if (!database) return status;
  PGresult *result =
      PQexec(database,
             "SELECT json_build_object('users', json_agg(u)) FROM (SELECT principal, permissions,"
             " 'database' AS source, to_char(changed_at AT TIME ZONE 'UTC',"
             " 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"') AS changed_at FROM pgcursus.list_users()) u");
  if (PQresultStatus(result) == PGRES_TUPLES_OK) {
    *response = json_scan_parse_own(slice_text(PQgetvalue(result, 0, 0)));
  } else {
    status = database_report(database, result);
  }
  PQclear(result);
  PQfinish(database);
  return status;
}

int cmd_user_list(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"PRINCIPAL", "principal", TABLE_TEXT},
                                              {"PERMISSIONS", "permissions", TABLE_LIST},
                                              {"SOURCE", "source", TABLE_TEXT},
                                              {"CHANGED AT", "changed_at", TABLE_TEXT},
                                              {"KIND", "kind", TABLE_TEXT}};
  const struct option_spec options[] = {target_database_option(cli)};
  struct option_usage usage = {
      .command = "user list",
      .target = TARGET_BROKER_OR_DATABASE,
      .synopsis = "",
      .description =
          "Lists the users in the database and, except with --database, those in the broker's "
          "setting sasl_users.",
      .examples = "  pgcursus user list\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct json_object *response = NULL;
  status = cli->target == TARGET_DATABASE
               ? list_from_database(cli, &response)
               : api_request_all(cli, "GET /users", NULL, "users", &response);
  if (status == EXIT_DONE) {
    status = api_print_list(cli, api_member(response, "users"), API_COLUMNS(columns));
  }
  json_object_put(response);
  return status;
}
