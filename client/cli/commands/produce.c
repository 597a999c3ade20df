/* `produce`: publishes input lines as records, with the library's producer. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "cli.h"
#include "explain.h"
#include "lines.h"
#include "log/record_headers.h"
#include "produce_event.h"
#include "produce_record.h"
#include "table.h"

#define UNNUMBERED_ID "pgcursus-cli"
#define PROGRESS_MS 500
/* Allows for the largest record in Base64. */
#define JSON_LINE_LIMIT (2 * LINES_RECORD_LIMIT)

struct produce_options {
  const char *topic;
  int64_t partition; /* -1: by key, or round robin */
  const char *acks, *producer_id, *transactional_id;
  int64_t batch, linger_ms, epoch;
  bool idempotent;
  struct record_maker records;
};

struct run {
  struct cli *cli;
  struct produce_options options;
  struct line_reader input;
  struct pgcursus_producer *producer;
  struct event_target events;
  int64_t started_at, progress_at;
  bool has_skipped_lines; /* so that there are fewer records than lines */

  /* From the delivery reports. The tag of a record is the number of its line. */
  uint64_t stored;      /* with acks 0: sent */
  uint64_t last_stored; /* the highest such line */
  uint64_t unknown;     /* records that may be stored */
  uint64_t first_left;  /* the first line that was read and is not known to be stored, or 0 */
  int status;           /* of the first failure, which has been reported */
};

static bool has_weak_acks(const struct produce_options *options) {
  return strcmp(options->acks, "0") == 0 || strcmp(options->acks, "1") == 0;
}

static bool is_unacked(const struct run *run) {
  return strcmp(run->options.acks, "0") == 0;
}

/* ---- outcomes -------------------------------------------------------------------------------- */

static void leave_line(struct run *run, uint64_t line) {
  if (run->first_left == 0 || line < run->first_left) run->first_left = line;
}

static void report_batch(struct run *run, uint64_t last_line, const struct pgcursus_error *error) {
  if (slice_equals_text(slice_of(error->code.data, error->code.length), "interrupted")) {
    run->status = EXIT_UNUSABLE; /* the final message says so */
    return;
  }
  const char *unit = run->options.records.unit;
  char *reason = explain_error(error);
  if (run->first_left == last_line) {
    (void)cli_error("%s %" PRIu64 ": %s", unit, last_line, reason);
  } else {
    (void)cli_error("%ss %" PRIu64 " to %" PRIu64 ": %s", unit, run->first_left, last_line, reason);
  }
  free(reason);
  bool is_invalid = slice_equals_text(slice_of(error->code.data, error->code.length), "invalid");
  run->status = error->error_class || is_invalid ? EXIT_REJECTED : EXIT_UNUSABLE;
}

static void note_delivery(void *context, const struct pgcursus_delivery *delivery) {
  struct run *run = context;
  uint64_t line = (uintptr_t)delivery->tag;
  if (delivery->error == NULL) {
    run->stored++;
    if (line > run->last_stored) run->last_stored = line;
    return;
  }
  leave_line(run, line);
  run->unknown += delivery->outcome == PGCURSUS_UNKNOWN;
  if (delivery->ends_batch && run->status == EXIT_DONE) report_batch(run, line, delivery->error);
}

/* Reports a failed call, unless a delivery report has given its reason. */
static void note_result(struct run *run, enum pgcursus_result result) {
  if (run->status != EXIT_DONE) return;
  run->status =
      result == PGCURSUS_INTERRUPTED ? EXIT_UNUSABLE : cli_report_session(run->cli, result);
}

/* Reports how far publishing got, so that the user can resume. */
static void report_stop(const struct run *run) {
  const char *cause = cli_is_stopping() ? "interrupted, and " : "";
  if (is_unacked(run)) {
    (void)cli_error("%sstopped: %" PRIu64 " records were sent; the number stored is unknown", cause,
                    run->stored);
    return;
  }
  const char *unit = run->options.records.unit;
  uint64_t before = run->first_left > 0 ? run->first_left - 1 : run->input.line;
  char later[120] = "", unknown[120] = "";
  if (run->has_skipped_lines && run->last_stored > before) {
    snprintf(later, sizeof later, ", and some later %ss in other partitions or batches", unit);
  } else if (run->stored > before) {
    snprintf(later, sizeof later, ", and %" PRIu64 " later %ss in other partitions or batches",
             run->stored - before, unit);
  }
  if (run->unknown > 0) {
    snprintf(unknown, sizeof unknown,
             "; of the rest, %" PRIu64 " were not acknowledged and may or may not be stored",
             run->unknown);
  }
  (void)cli_error("%sstopped before %s %" PRIu64 ": %" PRIu64 " %ss before it are stored%s%s",
                  cause, unit, before + 1, before, unit, later, unknown);
}

