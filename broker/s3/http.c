/* Drives libcurl's sockets and timer from libev. */
#include "s3/http.h"

#include <errno.h>
#include <ev.h>
#include <stdlib.h>
#include <unistd.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/container_of.h"
#include "base/file.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "s3/location.h"

#define MAX_IDLE_CONNECTIONS 64L
/* The most that one transfer copies, encrypts or decrypts at a time. */
#define CHUNK_BYTES (256L * 1024)
/* The time in one iteration of the event loop after which no further socket is served. */
#define ITERATION_BUDGET_US 2000
#define MAX_CODE_LENGTH 64

struct s3_http {
  struct ev_loop *loop;
  CURLM *multi;
  ev_timer timer;
  char *ca_path; /* NULL: the system's */
  struct s3_exchange *in_flight;
  unsigned iteration;    /* of the event loop, when a socket was last ready */
  int64_t budget_end_us; /* in that iteration */
};

/* With valid arguments, the calls that are checked here fail only for lack of memory. That ends the
 * broker, as in base/memory.h. */
static void require(bool has_succeeded) {
  if (has_succeeded) return;
  report_event(REPORT_ERROR, "out of memory in libcurl", NULL);
  abort();
}

static void finish(struct s3_http *http, struct s3_exchange *exchange, const char *failure) {
  curl_easy_getinfo(exchange->curl, CURLINFO_RESPONSE_CODE, &exchange->status);
  curl_multi_remove_handle(http->multi, exchange->curl);
  DL_DELETE(http->in_flight, exchange);
  exchange->failure = failure;
  exchange->on_done(exchange);
}

static const char *failure_of(const struct s3_exchange *exchange, CURLcode code) {
  if (code == CURLE_OK) return NULL;
  if (code == CURLE_WRITE_ERROR) return "the response is too large";
  return *exchange->message ? exchange->message : curl_easy_strerror(code);
}

/* A response that ends within its status line counts as an unsupported protocol. */
static bool is_broken(CURLcode code) {
  return code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_CONNECT ||
         code == CURLE_SSL_CONNECT_ERROR || code == CURLE_SEND_ERROR || code == CURLE_RECV_ERROR ||
         code == CURLE_GOT_NOTHING || code == CURLE_PARTIAL_FILE ||
         code == CURLE_WEIRD_SERVER_REPLY || code == CURLE_UNSUPPORTED_PROTOCOL;
}

static void advance(struct s3_http *http, curl_socket_t socket, int events) {
  int count;
  curl_multi_socket_action(http->multi, socket, events, &count);
  for (CURLMsg *message; (message = curl_multi_info_read(http->multi, &count));) {
    void *owner = NULL;
    curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &owner);
    struct s3_exchange *exchange = owner;
    exchange->is_broken = is_broken(message->data.result);
    finish(http, exchange, failure_of(exchange, message->data.result));
  }
}

/* Dozens of sockets can each have a megabyte to decrypt. A skipped one is reported again. */
static void on_ready(struct ev_loop *loop, ev_io *watcher, int events) {
  struct s3_http *http = watcher->data;
  int64_t now_us = clock_monotonic_us();
  if (http->iteration != ev_iteration(loop)) {
    http->iteration = ev_iteration(loop);
    http->budget_end_us = now_us + ITERATION_BUDGET_US;
  }
  if (now_us > http->budget_end_us) return;
  advance(http, watcher->fd,
          (events & EV_READ ? CURL_CSELECT_IN : 0) | (events & EV_WRITE ? CURL_CSELECT_OUT : 0));
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop, (void)events;
  advance(container_of(timer, struct s3_http, timer), CURL_SOCKET_TIMEOUT, 0);
}

static int watch_socket(CURL *curl, curl_socket_t socket, int wanted, void *owner, void *assigned) {
  (void)curl;
  struct s3_http *http = owner;
  ev_io *watcher = assigned;
  if (watcher) ev_io_stop(http->loop, watcher);
  if (wanted == CURL_POLL_REMOVE) {
    free(watcher);
    return 0;
  }
  if (!watcher) {
    watcher = memory_allocate(sizeof *watcher);
    watcher->data = http;
    curl_multi_assign(http->multi, socket, watcher);
  }
  ev_io_init(watcher, on_ready, socket,
             (wanted & CURL_POLL_IN ? EV_READ : 0) | (wanted & CURL_POLL_OUT ? EV_WRITE : 0));
  ev_io_start(http->loop, watcher);
  return 0;
}

static int set_timer(CURLM *multi, long timeout_ms, void *owner) {
  (void)multi;
  struct s3_http *http = owner;
  ev_timer_stop(http->loop, &http->timer);
  if (timeout_ms < 0) return 0;
  ev_timer_set(&http->timer, (double)timeout_ms / 1000, 0);
  ev_timer_start(http->loop, &http->timer);
  return 0;
}

