/* Loads the configured certificates and logs their status. File contents are never logged. */
#include "security.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "net/listener.h"
#include "net/tls.h"

#define EXPIRY_WARNING_SECONDS (30LL * 86400)

static struct tls_files files_of(const struct config *config) {
  return (struct tls_files){.certificate = config->tls_cert_path,
                            .key = config->tls_key_path,
                            .client_ca = config->tls_ca_path,
                            .requires_client_certificate = config->require_client_cert,
                            .ciphers = config->tls_ciphers,
                            .tls13_ciphers = config->tls13_ciphers,
                            .requires_tls13 = config->tls_min_version == CONFIG_TLS_1_3};
}

static void report_certificate(const struct config *config, const struct tls_server *tls) {
  static struct metric *expiry;
  if (!expiry) {
    expiry = metric_gauge(
        "pgcursus_tls_certificate_expiry_timestamp_seconds",
        "Expiry time of the current TLS certificate, in seconds since the Unix epoch.", NULL, NULL);
  }
  time_t at = (time_t)tls_server_expiry(tls);
  metric_set(metric_with(expiry, NULL, NULL), (double)at);
  struct tm fields;
  char text[32] = "";
  if (gmtime_r(&at, &fields)) strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &fields);
  time_t now = (time_t)(clock_wall_us() / 1000000);
  if (at < now) {
    report_event(REPORT_WARN, "the TLS certificate has expired: clients will reject it",
                 "certificate", config->tls_cert_path, "expired", text, NULL);
  } else if (at - now < EXPIRY_WARNING_SECONDS) {
    report_event(REPORT_WARN, "the TLS certificate expires soon", "certificate",
                 config->tls_cert_path, "expires", text, NULL);
  } else {
    report_event(REPORT_INFO, "TLS certificate loaded", "certificate", config->tls_cert_path,
                 "expires", text, NULL);
  }
}

bool security_open_tls(const struct config *config, struct tls_server **tls) {
  *tls = NULL;
  if (!config->use_tls) return true;
  const struct tls_files files = files_of(config);
  char *reason = NULL;
  *tls = tls_server_open(&files, &reason);
  if (*tls) {
    report_certificate(config, *tls);
    return true;
  }
  report_event(REPORT_ERROR, "cannot start with TLS", "reason", reason, NULL);
  free(reason);
  return false;
}

void security_reload_tls(const struct config *config, struct tls_server *tls) {
  if (!tls) return;
  const struct tls_files files = files_of(config);
  char *reason = NULL;
  if (tls_server_reload(tls, &files, &reason)) {
    report_certificate(config, tls);
    return;
  }
  report_event(REPORT_ERROR, "could not reload the TLS files; keeping the current ones", "reason",
               reason, NULL);
  free(reason);
}

void security_warn_unencrypted(const struct config *config, const struct listener *listener) {
  if (config->use_tls || listener_is_local(listener)) return;
  report_event(REPORT_WARN,
               "passwords and records are sent unencrypted: authentication is enabled, use_tls is "
               "off and the listener "
               "is reachable from other machines",
               "listen", listener_address(listener), NULL);
}
