#include "http_tls.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "net/tls.h"

static struct tls_files files_of(const struct config *config) {
  bool has_own = *config->http_tls_cert_path;
  return (struct tls_files){
      .certificate = has_own ? config->http_tls_cert_path : config->tls_cert_path,
      .key = has_own ? config->http_tls_key_path : config->tls_key_path,
      .ciphers = config->tls_ciphers,
      .tls13_ciphers = config->tls13_ciphers,
      .requires_tls13 = config->tls_min_version == CONFIG_TLS_1_3};
}

static void report_certificate(const struct tls_files *files, const struct tls_server *tls) {
  struct metric_series *expiry = metric_plain_gauge(
      "pgcursus_http_tls_certificate_expiry_timestamp_seconds",
      "Expiry time of the HTTP port's certificate, in seconds since the Unix epoch.");
  metric_set(expiry, (double)tls_server_expiry(tls));
  report_event(REPORT_INFO, "HTTP certificate loaded", "certificate", files->certificate, NULL);
}

struct tls_server *http_tls_open(const struct config *config, char **reason) {
  const struct tls_files files = files_of(config);
  struct tls_server *tls = tls_server_open(&files, reason);
  if (tls) report_certificate(&files, tls);
  return tls;
}

char *http_tls_check(const struct config *config) {
  const struct tls_files files = files_of(config);
  char *reason = NULL;
  if (config->http_use_tls) tls_server_close(tls_server_open(&files, &reason));
  char *error = reason ? memory_format("HTTP port: %s", reason) : NULL;
  free(reason);
  return error;
}

void http_tls_reload(const struct config *config, struct tls_server *tls) {
  const struct tls_files files = files_of(config);
  char *reason = NULL;
  if (tls_server_reload(tls, &files, &reason)) {
    report_certificate(&files, tls);
    return;
  }
  report_event(REPORT_ERROR, "could not reload the HTTP certificate; keeping the current one",
               "reason", reason, NULL);
  free(reason);
}
