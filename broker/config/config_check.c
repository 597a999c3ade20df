/* Cross-setting logic: derived values and validation of combinations. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "config/config_private.h"
#include "config/principal_rules.h"
#include "s3/s3.h"

static enum config_source source_of(const struct config *config, const char *name) {
  return config->values[config_setting_find(name)].source;
}

bool config_is_set(const struct config *config, const char *name) {
  return source_of(config, name) != CONFIG_FROM_DEFAULT;
}

int64_t config_retention_ms(const struct config *config) {
  return config->log_retention_hours < 0 ? -1 : config->log_retention_hours * 3600000;
}

void config_derive(struct config *config) {
  unsigned row = (unsigned)config_setting_find("consumer_heartbeat_check_ms");
  if (config->values[row].source != CONFIG_FROM_DEFAULT) return;
  if (config->consumer_heartbeat_check_ms < config->consumer_session_timeout_ms) return;
  int64_t half = config->consumer_session_timeout_ms / 2;
  config->consumer_heartbeat_check_ms = half ? half : 1;
  char *text = memory_format("%" PRId64, config->consumer_heartbeat_check_ms);
  config_set_value(config, row, CONFIG_FROM_DEFAULT,
                   "half of consumer_session_timeout_ms, which it must be below", text);
  free(text);
}

static bool check_heartbeat(const struct config *config, char **error) {
  static const char name[] = "consumer_heartbeat_check_ms";
  if (source_of(config, name) == CONFIG_FROM_DEFAULT) return true;
  if (config->consumer_heartbeat_check_ms < config->consumer_session_timeout_ms) return true;
  *error = memory_format("%s: %s: %" PRId64
                         " must be below consumer_session_timeout_ms, which is %" PRId64,
                         config_origin_of(config, name), name, config->consumer_heartbeat_check_ms,
                         config->consumer_session_timeout_ms);
  return false;
}

/* An empty flag usually comes from an unset shell variable, and would select another database. */
static bool check_target(const struct config *config, char **error) {
  bool has_database_flag = source_of(config, "database") == CONFIG_FROM_FLAG;
  if (source_of(config, "config") == CONFIG_FROM_FLAG && !*config->config) {
    *error = memory_copy_text("flag --config must not be empty");
  } else if (has_database_flag && !*config->database) {
    *error = memory_copy_text("flag --database must not be empty");
  } else if (has_database_flag && config->print) {
    *error =
        memory_copy_text("flag --database cannot be combined with --print, which uses no database");
  }
  return !*error;
}

static bool check_database(const struct config *config, const char *name, const char *conninfo,
                           char **error) {
  const char *problem = config_check_connection_string(conninfo);
  if (problem) *error = memory_format("%s: %s: %s", config_origin_of(config, name), name, problem);
  return !problem;
}

static bool check_file(const struct config *config, const char *name, const char *path,
                       bool required, char **error) {
  const char *problem = *path && access(path, R_OK) != 0 ? strerror(errno) : file_check_pem(path);
  if (!*path && required) {
    *error = memory_format("use_tls needs %s (%s)", name, config_origin_of(config, "use_tls"));
  } else if (problem) {
    *error = memory_format("%s: %s: %s: %s", config_origin_of(config, name), name, path, problem);
  }
  return !*error;
}

static bool check_tls(struct config *config, char **error) {
  if (config->listeners.is_listed) return config_listeners_check(config, error);
  if (config->use_tls) {
    return check_file(config, "tls_cert_path", config->tls_cert_path, true, error) &&
           check_file(config, "tls_key_path", config->tls_key_path, true, error) &&
           check_file(config, "tls_ca_path", config->tls_ca_path, config->require_client_cert,
                      error);
  }
  if (config->require_client_cert) {
    *error = memory_format("%s: require_client_cert needs use_tls",
                           config_origin_of(config, "require_client_cert"));
    return false;
  }
  if (*config->tls_cert_path && !config->http_use_tls) {
    config_warn(config, "%s: tls_cert_path is not used, because use_tls is off",
                config_origin_of(config, "tls_cert_path"));
  }
  return true;
}

