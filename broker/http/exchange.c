/* Implements asynchronous responses by suspending the libmicrohttpd connection. */
#include "http/exchange.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

void exchange_add_header(struct exchange_response *response, const char *name, const char *value) {
  assert(response->header_count < EXCHANGE_HEADERS_MAX);
  response->headers[response->header_count].name = name;
  response->headers[response->header_count++].value = value;
}

/* ------------------------------------------------------------------ request */

const char *exchange_header(const struct exchange *exchange, const char *name) {
  return MHD_lookup_connection_value(exchange->connection, MHD_HEADER_KIND, name);
}

const char *exchange_cookie(const struct exchange *exchange, const char *name) {
  return MHD_lookup_connection_value(exchange->connection, MHD_COOKIE_KIND, name);
}

const char *exchange_query(const struct exchange *exchange, const char *name) {
  return MHD_lookup_connection_value(exchange->connection, MHD_GET_ARGUMENT_KIND, name);
}

bool exchange_credentials(const struct exchange *exchange, struct arena *arena, struct slice *user,
                          struct slice *password) {
  char *secret = NULL;
  char *name = MHD_basic_auth_get_username_password(exchange->connection, &secret);
  if (name && secret) {
    *user = slice_text(arena_copy_text(arena, slice_text(name)));
    *password = slice_text(arena_copy_text(arena, slice_text(secret)));
  }
  bool is_given = name && secret;
  MHD_free(name);
  MHD_free(secret);
  return is_given;
}

/* An IPv4 client of an IPv6 socket has an IPv4-mapped address. */
static bool is_loopback(const struct sockaddr *address) {
  if (address->sa_family == AF_INET) {
    const struct sockaddr_in *four = (const struct sockaddr_in *)address;
    return ntohl(four->sin_addr.s_addr) >> 24 == 127;
  }
  if (address->sa_family != AF_INET6) return false;
  const struct in6_addr *six = &((const struct sockaddr_in6 *)address)->sin6_addr;
  return IN6_IS_ADDR_LOOPBACK(six) || (IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == 127);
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
  exchange->is_local = is_loopback(address);
}

/* ------------------------------------------------------------------ response */

int exchange_socket(const struct exchange *exchange) {
  const union MHD_ConnectionInfo *info =
      MHD_get_connection_info(exchange->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
  return info ? info->connect_fd : -1;
}

void exchange_respond(struct exchange *exchange, struct exchange_response *response) {
  assert(exchange->response == NULL);
  exchange->status = response->status;
  struct slice static_body = response->static_body;
  if (static_body.data) {
    exchange->response = MHD_create_response_from_buffer(
        static_body.length, (void *)(uintptr_t)static_body.data, MHD_RESPMEM_PERSISTENT);
  } else {
    exchange->response = MHD_create_response_from_buffer(response->body.length, response->body.data,
                                                         MHD_RESPMEM_MUST_FREE);
    if (exchange->response) response->body = (struct buffer){0};
  }
  buffer_release(&response->body);
  for (unsigned i = 0; exchange->response && i < response->header_count; i++) {
    MHD_add_response_header(exchange->response, response->headers[i].name,
                            response->headers[i].value);
  }
  if (!exchange->is_suspended) return;
  exchange->is_suspended = false;
  MHD_resume_connection(exchange->connection);
  exchange->port->on_response(exchange->port->owner);
}

/* ------------------------------------------------------------------ libmicrohttpd callbacks */

struct exchange *exchange_create(struct MHD_Connection *connection, const char *uri,
                                 struct exchange_port *port) {
  struct exchange *exchange = memory_allocate_zeroed(1, sizeof *exchange);
  exchange->connection = connection;
  exchange->path = memory_copy_slice(slice_of(uri, strcspn(uri, "?")));
  exchange->port = port;
  return exchange;
}

static void reject(struct exchange *exchange, unsigned status, const char *text) {
  struct exchange_response response = {.status = status};
  buffer_append_text(&response.body, text);
  exchange_add_header(&response, MHD_HTTP_HEADER_CONTENT_TYPE, "text/plain; charset=utf-8");
  exchange_respond(exchange, &response);
}

static void end_wait(struct exchange *exchange) {
  if (exchange->is_waiting) exchange->port->waiting--;
  exchange->is_waiting = false;
}

/* libmicrohttpd calls this once for the headers, once per body chunk, and finally without data. */
enum MHD_Result exchange_run(struct exchange *exchange, const char *method, const char *upload,
                             size_t *upload_size,
                             void (*handle)(void *context, struct exchange *exchange),
                             void *context) {
  if (exchange->method == NULL) {
    exchange->method = method;
    note_peer(exchange);
    return MHD_YES;
  }
  if (*upload_size) {
    size_t room = EXCHANGE_BODY_MAX + 1 - exchange->body.length;
    buffer_append(&exchange->body, upload, *upload_size < room ? *upload_size : room);
    *upload_size = 0;
    return MHD_YES;
  }
  if (!exchange->is_dispatched) {
    exchange->is_dispatched = true;
    if (exchange->body.length > EXCHANGE_BODY_MAX) {
      reject(exchange, MHD_HTTP_CONTENT_TOO_LARGE, "request body exceeds 1 MiB\n");
    } else if (exchange->port->waiting >= EXCHANGE_WAITING_MAX) {
      reject(exchange, MHD_HTTP_SERVICE_UNAVAILABLE, "too many concurrent requests; try again\n");
    } else {
      handle(context, exchange);
    }
    if (exchange->response == NULL) {
      exchange->is_suspended = exchange->is_waiting = true;
      exchange->port->waiting++;
      MHD_suspend_connection(exchange->connection);
      return MHD_YES;
    }
  }
  end_wait(exchange);
  if (exchange->response == NULL) return MHD_NO;
  enum MHD_Result result =
      MHD_queue_response(exchange->connection, exchange->status, exchange->response);
  MHD_destroy_response(exchange->response);
  exchange->response = NULL;
  return result;
}

void exchange_free(struct exchange *exchange) {
  end_wait(exchange);
  if (exchange->response) MHD_destroy_response(exchange->response);
  buffer_release(&exchange->body);
  free(exchange->path);
  free(exchange);
}
