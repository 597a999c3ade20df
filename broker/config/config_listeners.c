/* Parses the setting `listeners` from JSON in which all scalars are strings (see config_file.c).
 *
 * A key that an entry omits is inherited from the top-level settings, which are parsed earlier. An
 * empty list stands for one listener that inherits everything. Functions that return `char *`
 * return NULL or an allocated error message. */
#include <assert.h>
#include <errno.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/json_scan.h"
#include "base/text.h"
#include "config/config_private.h"

#define LISTENERS_MAX 16u
#define CONNECTIONS_MAX 1000000u /* as for max_client_connections */
#define NAME_MAX_LENGTH 64u
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

/* ------------------------------------------------------------------ values */

static char *invalid(const char *key, const char *text, const char *expected) {
  return memory_format("invalid value \"%s\" for %s: expected %s", text, key, expected);
}

static char *set_text(char **field, const char *text) {
  free(*field);
  *field = text ? memory_copy_text(text) : NULL;
  return NULL;
}

/* Appends the comma-separated ranges in `text`. */
static char *add_proxies(struct config_listener *listener, const char *text) {
  for (; *text; text += *text == ',') {
    size_t length = strcspn(text, ",");
    struct slice word = text_trim(slice_of(text, length));
    struct subnet subnet;
    if (!subnet_parse(word, &subnet)) {
      return memory_format(
          "invalid value \"%.*s\" for proxy_protocol_from: expected an IP address, or a range "
          "such as 10.0.0.0/8 with no bits set after the prefix",
          (int)word.length, (const char *)word.data);
    }
    listener->proxies =
        memory_resize(listener->proxies, array_bytes(listener->proxy_count + 1, sizeof subnet));
    listener->proxies[listener->proxy_count++] = subnet;
    text += length;
  }
  return NULL;
}

static char *read_proxies(struct config_listener *listener, struct json_object *value) {
  listener->proxy_count = 0;
  if (!json_object_is_type(value, json_type_array)) {
    return add_proxies(listener, json_object_get_string(value));
  }
  char *error = NULL;
  for (size_t i = 0; i < json_object_array_length(value) && !error; i++) {
    error = add_proxies(listener, json_object_get_string(json_object_array_get_idx(value, i)));
  }
  return error;
}

/* `words` are the three values of an enum, in order. */
static char *read_choice(unsigned *field, const char *key, const char *text,
                         const char *const words[static 3]) {
  for (*field = 0; *field < 3; ++*field) {
    if (strcasecmp(text, words[*field]) == 0) return NULL;
  }
  return memory_format("invalid value \"%s\" for %s: expected %s, %s or %s", text, key, words[0],
                       words[1], words[2]);
}

static char *read_max_connections(struct config_listener *listener, const char *text) {
  unsigned long count = strtoul(text, NULL, 10);
  if (text[strspn(text, "0123456789")] || count == 0 || count > CONNECTIONS_MAX) {
    return invalid("max_connections", text, "an integer from 1 to 1000000");
  }
  listener->max_connections = (unsigned)count;
  return NULL;
}

static char *read_key(struct config_listener *listener, const char *key,
                      struct json_object *value) {
  static const char *const authentication_modes[] = {"default", "required", "none"};
  static const char *const certificate_modes[] = {"none", "optional", "required"};
  if (strcmp(key, "proxy_protocol_from") == 0) return read_proxies(listener, value);
  const char *text = json_object_get_string(value);
  if (!json_object_is_type(value, json_type_string)) return invalid(key, text, "one value");
  if (strcmp(key, "name") == 0) return set_text(&listener->name, text);
  if (strcmp(key, "tls_cert_path") == 0) return set_text(&listener->tls_cert_path, text);
  if (strcmp(key, "tls_key_path") == 0) return set_text(&listener->tls_key_path, text);
  if (strcmp(key, "tls_ca_path") == 0) return set_text(&listener->tls_ca_path, text);
  if (strcmp(key, "max_connections") == 0) return read_max_connections(listener, text);
  if (strcmp(key, "address") == 0) {
    return config_parse_address(text, &listener->address) ? NULL : invalid(key, text, "HOST:PORT");
  }
  if (strcmp(key, "advertise") == 0) {
    return !*text || config_parse_address(text, &listener->advertise)
               ? NULL
               : invalid(key, text, "HOST:PORT");
  }
  if (strcmp(key, "tls") == 0) {
    return config_parse_boolean(text, &listener->tls) ? NULL : invalid(key, text, "true or false");
  }
  if (strcmp(key, "client_certificates") == 0) {
    return read_choice(&listener->client_certificates, key, text, certificate_modes);
  }
  if (strcmp(key, "authentication") == 0) {
    return read_choice(&listener->authentication, key, text, authentication_modes);
  }
  return memory_format(
      "unknown listener key \"%s\"; expected name, address, advertise, tls, client_certificates, "
      "tls_cert_path, tls_key_path, tls_ca_path, authentication, max_connections or "
      "proxy_protocol_from",
      key);
}