/* ---- the loop -------------------------------------------------------------------------------- */

static struct pgcursus_bytes bytes_of(struct slice slice) {
  return (struct pgcursus_bytes){slice.data, slice.length};
}

/* Returns the exit status of reading. */
static int report_input(const struct run *run, const char *problem) {
  if (problem == NULL) return EXIT_DONE;
  bool may_be_binary = run->input.is_not_text && !run->options.records.reads_json;
  return cli_error("cannot read %s: %s%s", lines_name(&run->input), problem,
                   may_be_binary ? ", or keep every byte with -f binary or -f file" : "");
}

/* The records before the event are stored first, so that they keep their order. */
static int append_event(struct run *run, const struct input_record *input,
                        struct pgcursus_record *event) {
  note_result(run, pgcursus_producer_flush(run->producer));
  if (run->status != EXIT_DONE) return run->status;
  event->event_id = bytes_of(input->event_id);
  event->producer_id = bytes_of(input->producer_id);
  event->sequence = (uint64_t)input->sequence;
  event->epoch = input->epoch;
  bool is_in_doubt;
  int status = event_target_append(&run->events, run->input.line, event, &is_in_doubt);
  run->stored += status == EXIT_DONE;
  run->unknown += is_in_doubt;
  return status;
}

/* An ordinary record has no event ID, so it gets the headers that Kafka shows for one. */
static struct slice headers_of(struct run *run, const struct input_record *input) {
  struct buffer *block = &run->options.records.headers;
  struct record_own_headers own;
  record_headers_of_fields(
      &(struct log_record){.event_id = input->event_id, .payload_digest = input->payload_digest},
      &own);
  for (unsigned i = 0; i < own.count; i++)
    record_header_add(block, slice_text(own.items[i].key), own.items[i].value);
  return buffer_slice(block);
}

static int produce_record(struct run *run, const struct input_record *input) {
  struct pgcursus_record record = {.key = bytes_of(input->key),
                                   .payload = bytes_of(input->payload),
                                   .is_tombstone = input->payload.data == NULL,
                                   .headers = bytes_of(input->headers),
                                   .timestamp_ms = input->timestamp_ms,
                                   .event_type = bytes_of(input->event_type),
                                   .metadata = bytes_of(input->metadata),
                                   .schema_version = (uint32_t)input->schema_version,
                                   .aggregate_version = (uint64_t)input->aggregate_version};
  bool is_event;
  int status = event_target_classify(&run->events, input, &is_event);
  if (status != EXIT_DONE) return status;
  if (is_event) return append_event(run, input, &record);
  record.headers = bytes_of(headers_of(run, input));
  void *tag = (void *)(uintptr_t)run->input.line;
  enum pgcursus_result result = pgcursus_produce(run->producer, run->options.topic,
                                                 (int32_t)run->options.partition, &record, tag);
  note_result(run, result);
  return result == PGCURSUS_OK ? EXIT_DONE : run->status;
}

/* Produces the buffered lines. Returns the exit status of an invalid line. */
static int produce_lines(struct run *run) {
  struct slice line;
  struct input_record input;
  const char *problem = NULL;
  while (run->status == EXIT_DONE && !cli_is_stopping() &&
         lines_next(&run->input, &line, &problem)) {
    if (record_maker_skips(&run->options.records, line)) {
      run->has_skipped_lines = true;
      continue;
    }
    if (!record_maker_make(&run->options.records, run->input.line, line, &input)) {
      run->input.line--;
      return EXIT_REJECTED;
    }
    int status = produce_record(run, &input);
    if (status != EXIT_DONE) {
      leave_line(run, run->input.line);
      return status;
    }
  }
  return report_input(run, problem);
}

