/* The kernel always allocates the lowest free descriptor, so bounding a new socket's number bounds
 * the count of descriptors in use. */
#include "descriptors.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "base/report.h"

void descriptors_raise_limit(void) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max) return;
  limit.rlim_cur = limit.rlim_max;
  if (setrlimit(RLIMIT_NOFILE, &limit) == 0) return;
  report_event(REPORT_WARN, "could not raise the open file limit", "reason", strerror(errno), NULL);
}

unsigned descriptors_for_clients(unsigned reserved, unsigned max_connections) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > INT_MAX) return 0;
  /* Even with a very low limit, clients get half. */
  unsigned all = (unsigned)limit.rlim_cur;
  unsigned clients = all > 2 * reserved ? all - reserved : all / 2;
  if (clients >= max_connections) return clients;
  char texts[4][16];
  snprintf(texts[0], sizeof texts[0], "%u", max_connections);
  snprintf(texts[1], sizeof texts[1], "%u", all);
  snprintf(texts[2], sizeof texts[2], "%u", all - clients);
  snprintf(texts[3], sizeof texts[3], "%u", clients);
  report_event(REPORT_WARN,
               "the open file limit allows fewer clients than max_client_connections "
               "(raise LimitNOFILE or ulimit -n)",
               "max_client_connections", texts[0], "limit", texts[1], "reserved", texts[2],
               "clients", texts[3], NULL);
  return clients;
}

bool descriptors_check(unsigned own) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / 2 > own) return true;
  char reason[160];
  snprintf(reason, sizeof reason,
           "the open file limit of %u is too low to serve any client; raise LimitNOFILE or "
           "ulimit -n to at least %u",
           (unsigned)limit.rlim_cur, 2 * (own + 1));
  report_event(REPORT_ERROR, "cannot start", "reason", reason, NULL);
  return false;
}
