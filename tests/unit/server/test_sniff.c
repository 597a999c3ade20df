/* Protocol detection from the first four bytes, and the responses to unsupported protocols. */
#include "server/sniff.h"

#include <sys/socket.h>
#include <unistd.h>

#include "net_fixture.h"
#include "unit.h"

static struct net_fixture *fixture;

static void accept_connection(struct connection *connection, void *context) {
  (void)context;
  net_fixture_accept(connection, fixture);
}

static const struct sniff_protocol protocols[] = {
    {.magic = "ONE1", .accept = accept_connection},
    {.magic = "TWO2", .accept = accept_connection},
    {.max_first_length = 1000, .accept = accept_connection},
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

static void a_protocol_is_detected_and_gets_every_byte(void **state) {
  (void)state;
  static const struct {
    const char *bytes;
    size_t length, ambiguous; /* the first `ambiguous` bytes do not identify the protocol */
  } cases[] = {{"TWO2 and more", 13, 2},          /* a magic number */
               {"\0\0\0\x04\0\x12\0\x03", 8, 4}}; /* a frame length */
  for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
    size_t length = cases[i].length, ambiguous = cases[i].ambiguous;
    int fd = net_fixture_dial(fixture);
    net_fixture_send(fixture, fd, cases[i].bytes, ambiguous);
    net_fixture_run(fixture, 20);
    assert_int_equal(fixture->accepted, i);
    net_fixture_send(fixture, fd, cases[i].bytes + ambiguous, length - ambiguous);
    net_fixture_run_until(fixture, &fixture->accepted, i + 1);
    struct front *front = &fixture->fronts[i];
    net_fixture_run_until_size(fixture, &front->received.length, length);
    assert_memory_equal(front->received.data, cases[i].bytes, length);
    close(fd);
    net_fixture_run_until(fixture, &front->ends, 1);
    connection_close(front->connection, "test");
  }
}

/* Sends `bytes` and reads the response until the broker closes the connection. */
static size_t exchange(const void *bytes, size_t length, char *response, size_t size) {
  int fd = net_fixture_dial(fixture);
  if (length) net_fixture_send(fixture, fd, bytes, length);
  size_t received = net_fixture_receive(fixture, fd, response, size);
  assert_true(received < size);
  close(fd);
  return received;
}

static void http_gets_an_http_error(void **state) {
  (void)state;
  char response[1000] = "";
  exchange("GET / HTTP/1.1\r\nHost: x\r\n\r\n", 27, response, sizeof response - 1);
  assert_string_equal(response, "HTTP/1.1 400 Wrong port\r\n\r\n");
}

static void the_legacy_protocol_gets_a_legacy_error(void **state) {
  (void)state;
  static const char *const beginnings[] = {"\x00\x00\x00\x04LIST", "\xBA\x7C\x00\x01"};
  for (int i = 0; i < 2; i++) {
    char response[200] = "";
    size_t length = exchange(beginnings[i], i ? 4 : 8, response, sizeof response);
    const uint8_t *size = (const uint8_t *)response;
    assert_int_equal((size_t)(size[2] << 8 | size[3]) + 4, length);
    assert_memory_equal(response + 4, "ERROR: UNSUPPORTED_PROTOCOL_VERSION ", 36);
  }
}

static void unknown_protocols_are_closed_after_four_bytes(void **state) {
  (void)state;
  char response[10];
  assert_int_equal(exchange("\x16\x03\x01\x02", 4, response, sizeof response), 0);
  assert_int_equal(exchange("\xFF\xFE\x01\x02", 4, response, sizeof response), 0);
  assert_int_equal(exchange("ONE2", 4, response, sizeof response), 0);
}

static void an_incomplete_magic_hits_the_handshake_timeout(void **state) {
  (void)state;
  char response[10];
  assert_int_equal(exchange("ON", 2, response, sizeof response), 0);
  assert_int_equal(fixture->accepted, 0);
}

int main(void) {
#define CASE(name) cmocka_unit_test_setup_teardown(name, start, stop)
  const struct CMUnitTest tests[] = {
      CASE(a_protocol_is_detected_and_gets_every_byte),
      CASE(http_gets_an_http_error),
      CASE(the_legacy_protocol_gets_a_legacy_error),
      CASE(unknown_protocols_are_closed_after_four_bytes),
      CASE(an_incomplete_magic_hits_the_handshake_timeout),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
