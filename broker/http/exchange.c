/* Implements asynchronous responses by suspending the libmicrohttpd connection. */
#include "http/exchange.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/reservation.h"
#include "base/text_json.h"
#include "http/credentials.h"
#include "http/slots.h"
#include "net/budget.h"

/* Logins that cannot be displaced may exceed SLOTS_PER_ACTIVITY, up to this number. */
enum { LOGINS_MAX = SLOTS_PER_ACTIVITY * 3 / 2 };

/* A user with few requests in progress has extra slots, so one user cannot lock out the others. */
enum { FEW_REQUESTS = 4, WORKING_MAX = SLOTS_PER_ACTIVITY + 8 };

void exchange_add_header(struct exchange_response *response, const char *name, const char *value) {
  assert(response->header_count < EXCHANGE_HEADERS_MAX);
  response->headers[response->header_count].name = name;
  response->headers[response->header_count++].value = value;
}

/* ------------------------------------------------------------------ request */

static bool is_relayed(const struct exchange *exchange) {
  return exchange->on_relayed_response != NULL;
}

static const char *find_value(const struct exchange *exchange, enum MHD_ValueKind kind,
                              const char *name) {
  return is_relayed(exchange) ? NULL
                              : MHD_lookup_connection_value(exchange->connection, kind, name);
}

const char *exchange_header(const struct exchange *exchange, const char *name) {
  return find_value(exchange, MHD_HEADER_KIND, name);
}

const char *exchange_cookie(const struct exchange *exchange, const char *name) {
  return find_value(exchange, MHD_COOKIE_KIND, name);
}

const char *exchange_query(const struct exchange *exchange, const char *name) {
  return find_value(exchange, MHD_GET_ARGUMENT_KIND, name);
}

struct query_search {
  bool (*is_known)(const void *owner, const char *name);
  const void *owner;
  const char *found;
};

static enum MHD_Result on_query_name(void *context, enum MHD_ValueKind kind, const char *name,
                                     const char *value) {
  struct query_search *search = context;
  (void)kind;
  (void)value;
  if (*name && !search->is_known(search->owner, name)) search->found = name;
  return search->found ? MHD_NO : MHD_YES;
}

const char *exchange_find_unknown_query(const struct exchange *exchange,
                                        bool (*is_known)(const void *owner, const char *name),
                                        const void *owner) {
  if (is_relayed(exchange)) return NULL;
  struct query_search search = {.is_known = is_known, .owner = owner};
  MHD_get_connection_values(exchange->connection, MHD_GET_ARGUMENT_KIND, on_query_name, &search);
  return search.found;
}

bool exchange_credentials(const struct exchange *exchange, struct arena *arena, struct slice *user,
                          struct slice *password) {
  const char *header = exchange_header(exchange, MHD_HTTP_HEADER_AUTHORIZATION);
  return header && credentials_decode_basic(header, arena, user, password);
}

