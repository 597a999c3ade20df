#include "base/reservation.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/metrics.h"
#include "base/report.h"

static const char *const names[] = {
    [RESERVED_REQUESTS] = "requests",
    [RESERVED_PRODUCE_BYTES] = "produce_bytes",
    [RESERVED_READ_BYTES] = "read_bytes",
    [RESERVED_DATABASE_CALLS] = "database_calls",
    [RESERVED_LOGINS] = "logins",
    [RESERVED_OAUTH_KEY_WAITS] = "oauth_key_waits",
    [RESERVED_FETCH_SESSION_BYTES] = "fetch_session_bytes",
    [RESERVED_SHARE_SESSION_PARTITIONS] = "share_session_partitions",
    [RESERVED_STREAMS] = "streams",
    [RESERVED_SUBSCRIPTIONS] = "subscriptions",
    [RESERVED_REDELIVERIES] = "redeliveries",
    [RESERVED_WATCHES] = "watches",
    [RESERVED_HTTP_CONNECTIONS] = "http_connections",
    [RESERVED_HTTP_REQUESTS] = "http_requests",
    [RESERVED_LONG_POLLS] = "long_polls",
    [RESERVED_REMOTE_TRANSFERS] = "remote_transfers",
    [RESERVED_REMOTE_LOADS] = "remote_loads",
    [RESERVED_REMOTE_VERIFICATIONS] = "remote_verifications",
};
static_assert(sizeof names / sizeof *names == RESERVATION_KINDS, "a resource has no name");

static atomic_size_t totals[RESERVATION_KINDS];

void reservation_take(enum reservation_kind kind, size_t amount) {
  totals[kind] += amount;
}

void reservation_return(enum reservation_kind kind, size_t amount) {
  assert(amount <= totals[kind]);
  totals[kind] -= amount;
}

void reservation_resize(enum reservation_kind kind, size_t *held, size_t amount) {
  if (amount > *held) {
    reservation_take(kind, amount - *held);
  } else if (amount < *held) {
    reservation_return(kind, *held - amount);
  }
  *held = amount;
}

size_t reservation_total(enum reservation_kind kind) {
  return totals[kind];
}

void reservations_update_metrics(void) {
  struct metric *reserved = metric_gauge("pgcursus_reserved",
                                         "The amount of each limited resource that is in use: "
                                         "bytes if its name says so, or else objects.",
                                         "resource", NULL);
  for (enum reservation_kind kind = 0; kind < RESERVATION_KINDS; kind++) {
    metric_set(metric_with(reserved, names[kind], NULL), (double)reservation_total(kind));
  }
}

bool reservations_check_returned(void) {
  bool are_returned = true;
  for (enum reservation_kind kind = 0; kind < RESERVATION_KINDS; kind++) {
    if (reservation_total(kind) == 0) continue;
    are_returned = false;
    char amount[24];
    snprintf(amount, sizeof amount, "%zu", reservation_total(kind));
    report_event(REPORT_ERROR, "a reservation was not returned", "reason", names[kind], "amount",
                 amount, NULL);
  }
  return are_returned;
}

void limit_report(const char *limit, const char *detail) {
  static struct metric *total;
  if (total == NULL) {
    total = metric_counter(
        "pgcursus_limit_exceeded_total",
        "Requests that were rejected or throttled by a limit or a quota, by its name.", "limit",
        NULL);
  }
  metric_add(metric_with(total, limit, NULL), 1);
  /* Repeats are suppressed by `reason`, so that has no name that a client chooses. */
  report_event(REPORT_WARN, "limit exceeded", "reason", limit, "detail", detail, NULL);
}
