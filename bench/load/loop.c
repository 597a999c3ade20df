/* The load generator's event loop: one thread, one epoll instance, any number of connections.
 *
 * It is kept lightweight because it shares CPUs with the system under test. The benchmarks supply
 * the requests through callbacks. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "bench.h"

#define EVENTS_AT_ONCE 64
#define RETRY_PAUSE_US 200000

/* ---- connections ----------------------------------------------------------------------------- */

static int watch(struct bench *bench, struct bench_connection *connection, int operation) {
  struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
  if (connection->watches_output) event.events |= EPOLLOUT;
  if (epoll_ctl(bench->epoll_fd, operation, pgcursus_fd(connection->client), &event) == 0) {
    return EXIT_DONE;
  }
  return cli_error("epoll: %s", strerror(errno));
}

struct pgcursus *bench_connect(struct bench *bench, int *status) {
  struct pgcursus *client = NULL;
  *status = cli_open(bench->cli);
  if (*status == EXIT_DONE)
    *status =
        cli_report_session(bench->cli, pgcursus_session_connect(bench->cli->session, &client));
  return client;
}

int bench_open(struct bench *bench, size_t connections) {
  if (bench->connection_count == 0) {
    bench->timer_fd = -1;
    bench->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (bench->epoll_fd < 0) return cli_error("epoll: %s", strerror(errno));
  }
  size_t first = bench->connection_count;
  size_t size = array_bytes(first + connections, sizeof *bench->connections);
  bench->connections = memory_resize(bench->connections, size);
  for (size_t i = first; i < first + connections; i++) {
    int status;
    struct bench_connection *connection = &bench->connections[i];
    *connection = (struct bench_connection){.index = i};
    connection->client = bench_connect(bench, &status);
    if (!connection->client) return status;
    bench->connection_count++;
  }
  return EXIT_DONE;
}

void bench_close(struct bench *bench) {
  for (size_t i = 0; i < bench->connection_count; i++) {
    pgcursus_close(bench->connections[i].client);
    free(bench->connections[i].requests);
  }
  if (bench->connection_count > 0) {
    close(bench->epoll_fd);
    if (bench->timer_fd >= 0) close(bench->timer_fd);
  }
  free(bench->connections);
}

static int create_topic(struct bench *bench) {
  char partitions[24];
  snprintf(partitions, sizeof partitions, "%" PRId64, bench->options.partitions);
  const struct cli_field fields[] = {
      {"topic", bench->options.topic},
      {"partitions", bench->options.partitions > 0 ? partitions : "4"},
      {"broker_defaults", "true"},
      {"event_sourcing", bench->options.event_sourcing ? "true" : NULL},
  };
  struct pgcursus_reply reply;
  return cli_request(bench->cli, "CREATE", fields, sizeof fields / sizeof *fields, &reply);
}

int bench_prepare_topic(struct bench *bench, bool create) {
  const struct cli_field fields[] = {{"topic", bench->options.topic}};
  const struct pgcursus_error *error = NULL;
  struct pgcursus_reply reply;
  int status = cli_persist(bench->cli);
  if (status == EXIT_DONE) status = cli_try(bench->cli, "METADATA", fields, 1, &reply, &error);
  if (status == EXIT_DONE && error && create) {
    status = create_topic(bench);
    error = NULL;
    if (status == EXIT_DONE) status = cli_request(bench->cli, "METADATA", fields, 1, &reply);
  }
  if (status == EXIT_DONE && error) status = cli_report_session(bench->cli, PGCURSUS_REJECTED);
  if (status != EXIT_DONE) return status;
  struct pgcursus_bytes partitioner = pgcursus_ok_field(reply.payload, "partitioner");
  bench->options.uses_murmur2 =
      slice_equals_text(slice_of(partitioner.data, partitioner.length), "murmur2");
  bench->options.partitions = cli_read_partition_count(&reply);
  return bench->options.partitions > 0 ? EXIT_DONE
                                       : cli_error("METADATA response has no partition count");
}

