#include "endpoints.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/report.h"
#include "cluster/port_sharing.h"
#include "exposure.h"
#include "net/host.h"
#include "net/listener.h"
#include "net/socket.h"
#include "net/tls.h"
#include "security.h"

static bool is_wildcard(const char *host) {
  return !host || !*host || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

/* Advertises the configured address, or else the bound one. Clients cannot connect to a wildcard,
 * so it is replaced by an address of this host, or with TLS by its name, which a certificate is
 * more likely to contain. */
static void choose_advertised(struct endpoint *endpoint, const struct config_address *advertise) {
  const char *bound = endpoint->acceptor.address, *colon = strrchr(bound, ':');
  bool is_ipv6 = *bound == '[';
  char found[HOST_NAME_SIZE];
  snprintf(found, sizeof found, "%.*s", (int)(colon - bound) - 2 * is_ipv6, bound + is_ipv6);
  const char *host = is_wildcard(advertise->host) ? found : advertise->host;
  const char *port = advertise->port && atoi(advertise->port) ? advertise->port : colon + 1;
  bool is_guessed = is_wildcard(host);
  if (is_guessed && endpoint->tls) {
    host_name(found);
  } else if (is_guessed) {
    host_address(is_ipv6 ? AF_INET6 : AF_INET, found);
  }
  endpoint->advertised = memory_format(strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
  if (!is_guessed) return;
  report_event(REPORT_WARN,
               "no advertised address is set for a listener on all interfaces; set advertise if "
               "clients cannot reach the chosen one",
               "listener", endpoint->name, "advertise", endpoint->advertised, NULL);
}

/* Anonymous clients cannot be evicted. If other listeners require authentication, those without it
 * therefore divide half of the connections between them by default. */
static unsigned default_max_connections(const struct config_listeners *listeners,
                                        unsigned capacity) {
  unsigned anonymous = 0;
  for (unsigned i = 0; i < listeners->count; i++) {
    anonymous += listeners->items[i].authentication == CONFIG_AUTHENTICATION_NONE;
  }
  if (anonymous == 0 || anonymous == listeners->count) return 0;
  unsigned share = capacity / 2 / anonymous;
  return share ? share : 1;
}

static bool open_endpoint(struct endpoint *endpoint, const struct config *config,
                          const struct config_listener *settings, struct listener *listener) {
  endpoint->name = memory_copy_text(settings->name);
  endpoint->allows_anonymous = settings->authentication == CONFIG_AUTHENTICATION_NONE;
  endpoint->max_connections = settings->max_connections;
  if (endpoint->allows_anonymous && !endpoint->max_connections) {
    endpoint->max_connections =
        default_max_connections(&config->listeners, listener_capacity(listener));
  }
  endpoint->proxy_count = settings->proxy_count;
  endpoint->proxies = memory_allocate_zeroed(settings->proxy_count + 1, sizeof *endpoint->proxies);
  for (unsigned i = 0; i < settings->proxy_count; i++) endpoint->proxies[i] = settings->proxies[i];
  if (!security_open_tls(config, settings, &endpoint->tls)) return false;
  char *reason = NULL;
  const char *host = settings->address.host ? settings->address.host : "";
  const struct socket_sharing sharing = port_sharing_rule(config->database);
  if (listener_bind(listener, endpoint, host, settings->address.port, &sharing, &reason)) {
    reason = exposure_check_listener(config, settings, endpoint->acceptor.is_local);
  }
  if (reason) {
    report_event(REPORT_ERROR, "cannot start", "listener", endpoint->name, "reason", reason, NULL);
    free(reason);
    return false;
  }
  choose_advertised(endpoint, &settings->advertise);
  return true;
}

bool endpoints_open(struct endpoints *endpoints, const struct config *config,
                    struct listener *listener, uint64_t incarnation) {
  endpoints->count = config->listeners.count;
  endpoints->items = memory_allocate_zeroed(endpoints->count, sizeof *endpoints->items);
  for (unsigned i = 0; i < endpoints->count; i++) {
    if (!open_endpoint(&endpoints->items[i], config, &config->listeners.items[i], listener)) {
      return false;
    }
    port_sharing_claim(&endpoints->items[i].acceptor, incarnation);
  }
  security_export_expiry(endpoints->items);
  return true;
}

char *endpoints_check(const struct config *config) {
  char *reason = security_check_tls(config);
  const struct socket_sharing sharing = port_sharing_rule(config->database);
  for (unsigned i = 0; i < config->listeners.count && !reason; i++) {
    const struct config_address *address = &config->listeners.items[i].address;
    reason = socket_check_address(address->host ? address->host : "", address->port, &sharing);
  }
  return reason;
}

/* A reload cannot change the list of listeners, only the files that they use. */
void endpoints_reload(struct endpoints *endpoints, const struct config *config) {
  for (unsigned i = 0; i < endpoints->count; i++) {
    security_reload_tls(config, &config->listeners.items[i], endpoints->items[i].tls);
  }
  security_export_expiry(endpoints->items);
}

void endpoints_free(struct endpoints *endpoints) {
  for (unsigned i = 0; i < endpoints->count; i++) {
    struct endpoint *endpoint = &endpoints->items[i];
    tls_server_close(endpoint->tls);
    free(endpoint->name);
    free(endpoint->advertised);
    free(endpoint->proxies);
  }
  free(endpoints->items);
  *endpoints = (struct endpoints){0};
}
