/* The identity of a client: its principal, how it authenticated, and its address.
 *
 * A login creates a new identity and never modifies one. A request holds a reference to the
 * identity with which it began, so it is authorized in the same way after its client has
 * disconnected or logged in again. Identities belong to the event loop's thread. */
#ifndef PGCURSUS_AUTH_IDENTITY_H
#define PGCURSUS_AUTH_IDENTITY_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/password_hash.h"

enum identity_source {
  IDENTITY_NONE,        /* not authenticated */
  IDENTITY_PASSWORD,    /* PLAIN, SCRAM or HTTP basic authentication */
  IDENTITY_SESSION,     /* a console cookie */
  IDENTITY_CERTIFICATE, /* mutual TLS */
  IDENTITY_OAUTH,       /* a bearer token (KIP-255) */
  IDENTITY_LISTENER,    /* ANONYMOUS, on a listener without authentication */
};

struct identity {
  char *principal; /* NULL: not authenticated */
  enum identity_source source;
  char address[INET6_ADDRSTRLEN];          /* without port or brackets */
  uint8_t fingerprint[PASSWORD_HASH_SIZE]; /* users_fingerprint() at the time of the login */
  bool is_revoked;     /* the user was deleted, even if the name has been reused since */
  int64_t expires_us;  /* monotonic; when the bearer token expires, or 0 */
  unsigned references; /* private */
};

/* The identity of an unauthenticated client. `peer` is "address:port" or "[address]:port". */
struct identity *identity_create(const char *peer)
    __attribute__((returns_nonnull, warn_unused_result));

/* A new identity for the same address as `previous`. The caller sets `fingerprint`. */
struct identity *identity_authenticate(const struct identity *previous, const char *principal,
                                       enum identity_source source)
    __attribute__((returns_nonnull, warn_unused_result));

/* True if the principal needs no user of the same name, because the broker did not verify it. */
static inline bool identity_is_external(const struct identity *identity) {
  return identity->source == IDENTITY_OAUTH || identity->source == IDENTITY_LISTENER;
}

struct identity *identity_retain(struct identity *identity) __attribute__((returns_nonnull));
void identity_release(struct identity *identity); /* accepts NULL */

#endif