int bench_note_request(struct bench_connection *connection, enum pgcursus_result result,
                       int64_t sent_at, uint32_t tag) {
  if (result != PGCURSUS_OK && result != PGCURSUS_BROKEN) {
    return cli_report(connection->client, result);
  }
  if (connection->in_flight == connection->capacity) {
    size_t capacity = connection->capacity ? connection->capacity * 2 : 8;
    struct bench_request *requests = memory_allocate(array_bytes(capacity, sizeof *requests));
    for (size_t i = 0; i < connection->in_flight; i++) {
      requests[i] = connection->requests[(connection->first + i) % connection->capacity];
    }
    free(connection->requests);
    connection->requests = requests;
    connection->capacity = capacity;
    connection->first = 0;
  }
  size_t index = (connection->first + connection->in_flight++) % connection->capacity;
  connection->requests[index] = (struct bench_request){sent_at, tag};
  return EXIT_DONE;
}

/* Pops the oldest request. A pushed stream frame may have none. */
static struct bench_request next_request(struct bench_connection *connection) {
  if (connection->in_flight == 0) return (struct bench_request){0};
  struct bench_request request = connection->requests[connection->first];
  connection->first = (connection->first + 1) % connection->capacity;
  connection->in_flight--;
  return request;
}

/* ---- timer ----------------------------------------------------------------------------------- */

void bench_set_timer(struct bench *bench, int64_t at_us) {
  if (bench->timer_fd < 0) {
    bench->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    (void)epoll_ctl(bench->epoll_fd, EPOLL_CTL_ADD, bench->timer_fd, &event);
  }
  int64_t left = at_us == 0 ? 0 : at_us - clock_monotonic_us();
  if (at_us != 0 && left < 1) left = 1;
  struct itimerspec when = {
      .it_value = {.tv_sec = left / 1000000, .tv_nsec = left % 1000000 * 1000}};
  (void)timerfd_settime(bench->timer_fd, 0, &when, NULL);
}

static int serve_timer(struct bench *bench) {
  uint64_t expirations;
  if (read(bench->timer_fd, &expirations, sizeof expirations) < 0) return EXIT_DONE;
  return bench->tick(bench);
}

/* ---- failures -------------------------------------------------------------------------------- */

void bench_resume(struct bench *bench) {
  bool is_over = cli_is_stopping() || (bench->stop_at && clock_monotonic_us() >= bench->stop_at);
  if (!is_over) bench->stopping = false;
}

static void undo_request(struct bench *bench, struct bench_connection *connection,
                         struct bench_request request, bool is_unknown) {
  bench->repeated++;
  if (bench->undo_request) bench->undo_request(bench, connection, request, is_unknown);
}

/* Pauses the connection after a transient error, for at most --retry-ms in a row. */
static int pause_connection(struct bench *bench, struct bench_connection *connection,
                            enum pgcursus_result result) {
  int64_t now = clock_monotonic_us();
  if (connection->give_up_at == 0) connection->give_up_at = now + bench->cli->retry_ms * 1000;
  if (now >= connection->give_up_at) return cli_report(connection->client, result);
  connection->resume_at = now + RETRY_PAUSE_US;
  if (!connection->is_paused) bench->paused_count++;
  connection->is_paused = true;
  return EXIT_DONE;
}

static int lose_connection(struct bench *bench, struct bench_connection *connection,
                           enum pgcursus_result result) {
  int status = pause_connection(bench, connection, result);
  pgcursus_close(connection->client);
  connection->client = NULL;
  connection->watches_output = false;
  while (status == EXIT_DONE && connection->in_flight > 0) {
    size_t last = (connection->first + --connection->in_flight) % connection->capacity;
    undo_request(bench, connection, connection->requests[last], true);
  }
  return status;
}

