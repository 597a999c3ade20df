/* Request pipelining: which requests run concurrently, the order of responses, and disconnects.
 *
 * In the test protocol each byte is a request: 'a' runs alone, 'o' responds in order, 'r' responds
 * when ready, 'l' is like 'r' but begins last, and '!' is invalid. */
#include "server/client.h"

#include <string.h>
#include <unistd.h>

#include "auth/users.h"
#include "config/config.h"
#include "net_fixture.h"
#include "server/request.h"
#include "unit.h"

static struct net_fixture *fixture;
static struct front_ends front_ends;
static struct users *users;
static struct config *config;
static struct request *begun[200]; /* NULL: freed */
static unsigned begun_count, freed, cancelled;
static bool is_enqueued;

static void peek(struct client *client, struct next_request *next) {
  struct slice input = connection_input(client->connection);
  next->length = 1;
  if (input.length == 0) return;
  next->is_known = true;
  if (*input.data == '!') next->error = "no request";
  if (*input.data == 'o') next->order = REQUEST_IN_ORDER;
  if (*input.data == 'r' || *input.data == 'l') next->order = REQUEST_AS_READY;
  next->begins_last = *input.data == 'l';
}

static void begin(struct client *client) {
  if (client->state == CLIENT_HANDSHAKE) client_handshake_done(client);
  struct request *request = request_begin(client, sizeof *request);
  request_take_input(request, 1, &request->output);
  request->is_enqueued = is_enqueued;
  begun[begun_count++] = request;
}

static void free_request(struct request *request) {
  (void)request;
  freed++;
}

static const struct protocol byte_protocol = {.magic = "aaaa",
                                              .front_end_size = sizeof(struct front_end),
                                              .client_size = sizeof(struct client),
                                              .peek = peek,
                                              .begin = begin,
                                              .free_request = free_request};

static int start(void **state) {
  (void)state;
  static const struct protocol *const protocols[] = {&byte_protocol, NULL};
  char program[] = "test", *arguments[] = {program, NULL}, *error = NULL;
  begun_count = freed = cancelled = 0;
  is_enqueued = true;
  config = config_load(1, arguments, &error);
  assert_non_null(config);
  front_ends = (struct front_ends){0};
  fixture = net_fixture_open(
      (struct net_fixture_options){.on_accept = sniff_accept, .context = &front_ends.sniff});
  users = users_open(&(struct users_options){.loop = fixture->loop});
  front_ends_open(&front_ends, protocols,
                  &(struct services){.loop = fixture->loop, .config = config, .users = users});
  return 0;
}

static int stop(void **state) {
  (void)state;
  assert_true(front_ends_are_idle(&front_ends));
  assert_int_equal(freed, begun_count);
  users_stop(users);
  users_close(users);
  front_ends_close(&front_ends);
  config_free(config);
  net_fixture_close(fixture);
  return 0;
}

/* Connects, completes the four requests that form the protocol's magic, then sends `requests`. */
static int greet_and_send(const char *requests) {
  int fd = net_fixture_dial(fixture);
  net_fixture_send(fixture, fd, "aaaa", 4);
  net_fixture_run(fixture, 20);
  for (unsigned i = begun_count - 1, end = i + 4; i < end; i++) request_finish(begun[i]);
  char responses[4];
  assert_int_equal(net_fixture_receive(fixture, fd, responses, 4), 4);
  net_fixture_send(fixture, fd, requests, strlen(requests));
  net_fixture_run(fixture, 20);
  return fd;
}

static void expect(int fd, const char *responses) {
  char received[100] = "";
  net_fixture_receive(fixture, fd, received, strlen(responses));
  assert_string_equal(received, responses);
}

static void end(int fd) {
  close(fd);
  struct front_end *front_end = front_ends.first;
  for (int i = 0; front_end->clients && i < 500; i++) net_fixture_run(fixture, 10);
  assert_null(front_end->clients);
}

static void an_exclusive_request_runs_alone(void **state) {
  (void)state;
  int fd = greet_and_send("oaoo");
  assert_int_equal(begun_count, 5);
  request_finish(begun[4]);
  assert_int_equal(begun_count, 6);
  request_finish(begun[5]);
  assert_int_equal(begun_count, 8);
  request_finish(begun[7]);
  request_finish(begun[6]);
  expect(fd, "oaoo");
  end(fd);
}

static void ordered_responses_wait_for_earlier_ones(void **state) {
  (void)state;
  int fd = greet_and_send("ooo");
  buffer_append_text(&begun[6]->output, "3");
  buffer_append_text(&begun[4]->output, "1");
  request_finish(begun[6]);
  request_finish(begun[4]);
  expect(fd, "o1");
  assert_int_equal(freed, 5);
  request_finish(begun[5]);
  expect(fd, "oo3");
  end(fd);
}

static void unordered_responses_may_overtake_each_other(void **state) {
  (void)state;
  int fd = greet_and_send("rrr");
  buffer_append_text(&begun[6]->output, "3");
  request_finish(begun[6]);
  expect(fd, "r3");
  request_finish(begun[4]);
  request_finish(begun[5]);
  expect(fd, "rr");
  end(fd);
}

static void the_next_request_waits_until_the_previous_is_enqueued(void **state) {
  (void)state;
  is_enqueued = false;
  int fd = greet_and_send("oo");
  assert_int_equal(begun_count, 5);
  request_finish(begun[4]);
  assert_int_equal(begun_count, 6);
  request_finish(begun[5]);
  end(fd);
}

