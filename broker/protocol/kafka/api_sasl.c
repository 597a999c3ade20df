/* SaslHandshake (KIP-43) and SaslAuthenticate (KIP-152), with the mechanisms PLAIN (RFC 4616) and
 * SCRAM (KIP-84, RFC 5802). Passwords and proofs are verified by auth/users.h. */
#include <stdio.h>
#include <stdlib.h>

#include "auth/sasl_plain.h"
#include "auth/scram.h"
#include "auth/users.h"
#include "base/memory.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/login.h"
#include "server/access.h"

enum login_mechanism { LOGIN_PLAIN, LOGIN_SCRAM_SHA256, LOGIN_SCRAM_SHA512, LOGIN_MECHANISMS };

enum login_step { LOGIN_BEGINS, LOGIN_AWAITS_PROOF, LOGIN_IS_DONE };

/* SASL state. Referenced by the connection and by the request in progress, which may outlive it. */
struct kafka_login {
  struct user_proof proof; /* first */
  unsigned references;
  enum login_mechanism mechanism;
  enum login_step step;
  bool is_bare;
  struct scram scram;
  struct buffer reply;
};

bool kafka_login_is_bare(const struct kafka_client *client) {
  const struct kafka_login *login = client->login;
  return login && login->is_bare && login->step != LOGIN_IS_DONE;
}

static void login_release(struct kafka_login *login) {
  if (login == NULL || --login->references > 0) return;
  scram_release(&login->scram);
  buffer_release(&login->reply);
  free(login);
}

void kafka_login_end(struct kafka_client *client) {
  login_release(client->login);
  client->login = NULL;
}

/* ------------------------------------------------------------------ SaslHandshake */

/* Also computes the server signature, because the credential is available only here. */
static bool sasl_check_proof(struct user_proof *proof, const struct credential *credential) {
  struct kafka_login *login = (struct kafka_login *)proof;
  if (!scram_is_proved(&login->scram, credential)) return false;
  login->reply.length = 0;
  scram_prove(&login->scram, credential, &login->reply);
  return true;
}

void kafka_handle_sasl_handshake(struct kafka_call *call) {
  static const char *const names[] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"};
  const struct sasl_handshake_request *request = call->body;
  struct sasl_handshake_response *response = call->response;
  struct kafka_client *client = (struct kafka_client *)call->request.client;
  response->error_code = KAFKA_UNSUPPORTED_SASL_MECHANISM;
  if (client->login && client->login->step == LOGIN_IS_DONE) {
    response->error_code = KAFKA_ILLEGAL_SASL_STATE;
  } else if (users_must_log_in(
                 call->request.front_end->services.users)) { /* else no mechanisms are offered */
    struct slice *mechanisms =
        arena_allocate(&call->request.arena, LOGIN_MECHANISMS * sizeof *mechanisms);
    kafka_login_end(client);
    for (unsigned i = 0; i < LOGIN_MECHANISMS; i++) {
      mechanisms[i] = slice_text(names[i]);
      if (!slice_equals(request->mechanism, mechanisms[i])) continue;
      client->login = memory_allocate_zeroed(1, sizeof *client->login);
      client->login->proof.is_good = sasl_check_proof;
      client->login->references = 1;
      client->login->mechanism = (enum login_mechanism)i;
      client->login->is_bare = call->version == 0;
      response->error_code = KAFKA_NONE;
    }
    response->mechanisms.items = mechanisms;
    response->mechanisms.count = LOGIN_MECHANISMS;
  }
  kafka_respond(call);
}

/* ------------------------------------------------------------------ SaslAuthenticate */

static void sasl_respond(struct kafka_call *call, struct slice message) {
  struct sasl_authenticate_response *response = call->response;
  response->auth_bytes = message;
  if (!call->is_bare) {
    kafka_respond(call);
    return;
  }
  buffer_append_string(&call->request.output, message);
  kafka_finish_silently(call);
}

/* The message does not reveal whether the user exists. */
static void sasl_reject(struct kafka_call *call) {
  struct sasl_authenticate_response *response = call->response;
  if (call->is_bare) {
    kafka_disconnect(call, "authentication failed");
    return;
  }
  response->error_code = KAFKA_SASL_AUTHENTICATION_FAILED;
  response->error_message = slice_text("authentication failed: invalid user name or password");
  response->auth_bytes = slice_text("");
  call->request.closes_client = true;
  kafka_respond(call);
}

static void sasl_on_decided(struct request *request, const struct access_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  if (result->outcome == ACCESS_GRANTED) {
    call->login->step = LOGIN_IS_DONE;
    sasl_respond(call, buffer_slice(&call->login->reply));
  } else if (result->outcome == ACCESS_LOGIN_FAILED) {
    sasl_reject(call);
  } else {
    /* Clients treat an authentication error as fatal, but retry after a disconnect. */
    kafka_disconnect(call, "authentication is temporarily unavailable");
  }
}

static void sasl_authenticate_plain(struct kafka_call *call, struct slice message) {
  struct slice principal, password;
  if (sasl_plain_parse(message, &principal, &password)) {
    access_login(&call->request, principal, password, sasl_on_decided);
  } else {
    sasl_reject(call);
  }
}

static void sasl_challenge(struct kafka_call *call, struct slice message) {
  struct kafka_login *login = call->login;
  bool is_long = login->mechanism == LOGIN_SCRAM_SHA512;
  login->proof.algorithm = is_long ? PASSWORD_SHA512 : PASSWORD_SHA256;
  if (!scram_begin(&login->scram, login->proof.algorithm, message)) {
    sasl_reject(call);
    return;
  }
  struct credential_salt salt;
  users_find_salt(call->request.front_end->services.users, buffer_slice(&login->scram.user),
                  login->proof.algorithm, &salt);
  uint8_t random[24];
  char text[2 * sizeof random + 1];
  random_bytes(random, sizeof random);
  for (size_t i = 0; i < sizeof random; i++) snprintf(text + 2 * i, 3, "%02x", random[i]);
  scram_challenge(&login->scram, slice_of(salt.bytes, salt.length), salt.iterations,
                  slice_text(text), &login->reply);
  login->step = LOGIN_AWAITS_PROOF;
  sasl_respond(call, buffer_slice(&login->reply));
}

static void sasl_take_proof(struct kafka_call *call, struct slice message) {
  struct kafka_login *login = call->login;
  if (scram_take_proof(&login->scram, message)) {
    access_prove(&call->request, buffer_slice(&login->scram.user), &login->proof, sasl_on_decided);
  } else {
    sasl_reject(call);
  }
}

static void sasl_free(struct kafka_call *call) {
  login_release(call->login);
}

void kafka_handle_sasl_authenticate(struct kafka_call *call) {
  const struct sasl_authenticate_request *request = call->body;
  struct sasl_authenticate_response *response = call->response;
  struct kafka_login *login = ((struct kafka_client *)call->request.client)->login;
  if (login) {
    login->references++;
    call->login = login;
    call->on_free = sasl_free;
  }
  if (login == NULL || login->step == LOGIN_IS_DONE) {
    response->error_code = KAFKA_ILLEGAL_SASL_STATE;
    response->error_message = slice_text("SaslAuthenticate must follow SaslHandshake");
    response->auth_bytes = slice_text("");
    kafka_respond(call);
  } else if (login->mechanism == LOGIN_PLAIN) {
    sasl_authenticate_plain(call, request->auth_bytes);
  } else if (login->step == LOGIN_BEGINS) {
    sasl_challenge(call, request->auth_bytes);
  } else {
    sasl_take_proof(call, request->auth_bytes);
  }
}
