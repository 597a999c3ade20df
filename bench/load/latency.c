/* `pgcursus-bench latency`: publishes single records at a fixed rate.
 *
 * Latency is measured from the scheduled send time, so a broker stall shows in every record that it
 * delays (no coordinated omission). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "commands.h"
#include "load.h"
#include "scan.h"

#define LONG_POLL_MS 1000u

struct latency_run {
  struct load load;
  size_t publishers; /* the first connections publish; the rest consume one partition each */
  struct scan *scans;
  int64_t next_at;     /* next scheduled send; 0: not started */
  uint64_t sent, seen; /* records */
  int64_t *again;      /* scheduled times of records to retry, oldest last */
  size_t again_count, again_room;
  struct cli consumers; /* for --consume-from */
};

static bool is_publisher(const struct bench *bench, const struct bench_connection *connection) {
  const struct latency_run *run = bench->own;
  return connection->index < run->publishers;
}

/* ---- consuming ------------------------------------------------------------------------------- */

static void see_payload(void *own, struct slice payload) {
  struct bench *bench = own;
  struct latency_run *run = bench->own;
  uint32_t producer;
  uint64_t stamp;
  if (!load_read_payload(payload, &producer, &stamp)) return;
  if ((producer & 0xfffff000u) != run->load.run) return; /* from another run */
  run->seen++;
  histogram_add(&bench->end_to_end, clock_monotonic_us() - (int64_t)stamp);
}

static int poll_partition(struct bench *bench, struct bench_connection *connection) {
  struct latency_run *run = bench->own;
  size_t partition = connection->index - run->publishers;
  struct pgcursus_fetch fetch = {
      .topic = bench->options.topic,
      .partition = (int32_t)partition,
      .offset = run->scans[partition].expected,
      .member = "pgcursus-bench",
      .wait_ms = LONG_POLL_MS,
  };
  enum pgcursus_result result = pgcursus_send_consume(connection->client, &fetch, NULL);
  return bench_note_request(connection, result, clock_monotonic_us(), 0);
}

/* The group name is unique to this run. It therefore has no committed offset, and the broker does
 * not close another STREAM of the same group. */
static int open_stream(struct bench *bench, struct bench_connection *connection) {
  struct latency_run *run = bench->own;
  size_t partition = connection->index - run->publishers;
  char group[40];
  snprintf(group, sizeof group, "pgcursus-bench-%08x", run->load.run);
  struct pgcursus_fetch fetch = {
      .topic = bench->options.topic,
      .partition = (int32_t)partition,
      .offset = run->scans[partition].expected,
      .group = group,
  };
  connection->round_robin = 1; /* the stream is open */
  enum pgcursus_result result = pgcursus_send_stream(connection->client, &fetch, NULL);
  return bench_note_request(connection, result, clock_monotonic_us(), 0);
}

/* Sends the next fetch. An open STREAM needs no request, so its next frame is only recorded as
 * being in flight. */
static int expect_records(struct bench *bench, struct bench_connection *connection) {
  if (!bench->options.stream) return poll_partition(bench, connection);
  if (connection->round_robin == 0) return open_stream(bench, connection);
  return bench_note_request(connection, PGCURSUS_OK, clock_monotonic_us(), 0);
}

static int take_records(struct bench *bench, struct bench_connection *connection,
                        const struct pgcursus_reply *reply) {
  struct latency_run *run = bench->own;
  struct scan *scan = &run->scans[connection->index - run->publishers];
  /* After a stream ends, the connection closes and is reopened. */
  if (reply->is_stream && (reply->is_stream_end || reply->payload.length == 0)) return EXIT_DONE;
  if (!scan_batch(slice_of(reply->payload.data, reply->payload.length), scan)) {
    return cli_error("malformed batch, or offsets out of order");
  }
  return EXIT_DONE;
}

/* ---- publishing ------------------------------------------------------------------------------ */

/* Picks a healthy publisher round robin, or returns NULL. */
static struct bench_connection *choose_publisher(struct bench *bench) {
  const struct latency_run *run = bench->own;
  for (size_t i = 0; i < run->publishers; i++) {
    struct bench_connection *connection = &bench->connections[(run->sent + i) % run->publishers];
    if (!connection->is_paused) return connection;
  }
  return NULL;
}

