/* Never log a cookie or a password. */
#include "http/api/login.h"

#include <json-c/json.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "auth/oauthbearer.h"
#include "auth/users.h"
#include "base/hex.h"
#include "base/text.h"
#include "base/version.h"
#include "cluster/broker_registry.h"
#include "http/api/api.h"
#include "http/credentials.h"
#include "http/json.h"
#include "server/access.h"
#include "server/bearer.h"

#define COOKIE "pgcursus"
#define SESSION_SECONDS (12LL * 3600)

enum { SIGNATURE_SIZE = 12 }; /* bytes of the secret; the other 160 bits are random */

static CONTROL_STATEMENT(begin_session,
                         .base.sql = "SELECT pgcursus_internal.begin_console_session($1, $2, $3)",
                         .base.types = {DB_BYTEA, DB_TEXT, DB_INT4}, .is_repeatable = true);
static CONTROL_STATEMENT(find_session,
                         .base.sql = "SELECT pgcursus_internal.console_session_exists($1)",
                         .base.types = {DB_BYTEA}, .is_read_only = true);
static CONTROL_STATEMENT(end_session,
                         .base.sql = "SELECT pgcursus_internal.end_console_session($1)",
                         .base.types = {DB_BYTEA}, .is_repeatable = true);

/* ------------------------------------------------------------------ cookies */

/* Appends the signature of the text in `cookie`. */
static void append_signature(const struct api_call *call, struct buffer *cookie) {
  uint8_t signature[PASSWORD_HASH_SIZE];
  users_sign(call->request.front_end->services.users, buffer_slice(cookie), signature);
  hex_append(cookie, slice_of(signature, SIGNATURE_SIZE));
}

/* Builds PRINCIPAL.SECRET in hex. The secret is random bytes followed by a signature, which lets a
 * broker reject a forged cookie without a query. */
static char *make_cookie(struct api_call *call, const char *principal) {
  uint8_t random[CREDENTIALS_SECRET_SIZE - SIGNATURE_SIZE];
  struct buffer out = {0};
  random_bytes(random, sizeof random);
  hex_append(&out, slice_text(principal));
  buffer_append_u8(&out, '.');
  hex_append(&out, slice_of(random, sizeof random));
  append_signature(call, &out);
  char *cookie = arena_copy_text(&call->request.arena, buffer_slice(&out));
  buffer_release(&out);
  return cookie;
}

/* `cookie` is well-formed. */
static bool is_signed(const struct api_call *call, const char *cookie) {
  struct buffer expected = {0};
  buffer_append(&expected, cookie, strlen(cookie) - (size_t)2 * SIGNATURE_SIZE);
  append_signature(call, &expected);
  bool is_equal = CRYPTO_memcmp(expected.data, cookie, expected.length) == 0;
  buffer_release(&expected);
  return is_equal;
}

/* The principal that a cookie claims, or NULL if it is malformed. */
static const char *cookie_principal(struct api_call *call, const char *cookie) {
  return credentials_decode_cookie(cookie, &call->request.arena);
}

/* The value that the database stores for a well-formed cookie. It covers the user's fingerprint, so
 * that a password change, even in the configuration, ends the session. */
static struct slice cookie_verifier(struct api_call *call, const char *cookie) {
  uint8_t fingerprint[PASSWORD_HASH_SIZE];
  uint8_t *verifier = arena_allocate(&call->request.arena, PASSWORD_HASH_SIZE);
  users_fingerprint(call->request.front_end->services.users,
                    slice_text(cookie_principal(call, cookie)), fingerprint);
  password_digest(slice_text(cookie), slice_of(fingerprint, sizeof fingerprint), verifier);
  return slice_of(verifier, PASSWORD_HASH_SIZE);
}

/* Copies the request's cookie to `call->cookie`. False if it has no well-formed one. */
static bool read_cookie(struct api_call *call) {
  const char *cookie = exchange_cookie(call->exchange, COOKIE);
  if (cookie == NULL || cookie_principal(call, cookie) == NULL) return false;
  call->cookie = arena_copy_text(&call->request.arena, slice_text(cookie));
  return true;
}

static void set_cookie(struct api_call *call, const char *value, long long seconds) {
  exchange_add_header(&call->reply, MHD_HTTP_HEADER_SET_COOKIE,
                      arena_format(&call->request.arena,
                                   COOKIE "=%s; Path=/; Max-Age=%lld; HttpOnly; SameSite=Strict%s",
                                   value, seconds, call->exchange->is_encrypted ? "; Secure" : ""));
}

/* ------------------------------------------------------------------ authentication */

static void on_login(struct request *request, const struct access_result *result) {
  struct api_call *call = api_call_of(request);
  switch (result->outcome) {
    case ACCESS_GRANTED:
      call->proceed(call);
      break;
    case ACCESS_UNDECIDED:
      api_reject_result(call,
                        &(struct control_result){.status = result->status, .code = result->reason});
      break;
    case ACCESS_LOGIN_TIMED_OUT:
      api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy",
                 "Too many concurrent logins. Try again.");
      break;
    default:
      api_reject(call, MHD_HTTP_UNAUTHORIZED, "login_failed", "Invalid user name or password.");
  }
}

