/* `stream` commands: the event streams of aggregates in event-sourced topics. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/json_scan.h"
#include "base/printable.h"
#include "cli.h"
#include "format.h"
#include "lines.h"
#include "table.h"

struct append_options {
  const char *version, *event_type, *schema_version, *metadata, *event_id, *producer_id, *sequence,
      *epoch;
};

/* Prints the version, offset and partition of a stored event or snapshot. */
static int print_position(const struct cli *cli, struct pgcursus_bytes response) {
  static const struct table_column columns[] = {
      {"VERSION", TABLE_NUMBER}, {"OFFSET", TABLE_NUMBER}, {"PARTITION", TABLE_NUMBER}};
  struct table table = TABLE(columns);
  table_add_response(&table, response);
  return table_print(&table, cli);
}

/* Prints the value of the response's only field. */
static int print_document(struct pgcursus_bytes response) {
  const char *text = response.data;
  const char *value = memchr(text, '=', response.length);
  size_t skipped = value ? (size_t)(value + 1 - text) : 0;
  printf("%.*s\n", (int)(response.length - skipped), text + skipped);
  return cli_finish_output();
}

/* Looks up the next version when --version is not given. */
static int look_up_next_version(struct cli *cli, const char *topic, const char *key, char *version,
                                size_t size) {
  const struct cli_field fields[] = {{"topic", topic}, {"key", key}};
  struct pgcursus_reply reply;
  int status = cli_request(cli, "STREAM_VERSION", fields, 2, &reply);
  if (status != EXIT_DONE) return status;
  uint64_t current = cli_read_number(pgcursus_ok_field(reply.payload, "version"));
  snprintf(version, size, "%" PRIu64, current + 1);
  return EXIT_DONE;
}

/* The session retries the request, which the broker recognizes by its append ID. */
static enum pgcursus_result call_append(struct cli *cli, const char *topic, const char *key,
                                        const struct append_options *values, const char *append_id,
                                        struct pgcursus_bytes message,
                                        struct pgcursus_reply *reply) {
  const struct cli_field texts[] = {
      {"topic", topic},
      {"key", key},
      {"version", values->version},
      {"event_type", values->event_type},
      {"schema_version", values->schema_version},
      {"event_id", values->event_id},
      {"producerId", values->producer_id},
      {"seqNum", values->sequence},
      {"epoch", values->epoch},
      {"metadata", values->metadata},
      {"append_id", append_id},
  };
  struct pgcursus_field fields[12];
  size_t count = 0;
  for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
    if (!texts[i].value) continue;
    fields[count].name = pgcursus_text(texts[i].name);
    fields[count++].value = pgcursus_text(texts[i].value);
  }
  fields[count++] = (struct pgcursus_field){pgcursus_text("message"), message};
  return pgcursus_session_call(cli->session, "APPEND_STREAM", fields, count, reply);
}

static int append_event(struct cli *cli, const char *topic, const char *key,
                        struct append_options options, struct pgcursus_bytes message) {
  int status = EXIT_DONE;
  char version[32];
  if (!options.version) {
    status = look_up_next_version(cli, topic, key, version, sizeof version);
    options.version = version;
  }
  if (status == EXIT_DONE) status = cli_open(cli);
  if (status != EXIT_DONE) return status;
  char append_id[24];
  snprintf(append_id, sizeof append_id, "%" PRIu64, cli_new_append_id());
  struct pgcursus_reply reply;
  enum pgcursus_result result = call_append(cli, topic, key, &options, append_id, message, &reply);
  if (result == PGCURSUS_OK) return print_position(cli, reply.payload);
  bool is_in_doubt =
      result == PGCURSUS_INTERRUPTED || pgcursus_session_error(cli->session)->retryable;
  status = cli_report_session(cli, result);
  if (is_in_doubt) {
    (void)cli_error(
        "the event may have been stored as version %s: check with `pgcursus stream read`",
        options.version);
  }
  return status;
}

