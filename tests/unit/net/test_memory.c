/* The request memory budget: which connections continue or are closed while it is exceeded, and
 * that every charge is released. */
#include <sys/socket.h>
#include <unistd.h>

#include "base/memory.h"
#include "net/connection_private.h"
#include "net_fixture.h"
#include "unit.h"

enum { FRAME = 1 << 20, REQUEST = 60000 };

static struct net_fixture *fixture;
static uint8_t *frame;

static int open_fixture(void **state) {
  (void)state;
  uint64_t seed = 11;
  frame = memory_allocate(FRAME);
  noise_fill(&seed, frame, FRAME);
  fixture = net_fixture_open((struct net_fixture_options){.memory_limit = 1 << 20});
  return 0;
}

static int close_fixture(void **state) {
  (void)state;
  net_fixture_close(fixture);
  free(frame);
  return 0;
}

/* Exceeds the budget with an unrelated charge. */
static void exhaust(void) {
  memory_budget_charge(&fixture->budget, fixture->budget.limit + 1);
}

static void relieve(void) {
  memory_budget_release(&fixture->budget, fixture->budget.limit + 1);
}

static int connect_for_frame(struct front **front) {
  int fd = net_fixture_connect(fixture, front);
  connection_want_input((*front)->connection, FRAME);
  return fd;
}

static void a_budget_tracks_usage_and_its_peak(void **state) {
  (void)state;
  struct memory_budget budget = {.limit = 10};
  memory_budget_charge(&budget, 10);
  assert_false(memory_budget_is_over(&budget));
  memory_budget_charge(&budget, 5);
  assert_true(memory_budget_is_over(&budget));
  memory_budget_release(&budget, 15);
  assert_int_equal(budget.used, 0);
  assert_int_equal(budget.peak, 15);
}

static void small_requests_continue_under_memory_pressure(void **state) {
  (void)state;
  exhaust();
  struct front *front;
  int fd = net_fixture_connect(fixture, &front);
  for (int i = 0; i < 20; i++) net_fixture_send(fixture, fd, frame, 10000);
  net_fixture_run_until_size(fixture, &front->received.length, 200000);
  relieve();
  close(fd);
}

static void a_second_large_frame_waits_until_the_first_is_done(void **state) {
  (void)state;
  exhaust();
  struct front *first, *second;
  int fd1 = connect_for_frame(&first), fd2 = connect_for_frame(&second);
  net_fixture_send(fixture, fd1, frame, 200000);
  net_fixture_stuff(fixture, fd2, frame, 200000);
  assert_true(connection_input(first->connection).length == 200000);
  assert_int_equal(connection_input(second->connection).length, READ_AHEAD_LIMIT);

  net_fixture_send(fixture, fd1, frame + 200000, FRAME - 200000);
  net_fixture_run_until(fixture, &first->inputs, 1);
  net_fixture_run(fixture, 50);
  assert_int_equal(connection_input(second->connection).length, 200000);
  net_fixture_send(fixture, fd2, frame + 200000, FRAME - 200000);
  net_fixture_run_until(fixture, &second->inputs, 1);
  assert_slices(buffer_slice(&second->received), slice_of(frame, FRAME));
  relieve();
  close(fd1);
  close(fd2);
}

static void many_large_frames_all_complete_within_bounded_memory(void **state) {
  (void)state;
  enum { COUNT = 12 };
  int fds[COUNT];
  struct front *fronts[COUNT];
  size_t sent[COUNT] = {0}, done = 0;
  for (int i = 0; i < COUNT; i++) fds[i] = connect_for_frame(&fronts[i]);
  for (int round = 0; round < 20000 && done < COUNT; round++) {
    done = 0;
    for (int i = 0; i < COUNT; i++) {
      ssize_t count = send(fds[i], frame + sent[i], FRAME - sent[i], MSG_DONTWAIT | MSG_NOSIGNAL);
      if (count > 0) sent[i] += (size_t)count;
      done += fronts[i]->inputs;
    }
    ev_run(fixture->loop, EVRUN_NOWAIT);
  }
  assert_int_equal(done, COUNT);
  for (int i = 0; i < COUNT; i++) {
    assert_slices(buffer_slice(&fronts[i]->received), slice_of(frame, FRAME));
    close(fds[i]);
  }
  assert_int_equal(fixture->budget.used, 0);
  /* The limit, one frame over it, and the other connections' read-ahead, whose buffers may be twice
   * as large. */
  assert_true(fixture->budget.peak <= (1 << 20) + FRAME + COUNT * 4 * READ_AHEAD_LIMIT);
}

