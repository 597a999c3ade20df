/* State shared by a loop's connections: the scratch buffer, the work pending for the end of the
 * iteration, and the liveness check of sockets that are not being read. */
#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/memory.h"
#include "net/connection_private.h"

void net_context_schedule(struct connection *connection, unsigned work) {
  struct net_context *context = connection->context;
  connection->pending_work |= work;
  if (connection->in_pending_list) return;
  connection->in_pending_list = true;
  connection->pending_next = NULL;
  if (context->pending_last) {
    context->pending_last->pending_next = connection;
  } else {
    context->pending_first = connection;
  }
  context->pending_last = connection;
  if (!ev_is_active(&context->wake)) ev_idle_start(context->loop, &context->wake);
}

/* Processes all input before any output, so that responses triggered on other connections are still
 * sent in this iteration, in one write. Work scheduled while writing waits for the next
 * iteration. */
static void run_pending(struct net_context *context) {
  struct connection *first = context->pending_first;
  if (!first) return;
  context->pending_first = context->pending_last = NULL;

  for (struct connection *c = first; c; c = c->pending_next) {
    unsigned work = c->pending_work;
    c->pending_work &= ~(unsigned)(PENDING_READ | PENDING_DELIVER);
    if ((work & PENDING_READ) && !connection_is_closed(c)) connection_read(c);
    if ((work & PENDING_DELIVER) && !connection_is_closed(c)) connection_deliver(c);
  }
  for (struct connection *c = first, *next; c; c = next) {
    next = c->pending_next;
    c->in_pending_list = false;
    unsigned work = c->pending_work;
    c->pending_work = 0;
    if (connection_is_closed(c)) {
      connection_free(c);
      continue;
    }
    if (work & ~(unsigned)PENDING_FLUSH) net_context_schedule(c, work & ~(unsigned)PENDING_FLUSH);
    /* If the socket is full, its watcher resumes writing. */
    if ((work & PENDING_FLUSH) && !c->write_deadline_us) connection_flush(c);
  }
}

static void on_prepare(struct ev_loop *loop, ev_prepare *watcher, int revents) {
  (void)revents;
  struct net_context *context = watcher->data;
  run_pending(context);
  context->handshakes_us = 0;
  if (!context->pending_first) ev_idle_stop(loop, &context->wake);
}

static void on_wake(struct ev_loop *loop, ev_idle *watcher, int revents) {
  (void)loop;
  (void)watcher;
  (void)revents;
}

/* A socket that is not being read raises no event when its peer dies, and would keep its memory or
 * its queue position. One poll() per second checks all such sockets. */
static void on_hangup_check(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)revents;
  struct net_context *context = timer->data;
  if (!context->unread) {
    ev_timer_stop(loop, timer);
    return;
  }
  size_t count = 0;
  struct connection *c;
  DL_FOREACH2(context->unread, c, unread_next) count++;
  struct pollfd *sockets = memory_allocate_zeroed(count, sizeof *sockets);
  struct connection **connections = memory_allocate_zeroed(count, sizeof(struct connection *));
  count = 0;
  DL_FOREACH2(context->unread, c, unread_next) {
    sockets[count].fd = c->fd;
    connections[count++] = c;
  }
  int dead = poll(sockets, (nfds_t)count, 0);
  /* Closing one connection may close others, but none is freed before the iteration ends. */
  for (size_t i = 0; i < count && dead > 0; i++) {
    if (!(sockets[i].revents & (POLLERR | POLLHUP))) continue;
    dead--;
    if (connections[i]->in_unread_list) connection_close(connections[i], "connection lost");
  }
  free(connections);
  free(sockets);
}

struct net_context *net_context_create(struct ev_loop *loop, struct memory_budget *budget) {
  struct net_context *context = memory_allocate_zeroed(1, sizeof *context);
  context->loop = loop;
  context->budget = budget;
  context->scratch = memory_allocate(SCRATCH_SIZE);
  budget->owner = context;
  budget->on_relief = admission_on_relief;

  /* Run after all other prepare watchers, so that their output is sent in the same iteration. */
  ev_prepare_init(&context->prepare, on_prepare);
  ev_set_priority(&context->prepare, EV_MINPRI);
  context->prepare.data = context;
  ev_prepare_start(loop, &context->prepare);
  ev_unref(loop);
  ev_idle_init(&context->wake, on_wake);
  ev_timer_init(&context->stall, admission_on_stall, 0., 0.);
  context->stall.data = context;
  ev_timer_init(&context->hangup_check, on_hangup_check, 0., HANGUP_CHECK_SECONDS);
  context->hangup_check.data = context;
  ev_timer_init(&context->full_check, admission_on_full_check, 0., FULL_CHECK_MS / 1000.0);
  context->full_check.data = context;
  return context;
}

void net_context_free(struct net_context *context) {
  while (context->pending_first) {
    struct connection *c = context->pending_first;
    assert(connection_is_closed(c));
    context->pending_first = c->pending_next;
    connection_free(c);
  }
  ev_ref(context->loop);
  ev_prepare_stop(context->loop, &context->prepare);
  ev_idle_stop(context->loop, &context->wake);
  ev_timer_stop(context->loop, &context->stall);
  ev_timer_stop(context->loop, &context->hangup_check);
  ev_timer_stop(context->loop, &context->full_check);
  context->budget->owner = NULL;
  context->budget->on_relief = NULL;
  free(context->scratch);
  free(context);
}
