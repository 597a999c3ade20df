/* Delegation tokens (SRWV specification, section 22). A token lets its holder authenticate as the
 * owner for a limited time, over any protocol. */
#include "auth/users.h"
#include "base/password_hash.h"
#include "coordinator/classic_group.h"
#include "db/array.h"
#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

static CONTROL_STATEMENT(create_delegation_token,
                         .sql =
                             "SELECT issued_ms, expires_ms, ends_ms FROM "
                             "pgcursus_internal.create_delegation_token($1, $2, $3, $4, $5, $6)",
                         .types = {DB_TEXT, DB_BYTEA, DB_TEXT, DB_TEXT, DB_TEXT_ARRAY, DB_INT8});
static CONTROL_STATEMENT(change_delegation_token,
                         .sql = "SELECT pgcursus_internal.change_delegation_token($1, $2, $3)",
                         .types = {DB_BYTEA, DB_TEXT, DB_INT8});
static CONTROL_STATEMENT(
    list_delegation_tokens,
    .sql =
        "SELECT token_id, hmac, owner, requester, issued_ms, expires_ms, "
        "ends_ms, renewers FROM pgcursus_internal.list_delegation_tokens($1, $2)",
    .types = {DB_TEXT, DB_TEXT_ARRAY}, .is_read_only = true);

#define DAY_MS INT64_C(86400000)
#define HMAC_SIZE 32
#define MAX_RENEWERS 10     /* per token; bounds the describe response */
#define KIND_OF_USER "User" /* the only principal type */

/* Copies the user name, since users may be reloaded during a query. Empty after a disconnect. */
static struct slice tokens_user(struct srwv_call *call) {
  return slice_text(arena_copy_text(&call->arena, slice_text(access_user(&call->request))));
}

/* A client that authenticated with a token must not obtain another, which could outlive it. */
static bool tokens_are_open(struct srwv_call *call) {
  struct slice user = tokens_user(call);
  if (!users_must_log_in(call->front_end->users)) {
    srwv_fail(call, SRWV_SECURITY_DISABLED,
              "delegation tokens are unavailable because authentication is disabled");
    return false;
  }
  if (user.length == 0 || !slice_equals_text(user, call->client->principal)) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED,
              "managing delegation tokens requires password authentication");
    return false;
  }
  return true;
}

/* Returns the user whose tokens are accessible, or NULL (all tokens) for administrators. */
static struct db_value tokens_scope(struct srwv_call *call) {
  bool is_admin = access_has(&call->request, CONFIG_PERMISSION_ADMIN);
  return is_admin ? DB_NULL : db_text(tokens_user(call));
}

/* Responds once this broker has loaded the changed token. */
static void token_respond(struct srwv_call *call) {
  users_wait_until_known(call->front_end->users, srwv_resume_later(call, srwv_respond));
}

/* ------------------------------------------------------------------ CreateDelegationToken */

static void create_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_create_delegation_token_response *response = call->response;
  bool is_created = result->status == CONTROL_OK && PQntuples(result->rows) > 0;
  if (is_created) {
    response->issue_ms = db_get_int8(result->rows, 0, 0);
    response->expiry_ms = db_get_int8(result->rows, 0, 1);
    response->max_ms = db_get_int8(result->rows, 0, 2);
    token_respond(call);
    return;
  }
  response->token_id = response->hmac = slice_of(NULL, 0);
  if (result->status == CONTROL_OK) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "the owner has too many tokens");
  } else {
    srwv_fail_with(call, result);
  }
}

/* Encodes the renewers as an array. Returns false if one is invalid or there are too many. */
static bool create_read_renewers(struct srwv_call *call, struct slice *renewers) {
  const struct srwv_create_delegation_token_request *request = call->body;
  struct db_array names = {0};
  bool are_users = true;
  db_array_begin(&names, DB_TEXT);
  for (int32_t i = 0; i < request->renewers.count; i++) {
    struct slice name = request->renewers.items[i].name;
    are_users = are_users && slice_equals_text(request->renewers.items[i].type, KIND_OF_USER) &&
                name.length > 0 && classic_name_is_valid(name);
    if (are_users) db_array_add_bytes(&names, name);
  }
  *renewers = db_array_keep(&names, &call->arena);
  return are_users && request->renewers.count <= MAX_RENEWERS;
}

