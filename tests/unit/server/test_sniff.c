/* The first four bytes of a connection: who is handed on, and what the others are told. */
#include "server/sniff.h"

#include <sys/socket.h>
#include <unistd.h>

#include "net_fixture.h"
#include "unit.h"

static struct net_fixture *fixture;

static void hand_on(struct connection *connection, void *context) {
  (void)context;
  net_fixture_accept(connection, fixture);
}

static const struct sniff_protocol protocols[] = {{.magic = "ONE1", .accept = hand_on},
                                                  {.magic = "TWO2", .accept = hand_on},
                                                  {.max_first_length = 1000, .accept = hand_on},
                                                  {.accept = NULL}};

static int start(void **state) {
  (void)state;
  static struct sniff sniff = {.protocols = protocols, .handshake_timeout_ms = 200};
  fixture =
      net_fixture_open((struct net_fixture_options){.on_accept = sniff_accept, .context = &sniff});
  return 0;
}

static int stop(void **state) {
  (void)state;
  assert_int_equal(listener_connection_count(fixture->listener), 0);
  net_fixture_close(fixture);
  return 0;
}

static void a_protocol_gets_its_connection_with_every_byte(void **state) {
  (void)state;
  int fd = net_fixture_dial(fixture);
  net_fixture_send(fixture, fd, "TW", 2);
  net_fixture_run(fixture, 20);
  assert_int_equal(fixture->accepted, 0);
  net_fixture_send(fixture, fd, "O2 and more", 11);
  net_fixture_run_until(fixture, &fixture->accepted, 1);
  struct front *front = &fixture->fronts[0];
  net_fixture_run_until_size(fixture, &front->received.length, 13);
  assert_memory_equal(front->received.data, "TWO2 and more", 13);
  close(fd);
  net_fixture_run_until(fixture, &front->ends, 1);
  connection_close(front->connection, "test");
}

static void a_protocol_may_begin_with_a_length(void **state) {
  (void)state;
  int fd = net_fixture_dial(fixture);
  net_fixture_send(fixture, fd, "\0\0\0\x04", 4);
  net_fixture_run(fixture, 20);
  assert_int_equal(fixture->accepted, 0);
  net_fixture_send(fixture, fd, "\0\x12\0\x03", 4);
  net_fixture_run_until(fixture, &fixture->accepted, 1);
  struct front *front = &fixture->fronts[0];
  net_fixture_run_until_size(fixture, &front->received.length, 8);
  assert_memory_equal(front->received.data, "\0\0\0\x04\0\x12\0\x03", 8);
  close(fd);
  net_fixture_run_until(fixture, &front->ends, 1);
  connection_close(front->connection, "test");
}

/* What the client reads until the broker closes. */
static size_t answer_to(const void *bytes, size_t length, char *answer, size_t size) {
  int fd = net_fixture_dial(fixture);
  if (length) net_fixture_send(fixture, fd, bytes, length);
  size_t received = net_fixture_receive(fixture, fd, answer, size);
  assert_true(received < size);
  close(fd);
  return received;
}

static void http_is_answered_in_http(void **state) {
  (void)state;
  char answer[1000] = "";
  answer_to("GET / HTTP/1.1\r\nHost: x\r\n\r\n", 27, answer, sizeof answer - 1);
  assert_string_equal(answer, "HTTP/1.1 400 Wrong port\r\n\r\n");
}

static void clients_of_the_old_protocol_are_answered_in_it(void **state) {
  (void)state;
  static const char *const beginnings[] = {"\x00\x00\x00\x04LIST", "\xBA\x7C\x00\x01"};
  for (int i = 0; i < 2; i++) {
    char answer[200] = "";
    size_t length = answer_to(beginnings[i], i ? 4 : 8, answer, sizeof answer);
    const uint8_t *size = (const uint8_t *)answer;
    assert_int_equal((size_t)(size[2] << 8 | size[3]) + 4, length);
    assert_memory_equal(answer + 4, "ERROR: UNSUPPORTED_PROTOCOL_VERSION ", 36);
  }
}

static void others_are_closed_after_four_bytes(void **state) {
  (void)state;
  char answer[10];
  assert_int_equal(answer_to("\x16\x03\x01\x02", 4, answer, sizeof answer), 0);
  assert_int_equal(answer_to("\xFF\xFE\x01\x02", 4, answer, sizeof answer), 0);
  assert_int_equal(answer_to("ONE2", 4, answer, sizeof answer), 0);
}

static void who_says_too_little_has_the_time_of_the_handshake(void **state) {
  (void)state;
  char answer[10];
  assert_int_equal(answer_to("ON", 2, answer, sizeof answer), 0);
  assert_int_equal(answer_to("", 0, answer, sizeof answer), 0);
  assert_int_equal(fixture->accepted, 0);
}

int main(void) {
#define CASE(name) cmocka_unit_test_setup_teardown(name, start, stop)
  const struct CMUnitTest tests[] = {
      CASE(a_protocol_gets_its_connection_with_every_byte),
      CASE(a_protocol_may_begin_with_a_length),
      CASE(http_is_answered_in_http),
      CASE(clients_of_the_old_protocol_are_answered_in_it),
      CASE(others_are_closed_after_four_bytes),
      CASE(who_says_too_little_has_the_time_of_the_handshake),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