/* ------------------------------------------------------------------ one listener */

static char *inherit(const struct config *config, struct config_listener *listener) {
  listener->name = memory_copy_text("");
  listener->tls = config->use_tls;
  listener->tls_cert_path = memory_copy_text(config->tls_cert_path);
  listener->tls_key_path = memory_copy_text(config->tls_key_path);
  listener->tls_ca_path = memory_copy_text(config->tls_ca_path);
  return add_proxies(listener, config->proxy_protocol_from);
}

static unsigned default_certificate_mode(const struct config *config,
                                         const struct config_listener *listener) {
  if (!listener->tls) return CONFIG_CERTIFICATES_NONE;
  if (config->require_client_cert) return CONFIG_CERTIFICATES_REQUIRED;
  return *listener->tls_ca_path ? CONFIG_CERTIFICATES_OPTIONAL : CONFIG_CERTIFICATES_NONE;
}

static char *make_default(const struct config *config, struct config_listener *listener) {
  char *error = inherit(config, listener);
  set_text(&listener->name, CONFIG_DEFAULT_LISTENER);
  set_text(&listener->address.host, config->listen.host);
  set_text(&listener->address.port, config->listen.port);
  set_text(&listener->advertise.host, config->advertise.host);
  set_text(&listener->advertise.port, config->advertise.port);
  listener->client_certificates = default_certificate_mode(config, listener);
  return error;
}

static char *read_listener(const struct config *config, struct json_object *item,
                           struct config_listener *listener) {
  if (!json_object_is_type(item, json_type_object)) {
    return memory_copy_text("expected a mapping such as {name: inside, address: \"*:9000\"}");
  }
  char *error = inherit(config, listener);
  json_object_object_foreach(item, key, value) {
    if (!error) error = read_key(listener, key, value);
  }
  if (error) return error;
  if (!json_object_object_get_ex(item, "client_certificates", NULL)) {
    listener->client_certificates = default_certificate_mode(config, listener);
  }
  assert(listener->name); /* inherit() set it */
  size_t length = strspn(listener->name, NAME_CHARACTERS);
  if (length == 0 || length > NAME_MAX_LENGTH || listener->name[length]) {
    return invalid("name", listener->name, "1 to 64 letters, digits, underscores or hyphens");
  }
  return listener->address.port ? NULL
                                : memory_format("listener \"%s\" has no address", listener->name);
}

/* ------------------------------------------------------------------ the list */

char *config_listeners_parse(struct config *config, const char *text) {
  struct config_listeners *listeners = &config->listeners;
  config_listeners_free(listeners);
  struct json_object *list = json_scan_parse_own(slice_text(text));
  size_t count = json_object_array_length(list);
  listeners->items = memory_allocate_zeroed(count + 1, sizeof *listeners->items);
  listeners->is_listed = count > 0;
  char *error = NULL;
  if (count == 0) error = make_default(config, &listeners->items[listeners->count++]);
  if (count > LISTENERS_MAX) {
    error = memory_format("%zu listeners exceed the maximum of %u", count, LISTENERS_MAX);
  }
  for (size_t i = 0; i < count && !error; i++) {
    char *reason = read_listener(config, json_object_array_get_idx(list, i),
                                 &listeners->items[listeners->count++]);
    if (reason) error = memory_format("item %zu: %s", i + 1, reason);
    free(reason);
  }
  json_object_put(list);
  return error;
}

