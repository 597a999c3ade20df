/* An OpenSSL BIO for a non-blocking socket, used by the broker and libpgcursus. Unlike the built-in
 * socket BIO, it never raises SIGPIPE and distinguishes end of input from an error. */
#ifndef PGCURSUS_NET_TLS_SOCKET_H
#define PGCURSUS_NET_TLS_SOCKET_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stddef.h>

struct tls_socket {
  int fd;
  int error;  /* errno of the last fatal read or write error, or 0 */
  bool ended; /* the peer's FIN has been read */
};

/* Attaches `ssl` to `socket`, which must outlive it. Freeing `ssl` does not close the descriptor.
 * Returns false if out of memory. */
bool tls_socket_attach(SSL *ssl, struct tls_socket *socket) __attribute__((warn_unused_result));

/* True if the peer closed the connection in the middle of a TLS record. */
bool tls_ended_in_record(const SSL *ssl);

/* Describes the oldest error in this thread's OpenSSL queue, or copies `otherwise` if there is
 * none. */
void tls_describe_error(const char *otherwise, char *text, size_t size);

#endif
