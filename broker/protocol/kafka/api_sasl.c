/* SaslHandshake (KIP-43), SaslAuthenticate (KIP-152) and re-authentication (KIP-368), with the
 * mechanisms PLAIN (RFC 4616), SCRAM (KIP-84, RFC 5802) and OAUTHBEARER (KIP-255, RFC 7628).
 * Passwords and proofs are verified by auth/users.h, and tokens by auth/oauth.h. */
#include <stdlib.h>

#include "auth/oauthbearer.h"
#include "auth/sasl_plain.h"
#include "auth/scram.h"
#include "auth/users.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/login.h"
#include "server/access.h"
#include "server/bearer.h"
#include "server/request_audit.h"

enum login_mechanism {
  LOGIN_PLAIN,
  LOGIN_SCRAM_SHA256,
  LOGIN_SCRAM_SHA512,
  LOGIN_OAUTHBEARER, /* last, because it is offered only if it is configured */
  LOGIN_MECHANISMS
};

static const char *const mechanism_names[] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512",
                                              "OAUTHBEARER"};

enum login_step { LOGIN_BEGINS, LOGIN_AWAITS_PROOF, LOGIN_AWAITS_ACKNOWLEDGEMENT, LOGIN_IS_DONE };

/* SASL state. Referenced by the connection and by the request in progress, which may outlive it. */
struct kafka_login {
  struct user_proof proof;
  unsigned references;
  enum login_mechanism mechanism;
  enum login_step step;
  bool is_bare;
  struct scram scram;
  struct buffer reply;
  struct identity *previous; /* set during a re-authentication */
  const char *rejection;     /* static text; sent once the client has acknowledged the rejection */
};

bool kafka_login_is_bare(const struct kafka_client *client) {
  const struct kafka_login *login = client->login;
  return login && login->is_bare && login->step != LOGIN_IS_DONE;
}

static void login_release(struct kafka_login *login) {
  if (login == NULL || --login->references > 0) return;
  scram_release(&login->scram);
  buffer_release(&login->reply);
  identity_release(login->previous);
  free(login);
}

void kafka_login_end(struct kafka_client *client) {
  login_release(client->login);
  client->login = NULL;
}

static void sasl_count_session(const char *event) {
  static struct metric *sessions;
  if (sessions == NULL) {
    sessions =
        metric_counter("pgcursus_sasl_session_events_total",
                       "Events of Kafka SASL sessions with a limited lifetime: reauthenticated, "
                       "reauthentication_failed, or expired (the connection was closed).",
                       "event", NULL);
  }
  metric_add(metric_with(sessions, event, NULL), 1);
}

const char *kafka_login_report_expiry(void) {
  sasl_count_session("expired");
  return "the SASL session has expired";
}

/* ------------------------------------------------------------------ SaslHandshake */

/* Also computes the server signature, because the credential is available only here. */
static bool sasl_check_proof(struct user_proof *proof, const struct credential *credential) {
  struct kafka_login *login = container_of(proof, struct kafka_login, proof);
  if (!scram_is_proved(&login->scram, credential)) return false;
  login->reply.length = 0;
  scram_prove(&login->scram, credential, &login->reply);
  return true;
}

/* As in Kafka, only a session with a limited lifetime can be renewed, with the same mechanism and
 * not with SaslHandshake v0. */
static bool sasl_may_begin(const struct kafka_call *call, struct slice mechanism) {
  const struct kafka_client *client = kafka_client_of(call);
  if (!client_session_is_limited(&client->base)) {
    return client->login == NULL || client->login->step != LOGIN_IS_DONE;
  }
  return call->version > 0 &&
         slice_equals_text(mechanism, mechanism_names[client->login->mechanism]);
}

