/* Opens a connection without blocking, to the first address of a host that works. Not installed. */
#ifndef PGCURSUS_CLIENT_CONNECTOR_H
#define PGCURSUS_CLIENT_CONNECTOR_H

#include <netdb.h>

#include "session.h"

/* ---- lookup.c -------------------------------------------------------------------------------- */

struct lookup;

/* Returns NULL if out of memory. */
struct lookup *lookup_start(const char *host, const char *port);

/* Becomes readable when the result is there. */
int lookup_fd(const struct lookup *lookup);

/* Returns as getaddrinfo(3), or EAI_INPROGRESS. The lookup owns the addresses. */
int lookup_result(const struct lookup *lookup, const struct addrinfo **addresses);

void lookup_release(struct lookup *lookup);

/* ---- connector.c ----------------------------------------------------------------------------- */

/* The steps, in their order. An address that fails any of them is followed by the next. */
enum connector_step {
  CONNECTOR_RESOLVING,
  CONNECTOR_CONNECTING,
  CONNECTOR_SECURING,
  CONNECTOR_NEGOTIATING,
  CONNECTOR_LOGGING_IN,
};

struct connector {
  /* The caller zeroes the struct and sets these. The strings must outlive it. */
  struct pgcursus_options options; /* with a host and a port; timeout_ms is for the handle */
  const struct tls_context *tls;   /* loaded from options.tls */
  const char *user, *password;
  enum connector_step last_step;
  /* Positive: the time for each step, apart from resolving and logging in, which have timeout_ms.
   * 0: the addresses share timeout_ms. */
  int step_timeout_ms;

  /* The outcomes. The last failures are kept when the connector starts again. */
  size_t address_index, address_count;
  struct pgcursus_transport *transport; /* until it belongs to `client` */
  struct pgcursus *client;
  struct failure outage;    /* of an address that may work later */
  struct failure rejection; /* of one that would fail again, as for a certificate or a password */

  /* After AGAIN, call connector_advance() when this is ready, or at the deadline. */
  struct pollfd entry;
  int64_t deadline_us;

  enum connector_step step;
  struct lookup *lookup;
  const struct addrinfo *address;
  int64_t shared_deadline_us;
};

/* Begins with the host's address `first_address`, counted from 0, or with options.transport. Both
 * return AGAIN, OK with a `client` or `transport` that the caller may take, NO_MEMORY, or BROKEN
 * after the last address. */
enum pgcursus_result connector_start(struct connector *connector,
                                     size_t first_address) PGCURSUS_MUST_CHECK;
enum pgcursus_result connector_advance(struct connector *connector) PGCURSUS_MUST_CHECK;

void connector_release(struct connector *connector);

/* ---- dial.c ---------------------------------------------------------------------------------- */

/* Tries the link's redirect, or else each of the session's brokers once. It waits only briefly.
 * Returns OK, AGAIN while the link has a `dial`, or the link's failure. */
enum pgcursus_result dial_advance(struct link *link) PGCURSUS_MUST_CHECK;

/* The descriptor that a link with a `dial` waits for. */
struct pollfd dial_poll_entry(const struct link *link);

void dial_cancel(struct link *link);

/* Makes the session's next connection begin after the address that the link uses or is trying. */
void dial_skip_address(const struct link *link);

#endif
