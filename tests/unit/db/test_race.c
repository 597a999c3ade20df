/* Connecting to several hosts concurrently. The servers are threads that implement only the startup
 * phase of the PostgreSQL protocol. */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "db/race.h"
#include "unit.h"

enum { SERVERS = 2, SESSIONS = 64 };

enum behaviour {
  REFUSING, /* does not listen */
  SILENT,
  STANDBY,
  PRIMARY,
  PROMOTED, /* a standby on the first connection, then a primary */
};

struct server {
  enum behaviour behaviour;
  int listener;
  int port;
  pthread_t thread;
  int sessions[SESSIONS];
  atomic_uint accepted;
};

static struct server servers[SERVERS];
static struct db_hosts hosts;
static struct db_wait_limit wait_limit;
static char conninfo[200];

/* ------------------------------------------------------------------ servers */

static size_t put(char *out, char type, const void *body, size_t size) {
  uint32_t length = htonl((uint32_t)size + 4);
  out[0] = type;
  memcpy(out + 1, &length, 4);
  memcpy(out + 5, body, size);
  return size + 5;
}

static void greet(int session, bool is_standby) {
  static const char version[] =
      "server_version\0"
      "15.0";
  static const char standby[] =
      "in_hot_standby\0"
      "on",
                    primary[] =
                        "in_hot_standby\0"
                        "off";
  static const char writable[] =
      "default_transaction_read_only\0"
      "off";
  static const char zeros[8];
  char text[512];
  size_t size = put(text, 'R', zeros, 4);
  size += put(text + size, 'S', version, sizeof version);
  size += is_standby ? put(text + size, 'S', standby, sizeof standby)
                     : put(text + size, 'S', primary, sizeof primary);
  size += put(text + size, 'S', writable, sizeof writable);
  size += put(text + size, 'K', zeros, 8);
  size += put(text + size, 'Z', "I", 1);
  send(session, text, size, MSG_NOSIGNAL); /* the client may have disconnected */
}

static void *serve(void *argument) {
  struct server *server = argument;
  for (;;) {
    int session = accept(server->listener, NULL, NULL);
    if (session < 0) return NULL;
    char startup[1000];
    unsigned number = atomic_load(&server->accepted);
    if (number == SESSIONS || read(session, startup, sizeof startup) <= 0) {
      close(session);
      continue;
    }
    server->sessions[number] = session;
    atomic_store(&server->accepted, number + 1);
    greet(session, server->behaviour == STANDBY || (server->behaviour == PROMOTED && number == 0));
  }
}

static void start_server(struct server *server, enum behaviour behaviour) {
  *server = (struct server){.behaviour = behaviour};
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof address;
  server->listener = socket(AF_INET, SOCK_STREAM, 0);
  assert_int_equal(bind(server->listener, (struct sockaddr *)&address, size), 0);
  assert_int_equal(getsockname(server->listener, (struct sockaddr *)&address, &size), 0);
  server->port = ntohs(address.sin_port);
  if (behaviour != REFUSING) assert_int_equal(listen(server->listener, 64), 0);
  if (behaviour > SILENT) {
    assert_int_equal(pthread_create(&server->thread, NULL, serve, server), 0);
  }
}

static void stop_server(struct server *server) {
  shutdown(server->listener, SHUT_RDWR);
  if (server->behaviour > SILENT) pthread_join(server->thread, NULL);
  close(server->listener);
  for (unsigned i = 0; i < atomic_load(&server->accepted); i++) close(server->sessions[i]);
}

static void start_servers(enum behaviour first, enum behaviour second) {
  start_server(&servers[0], first);
  start_server(&servers[1], second);
  snprintf(conninfo, sizeof conninfo,
           "host=127.0.0.1,127.0.0.1 port=%d,%d user=u sslmode=disable gssencmode=disable",
           servers[0].port, servers[1].port);
  db_hosts_find(&hosts, conninfo, "test", 60000);
  assert_int_equal(hosts.count, 2);
  wait_limit = (struct db_wait_limit){.deadline_us = clock_monotonic_us() + 60000000};
}