void kafka_handle_sasl_handshake(struct kafka_call *call) {
  const struct sasl_handshake_request *request = call->body;
  struct sasl_handshake_response *response = call->response;
  struct kafka_client *client = kafka_client_of(call);
  response->error_code = KAFKA_UNSUPPORTED_SASL_MECHANISM;
  if (!users_must_log_in(call->request.front_end->services.users) ||
      !sasl_may_begin(call, request->mechanism)) {
    response->error_code = KAFKA_ILLEGAL_SASL_STATE;
  } else {
    struct slice *mechanisms =
        arena_allocate(&call->request.arena, LOGIN_MECHANISMS * sizeof *mechanisms);
    int32_t count = call->request.front_end->services.oauth ? LOGIN_MECHANISMS : LOGIN_OAUTHBEARER;
    kafka_login_end(client);
    for (int32_t i = 0; i < count; i++) {
      mechanisms[i] = slice_text(mechanism_names[i]);
      if (!slice_equals(request->mechanism, mechanisms[i])) continue;
      client->login = memory_allocate_zeroed(1, sizeof *client->login);
      client->login->proof.is_good = sasl_check_proof;
      client->login->references = 1;
      client->login->mechanism = (enum login_mechanism)i;
      client->login->is_bare = call->version == 0;
      if (client_session_is_limited(&client->base)) {
        client->login->previous = identity_retain(call->request.identity);
      }
      response->error_code = KAFKA_NONE;
    }
    response->mechanisms.items = mechanisms;
    response->mechanisms.count = count;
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

static void sasl_fail(struct kafka_call *call, const char *reason) {
  struct sasl_authenticate_response *response = call->response;
  if (call->login->previous) sasl_count_session("reauthentication_failed");
  if (call->is_bare) {
    kafka_disconnect(call, "authentication failed");
    return;
  }
  response->error_code = KAFKA_SASL_AUTHENTICATION_FAILED;
  response->error_message =
      slice_text(arena_format(&call->request.arena, "authentication failed: %s", reason));
  response->auth_bytes = slice_text("");
  call->request.closes_client = true;
  kafka_respond(call);
}

/* The message does not reveal whether the user exists. */
static void sasl_reject(struct kafka_call *call) {
  sasl_fail(call, "invalid user name or password");
}

/* The session ends with its token or after connections_max_reauth_ms, whichever comes first. */
static void sasl_limit_session(struct kafka_call *call) {
  struct sasl_authenticate_response *response = call->response;
  int64_t now_us = clock_monotonic_us(), ends_us = call->request.identity->expires_us;
  int64_t max_us = call->request.config->connections_max_reauth_ms * 1000;
  if (max_us && (ends_us == 0 || now_us + max_us < ends_us)) ends_us = now_us + max_us;
  if (ends_us == 0) return;
  client_limit_session(call->request.client, ends_us);
  int64_t lifetime_ms = (ends_us - now_us) / 1000;
  response->session_lifetime_ms = lifetime_ms > 0 ? lifetime_ms : 1; /* 0 would mean no limit */
}

static void sasl_accept(struct kafka_call *call) {
  struct kafka_login *login = call->login;
  const struct identity *identity = call->request.identity;
  if (login->previous && strcmp(login->previous->principal, identity->principal) != 0) {
    audit_denial(&call->request, "reauthenticate", "user", slice_text(login->previous->principal));
    sasl_fail(call, "the principal cannot change during re-authentication");
    return;
  }
  if (login->previous) sasl_count_session("reauthenticated");
  login->step = LOGIN_IS_DONE;
  sasl_limit_session(call);
  sasl_respond(call, buffer_slice(&login->reply));
}

static void sasl_on_decided(struct request *request, const struct access_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->outcome == ACCESS_GRANTED && request->client) {
    sasl_accept(call);
  } else if (result->outcome == ACCESS_LOGIN_FAILED &&
             call->login->mechanism == LOGIN_OAUTHBEARER) {
    /* A token is rejected with a challenge, which the client acknowledges (RFC 7628, 3.2.3). */
    call->login->step = LOGIN_AWAITS_ACKNOWLEDGEMENT;
    call->login->rejection = result->reason;
    sasl_respond(call, slice_text(OAUTHBEARER_REJECTION));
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

static void sasl_authenticate_bearer(struct kafka_call *call, struct slice bytes) {
  struct oauthbearer_message message;
  if (call->login->step == LOGIN_AWAITS_ACKNOWLEDGEMENT) {
    sasl_fail(call, call->login->rejection);
  } else if (oauthbearer_decode(bytes, &message)) {
    bearer_login(&call->request, message.token, message.authorization_id, sasl_on_decided);
  } else {
    sasl_fail(call, "malformed OAUTHBEARER message");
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
  hex_format(text, slice_of(random, sizeof random));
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
  struct kafka_login *login = kafka_client_of(call)->login;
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
  } else if (login->mechanism == LOGIN_OAUTHBEARER) {
    sasl_authenticate_bearer(call, request->auth_bytes);
  } else if (login->step == LOGIN_BEGINS) {
    sasl_challenge(call, request->auth_bytes);
  } else {
    sasl_take_proof(call, request->auth_bytes);
  }
}
