#include "http/rest/exposure.h"

#include <string.h>
#include <strings.h>

#include "config/config.h"
#include "net/endpoint.h"
#include "server/front_end.h"

#define DENIAL(reason)                                                     \
  "The REST API accepts only the clients that a listener accepts. " reason \
  " Set rest_allow_any_client to lift this restriction."

/* Whether every machine that reaches the HTTP port also reaches the listener. */
static bool covers_http_address(const struct config *config,
                                const struct config_listener *listener) {
  const char *host = listener->address.host;
  return host == NULL || *host == '\0' || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0 ||
         strcasecmp(host, config->http.host) == 0;
}

const char *rest_check_exposure(const struct services *services, bool is_local, bool is_encrypted) {
  const struct config *config = services->config;
  const struct endpoint *endpoint = services->endpoints;
  const char *denial = NULL;
  if (config->rest_allow_any_client) return NULL;
  for (unsigned i = 0; i < config->listeners.count; i++, endpoint = endpoint->next) {
    const struct config_listener *listener = &config->listeners.items[i];
    if (listener->client_certificates == CONFIG_CERTIFICATES_REQUIRED) {
      denial = DENIAL("A listener requires a client certificate, which HTTP does not request.");
    } else if (!is_local &&
               (endpoint->acceptor.is_local || !covers_http_address(config, listener))) {
      denial = DENIAL("A listener is bound to a loopback address, or to fewer than the HTTP port.");
    } else if (!is_local && listener->tls && !is_encrypted) {
      denial = DENIAL("A listener requires TLS; see http_use_tls.");
    } else {
      return NULL;
    }
  }
  return denial;
}