int cmd_stream_append(struct cli *cli, int argc, char **argv) {
  struct append_options values = {0};
  const struct option_spec options[] = {
      {0, "version", "N", OPTION_TEXT, &values.version, 0, 0,
       "Version of the new event. The broker rejects it with version_conflict unless it is the "
       "aggregate's version plus one. Default: the next version."},
      {0, "event-type", "NAME", OPTION_TEXT, &values.event_type, 0, 0, "The event's type."},
      {0, "schema-version", "N", OPTION_TEXT, &values.schema_version, 0, 0, "Default: 1."},
      {0, "metadata", "TEXT", OPTION_TEXT, &values.metadata, 0, 0, "Text to store with the event."},
      {0, "event-id", "ID", OPTION_TEXT, &values.event_id, 0, 0,
       "The event ID (topics with aggregate replay)."},
      {0, "producer-id", "ID", OPTION_TEXT, &values.producer_id, 0, 0,
       "The producer ID (topics with aggregate replay)."},
      {0, "sequence", "N", OPTION_TEXT, &values.sequence, 0, 0,
       "The producer's sequence number (topics with aggregate replay)."},
      {0, "epoch", "N", OPTION_TEXT, &values.epoch, 0, 0,
       "The producer's epoch (topics with aggregate replay). Default: 0."},
  };
  struct option_usage usage = {
      .command = "stream append",
      .synopsis = "TOPIC KEY [PAYLOAD] [options]",
      .description =
          "Appends one event to the stream of aggregate KEY and prints its version, offset and "
          "partition. Without PAYLOAD, the payload is every byte of standard input, which may have "
          "64 MiB.",
      .examples =
          "  pgcursus stream append orders order-123 '{\"customer\":\"alice\"}' \\\n"
          "      --version 1 --event-type OrderCreated\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 3, &words, &status)) return status;
  if (words == 3) return append_event(cli, argv[0], argv[1], values, pgcursus_text(argv[2]));
  struct buffer payload = {0};
  status = lines_read_file("-", LINES_RECORD_LIMIT, &payload);
  if (status != EXIT_DONE) return status;
  status = append_event(cli, argv[0], argv[1], values,
                        (struct pgcursus_bytes){payload.data, payload.length});
  buffer_release(&payload);
  return status;
}

/* A table's cell is one line of text, so other payloads are shown with escapes. */
static void add_payload(struct table *table, struct slice payload) {
  struct buffer text = {0};
  for (struct slice line; text_take_item(&payload, '\n', &line);) {
    printable_append(&text, line);
    if (payload.length > 0) buffer_append_text(&text, "\\n");
  }
  table_add_bytes(table, (struct pgcursus_bytes){text.data, text.length});
  buffer_release(&text);
}

static void add_time(struct table *table, int64_t timestamp_ms) {
  struct buffer text = {0};
  format_time(&text, timestamp_ms);
  table_add_bytes(table, (struct pgcursus_bytes){text.data, text.length});
  buffer_release(&text);
}

/* Prints one row for the snapshot, if there is one, and one for each event. */
static int print_events(const struct cli *cli, struct json_object *envelope,
                        const struct pgcursus_batch *batch) {
  static const struct table_column columns[] = {{"VERSION", TABLE_NUMBER},
                                                {"TIME", TABLE_TEXT},
                                                {"TYPE", TABLE_TEXT},
                                                {"METADATA", TABLE_TEXT},
                                                {"PAYLOAD", TABLE_TEXT}};
  struct table table = TABLE(columns);
  struct json_object *snapshot = api_member(envelope, "snapshot");
  if (snapshot) {
    table_add_number(&table, api_integer(snapshot, "version"));
    table_add(&table, NULL);
    table_add(&table, "(snapshot)");
    table_add(&table, NULL);
    struct json_object *payload = api_member(snapshot, "payload");
    add_payload(&table, slice_of(json_object_get_string(payload),
                                 (size_t)json_object_get_string_len(payload)));
  }
  for (size_t i = 0; i < batch->record_count; i++) {
    const struct pgcursus_record *event = &batch->records[i];
    table_add_number(&table, (int64_t)event->aggregate_version);
    add_time(&table, event->timestamp_ms);
    table_add_bytes(&table, event->event_type);
    table_add_bytes(&table, event->metadata);
    add_payload(&table, slice_of(event->payload.data, event->payload.length));
  }
  int status = table_print(&table, cli);
  if (api_flag(envelope, "has_more")) {
    cli_notice(cli, "the stream has more events: continue with --from-version %" PRId64,
               api_integer(envelope, "next_version"));
  }
  return status;
}

static int print_events_as_json(const struct pgcursus_batch *batch) {
  struct buffer lines = {0};
  for (size_t i = 0; i < batch->record_count; i++) {
    format_record_json(&lines, batch->topic, batch->partition, &batch->records[i], NULL);
  }
  if (lines.length) fwrite(lines.data, 1, lines.length, stdout);
  buffer_release(&lines);
  return cli_finish_output();
}

/* Prints the envelope, which may contain a snapshot, then the events. */
static int print_stream(const struct cli *cli, struct pgcursus_reply *reply) {
  static const char failure[] = "\"status\":\"ERROR\"";
  struct pgcursus_bytes envelope = reply->payload;
  size_t beginning = envelope.length < 200 ? envelope.length : 200;
  if (memmem(envelope.data, beginning, failure, sizeof failure - 1)) {
    return cli_print_response(cli, reply);
  }
  if (cli->json) printf("%.*s\n", (int)envelope.length, (const char *)envelope.data);
  struct json_object *fields = json_scan_parse_own(slice_of(envelope.data, envelope.length));
  struct pgcursus *client = cli_connection(cli);
  int status = cli_report(client, pgcursus_receive(client, reply));
  struct pgcursus_batch batch;
  if (status == EXIT_DONE) {
    status = cli_report(client, pgcursus_read_batch(client, reply, &batch));
  }
  if (status == EXIT_DONE) {
    status = cli->json ? print_events_as_json(&batch) : print_events(cli, fields, &batch);
  }
  json_object_put(fields);
  return status;
}

int cmd_stream_read(struct cli *cli, int argc, char **argv) {
  const char *from = NULL;
  const char *maximum = NULL;
  const struct option_spec options[] = {
      {0, "from-version", "N", OPTION_TEXT, &from, 0, 0, "First version to read. Default: 1."},
      {'n', "max-events", "N", OPTION_TEXT, &maximum, 0, 0, "Read at most N events."},
  };
  struct option_usage usage = {
      .command = "stream read",
      .synopsis = "TOPIC KEY [options]",
      .description =
          "Lists the stream of aggregate KEY: the snapshot, if one applies, and the later events. "
          "With --json, prints a line that includes the snapshot, and then each event with all of "
          "its fields and bytes.",
      .examples = "  pgcursus stream read orders order-123\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  const struct cli_field fields[] = {
      {"topic", argv[0]}, {"key", argv[1]}, {"from_version", from}, {"max_events", maximum}};
  struct pgcursus_reply reply;
  status = cli_request(cli, "READ_STREAM", fields, 4, &reply);
  return status == EXIT_DONE ? print_stream(cli, &reply) : status;
}

int cmd_stream_version(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {{"VERSION", TABLE_NUMBER}};
  struct option_usage usage = {
      .command = "stream version",
      .synopsis = "TOPIC KEY",
      .description =
          "Prints the version of aggregate KEY: the number of its last event, 0 when it has none.",
      .examples = "  pgcursus stream version orders order-123\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  const struct cli_field fields[] = {{"topic", argv[0]}, {"key", argv[1]}};
  struct pgcursus_reply reply;
  status = cli_request(cli, "STREAM_VERSION", fields, 2, &reply);
  if (status != EXIT_DONE) return status;
  if (!cli->json) return print_document(reply.payload);
  struct table table = TABLE(columns);
  table_add_response(&table, reply.payload);
  return table_print(&table, cli);
}

int cmd_stream_snapshot(struct cli *cli, int argc, char **argv) {
  const char *version = NULL;
  const struct option_spec options[] = {
      {0, "version", "N", OPTION_TEXT, &version, 0, 0,
       "The last event that the snapshot PAYLOAD covers."},
  };
  struct option_usage usage = {
      .command = "stream snapshot",
      .synopsis = "TOPIC KEY [PAYLOAD --version N]",
      .description =
          "Prints the snapshot of aggregate KEY as JSON, null when there is none, or saves PAYLOAD "
          "as its snapshot.",
      .examples = "  pgcursus stream snapshot orders order-123\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 3, &words, &status)) return status;
  if ((words == 3) != (version != NULL)) {
    return cli_error("stream snapshot: PAYLOAD and --version must be given together");
  }
  const struct cli_field fields[] = {{"topic", argv[0]},
                                     {"key", argv[1]},
                                     {"version", version},
                                     {"message", words == 3 ? argv[2] : NULL}};
  struct pgcursus_reply reply;
  status = cli_request(cli, words == 3 ? "SAVE_SNAPSHOT" : "READ_SNAPSHOT", fields, 4, &reply);
  if (status != EXIT_DONE) return status;
  return words == 3 ? print_position(cli, reply.payload) : print_document(reply.payload);
}

int cmd_stream_prove(struct cli *cli, int argc, char **argv) {
  const char *expected = NULL;
  const struct option_spec options[] = {
      {0, "expected-last-sequence", "N", OPTION_TEXT, &expected, 0, 0,
       "Expected sequence number of the last event."},
  };
  struct option_usage usage = {
      .command = "stream prove",
      .synopsis = "TOPIC KEY [options]",
      .description =
          "Verifies from the retained log that the events of aggregate KEY are complete (topics "
          "with aggregate replay), and prints the proof as JSON. If they are not, prints the "
          "reason on stderr and exits with status 1.",
      .examples = "  pgcursus stream prove orders order-123 --expected-last-sequence 7\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  const struct cli_field fields[] = {
      {"topic", argv[0]}, {"match_id", argv[1]}, {"expected_last_sequence", expected}};
  struct pgcursus_reply reply;
  status = cli_request(cli, "AGGREGATE_REPLAY_PROOF", fields, 3, &reply);
  return status == EXIT_DONE ? print_document(reply.payload) : status;
}
