/* Certificates in temporary files, and a TLS client whose I/O the test drives. */
#ifndef PGCURSUS_TESTS_TLS_FIXTURE_H
#define PGCURSUS_TESTS_TLS_FIXTURE_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/buffer.h"
#include "net/tls.h"

struct tls_fixture {
  char directory[64];
  char certificate[96], key[96]; /* self-signed, for localhost */
};

void tls_fixture_open(struct tls_fixture *fixture);
void tls_fixture_close(struct tls_fixture *fixture);

/* A server with the fixture's certificate. */
struct tls_server *tls_fixture_server(const struct tls_fixture *fixture);

/* A client on memory BIOs. Bytes move only through the functions below. */
struct tls_client {
  SSL_CTX *context;
  SSL *ssl;
  BIO *incoming, *outgoing;
};

/* Accepts any certificate. `version` is TLS1_2_VERSION or TLS1_3_VERSION. */
void tls_client_open(struct tls_client *client, int version);
void tls_client_close(struct tls_client *client);

/* Advances the handshake. Returns true once the client has completed it. */
bool tls_client_handshake(struct tls_client *client);

/* Passes the server's output to the client. */
void tls_client_feed(struct tls_client *client, const void *bytes, size_t length);

/* Returns the client's pending output. The caller releases it. */
struct buffer tls_client_take(struct tls_client *client);

/* Returns the TLS records for these bytes. */
struct buffer tls_client_encrypt(struct tls_client *client, const void *bytes, size_t length);

/* Appends the received plaintext. Returns false after the server's close_notify. */
bool tls_client_decrypt(struct tls_client *client, struct buffer *plain);

#endif
