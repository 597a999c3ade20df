/* The health and metrics endpoints, tested over a socket. */
#include <arpa/inet.h>
#include <ev.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "http/http.h"
#include "net/budget.h"
#include "unit.h"

static struct ev_loop *loop;
static struct http_server *server;
static struct memory_budget budget = {.limit = 1 << 20};
static const char *database_state;
static bool starting, is_tolerated;

static unsigned readiness(void *context, struct http_check *checks, unsigned capacity) {
  (void)context;
  assert_true(capacity >= 2);
  if (starting) return 0;
  checks[0] = (struct http_check){
      .name = "database", .state = database_state, .is_tolerated = is_tolerated};
  checks[1] = (struct http_check){.name = "listener", .state = "ok"};
  return 2;
}

static void write_metrics(void *context, struct buffer *out) {
  (void)context;
  buffer_append_text(out, "pgcursus_test_total 3\n");
}

static bool is_known_host(void *context, const char *host) {
  (void)context;
  (void)host;
  return true;
}

static int start(void **state) {
  (void)state;
  loop = ev_loop_new(EVFLAG_AUTO);
  database_state = "ok";
  starting = is_tolerated = false;
  char *reason = NULL;
  struct http_options options = {.host = "127.0.0.1",
                                 .port = "0",
                                 .serves = HTTP_HEALTH | HTTP_METRICS,
                                 .budget = &budget,
                                 .is_known_host = is_known_host,
                                 .readiness = readiness,
                                 .write_metrics = write_metrics};
  server = http_start(loop, &options, &reason);
  if (!server) fail_msg("%s", reason);
  return 0;
}

static int stop(void **state) {
  (void)state;
  http_stop(server);
  ev_loop_destroy(loop);
  return 0;
}

static int dial(void) {
  struct sockaddr_in address = {.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)atoi(http_address(server) + 10)),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
  return fd;
}

/* Sends a request and returns the whole response. The caller frees it. */
static char *send_request(const char *request) {
  int fd = dial();
  assert_int_equal(send(fd, request, strlen(request), 0), strlen(request));
  struct buffer response = {0};
  int64_t end = clock_monotonic_us() + 60000000;
  for (ssize_t count = -1; count != 0;) {
    if (clock_monotonic_us() > end) fail_msg("incomplete response to %s", request);
    ev_run(loop, EVRUN_NOWAIT);
    char bytes[4096];
    count = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
    if (count > 0) buffer_append(&response, bytes, (size_t)count);
  }
  close(fd);
  buffer_append_u8(&response, 0);
  return (char *)response.data;
}

static char *get(const char *method, const char *path) {
  struct buffer request = {0};
  buffer_append_format(&request, "%s %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", method,
                       path);
  buffer_append_u8(&request, 0);
  char *response = send_request((char *)request.data);
  buffer_release(&request);
  return response;
}

static void assert_response(char *response, int status, const char *body) {
  char line[32];
  snprintf(line, sizeof line, "HTTP/1.1 %d ", status);
  assert_memory_equal(response, line, strlen(line));
  assert_string_equal(strstr(response, "\r\n\r\n") + 4, body);
  free(response);
}

static void live_succeeds_without_the_database(void **state) {
  (void)state;
  database_state = "down";
  assert_response(get("GET", "/live"), 200, "{\"status\":\"live\"}");
}

static void ready_shows_every_check(void **state) {
  (void)state;
  char *response = get("GET", "/ready");
  assert_non_null(strstr(response, "Content-Type: application/json\r\n"));
  assert_response(response, 200,
                  "{\"status\":\"ready\",\"checks\":{\"database\":\"ok\",\"listener\":\"ok\"}}");
  database_state = "cannot reach a/b: \"refused\"";
  assert_response(get("GET", "/ready"), 503,
                  "{\"status\":\"not_ready\",\"checks\":{\"database\":"
                  "\"cannot reach a/b: \\\"refused\\\"\",\"listener\":\"ok\"}}");
}

static void a_tolerated_failure_is_shown_and_counts_as_ready(void **state) {
  (void)state;
  database_state = "restarting";
  is_tolerated = true;
  assert_response(get("GET", "/ready"), 200,
                  "{\"status\":\"ready\",\"checks\":{\"database\":\"restarting\","
                  "\"listener\":\"ok\"}}");
  assert_response(get("GET", "/health"), 200, "OK");
}

static void before_the_first_check_the_broker_is_starting(void **state) {
  (void)state;
  starting = true;
  assert_response(get("GET", "/ready"), 503,
                  "{\"status\":\"not_ready\",\"checks\":{\"broker\":\"starting\"}}");
  assert_response(get("GET", "/health"), 503, "broker: starting\n");
}

static void health_returns_ok_or_the_failed_checks(void **state) {
  (void)state;
  assert_response(get("GET", "/health"), 200, "OK");
  assert_response(get("GET", "/"), 200, "OK");
  assert_response(get("GET", "/health?verbose=1"), 200, "OK");
  database_state = "no connection";
  char *response = get("GET", "/");
  assert_non_null(strstr(response, "Content-Type: text/plain"));
  assert_response(response, 503, "database: no connection\n");
}