/* RFC 6750, section 3. */
static void on_bearer_login(struct request *request, const struct access_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->outcome == ACCESS_LOGIN_FAILED) {
    exchange_add_header(&call->reply, MHD_HTTP_HEADER_WWW_AUTHENTICATE,
                        "Bearer error=\"invalid_token\"");
    api_reject(call, MHD_HTTP_UNAUTHORIZED, "login_failed", "Authentication failed: %s.",
               result->reason);
  } else if (result->outcome == ACCESS_UNDECIDED) {
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy",
               "Cannot verify the token: %s. Try again.", result->reason);
  } else {
    on_login(request, result);
  }
}

/* Copies the token, because a worker thread reads it. False if the request has none. */
static bool read_bearer_token(struct api_call *call, struct slice *token) {
  const char *header = exchange_header(call->exchange, MHD_HTTP_HEADER_AUTHORIZATION);
  if (!oauthbearer_read_credentials(slice_text(header), token)) return false;
  *token = slice_text(arena_copy_text(&call->request.arena, *token));
  return true;
}

static void on_session_found(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  if (db_get_bool(result->rows, 0, 0)) {
    request_authenticate(request, cookie_principal(call, call->cookie), IDENTITY_SESSION);
  }
  call->proceed(call);
}

/* For a query about the session of a signed cookie. Responds and returns false if none is free. */
static bool take_query_slot(struct api_call *call) {
  exchange_claim_user(call->exchange, slice_text(cookie_principal(call, call->cookie)));
  if (exchange_may_query(call->exchange)) return true;
  api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy", "Too many concurrent logins. Try again.");
  return false;
}

/* Signatures need the cluster's key. Responds and returns false until it has been read. */
static bool require_users(struct api_call *call) {
  if (users_are_read(call->request.front_end->services.users)) return true;
  api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy", "The broker is starting. Try again.");
  return false;
}

static void take_cookie(struct api_call *call) {
  if (!require_users(call)) return;
  if (!is_signed(call, call->cookie)) {
    call->proceed(call);
    return;
  }
  if (!take_query_slot(call)) return;
  request_query(&call->request, &find_session,
                DB_VALUES(db_text(cookie_verifier(call, call->cookie))), on_session_found);
}

void login_identify(struct api_call *call, void (*proceed)(struct api_call *call)) {
  const struct users *users = call->request.front_end->services.users;
  bool is_open = users_are_read(users) && !users_must_log_in(users);
  struct slice principal, password, token;
  call->proceed = proceed;
  if (!is_open &&
      exchange_credentials(call->exchange, &call->request.arena, &principal, &password)) {
    exchange_claim_user(call->exchange, principal);
    access_login(&call->request, principal, password, on_login);
  } else if (!is_open && read_bearer_token(call, &token)) {
    bearer_login(&call->request, token, slice_of(NULL, 0), on_bearer_login);
  } else if (!is_open && read_cookie(call)) {
    take_cookie(call);
  } else {
    proceed(call);
  }
}

/* ------------------------------------------------------------------ routes */

/* Returns the session state that the pages need before rendering. */
void login_show(struct api_call *call) {
  const struct front_end *front_end = call->request.front_end;
  const char *principal = api_principal(call);
  struct user_rights rights = {.permissions = CONFIG_PERMISSION_ALL};
  bool must_log_in = users_must_log_in(front_end->services.users);
  if (must_log_in &&
      (!principal || !users_find(front_end->services.users, slice_text(principal), &rights))) {
    if (!identity_is_external(call->request.identity)) principal = NULL;
    rights.permissions = 0;
  }
  struct json_object *response = json_object_new_object(), *names = json_object_new_array();
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (rights.permissions & row->permission)
      json_object_array_add(names, json_object_new_string(row->name));
  }
  json_object_object_add(response, "login_required", json_object_new_boolean(must_log_in));
  json_object_object_add(response, "principal",
                         principal ? json_object_new_string(principal) : NULL);
  json_object_object_add(response, "permissions", names);
  json_object_object_add(response, "broker", json_object_new_string(front_end->services.broker_id));
  if (principal || !must_log_in) {
    json_object_object_add(response, "version", json_object_new_string(version_text));
  }
  json_append_value(&call->reply.body, response);
  api_respond(call);
}

static void on_session_stored(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  set_cookie(call, call->cookie, SESSION_SECONDS);
  login_show(call);
}

static void on_authenticated(struct api_call *call) {
  const char *principal = api_principal(call);
  if (principal == NULL) { /* the client has disconnected */
    api_respond(call);
    return;
  }
  if (!require_users(call)) return;
  call->cookie = make_cookie(call, principal);
  request_query(&call->request, &begin_session,
                DB_VALUES(db_text(cookie_verifier(call, call->cookie)),
                          db_text(slice_text(principal)), db_number(SESSION_SECONDS)),
                on_session_stored);
}

void login_begin(struct api_call *call) {
  call->proceed = on_authenticated;
  struct slice principal = api_text(call, "principal");
  struct user_rights rights;
  if (!users_find(call->request.front_end->services.users, principal, &rights))
    principal = text_trim(principal);
  exchange_claim_user(call->exchange, principal);
  access_login(&call->request, principal, api_text(call, "password"), on_login);
}

void login_end(struct api_call *call) {
  set_cookie(call, "", 0);
  if (api_principal(call) == NULL || !read_cookie(call) || !is_signed(call, call->cookie)) {
    api_respond(call);
    return;
  }
  if (!take_query_slot(call)) return;
  request_query(&call->request, &end_session,
                DB_VALUES(db_text(cookie_verifier(call, call->cookie))), api_respond_empty);
}
