/* An endpoint is one entry of the setting `listeners` at run time: an address on which clients are
 * accepted, and the rules for them. All endpoints of a broker share one struct listener, and with
 * it the connection limits and the memory budget. */
#ifndef PGCURSUS_NET_ENDPOINT_H
#define PGCURSUS_NET_ENDPOINT_H

#include <stdbool.h>

#include "base/subnet.h"
#include "net/acceptor.h"

struct listener;
struct tls_server;

/* Outlives the listener and all requests. */
struct endpoint {
  char *name;
  char *advertised;         /* "host:port" */
  struct tls_server *tls;   /* NULL: plain sockets */
  bool allows_anonymous;    /* clients are ANONYMOUS until they authenticate */
  unsigned max_connections; /* 0: only the common limits apply */
  /* Connections from these ranges must begin with a PROXY protocol header; others must not. */
  struct subnet *proxies;
  unsigned proxy_count;

  /* Maintained by listener.c, from listener_bind() on. */
  struct listener *listener;
  struct acceptor acceptor; /* has the bound address */
  unsigned connection_count;
  struct endpoint *next; /* in the order of binding */
};

#endif
