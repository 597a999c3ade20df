#include "server/client.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "auth/users.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "net/certificate_names.h"
#include "net/connection.h"
#include "net/listener.h"
#include "server/access.h"
#include "server/request.h"
#include "server/request_audit.h"

/* The number of pipelined requests. connection_may_begin() limits their memory. */
#define MAX_OVERLAPPING 64u
/* The same for requests that share a row. Together they cost as much as one ordinary batch. */
#define MAX_OVERLAPPING_RECORDS 1024u
/* Additional requests that may be long polling. */
#define MAX_WAITING 256u

/* The limit for a request before authentication, both on the wire and decompressed. */
#define MAX_UNAUTHENTICATED_BYTES (64u << 10)

#define CLOSE_GRACE_MS 5000
#define WAIT_END_REPEAT_SECONDS 0.05

/* A request beside long polls cannot queue for memory (net/admission.c), so it tries again. */
#define MEMORY_RETRY_SECONDS 0.05

static void client_throttle(struct client *client, ev_tstamp seconds);

void client_authenticate(struct client *client, const char *principal,
                         enum identity_source source) {
  struct identity *identity = identity_authenticate(client->identity, principal, source);
  users_bind(client->front_end->services.users, identity);
  identity_release(client->identity);
  client->identity = identity;
  audit_login(client->front_end, identity, slice_text(identity->principal), source, true);
  if (client->connection) listener_trust(client->connection);
}

bool client_is_unauthenticated(const struct client *client) {
  const struct users *users = client->front_end->services.users;
  return (client->identity->principal == NULL || users_is_revoked(users, client->identity) ||
          client_session_has_expired(client)) &&
         users_must_log_in(users);
}

const char *client_peer(const struct client *client) {
  if (client == NULL) return "gone";
  return client->peer ? client->peer : connection_peer(client->connection);
}

static void client_free(struct client *client) {
  assert(client->connection == NULL && client->requests == NULL && !client->is_processing);
  const struct protocol *protocol = client->front_end->protocol;
  if (protocol->free_client) protocol->free_client(client);
  identity_release(client->identity);
  free(client);
}

/* ------------------------------------------------------------------ closing */

static void client_end(struct client *client, const char *reason) {
  client->state = CLIENT_ENDING;
  connection_close_after_output(client->connection, CLOSE_GRACE_MS, reason);
}

void client_disconnect(struct client *client, const char *reason) {
  report_event(REPORT_INFO, "closing a connection", "peer", client_peer(client), "reason", reason,
               NULL);
  if (connection_output_pending(client->connection) > 0) {
    client_end(client, reason);
  } else {
    connection_close(client->connection, reason);
  }
}

/* ------------------------------------------------------------------ deadlines */

/* A deadline runs from the moment that it first applies, however often the client is processed. */
static void client_set_deadline(struct client *client, enum client_deadline deadline) {
  const struct config *config = client->front_end->services.config;
  if (client->deadline == deadline) return;
  client->deadline = deadline;
  connection_set_deadline(client->connection,
                          deadline == DEADLINE_RECEIVE ? config->client_request_timeout_ms
                          : deadline == DEADLINE_IDLE  ? config->client_idle_timeout_ms
                                                       : 0);
}

/* The receive timeout starts with a request's first byte. */
static void client_watch_input(struct client *client, bool is_receiving) {
  enum client_deadline waiting = client->pushes || client->requests ? DEADLINE_NONE : DEADLINE_IDLE;
  client_set_deadline(client, is_receiving ? DEADLINE_RECEIVE : waiting);
}

void client_handshake_done(struct client *client) {
  client->state = CLIENT_OPEN;
  client_watch_input(client, false);
}

static void client_on_deadline(struct connection *connection, void *owner) {
  struct client *client = owner;
  (void)connection;
  if (client->state == CLIENT_HANDSHAKE) {
    client_disconnect(client, "handshake timed out");
  } else if (client->deadline == DEADLINE_RECEIVE) {
    client_disconnect(client, "timed out receiving a request");
  } else {
    client_disconnect(client, "idle timeout");
  }
}

/* ------------------------------------------------------------------ responses */