/* Cursus reads its variables without a prefix, and its Helm charts turn on TLS and authentication
 * with them. A broker in that environment must not start unprotected by accident. */
static bool check_cursus_variable(const struct config *config, const char *variable, char **error) {
  const char *text = getenv(variable);
  bool is_on;
  if (!text || !*text || (config_parse_boolean(text, &is_on) && !is_on)) return true;
  if (source_of(config, variable) != CONFIG_FROM_DEFAULT) return true;
  *error = memory_format("environment %s: Cursus's variables are not read. Hint: Set %s%s.",
                         variable, CONFIG_ENVIRONMENT_PREFIX, variable);
  return false;
}

static bool check_crl(const struct config *config, char **error) {
  if (!*config->tls_crl_path) return true;
  for (unsigned i = 0; i < config->listeners.count; i++) {
    if (config->listeners.items[i].client_certificates != CONFIG_CERTIFICATES_NONE) {
      return check_file(config, "tls_crl_path", config->tls_crl_path, true, error);
    }
  }
  *error = memory_format("%s: tls_crl_path needs a listener that verifies client certificates",
                         config_origin_of(config, "tls_crl_path"));
  return false;
}

static bool check_mapping_rules(const struct config *config, char **error) {
  static const char name[] = "ssl_principal_mapping_rules";
  char *reason = NULL;
  principal_rules_free(principal_rules_parse(config->ssl_principal_mapping_rules, &reason));
  if (reason) *error = memory_format("%s: %s: %s", config_origin_of(config, name), name, reason);
  free(reason);
  return !*error;
}

/* An empty list is valid, because users can also be defined in the database. */
static bool check_users(const struct config *config, char **error) {
  const struct config_users *users = &config->sasl_users;
  if (!config->allow_everyone_if_no_acl_found && !config->enable_sasl) {
    *error = memory_copy_text("allow_everyone_if_no_acl_found: false requires enable_sasl");
    return false;
  }
  for (unsigned i = 0; config->enable_sasl && i < users->count; i++) {
    const char *problem = users->items[i].problem;
    for (unsigned j = 0; j < i && !problem; j++) {
      if (strcmp(users->items[j].principal, users->items[i].principal) == 0) {
        problem = "is listed twice";
      }
    }
    if (!problem) continue;
    *error =
        memory_format("%s: sasl_users: user %u (\"%s\") %s", config_origin_of(config, "sasl_users"),
                      i + 1, users->items[i].principal, problem);
    return false;
  }
  return true;
}

/* Plain HTTP is allowed only for a port forwarded to the user's own machine. */
static bool check_console(const struct config *config, char **error) {
  static const char *const prefixes[] = {"https://", "http://localhost", "http://127.0.0.1",
                                         "http://[::1]"};
  const char *url = config->console_url;
  for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
    size_t length = strlen(prefixes[i]);
    if (strncmp(url, prefixes[i], length) == 0 && (i == 0 || strchr(":/", url[length])))
      return true;
  }
  if (!*url) return true;
  *error = memory_format("%s: console_url must begin with https:// or http://localhost",
                         config_origin_of(config, "console_url"));
  return false;
}

static bool check_http(const struct config *config, char **error) {
  const char *name = "http_use_tls", *needed = NULL;
  if (config->require_metrics_auth && !config->enable_sasl) {
    name = "require_metrics_auth";
    needed = "enable_sasl";
  } else if (*config->http_tls_cert_path || *config->http_tls_key_path) {
    name = *config->http_tls_cert_path ? "http_tls_cert_path" : "http_tls_key_path";
    if (!config->http_use_tls) needed = "http_use_tls";
    if (!*config->http_tls_cert_path) needed = "http_tls_cert_path";
    if (!*config->http_tls_key_path) needed = "http_tls_key_path";
  } else if (config->http_use_tls && (!*config->tls_cert_path || !*config->tls_key_path)) {
    needed = "http_tls_cert_path and http_tls_key_path, or tls_cert_path and tls_key_path";
  }
  if (needed) {
    *error = memory_format("%s: %s needs %s", config_origin_of(config, name), name, needed);
    return false;
  }
  return check_file(config, "http_tls_cert_path", config->http_tls_cert_path, false, error) &&
         check_file(config, "http_tls_key_path", config->http_tls_key_path, false, error);
}

