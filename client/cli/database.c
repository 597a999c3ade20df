/* See database.h. */
#include "database.h"

#include <assert.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "config/config.h"
#include "db/server.h"
#include "db/session_settings.h"
#include "db/sqlstate.h"

/* libpq notice receiver. Sets the bool at `was_cancelled`, if not NULL, when the notice reports a
 * cancelled wait for a synchronous standby. */
static void take_notice(void *was_cancelled, const PGresult *notice) {
  if (was_cancelled && db_is_cancelled_wait(notice)) *(bool *)was_cancelled = true;
}

PGresult *database_change(PGconn *database, const char *sql, int count, const char *const values[],
                          const int lengths[], const int formats[]) {
  bool was_cancelled = false;
  PQsetNoticeReceiver(database, take_notice, &was_cancelled);
  PGresult *result = PQexecParams(database, sql, count, NULL, values, lengths, formats, 0);
  PQsetNoticeReceiver(database, take_notice, NULL);
  if (!was_cancelled) return result;
  PQclear(result);
  return NULL;
}

static int set_up_session(PGconn *database) {
  char *problem = server_find_problem(database);
  if (problem) {
    int status = cli_error("database: %s", problem);
    free(problem);
    return status;
  }
  PGresult *result = PQexec(database, session_settings_sql);
  int status =
      PQresultStatus(result) == PGRES_COMMAND_OK ? EXIT_DONE : database_report(database, result);
  PQclear(result);
  return status;
}

PGconn *database_connect(struct cli *cli, int *status) {
  assert(cli->is_complete && cli->target != TARGET_BROKER);
  if (!cli->database && cli->is_target_from_context) {
    *status = cli_error("the context has a broker but no database. Add --database DSN");
    return NULL;
  }
  const char *conninfo = cli->database ? cli->database : "";
  const char *problem = config_check_connection_string(conninfo);
  if (problem) {
    *status = cli_error("database: %s", problem);
    return NULL;
  }
  /* Without this hook, OpenSSL prompts for the passphrase of an encrypted sslkey. */
  PQsetSSLKeyPassHook_OpenSSL(PQdefaultSSLKeyPassHook_OpenSSL);
  PGconn *database = PQconnectdb(conninfo);
  if (PQstatus(database) == CONNECTION_OK) {
    PQsetNoticeReceiver(database, take_notice, NULL);
    *status = set_up_session(database);
    if (*status == EXIT_DONE) return database;
    PQfinish(database);
    return NULL;
  }
  char *message = PQerrorMessage(database);
  message[strcspn(message, "\n")] = '\0';
  *status = cli_error(
      "database: %s%s", message,
      cli->database ? ""
                    : ". Specify the brokers' database with --database DSN or $PGCURSUS_DATABASE");
  PQfinish(database);
  return NULL;
}

/* Reports SQLSTATE PC001. Its message is an error code such as "group_not_found", and its detail is
 * a JSON object. */
static int report_rejection(const char *word, const char *detail) {
  struct json_object *fields = json_scan_parse_own(slice_text(detail ? detail : "{}"));
  struct json_object *group = NULL;
  (void)json_object_object_get_ex(fields, "group", &group);
  const char *name = group ? json_object_get_string(group) : "";
  if (strcmp(word, "group_not_found") == 0) {
    (void)cli_error("group %s does not exist", name);
  } else if (strcmp(word, "group_in_use") == 0) {
    (void)cli_error("group %s has active members. Stop its consumers first", name);
  } else {
    (void)cli_error("%s", word);
  }
  json_object_put(fields);
  return EXIT_REJECTED;
}

int database_report(const PGconn *database, const PGresult *result) {
  if (result == NULL && *PQerrorMessage(database) == '\0') {
    (void)cli_error(
        "the wait for a synchronous standby was cancelled: the change was made on the primary, but "
        "a failover may undo it");
    return EXIT_UNUSABLE;
  }
  /* invalid_parameter_value, unique_violation, no_data_found, undefined_object, object_in_use,
   * invalid_datetime_format, object_not_in_prerequisite_state */
  static const char rejections[] = "22023 23505 P0002 42704 55006 22007 55000";
  const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
  const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  if (state && strcmp(state, "PC001") == 0) {
    return report_rejection(message, PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL));
  }
  (void)cli_error("%s%s%s", message ? message : PQerrorMessage(database), hint ? ". " : "",
                  hint ? hint : "");
  return state && strstr(rejections, state) ? EXIT_REJECTED : EXIT_UNUSABLE;
}
