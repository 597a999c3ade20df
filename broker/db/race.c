/* Each host has a runner, which owns its pending connection. The caller decides which established
 * connection to accept. */
#include "db/race.h"

#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"

#define HEAD_START_US 250000 /* RFC 8305, section 8 */
#define RETRY_US 400000

enum runner_state { WAITING, CONNECTING, FAILED, CONNECTED };

struct runner {
  enum runner_state state;
  PGconn *pg; /* while CONNECTING */
  PostgresPollingStatusType wants;
  int64_t start_us; /* when to start (WAITING) or retry (FAILED) */
  char *error;      /* the last error; NULL if there was no response */
};

struct db_race {
  const struct db_hosts *hosts;
  const struct db_wait_limit *wait_limit;
  struct pollfd *descriptors;
  struct runner runners[];
};

struct db_race *db_race_start(const struct db_hosts *hosts,
                              const struct db_wait_limit *wait_limit) {
  struct db_race *race =
      memory_allocate_zeroed(1, sizeof *race + array_bytes(hosts->count, sizeof *race->runners));
  race->hosts = hosts;
  race->wait_limit = wait_limit;
  race->descriptors = memory_allocate_zeroed(hosts->count, sizeof *race->descriptors);
  int64_t now_us = clock_monotonic_us();
  for (unsigned i = 0; i < hosts->count; i++) {
    race->runners[i].start_us = now_us + i * HEAD_START_US;
  }
  return race;
}

/* Records a failure. After a host's first failure, the remaining hosts start one interval
 * earlier. */
static void fail_runner(struct db_race *race, struct runner *runner, const char *reason) {
  for (unsigned i = 0; runner->error == NULL && i < race->hosts->count; i++) {
    race->runners[i].start_us -= HEAD_START_US;
  }
  free(runner->error);
  runner->error = memory_copy_text(reason);
  PQfinish(runner->pg);
  runner->pg = NULL;
  runner->state = FAILED;
  runner->start_us = clock_monotonic_us() + RETRY_US;
}

void db_race_reject(struct db_race *race, unsigned number, const char *reason) {
  fail_runner(race, &race->runners[number], reason);
}

static void start(struct db_race *race, unsigned number) {
  struct runner *runner = &race->runners[number];
  runner->pg = db_hosts_start(race->hosts, number);
  runner->wants = PGRES_POLLING_WRITING; /* libpq's documented initial state */
  runner->state = CONNECTING;
  if (PQstatus(runner->pg) == CONNECTION_BAD) fail_runner(race, runner, PQerrorMessage(runner->pg));
}

static bool is_any_connecting(const struct db_race *race) {
  for (unsigned i = 0; i < race->hosts->count; i++) {
    if (race->runners[i].state == CONNECTING) return true;
  }
  return false;
}

/* Starts the attempts that are due, or the next one immediately if none is pending. Returns false
 * if there is nothing left to wait for. */
static bool start_due(struct db_race *race) {
  int64_t now_us = clock_monotonic_us();
  bool is_racing = is_any_connecting(race);
  for (unsigned i = 0; i < race->hosts->count; i++) {
    struct runner *runner = &race->runners[i];
    bool is_due = (runner->state == WAITING && (!is_racing || now_us >= runner->start_us)) ||
                  (runner->state == FAILED && is_racing && now_us >= runner->start_us);
    if (is_due) start(race, i);
    is_racing = is_racing || runner->state == CONNECTING;
  }
  return is_racing;
}

/* Milliseconds until the next attempt is due, at most `limit`. */
static int until_next_start(const struct db_race *race, int limit) {
  int64_t now_us = clock_monotonic_us();
  for (unsigned i = 0; i < race->hosts->count; i++) {
    const struct runner *runner = &race->runners[i];
    if (runner->state != WAITING && runner->state != FAILED) continue;
    int64_t left_ms = (runner->start_us - now_us) / 1000 + 1;
    if (left_ms < limit) limit = left_ms < 0 ? 0 : (int)left_ms;
  }
  return limit;
}

static void poll_sockets(struct db_race *race) {
  for (unsigned i = 0; i < race->hosts->count; i++) {
    const struct runner *runner = &race->runners[i];
    bool is_reading = runner->wants == PGRES_POLLING_READING;
    /* poll() ignores negative descriptors. libpq may switch sockets at any step. */
    race->descriptors[i] =
        (struct pollfd){.fd = runner->state == CONNECTING ? PQsocket(runner->pg) : -1,
                        .events = is_reading ? POLLIN : POLLOUT};
  }
  int left_ms = until_next_start(race, db_wait_poll_ms(race->wait_limit));
  if (poll(race->descriptors, race->hosts->count, left_ms) < 0) {
    for (unsigned i = 0; i < race->hosts->count; i++) race->descriptors[i].revents = 0;
  }
}

/* Advances a runner whose socket is ready. Returns the connection once established, else NULL. */
static PGconn *step(struct db_race *race, struct runner *runner) {
  runner->wants = PQconnectPoll(runner->pg);
  if (runner->wants == PGRES_POLLING_FAILED) fail_runner(race, runner, PQerrorMessage(runner->pg));
  if (runner->wants != PGRES_POLLING_OK) return NULL;
  PGconn *pg = runner->pg;
  runner->pg = NULL;
  runner->state = CONNECTED;
  return pg;
}

PGconn *db_race_next(struct db_race *race, unsigned *number) {
  while (start_due(race) && !db_wait_expired(race->wait_limit)) {
    poll_sockets(race);
    for (unsigned i = 0; i < race->hosts->count; i++) {
      bool is_ready = race->runners[i].state == CONNECTING && race->descriptors[i].revents != 0;
      PGconn *pg = is_ready ? step(race, &race->runners[i]) : NULL;
      if (pg == NULL) continue;
      *number = i;
      return pg;
    }
  }
  return NULL;
}

char *db_race_end(struct db_race *race) {
  char *text = NULL;
  size_t size = 0;
  FILE *stream = open_memstream(&text, &size);
  for (unsigned i = 0; i < race->hosts->count; i++) {
    struct runner *runner = &race->runners[i];
    char *name = db_host_name(&race->hosts->list[i]);
    fprintf(stream, "%s", i ? "; " : "");
    if (runner->error) {
      fprintf(stream, "%s", runner->error);
    } else {
      fprintf(stream, "connection to PostgreSQL (%s) timed out", name);
    }
    free(name);
    free(runner->error);
    PQfinish(runner->pg);
  }
  fclose(stream);
  free(race->descriptors);
  free(race);
  return text;
}