static void show_progress(struct run *run) {
  int64_t now = clock_monotonic_us();
  if (now - run->progress_at < PROGRESS_MS * 1000 || !cli_shows_progress(run->cli)) return;
  run->progress_at = now;
  double seconds = (double)(now - run->started_at) / 1e6;
  cli_show_progress("%" PRIu64 " records, %.0f/s", run->stored, (double)run->stored / seconds);
}

/* Lets the producer work until there is input, and reads that. Returns the exit status of reading.
 */
static int read_more(struct run *run) {
  struct line_reader *input = &run->input;
  struct pollfd entry = {.fd = input->fd, .events = POLLIN};
  bool opens_file = input->fd < 0;
  show_progress(run);
  note_result(run, pgcursus_producer_poll(run->producer, &entry, 1, opens_file ? 0 : PROGRESS_MS));
  if (run->status != EXIT_DONE || (!opens_file && entry.revents == 0)) return EXIT_DONE;
  return report_input(run, lines_fill(input));
}

/* The lines before an invalid one, or before an interrupt, are still published. */
static int publish_input(struct run *run) {
  int input_status = EXIT_DONE;
  while (input_status == EXIT_DONE && run->status == EXIT_DONE && !cli_is_stopping()) {
    input_status = produce_lines(run);
    if (input_status != EXIT_DONE || run->input.ended) break;
    input_status = read_more(run);
  }
  note_result(run, pgcursus_producer_flush(run->producer));
  return run->status == EXIT_DONE ? input_status : run->status;
}

/* Commits only if all input was published. A rejected record or an interrupt aborts the
 * transaction. */
static int publish_in_transaction(struct run *run) {
  int status = cli_report_session(run->cli, pgcursus_transaction_begin(run->producer));
  if (status != EXIT_DONE) return status;
  status = publish_input(run);
  if (status != EXIT_DONE || cli_is_stopping()) {
    pgcursus_transaction_abort(run->producer);
    (void)cli_error("%snothing was published: the transaction was aborted",
                    cli_is_stopping() ? "interrupted, and " : "");
    return status == EXIT_DONE ? EXIT_REJECTED : status;
  }
  enum pgcursus_result result = pgcursus_transaction_commit(run->producer);
  status = cli_report_session(run->cli, result);
  if (result != PGCURSUS_OK && result != PGCURSUS_TIMEOUT)
    (void)cli_error("nothing was published: the transaction was not committed");
  return status;
}

/* ---- setup ----------------------------------------------------------------------------------- */

/* A client with only write access cannot describe the topic. Unless -p is given, the broker then
 * partitions each record, which can have no number, headers or null payload. */
static int check_topic(struct cli *cli, const struct produce_options *options,
                       bool *knows_partitions) {
  const struct cli_field fields[] = {{"topic", options->topic}};
  const struct pgcursus_error *error;
  struct pgcursus_reply reply;
  int status = cli_try(cli, "METADATA", fields, 1, &reply, &error);
  *knows_partitions = error == NULL || options->partition >= 0;
  if (status != EXIT_DONE || error == NULL) return status;
  if (strcmp(error->class_name, "authorization") != 0 ||
      (options->idempotent && !*knows_partitions)) {
    return cli_report_session(cli, PGCURSUS_REJECTED);
  }
  const struct record_maker *records = &options->records;
  if (!*knows_partitions &&
      (records->header_options.count > 0 || records->makes_tombstones || records->reads_json)) {
    return cli_error(
        "produce: -H, -Z and JSON input require -p, because you may not describe the topic");
  }
  return EXIT_DONE;
}

static int open_producer(struct run *run) {
  const struct produce_options *options = &run->options;
  bool knows_partitions = true;
  int status = cli_persist(run->cli);
  if (status == EXIT_DONE && !options->transactional_id)
    status = check_topic(run->cli, options, &knows_partitions);
  if (status == EXIT_DONE) status = record_maker_open(&run->options.records, run->cli);
  if (status != EXIT_DONE) return status;
  struct pgcursus_producer_options chosen = {.acks = options->acks,
                                             .linger_ms = (int)options->linger_ms,
                                             .batch_records = (size_t)options->batch,
                                             .transactional_id = options->transactional_id,
                                             .producer_id = options->producer_id,
                                             .epoch = options->epoch,
                                             .stops_at_failure = true,
                                             .context = run,
                                             .on_delivery = note_delivery};
  bool can_number = knows_partitions && !has_weak_acks(options);
  chosen.numbers_from_1 = options->idempotent && can_number;
  if (!chosen.producer_id && !can_number) chosen.producer_id = UNNUMBERED_ID;
  return cli_report_session(run->cli,
                            pgcursus_producer_open(run->cli->session, &chosen, &run->producer));
}