static void note_peer(struct exchange *exchange) {
  const union MHD_ConnectionInfo *info =
      MHD_get_connection_info(exchange->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
  if (!info || !info->client_addr) return;
  const struct sockaddr *address = info->client_addr;
  bool is_six = address->sa_family == AF_INET6;
  socklen_t length = is_six ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
  struct sockaddr_storage copy = {0};
  memcpy(&copy, address, length);
  socket_format_address(&copy, length, exchange->peer);
  exchange->is_local = socket_is_loopback(address);
}

/* ------------------------------------------------------------------ slots */

static unsigned count_slots(const struct exchange *exchange, enum slot_activity activity) {
  return slots_count(exchange->port->slots, activity);
}

static void set_activity(struct exchange *exchange, enum slot_activity activity) {
  exchange->slot->activity = activity;
  exchange->slot->is_pinned = false;
  if (activity != SLOT_LOGIN) exchange->slot->login = 0;
}

void exchange_claim_user(struct exchange *exchange, struct slice user) {
  exchange->slot->login = hash_fnv1a64(user);
}

/* One user gets at most half of the slots. Behind a proxy, all users have the same address. */
bool exchange_may_query(const struct exchange *exchange) {
  unsigned all = 0, own = 0;
  for (const struct slot *slot = exchange->port->slots; slot; slot = slot->next) {
    if (slot->activity != SLOT_LOGIN || !slot->is_pinned) continue;
    all++;
    own += slot->login == exchange->slot->login;
  }
  exchange->slot->is_pinned = all < SLOTS_PER_ACTIVITY && own < SLOTS_PER_ACTIVITY / 2;
  if (!exchange->slot->is_pinned) limit_report("http_requests", "a login was rejected");
  return exchange->slot->is_pinned;
}

static unsigned count_working(const struct exchange *exchange, uint64_t login) {
  unsigned count = 0;
  for (const struct slot *slot = exchange->port->slots; slot; slot = slot->next) {
    count += slot->activity == SLOT_WORKING && slot->login == login;
  }
  return count;
}

bool exchange_admit(struct exchange *exchange, struct slice user) {
  if (is_relayed(exchange)) return true; /* limited by its own connection */
  uint64_t login = hash_fnv1a64(user);
  exchange->slot->is_trusted = true;
  if (exchange->slot->activity == SLOT_WORKING) return true;
  unsigned limit = count_working(exchange, login) < FEW_REQUESTS ? WORKING_MAX : SLOTS_PER_ACTIVITY;
  if (count_slots(exchange, SLOT_WORKING) >= limit) {
    limit_report("http_requests", "a request was rejected");
    return false;
  }
  set_activity(exchange, SLOT_WORKING);
  exchange->slot->login = login;
  exchange->is_admitted = true;
  return true;
}

void exchange_begin_long_poll(struct exchange *exchange) {
  assert(exchange->slot->activity == SLOT_WORKING);
  set_activity(exchange, SLOT_POLLING);
}

/* May respond to `exchange` itself. */
static void take_login_slot(struct exchange *exchange) {
  exchange->slot->activity = SLOT_LOGIN;
  while (count_slots(exchange, SLOT_LOGIN) > SLOTS_PER_ACTIVITY) {
    struct slot *slot = slots_choose_request(exchange->port->slots, SLOT_LOGIN);
    if (slot == NULL) return;
    slot->is_pinned = true; /* until it responds */
    limit_report("http_requests", "a login was displaced");
    slot->exchange->on_displace(slot->exchange->owner);
  }
}

/* ------------------------------------------------------------------ body */

static void resume(struct exchange *exchange) {
  if (!exchange->is_suspended) return;
  exchange->is_suspended = false;
  MHD_resume_connection(exchange->connection);
  exchange->port->on_response(exchange->port->owner);
}

static void end_body(struct exchange *exchange, enum exchange_body state) {
  void (*on_body)(void *, enum exchange_body) = exchange->on_body;
  exchange->on_body = NULL;
  on_body(exchange->owner, state);
}

/* 0 for a chunked body. libmicrohttpd has validated the header. */
static unsigned long long declared_length(const struct exchange *exchange) {
  const char *length = exchange_header(exchange, MHD_HTTP_HEADER_CONTENT_LENGTH);
  return length ? strtoull(length, NULL, 10) : 0;
}

void exchange_read_body(struct exchange *exchange, size_t limit,
                        void (*on_body)(void *owner, enum exchange_body state)) {
  if (is_relayed(exchange)) {
    bool fits = exchange->relayed_body.length <= limit;
    if (fits) buffer_append_slice(&exchange->body, exchange->relayed_body);
    on_body(exchange->owner, fits ? EXCHANGE_BODY_COMPLETE : EXCHANGE_BODY_TOO_LARGE);
    return;
  }
  if (!exchange->has_body || declared_length(exchange) > limit) {
    on_body(exchange->owner, exchange->has_body ? EXCHANGE_BODY_TOO_LARGE : EXCHANGE_BODY_COMPLETE);
    return;
  }
  if (exchange->is_admitted && count_slots(exchange, SLOT_UPLOAD) >= SLOTS_PER_ACTIVITY) {
    limit_report("http_requests", "an upload was displaced");
    end_body(slots_choose_request(exchange->port->slots, SLOT_UPLOAD)->exchange,
             EXCHANGE_BODY_ABORTED);
  }
  set_activity(exchange, exchange->is_admitted ? SLOT_UPLOAD : SLOT_IDLE);
  exchange->body_limit = limit;
  exchange->on_body = on_body;
  resume(exchange);
}

static void receive(struct exchange *exchange, const char *bytes, size_t length) {
  if (length > exchange->body_limit - exchange->body.length) {
    end_body(exchange, EXCHANGE_BODY_TOO_LARGE);
    return;
  }
  buffer_append(&exchange->body, bytes, length);
  exchange->on_body(exchange->owner, EXCHANGE_BODY_PARTIAL);
}

/* ------------------------------------------------------------------ response */

int exchange_socket(const struct exchange *exchange) {
  if (is_relayed(exchange)) return -1;
  const union MHD_ConnectionInfo *info =
      MHD_get_connection_info(exchange->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
  return info ? info->connect_fd : -1;
}

void exchange_charge_response(struct exchange *exchange, size_t bytes) {
  exchange->slot->unsent = bytes;
  memory_budget_charge(exchange->port->budget, bytes);
}

void exchange_respond(struct exchange *exchange, struct exchange_response *response) {
  assert(exchange->status == 0 && exchange->on_body == NULL);
  buffer_release(&exchange->body);
  if (is_relayed(exchange)) {
    exchange->on_relayed_response(exchange, response);
    return;
  }
  set_activity(exchange, SLOT_IDLE);
  exchange->status = response->status;
  struct slice static_body = response->static_body;
  if (static_body.data) {
    exchange->response = MHD_create_response_from_buffer(
        static_body.length, (void *)(uintptr_t)static_body.data, MHD_RESPMEM_PERSISTENT);
  } else {
    exchange->response = MHD_create_response_from_buffer(response->body.length, response->body.data,
                                                         MHD_RESPMEM_MUST_FREE);
    if (exchange->response) {
      exchange_charge_response(exchange, response->body.length);
      response->body = (struct buffer){0};
    }
  }
  buffer_release(&response->body);
  for (unsigned i = 0; exchange->response && i < response->header_count; i++) {
    MHD_add_response_header(exchange->response, response->headers[i].name,
                            response->headers[i].value);
  }
  resume(exchange);
}

void exchange_reject(struct exchange *exchange, unsigned status, const char *text) {
  struct exchange_response response = {.status = status};
  buffer_append_format(&response.body, "%s\n", text);
  exchange_add_header(&response, MHD_HTTP_HEADER_CONTENT_TYPE, "text/plain; charset=utf-8");
  exchange_respond(exchange, &response);
}

void exchange_refuse(struct exchange *exchange, unsigned status, const char *message) {
  struct exchange_response response = {.status = status};
  bool is_api = strncmp(exchange->path, API_PATH, strlen(API_PATH)) == 0;
  if (is_api) {
    buffer_append_text(&response.body, "{\"error\":\"not_here\",\"message\":");
    text_append_json_string(&response.body, slice_text(message));
    buffer_append_u8(&response.body, '}');
  } else {
    buffer_append_format(&response.body, "%s\n", message);
  }
  exchange_add_header(&response, MHD_HTTP_HEADER_CONTENT_TYPE,
                      is_api ? "application/json" : "text/plain; charset=utf-8");
  exchange_add_header(&response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
  exchange_respond(exchange, &response);
}

/* ------------------------------------------------------------------ libmicrohttpd callbacks */

struct exchange *exchange_create(struct MHD_Connection *connection, const char *uri,
                                 struct exchange_port *port, struct slot *slot) {
  struct exchange *exchange = memory_allocate_zeroed(1, sizeof *exchange);
  exchange->connection = connection;
  exchange->path = memory_copy_slice(slice_of(uri, strcspn(uri, "?")));
  exchange->has_nul = strstr(uri, "%00") != NULL; /* would truncate the unescaped value */
  exchange->port = port;
  exchange->slot = slot;
  slot->exchange = exchange;
  reservation_take(RESERVED_HTTP_REQUESTS, 1);
  return exchange;
}

static void end_wait(struct exchange *exchange) {
  if (exchange->is_waiting) exchange->port->waiting--;
  exchange->is_waiting = false;
}

static void dispatch(struct exchange *exchange,
                     void (*handle)(void *context, struct exchange *exchange), void *context) {
  exchange->is_dispatched = true;
  if (exchange->has_nul) {
    exchange_reject(exchange, MHD_HTTP_BAD_REQUEST, "the URL must not contain %00");
  } else if (count_slots(exchange, SLOT_LOGIN) >= LOGINS_MAX) {
    limit_report("http_requests", "a login was rejected");
    exchange_reject(exchange, MHD_HTTP_SERVICE_UNAVAILABLE,
                    "too many concurrent logins; try again");
  } else {
    handle(context, exchange);
  }
}

/* Suspends the connection if the handler has neither responded nor asked for the body. */
static bool suspend_for_handler(struct exchange *exchange) {
  if (exchange->status || exchange->on_body) return false;
  enum slot_activity activity = exchange->slot->activity;
  if (activity != SLOT_WORKING && activity != SLOT_POLLING) take_login_slot(exchange);
  if (exchange->status) return false;
  exchange->is_suspended = exchange->is_waiting = true;
  exchange->port->waiting++;
  MHD_suspend_connection(exchange->connection);
  return true;
}

static bool expects_continue(const struct exchange *exchange) {
  const char *expect = exchange_header(exchange, MHD_HTTP_HEADER_EXPECT);
  return expect && strcasecmp(expect, "100-continue") == 0;
}

/* libmicrohttpd calls this once for the headers, once per body chunk, and finally without data. It
 * repeats a call that suspended the connection. A response in the first call closes the connection,
 * and a client that is still sending would miss it, so it waits until the body has been discarded.
 */
enum MHD_Result exchange_run(struct exchange *exchange, const char *method, const char *upload,
                             size_t *upload_size,
                             void (*handle)(void *context, struct exchange *exchange),
                             void *context) {
  end_wait(exchange);
  if (exchange->method == NULL) {
    exchange->method = method;
    note_peer(exchange);
    exchange->has_body = declared_length(exchange) > 0 ||
                         exchange_header(exchange, MHD_HTTP_HEADER_TRANSFER_ENCODING);
    exchange->is_past_headers = !exchange->has_body;
    if (!exchange->has_body) return MHD_YES;
  }
  if (*upload_size) {
    if (exchange->on_body) receive(exchange, upload, *upload_size);
    *upload_size = 0;
    return MHD_YES;
  }
  if (!exchange->is_dispatched) {
    dispatch(exchange, handle, context);
  } else if (exchange->is_past_headers && exchange->on_body) {
    end_body(exchange, EXCHANGE_BODY_COMPLETE);
  }
  if (suspend_for_handler(exchange)) return MHD_YES;
  if (!exchange->is_past_headers) {
    exchange->is_past_headers = true;
    if (exchange->on_body || !expects_continue(exchange)) return MHD_YES;
  }
  if (exchange->response == NULL) return MHD_NO;
  enum MHD_Result result =
      MHD_queue_response(exchange->connection, exchange->status, exchange->response);
  MHD_destroy_response(exchange->response);
  exchange->response = NULL;
  return result;
}

void exchange_free(struct exchange *exchange) {
  if (exchange->on_body) end_body(exchange, EXCHANGE_BODY_ABORTED);
  end_wait(exchange);
  if (exchange->response) MHD_destroy_response(exchange->response);
  memory_budget_release(exchange->port->budget, exchange->slot->unsent);
  exchange->slot->unsent = 0;
  exchange->slot->exchange = NULL;
  reservation_return(RESERVED_HTTP_REQUESTS, 1);
  free(exchange->path);
  free(exchange);
}
