/* `connector` commands. */
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/memory.h"
#include "effects.h"

/* ---- connector list, connector describe ------------------------------------------------------ */

static const struct api_column status_columns[] = {{"CONNECTOR", "connector", TABLE_TEXT},
                                                   {"TYPE", "type", TABLE_TEXT},
                                                   {"STATE", "state", TABLE_TEXT},
                                                   {"ERROR", "error", TABLE_TEXT}};
enum { STATUS_COLUMNS = sizeof status_columns / sizeof *status_columns };

int cmd_connector_list(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "connector list",
      .synopsis = "",
      .description =
          "Lists the connectors with their state (running, paused or failed) and the "
          "error of their last step.",
      .examples = "  pgcursus connector list\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct json_object *response;
  status = api_request(cli, "GET /connectors", NULL, &response);
  if (status != EXIT_DONE) return status;
  status = api_print_list(cli, api_member(response, "connectors"), API_COLUMNS(status_columns));
  json_object_put(response);
  return status;
}

/* Returns the exit status. On success, the caller releases `*connector`. */
static int request_connector(struct cli *cli, const char *name, struct json_object **connector) {
  struct json_object *response;
  int status = api_request(cli, "GET /connectors", NULL, &response);
  struct json_object *list = api_member(response, "connectors");
  *connector = NULL;
  for (size_t i = 0; i < api_length(list) && !*connector; i++) {
    struct json_object *each = json_object_array_get_idx(list, i);
    if (strcmp(api_string(each, "connector"), name) == 0) *connector = json_object_get(each);
  }
  json_object_put(response);
  if (status != EXIT_DONE || *connector) return status;
  (void)cli_error("connector \"%s\" does not exist", name);
  return EXIT_REJECTED;
}

/* Each config is a further column. */
static int print_connector(const struct cli *cli, struct json_object *connector) {
  struct json_object *config = api_member(connector, "config");
  struct table_column *columns = memory_allocate_zeroed(
      STATUS_COLUMNS + (size_t)json_object_object_length(config), sizeof *columns);
  struct table table = {.columns = columns};
  for (size_t i = 0; i < STATUS_COLUMNS; i++) {
    columns[table.column_count++] = (struct table_column){status_columns[i].title, TABLE_TEXT};
    table_add(&table, api_string(connector, status_columns[i].member));
  }
  json_object_object_foreach(config, name, value) {
    columns[table.column_count++] = (struct table_column){name, TABLE_TEXT};
    table_add(&table, json_object_get_string(value));
  }
  int status = table_print_properties(&table, cli);
  free(columns);
  return status;
}

int cmd_connector_describe(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "connector describe",
      .synopsis = "CONNECTOR",
      .description = "Shows a connector's state, the error of its last step, and its configs.",
      .examples = "  pgcursus connector describe mails\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *connector;
  status = request_connector(cli, argv[0], &connector);
  if (status == EXIT_DONE) status = print_connector(cli, connector);
  json_object_put(connector);
  return status;
}

/* ---- connector create, connector alter ------------------------------------------------------- */

/* How many rows a source may find in its table. */
struct consent {
  bool is_dry;
  int64_t max_rows; /* -1: any number */
};

enum { CONSENT_OPTIONS = 2 };

static void list_consent_options(struct consent *consent, struct option_spec *specs) {
  *consent = (struct consent){.max_rows = -1};
  const struct option_spec all[CONSENT_OPTIONS] = {
      {'n', "dry-run", NULL, OPTION_FLAG, &consent->is_dry, 0, 0,
       "Show the rows and columns that a source would delete, without changing anything."},
      {0, "max-rows", "N", OPTION_INTEGER, &consent->max_rows, 0, INT64_MAX,
       "Fail if the table of a source has more than N rows."}};
  memcpy(specs, all, sizeof all);
}

/* Prints the effects, and raises their count of rows to the one that the user accepts. Returns the
 * exit status. */
static int accept_effects(struct cli *cli, const struct consent *consent,
                          struct json_object *response) {
  effects_report(cli, response);
  struct json_object *effects = api_member(response, "effects");
  for (size_t i = 0; i < api_length(effects) && consent->max_rows >= 0; i++) {
    struct json_object *effect = json_object_array_get_idx(effects, i);
    if (strcmp(api_string(effect, "kind"), "rows") != 0) continue;
    long long rows = api_integer(effect, "count");
    if (rows > consent->max_rows) {
      (void)cli_error("nothing was changed: the table has %lld rows, more than --max-rows", rows);
      return EXIT_REJECTED;
    }
    json_object_object_add(effect, "count", json_object_new_int64(consent->max_rows));
  }
  return EXIT_DONE;
}

static struct json_object *parameters_of(const char *name, const char *action,
                                         struct json_object *config) {
  struct json_object *parameters = API_FIELDS({"connector", name}, {"action", action});
  json_object_object_add(parameters, "config", json_object_get(config));
  return parameters;
}