void srwv_handle_create_delegation_token(struct srwv_call *call) {
  const struct srwv_create_delegation_token_request *request = call->body;
  struct srwv_create_delegation_token_response *response = call->response;
  if (!tokens_are_open(call)) return;
  struct slice requester = tokens_user(call);
  struct slice owner = request->owner_name.length ? request->owner_name : requester, renewers;
  unsigned permissions;
  if (!slice_equals(owner, requester) && !access_has(&call->request, CONFIG_PERMISSION_ADMIN)) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED,
              "permission denied to create a token for another user");
    return;
  }
  bool is_user =
      request->owner_type.length == 0 || slice_equals_text(request->owner_type, KIND_OF_USER);
  if (!is_user || !users_find(call->front_end->users, owner, &permissions) ||
      !create_read_renewers(call, &renewers)) {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "owner and renewers must be users, with at most 10 renewers");
    return;
  }
  uint8_t *hmac = arena_allocate(&call->arena, HMAC_SIZE);
  random_bytes(hmac, HMAC_SIZE);
  response->owner_type = response->requester_type = slice_text(KIND_OF_USER);
  response->owner_name = owner;
  response->requester_name = requester;
  response->token_id = classic_new_member_id(&call->request, slice_text("token"));
  response->hmac = slice_of(hmac, HMAC_SIZE);
  request_query(
      &call->request, &create_delegation_token,
      DB_VALUES(db_text(response->token_id), db_text(response->hmac), db_text(owner),
                db_text(requester), db_text(renewers), db_number(request->max_lifetime_ms)),
      create_on_row);
}

/* ------------------------------------------------------------------ renewing and expiring */

static void change_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_renew_delegation_token_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
  } else if (db_is_null(result->rows, 0, 0)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "delegation token does not exist or is not accessible");
  } else {
    response->expiry_ms = db_get_int8(result->rows, 0, 0);
    token_respond(call);
  }
}

static void change_query(struct srwv_call *call, int64_t period_ms) {
  const struct srwv_renew_delegation_token_request *request = call->body;
  if (!tokens_are_open(call)) return;
  request_query(&call->request, &change_delegation_token,
                DB_VALUES(db_text(request->hmac), tokens_scope(call), db_number(period_ms)),
                change_on_row);
}

void srwv_handle_renew_delegation_token(struct srwv_call *call) {
  const struct srwv_renew_delegation_token_request *request = call->body;
  change_query(call, request->period_ms > 0 ? request->period_ms : DAY_MS);
}

void srwv_handle_expire_delegation_token(struct srwv_call *call) {
  const struct srwv_renew_delegation_token_request *request = call->body;
  change_query(call, request->period_ms);
}

/* ------------------------------------------------------------------ DescribeDelegationTokens */

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  struct srwv_describe_delegation_tokens_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const PGresult *rows = result->rows;
  SRWV_ARRAY(call, response->tokens, describe_delegation_tokens_response_tokens, PQntuples(rows));
  for (int32_t i = 0; i < response->tokens.count; i++) {
    struct srwv_describe_delegation_tokens_response_tokens *token = &response->tokens.items[i];
    struct cursor renewers;
    token->token_id = db_get_bytes(rows, i, 0);
    token->hmac = db_get_bytes(rows, i, 1);
    token->owner_type = token->requester_type = slice_text(KIND_OF_USER);
    token->owner_name = db_get_bytes(rows, i, 2);
    token->requester_name = db_get_bytes(rows, i, 3);
    token->issue_ms = db_get_int8(rows, i, 4);
    token->expiry_ms = db_get_int8(rows, i, 5);
    token->max_ms = db_get_int8(rows, i, 6);
    SRWV_ARRAY(call, token->renewers, describe_delegation_tokens_response_tokens_renewers,
               db_array_open(&renewers, db_get_bytes(rows, i, 7)));
    for (int32_t r = 0; r < token->renewers.count; r++) {
      token->renewers.items[r].type = slice_text(KIND_OF_USER);
      token->renewers.items[r].name = db_array_next(&renewers);
    }
  }
  srwv_respond(call);
}

void srwv_handle_describe_delegation_tokens(struct srwv_call *call) {
  const struct srwv_describe_delegation_tokens_request *request = call->body;
  struct db_array names = {0};
  if (!tokens_are_open(call)) return;
  db_array_begin(&names, DB_TEXT);
  for (int32_t i = 0; i < request->owners.count; i++) {
    struct slice name = request->owners.items[i].name;
    if (classic_name_is_valid(name)) db_array_add_bytes(&names, name);
  }
  struct slice owners = db_array_keep(&names, &call->arena);
  request_query(
      &call->request, &list_delegation_tokens,
      DB_VALUES(tokens_scope(call), request->owners.count < 0 ? DB_NULL : db_text(owners)),
      describe_on_rows);
}
