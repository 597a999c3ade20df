/* The certificate of the HTTP ports. The cipher settings are those of the client listener. */
#ifndef PGCURSUS_HTTP_TLS_H
#define PGCURSUS_HTTP_TLS_H

#include "config/config.h"

struct tls_server;

/* On failure returns NULL and sets `*reason`, which the caller frees. */
struct tls_server *http_tls_open(const struct config *config, char **reason)
    __attribute__((warn_unused_result));

/* Reloads the files. On failure logs the reason and keeps the current ones. */
void http_tls_reload(const struct config *config, struct tls_server *tls);

/* Returns NULL if the port uses no TLS or its files can be loaded, or else a message, which the
 * caller frees. */
char *http_tls_check(const struct config *config) __attribute__((warn_unused_result));

#endif
