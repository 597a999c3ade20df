#include "admin/scram_credentials.h"

#include "group/classic_group.h"
#include "server/rows.h"

static CONTROL_STATEMENT(user_credentials,
                         .base.sql =
                             "SELECT principal, substring(scram_sha256 FROM '[$]([0-9]+):')::int,"
                             " substring(scram_sha512 FROM '[$]([0-9]+):')::int"
                             " FROM pgcursus_internal.login_users()"
                             " WHERE owner IS NULL AND ($1 IS NULL OR principal = ANY ($1))"
                             " ORDER BY principal COLLATE \"C\"",
                         .base.types = {DB_TEXT_ARRAY}, .is_read_only = true);
enum user_credentials_column { CREDENTIAL_USER, CREDENTIAL_SHA256, CREDENTIAL_SHA512 };
static CONTROL_STATEMENT(set_credential,
                         .base.sql = "SELECT pgcursus_internal.set_credential($1, $2)",
                         .base.types = {DB_TEXT, DB_TEXT}, .is_repeatable = true,
                         .audit = {"set_credential", "user", 1});
static CONTROL_STATEMENT(delete_credential,
                         .base.sql = "SELECT pgcursus_internal.delete_credential($1, $2)",
                         .base.types = {DB_TEXT, DB_BOOL},
                         .audit = {"delete_credential", "user", 1});

void scram_credentials_list(struct request *request, const struct name_list *names,
                            request_callback on_done) {
  request_query(request, &user_credentials,
                DB_VALUES(rows_text_array(request, names, classic_name_is_valid)), on_done);
}

struct scram_users scram_credentials_listed(struct request *request,
                                            const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct scram_users list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] =
        (struct scram_user){.name = db_get_bytes(rows, row, CREDENTIAL_USER),
                            .sha256_iterations = db_get_int4(rows, row, CREDENTIAL_SHA256),
                            .sha512_iterations = db_get_int4(rows, row, CREDENTIAL_SHA512)};
  }
  return list;
}

const struct scram_user *scram_users_find(struct scram_users users, struct slice name) {
  return ROWS_FIND(users, name);
}

struct db_value scram_credentials_value(struct request *request,
                                        const struct credential *credential) {
  struct buffer text = {0};
  credential_format(credential, &text);
  const char *copy = arena_copy_text(&request->arena, buffer_slice(&text));
  buffer_release(&text);
  return db_text(slice_text(copy));
}

void scram_credentials_set(struct request *request, struct slice user,
                           const struct credential *credential, request_callback on_done) {
  request_query(request, &set_credential,
                DB_VALUES(db_text(user), scram_credentials_value(request, credential)), on_done);
}

void scram_credentials_delete(struct request *request, struct slice user,
                              enum password_algorithm algorithm, request_callback on_done) {
  request_query(request, &delete_credential,
                DB_VALUES(db_text(user), db_number(algorithm == PASSWORD_SHA512)), on_done);
}

bool scram_credentials_deleted(const struct control_result *result) {
  return db_get_bool(result->rows, 0, ONLY_COLUMN);
}