/* True for a retriable error, and for the sequence gap errors that follow one. */
static bool is_retriable(const struct bench_connection *connection, enum pgcursus_result result) {
  if (result != PGCURSUS_REJECTED) return false;
  return connection->is_paused || pgcursus_last_error(connection->client)->retryable;
}

/* ---- traffic --------------------------------------------------------------------------------- */

/* With acks 0 there are no responses, so requests are sent whenever the socket is writable. */
static bool is_unacked(const struct bench *bench) {
  return bench->options.acks && strcmp(bench->options.acks, "0") == 0;
}

int bench_flush(struct bench *bench, struct bench_connection *connection) {
  if (!connection->client) return EXIT_DONE;
  enum pgcursus_result result = pgcursus_try_flush(connection->client);
  if (result != PGCURSUS_OK && result != PGCURSUS_AGAIN) {
    return lose_connection(bench, connection, result);
  }
  bool wanted = result == PGCURSUS_AGAIN || (is_unacked(bench) && !bench->stopping);
  if (wanted == connection->watches_output) return EXIT_DONE;
  connection->watches_output = wanted;
  return watch(bench, connection, EPOLL_CTL_MOD);
}

static int drive(struct bench *bench, struct bench_connection *connection) {
  int status = EXIT_DONE;
  if (!bench->stopping && !connection->is_paused) status = bench->fill(bench, connection);
  return status == EXIT_DONE ? bench_flush(bench, connection) : status;
}

static int serve(struct bench *bench, struct bench_connection *connection) {
  while (connection->client) {
    struct pgcursus_reply reply;
    enum pgcursus_result result = pgcursus_try_receive(connection->client, &reply);
    if (result == PGCURSUS_AGAIN) break;
    if (result != PGCURSUS_OK && result != PGCURSUS_REJECTED) {
      return lose_connection(bench, connection, result);
    }
    struct bench_request request = next_request(connection);
    bench->last_response_at = clock_monotonic_us();
    int status = EXIT_DONE;
    if (is_retriable(connection, result)) {
      if (!connection->is_paused) status = pause_connection(bench, connection, result);
      undo_request(bench, connection, request, false);
    } else {
      status = bench->take(bench, connection, &reply, result, request);
      if (result == PGCURSUS_OK && !connection->is_paused) connection->give_up_at = 0;
    }
    if (status == EXIT_DONE) status = drive(bench, connection);
    if (status != EXIT_DONE) return status;
  }
  return drive(bench, connection);
}

/* Resumes paused connections that have reconnected and have nothing in flight. */
static int resume_connections(struct bench *bench, int64_t now) {
  int status = EXIT_DONE;
  for (size_t i = 0; bench->paused_count > 0 && i < bench->connection_count; i++) {
    struct bench_connection *connection = &bench->connections[i];
    if (!connection->is_paused || connection->in_flight > 0 || now < connection->resume_at)
      continue;
    bool was_lost = connection->client == NULL;
    enum pgcursus_result result =
        was_lost ? pgcursus_session_connect(bench->cli->session, &connection->client) : PGCURSUS_OK;
    if (result != PGCURSUS_OK) {
      bool is_transient = pgcursus_session_error(bench->cli->session)->retryable;
      if (!is_transient || now >= connection->give_up_at)
        return cli_report_session(bench->cli, result);
      connection->resume_at = now + RETRY_PAUSE_US;
      continue;
    }
    connection->is_paused = false;
    bench->paused_count--;
    if (was_lost) status = watch(bench, connection, EPOLL_CTL_ADD);
    if (status == EXIT_DONE) status = drive(bench, connection);
    if (status != EXIT_DONE) return status;
  }
  return status;
}

void bench_note_error(struct bench *bench, const struct bench_connection *connection) {
  if (bench->errors++ == 0) (void)cli_report(connection->client, PGCURSUS_REJECTED);
}

static bool is_idle(const struct bench *bench) {
  for (size_t i = 0; i < bench->connection_count; i++) {
    const struct bench_connection *connection = &bench->connections[i];
    if (connection->in_flight > 0 || connection->watches_output) return false;
  }
  return true;
}