static void a_stalled_frame_is_disconnected_and_the_next_continues(void **state) {
  (void)state;
  exhaust();
  struct front *stalled, *second;
  int fd1 = connect_for_frame(&stalled), fd2 = connect_for_frame(&second);
  net_fixture_send(fixture, fd1, frame, 200000);
  net_fixture_stuff(fixture, fd2, frame, 500000);
  net_fixture_run(fixture, 300);
  assert_int_equal(stalled->closes, 0);
  net_fixture_run_until(fixture, &stalled->closes, 1);
  assert_string_equal(stalled->reason, "request memory exhausted by a stalled frame");
  net_fixture_run(fixture, 50);
  assert_int_equal(second->closes, 0);
  assert_int_equal(connection_input(second->connection).length, 500000);
  relieve();
  close(fd1);
  close(fd2);
}

static void a_slow_frame_that_makes_progress_stays_connected(void **state) {
  (void)state;
  exhaust();
  struct front *front;
  int fd = connect_for_frame(&front);
  net_fixture_send(fixture, fd, frame, 200000);
  for (int i = 0; i < 7; i++) {
    net_fixture_run(fixture, 250);
    net_fixture_send(fixture, fd, frame, 1);
  }
  assert_int_equal(front->closes, 0);
  relieve();
  close(fd);
}

static void all_connections_resume_when_memory_is_freed(void **state) {
  (void)state;
  exhaust();
  struct front *fronts[4];
  int fds[4];
  for (int i = 0; i < 4; i++) {
    fds[i] = connect_for_frame(&fronts[i]);
    net_fixture_stuff(fixture, fds[i], frame, 150000);
  }
  assert_int_equal(connection_input(fronts[3]->connection).length, READ_AHEAD_LIMIT);
  relieve();
  net_fixture_run(fixture, 50);
  for (int i = 0; i < 4; i++) {
    assert_int_equal(connection_input(fronts[i]->connection).length, 150000);
    assert_false(fronts[i]->connection->in_queue);
    close(fds[i]);
  }
  net_fixture_run(fixture, 1200); /* none counts as stalled any more */
  for (int i = 0; i < 4; i++) assert_int_equal(fronts[i]->closes, 0);
}

static void deadlines_pause_while_waiting_for_memory(void **state) {
  (void)state;
  exhaust();
  struct front *head, *waiting;
  int fd1 = connect_for_frame(&head), fd2 = connect_for_frame(&waiting);
  net_fixture_send(fixture, fd1, frame, 200000);
  net_fixture_stuff(fixture, fd2, frame, 200000);
  assert_true(admission_is_paused(waiting->connection));
  connection_set_deadline(waiting->connection, 250);
  connection_set_deadline(head->connection, 250);
  net_fixture_run(fixture, 500);
  assert_int_equal(head->deadlines, 1);
  assert_int_equal(waiting->deadlines, 0);
  relieve();
  net_fixture_run(fixture, 20);
  assert_int_equal(waiting->deadlines, 0);
  net_fixture_run_until(fixture, &waiting->deadlines, 1);
  close(fd1);
  close(fd2);
}

static void a_waiting_connection_that_closes_leaves_the_queue(void **state) {
  (void)state;
  exhaust();
  struct front *fronts[3];
  int fds[3];
  for (int i = 0; i < 3; i++) {
    fds[i] = connect_for_frame(&fronts[i]);
    net_fixture_stuff(fixture, fds[i], frame, 150000);
  }
  connection_close(fronts[1]->connection, "test");
  connection_close(fronts[0]->connection, "test");
  net_fixture_run(fixture, 50);
  assert_int_equal(connection_input(fronts[2]->connection).length, 150000);
  relieve();
  for (int i = 0; i < 3; i++) close(fds[i]);
}

