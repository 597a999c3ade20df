/* TLS for the HTTP ports. A tunnel relays between a client's socket and a socket pair whose other
 * end libmicrohttpd serves. libmicrohttpd's own TLS would bring in GnuTLS, with a second cipher
 * policy, no reload and no limit on handshake time; this way net/ provides all three.
 *
 * A client that does not begin with a TLS handshake is relayed unchanged, so that health checks
 * need no TLS. The HTTP server decides what such a client may request. */
#ifndef PGCURSUS_HTTP_TUNNEL_H
#define PGCURSUS_HTTP_TUNNEL_H

#include <stdbool.h>
#include <stdint.h>

struct ev_loop;
struct tls_server;
struct tunnel;

/* Shared by the tunnels of a port. Set the first three fields and zero the rest. */
struct tunnel_context {
  struct ev_loop *loop;
  struct tls_server *tls;
  void (*on_end)(void *owner); /* the tunnel is finished or broken; the owner must close it */
  unsigned iteration;          /* of the event loop */
  int64_t handshakes_us;       /* spent in that iteration */
};

/* Takes ownership of `fd`, and sets `*plain_fd` to the non-blocking socket that carries the
 * plaintext, which the caller owns. `peer` is copied. Returns NULL if out of descriptors. */
struct tunnel *tunnel_open(struct tunnel_context *context, int fd, const char *peer, void *owner,
                           int *plain_fd) __attribute__((warn_unused_result));

/* Whether the client uses TLS. Valid once the tunnel has relayed input. */
bool tunnel_is_encrypted(const struct tunnel *tunnel);

/* Whether the tunnel has bytes that it has yet to write to the client's socket. */
bool tunnel_has_output(const struct tunnel *tunnel);

/* Sends pending output as far as that is possible without waiting, and closes the sockets. */
void tunnel_close(struct tunnel *tunnel);

#endif