/* Sends a request's response and frees the request. False if the client was disconnected. */
static bool client_respond(struct client *client, struct request *request) {
  assert(request->is_finished && request->client == client);
  const char *error = request->cut_off;
  bool closes = request->closes_client;
  struct buffer response = request->output;
  request->output = (struct buffer){0};
  DL_DELETE(client->requests, request);
  client->request_count--;
  request_free(request);
  if (error) {
    client_disconnect(client, error);
  } else {
    if (response.length) connection_write(client->connection, &response);
    if (closes) client_end(client, "closed after the final response");
  }
  buffer_release(&response);
  return !error;
}

static void client_respond_finished(struct client *client) {
  struct request *request, *next;
  DL_FOREACH_SAFE(client->requests, request, next) {
    void (*on_turn)(struct request *) = request->on_turn;
    request->on_turn = NULL;
    if (on_turn) on_turn(request);
    if (request->is_finished) {
      if (!client_respond(client, request)) return;
    } else if (request->order != REQUEST_AS_READY) {
      return; /* later responses wait for this one */
    }
  }
}

/* ------------------------------------------------------------------ requests */

enum client_step {
  STEP_BEGUN,
  STEP_WAITS_FOR_INPUT,
  STEP_WAITS_FOR_MEMORY,   /* resumed when memory is available */
  STEP_WAITS_FOR_RESPONSE, /* also until the client has read its responses */
  STEP_OVER,               /* no more requests */
};

static bool client_is_draining(const struct client *client) {
  return client->front_end->is_draining && clock_monotonic_us() >= client->outlives_drain_until_us;
}

/* Counts the requests that are not long polling. With ordered responses, all count. */
static unsigned client_count_working(const struct client *client) {
  unsigned count = 0;
  const struct request *request;
  if (client->requests && client->requests->order != REQUEST_AS_READY) return client->request_count;
  DL_FOREACH(client->requests, request) count += request->on_cancel == NULL;
  return count;
}

static bool client_may_overlap(const struct client *client, unsigned working) {
  const struct request *last = client->requests->prev;
  unsigned limit = last->is_one_record ? MAX_OVERLAPPING_RECORDS : MAX_OVERLAPPING;
  return last->order != REQUEST_ALONE && last->is_enqueued && working < limit &&
         client->request_count < limit + MAX_WAITING;
}

static bool client_exceeds_login_limit(const struct client *client,
                                       const struct next_request *next) {
  return next->is_known &&
         (next->length > MAX_UNAUTHENTICATED_BYTES ||
          next->plain_length > MAX_UNAUTHENTICATED_BYTES) &&
         client_is_unauthenticated(client);
}

/* Starts the next request if possible. While other requests are running, only a complete,
 * pipelinable one may start. Anything else, including a protocol error, waits until they have
 * finished. */
static enum client_step client_step(struct client *client) {
  struct connection *connection = client->connection;
  const struct protocol *protocol = client->front_end->protocol;
  unsigned working = client_count_working(client);
  bool is_beside = client->requests != NULL, is_busy = working > 0;
  if (connection == NULL || client->state >= CLIENT_PUSHED) return STEP_OVER;
  assert(is_beside == (client->request_count > 0));
  if (connection_output_is_full(connection)) return STEP_WAITS_FOR_RESPONSE;
  if (client_is_draining(client)) return is_beside ? STEP_WAITS_FOR_RESPONSE : STEP_WAITS_FOR_INPUT;
  if (client->is_throttled) return STEP_WAITS_FOR_RESPONSE;
  if (is_beside && !client_may_overlap(client, working)) return STEP_WAITS_FOR_RESPONSE;
  struct next_request *next = &client->expected;
  *next = (struct next_request){0};
  protocol->peek(client, next);
  if (next->error == NULL && client_exceeds_login_limit(client, next)) {
    if (is_beside) return STEP_WAITS_FOR_RESPONSE; /* an earlier request may be a login */
    next->error = "request is too large for an unauthenticated connection";
  }
  if ((is_busy && (next->error || next->begins_last)) ||
      (is_beside && next->is_known && next->order == REQUEST_ALONE)) {
    return STEP_WAITS_FOR_RESPONSE;
  }
  if (next->error) {
    client_disconnect(client, next->error);
    return STEP_OVER;
  }
  size_t available = connection_input(connection).length;
  bool has_begun = available > 0 || next->is_known;
  if (!is_busy && client->state == CLIENT_OPEN) client_watch_input(client, has_begun);
  if (is_busy && next->is_known && !connection_may_begin(connection, next->memory)) {
    return STEP_WAITS_FOR_RESPONSE; /* without buffering the frame meanwhile */
  }
  if (!next->is_known || available < next->length) {
    connection_want_input(connection, has_begun ? next->length : 1);
    return STEP_WAITS_FOR_INPUT;
  }
  if (!connection_may_begin(connection, next->memory)) {
    if (is_beside && client->connection) client_throttle(client, MEMORY_RETRY_SECONDS);
    return is_beside ? STEP_WAITS_FOR_RESPONSE : STEP_WAITS_FOR_MEMORY;
  }
  if (client->state == CLIENT_OPEN) client_set_deadline(client, DEADLINE_NONE);
  protocol->begin(client);
  return STEP_BEGUN;
}

