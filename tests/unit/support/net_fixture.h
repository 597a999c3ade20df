/* A listener on a free loopback port, a recording front end, and blocking clients, for the tests of
 * net/. */
#ifndef PGCURSUS_TESTS_NET_FIXTURE_H
#define PGCURSUS_TESTS_NET_FIXTURE_H

#include <ev.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "net/budget.h"
#include "net/connection.h"
#include "net/listener.h"

enum { NET_FIXTURE_FRONTS = 1100 };

/* A test front end for one connection: event counters and callbacks. */
struct front {
  struct connection *connection; /* NULL once closed */
  unsigned inputs, ends, drains, deadlines, closes;
  char reason[64];
  size_t unread_at_input; /* at the last on_input */
  void (*on_input)(struct front *front);
  void (*on_end)(struct front *front);
  struct buffer received;
  unsigned counter, depth, deepest; /* free for the test's on_input */
};

struct net_fixture {
  struct ev_loop *loop;
  struct memory_budget budget;
  struct listener *listener;
  struct endpoint endpoint;
  struct front fronts[NET_FIXTURE_FRONTS];
  unsigned accepted;
  void (*on_input)(struct front *front); /* for connections accepted later */
};

struct net_fixture_options {
  const char *host;
  size_t memory_limit;
  unsigned max_connections, max_connections_per_address, descriptor_limit;
  int64_t write_timeout_ms, login_timeout_ms;
  struct tls_server *tls;
  /* NULL: net_fixture_accept() with the fixture. */
  void (*on_accept)(struct connection *connection, void *context);
  void *context;
};

/* Zero fields mean 127.0.0.1, 256 MiB, 2000 connections, 30 s. */
struct net_fixture *net_fixture_open(struct net_fixture_options options);
/* The default accept callback, which attaches a recording front end. */
void net_fixture_accept(struct connection *connection, void *fixture);
/* Closes everything and asserts that all request memory was released. */
void net_fixture_close(struct net_fixture *fixture);

/* Runs the loop for the given time. */
void net_fixture_run(struct net_fixture *fixture, int milliseconds);
/* Runs the loop until `*value` is at least `wanted`. Fails the test after 60 s. */
void net_fixture_run_until(struct net_fixture *fixture, const unsigned *value, unsigned wanted);
void net_fixture_run_until_size(struct net_fixture *fixture, const size_t *value, size_t wanted);

/* Opens a TCP connection to the listener without waiting for it to be accepted. */
int net_fixture_dial(struct net_fixture *fixture);
/* Opens a connection, waits until it is accepted, and returns its front end in `front`. */
int net_fixture_connect(struct net_fixture *fixture, struct front **front);

/* Sends all the data, running the loop while the socket is full. */
void net_fixture_send(struct net_fixture *fixture, int fd, const void *data, size_t length);
/* Sends until the socket buffers are full, and returns the number of bytes sent. */
size_t net_fixture_stuff(struct net_fixture *fixture, int fd, const void *data, size_t length);
/* Reads `length` bytes, running the loop; fewer only at the end of input. */
size_t net_fixture_receive(struct net_fixture *fixture, int fd, void *data, size_t length);
/* Returns true if the broker has closed the connection cleanly. */
bool net_fixture_is_at_end(struct net_fixture *fixture, int fd);

/* on_input callbacks that store, discard or ignore the input. */
void front_take_all(struct front *front);
void front_consume_all(struct front *front);
void front_ignore(struct front *front);

#endif
