#include "admin/delegation_tokens.h"

#include "coordinator/classic_group.h"
#include "db/array.h"
#include "server/rows.h"

static CONTROL_STATEMENT(create_delegation_token,
                         .base.sql =
                             "SELECT issued_ms, expires_ms, ends_ms FROM "
                             "pgcursus_internal.create_delegation_token($1, $2, $3, $4, $5, $6)",
                         .base.types = {DB_TEXT, DB_BYTEA, DB_TEXT, DB_TEXT, DB_TEXT_ARRAY,
                                        DB_INT8},
                         .audit = {"create_delegation_token", "delegation_token", 1});
enum created_column { CREATED_ISSUED_MS, CREATED_EXPIRES_MS, CREATED_MAX_MS };
static CONTROL_STATEMENT(change_delegation_token,
                         .base.sql = "SELECT pgcursus_internal.change_delegation_token($1, $2, $3)",
                         .base.types = {DB_BYTEA, DB_TEXT, DB_INT8},
                         .audit = {"renew_delegation_token", "delegation_token", 0});
static CONTROL_STATEMENT(
    list_delegation_tokens,
    .base.sql =
        "SELECT token_id, hmac, owner, requester, issued_ms, expires_ms, "
        "ends_ms, renewers FROM pgcursus_internal.list_delegation_tokens($1, $2)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY}, .is_read_only = true);
enum token_column {
  TOKEN_ID,
  TOKEN_HMAC,
  TOKEN_OWNER,
  TOKEN_REQUESTER,
  TOKEN_ISSUED_MS,
  TOKEN_EXPIRES_MS,
  TOKEN_MAX_MS,
  TOKEN_RENEWERS
};

void delegation_tokens_create(struct request *request, const struct delegation_token *token,
                              int64_t max_lifetime_ms, request_callback on_done) {
  request_query(request, &create_delegation_token,
                DB_VALUES(db_text(token->id), db_text(token->hmac), db_text(token->owner),
                          db_text(token->requester),
                          rows_text_array(request, &token->renewers, classic_name_is_valid),
                          db_number(max_lifetime_ms)),
                on_done);
}

bool delegation_tokens_created(const struct control_result *result,
                               struct delegation_token *token) {
  if (PQntuples(result->rows) == 0) return false;
  token->issued_ms = db_get_int8(result->rows, 0, CREATED_ISSUED_MS);
  token->expires_ms = db_get_int8(result->rows, 0, CREATED_EXPIRES_MS);
  token->max_ms = db_get_int8(result->rows, 0, CREATED_MAX_MS);
  return true;
}

void delegation_tokens_change(struct request *request, struct slice hmac, struct slice scope,
                              int64_t period_ms, request_callback on_done) {
  request_query(request, &change_delegation_token,
                DB_VALUES(db_text(hmac), db_text(scope), db_number(period_ms)), on_done);
}

bool delegation_tokens_changed(const struct control_result *result, int64_t *expires_ms) {
  *expires_ms = db_get_int8(result->rows, 0, ONLY_COLUMN);
  return !db_is_null(result->rows, 0, ONLY_COLUMN);
}

void delegation_tokens_list(struct request *request, struct slice scope,
                            const struct name_list *owners, request_callback on_done) {
  request_query(request, &list_delegation_tokens,
                DB_VALUES(db_text(scope), rows_text_array(request, owners, classic_name_is_valid)),
                on_done);
}

static struct name_list read_renewers(struct arena *arena, struct slice array) {
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, array);
  struct name_list names = name_list_create(arena, (int32_t)count);
  while (names.count < count) names.items[names.count++] = db_array_next(&cursor);
  return names;
}

struct delegation_tokens delegation_tokens_listed(struct request *request,
                                                  const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct delegation_tokens list;
  ROWS_ALLOCATE(request, list, rows);
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct delegation_token){
        .id = db_get_bytes(rows, row, TOKEN_ID),
        .hmac = db_get_bytes(rows, row, TOKEN_HMAC),
        .owner = db_get_bytes(rows, row, TOKEN_OWNER),
        .requester = db_get_bytes(rows, row, TOKEN_REQUESTER),
        .issued_ms = db_get_int8(rows, row, TOKEN_ISSUED_MS),
        .expires_ms = db_get_int8(rows, row, TOKEN_EXPIRES_MS),
        .max_ms = db_get_int8(rows, row, TOKEN_MAX_MS),
        .renewers = read_renewers(&request->arena, db_get_bytes(rows, row, TOKEN_RENEWERS))};
  }
  return list;
}