/* After a takeover, input is read and discarded in order to detect EOF. */
static void client_ignore_input(struct client *client) {
  struct connection *connection = client->connection;
  connection_consume(connection, connection_input(connection).length);
  connection_want_input(connection, 1);
  connection_hold(connection, false);
}

/* Sends finished responses and starts requests until neither is possible. Synchronous completions
 * are handled by the loop, without recursion. */
static void client_process(struct client *client) {
  enum client_step step;
  client->is_processing = true;
  do {
    client_respond_finished(client);
    step = client_step(client);
  } while (step == STEP_BEGUN);
  client->is_processing = false;
  if (client->connection == NULL) { /* closed meanwhile; freeing was deferred */
    client_free(client);
  } else if (client->state == CLIENT_PUSHED) {
    client_ignore_input(client);
  } else if (step == STEP_WAITS_FOR_INPUT && client->requests == NULL &&
             (client->has_ended || client_is_draining(client))) {
    client_end(client, client->has_ended ? "end of input" : "the broker is shutting down");
  } else if (client->state != CLIENT_ENDING) {
    connection_hold(client->connection, step == STEP_WAITS_FOR_RESPONSE);
  }
}

void client_resume(struct client *client) {
  if (!client->is_processing) client_process(client);
}

void client_resume_soon(struct client *client) {
  if (client->is_processing || client->connection == NULL || client->state != CLIENT_OPEN) return;
  connection_want_input(client->connection, 1);
  connection_hold(client->connection, false);
}

/* Sends an event to the client's pushes and cancels its long polls. PUSH_DENIED affects only those
 * that need a permission that the client has lost. */
static void client_interrupt(struct client *client, enum push_event event) {
  const struct services *services = &client->front_end->services;
  bool all = event != PUSH_DENIED;
  bool was_processing = client->is_processing;
  client->is_processing = true; /* defers freeing until the loops are done */
  struct client_push *push, *next_push;
  DL_FOREACH_SAFE(client->pushes, push, next_push) {
    if (all || !access_permits(services, push->identity, push->operation)) {
      push->on_event(push, event);
    }
  }
  struct request *request, *next;
  DL_FOREACH_SAFE(client->requests, request, next) {
    if (request->on_cancel && !request->is_finished &&
        (all || !access_permits(services, request->identity, request->operation))) {
      request->on_cancel(request);
    }
  }
  if (!was_processing) client_process(client);
}

/* ------------------------------------------------------------------ session lifetime */

bool client_session_is_limited(const struct client *client) {
  return client->session_ends_us != 0;
}

bool client_session_has_expired(const struct client *client) {
  return client_session_is_limited(client) && clock_monotonic_us() >= client->session_ends_us;
}

/* Repeats, because a request may begin to wait later. After EOF, the requests that have been
 * received may also still begin. */
static void client_on_wait_end(struct ev_loop *loop, ev_timer *timer, int events) {
  struct client *client = timer->data;
  (void)events;
  /* The loop's clock can lag behind the session's. */
  if (!client->has_ended && !client_session_has_expired(client)) return;
  if (client->requests || client->pushes) {
    client_interrupt(client, PUSH_STOP);
  } else if (!client->has_ended) {
    ev_timer_stop(loop, timer);
  }
}

static void client_end_waits_after(struct client *client, ev_tstamp seconds) {
  struct ev_loop *loop = client->front_end->services.loop;
  ev_timer_stop(loop, &client->wait_end);
  ev_timer_init(&client->wait_end, client_on_wait_end, seconds, WAIT_END_REPEAT_SECONDS);
  /* The timers of cancelled waits expire first, because this one would restart them. */
  ev_set_priority(&client->wait_end, EV_MINPRI);
  client->wait_end.data = client;
  ev_timer_start(loop, &client->wait_end);
}