static void head_has_the_headers_only(void **state) {
  (void)state;
  char *response = get("HEAD", "/health");
  assert_non_null(strstr(response, "Content-Length: 2\r\n"));
  assert_response(response, 200, "");
  database_state = "no";
  assert_response(get("HEAD", "/ready"), 503, "");
}

static void other_methods_are_rejected(void **state) {
  (void)state;
  static const char *const methods[] = {"POST", "PUT", "DELETE", "OPTIONS", "PATCH"};
  for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
    char *response = get(methods[i], "/ready");
    assert_non_null(strstr(response, "Allow: GET, HEAD\r\n"));
    assert_response(response, 405, "method not allowed\n");
  }
  char *response = send_request(
      "POST /live HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello");
  assert_response(response, 405, "method not allowed\n");
}

static void an_unknown_path_is_not_found(void **state) {
  (void)state;
  char *response = get("GET", "/nothing");
  assert_memory_equal(response, "HTTP/1.1 404 ", 13);
  free(response);
}

static void metrics_have_the_prometheus_content_type(void **state) {
  (void)state;
  char *response = get("GET", "/metrics");
  assert_non_null(strstr(response, "Content-Type: text/plain; version=0.0.4"));
  assert_response(response, 200, "pgcursus_test_total 3\n");
}

static void on_tick(struct ev_loop *of, ev_timer *timer, int revents) {
  (void)of;
  (void)timer;
  (void)revents;
}

static void an_idle_server_does_not_spin(void **state) {
  (void)state;
  free(get("GET", "/live"));
  int fd = dial(); /* sends nothing */
  for (int i = 0; i < 20; i++) ev_run(loop, EVRUN_NOWAIT);
  ev_timer timer;
  ev_timer_init(&timer, on_tick, 0.1, 0.);
  unsigned iterations = ev_iteration(loop);
  int64_t end = clock_monotonic_us() + 200000;
  while (clock_monotonic_us() < end) {
    ev_timer_set(&timer, 0.1, 0.);
    ev_timer_start(loop, &timer);
    ev_run(loop, EVRUN_ONCE);
    ev_timer_stop(loop, &timer);
  }
  assert_true(ev_iteration(loop) - iterations < 8);
  close(fd);
}

static void idle_clients_do_not_lock_out_new_ones(void **state) {
  (void)state;
  int fds[2 * HTTP_CONNECTIONS_MAX];
  for (int i = 0; i < 2 * HTTP_CONNECTIONS_MAX; i++) {
    fds[i] = dial();
    ev_run(loop, EVRUN_NOWAIT);
  }
  assert_response(get("GET", "/live"), 200, "{\"status\":\"live\"}");
  for (int i = 0; i < 2 * HTTP_CONNECTIONS_MAX; i++) close(fds[i]);
}

static void accepting_resumes_when_file_descriptors_are_available(void **state) {
  (void)state;
  int inside = dial();
  for (int i = 0; i < 20; i++) ev_run(loop, EVRUN_NOWAIT);
  int waiting = dial();
  struct rlimit limit, low;
  getrlimit(RLIMIT_NOFILE, &limit);
  low = limit;
  int next = dup(waiting);
  close(next);
  low.rlim_cur = (rlim_t)next;
  setrlimit(RLIMIT_NOFILE, &low);
  for (int i = 0; i < 20; i++) ev_run(loop, EVRUN_NOWAIT);
  setrlimit(RLIMIT_NOFILE, &limit);
  close(inside);
  assert_response(get("GET", "/live"), 200, "{\"status\":\"live\"}");
  close(waiting);
}

static void a_port_in_use_is_reported(void **state) {
  (void)state;
  char *reason = NULL;
  struct http_options options = {.host = "127.0.0.1", .port = http_address(server) + 10};
  assert_null(http_start(loop, &options, &reason));
  assert_non_null(strstr(reason, "in use"));
  free(reason);
}

int main(void) {
#define CASE(name) cmocka_unit_test_setup_teardown(name, start, stop)
  const struct CMUnitTest tests[] = {
      CASE(live_succeeds_without_the_database),
      CASE(ready_shows_every_check),
      CASE(a_tolerated_failure_is_shown_and_counts_as_ready),
      CASE(before_the_first_check_the_broker_is_starting),
      CASE(health_returns_ok_or_the_failed_checks),
      CASE(head_has_the_headers_only),
      CASE(other_methods_are_rejected),
      CASE(an_unknown_path_is_not_found),
      CASE(metrics_have_the_prometheus_content_type),
      CASE(an_idle_server_does_not_spin),
      CASE(idle_clients_do_not_lock_out_new_ones),
      CASE(accepting_resumes_when_file_descriptors_are_available),
      CASE(a_port_in_use_is_reported),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