static int publish_one(struct bench *bench, struct bench_connection *connection, int64_t due_at) {
  struct latency_run *run = bench->own;
  int32_t partition = (int32_t)(run->sent % (uint64_t)bench->options.partitions);
  const char *problem;
  struct buffer *frame = load_next(&run->load, connection->index, partition, due_at, &problem);
  if (!frame) return cli_error("bench: cannot build the request: %s", problem);
  enum pgcursus_result result =
      pgcursus_send_frame(connection->client, frame->data, frame->length, true);
  int status = bench_note_request(connection, result, due_at, (uint32_t)partition);
  return status == EXIT_DONE ? bench_flush(bench, connection) : status;
}

static bool has_finished_sending(const struct bench *bench) {
  const struct latency_run *run = bench->own;
  return bench->options.records > 0 && run->sent >= (uint64_t)bench->options.records &&
         run->again_count == 0;
}

/* The scheduled time of the next record to send. */
static int64_t next_due(const struct latency_run *run) {
  return run->again_count > 0 ? run->again[run->again_count - 1] : run->next_at;
}

static int tick(struct bench *bench) {
  struct latency_run *run = bench->own;
  int64_t now = clock_monotonic_us();
  while (!bench->stopping && next_due(run) <= now) {
    struct bench_connection *connection = choose_publisher(bench);
    if (!connection) {
      bench_set_timer(bench, now + 10000);
      return EXIT_DONE;
    }
    int64_t due_at = next_due(run);
    if (run->again_count > 0) {
      run->again_count--;
    } else {
      run->sent++;
      run->next_at = bench->started_at +
                     (int64_t)((double)(run->sent + 1) * 1e6 / (double)bench->options.rate);
    }
    int status = publish_one(bench, connection, due_at);
    if (status != EXIT_DONE) return status;
    if (has_finished_sending(bench)) bench->stopping = true;
  }
  if (!bench->stopping) bench_set_timer(bench, next_due(run));
  return EXIT_DONE;
}

/* Retries an unacknowledged record with its original scheduled time. A duplicate is harmless
 * here. */
static void undo_request(struct bench *bench, struct bench_connection *connection,
                         struct bench_request request, bool is_unknown) {
  struct latency_run *run = bench->own;
  (void)is_unknown;
  connection->round_robin = 0;
  if (!is_publisher(bench, connection)) return;
  if (run->again_count == run->again_room) {
    run->again_room = run->again_room ? run->again_room * 2 : 64;
    run->again = memory_resize(run->again, array_bytes(run->again_room, sizeof *run->again));
  }
  run->again[run->again_count++] = request.sent_at;
  bench_resume(bench);
  bench_set_timer(bench, clock_monotonic_us() + 10000);
}

static int fill(struct bench *bench, struct bench_connection *connection) {
  struct latency_run *run = bench->own;
  if (!is_publisher(bench, connection)) {
    return connection->in_flight == 0 ? expect_records(bench, connection) : EXIT_DONE;
  }
  if (run->next_at > 0) return EXIT_DONE;
  run->next_at = bench->started_at;
  bench_set_timer(bench, run->next_at);
  return EXIT_DONE;
}

/* True while a record that was sent and not rejected has yet to reach a consumer. */
static bool has_more_to_see(const struct bench *bench) {
  const struct latency_run *run = bench->own;
  return run->seen + bench->errors + run->again_count < run->sent;
}

/* A stream never ends by itself, so stop waiting for frames once all records have arrived. */
static void release_streams(struct bench *bench) {
  const struct latency_run *run = bench->own;
  if (!bench->options.stream || !bench->stopping || has_more_to_see(bench)) return;
  for (size_t i = run->publishers; i < bench->connection_count; i++) {
    bench->connections[i].in_flight = 0;
  }
}

static int take(struct bench *bench, struct bench_connection *connection,
                const struct pgcursus_reply *reply, enum pgcursus_result result,
                struct bench_request request) {
  if (result == PGCURSUS_REJECTED) {
    bench_note_error(bench, connection);
    if (!is_publisher(bench, connection)) bench->stopping = true;
    return EXIT_DONE;
  }
  if (!is_publisher(bench, connection)) {
    int status = take_records(bench, connection, reply);
    bool wanted = !bench->stopping || has_more_to_see(bench) || bench->options.stream;
    if (status == EXIT_DONE && wanted) status = expect_records(bench, connection);
    release_streams(bench);
    return status;
  }
  bench->requests++;
  bench->finished_at = bench->last_response_at;
  bench->records++;
  bench->bytes += (uint64_t)bench->options.size;
  histogram_add(&bench->latency, bench->last_response_at - request.sent_at);
  release_streams(bench);
  return EXIT_DONE;
}

