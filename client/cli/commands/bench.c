/* `bench`: a simple produce and consume test. The load generators are in bench/load/. */
#include <inttypes.h>
#include <stdlib.h>

#include "api_client.h"
#include "base/clock.h"
#include "base/memory.h"

#define MAX_BATCH_RECORDS 1000
#define MAX_BATCH_BYTES 1000000

struct workload {
  char topic[48];
  int64_t records, size;
};

static int produce(struct cli *cli, const struct workload *workload, int64_t *done) {
  struct pgcursus_record records[MAX_BATCH_RECORDS];
  int64_t batch_size = MAX_BATCH_BYTES / workload->size;
  if (batch_size > MAX_BATCH_RECORDS) batch_size = MAX_BATCH_RECORDS;
  /* Random payloads, so that compression does not improve the result. */
  size_t size = (size_t)workload->size;
  uint8_t *payloads = memory_allocate(array_bytes((size_t)batch_size, size));
  for (size_t i = 0; i < (size_t)batch_size * size; i++) payloads[i] = (uint8_t)random();
  for (size_t i = 0; i < (size_t)batch_size; i++) {
    records[i] = (struct pgcursus_record){.payload = {payloads + i * size, size}};
  }
  struct pgcursus_batch batch = {
      .topic = pgcursus_text(workload->topic), .acks = pgcursus_text("all"), .records = records};
  struct pgcursus *client = cli_connection(cli);
  int status = EXIT_DONE;
  while (status == EXIT_DONE && *done < workload->records && !cli_is_stopping()) {
    struct pgcursus_ack ack;
    int64_t left = workload->records - *done;
    batch.record_count = (size_t)(left < batch_size ? left : batch_size);
    status = cli_report(client, pgcursus_publish_batch(client, &batch, &ack));
    *done += (int64_t)batch.record_count;
  }
  free(payloads);
  return status;
}

static int consume(struct cli *cli, const struct workload *workload, int64_t *done) {
  struct pgcursus_fetch fetch = {.topic = workload->topic,
                                 .max_records = MAX_BATCH_RECORDS,
                                 .wait_ms = 1000,
                                 .is_standalone = true};
  struct pgcursus *client = cli_connection(cli);
  while (*done < workload->records && !cli_is_stopping()) {
    struct pgcursus_batch batch;
    fetch.offset = (uint64_t)*done;
    int status = cli_report(client, pgcursus_consume(client, &fetch, &batch));
    if (status != EXIT_DONE) return status;
    *done += (int64_t)batch.record_count;
  }
  return EXIT_DONE;
}

/* Runs one phase, which counts its records in `*done`, and adds its row to the table. */
static int measure(struct cli *cli, const struct workload *workload, struct table *table,
                   const char *name,
                   int (*phase)(struct cli *cli, const struct workload *workload, int64_t *done)) {
  int64_t done = 0, start_us = clock_monotonic_us();
  int status = phase(cli, workload, &done);
  double seconds = (double)(clock_monotonic_us() - start_us + 1) / 1e6;
  table_add(table, name);
  table_add_number(table, done);
  table_add_format(table, "%.3f", seconds);
  table_add_format(table, "%.0f", (double)done / seconds);
  table_add_format(table, "%.1f", (double)(done * workload->size) / seconds / 1e6);
  return status;
}

int cmd_bench(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {
      {"PHASE", TABLE_TEXT},           {"RECORDS", TABLE_NUMBER},
      {"SECONDS", TABLE_NUMBER},       {"RECORDS PER SECOND", TABLE_NUMBER},
      {"MB PER SECOND", TABLE_NUMBER},
  };
  struct workload workload = {.records = 500000, .size = 100};
  const struct option_spec options[] = {
      {'n', "records", "N", OPTION_INTEGER, &workload.records, 1, INT32_MAX,
       "Number of records. Default: 500000."},
      {0, "size", "BYTES", OPTION_INTEGER, &workload.size, 1, MAX_BATCH_BYTES,
       "Payload size. Default: 100."},
  };
  struct option_usage usage = {
      .command = "bench",
      .synopsis = "[options]",
      .description =
          "Produces records to a temporary topic with acks=all, consumes them, and prints the "
          "throughput of both phases. It uses one partition and one connection, with one batch "
          "of up to 1000 records in flight.",
      .examples = "  pgcursus bench -n 100000 --size 1000\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  snprintf(workload.topic, sizeof workload.topic, "pgcursus-bench-%" PRId64, clock_wall_us());
  status = api_request(
      cli, "POST /topics",
      API_FIELDS({"topic", workload.topic}, {"partitions", "1"}, {"cleanup.policy", "delete"}),
      NULL);
  if (status != EXIT_DONE) return status;
  struct table table = TABLE(columns);
  status = measure(cli, &workload, &table, "produce", produce);
  if (status == EXIT_DONE) status = measure(cli, &workload, &table, "consume", consume);
  if (status == EXIT_DONE) status = table_print(&table, cli);
  table_clear(&table);
  int deletion =
      api_request(cli, "DELETE /topics/{topic}", API_FIELDS({"topic", workload.topic}), NULL);
  return status == EXIT_DONE ? deletion : status;
}
