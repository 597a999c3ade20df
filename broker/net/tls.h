/* A listener's TLS configuration: server certificate, private key and client CA.
 *
 * Requires TLS 1.2 or later. Renegotiation and session resumption are disabled: broker connections
 * are long-lived, and a full handshake always verifies the client certificate. */
#ifndef PGCURSUS_NET_TLS_H
#define PGCURSUS_NET_TLS_H

#include <stdbool.h>
#include <stdint.h>

/* Forward secrecy and authenticated encryption only (RFC 9325, section 4.2). */
#define TLS_DEFAULT_CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20"

struct tls_server;

struct tls_files {
  const char *certificate; /* PEM: the certificate, followed by its chain */
  const char *key;         /* PEM, without a passphrase */
  const char *client_ca;   /* PEM; "" or NULL: do not request client certificates */
  const char *client_crl;  /* PEM revocation lists for `client_ca`; "" or NULL: none */
  bool requires_client_certificate;
  const char *ciphers;       /* for TLS 1.2, as in openssl-ciphers(1); "" or NULL: the default */
  const char *tls13_ciphers; /* colon-separated cipher suites; "" or NULL: OpenSSL's default */
  bool requires_tls13;
};

/* Loads the files. On failure returns NULL and sets `*reason`, which the caller frees. */
struct tls_server *tls_server_open(const struct tls_files *files, char **reason)
    __attribute__((warn_unused_result));

/* Reloads the files for new connections; open ones are unaffected. On failure changes nothing,
 * returns false and sets `*reason`. */
bool tls_server_reload(struct tls_server *server, const struct tls_files *files, char **reason)
    __attribute__((warn_unused_result));

/* Expiry time of the current certificate, in seconds since the Unix epoch. */
int64_t tls_server_expiry(const struct tls_server *server);

/* Open connections keep their own reference to the context. Accepts NULL. */
void tls_server_close(struct tls_server *server);

#endif
