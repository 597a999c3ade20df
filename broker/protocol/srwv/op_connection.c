/* Ping and Authenticate (docs/reference/srwv-protocol.md#handshake). */
#include "base/clock.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/access.h"

void srwv_handle_ping(struct srwv_call *call) {
  struct srwv_pong_response *response = call->response;
  response->server_time = clock_wall_us() / 1000;
  srwv_respond(call);
}

static void authenticate_on_done(struct request *request, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  const struct srwv_authenticate_request *requested = call->body;
  struct srwv_authenticate_response *response = call->response;
  switch (result->outcome) {
    case ACCESS_GRANTED:
      response->principal = requested->principal;
      srwv_respond(call);
      break;
    case ACCESS_LOGIN_FAILED:
      srwv_fail(call, SRWV_AUTHENTICATION_FAILED,
                "authentication failed: invalid user name or password");
      break;
    case ACCESS_LOGIN_TIMED_OUT:
      srwv_fail(call, SRWV_TIMEOUT, "authentication timed out: too many concurrent logins");
      break;
    default:
      call->request.outcome = "availability";
      srwv_fail(call, SRWV_UNKNOWN_ERROR, "users have not been loaded yet");
  }
}

/* After a failed attempt the connection keeps its previous principal. */
void srwv_handle_authenticate(struct srwv_call *call) {
  const struct srwv_authenticate_request *request = call->body;
  access_login(&call->request, request->principal, request->token, authenticate_on_done);
}