/* ---- setup ----------------------------------------------------------------------------------- */

static int prepare_consumers(struct bench *bench) {
  struct latency_run *run = bench->own;
  size_t count = 0;
  int status;
  struct cli_offsets *offsets =
      cli_list_offsets(bench->cli, bench->options.topic, -1, 0, &count, &status);
  if (!offsets) return status;
  run->scans = calloc(count, sizeof *run->scans);
  for (size_t i = 0; i < count; i++) {
    run->scans[i] = (struct scan){.expected = offsets[i].latest, .see = see_payload, .own = bench};
  }
  free(offsets);
  struct cli *own = bench->cli;
  if (bench->options.consume_from) {
    run->consumers = *own;
    run->consumers.session = NULL;
    run->consumers.broker = bench->options.consume_from;
    bench->cli = &run->consumers;
  }
  status = bench_open(bench, count);
  bench->cli = own;
  pgcursus_session_close(run->consumers.session);
  return status;
}

static int bench_latency(struct cli *cli, const struct bench_options *options) {
  struct latency_run run = {.publishers = (size_t)options->connections};
  struct bench bench = {.cli = cli,
                        .options = *options,
                        .kind = "latency",
                        .fill = fill,
                        .take = take,
                        .undo_request = undo_request,
                        .tick = tick,
                        .own = &run};
  int status = bench_prepare_topic(&bench, true);
  if (status == EXIT_DONE) status = bench_open(&bench, run.publishers);
  if (status == EXIT_DONE && options->end_to_end) status = prepare_consumers(&bench);
  if (status == EXIT_DONE) {
    load_open(&run.load, &bench.options, (int)pgcursus_negotiated(bench.connections[0].client));
    status = bench_run(&bench);
    bench.unanswered = run.again_count;
    status = bench_report(&bench, status);
    load_close(&run.load);
  }
  free(run.scans);
  free(run.again);
  bench_close(&bench);
  return status;
}

int cmd_bench_latency(struct cli *cli, int argc, char **argv) {
  struct bench_options values = {
      .topic = "bench", .connections = 1, .batch = 1, .size = 100, .rate = 1000, .acks = "1"};
  const struct option_spec options[] = {
      BENCH_TOPIC_OPTION(values),
      BENCH_PARTITIONS_OPTION(values),
      BENCH_CONNECTIONS_OPTION(values, "Publishing connections, used round robin. Default: 1."),
      {'r', "rate", "N", OPTION_INTEGER, &values.rate, 1, 10000000,
       "Records per second. Default: 1000."},
      BENCH_SIZE_OPTION(values, LOAD_MIN_VERIFIED_SIZE, 67108864),
      BENCH_RECORDS_OPTION(values),
      BENCH_SECONDS_OPTION(values),
      {0, "acks", "A", OPTION_TEXT, &values.acks, 0, 0, "1 or all. Default: 1."},
      {'k', "keyed", NULL, OPTION_FLAG, &values.keyed, 0, 0, "Give every record a key."},
      {'e', "end-to-end", NULL, OPTION_FLAG, &values.end_to_end, 0, 0,
       "Also measure end-to-end latency, with one long-polling consumer per partition."},
      {0, "stream", NULL, OPTION_FLAG, &values.stream, 0, 0,
       "Consume by STREAM instead of long polls; implies --end-to-end."},
      {0, "consume-from", "HOST:PORT", OPTION_TEXT, &values.consume_from, 0, 0,
       "Consume from another broker of the same database; implies --end-to-end."},
  };
  struct option_usage usage = {
      .command = "latency",
      .synopsis = "[options]",
      .description =
          "Publishes single records at a fixed rate and prints the acknowledgement latency. "
          "Latency is measured from each record's scheduled send time, to avoid coordinated "
          "omission.",
      .examples = "  pgcursus-bench latency -r 500 -s 10 --end-to-end\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int status;
  if (!bench_parse(cli, usage, argc, argv, &values, &status)) return status;
  if (strcmp(values.acks, "0") == 0)
    return cli_error("latency: --acks 0 is not supported, because it has no acknowledgement");
  if (values.stream || values.consume_from) values.end_to_end = true;
  return bench_latency(cli, &values);
}