/* `action` is the preview's name for `route`. `words` are the name and the CONFIG=VALUE arguments,
 * which change `config`. An empty value removes a config. */
static int save(struct cli *cli, const char *action, const char *route,
                const struct consent *consent, struct json_object *config, int count,
                char **words) {
  static const char preview[] = "POST /connector-effects";
  for (int i = 1; i < count; i++) {
    char *value = words[i], *name = strsep(&value, "=");
    if (!value) return cli_error("invalid config \"%s\": expected CONFIG=VALUE", name);
    json_object_object_del(config, name);
    if (*value) json_object_object_add(config, name, json_object_new_string(value));
  }
  if (consent->is_dry)
    return effects_show(cli, preview, parameters_of(words[0], action, config), true);

  struct json_object *response;
  int http_status;
  int status =
      api_try(cli, preview, parameters_of(words[0], action, config), &response, &http_status);
  if (status != EXIT_DONE) return status;
  /* If the preview has failed, nothing was shown. The change then reports, and audits, that error.
   */
  struct json_object *shown = http_status < 400 ? json_object_get(api_member(response, "effects"))
                                                : json_object_new_array();
  status = accept_effects(cli, consent, response);
  if (status == EXIT_DONE) {
    struct json_object *parameters = parameters_of(words[0], NULL, config);
    if (consent->max_rows >= 0) json_object_object_add(parameters, "shown", json_object_get(shown));
    status = api_request(cli, route, parameters, NULL);
  }
  json_object_put(shown);
  json_object_put(response);
  return status;
}

int cmd_connector_create(struct cli *cli, int argc, char **argv) {
  struct consent consent;
  struct option_spec specs[CONSENT_OPTIONS];
  list_consent_options(&consent, specs);
  struct option_usage usage = {
      .command = "connector create",
      .synopsis = "NAME CONFIG=VALUE ... [options]",
      .description =
          "Creates a connector. The class pgcursus.OutboxSource deletes the rows of a table and "
          "publishes them, and pgcursus.FunctionSink passes the records of topics to an SQL "
          "function. The "
          "owner of the table or function must first call pgcursus.grant_connector_source() or "
          "pgcursus.grant_connector_sink().",
      .examples =
          "  pgcursus connector create mails connector.class=pgcursus.OutboxSource \\\n"
          "    table=shop.mails topic=mails\n"
          "  pgcursus connector create totals connector.class=pgcursus.FunctionSink \\\n"
          "    topics=orders function=shop.add_orders\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, -1, &words, &status)) return status;
  struct json_object *config = json_object_new_object();
  status = save(cli, "create", "POST /connectors", &consent, config, words, argv);
  json_object_put(config);
  return status;
}

int cmd_connector_alter(struct cli *cli, int argc, char **argv) {
  struct consent consent;
  struct option_spec specs[CONSENT_OPTIONS];
  list_consent_options(&consent, specs);
  struct option_usage usage = {
      .command = "connector alter",
      .synopsis = "CONNECTOR CONFIG=VALUE ... [options]",
      .description =
          "Sets the given configs and keeps the others. An empty value removes a "
          "config. A failed connector is restarted.",
      .examples = "  pgcursus connector alter mails topic=letters\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, -1, &words, &status)) return status;
  struct json_object *connector;
  status = request_connector(cli, argv[0], &connector);
  if (status != EXIT_DONE) return status;
  status = save(cli, "alter", "PUT /connectors/{connector}", &consent,
                api_member(connector, "config"), words, argv);
  json_object_put(connector);
  return status;
}

/* ---- connector pause, resume, restart and delete --------------------------------------------- */

static int change_each(struct cli *cli, int argc, char **argv, const char *route,
                       const char *command, const char *description) {
  char example[64];
  snprintf(example, sizeof example, "  pgcursus %s mails\n", command);
  struct option_usage usage = {.command = command,
                               .synopsis = "CONNECTOR ...",
                               .description = description,
                               .examples = example};
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  for (int i = 0; i < words && status == EXIT_DONE; i++) {
    status = api_request(cli, route, API_FIELDS({"connector", argv[i]}), NULL);
  }
  return status;
}

int cmd_connector_pause(struct cli *cli, int argc, char **argv) {
  return change_each(cli, argc, argv, "POST /connectors/{connector}/pause", "connector pause",
                     "Pauses connectors. A batch in progress still completes.");
}

int cmd_connector_resume(struct cli *cli, int argc, char **argv) {
  return change_each(cli, argc, argv, "POST /connectors/{connector}/resume", "connector resume",
                     "Resumes paused or failed connectors.");
}

int cmd_connector_restart(struct cli *cli, int argc, char **argv) {
  return change_each(cli, argc, argv, "POST /connectors/{connector}/restart", "connector restart",
                     "Restarts failed connectors, which retry the batch that failed.");
}

int cmd_connector_delete(struct cli *cli, int argc, char **argv) {
  return change_each(cli, argc, argv, "DELETE /connectors/{connector}", "connector delete",
                     "Deletes connectors. The consumer group of a sink keeps its offsets.");
}
