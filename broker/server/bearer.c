#include "server/bearer.h"

#include "auth/oauth.h"
#include "server/request.h"
#include "server/request_audit.h"

struct bearer_login {
  struct oauth_login login;
  struct request *request;
  access_done *on_done;
};

static void bearer_on_verified(struct oauth_login *login, enum oauth_outcome outcome) {
  struct bearer_login *bearer = container_of(login, struct bearer_login, login);
  struct request *request = bearer->request;
  struct access_result result = {.outcome = ACCESS_LOGIN_TIMED_OUT};
  request->on_cancel = NULL;
  if (outcome == OAUTH_ACCEPTED && request->client) {
    request_authenticate(request, login->claims.subject, IDENTITY_OAUTH);
    request->identity->expires_us = login->expires_us;
    result.outcome = ACCESS_GRANTED;
  } else if (outcome == OAUTH_REJECTED) {
    audit_login(request->front_end, request->identity, slice_of(NULL, 0), IDENTITY_OAUTH, false);
    result.outcome = ACCESS_LOGIN_FAILED;
    result.reason = jwt_verdict_message(login->verdict);
  } else if (outcome == OAUTH_NO_KEYS) {
    result = (struct access_result){.outcome = ACCESS_UNDECIDED,
                                    .status = CONTROL_UNAVAILABLE,
                                    .reason = "the OAuth issuer's key set is unavailable"};
  }
  bearer->on_done(request, &result);
}

/* A login continues when the client's previous session expires or its permissions change. */
static void bearer_on_cancel(struct request *request) {
  struct bearer_login *bearer = request->state;
  if (request->client == NULL || request->front_end->is_draining) oauth_cancel(&bearer->login);
}

void bearer_login(struct request *request, struct slice token, struct slice authorization_id,
                  access_done *on_done) {
  struct oauth *oauth = request->front_end->services.oauth;
  if (oauth == NULL) {
    on_done(request,
            &(struct access_result){.outcome = ACCESS_LOGIN_FAILED,
                                    .reason = "this broker does not accept bearer tokens"});
    return;
  }
  struct bearer_login *bearer = arena_allocate_zeroed(&request->arena, sizeof *bearer);
  bearer->login = (struct oauth_login){
      .token = token,
      .authorization_id = authorization_id,
      .address = arena_copy_text(&request->arena, slice_text(request->identity->address)),
      .deadline_us = request->deadline_us,
      .on_done = bearer_on_verified};
  bearer->request = request;
  bearer->on_done = on_done;
  request->state = bearer;
  request->on_cancel = bearer_on_cancel;
  oauth_verify(oauth, &bearer->login);
}
