/* Applies the broker's TLS settings, and warns about unencrypted authentication. */
#ifndef PGCURSUS_SECURITY_H
#define PGCURSUS_SECURITY_H

#include <stdbool.h>

#include "config/config.h"

struct listener;
struct tls_server;

/* Loads the certificate files if use_tls is on, else sets `*tls` to NULL. On failure logs the
 * reason and returns false. */
bool security_open_tls(const struct config *config, struct tls_server **tls)
    __attribute__((warn_unused_result));

/* Reloads the files. On failure logs the reason and keeps the current ones. `tls` may be NULL. */
void security_reload_tls(const struct config *config, struct tls_server *tls);

/* Warns if passwords could cross the network unencrypted. */
void security_warn_unencrypted(const struct config *config, const struct listener *listener);

#endif
