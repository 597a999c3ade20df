/* Serves requests of the management API that arrive through a wire protocol (server/api_relay.h).
 *
 * Such a request runs the same route as over HTTP, as the principal of its connection. The checks
 * in management.c do not apply: they protect browsers and passwords, and neither is involved. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "http/api/api.h"
#include "http/management/management_private.h"
#include "server/api_relay.h"

struct relay {
  struct exchange exchange;
  struct relayed_request relayed;
};

static void on_response(struct exchange *exchange, struct exchange_response *response) {
  struct relay *relay = container_of(exchange, struct relay, exchange);
  struct request *carrier = relay->relayed.request;
  carrier->on_cancel = NULL;
  carrier->outcome = api_outcome(response->status);
  relay->relayed.on_response(carrier, response->status, buffer_slice(&response->body));
  buffer_release(&response->body);
  free(exchange->path);
  free(relay);
}

/* No route waits for an event, so only a long computation needs to be stopped. */
static void on_cancel(struct request *carrier) {
  const struct relay *relay = carrier->state;
  struct api_call *call = relay->exchange.owner;
  if (carrier->client == NULL) atomic_store(&call->request.cancellation.is_requested, true);
}

static bool is_loopback(const char *address) {
  if (strncmp(address, "::ffff:", 7) == 0) address += 7;
  return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* The calls have a front end of their own, so that the audit log names the client's protocol. */
static struct front_end *prepare_front_end(struct management *management,
                                           const struct request *carrier) {
  management->api.front_end.services =
      *management->options.parts; /* the configuration may have changed */
  management->relay_protocol = api_protocol;
  management->relay_protocol.name = carrier->front_end->protocol->name;
  management->relay_front_end.services = management->api.front_end.services;
  management->relay_front_end.protocol = &management->relay_protocol;
  return &management->relay_front_end;
}

void management_relay(struct management *management, const struct relayed_request *relayed) {
  struct request *carrier = relayed->request;
  struct relay *relay = memory_allocate_zeroed(1, sizeof *relay);
  struct exchange *exchange = &relay->exchange;
  relay->relayed = *relayed;
  exchange->method = arena_copy_text(&carrier->arena, relayed->method);
  exchange->path = memory_format(API_PATH "%.*s", SLICE_PRINT(relayed->path));
  exchange->relayed_body = relayed->body;
  exchange->on_relayed_response = on_response;
  snprintf(exchange->peer, sizeof exchange->peer, "%s", client_peer(carrier->client));
  exchange->is_local = is_loopback(carrier->identity->address);
  carrier->state = relay;
  carrier->on_cancel = on_cancel;
  api_handle_relayed(&management->api, &management_api, prepare_front_end(management, carrier),
                     exchange, carrier);
}
