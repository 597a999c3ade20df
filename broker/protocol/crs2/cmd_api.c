/* API_REQUEST, an extension of pgcursus that carries a request of the management API. */
#include "protocol/crs2/call.h"
#include "protocol/crs2/handlers.h"
#include "server/api_relay.h"

static void on_response(struct request *request, unsigned status, struct slice body) {
  struct call *call = call_of(request);
  buffer_append_format(&call->text, "{\"status\":%u,\"body\":", status);
  buffer_append_slice(&call->text, body.length ? body : slice_text("null"));
  buffer_append_u8(&call->text, '}');
  call_set_charge(call, request->charged + call->text.capacity);
  call_reply_built(call, call->text.length, call_build_text, NULL);
}

void handle_api_request(struct call *call) {
  const struct api_relay *relay = call->request.front_end->services.api_relay;
  relay->serve(relay->context, &(struct relayed_request){.request = &call->request,
                                                         .method = call->arguments.method,
                                                         .path = call->arguments.path,
                                                         .body = call->arguments.message,
                                                         .on_response = on_response});
}