/* An attacker who can alter the key set can log in as any user, so plain HTTP is allowed only on
 * the loopback interface. */
static bool is_safe_jwks_url(const char *url) {
  static const char *const local[] = {"http://localhost", "http://127.0.0.1", "http://[::1]"};
  for (size_t i = 0; i < sizeof local / sizeof *local; i++) {
    if (strncmp(url, local[i], strlen(local[i])) != 0) continue;
    const char *rest = url + strlen(local[i]);
    if (*rest == ':') rest += 1 + strspn(rest + 1, "0123456789");
    return *rest == '/' || *rest == '\0';
  }
  return strncmp(url, "https://", 8) == 0 || strncmp(url, "file:/", 6) == 0;
}

/* Without an issuer and an audience, tokens issued for other services would be accepted. */
static bool check_oauth(const struct config *config, char **error) {
  static const char name[] = "sasl_oauthbearer_jwks_endpoint_url";
  const char *url = config->sasl_oauthbearer_jwks_endpoint_url, *missing = NULL;
  if (!*url) return true;
  if (!is_safe_jwks_url(url)) {
    *error = memory_format(
        "%s: invalid value \"%s\" for %s: expected https://, file:/// or http://localhost",
        config_origin_of(config, name), url, name);
    return false;
  }
  if (!*config->sasl_oauthbearer_sub_claim_name) missing = "sasl_oauthbearer_sub_claim_name";
  if (!*config->sasl_oauthbearer_expected_audience) missing = "sasl_oauthbearer_expected_audience";
  if (!*config->sasl_oauthbearer_expected_issuer) missing = "sasl_oauthbearer_expected_issuer";
  if (missing) {
    *error = memory_format("%s: %s needs %s", config_origin_of(config, name), name, missing);
    return false;
  }
  return check_file(config, "sasl_oauthbearer_jwks_endpoint_ca_path",
                    config->sasl_oauthbearer_jwks_endpoint_ca_path, false, error);
}

/* The options are filled in one at a time, so that an error names its setting. */
static bool check_remote_storage(struct config *config, char **error) {
  if (!*config->remote_storage_url) return true;
  struct s3_options options = {.endpoint = "", .encryption = "", .storage_class = ""};
  const struct {
    const char *name, *value, **option;
  } settings[] = {
      {"remote_storage_url", config->remote_storage_url, &options.url},
      {"remote_storage_endpoint", config->remote_storage_endpoint, &options.endpoint},
      {"remote_storage_encryption", config->remote_storage_encryption, &options.encryption},
      {"remote_storage_class", config->remote_storage_class, &options.storage_class}};
  for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
    const char *name = settings[i].name;
    *settings[i].option = settings[i].value;
    char *problem = s3_check_options(&options);
    if (!problem) continue;
    *error = memory_format("%s: %s: %s", config_origin_of(config, name), name, problem);
    free(problem);
    return false;
  }
  char *endpoint = s3_find_unprotected_endpoint(&options);
  if (endpoint) {
    config_warn(config,
                "the endpoint %s for remote storage does not use TLS, so its traffic can be read "
                "and altered on the network",
                endpoint);
  }
  free(endpoint);
  return true;
}

bool config_check(struct config *config, char **error) {
  return check_target(config, error) && check_heartbeat(config, error) &&
         check_database(config, "database", config->database, error) &&
         check_database(config, "standby_database", config->standby_database, error) &&
         check_cursus_variable(config, "USE_TLS", error) &&
         check_cursus_variable(config, "ENABLE_SASL", error) && check_tls(config, error) &&
         check_crl(config, error) && check_mapping_rules(config, error) &&
         check_users(config, error) && check_oauth(config, error) && check_console(config, error) &&
         check_http(config, error) && check_remote_storage(config, error);
}
