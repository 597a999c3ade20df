/* Checks where a request comes from and dispatches it to the pages or to an API. Authorization is
 * done by the API.
 *
 * The console accepts local clients, and clients that use TLS, on this port or to the proxy of
 * console_url. Any other client would send passwords and read records in plaintext. */
#include "http/management/management.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "auth/users.h"
#include "base/memory.h"
#include "base/text.h"
#include "group/park.h"
#include "http/api/api.h"
#include "http/api/long_poll.h"
#include "http/exchange.h"
#include "http/host.h"
#include "http/management/history.h"
#include "http/management/management_private.h"
#include "http/management/pages.h"
#include "http/registry_api/schemas.h"
#include "http/rest/exposure.h"
#include "http/rest/rest.h"
#include "net/budget.h"

/* ------------------------------------------------------------------ origin checks */

static bool is_authority(const char *value, struct slice authority) {
  return value && slice_equals_ignoring_case(slice_text(value), authority);
}

/* Checks the Host header, to defend against DNS rebinding. */
static bool names_this_machine(const char *host) {
  static const char *const names[] = {"localhost", "127.0.0.1", "[::1]"};
  for (size_t i = 0; host && i < sizeof names / sizeof *names; i++) {
    size_t length = strlen(names[i]);
    if (strncasecmp(host, names[i], length) == 0 && (!host[length] || host[length] == ':')) {
      return true;
    }
  }
  return false;
}

static bool is_https(const char *url) {
  return strncmp(url, "https:", 6) == 0;
}

/* A URL without TLS is that of a forwarded port, which has all loopback names. A page can set
 * X-Forwarded-Host itself, so it counts only where a login is required as well. */
static bool came_by_url(const struct exchange *exchange, const char *url) {
  const char *host = exchange_header(exchange, MHD_HTTP_HEADER_HOST);
  if (!is_https(url)) return *url != '\0' && names_this_machine(host);
  struct slice authority = host_authority_of(url);
  return is_authority(host, authority) ||
         is_authority(exchange_header(exchange, "X-Forwarded-Host"), authority);
}

static bool came_by_proxy(const struct exchange *exchange) {
  return exchange_header(exchange, "X-Forwarded-For") || exchange_header(exchange, "Forwarded");
}

/* Returns NULL, or the reason for denying access. */
static const char *check_origin(const struct management *management, struct exchange *exchange) {
  const struct config *config = management->api.front_end.services.config;
  const struct users *users = management->api.front_end.services.users;
  if (came_by_url(exchange, config->console_url)) {
    if (!is_https(config->console_url)) return NULL;
    exchange->is_encrypted = true;
  } else if (exchange->is_local && !came_by_proxy(exchange) &&
             names_this_machine(exchange_header(exchange, MHD_HTTP_HEADER_HOST))) {
    return NULL;
  }
  if (exchange->is_encrypted) {
    if (users_must_log_in(users)) return NULL;
    return users_are_read(users) ? "Remote access to the console requires authentication. Start "
                                   "the broker with enable_sasl."
                                 : "The broker is starting. Try again in a moment.";
  }
  return "The console accepts only local or TLS connections. For remote access, run ssh -L "
         "9080:127.0.0.1:9080 HOST and open http://localhost:9080/, or set http_use_tls, or put a "
         "TLS proxy in front of it and set console_url.";
}

static bool begins_with(const char *text, const char *beginning) {
  return strncmp(text, beginning, strlen(beginning)) == 0;
}

static bool is_json(const char *type) {
  return type && (begins_with(type, "application/json") ||
                  begins_with(type, "application/vnd.schemaregistry"));
}

/* CSRF protection for modifying requests. A browser cannot send cross-origin JSON without a CORS
 * preflight, and cannot omit the Origin header. Other clients send no Origin and pass. */
static bool is_cross_site(const struct management *management, const struct exchange *exchange) {
  if (strcmp(exchange->method, "GET") == 0 || strcmp(exchange->method, "HEAD") == 0) return false;
  const char *origin = exchange_header(exchange, MHD_HTTP_HEADER_ORIGIN);
  const char *type = exchange_header(exchange, MHD_HTTP_HEADER_CONTENT_TYPE);
  if (exchange->has_body && !is_json(type)) return true;
  if (origin == NULL) return false;
  struct slice authority = host_authority_of(origin);
  const char *url = management->api.front_end.services.config->console_url;
  return !is_authority(exchange_header(exchange, MHD_HTTP_HEADER_HOST), authority) &&
         !(*url && slice_equals(host_authority_of(url), authority));
}

/* ------------------------------------------------------------------ dispatch */

