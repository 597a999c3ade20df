#include "admin/connectors.h"

#include "db/array.h"
#include "server/access.h"
#include "server/rows.h"

static const char *const action_names[CONNECTOR_ACTIONS] = {
    [CONNECTOR_CREATE] = "create", [CONNECTOR_ALTER] = "alter",   [CONNECTOR_DELETE] = "delete",
    [CONNECTOR_PAUSE] = "pause",   [CONNECTOR_RESUME] = "resume", [CONNECTOR_RESTART] = "restart",
    [CONNECTOR_AMEND] = "amend",
};

static CONTROL_STATEMENT(
    change_connector,
    .base.sql = "SELECT pgcursus_internal.change_connector($1, $2, jsonb_object($3, $4))",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY},
    .isolation = CONTROL_READ_COMMITTED, .audit = {"change_connector", "connector", 2});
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
static struct db_value amended_values(struct request *request,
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
  bool has_config = connector_action_has_config(action);
  request_query(
      request, &change_connector,
      DB_VALUES(db_text(slice_text(action_names[action])), db_text(name),
                rows_text_array(request, has_config ? &config->names : NULL, NULL),
                action == CONNECTOR_AMEND
                    ? amended_values(request, config)
                    : rows_text_array(request, has_config ? &config->values : NULL, NULL)),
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