void client_limit_session(struct client *client, int64_t ends_us) {
  client->session_ends_us = ends_us;
  if (client->has_ended) return; /* its waits are already being ended */
  client_end_waits_after(client, (double)(ends_us - clock_monotonic_us()) / 1e6);
}

/* ------------------------------------------------------------------ quotas */

static void client_notify_drained(struct client *client) {
  struct client_push *push, *next;
  if (client->is_throttled) {
    client->owes_drained = true;
    return;
  }
  DL_FOREACH_SAFE(client->pushes, push, next) push->on_event(push, PUSH_DRAINED);
}

static void client_on_release(struct ev_loop *loop, ev_timer *timer, int events) {
  struct client *client = timer->data;
  (void)loop;
  (void)events;
  bool owes_drained = client->owes_drained;
  assert(client->is_throttled);
  client->is_throttled = client->owes_drained = false;
  if (owes_drained) client_notify_drained(client);
  if (client->state < CLIENT_PUSHED) client_process(client);
}

static void client_throttle(struct client *client, ev_tstamp seconds) {
  struct ev_loop *loop = client->front_end->services.loop;
  if (client->is_throttled && ev_timer_remaining(loop, &client->release) >= seconds) return;
  ev_timer_stop(loop, &client->release);
  ev_timer_init(&client->release, client_on_release, seconds, 0.);
  client->release.data = client;
  ev_timer_start(loop, &client->release);
  client->is_throttled = true;
}

int32_t client_charge_quota(struct client *client, enum quota_direction direction,
                            struct slice client_id, size_t bytes) {
  struct front_end *front_end = client->front_end;
  const struct identity *identity = client->identity;
  struct slice principal = slice_text(
      identity->principal ? users_acting_for(front_end->services.users, identity->principal)
                          : identity->address);
  int64_t wait_ms =
      quotas_charge(front_end->services.quotas, direction, principal, client_id, bytes);
  if (wait_ms > 0) quotas_report(direction, principal);
  bool is_detached = client->peer != NULL;
  if (wait_ms > 0 && !is_detached) client_throttle(client, (double)wait_ms / 1e3);
  return (int32_t)wait_ms;
}

/* ------------------------------------------------------------------ pushes */

void client_add_push(struct client *client, struct client_push *push) {
  DL_APPEND(client->pushes, push);
}

void client_remove_push(struct client *client, struct client_push *push) {
  DL_DELETE(client->pushes, push);
  /* The client may have become idle. A timer resumes it, since its input can end other pushes. */
  if (!client->is_processing) client_throttle(client, 0.);
}

void client_take_over(struct request *request, struct client_push *push, int64_t write_timeout_ms) {
  struct client *client = request->client;
  assert(client != NULL && client->pushes == NULL);
  DL_DELETE(client->requests, request);
  client->request_count--;
  request_free(request);
  client_add_push(client, push);
  client->state = CLIENT_PUSHED;
  client_set_deadline(client, DEADLINE_NONE);
  connection_set_write_timeout(client->connection, write_timeout_ms);
  if (client->has_ended) {
    connection_close(client->connection, "end of input");
  } else if (client->front_end->is_draining) {
    push->on_event(push, PUSH_STOP);
  } else if (!client->is_processing) {
    client_ignore_input(client);
  }
}

void client_write(struct client *client, struct buffer *bytes) {
  client_charge_quota(client, QUOTA_FETCHED, slice_of(NULL, 0), bytes->length);
  connection_write(client->connection, bytes);
  connection_request_drained(client->connection);
}

size_t client_pending(const struct client *client) {
  return connection_output_pending(client->connection);
}

void client_end_take_over(struct client *client, struct buffer *bytes, int64_t grace_ms,
                          const char *reason) {
  assert(client->state >= CLIENT_PUSHED);
  client->pushes = NULL;
  client->state = CLIENT_ENDING;
  connection_write(client->connection, bytes);
  connection_close_after_output(client->connection, grace_ms, reason);
}

/* ------------------------------------------------------------------ connection events */

static void client_on_input(struct connection *connection, void *owner) {
  struct client *client = owner;
  (void)connection;
  if (client->is_processing) return;
  if (client->state == CLIENT_PUSHED) {
    client_ignore_input(client);
  } else {
    client_process(client);
  }
}