/* Begins every buffered request that is admitted. Its bytes stay charged. */
static void begin_requests(struct front *front) {
  struct connection *connection = front->connection;
  connection_want_input(connection, REQUEST);
  while (connection_input(connection).length >= REQUEST &&
         connection_may_begin(connection, REQUEST)) {
    struct buffer request = {0};
    memory_account_begin_request(connection_account(connection));
    connection_take_input(connection, REQUEST, &request);
    buffer_release(&request);
    front->counter++;
  }
}

static void end_request(struct front *front, struct memory_account *account) {
  memory_account_release(account, REQUEST);
  memory_account_end_request(account);
  if (front->connection) begin_requests(front);
}

static int connect_for_requests(struct front **front) {
  fixture->on_input = begin_requests;
  int fd = net_fixture_connect(fixture, front);
  connection_want_input((*front)->connection, REQUEST);
  return fd;
}

static void pipelining_clients_are_served_within_bounded_memory(void **state) {
  (void)state;
  enum { COUNT = 100, AHEAD = 16 };
  int fds[COUNT];
  struct front *fronts[COUNT];
  unsigned ended[COUNT] = {0}, all_ended = 0;
  size_t sent[COUNT] = {0};
  for (int i = 0; i < COUNT; i++) fds[i] = connect_for_requests(&fronts[i]);
  for (int round = 0; round < 100000 && all_ended < COUNT * AHEAD; round++) {
    for (int i = 0; i < COUNT; i++) {
      size_t left = AHEAD * REQUEST - sent[i];
      ssize_t count = send(fds[i], frame, left < FRAME ? left : FRAME, MSG_DONTWAIT | MSG_NOSIGNAL);
      if (count > 0) sent[i] += (size_t)count;
      /* At first no request completes, and clients send until their sockets are full. */
      if (round < 50 || fronts[i]->counter == ended[i]) continue;
      ended[i]++;
      all_ended++;
      end_request(fronts[i], connection_account(fronts[i]->connection));
    }
    ev_run(fixture->loop, EVRUN_NOWAIT);
  }
  assert_int_equal(all_ended, COUNT * AHEAD);
  /* The limit, the per-connection shares (at least 4 KiB each), and one request. */
  assert_in_range(fixture->budget.peak, 1 << 20, (1 << 20) + COUNT * 4096 + 2 * REQUEST);
  for (int i = 0; i < COUNT; i++) close(fds[i]);
}

static void an_admitted_request_keeps_its_slot_after_a_disconnect(void **state) {
  (void)state;
  struct front *first, *second;
  int fd1 = connect_for_requests(&first), fd2 = connect_for_requests(&second);
  fixture->budget.limit = 2 * REQUEST; /* a share is a quarter of a request */
  exhaust();
  struct memory_account *account = connection_account(first->connection);
  net_fixture_send(fixture, fd1, frame, 2 * REQUEST);
  net_fixture_run_until(fixture, &first->counter, 1);
  net_fixture_stuff(fixture, fd2, frame, REQUEST);
  connection_close(first->connection, "test");
  net_fixture_run(fixture, 50);
  assert_int_equal(first->counter, 1);
  assert_int_equal(second->counter, 0);
  end_request(first, account);
  net_fixture_run_until(fixture, &second->counter, 1);
  end_request(second, connection_account(second->connection));
  relieve();
  close(fd1);
  close(fd2);
}

static void queued_output_counts(void **state) {
  (void)state;
  struct front *front;
  int fd = net_fixture_connect(fixture, &front);
  struct buffer block = {0};
  buffer_append(&block, frame, FRAME);
  size_t capacity = block.capacity;
  connection_write(front->connection, &block);
  assert_int_equal(fixture->budget.used, capacity);
  connection_close(front->connection, "test");
  assert_int_equal(fixture->budget.used, 0);
  close(fd);
}

/* Queues `length` bytes for a client that does not read, until the socket is full. */
static int connect_and_stuff(struct front **front, size_t length) {
  int fd = net_fixture_connect(fixture, front);
  struct buffer block = {0};
  memset(buffer_extend(&block, length), 'x', length);
  connection_write((*front)->connection, &block);
  net_fixture_run(fixture, 20);
  return fd;
}

