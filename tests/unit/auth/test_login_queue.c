/* Fair scheduling of queued logins, and logging of failed logins. */
#include "auth/login_queue.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>

#include "auth/login_report.h"
#include "base/buffer.h"
#include "base/report.h"
#include "unit.h"

static struct login_ticket tickets[100];
static unsigned ticket_count;

static void add(struct login_queue *queue, const char *address, const char *principal) {
  struct login_ticket *ticket = &tickets[ticket_count++];
  ticket->address = slice_text(address);
  ticket->principal = slice_text(principal);
  login_queue_add(queue, ticket);
}

/* Dequeues a login and returns it as "ADDRESS PRINCIPAL", or "" if the queue is empty. */
static const char *next(struct login_queue *queue) {
  static char text[100];
  const struct login_ticket *ticket = login_queue_take(queue);
  text[0] = '\0';
  if (ticket) {
    snprintf(text, sizeof text, "%.*s %.*s", (int)ticket->address.length,
             (const char *)ticket->address.data, (int)ticket->principal.length,
             (const char *)ticket->principal.data);
  }
  return text;
}

static void the_least_served_address_and_user_go_first(void **state) {
  (void)state;
  ticket_count = 0;
  struct login_queue *queue = login_queue_create();
  for (unsigned i = 0; i < 20; i++) add(queue, "bad", "victim");
  assert_string_equal(next(queue), "bad victim");
  add(queue, "bad", "neighbour");
  add(queue, "good", "victim");
  assert_string_equal(next(queue), "good victim");   /* another address */
  assert_string_equal(next(queue), "bad neighbour"); /* same address, another user */
  assert_string_equal(next(queue), "bad victim");
  login_queue_remove(queue, &tickets[2]); /* the client disconnected */
  for (unsigned i = 3; i < 20; i++) assert_string_equal(next(queue), "bad victim");
  assert_string_equal(next(queue), "");
  login_queue_free(queue);
  login_queue_free(NULL);
}

static void the_addresses_of_an_ipv6_network_share_a_turn(void **state) {
  (void)state;
  ticket_count = 0;
  struct login_queue *queue = login_queue_create();
  add(queue, "2001:db8:0:1::1", "a");
  add(queue, "2001:db8:0:1:ffff::2", "a");
  add(queue, "2001:db8:0:2::1", "a");
  assert_string_equal(next(queue), "2001:db8:0:1::1 a");
  assert_string_equal(next(queue), "2001:db8:0:2::1 a");
  assert_string_equal(next(queue), "2001:db8:0:1:ffff::2 a");
  login_queue_free(queue);
}

/* Counts the lines of `log` that contain `text`. */
static unsigned count_lines(FILE *log, const char *text) {
  char line[1000];
  unsigned count = 0;
  rewind(log);
  while (fgets(line, sizeof line, log)) count += strstr(line, text) != NULL;
  return count;
}

static void repeated_failures_are_summarized_in_one_line(void **state) {
  (void)state;
  struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
  struct login_report *report = login_report_open(loop);
  FILE *log = tmpfile();
  int saved = dup(STDERR_FILENO);
  dup2(fileno(log), STDERR_FILENO);
  report_set_level(REPORT_INFO);
  for (unsigned i = 0; i < 330; i++) {
    login_report_failure(report, slice_text("10.0.0.7"), slice_text("billing"));
  }
  for (unsigned i = 0; i < 1000; i++) {
    char name[20];
    snprintf(name, sizeof name, "name%u", i);
    login_report_failure(report, slice_text("10.0.0.8"), slice_text(name));
  }
  login_report_flush(report);
  login_report_flush(report); /* no new failures to log */
  login_report_close(report);
  dup2(saved, STDERR_FILENO);
  close(saved);
  assert_int_equal(count_lines(log, "principal=billing"), 2);
  assert_int_equal(count_lines(log, "logins=329 address=10.0.0.7 principal=billing"), 1);
  assert_int_equal(count_lines(log, "logins=981 address=various"), 1);
  assert_int_equal(count_lines(log, ""), 2 + 19 + 1);
  fclose(log);
  ev_loop_destroy(loop);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_least_served_address_and_user_go_first),
      cmocka_unit_test(the_addresses_of_an_ipv6_network_share_a_turn),
      cmocka_unit_test(repeated_failures_are_summarized_in_one_line),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
