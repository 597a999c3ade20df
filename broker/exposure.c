#include "exposure.h"

#include <stdlib.h>

#include "base/memory.h"
#include "net/socket.h"

#define ENABLE_SASL "Set enable_sasl"

static char *refuse(const char *port, const char *host, const char *remedy) {
  return memory_format(
      "%s would serve other machines without authentication: \"%s\" is not a loopback address. "
      "Hint: %s to require authentication, or set allow_unauthenticated if every client that can "
      "reach the port is trusted.",
      port, host && *host ? host : "*", remedy);
}

char *exposure_check_listener(const struct config *config, const struct config_listener *listener,
                              bool is_local) {
  bool allows_anonymous = listener->authentication == CONFIG_AUTHENTICATION_NONE;
  if (is_local || config->allow_unauthenticated) return NULL;
  if (listener->client_certificates == CONFIG_CERTIFICATES_REQUIRED) return NULL;
  if (config->enable_sasl && !allows_anonymous) return NULL;
  char *port = memory_format("listener \"%s\"", listener->name);
  char *error =
      refuse(port, listener->address.host,
             allows_anonymous ? ENABLE_SASL " and remove \"authentication: none\"" : ENABLE_SASL);
  free(port);
  return error;
}

/* Client certificates do not count here, because HTTP does not request them. */
char *exposure_check_http(const struct config *config, const char *setting, bool is_local) {
  if (is_local || config->allow_unauthenticated) return NULL;
  const char *host = config->http.host ? config->http.host : exposure_exporter_host(config);
  if (!config->enable_sasl) return refuse(setting, host, ENABLE_SASL);
  if (config->require_metrics_auth || !config_is_set(config, "require_metrics_auth")) return NULL;
  return refuse(setting, host, "Set require_metrics_auth to true");
}

bool exposure_protects_status(const struct config *config, bool is_local) {
  return config->require_metrics_auth || (!is_local && !config->allow_unauthenticated);
}

const char *exposure_exporter_host(const struct config *config) {
  if (!config->enable_exporter || !config->exporter_port) return NULL;
  const char *host =
      config->http.host ? config->http.host : config->listeners.items[0].address.host;
  return host ? host : "";
}

char *exposure_check(const struct config *config) {
  char *error = NULL;
  for (unsigned i = 0; i < config->listeners.count && !error; i++) {
    const struct config_listener *listener = &config->listeners.items[i];
    const char *host = listener->address.host ? listener->address.host : "";
    error = exposure_check_listener(config, listener, socket_host_is_local(host));
  }
  if (!error && config->http.host) {
    error = exposure_check_http(config, "http", socket_host_is_local(config->http.host));
  }
  const char *exporter_host = exposure_exporter_host(config);
  if (!error && exporter_host) {
    error = exposure_check_http(config, "exporter_port", socket_host_is_local(exporter_host));
  }
  return error;
}
