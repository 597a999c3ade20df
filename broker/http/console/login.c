/* The cookie signing key is the only secret held here. Never log it or a password. */
#include "http/console/login.h"

#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "auth/users.h"
#include "base/clock.h"
#include "base/text.h"
#include "cluster/broker_registry.h"
#include "http/console/api.h"
#include "http/console/console_private.h"
#include "http/json.h"
#include "server/access.h"

#define COOKIE "pgcursus"
#define SESSION_SECONDS (12LL * 3600)

static CONTROL_STATEMENT(session_key, .base.sql = "SELECT pgcursus_internal.session_key()",
                         .is_read_only = true);

/* ------------------------------------------------------------------ cookies */

static void append_hex(struct buffer *out, struct slice bytes) {
  for (size_t i = 0; i < bytes.length; i++) buffer_append_format(out, "%02x", bytes.data[i]);
}

/* Returns NULL for invalid input. */
static char *read_hex(struct arena *arena, struct slice digits) {
  char *text = arena_allocate(arena, digits.length / 2 + 1);
  for (size_t i = 0; i < digits.length / 2; i++) {
    char *end, pair[3] = {(char)digits.data[2 * i], (char)digits.data[2 * i + 1], '\0'};
    text[i] = (char)strtoul(pair, &end, 16);
    if (*end || text[i] == '\0') return NULL;
  }
  text[digits.length / 2] = '\0';
  return text;
}

/* Builds EXPIRY.PRINCIPAL.SIGNATURE in hex. Changing the user's password invalidates the
 * signature. */
static char *make_cookie(struct api_call *call, const char *principal, long long until) {
  struct slice key = slice_of(call->console->session_key, sizeof call->console->session_key);
  uint8_t signature[PASSWORD_HASH_SIZE], mark[PASSWORD_HASH_SIZE];
  struct buffer out = {0};
  buffer_append_format(&out, "%llx.", until);
  append_hex(&out, slice_text(principal));
  size_t length = out.length;
  users_fingerprint(call->request.front_end->services.users, slice_text(principal), mark);
  buffer_append(&out, mark, sizeof mark);
  password_digest(key, buffer_slice(&out), signature);
  buffer_cut(&out, length);
  buffer_append_u8(&out, '.');
  append_hex(&out, slice_of(signature, sizeof signature));
  char *cookie = arena_copy_text(&call->request.arena, buffer_slice(&out));
  buffer_release(&out);
  return cookie;
}

/* Verifies a cookie by recomputing it. Returns its principal, or NULL. */
static const char *read_cookie(struct api_call *call, const char *cookie) {
  struct slice rest = slice_text(cookie), until_digits, name_digits;
  if (!text_take_item(&rest, '.', &until_digits) || !text_take_item(&rest, '.', &name_digits)) {
    return NULL;
  }
  long long until = strtoll(cookie, NULL, 16);
  const char *principal = read_hex(&call->request.arena, name_digits);
  if (!principal || !*principal || until < clock_wall_us() / 1000000) return NULL;
  struct slice wanted = slice_text(make_cookie(call, principal, until));
  struct slice key = slice_of(call->console->session_key, sizeof call->console->session_key);
  uint8_t digests[2][PASSWORD_HASH_SIZE]; /* compared in constant time */
  password_digest(key, wanted, digests[0]);
  password_digest(key, slice_text(cookie), digests[1]);
  return password_hash_equals(digests[0], digests[1]) ? principal : NULL;
}

static void set_cookie(struct api_call *call, const char *value, long long seconds) {
  exchange_add_header(&call->reply, MHD_HTTP_HEADER_SET_COOKIE,
                      arena_format(&call->request.arena,
                                   COOKIE "=%s; Path=/; Max-Age=%lld; HttpOnly; SameSite=Strict%s",
                                   value, seconds, call->exchange->is_encrypted ? "; Secure" : ""));
}

/* The key is cached for the life of the process. */
static void on_key(struct request *request, const struct control_result *result) {
  struct api_call *call = (struct api_call *)request;
  struct console *console = call->console;
  if (result->status != CONTROL_OK) {
    api_reject_result(call, result);
    return;
  }
  struct slice key = db_get_bytes(result->rows, 0, 0);
  if (key.length != sizeof console->session_key) {
    api_reject(call, MHD_HTTP_INTERNAL_SERVER_ERROR, "failed",
               "The session_key of cluster_settings must have 32 bytes.");
    return;
  }
  memcpy(console->session_key, key.data, key.length);
  console->has_session_key = true;
  call->on_key(call);
}

static void with_key(struct api_call *call, void (*proceed)(struct api_call *call)) {
  call->on_key = proceed;
  if (call->console->has_session_key) {
    proceed(call);
  } else {
    request_query(&call->request, &session_key, NULL, on_key);
  }
}

/* ------------------------------------------------------------------ authentication */

static void on_login(struct request *request, const struct access_result *result) {
  struct api_call *call = (struct api_call *)request;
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

static void take_cookie(struct api_call *call) {
  if (!users_are_read(call->request.front_end->services.users)) {
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy", "The broker is starting. Try again.");
    return;
  }
  const char *principal = read_cookie(call, exchange_cookie(call->exchange, COOKIE));
  if (principal) request_authenticate(&call->request, principal, IDENTITY_PASSWORD);
  call->proceed(call);
}

void login_identify(struct api_call *call, void (*proceed)(struct api_call *call)) {
  const struct users *users = call->request.front_end->services.users;
  bool is_open = users_are_read(users) && !users_must_log_in(users);
  struct slice principal, password;
  call->proceed = proceed;
  if (!is_open &&
      exchange_credentials(call->exchange, &call->request.arena, &principal, &password)) {
    access_login(&call->request, principal, password, on_login);
  } else if (!is_open && exchange_cookie(call->exchange, COOKIE)) {
    with_key(call, take_cookie);
  } else {
    proceed(call);
  }
}

/* ------------------------------------------------------------------ routes */

/* Returns the session state that the pages need before rendering. */
void login_show(struct api_call *call) {
  const struct front_end *front_end = call->request.front_end;
  const char *principal = api_principal(call);
  unsigned permissions = CONFIG_PERMISSION_ALL;
  bool must_log_in = users_must_log_in(front_end->services.users);
  if (must_log_in &&
      (!principal || !users_find(front_end->services.users, slice_text(principal), &permissions))) {
    principal = NULL;
    permissions = 0;
  }
  struct json_object *response = json_object_new_object(), *names = json_object_new_array();
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (permissions & row->permission)
      json_object_array_add(names, json_object_new_string(row->name));
  }
  json_object_object_add(response, "login_required", json_object_new_boolean(must_log_in));
  json_object_object_add(response, "principal",
                         principal ? json_object_new_string(principal) : NULL);
  json_object_object_add(response, "permissions", names);
  json_object_object_add(response, "broker", json_object_new_string(front_end->services.broker_id));
  json_append_value(&call->reply.body, response);
  api_respond(call);
}

static void remember(struct api_call *call) {
  long long until = clock_wall_us() / 1000000 + SESSION_SECONDS;
  set_cookie(call, make_cookie(call, api_principal(call), until), SESSION_SECONDS);
  login_show(call);
}

static void on_authenticated(struct api_call *call) {
  with_key(call, remember);
}

void login_begin(struct api_call *call) {
  call->proceed = on_authenticated;
  access_login(&call->request, text_trim(api_text(call, "principal")), api_text(call, "password"),
               on_login);
}

void login_end(struct api_call *call) {
  set_cookie(call, "", 0);
  api_respond(call);
}
