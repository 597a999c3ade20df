#include "auth/login_report.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/memory.h"
#include "base/report.h"

#define SUM_SECONDS 60.0

/* Maximum address and principal pairs logged individually. The rest share one summary line. */
#define MAX_NAMED 20u

struct failure {
  char address[80], principal[80]; /* truncated */
  unsigned long repeats;           /* repeats since the last log line */
  struct failure *next;
};

struct login_report {
  struct ev_loop *loop;
  ev_timer timer;
  struct failure *failures;
  unsigned count;
  unsigned long others;
};

static void copy(char (*out)[80], struct slice text) {
  size_t length = text.length < sizeof *out ? text.length : sizeof *out - 1;
  if (length) memcpy(*out, text.data, length);
  (*out)[length] = '\0';
}

void login_report_failure(struct login_report *report, struct slice address,
                          struct slice principal) {
  struct failure wanted = {.repeats = 0}, *failure;
  copy(&wanted.address, address);
  copy(&wanted.principal, principal);
  LL_FOREACH(report->failures, failure) {
    if (strcmp(failure->address, wanted.address) == 0 &&
        strcmp(failure->principal, wanted.principal) == 0) {
      failure->repeats++;
      return;
    }
  }
  if (!ev_is_active(&report->timer)) ev_timer_again(report->loop, &report->timer);
  if (report->count >= MAX_NAMED) {
    report->others++;
    return;
  }
  report_event(REPORT_WARN, "authentication failed: invalid user name or password", "address",
               wanted.address, "principal", wanted.principal, NULL);
  failure = memory_allocate(sizeof *failure);
  *failure = wanted;
  LL_PREPEND(report->failures, failure);
  report->count++;
}

static void log_repeats(unsigned long count, const char *address, const char *principal) {
  char text[24];
  snprintf(text, sizeof text, "%lu", count);
  report_event(REPORT_WARN, "repeated authentication failures in the last minute", "logins", text,
               "address", address, "principal", principal, NULL);
}

/* Entries that failed again in this interval are kept, so that their next failure is summarized
 * instead of being logged immediately. */
void login_report_flush(struct login_report *report) {
  struct failure *failure, *next;
  LL_FOREACH_SAFE(report->failures, failure, next) {
    if (failure->repeats) {
      log_repeats(failure->repeats, failure->address, failure->principal);
      failure->repeats = 0;
      continue;
    }
    LL_DELETE(report->failures, failure);
    free(failure);
    report->count--;
  }
  if (report->others) log_repeats(report->others, "various", NULL);
  report->others = 0;
  if (report->failures == NULL) ev_timer_stop(report->loop, &report->timer);
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  login_report_flush(timer->data);
}

struct login_report *login_report_open(struct ev_loop *loop) {
  struct login_report *report = memory_allocate_zeroed(1, sizeof *report);
  report->loop = loop;
  ev_timer_init(&report->timer, on_timer, 0., SUM_SECONDS);
  report->timer.data = report;
  return report;
}

void login_report_close(struct login_report *report) {
  if (report == NULL) return;
  login_report_flush(report);
  ev_timer_stop(report->loop, &report->timer);
  struct failure *failure, *next;
  LL_FOREACH_SAFE(report->failures, failure, next) {
    free(failure);
  }
  free(report);
}