static void requests_in_progress_are_limited(void **state) {
  (void)state;
  char many[101] = "";
  memset(many, 'r', 100);
  int fd = greet_and_send(many);
  assert_int_equal(begun_count, 4 + 64);
  for (unsigned i = 4; i < begun_count; i++) request_finish(begun[i]);
  assert_int_equal(begun_count, 104);
  end(fd);
}

static void requests_before_a_protocol_error_still_get_responses(void **state) {
  (void)state;
  int fd = greet_and_send("o!");
  request_finish(begun[4]);
  expect(fd, "o");
  assert_true(net_fixture_is_at_end(fixture, fd));
  end(fd);
}

static void finish_cancelled(struct request *request) {
  cancelled++;
  request_finish(request);
}

static void a_disconnect_cancels_waiting_requests(void **state) {
  (void)state;
  int fd = greet_and_send("rrr");
  begun[4]->on_cancel = begun[6]->on_cancel = finish_cancelled;
  close(fd);
  net_fixture_run_until(fixture, &cancelled, 2);
  assert_int_equal(freed, 6);
  request_finish(begun[5]); /* not cancellable, so kept until it finishes */
  end(-1);
}

static void draining_completes_waiting_requests_and_closes(void **state) {
  (void)state;
  int fd = greet_and_send("ar"), idle = greet_and_send("");
  begun[4]->on_cancel = finish_cancelled;
  front_ends_drain(&front_ends);
  expect(fd, "a");
  assert_true(net_fixture_is_at_end(fixture, fd) && net_fixture_is_at_end(fixture, idle));
  close(idle);
  end(fd);
}

static unsigned events[PUSH_CLOSED + 1];

static void note_event(struct client_push *push, enum push_event event) {
  (void)push;
  events[event]++;
}

static void a_push_writes_alongside_requests_and_receives_events(void **state) {
  (void)state;
  struct client_push push = {.on_event = note_event};
  memset(events, 0, sizeof events);
  int fd = greet_and_send("o");
  struct client *client = begun[4]->client;
  client_add_push(client, &push);
  struct buffer bytes = {0};
  buffer_append_text(&bytes, "push");
  client_write(client, &bytes);
  expect(fd, "push");
  net_fixture_run_until(fixture, &events[PUSH_DRAINED], 1);
  request_finish(begun[4]);
  expect(fd, "o");
  close(fd);
  net_fixture_run_until(fixture, &events[PUSH_CLOSED], 1);
  end(-1);
}

static void a_push_that_takes_over_stops_request_processing(void **state) {
  (void)state;
  struct client_push push = {.on_event = note_event};
  memset(events, 0, sizeof events);
  int fd = greet_and_send("ao");
  struct client *client = begun[4]->client;
  client_take_over(begun[4], &push, 1000);
  net_fixture_run(fixture, 20);
  assert_int_equal(begun_count, 5);
  front_ends_drain(&front_ends);
  assert_int_equal(events[PUSH_STOP], 1);
  struct buffer bytes = {0};
  buffer_append_text(&bytes, "bye");
  client_end_take_over(client, &bytes, 1000, "test");
  expect(fd, "bye");
  assert_true(net_fixture_is_at_end(fixture, fd));
  end(fd);
  assert_int_equal(events[PUSH_CLOSED], 0);
}

/* Waiting requests do not count towards the limit of requests in progress. */
static void waiting_requests_do_not_count_towards_the_limit(void **state) {
  (void)state;
  char many[100];
  memset(many, 'r', sizeof many - 1);
  many[sizeof many - 1] = '\0';
  int fd = greet_and_send(many);
  assert_int_equal(begun_count, 4 + 64);
  for (unsigned i = 4; i < begun_count; i++) request_wait(begun[i], finish_cancelled);
  assert_int_equal(begun_count, 4 + 99);
  request_finish(begun[4 + 98]);
  expect(fd, "r");
  for (unsigned i = 4 + 98; i-- > 4;) request_finish(begun[i]);
  end(fd);
}

static void a_request_that_begins_last_ignores_waiting_requests(void **state) {
  (void)state;
  int fd = greet_and_send("rrl");
  assert_int_equal(begun_count, 4 + 2);
  request_wait(begun[4], finish_cancelled);
  assert_int_equal(begun_count, 4 + 2);
  request_finish(begun[5]);
  assert_int_equal(begun_count, 4 + 3);
  request_finish(begun[6]);
  expect(fd, "rl");
  request_finish(begun[4]);
  end(fd);
}

int main(void) {
#define CLIENT_TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)
  const struct CMUnitTest tests[] = {
      CLIENT_TEST(an_exclusive_request_runs_alone),
      CLIENT_TEST(ordered_responses_wait_for_earlier_ones),
      CLIENT_TEST(unordered_responses_may_overtake_each_other),
      CLIENT_TEST(the_next_request_waits_until_the_previous_is_enqueued),
      CLIENT_TEST(requests_in_progress_are_limited),
      CLIENT_TEST(requests_before_a_protocol_error_still_get_responses),
      CLIENT_TEST(a_disconnect_cancels_waiting_requests),
      CLIENT_TEST(draining_completes_waiting_requests_and_closes),
      CLIENT_TEST(a_push_writes_alongside_requests_and_receives_events),
      CLIENT_TEST(a_push_that_takes_over_stops_request_processing),
      CLIENT_TEST(waiting_requests_do_not_count_towards_the_limit),
      CLIENT_TEST(a_request_that_begins_last_ignores_waiting_requests),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
