/* Shared by tls.c, which creates contexts, and transport_tls.c, which uses them. */
#ifndef PGCURSUS_NET_TLS_PRIVATE_H
#define PGCURSUS_NET_TLS_PRIVATE_H

#include <openssl/ssl.h>

#include "net/tls.h"
#include "net/transport.h"

struct tls_server {
  SSL_CTX *context; /* current; each connection references the one it started with */
  int64_t expiry;
};

/* Sets a context's per-connection modes and callbacks (transport_tls.c). */
void transport_tls_configure(SSL_CTX *context);
/* OpenSSL verify callback. Records the name of a rejected client certificate. */
int transport_tls_on_verify(int is_valid, X509_STORE_CTX *verification);

#endif
