#include "admin/delegation_tokens.h"

#include <string.h>

#include "admin/scram_credentials.h"
#include "auth/users.h"
#include "base/base64.h"
#include "base/hex.h"
#include "base/reservation.h"
#include "group/classic_group.h"
#include "server/access.h"
#include "server/front_end.h"
#include "server/rows.h"

static CONTROL_STATEMENT(
    create_delegation_token,
    .base.sql =
        "SELECT outcome, issued_ms, expires_ms, ends_ms FROM "
        "pgcursus_internal.create_delegation_token($1, $2, $3, $4, $5, $6, $7, $8, $9)",
    .base.types = {DB_TEXT, DB_BYTEA, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_BYTEA, DB_TEXT_ARRAY,
                   DB_INT8},
    .audit = {"create_delegation_token", "delegation_token", 1});
enum created_column { CREATED_OUTCOME, CREATED_ISSUED_MS, CREATED_EXPIRES_MS, CREATED_MAX_MS };
static CONTROL_STATEMENT(change_delegation_token,
                         .base.sql =
                             "SELECT pgcursus_internal.change_delegation_token($1, $2, $3), "
                             "pgcursus_internal.delegation_token_state($1)",
                         .base.types = {DB_BYTEA, DB_TEXT, DB_INT8},
                         .audit = {"renew_delegation_token", "delegation_token", 0});