static int print_summary(const struct run *run) {
  static const struct table_column columns[] = {{"TOPIC", TABLE_TEXT}, {"RECORDS", TABLE_NUMBER}};
  if (cli_shows_progress(run->cli)) {
    cli_clear_progress();
    fprintf(stderr, "%" PRIu64 " records %s\n", run->stored,
            is_unacked(run) ? "sent" : "published");
  }
  if (!run->cli->json) return EXIT_DONE;
  struct table table = TABLE(columns);
  table_add(&table, run->options.topic);
  table_add_number(&table, (int64_t)run->stored);
  return table_print(&table, run->cli);
}

/* An append chooses the partition, has no headers, and is not part of a transaction. */
static const char *option_against_events(const struct produce_options *options) {
  if (options->transactional_id) return "--transactional-id";
  if (options->partition >= 0) return "-p";
  return options->records.header_options.count > 0 ? "-H" : NULL;
}

/* An interrupt is the normal end of a pipe or a terminal, unless it leaves input unpublished. */
static bool has_input_left(const struct line_reader *input) {
  struct stat file;
  if (input->used < input->bytes.length || input->file_count > 0) return true;
  return input->fd >= 0 && fstat(input->fd, &file) == 0 && S_ISREG(file.st_mode);
}

static int produce(struct cli *cli, const struct produce_options *options, char **files,
                   int count) {
  struct run run = {.cli = cli, .options = *options};
  run.events = (struct event_target){
      .cli = cli, .topic = options->topic, .conflicting_option = option_against_events(options)};
  lines_open(&run.input, files, count,
             options->records.reads_json ? JSON_LINE_LIMIT : LINES_RECORD_LIMIT);
  run.input.mode = options->records.mode;
  int status = open_producer(&run);
  run.started_at = run.progress_at = clock_monotonic_us();
  if (status == EXIT_DONE && options->transactional_id) {
    status = publish_in_transaction(&run);
  } else if (status == EXIT_DONE) {
    status = publish_input(&run);
    if (status == EXIT_DONE && has_input_left(&run.input)) status = EXIT_UNUSABLE;
    if (status != EXIT_DONE) report_stop(&run);
  }
  if (status == EXIT_DONE) status = print_summary(&run);
  pgcursus_producer_close(run.producer);
  record_maker_close(&run.options.records);
  lines_close(&run.input);
  return status;
}

/* Rejects conflicting options and fills in defaults. */
static int check_options(struct produce_options *options) {
  if (!options->acks) options->acks = "all";
  static const char *const acks[] = {"0", "1", "-1", "all"};
  bool known = false;
  for (size_t i = 0; i < 4; i++) known = known || strcmp(options->acks, acks[i]) == 0;
  if (!known)
    return cli_error("produce: invalid value \"%s\" for --acks: expected 0, 1, -1 or all",
                     options->acks);
  if (options->idempotent && !options->producer_id) {
    return cli_error("produce: --idempotent requires --producer-id");
  }
  if (options->transactional_id &&
      (options->idempotent || options->batch > 0 || options->producer_id)) {
    return cli_error(
        "produce: --transactional-id cannot be used with --idempotent, --batch or --producer-id");
  }
  if (options->transactional_id && (options->epoch > 0 || has_weak_acks(options))) {
    return cli_error(
        "produce: --transactional-id cannot be used with --epoch, --acks 0 or --acks 1");
  }
  return record_maker_check(&options->records);
}