enum { MORE_THAN_SOCKETS_HOLD = 32 << 20 };

static void unread_output_causes_a_disconnect_under_memory_pressure(void **state) {
  (void)state;
  struct front *front;
  int fd = connect_and_stuff(&front, MORE_THAN_SOCKETS_HOLD);
  assert_true(memory_budget_is_over(&fixture->budget));
  net_fixture_run(fixture, 300);
  assert_int_equal(front->closes, 0);
  net_fixture_run_until(fixture, &front->closes, 1);
  assert_string_equal(front->reason, "request memory exhausted by unread output");
  assert_int_equal(fixture->budget.used, 0);
  close(fd);
}

static void disconnects_stop_once_memory_is_within_budget(void **state) {
  (void)state;
  struct front *first, *second;
  fixture->budget.limit = MORE_THAN_SOCKETS_HOLD;
  int fd1 = connect_and_stuff(&first, MORE_THAN_SOCKETS_HOLD);
  net_fixture_run(fixture, 1500); /* within the budget, so it stays open */
  assert_int_equal(first->closes, 0);
  int fd2 = connect_and_stuff(&second, MORE_THAN_SOCKETS_HOLD);
  net_fixture_run_until(fixture, &first->closes, 1);
  net_fixture_run(fixture, 1500);
  assert_int_equal(second->closes, 0);
  close(fd1);
  close(fd2);
}

static void a_slow_reader_stays_connected(void **state) {
  (void)state;
  struct front *front;
  uint8_t *room = memory_allocate(4 << 20);
  int fd = connect_and_stuff(&front, MORE_THAN_SOCKETS_HOLD);
  for (int i = 0; i < 7; i++) {
    net_fixture_run(fixture, 250);
    assert_int_equal(net_fixture_receive(fixture, fd, room, 4 << 20), 4 << 20);
  }
  assert_int_equal(front->closes, 0);
  close(fd);
  free(room);
}

static void small_pending_output_is_tolerated_under_memory_pressure(void **state) {
  (void)state;
  struct front *front;
  uint8_t *room = memory_allocate(MORE_THAN_SOCKETS_HOLD);
  fixture->budget.limit = 2 * MORE_THAN_SOCKETS_HOLD;
  int fd = connect_and_stuff(&front, MORE_THAN_SOCKETS_HOLD);
  size_t pending = connection_output_pending(front->connection);
  size_t excess = pending > 200000 ? pending - 200000 : 0;
  assert_int_equal(net_fixture_receive(fixture, fd, room, excess), excess);
  net_fixture_run(fixture, 20);
  assert_false(connection_output_is_full(front->connection));
  fixture->budget.limit = 1;
  net_fixture_run(fixture, 1600);
  assert_int_equal(front->closes, 0);
  close(fd);
  free(room);
}

int main(void) {
#define CASE(name) cmocka_unit_test_setup_teardown(name, open_fixture, close_fixture)
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_budget_tracks_usage_and_its_peak),
      CASE(small_requests_continue_under_memory_pressure),
      CASE(a_second_large_frame_waits_until_the_first_is_done),
      CASE(many_large_frames_all_complete_within_bounded_memory),
      CASE(a_stalled_frame_is_disconnected_and_the_next_continues),
      CASE(a_slow_frame_that_makes_progress_stays_connected),
      CASE(all_connections_resume_when_memory_is_freed),
      CASE(deadlines_pause_while_waiting_for_memory),
      CASE(a_waiting_connection_that_closes_leaves_the_queue),
      CASE(pipelining_clients_are_served_within_bounded_memory),
      CASE(an_admitted_request_keeps_its_slot_after_a_disconnect),
      CASE(queued_output_counts),
      CASE(unread_output_causes_a_disconnect_under_memory_pressure),
      CASE(disconnects_stop_once_memory_is_within_budget),
      CASE(a_slow_reader_stays_connected),
      CASE(small_pending_output_is_tolerated_under_memory_pressure),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