static void show_progress(struct bench *bench, int64_t now) {
  if (now - bench->progress_at < 1000000) return;
  double seconds = (double)(now - bench->progress_at) / 1e6;
  uint64_t count = bench->records - bench->progress_records;
  if (cli_shows_progress(bench->cli)) {
    cli_show_progress("%4.0f s  %" PRIu64 " records  %.0f/s  p99 %.2f ms",
                      (double)(now - bench->started_at) / 1e6, bench->records,
                      (double)count / seconds,
                      (double)histogram_percentile(&bench->latency, 99) / 1000.0);
  }
  bench->progress_at = now;
  bench->progress_records = bench->records;
}

/* Checks the deadline and signals. Returns false if the broker has not responded within the
 * timeout. */
static bool check_time(struct bench *bench, int64_t now) {
  if (!bench->stopping && (cli_is_stopping() || (bench->stop_at && now >= bench->stop_at))) {
    bench->stopping = true;
  }
  show_progress(bench, now);
  if (bench->paused_count > 0) bench->last_response_at = now; /* retries have their own deadline */
  return now - bench->last_response_at <= bench->cli->timeout_ms * 1000 || is_unacked(bench);
}

static int start(struct bench *bench) {
  int status = EXIT_DONE;
  bench->started_at = bench->progress_at = bench->last_response_at = clock_monotonic_us();
  if (bench->options.seconds > 0) {
    bench->stop_at = bench->started_at + bench->options.seconds * 1000000;
  }
  for (size_t i = 0; i < bench->connection_count && status == EXIT_DONE; i++) {
    status = watch(bench, &bench->connections[i], EPOLL_CTL_ADD);
  }
  for (size_t i = 0; i < bench->connection_count && status == EXIT_DONE; i++) {
    status = drive(bench, &bench->connections[i]);
  }
  return status;
}

int bench_run(struct bench *bench) {
  int status = start(bench);
  while (status == EXIT_DONE && !(bench->stopping && is_idle(bench))) {
    struct epoll_event events[EVENTS_AT_ONCE];
    int count = epoll_wait(bench->epoll_fd, events, EVENTS_AT_ONCE, 100);
    if (count < 0 && errno != EINTR) return cli_error("epoll: %s", strerror(errno));
    int64_t now = clock_monotonic_us();
    if (!check_time(bench, now)) return cli_error("timed out waiting for a response");
    if (bench->paused_count > 0 && !bench->stopping) status = resume_connections(bench, now);
    for (int i = 0; i < count && status == EXIT_DONE; i++) {
      struct bench_connection *connection = events[i].data.ptr;
      status = connection ? serve(bench, connection) : serve_timer(bench);
    }
    /* Drop the write interest used for acks 0, so that the run can end. */
    for (size_t i = 0; bench->stopping && i < bench->connection_count && status == EXIT_DONE; i++) {
      status = bench_flush(bench, &bench->connections[i]);
    }
  }
  cli_clear_progress();
  return status;
}

int bench_take_batch(struct bench *bench, struct bench_connection *connection,
                     const struct pgcursus_reply *reply, enum pgcursus_result result,
                     struct bench_request request) {
  (void)reply;
  if (result == PGCURSUS_REJECTED) {
    bench_note_error(bench, connection);
    return EXIT_DONE;
  }
  bench->requests++;
  bench->finished_at = bench->last_response_at;
  bench->records += (uint64_t)bench->options.batch;
  bench->bytes += (uint64_t)(bench->options.batch * bench->options.size);
  histogram_add(&bench->latency, bench->last_response_at - request.sent_at);
  return EXIT_DONE;
}

bool bench_parse(struct cli *cli, struct option_usage usage, int argc, char **argv,
                 struct bench_options *values, int *status) {
  int words;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, status)) return false;
  if (values->records == 0 && values->seconds == 0) values->seconds = 5;
  return true;
}