struct s3_http *s3_http_open(struct ev_loop *loop, char **error) {
  const char *ca_path = s3_environment("AWS_CA_BUNDLE");
  const char *problem = NULL;
  if (ca_path) problem = access(ca_path, R_OK) != 0 ? strerror(errno) : file_check_pem(ca_path);
  if (problem) {
    *error = memory_format("could not read AWS_CA_BUNDLE \"%s\": %s", ca_path, problem);
    return NULL;
  }
  if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
    *error = memory_copy_text("could not initialize libcurl");
    return NULL;
  }
  struct s3_http *http = memory_allocate_zeroed(1, sizeof *http);
  http->loop = loop;
  http->ca_path = ca_path ? memory_copy_text(ca_path) : NULL;
  ev_timer_init(&http->timer, on_timer, 0, 0);
  http->multi = curl_multi_init();
  require(http->multi);
  curl_multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
  curl_multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http);
  curl_multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, set_timer);
  curl_multi_setopt(http->multi, CURLMOPT_TIMERDATA, http);
  curl_multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, MAX_IDLE_CONNECTIONS);
  return http;
}

void s3_http_close(struct s3_http *http) {
  while (http->in_flight) finish(http, http->in_flight, "the client is closing");
  curl_multi_cleanup(http->multi);
  ev_timer_stop(http->loop, &http->timer);
  curl_global_cleanup();
  free(http->ca_path);
  free(http);
}

static size_t on_data(char *data, size_t size, size_t count, void *owner) {
  struct s3_exchange *exchange = owner;
  size_t length = size * count;
  if (length > exchange->max_response_bytes - exchange->response.length) return 0;
  buffer_append(&exchange->response, data, length);
  return length;
}

void s3_exchange_init(struct s3_exchange *exchange, const char *url, size_t max_response_bytes) {
  CURL *curl = exchange->curl = curl_easy_init();
  require(curl);
  exchange->max_response_bytes = max_response_bytes;
  curl_easy_setopt(curl, CURLOPT_URL, url);
  /* HTTP/2 would put all transfers on one connection, and stores limit the rate of each. */
  curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
  curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
  /* libcurl parses the CA bundle for every connection if it also has a CA directory. Without one,
   * it caches the certificates for a day. */
  curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "pgcursus");
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L); /* do not wait for a stalled DNS lookup */
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)S3_HTTP_STALL_MS);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, S3_HTTP_STALL_MS / 1000L);
  /* Some stores and proxies never send "100 Continue". */
  curl_easy_setopt(curl, CURLOPT_EXPECT_100_TIMEOUT_MS, 1L);
  curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, CHUNK_BYTES);
  curl_easy_setopt(curl, CURLOPT_UPLOAD_BUFFERSIZE, CHUNK_BYTES);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, exchange->message);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, exchange);
  curl_easy_setopt(curl, CURLOPT_PRIVATE, exchange);
}

void s3_exchange_add_header(struct s3_exchange *exchange, const char *name, const char *value) {
  char *line = memory_format("%s: %s", name, value);
  exchange->headers = curl_slist_append(exchange->headers, line);
  require(exchange->headers);
  free(line);
}

void s3_exchange_start(struct s3_exchange *exchange, struct s3_http *http, int64_t timeout_ms,
                       void (*on_done)(struct s3_exchange *exchange)) {
  exchange->on_done = on_done;
  if (http->ca_path) curl_easy_setopt(exchange->curl, CURLOPT_CAINFO, http->ca_path);
  curl_easy_setopt(exchange->curl, CURLOPT_HTTPHEADER, exchange->headers);
  curl_easy_setopt(exchange->curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
  DL_APPEND(http->in_flight, exchange);
  require(curl_multi_add_handle(http->multi, exchange->curl) == CURLM_OK);
}

const char *s3_exchange_header(struct s3_exchange *exchange, const char *name) {
  struct curl_header *header;
  CURLHcode code = curl_easy_header(exchange->curl, name, 0, CURLH_HEADER, -1, &header);
  return code == CURLHE_OK ? header->value : NULL;
}

char *s3_exchange_describe(const struct s3_exchange *exchange, const char *code) {
  if (exchange->failure && exchange->status < 200) return memory_copy_text(exchange->failure);
  const char *detail = exchange->failure ? exchange->failure : code;
  if (!detail) return memory_format("HTTP status %ld", exchange->status);
  struct slice text = slice_text(detail);
  if (!exchange->failure) text = text_truncate(text, MAX_CODE_LENGTH);
  return memory_format("HTTP status %ld: %.*s", exchange->status, SLICE_PRINT(text));
}

void s3_exchange_release(struct s3_exchange *exchange) {
  curl_easy_cleanup(exchange->curl);
  curl_slist_free_all(exchange->headers);
  buffer_release(&exchange->response);
  *exchange = (struct s3_exchange){0};
}
