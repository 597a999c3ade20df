/* Loads the configured certificates and logs their status. File contents are never logged. */
#include "security.h"

#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/timestamp.h"
#include "net/endpoint.h"
#include "net/tls.h"

#define EXPIRY_WARNING_SECONDS (30LL * 86400)

static struct tls_files files_of(const struct config *config,
                                 const struct config_listener *listener) {
  bool verifies_clients = listener->client_certificates != CONFIG_CERTIFICATES_NONE;
  return (struct tls_files){
      .certificate = listener->tls_cert_path,
      .key = listener->tls_key_path,
      .client_ca = verifies_clients ? listener->tls_ca_path : NULL,
      .client_crl = config->tls_crl_path,
      .requires_client_certificate = listener->client_certificates == CONFIG_CERTIFICATES_REQUIRED,
      .ciphers = config->tls_ciphers,
      .tls13_ciphers = config->tls13_ciphers,
      .requires_tls13 = config->tls_min_version == CONFIG_TLS_1_3};
}

void security_export_expiry(const struct endpoint *endpoints) {
  int64_t earliest = INT64_MAX;
  for (const struct endpoint *endpoint = endpoints; endpoint; endpoint = endpoint->next) {
    int64_t at = endpoint->tls ? tls_server_expiry(endpoint->tls) : INT64_MAX;
    if (at < earliest) earliest = at;
  }
  if (earliest == INT64_MAX) return;
  struct metric_series *expiry = metric_plain_gauge(
      "pgcursus_tls_certificate_expiry_timestamp_seconds",
      "Earliest expiry time of the listeners' TLS certificates, in seconds since the Unix epoch.");
  metric_set(expiry, (double)earliest);
}

static void report_certificate(const char *path, const struct tls_server *tls) {
  time_t at = (time_t)tls_server_expiry(tls);
  char text[TIMESTAMP_SIZE];
  timestamp_format(text, at, TIMESTAMP_SECONDS);
  time_t now = (time_t)(clock_wall_us() / 1000000);
  if (at < now) {
    report_event(REPORT_WARN, "the TLS certificate has expired: clients will reject it",
                 "certificate", path, "expired", text, NULL);
  } else if (at - now < EXPIRY_WARNING_SECONDS) {
    report_event(REPORT_WARN, "the TLS certificate expires soon", "certificate", path, "expires",
                 text, NULL);
  } else {
    report_event(REPORT_INFO, "TLS certificate loaded", "certificate", path, "expires", text, NULL);
  }
}

char *security_check_tls(const struct config *config) {
  char *reason = NULL, *error = NULL;
  for (unsigned i = 0; i < config->listeners.count && !error; i++) {
    const struct config_listener *listener = &config->listeners.items[i];
    const struct tls_files files = files_of(config, listener);
    if (listener->tls) tls_server_close(tls_server_open(&files, &reason));
    if (reason) error = memory_format("listener \"%s\": %s", listener->name, reason);
  }
  free(reason);
  return error;
}

bool security_open_tls(const struct config *config, const struct config_listener *listener,
                       struct tls_server **tls) {
  *tls = NULL;
  if (!listener->tls) return true;
  const struct tls_files files = files_of(config, listener);
  char *reason = NULL;
  *tls = tls_server_open(&files, &reason);
  if (*tls) {
    report_certificate(files.certificate, *tls);
    return true;
  }
  report_event(REPORT_ERROR, "cannot start with TLS", "listener", listener->name, "reason", reason,
               NULL);
  free(reason);
  return false;
}

void security_reload_tls(const struct config *config, const struct config_listener *listener,
                         struct tls_server *tls) {
  if (!tls) return;
  const struct tls_files files = files_of(config, listener);
  char *reason = NULL;
  if (tls_server_reload(tls, &files, &reason)) {
    report_certificate(files.certificate, tls);
    return;
  }
  report_event(REPORT_ERROR, "could not reload the TLS files; keeping the current ones", "listener",
               listener->name, "reason", reason, NULL);
  free(reason);
}

void security_warn_unencrypted(const struct endpoint *endpoints) {
  for (const struct endpoint *endpoint = endpoints; endpoint; endpoint = endpoint->next) {
    if (endpoint->tls || endpoint->acceptor.is_local || endpoint->allows_anonymous) continue;
    report_event(
        REPORT_WARN,
        "passwords and records are sent unencrypted: authentication is enabled, use_tls is "
        "off and the listener is reachable from other machines",
        "listener", endpoint->name, "listen", endpoint->acceptor.address, NULL);
  }
}