static int stop_servers(void **state) {
  (void)state;
  db_hosts_release(&hosts);
  for (unsigned i = 0; i < SERVERS; i++) stop_server(&servers[i]);
  return 0;
}

/* Returns the index of the first host to connect, or -1 with each host's error in `errors`. */
static int run(char **errors) {
  unsigned number;
  struct db_race *race = db_race_start(&hosts, &wait_limit);
  PGconn *pg = db_race_next(race, &number);
  *errors = db_race_end(race);
  if (pg == NULL) return -1;
  PQfinish(pg);
  return (int)number;
}

static void assert_winner(int want) {
  char *errors;
  assert_int_equal(run(&errors), want);
  free(errors);
}

/* ------------------------------------------------------------------ tests */

static void an_unresponsive_host_is_not_waited_for(void **state) {
  (void)state;
  start_servers(SILENT, PRIMARY);
  assert_winner(1);
}

static void a_host_that_refuses_connections_is_skipped(void **state) {
  (void)state;
  start_servers(REFUSING, PRIMARY);
  assert_winner(1);
}

static void a_standby_is_skipped(void **state) {
  (void)state;
  start_servers(STANDBY, PRIMARY);
  assert_winner(1);
}

static void a_standby_is_retried_while_another_host_is_unresponsive(void **state) {
  (void)state;
  start_servers(SILENT, PROMOTED);
  assert_winner(1);
  assert_int_equal(servers[1].accepted, 2);
}

static void the_race_ends_when_all_hosts_have_failed(void **state) {
  (void)state;
  start_servers(STANDBY, REFUSING);
  char *errors, port[16];
  assert_int_equal(run(&errors), -1);
  assert_non_null(strstr(errors, "hot standby"));
  assert_non_null(strstr(errors, "refused"));
  for (unsigned i = 0; i < SERVERS; i++) {
    snprintf(port, sizeof port, "port %d", servers[i].port);
    assert_non_null(strstr(errors, port));
  }
  assert_int_equal(servers[0].accepted, 1);
  free(errors);
}

static void the_race_ends_on_timeout_or_cancellation(void **state) {
  (void)state;
  start_servers(SILENT, SILENT);
  wait_limit.deadline_us = clock_monotonic_us() + 400000;
  char *errors;
  assert_int_equal(run(&errors), -1);
  assert_non_null(strstr(errors, "timed out"));
  free(errors);
  atomic_bool is_cancelled = true;
  wait_limit = (struct db_wait_limit){.deadline_us = INT64_MAX, .is_cancelled = &is_cancelled};
  assert_int_equal(run(&errors), -1);
  free(errors);
}

static void the_race_continues_after_a_connection_is_rejected(void **state) {
  (void)state;
  start_servers(PRIMARY, PRIMARY);
  struct db_race *race = db_race_start(&hosts, &wait_limit);
  unsigned first, second;
  PGconn *pg = db_race_next(race, &first);
  assert_non_null(pg);
  db_race_reject(race, first, "not this one");
  PQfinish(pg);
  pg = db_race_next(race, &second);
  assert_non_null(pg);
  assert_int_not_equal(first, second);
  db_race_reject(race, second, "nor that one");
  PQfinish(pg);
  assert_null(db_race_next(race, &second));
  char *errors = db_race_end(race);
  assert_non_null(strstr(errors, "not this one"));
  assert_non_null(strstr(errors, "nor that one"));
  free(errors);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_teardown(an_unresponsive_host_is_not_waited_for, stop_servers),
      cmocka_unit_test_teardown(a_host_that_refuses_connections_is_skipped, stop_servers),
      cmocka_unit_test_teardown(a_standby_is_skipped, stop_servers),
      cmocka_unit_test_teardown(a_standby_is_retried_while_another_host_is_unresponsive,
                                stop_servers),
      cmocka_unit_test_teardown(the_race_ends_when_all_hosts_have_failed, stop_servers),
      cmocka_unit_test_teardown(the_race_ends_on_timeout_or_cancellation, stop_servers),
      cmocka_unit_test_teardown(the_race_continues_after_a_connection_is_rejected, stop_servers),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