void config_listeners_free(struct config_listeners *listeners) {
  for (unsigned i = 0; i < listeners->count; i++) {
    struct config_listener *listener = &listeners->items[i];
    free(listener->name);
    free(listener->address.host);
    free(listener->address.port);
    free(listener->advertise.host);
    free(listener->advertise.port);
    free(listener->tls_cert_path);
    free(listener->tls_key_path);
    free(listener->tls_ca_path);
    free(listener->proxies);
  }
  free(listeners->items);
  *listeners = (struct config_listeners){0};
}

/* ------------------------------------------------------------------ combinations */

static char *check_file(const char *key, const char *path) {
  if (!*path) return memory_format("%s is not set", key);
  return access(path, R_OK) == 0 ? NULL : memory_format("%s: %s: %s", key, path, strerror(errno));
}

static char *check_security(const struct config *config, const struct config_listener *listener) {
  bool verifies_clients = listener->client_certificates != CONFIG_CERTIFICATES_NONE;
  if (listener->authentication == CONFIG_AUTHENTICATION_REQUIRED && !config->enable_sasl) {
    return memory_copy_text("\"authentication: required\" needs enable_sasl");
  }
  if (!listener->tls) {
    return verifies_clients ? memory_copy_text("client_certificates needs \"tls: true\"") : NULL;
  }
  char *error = check_file("tls_cert_path", listener->tls_cert_path);
  if (!error) error = check_file("tls_key_path", listener->tls_key_path);
  if (!error && verifies_clients) error = check_file("tls_ca_path", listener->tls_ca_path);
  return error;
}

static bool is_same_port(const struct config_address *a, const struct config_address *b) {
  return a->port && b->port && atoi(a->port) != 0 && atoi(a->port) == atoi(b->port);
}

/* Client ports are bound with SO_REUSEPORT, so the kernel would not reject a duplicate port. It
 * would distribute clients between two listeners with different rules. */
static char *check_distinct(const struct config_listener *listener,
                            const struct config_listener *earlier) {
  if (strcasecmp(listener->name, earlier->name) == 0) {
    return memory_copy_text("the name is listed twice");
  }
  if (is_same_port(&listener->address, &earlier->address)) {
    return memory_format("port %s is already used by listener \"%s\"", listener->address.port,
                         earlier->name);
  }
  if (is_same_port(&listener->advertise, &earlier->advertise) &&
      strcasecmp(listener->advertise.host, earlier->advertise.host) == 0) {
    return memory_format("%s:%s is already advertised by listener \"%s\"", listener->advertise.host,
                         listener->advertise.port, earlier->name);
  }
  return NULL;
}

/* The list replaces the addresses of the default listener. An environment variable only causes a
 * warning, because a container image may have set it. */
static char *check_replaced_settings(struct config *config) {
  static const char *const names[] = {"listen", "broker_port", "advertise",
                                      "advertised_client_host", "advertised_broker_port"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
    int row = config_setting_find(names[i]);
    const struct config_value *value = &config->values[row];
    if (strcmp(value->text, config_settings[row].default_text) == 0) continue;
    if (value->source != CONFIG_FROM_ENVIRONMENT) {
      return memory_format("%s: %s cannot be combined with listeners (%s); put it into that list",
                           value->origin, names[i], config_origin_of(config, "listeners"));
    }
    config_warn(config, "%s: %s is not used, because listeners is set", value->origin, names[i]);
  }
  return NULL;
}

bool config_listeners_check(struct config *config, char **error) {
  const struct config_listeners *listeners = &config->listeners;
  *error = check_replaced_settings(config);
  for (unsigned i = 0; i < listeners->count && !*error; i++) {
    const struct config_listener *listener = &listeners->items[i];
    char *problem = check_security(config, listener);
    for (unsigned j = 0; j < i && !problem; j++) {
      problem = check_distinct(listener, &listeners->items[j]);
    }
    if (!problem) continue;
    *error = memory_format("%s: listeners: listener \"%s\": %s",
                           config_origin_of(config, "listeners"), listener->name, problem);
    free(problem);
  }
  return !*error;
}