static void client_on_end_of_input(struct connection *connection, void *owner) {
  struct client *client = owner;
  (void)connection;
  client->has_ended = true;
  if (client->state == CLIENT_HANDSHAKE) {
    connection_close(connection, "end of input in the handshake");
  } else if (client->state == CLIENT_PUSHED) {
    connection_close(connection, "end of input");
  } else {
    client_end_waits_after(client, WAIT_END_REPEAT_SECONDS);
    client_interrupt(client, PUSH_STOP);
  }
}

static void client_on_output_drained(struct connection *connection, void *owner) {
  struct client *client = owner;
  (void)connection;
  client_notify_drained(client);
  if (!client->is_processing && client->state == CLIENT_OPEN) client_process(client);
}

static void client_on_closed(struct connection *connection, void *owner, const char *reason) {
  struct client *client = owner;
  assert(client->connection == connection);
  report_event(REPORT_DEBUG, "connection closed", "peer", connection_peer(connection), "reason",
               reason, NULL);
  DL_DELETE(client->front_end->clients, client);
  ev_timer_stop(client->front_end->services.loop, &client->release);
  ev_timer_stop(client->front_end->services.loop, &client->wait_end);
  struct request *requests = client->requests, *request, *next;
  struct client_push *push, *next_push;
  DL_FOREACH_SAFE(client->pushes, push, next_push) push->on_event(push, PUSH_CLOSED);
  client->pushes = NULL;
  client->requests = NULL;
  client->connection = NULL;
  DL_FOREACH_SAFE(requests, request, next) {
    request->client = NULL;
    atomic_store(&request->cancellation.is_requested, true);
    if (request->is_finished || request->on_turn) {
      request_free(request);
    } else if (request->on_cancel) {
      request->on_cancel(request);
    }
  }
  if (!client->is_processing) client_free(client);
}

/* ------------------------------------------------------------------ for the front end */

/* Authenticates a client whose TLS certificate has a principal (mTLS). Any other client can still
 * log in with a password or a token. */
static void client_take_certificate(struct client *client) {
  const struct users *users = client->front_end->services.users;
  const X509 *certificate = connection_certificate(client->connection);
  if (certificate == NULL || !users_must_log_in(users)) return;
  char *subject = certificate_subject(certificate);
  char *common_name = certificate_common_name(certificate);
  enum identity_source source;
  char *principal = users_name_certificate(users, subject, common_name, &source);
  if (principal) {
    client_authenticate(client, principal, source);
    client->identity->subject = subject;
    client->identity->common_name = common_name;
    free(principal);
  } else {
    report_event(REPORT_DEBUG, "client certificate has no principal", "peer", client_peer(client),
                 "subject", subject ? subject : "(invalid)", NULL);
    free(subject);
    free(common_name);
  }
}

/* A client on a listener without authentication is ANONYMOUS, as in Kafka. Its connection remains
 * subject to eviction until it has sent a request. */
static struct identity *client_first_identity(const struct connection *connection) {
  struct identity *identity = identity_create(connection_peer(connection));
  if (!connection_endpoint(connection)->allows_anonymous) return identity;
  struct identity *anonymous = identity_authenticate(identity, "ANONYMOUS", IDENTITY_LISTENER);
  identity_release(identity);
  return anonymous;
}

void client_accept(struct connection *connection, void *context) {
  static const struct connection_handler handler = {
      .on_input = client_on_input,
      .on_end_of_input = client_on_end_of_input,
      .on_output_drained = client_on_output_drained,
      .on_deadline = client_on_deadline,
      .on_closed = client_on_closed,
  };
  struct front_end *front_end = context;
  struct client *client = memory_allocate_zeroed(1, front_end->protocol->client_size);
  client->front_end = front_end;
  client->connection = connection;
  client->identity = client_first_identity(connection);
  DL_APPEND(front_end->clients, client);
  connection_attach(connection, &handler, client);
  client_take_certificate(client);
  connection_want_input(connection, SNIFF_LENGTH);
}

void client_stop(struct client *client) {
  bool is_idle =
      client->state < CLIENT_PUSHED && client->requests == NULL && client->pushes == NULL;
  if (is_idle && client_is_draining(client)) {
    client_end(client, "the broker is shutting down");
  } else {
    client_interrupt(client, PUSH_STOP);
  }
}

void client_check_permissions(struct client *client) {
  client_interrupt(client, PUSH_DENIED);
}