static void send_to_pages(struct exchange *exchange) {
  struct exchange_response response = {.status = MHD_HTTP_SEE_OTHER};
  exchange_add_header(&response, MHD_HTTP_HEADER_LOCATION, PAGES_PATH);
  exchange_add_header(&response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
  exchange_respond(exchange, &response);
}

/* Clients of the schema registry and the REST API may connect from any host, like other broker
 * clients. Browser requests get the console's origin checks. */
static void serve_clients(struct management *management, const struct api *api,
                          struct exchange *exchange) {
  bool is_from_page = exchange_header(exchange, MHD_HTTP_HEADER_ORIGIN);
  if (is_cross_site(management, exchange) || (is_from_page && check_origin(management, exchange))) {
    exchange_refuse(
        exchange, MHD_HTTP_FORBIDDEN,
        "Requests must have Content-Type: application/json and must not be cross-origin.");
  } else {
    api_handle(&management->api, api, exchange);
  }
}

static bool is_console_route(const struct config *config, const struct exchange *exchange) {
  return config->enable_console && api_match(&management_api, exchange) == API_ROUTE;
}

/* Returns NULL, or the reason why the REST API does not serve this client. */
static const char *check_exposure(const struct services *parts, const struct exchange *exchange) {
  const char *url = parts->config->console_url;
  bool by_tls_proxy = is_https(url) && came_by_url(exchange, url);
  return rest_check_exposure(parts, exchange->is_local && !came_by_proxy(exchange) && !by_tls_proxy,
                             exchange->is_encrypted || by_tls_proxy);
}

/* The REST API and the management API have the same prefix. */
static bool is_for_rest_api(const struct config *config, const struct exchange *exchange) {
  if (!config->enable_rest_api || !begins_with(exchange->path, API_PATH "/")) return false;
  enum api_match match = api_match(&rest_api, exchange);
  return match == API_ROUTE || !config->enable_console ||
         match > api_match(&management_api, exchange);
}

void management_handle(struct management *management, struct exchange *exchange) {
  struct services *parts = &management->api.front_end.services;
  *parts = *management->options.parts; /* the configuration may have been reloaded */
  const char *path = exchange->path;
  if (exchange->is_status) {
    api_handle(&management->api, &status_api, exchange);
    return;
  }
  if (parts->config->enable_schema_registry && api_has(&registry_api, path)) {
    serve_clients(management, &registry_api, exchange);
    return;
  }
  if (is_for_rest_api(parts->config, exchange)) {
    const char *denial = check_exposure(parts, exchange);
    if (denial == NULL) {
      serve_clients(management, &rest_api, exchange);
      return;
    }
    if (!is_console_route(parts->config, exchange) || check_origin(management, exchange)) {
      exchange_refuse(exchange, MHD_HTTP_FORBIDDEN, denial);
      return;
    }
  }
  if (!parts->config->enable_console) {
    exchange_refuse(exchange, MHD_HTTP_NOT_FOUND, "not found; try /live, /ready or /health");
    return;
  }
  bool is_page = begins_with(path, PAGES_PATH), is_api = begins_with(path, API_PATH "/");
  if (!is_page && !is_api && strcmp(path, "/") != 0 && strcmp(path, "/console") != 0) {
    exchange_refuse(exchange, MHD_HTTP_NOT_FOUND,
                    "not found; try /live, /ready, /health, /metrics or /console/");
    return;
  }
  const char *denial = check_origin(management, exchange);
  if (denial) {
    exchange_refuse(exchange, MHD_HTTP_FORBIDDEN, denial);
  } else if (is_cross_site(management, exchange)) {
    exchange_refuse(
        exchange, MHD_HTTP_FORBIDDEN,
        "Requests must have Content-Type: application/json and must not be cross-origin.");
  } else if (is_api) {
    api_handle(&management->api, &management_api, exchange);
  } else if (strcmp(exchange->method, "GET") != 0 && strcmp(exchange->method, "HEAD") != 0) {
    exchange_refuse(exchange, MHD_HTTP_METHOD_NOT_ALLOWED, "method not allowed");
  } else if (is_page) {
    pages_handle(management->pages, exchange);
  } else {
    send_to_pages(exchange);
  }
}

/* ------------------------------------------------------------------ lifecycle */

struct management *management_open(const struct management_options *options) {
  struct management *management = memory_allocate_zeroed(1, sizeof *management);
  management->options = *options;
  management->api.front_end.protocol = &api_protocol;
  management->api.account = memory_account_open(options->parts->budget);
  long_polls_register_metrics();
  management->pages = pages_open();
  management->history = history_open(options);
  return management;
}

void management_notify(struct management *management, const char *text) {
  static const struct notification_handler handlers[] = {{"group ", parked_on_notification},
                                                         {NULL, NULL}};
  notification_dispatch(handlers, &management->api.front_end, text);
}

void management_check_users(struct management *management) {
  long_polls_check_rights(management->api.long_polls);
}

void management_drain(struct management *management) {
  management->api.front_end.is_draining = true;
  long_polls_stop(management->api.long_polls);
}

void management_close(struct management *management) {
  if (management == NULL) return;
  history_close(management->history);
  memory_account_close(management->api.account);
  pages_close(management->pages);
  buffer_release(&management->server);
  free(management);
}
