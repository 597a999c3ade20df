/* Loads the certificate and the private key of a TLS endpoint, for the broker and libpgcursus. */
#ifndef PGCURSUS_NET_TLS_IDENTITY_H
#define PGCURSUS_NET_TLS_IDENTITY_H

#include <openssl/ssl.h>
#include <stdbool.h>

/* Both return false on failure. `*problem` is then a static message, or NULL if the cause is in
 * OpenSSL's error queue. */
bool tls_identity_load_certificate(SSL_CTX *context, const char *path, const char **problem)
    __attribute__((warn_unused_result));

/* The key must belong to the certificate, which is loaded first, and must not be encrypted. */
bool tls_identity_load_key(SSL_CTX *context, const char *path, const char **problem)
    __attribute__((warn_unused_result));

#endif
