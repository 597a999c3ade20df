/* See link.h. */
#include "link.h"

#include <stdlib.h>

#include "base/clock.h"
#include "explain.h"

/* Kept short, because connecting blocks the other links. */
#define CONNECT_TIMEOUT_MS 5000

/* All links usually fail at the same time, so only the first failure is reported. */
static bool failure_is_reported;

static int pause_link(struct link *link, const char *reason, int status, int64_t now) {
  bool has_ended = cli_is_stopping();
  int64_t next = has_ended ? 0 : retry_after(&link->retry, link->cli->retry_ms, now);
  if (next == 0) {
    if (has_ended) return EXIT_DONE;
    (void)cli_error("%s", reason);
    return status;
  }
  if (!failure_is_reported) cli_notice(link->cli, "%s; retrying", reason);
  failure_is_reported = true;
  link->paused_until = next;
  return EXIT_DONE;
}

int link_lose(struct link *link, const char *reason, int64_t now) {
  /* Close the connection last, because `reason` may point into it. */
  struct pgcursus *client = link->client;
  link->client = NULL;
  int status = pause_link(link, reason, EXIT_UNUSABLE, now);
  pgcursus_close(client);
  return status;
}

int link_handle_error(struct link *link, enum pgcursus_result result, int64_t now) {
  if (!retry_can_succeed(link->client, result)) return cli_report(link->client, result);
  if (result != PGCURSUS_REJECTED) return link_lose(link, pgcursus_problem(link->client), now);
  char *reason = explain_error(pgcursus_last_error(link->client));
  int status = pause_link(link, reason, EXIT_REJECTED, now);
  free(reason);
  return status;
}

int link_connect(struct link *link, int64_t now) {
  if (now < link->paused_until) return EXIT_DONE;
  link->paused_until = 0;
  if (link->client) return EXIT_DONE;
  struct cli *cli = link->cli;
  char problem[CLI_PROBLEM] = "";
  int status;
  int64_t timeout_ms = cli->timeout_ms;
  if (timeout_ms > CONNECT_TIMEOUT_MS) cli->timeout_ms = CONNECT_TIMEOUT_MS;
  cli->connect_problem = problem;
  link->client = cli_connect(cli, &status);
  cli->connect_problem = NULL;
  cli->timeout_ms = timeout_ms;
  if (!link->client && !cli->connect_is_transient) {
    if (*problem) (void)cli_error("%s", problem);
    return status;
  }
  if (!link->client) return pause_link(link, problem, status, clock_monotonic_us());
  pgcursus_set_timeout(link->client, (int)timeout_ms);
  return EXIT_DONE;
}

void link_note_success(struct link *link) {
  if (link->retry.give_up_at == 0) return;
  link->retry = (struct retry){0};
  link->paused_until = 0;
  failure_is_reported = false;
}

bool link_is_open(const struct link *link, int64_t now) {
  return link->client && now >= link->paused_until;
}

void link_close(struct link *link) {
  pgcursus_close(link->client);
  link->client = NULL;
}
