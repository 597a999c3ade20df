/* Applies the broker's TLS settings, and warns about unencrypted authentication. */
#ifndef PGCURSUS_SECURITY_H
#define PGCURSUS_SECURITY_H

#include <stdbool.h>

#include "config/config.h"

struct endpoint;
struct tls_server;

/* Loads every listener's certificate files and ciphers as a test, for check-config. Returns NULL,
 * or an error message that the caller frees. */
char *security_check_tls(const struct config *config) __attribute__((warn_unused_result));

/* Loads the certificate files if the listener has TLS, else sets `*tls` to NULL. On failure logs
 * the reason and returns false. */
bool security_open_tls(const struct config *config, const struct config_listener *listener,
                       struct tls_server **tls) __attribute__((warn_unused_result));

/* Reloads the files. On failure logs the reason and keeps the current ones. `tls` may be NULL. */
void security_reload_tls(const struct config *config, const struct config_listener *listener,
                         struct tls_server *tls);

/* Sets the metric for the earliest certificate expiry in a list of endpoints. */
void security_export_expiry(const struct endpoint *endpoints);

/* Warns of each endpoint in the list on which passwords could cross the network unencrypted. */
void security_warn_unencrypted(const struct endpoint *endpoints);

#endif