enum changed_column { CHANGED_EXPIRES_MS, CHANGED_STATE };
static CONTROL_STATEMENT(
    list_delegation_tokens,
    .base.sql =
        "SELECT token_id, hmac_digest, owner, requester, issued_ms, expires_ms, "
        "ends_ms, renewers FROM pgcursus_internal.list_delegation_tokens($1, $2)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY}, .is_read_only = true);
enum token_column {
  TOKEN_ID,
  TOKEN_HMAC_DIGEST,
  TOKEN_OWNER,
  TOKEN_REQUESTER,
  TOKEN_ISSUED_MS,
  TOKEN_EXPIRES_MS,
  TOKEN_MAX_MS,
  TOKEN_RENEWERS
};

/* A listed digest has this prefix, which tells it apart from a secret. The broker can then hash a
 * secret before it reaches PostgreSQL, which may log parameters. */
#define DIGEST_PREFIX "sha256:"
enum { DIGEST_PREFIX_LENGTH = sizeof DIGEST_PREFIX - 1 };

static struct slice listed_hmac(struct arena *arena, struct slice digest) {
  uint8_t *bytes = arena_try_allocate(arena, DIGEST_PREFIX_LENGTH + digest.length);
  if (bytes == NULL) return slice_text("");
  memcpy(bytes, DIGEST_PREFIX, DIGEST_PREFIX_LENGTH);
  if (digest.data) memcpy(bytes + DIGEST_PREFIX_LENGTH, digest.data, digest.length);
  return slice_of(bytes, DIGEST_PREFIX_LENGTH + digest.length);
}

static struct slice digest_of(struct arena *arena, struct slice hmac) {
  if (hmac.length == DIGEST_PREFIX_LENGTH + PASSWORD_HASH_SIZE &&
      memcmp(hmac.data, DIGEST_PREFIX, DIGEST_PREFIX_LENGTH) == 0) {
    return slice_of(hmac.data + DIGEST_PREFIX_LENGTH, PASSWORD_HASH_SIZE);
  }
  if (hmac.length != DELEGATION_TOKEN_HMAC_SIZE) return slice_text(""); /* matches no token */
  uint8_t *digest = arena_allocate(arena, PASSWORD_SHA512_SIZE);
  return slice_of(digest, password_sum(PASSWORD_SHA256, hmac, digest));
}

struct slice delegation_tokens_user(struct request *request) {
  return slice_text(arena_copy_text(&request->arena, slice_text(access_user(request))));
}

enum delegation_token_access delegation_tokens_check(struct request *request) {
  const struct users *users = request->front_end->services.users;
  struct slice user = slice_text(access_user(request));
  if (!users_must_log_in(users)) return DELEGATION_TOKENS_DISABLED;
  if (request->identity->source != IDENTITY_PASSWORD ||
      !slice_equals_text(user, request->identity->principal)) {
    return DELEGATION_TOKENS_NEED_PASSWORD;
  }
  return users_password_has_changed(users, request->identity) ? DELEGATION_TOKENS_OLD_PASSWORD
                                                              : DELEGATION_TOKENS_ALLOWED;
}

bool delegation_tokens_may_own(struct request *request, struct slice name) {
  return users_exists(request->front_end->services.users, name);
}

struct creation {
  struct delegation_token token;
  int64_t max_lifetime_ms;
  request_callback on_done;
  struct credential credentials[PASSWORD_ALGORITHMS];
};

/* The password is random, so the minimum of iterations suffices. */
static void create_derive(struct worker_job *job) {
  struct creation *creation = request_of_job(job)->state;
  struct slice hmac = creation->token.hmac;
  struct buffer password = {0};
  if (creation->token.encoding == DELEGATION_TOKEN_BASE64) {
    base64_append(&password, hmac);
  } else {
    hex_append(&password, hmac);
  }
  for (int algorithm = 0; algorithm < PASSWORD_ALGORITHMS; algorithm++) {
    struct credential *credential = &creation->credentials[algorithm];
    credential->algorithm = (enum password_algorithm)algorithm;
    credential->salt = credential_random_salt(CREDENTIAL_MIN_ITERATIONS);
    credential_derive(credential, buffer_slice(&password));
  }
  if (password.data) explicit_bzero(password.data, password.length);
  buffer_release(&password);
}

/* PostgreSQL compares the fingerprint again, because this broker may not have heard of a change. */
static void create_store(struct worker_job *job) {
  struct request *request = request_of_job(job);
  const struct creation *creation = request->state;
  const struct delegation_token *token = &creation->token;
  struct slice fingerprint =
      users_is_configured(request->front_end->services.users, token->requester)
          ? slice_of(NULL, 0)
          : slice_of(request->identity->fingerprint, PASSWORD_HASH_SIZE);
  request_query(request, &create_delegation_token,
                DB_VALUES(db_text(token->id), db_text(digest_of(&request->arena, token->hmac)),
                          scram_credentials_value(request, &creation->credentials[PASSWORD_SHA256]),
                          scram_credentials_value(request, &creation->credentials[PASSWORD_SHA512]),
                          db_text(token->owner), db_text(token->requester), db_text(fingerprint),
                          rows_text_array(request, &token->renewers, classic_name_is_valid),
                          db_number(creation->max_lifetime_ms)),
                creation->on_done);
}

void delegation_tokens_create(struct request *request, struct delegation_token *token,
                              int64_t max_lifetime_ms, request_callback on_done) {
  uint8_t *hmac = arena_allocate(&request->arena, DELEGATION_TOKEN_HMAC_SIZE);
  random_bytes(hmac, DELEGATION_TOKEN_HMAC_SIZE);
  token->hmac = slice_of(hmac, DELEGATION_TOKEN_HMAC_SIZE);
  token->id = classic_new_member_id(request, slice_text("token"));
  struct creation *creation = arena_allocate(&request->arena, sizeof *creation);
  *creation =
      (struct creation){.token = *token, .max_lifetime_ms = max_lifetime_ms, .on_done = on_done};
  request->state = creation;
  request->job = (struct worker_job){.run = create_derive, .done = create_store};
  worker_pool_submit(request->front_end->services.workers, &request->job);
}

enum delegation_token_outcome delegation_tokens_created(const struct control_result *result,
                                                        struct delegation_token *token) {
  struct slice outcome = db_get_bytes(result->rows, 0, CREATED_OUTCOME);
  if (slice_equals_text(outcome, "password_changed")) return DELEGATION_TOKEN_PASSWORD_CHANGED;
  if (slice_equals_text(outcome, "too_many")) {
    limit_report("delegation_tokens", "the owner has too many tokens");
    return DELEGATION_TOKEN_TOO_MANY;
  }
  token->issued_ms = db_get_int8(result->rows, 0, CREATED_ISSUED_MS);
  token->expires_ms = db_get_int8(result->rows, 0, CREATED_EXPIRES_MS);
  token->max_ms = db_get_int8(result->rows, 0, CREATED_MAX_MS);
  return DELEGATION_TOKEN_DONE;
}

void delegation_tokens_change(struct request *request, struct slice hmac, struct slice scope,
                              int64_t period_ms, request_callback on_done) {
  request_query(
      request, &change_delegation_token,
      DB_VALUES(db_text(digest_of(&request->arena, hmac)), db_text(scope), db_number(period_ms)),
      on_done);
}

enum delegation_token_outcome delegation_tokens_changed(const struct control_result *result,
                                                        int64_t *expires_ms) {
  if (!db_is_null(result->rows, 0, CHANGED_EXPIRES_MS)) {
    *expires_ms = db_get_int8(result->rows, 0, CHANGED_EXPIRES_MS);
    return DELEGATION_TOKEN_DONE;
  }
  if (db_is_null(result->rows, 0, CHANGED_STATE)) return DELEGATION_TOKEN_NOT_FOUND;
  return slice_equals_text(db_get_bytes(result->rows, 0, CHANGED_STATE), "expired")
             ? DELEGATION_TOKEN_EXPIRED
             : DELEGATION_TOKEN_OUT_OF_SCOPE;
}

void delegation_tokens_list(struct request *request, struct slice scope,
                            const struct name_list *owners, request_callback on_done) {
  request_query(request, &list_delegation_tokens,
                DB_VALUES(db_text(scope), rows_text_array(request, owners, classic_name_is_valid)),
                on_done);
}

struct delegation_tokens delegation_tokens_listed(struct request *request,
                                                  const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct delegation_tokens list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct delegation_token){
        .id = db_get_bytes(rows, row, TOKEN_ID),
        .hmac = listed_hmac(&request->arena, db_get_bytes(rows, row, TOKEN_HMAC_DIGEST)),
        .owner = db_get_bytes(rows, row, TOKEN_OWNER),
        .requester = db_get_bytes(rows, row, TOKEN_REQUESTER),
        .issued_ms = db_get_int8(rows, row, TOKEN_ISSUED_MS),
        .expires_ms = db_get_int8(rows, row, TOKEN_EXPIRES_MS),
        .max_ms = db_get_int8(rows, row, TOKEN_MAX_MS),
        .renewers = rows_array_to_names(&request->arena, db_get_bytes(rows, row, TOKEN_RENEWERS))};
  }
  return list;
}