int cmd_produce(struct cli *cli, int argc, char **argv) {
  struct produce_options values = {.partition = -1};
  const struct option_spec options[] = {
      {'p', "partition", "N", OPTION_INTEGER, &values.partition, -1, INT32_MAX,
       "Publish to partition N. Default: by key hash, or round robin without a key."},
      {'f', "format", "FORMAT", OPTION_TEXT, &values.records.format, 0, 0,
       "Input format. lines: each line of UTF-8 text is a payload, without its LF or CRLF and a "
       "byte order mark. binary: the same with every byte before the LF. file: each file, or "
       "standard input, is one "
       "payload with every byte. json: each line is a record as printed by consume --json, with "
       "its key, headers "
       "and timestamp. With json or --schema, blank lines are skipped. Default: lines, or json "
       "with --json."},
      {'k', "key", "KEY", OPTION_TEXT, &values.records.key, 0, 0, "The key of every record."},
      {'K', "key-separator", "SEP", OPTION_TEXT, &values.records.separator, 0, 0,
       "Split each line into key and payload at the first SEP (\\t is a tab). A line without SEP "
       "has no key."},
      {'H', "header", "NAME=VALUE", OPTION_LIST, &values.records.header_options, 0, 0,
       "A header of every record. Without =VALUE, its value is null. May be repeated."},
      {'Z', "tombstone", NULL, OPTION_FLAG, &values.records.makes_tombstones, 0, 0,
       "Publish an empty payload as a tombstone, which deletes its key in a compacted topic."},
      {0, "schema", "SUBJECT", OPTION_TEXT, &values.records.payload_serializer.name, 0, 0,
       "Read each payload as JSON, check it, and serialize it with the latest version of SUBJECT. "
       "A number selects a schema by its ID."},
      {0, "message", "NAME", OPTION_TEXT, &values.records.payload_serializer.message, 0, 0,
       "The message type in a Protobuf schema. Default: the first."},
      {0, "key-schema", "SUBJECT", OPTION_TEXT, &values.records.key_serializer.name, 0, 0,
       "Like --schema, for keys."},
      {0, "key-message", "NAME", OPTION_TEXT, &values.records.key_serializer.message, 0, 0,
       "Like --message, for keys."},
      {0, "acks", "A", OPTION_TEXT, &values.acks, 0, 0,
       "0: no acknowledgement, so failures go unnoticed; 1: stored on the primary; all (-1): also "
       "stored on the synchronous standbys. Default: all."},
      {0, "batch", "N", OPTION_INTEGER, &values.batch, 1, 100000,
       "Maximum records per batch. Default: 1000."},
      {0, "linger-ms", "N", OPTION_INTEGER, &values.linger_ms, 0, 60000,
       "Minimum time that a partial batch waits for more lines. It also waits until earlier "
       "batches are acknowledged. Default: 0."},
      {0, "producer-id", "ID", OPTION_TEXT, &values.producer_id, 0, 0,
       "Producer ID stored with each record. Setting it without --idempotent disables retries of "
       "sent records. Default: pgcursus-lib- followed by a random number."},
      {0, "idempotent", NULL, OPTION_FLAG, &values.idempotent, 0, 0,
       "Assign sequence numbers from 1 in each partition, so that repeating the same input with "
       "the same producer ID stores no duplicates."},
      {0, "epoch", "N", OPTION_INTEGER, &values.epoch, 0, 0,
       "Producer epoch. A higher epoch restarts the sequence numbers and fences older producers. "
       "Default: 0."},
      {0, "transactional-id", "ID", OPTION_TEXT, &values.transactional_id, 0, 0,
       "Publish the whole input, up to 10000 records, in one transaction: read_committed consumers "
       "see all of it or nothing. A rejected record aborts the transaction."},
  };
  struct option_usage usage = {
      .command = "produce",
      .synopsis = "TOPIC [options] [FILE ...]",
      .description =
          "Publishes each line of standard input, or of the files, as a record. Input order is "
          "preserved within each partition. Publishing is idempotent: unacknowledged records are "
          "retried, also after a reconnect, without creating duplicates. This requires acks=all, "
          "and either -p or read access to the topic. If a record is "
          "rejected or cannot be stored within --retry-ms, the command reports the first line that "
          "was not stored and exits with a nonzero status.",
      .examples =
          "  echo hello | pgcursus produce orders\n"
          "  pgcursus produce orders -K : --compression lz4 orders.txt\n"
          "  echo '{\"id\": 7}' | pgcursus produce orders --schema orders-value -H source=shop\n"
          "  pgcursus produce invoices -f file -k 4711 invoice.pdf\n"
          "  pgcursus consume orders -e --json | pgcursus produce orders-copy --json\n"
          "  echo | pgcursus produce customers -k ann -Z\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  values.topic = argv[0];
  if (!values.records.format) values.records.format = cli->json ? "json" : "lines";
  status = check_options(&values);
  return status == EXIT_DONE ? produce(cli, &values, argv + 1, words - 1) : status;
}
