/* Admission control while the request memory budget is exhausted.
 *
 * Every connection may continue within its share (budget.h), so small requests are served
 * regardless of large ones. A connection that needs more waits in a FIFO queue. The connection at
 * the head gets the grant, which allows it to read one frame and begin one request of any size.
 * When that request ends, the grant passes to the next connection. Memory thus grows by one request
 * at a time, and progress is guaranteed. A connection with requests in progress waits for them
 * instead of queueing; otherwise pipelining clients would overtake all others.
 *
 * Two kinds of clients are disconnected after stalling for a second: the head of the queue if it
 * sends nothing, because it blocks the queue, and a client above the output limit that reads
 * nothing, because it pins memory. When enough memory is released, all connections resume. Time
 * spent in the queue does not count against the front end's deadline. */
#include <utlist.h>

#include "base/clock.h"
#include "base/reservation.h"
#include "net/connection_private.h"

/* True if the connection holds the grant and has not used it yet. */
static bool may_exceed_share(const struct connection *connection) {
  return connection->context->budget->grant == connection->account &&
         connection->account->requests == 0;
}

bool admission_is_paused(const struct connection *connection) {
  return connection->in_queue && !may_exceed_share(connection);
}

size_t admission_input_limit(const struct connection *connection) {
  size_t limit = connection_input_limit(connection);
  if (!connection->context->budget->is_short) return limit;
  size_t room = memory_account_room(connection->account);
  if (may_exceed_share(connection) && connection->wanted > room) room = connection->wanted;
  return limit < room ? limit : room;
}

static void pause_deadline(struct connection *connection) {
  connection->paused_since_us = clock_monotonic_us();
}

static void resume_deadline(struct connection *connection) {
  if (!connection->paused_since_us) return;
  if (connection->deadline_us) {
    connection->deadline_us += clock_monotonic_us() - connection->paused_since_us;
  }
  connection->paused_since_us = 0;
  connection_arm_timer(connection);
}

/* The stall timer runs only while the head of the queue has the grant and has not begun its
 * request. */
static void watch_head(struct net_context *context) {
  ev_timer_stop(context->loop, &context->stall);
  if (!context->queue || admission_is_paused(context->queue)) return;
  int64_t due = context->head_progress_us + STALL_LIMIT_US;
  int64_t remaining = due - clock_monotonic_us();
  ev_timer_set(&context->stall, remaining > 0 ? (double)remaining / 1e6 : 0., 0.);
  ev_timer_start(context->loop, &context->stall);
}

static void resume(struct connection *connection) {
  resume_deadline(connection);
  if (connection->waits_to_begin) connection_deliver_soon(connection);
  connection_update_watcher(connection);
}

static void give_grant(struct net_context *context) {
  struct connection *head = context->queue;
  if (!head || context->budget->grant) return;
  context->budget->grant = head->account;
  context->head_progress_us = clock_monotonic_us();
  watch_head(context);
  resume(head);
}

static void join(struct connection *connection) {
  struct net_context *context = connection->context;
  DL_APPEND2(context->queue, connection, queue_prev, queue_next);
  connection->in_queue = true;
  pause_deadline(connection);
  give_grant(context);
}

void admission_leave(struct connection *connection) {
  if (!connection->in_queue) return;
  struct net_context *context = connection->context;
  DL_DELETE2(context->queue, connection, queue_prev, queue_next);
  connection->in_queue = false;
  resume_deadline(connection);
  /* It no longer needs the grant, or it is closed. */
  if (may_exceed_share(connection)) context->budget->grant = NULL;
  watch_head(context);
  give_grant(context);
}

static bool needs_grant(const struct connection *connection) {
  if (!connection->context->budget->is_short || connection->account->requests ||
      connection->state > CONNECTION_ENDED) {
    return false;
  }
  if (connection->waits_to_begin) return true;
  size_t unread = connection_unread(connection);
  return connection->state == CONNECTION_OPEN && !connection->held && unread < connection->wanted &&
         unread >= memory_account_room(connection->account);
}

/* Skipped during on_input, so that a frame that has just completed keeps the grant until its
 * request has begun. */
void admission_update(struct connection *connection) {
  if (connection->delivering) return;
  bool waits = needs_grant(connection);
  if (waits && !connection->in_queue) join(connection);
  if (!waits) admission_leave(connection);
}

bool connection_may_begin(struct connection *connection, size_t bytes) {
  if (connection_is_closed(connection)) return false;
  const struct memory_budget *budget = connection->context->budget;
  const struct memory_account *account = connection->account;
  connection->waits_to_begin = false;
  if (bytes <= memory_account_room(account)) return true;
  if (account->requests) return budget->used + bytes <= budget->limit / 4;
  if (!budget->is_short || may_exceed_share(connection)) return true;
  connection->waits_to_begin = true;
  connection_update_watcher(connection);
  return false;
}

void admission_note_progress(struct connection *connection) {
  struct net_context *context = connection->context;
  if (context->queue == connection) context->head_progress_us = clock_monotonic_us();
}

/* When the shortage ends, the whole queue is cleared before any connection resumes, so that none of
 * them is treated as its head. */
void admission_on_relief(struct memory_budget *budget) {
  struct net_context *context = budget->owner;
  if (budget->is_short) {
    give_grant(context);
    return;
  }
  struct connection *released = context->queue, *connection, *next;
  context->queue = NULL;
  ev_timer_stop(context->loop, &context->stall);
  DL_FOREACH2(released, connection, queue_next) connection->in_queue = false;
  DL_FOREACH_SAFE2(released, connection, next, queue_next) resume(connection);
}

void admission_on_stall(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)loop;
  (void)revents;
  struct net_context *context = timer->data;
  if (!context->queue || admission_is_paused(context->queue)) return;
  int64_t silent_us = clock_monotonic_us() - context->head_progress_us;
  if (silent_us < STALL_LIMIT_US) {
    watch_head(context);
    return;
  }
  limit_report("request_memory_bytes", "a connection with a stalled frame was closed");
  connection_close(context->queue, "request memory exhausted by a stalled frame");
}

void admission_note_full(struct connection *connection, bool is_full) {
  struct net_context *context = connection->context;
  if (is_full == connection->in_full_list) return;
  connection->in_full_list = is_full;
  if (!is_full) {
    DL_DELETE2(context->full, connection, full_prev, full_next);
    return;
  }
  DL_APPEND2(context->full, connection, full_prev, full_next);
  if (!ev_is_active(&context->full_check)) ev_timer_again(context->loop, &context->full_check);
}

/* Returns the next connection to close for stalled output, or NULL. */
static struct connection *find_stalled_output(const struct net_context *context) {
  struct connection *connection;
  if (!memory_budget_is_over(context->budget)) return NULL;
  int64_t since = clock_monotonic_us() - STALL_LIMIT_US;
  DL_FOREACH2(context->full, connection, full_next) {
    if (connection_output_is_full(connection) && connection->write_progress_us <= since) {
      return connection;
    }
  }
  return NULL;
}

/* Closes stalled connections one by one until memory use is within the budget. */
void admission_on_full_check(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)revents;
  struct net_context *context = timer->data;
  struct connection *connection;
  while ((connection = find_stalled_output(context)) != NULL) {
    limit_report("request_memory_bytes", "a connection with unread output was closed");
    connection_close(connection, "request memory exhausted by unread output");
  }
  if (!context->full) ev_timer_stop(loop, timer);
}
