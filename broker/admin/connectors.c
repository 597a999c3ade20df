#include "admin/connectors.h"

#include "db/array.h"
#include "server/access.h"
#include "server/rows.h"

/* Each action has a statement, so that the audit log names a refused one. */
static CONTROL_STATEMENT(
    create_connector,
    .base.sql =
        "SELECT pgcursus_internal.change_connector('create', $1, jsonb_object($2, $3), $4::jsonb)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .audit = {"create_connector", "connector", 1});
static CONTROL_STATEMENT(
    alter_connector,
    .base.sql =
        "SELECT pgcursus_internal.change_connector('alter', $1, jsonb_object($2, $3), $4::jsonb)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .audit = {"alter_connector", "connector", 1});
static CONTROL_STATEMENT(
    amend_connector,
    .base.sql =
        "SELECT pgcursus_internal.change_connector('amend', $1, jsonb_object($2, $3), $4::jsonb)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .audit = {"alter_connector", "connector", 1});
static CONTROL_STATEMENT(
    delete_connector, .base.sql = "SELECT pgcursus_internal.change_connector('delete', $1, NULL)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"delete_connector", "connector", 1});
static CONTROL_STATEMENT(pause_connector,
                         .base.sql = "SELECT pgcursus_internal.change_connector('pause', $1, NULL)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .audit = {"pause_connector", "connector", 1});
static CONTROL_STATEMENT(
    resume_connector, .base.sql = "SELECT pgcursus_internal.change_connector('resume', $1, NULL)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"resume_connector", "connector", 1});
static CONTROL_STATEMENT(
    restart_connector, .base.sql = "SELECT pgcursus_internal.change_connector('restart', $1, NULL)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"restart_connector", "connector", 1});

static const struct control_statement *const statements[CONNECTOR_ACTIONS] = {
    [CONNECTOR_CREATE] = &create_connector,   [CONNECTOR_ALTER] = &alter_connector,
    [CONNECTOR_AMEND] = &amend_connector,     [CONNECTOR_DELETE] = &delete_connector,
    [CONNECTOR_PAUSE] = &pause_connector,     [CONNECTOR_RESUME] = &resume_connector,
    [CONNECTOR_RESTART] = &restart_connector,
};

/* It undoes its writes, but cannot run in a read-only transaction. */
static CONTROL_STATEMENT(
    connector_effects,
    .base.sql = "SELECT * FROM pgcursus_internal.connector_effects($4, $1, jsonb_object($2, $3))",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);
static CONTROL_STATEMENT(
    list_connectors,
    .base.sql =
        "SELECT name, type, state, error, broker, "
        "config_names, config_values, records, skipped, failures, last_step_at "
        "FROM pgcursus_internal.list_connectors($1)",
    .base.types = {DB_TEXT}, .is_read_only = true);
enum column {
  COLUMN_NAME,
  COLUMN_TYPE,
  COLUMN_STATE,
  COLUMN_ERROR,
  COLUMN_BROKER,
  COLUMN_CONFIG_NAMES,
  COLUMN_CONFIG_VALUES,
  COLUMN_RECORDS,
  COLUMN_SKIPPED,
  COLUMN_FAILURES,
  COLUMN_LAST_STEP_AT
};

/* With a null for each config to remove. */
static struct db_value config_values(struct request *request,
                                     const struct connector_config *config) {
  struct db_array array = {0};
  db_array_begin(&array, DB_TEXT);
  for (size_t i = 0; i < config->values.count; i++) {
    if (config->values.items[i].data) {
      db_array_add_bytes(&array, config->values.items[i]);
    } else {
      db_array_add_null(&array);
    }
  }
  return db_text(db_array_keep(&array, &request->arena));
}

void connectors_change(struct request *request, enum connector_action action, struct slice name,
                       const struct connector_config *config, request_callback on_done) {
  request_query(request, statements[action],
                connector_action_has_config(action)
                    ? DB_VALUES(db_text(name), rows_text_array(request, &config->names, NULL),
                                config_values(request, config), db_text(config->shown))
                    : DB_VALUES(db_text(name)),
                on_done);
}

void connectors_preview(struct request *request, struct slice action, struct slice name,
                        const struct connector_config *config, request_callback on_done) {
  request_query(request, &connector_effects,
                DB_VALUES(db_text(name), rows_text_array(request, &config->names, NULL),
                          config_values(request, config), db_text(action)),
                on_done);
}

void connectors_list(struct request *request, struct slice name, request_callback on_done) {
  request_query(request, &list_connectors, DB_VALUES(db_text(name)), on_done);
}

static struct slice optional_text(const PGresult *rows, int row, enum column column) {
  return db_is_null(rows, row, (int)column) ? slice_of(NULL, 0)
                                            : db_get_bytes(rows, row, (int)column);
}

/* An error can quote records. A client that may alter connectors decides where those go anyway. */
static struct slice visible_error(const struct request *request, struct slice error) {
  if (!error.data || access_may(request, OPERATION_ALTER_CONNECTORS)) return error;
  return slice_text("the error is shown only to clients that may alter connectors");
}

struct connectors connectors_listed(struct request *request, const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct connectors list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct connector){
        .name = db_get_bytes(rows, row, COLUMN_NAME),
        .type = db_get_bytes(rows, row, COLUMN_TYPE),
        .state = db_get_bytes(rows, row, COLUMN_STATE),
        .error = visible_error(request, optional_text(rows, row, COLUMN_ERROR)),
        .broker = optional_text(rows, row, COLUMN_BROKER),
        .records = db_get_int8(rows, row, COLUMN_RECORDS),
        .skipped = db_get_int8(rows, row, COLUMN_SKIPPED),
        .failures = db_get_int4(rows, row, COLUMN_FAILURES),
        .last_step_us = db_is_null(rows, row, COLUMN_LAST_STEP_AT)
                            ? 0
                            : db_get_time(rows, row, COLUMN_LAST_STEP_AT),
        .config.names =
            rows_array_to_names(&request->arena, db_get_bytes(rows, row, COLUMN_CONFIG_NAMES)),
        .config.values =
            rows_array_to_names(&request->arena, db_get_bytes(rows, row, COLUMN_CONFIG_VALUES))};
  }
  if (request->exceeded) list.count = 0; /* a name may lack its value */
  return list;
}
