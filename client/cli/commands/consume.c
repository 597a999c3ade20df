/* `consume`: delivers the records of the library's consumer, and commits those that delivery.c
 * reports as processed. */
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "delivery.h"
#include "format.h"
#include "last_records.h"
#include "position.h"
#include "schema_cache.h"
#include "when.h"

#define MAX_WAIT_US \
  1000000 /* so that a member whose output is backed up still follows a rebalance */

/* With --key, at most about this many records are skipped between two commits. */
#define MAX_SKIPPED 10000

struct consume_options {
  const char *format, *isolation, *offset, *until, *group, *command;
  struct record_selection selection;
  struct option_list partition_lists;
  int64_t count, last, attempts; /* the first two: -1 if not given */
  bool stop_at_end, stream, acknowledges, decodes;

  /* Parsed from the above and from the arguments. The lists have no duplicates. */
  struct position start, end;
  char **topics;
  int32_t *partitions; /* none: all */
  size_t topic_count, partition_count;
};

struct run {
  struct cli *cli;
  struct consume_options options;
  struct pgcursus_consumer *consumer;
  struct delivery delivery;
  struct schema_cache schemas;
  struct decoded_record decoded; /* the current record, with --decode */
  int64_t left;                  /* records remaining; -1: unlimited */
  const char *described_topic;   /* the last one for which `has_streams` was looked up */
  bool has_streams, is_at_end, has_joined;
  int callback_status; /* of a failure in follow_assignment(), which has been reported */
};

/* An interrupt during an outage is a normal end. */
static int report(const struct run *run, enum pgcursus_result result) {
  if (run->callback_status != EXIT_DONE) return run->callback_status;
  return result == PGCURSUS_INTERRUPTED ? EXIT_DONE : cli_report_session(run->cli, result);
}

/* ---- start and end offsets ------------------------------------------------------------------- */

static int find_end(const struct run *run, struct pgcursus_partition *partition) {
  uint64_t offset;
  if (!run->options.until) return EXIT_DONE;
  int status =
      position_find(run->cli, run->options.end, partition->topic, partition->partition, &offset);
  partition->end_offset = (int64_t)offset;
  return status;
}

/* Applies --last. It fixes the end, so that later records do not add to the count. */
static int narrow_to_last(const struct run *run, const struct cli_offsets *offsets,
                          struct pgcursus_partition *partition) {
  const struct consume_options *options = &run->options;
  if (options->last < 0) return EXIT_DONE;
  if (!options->until || partition->end_offset > (int64_t)offsets->latest)
    partition->end_offset = (int64_t)offsets->latest;
  if (partition->offset < (int64_t)offsets->earliest)
    partition->offset = (int64_t)offsets->earliest;
  return report(
      run, last_records_find(run->cli, &options->selection, (uint64_t)options->last, partition));
}

/* Assigns one partition of a topic, or each (-1). */
static int assign_partitions(struct run *run, const char *topic, int32_t number) {
  size_t count;
  int status;
  struct cli_offsets *offsets =
      position_list(run->cli, run->options.start, topic, number, &count, &status);
  for (size_t i = 0; offsets && i < count && status == EXIT_DONE; i++) {
    struct pgcursus_partition partition = {
        topic, offsets[i].partition, (int64_t)position_offset(run->options.start, &offsets[i]),
        PGCURSUS_NO_OFFSET};
    status = find_end(run, &partition);
    if (status == EXIT_DONE) status = narrow_to_last(run, &offsets[i], &partition);
    if (status == EXIT_DONE)
      status = report(run, pgcursus_consumer_assign(run->consumer, &partition));
  }
  free(offsets);
  return status;
}

static int assign_selection(struct run *run) {
  const struct consume_options *options = &run->options;
  int status = EXIT_DONE;
  for (size_t i = 0; i < options->topic_count && status == EXIT_DONE; i++) {
    if (options->partition_count == 0) status = assign_partitions(run, options->topics[i], -1);
    for (size_t k = 0; k < options->partition_count && status == EXIT_DONE; k++) {
      status = assign_partitions(run, options->topics[i], options->partitions[k]);
    }
  }
  return status;
}

/* Applies -o to a partition without a committed offset. The library commits such a start, so it
 * must not lie beyond the end. */
static int find_start(const struct run *run, struct pgcursus_partition *partition) {
  struct position start = run->options.start;
  if (partition->offset != PGCURSUS_NO_OFFSET || start.kind == POSITION_EARLIEST) return EXIT_DONE;
  size_t count;
  int status;
  struct cli_offsets *offsets =
      position_list(run->cli, start, partition->topic, partition->partition, &count, &status);
  if (!offsets) return status;
  uint64_t offset = position_offset(start, offsets), end = offsets->leo;
  free(offsets);
  partition->offset = (int64_t)offset;
  if (offset <= end) return EXIT_DONE;
  (void)cli_error("offset %" PRIu64 " is out of range: partition %" PRId32
                  " of topic \"%s\" ends at %" PRIu64,
                  offset, partition->partition, partition->topic, end);
  return EXIT_REJECTED;
}

static void announce_assignment(const struct run *run,
                                const struct pgcursus_assignment *assignment) {
  struct buffer list = {0};
  for (size_t i = 0; i < assignment->count; i++) {
    buffer_append_text(&list, i ? "," : "");
    if (run->options.topic_count > 1)
      buffer_append_format(&list, "%s:", assignment->partitions[i].topic);
    buffer_append_format(&list, "%" PRId32, assignment->partitions[i].partition);
  }
  if (assignment->count == 0) buffer_append_text(&list, "none");
  cli_notice(run->cli, "%s: member %s, generation %" PRId64 ", partitions %.*s",
             assignment->is_new_member ? "joined" : "rebalanced", assignment->member,
             assignment->generation, SLICE_PRINT(buffer_slice(&list)));
  buffer_release(&list);
}

static enum pgcursus_result follow_assignment(void *context,
                                              struct pgcursus_assignment *assignment) {
  struct run *run = context;
  announce_assignment(run, assignment);
  if (assignment->is_new_member) delivery_forget(&run->delivery);
  int status = EXIT_DONE;
  for (size_t i = 0; i < assignment->count && status == EXIT_DONE; i++) {
    status = find_start(run, &assignment->partitions[i]);
    if (status == EXIT_DONE) status = find_end(run, &assignment->partitions[i]);
  }
  run->callback_status = status;
  run->has_joined = status == EXIT_DONE;
  return status == EXIT_DONE ? PGCURSUS_OK : PGCURSUS_INTERRUPTED;
}

/* Continues after records that retention has deleted. Other failures end the command, and so does
 * an offset of -o that no longer exists. */
static int skip_deleted_records(struct run *run, const struct pgcursus_batch *batch,
                                enum pgcursus_result result) {
  const struct pgcursus_error *error = pgcursus_session_error(run->cli->session);
  uint64_t requested = cli_read_number(pgcursus_error_field(error, "requested"));
  uint64_t earliest = cli_read_number(pgcursus_error_field(error, "earliest"));
  struct position start = run->options.start;
  bool is_given =
      !run->options.group && start.kind == POSITION_OFFSET && requested == (uint64_t)start.value;
  if (result == PGCURSUS_REJECTED && pgcursus_error_field(error, "lost").length) {
    (void)cli_error("topic %s has lost records in partition %" PRId32 ", and possibly in others",
                    (const char *)batch->topic.data, batch->partition);
  }
  if (result != PGCURSUS_REJECTED || earliest <= requested || is_given) return report(run, result);
  const struct pgcursus_partition partition = {batch->topic.data, batch->partition,
                                               (int64_t)earliest, PGCURSUS_NO_OFFSET};
  cli_notice(run->cli,
             "topic %s, partition %" PRId32 ": records %" PRIu64 " to %" PRIu64
             " were deleted before they could be read",
             partition.topic, partition.partition, requested, earliest - 1);
  return report(run, pgcursus_consumer_assign(run->consumer, &partition));
}

/* ---- the loop -------------------------------------------------------------------------------- */

/* JSON output includes the reason why a value was not decoded; other formats need a notice. */
static int decode_record(struct run *run, const char *topic, int32_t partition,
                         const struct pgcursus_record *record) {
  const struct decoded_record *decoded = &run->decoded;
  int status = schema_cache_decode(&run->schemas, record, &run->decoded);
  const struct decoded_value *values[] = {&decoded->key, &decoded->payload};
  for (int i = 0; i < 2 && status == EXIT_DONE && strcmp(run->options.format, "json") != 0; i++) {
    if (values[i]->json.length || *values[i]->problem == '\0') continue;
    cli_notice(run->cli,
               "topic %s, partition %" PRId32 ", offset %" PRIu64 ": the %s is not decoded: %s",
               topic, partition, record->offset, i ? "payload" : "key", values[i]->problem);
  }
  return status;
}

/* Marks an event in JSON output, so that `produce` does not copy it as an ordinary record. Those
 * can have a version too, but an event has no headers. */
static int note_event(struct run *run, const char *topic, const struct pgcursus_record *record) {
  bool may_be_event = record->aggregate_version > 0 && record->headers.length == 0 &&
                      strcmp(run->options.format, "json") == 0;
  if (may_be_event && run->described_topic != topic) {
    const struct cli_field fields[] = {{"topic", topic}};
    struct pgcursus_reply reply;
    int status = cli_request(run->cli, "METADATA", fields, 1, &reply);
    if (status != EXIT_DONE) return status;
    struct pgcursus_bytes flag = pgcursus_ok_field(reply.payload, "event_sourcing");
    run->has_streams = slice_equals_text(slice_of(flag.data, flag.length), "true");
    run->described_topic = topic;
  }
  run->decoded.is_event = may_be_event && run->has_streams;
  return EXIT_DONE;
}

/* The name in the options, which outlives the batch. */
static const char *lasting_name(const struct consume_options *options, const char *topic) {
  size_t index = 0;
  while (index + 1 < options->topic_count && strcmp(options->topics[index], topic) != 0) index++;
  return options->topics[index];
}

static size_t wanted_records(const struct run *run) {
  size_t room = delivery_room(&run->delivery);
  return run->left >= 0 && (uint64_t)run->left < room ? (size_t)run->left : room;
}

static int deliver_record(struct run *run, const char *topic, int32_t partition,
                          const struct pgcursus_record *record) {
  int status = note_event(run, topic, record);
  if (status == EXIT_DONE && run->options.decodes)
    status = decode_record(run, topic, partition, record);
  if (status == EXIT_DONE)
    status = delivery_add(&run->delivery, topic, partition, record, &run->decoded);
  if (run->left > 0) run->left--;
  return status;
}

/* Polls again at once if --key has skipped a whole batch. With --exec or a small -n, a batch has
 * only one or a few records, and a commit for each would be slow. */
static int deliver_batch(struct run *run) {
  const size_t wanted = wanted_records(run);
  for (size_t total = 0; total < MAX_SKIPPED;) {
    struct pgcursus_batch batch;
    enum pgcursus_result result = pgcursus_consumer_poll(run->consumer, wanted, 0, &batch);
    run->is_at_end = result == PGCURSUS_END;
    if (run->is_at_end) return EXIT_DONE;
    if (result != PGCURSUS_OK) return skip_deleted_records(run, &batch, result);
    const char *topic = lasting_name(&run->options, batch.topic.data);
    int status = EXIT_DONE;
    size_t skipped = 0;
    for (size_t i = 0; i < batch.record_count && status == EXIT_DONE; i++) {
      if (record_is_selected(&run->options.selection, &batch.records[i])) {
        status = deliver_record(run, topic, batch.partition, &batch.records[i]);
      } else {
        delivery_skip(&run->delivery, topic, batch.partition, &batch.records[i]);
        skipped++;
      }
    }
    if (skipped == 0 || skipped < batch.record_count) return status;
    total += skipped;
  }
  return EXIT_DONE;
}

static int commit_processed(struct run *run) {
  struct delivery_entry entry;
  while (delivery_take_done(&run->delivery, &entry)) {
    pgcursus_consumer_store(run->consumer, entry.topic, entry.partition, entry.next_offset);
  }
  if (!run->options.group) return EXIT_DONE;
  enum pgcursus_result result = pgcursus_consumer_commit(run->consumer);
  return result == PGCURSUS_ABORTED ? EXIT_DONE : report(run, result);
}

/* True once all requested records have been read and processed. */
static bool is_finished(const struct run *run) {
  return run->delivery.is_closed ||
         (delivery_is_idle(&run->delivery) && (run->left == 0 || run->is_at_end));
}

/* While the output is backed up, records stay in the sockets. */
static int wait_for_more(struct run *run) {
  int64_t now = clock_monotonic_us(), due = delivery_due(&run->delivery, now);
  if (due > now + MAX_WAIT_US) due = now + MAX_WAIT_US;
  int wait_ms = due <= now ? 0 : (int)((due - now + 999) / 1000);
  struct pollfd entries[DELIVERY_POLL_ENTRIES];
  delivery_watch(&run->delivery, entries);
  if (wanted_records(run) > 0)
    return report(run,
                  pgcursus_consumer_wait(run->consumer, entries, DELIVERY_POLL_ENTRIES, wait_ms));
  int ready = poll(entries, DELIVERY_POLL_ENTRIES, wait_ms);
  return ready < 0 && errno != EINTR ? cli_error("poll: %s", strerror(errno)) : EXIT_DONE;
}

static int run_consumer(struct run *run) {
  int status = EXIT_DONE;
  while (status == EXIT_DONE && !cli_is_stopping()) {
    if (wanted_records(run) > 0) status = deliver_batch(run);
    if (status == EXIT_DONE) status = delivery_work(&run->delivery, clock_monotonic_us());
    if (status == EXIT_DONE) status = commit_processed(run);
    if (status == EXIT_DONE && is_finished(run)) break;
    if (status == EXIT_DONE) status = wait_for_more(run);
  }
  return status;
}

static int open_consumer(struct run *run) {
  const struct consume_options *options = &run->options;
  struct buffer topics = {0};
  for (size_t i = 0; i < options->topic_count; i++)
    buffer_append_format(&topics, "%s%s", i ? "," : "", options->topics[i]);
  buffer_append_u8(&topics, '\0');
  const struct pgcursus_consumer_options chosen = {
      .group = options->group,
      .topics = options->group ? (const char *)topics.data : NULL,
      .client_id = "pgcursus-cli",
      .auto_offset_reset = PGCURSUS_RESET_ERROR,
      .reads_uncommitted = options->selection.reads_uncommitted,
      .streams = options->stream,
      .stops_at_end = options->stop_at_end,
      .stores_manually = true,
      .max_poll_interval_ms = -1,
      .context = run,
      .on_assignment = follow_assignment};
  int status = report(run, pgcursus_consumer_open(run->cli->session, &chosen, &run->consumer));
  buffer_release(&topics);
  return status == EXIT_DONE && !options->group ? assign_selection(run) : status;
}

static int consume(struct cli *cli, const struct consume_options *options) {
  struct run run = {.cli = cli, .options = *options, .schemas.cli = cli, .left = options->count};
  const struct runner runner = {
      .command = options->command, .attempts = options->attempts, .pidfd = -1, .input = -1};
  delivery_begin(&run.delivery, options->format, options->group != NULL, options->acknowledges,
                 &runner);
  int status = open_consumer(&run);
  if (status == EXIT_DONE) status = run_consumer(&run);
  /* The processed records are committed also after an error. */
  delivery_stop(&run.delivery);
  int committed = run.has_joined ? commit_processed(&run) : EXIT_DONE;
  pgcursus_consumer_close(run.consumer);
  delivery_end(&run.delivery);
  schema_cache_release(&run.schemas);
  buffer_release(&run.decoded.key.json);
  buffer_release(&run.decoded.payload.json);
  return status == EXIT_DONE ? committed : status;
}

/* ---- options --------------------------------------------------------------------------------- */

static void add_topic(struct consume_options *options, const char *name) {
  for (size_t i = 0; i < options->topic_count; i++) {
    if (strcmp(options->topics[i], name) == 0) return;
  }
  options->topics = memory_resize(options->topics,
                                  array_bytes(options->topic_count + 1, sizeof *options->topics));
  options->topics[options->topic_count++] = memory_copy_text(name);
}

/* Adds the topics that the client may read and that match `pattern` now. */
static int add_matching_topics(struct cli *cli, struct consume_options *options,
                               const char *pattern) {
  if (options->group) {
    return cli_error("consume: the pattern \"%s\" cannot be used with -g: name the topics",
                     pattern);
  }
  struct pgcursus_reply reply;
  int status = cli_request(cli, "LIST", NULL, 0, &reply);
  if (status != EXIT_DONE) return status;
  struct pgcursus_bytes list = pgcursus_ok_field(reply.payload, "topics");
  char *names = memory_copy_slice(slice_of(list.data, list.length)), *rest = names;
  status = EXIT_REJECTED;
  for (const char *name; (name = strsep(&rest, ",")) != NULL;) {
    if (!*name || fnmatch(pattern, name, 0) != 0) continue;
    add_topic(options, name);
    status = EXIT_DONE;
  }
  free(names);
  if (status != EXIT_DONE) (void)cli_error("no topic matches \"%s\"", pattern);
  return status;
}

static int add_partitions(struct consume_options *options, const char *list) {
  for (const char *at = list;;) {
    size_t length = strspn(at, "0123456789"), index = 0;
    long long number = strtoll(at, NULL, 10);
    if (length == 0 || number > INT32_MAX || (at[length] && at[length] != ',')) {
      return cli_error("consume: invalid value \"%s\" for -p: expected partitions, such as 0,2",
                       list);
    }
    while (index < options->partition_count && options->partitions[index] != number) index++;
    if (index == options->partition_count) {
      options->partitions =
          memory_resize(options->partitions, array_bytes(index + 1, sizeof(int32_t)));
      options->partitions[options->partition_count++] = (int32_t)number;
    }
    if (!at[length]) return EXIT_DONE;
    at += length + 1;
  }
}

/* Fills in the parsed options. It connects, because patterns need the list of topics. */
static int parse_selection(struct cli *cli, struct consume_options *options, int count,
                           char **words) {
  int status = position_parse(options->offset, "-o", &options->start);
  if (status == EXIT_DONE && options->until)
    status = position_parse(options->until, "--until", &options->end);
  for (size_t i = 0; i < options->partition_lists.count && status == EXIT_DONE; i++) {
    status = add_partitions(options, options->partition_lists.items[i]);
  }
  if (status == EXIT_DONE) status = cli_persist(cli);
  for (int i = 0; i < count && status == EXIT_DONE; i++) {
    if (strchr(words[i], ',')) {
      status = cli_error("consume: invalid topic \"%s\": separate topics with spaces", words[i]);
    } else if (strpbrk(words[i], "*?")) {
      status = add_matching_topics(cli, options, words[i]);
    } else {
      add_topic(options, words[i]);
    }
  }
  return status;
}

static int check_options(const struct consume_options *options) {
  if (options->group && options->partition_lists.count > 0) {
    return cli_error(
        "consume: -p cannot be used with -g, because the group assigns the partitions");
  }
  if (options->last >= 0 && (options->group || options->stream)) {
    return cli_error("consume: --last cannot be used with -g or --stream");
  }
  if (options->stream && options->stop_at_end) {
    return cli_error("consume: --stream cannot be used with -e or --until");
  }
  if (options->acknowledges && (!options->group || options->command)) {
    return cli_error("consume: --ack requires -g and cannot be used with --exec");
  }
  if (strcmp(options->isolation, "read_committed") != 0 &&
      strcmp(options->isolation, "read_uncommitted") != 0) {
    return cli_error(
        "consume: invalid value \"%s\" for --isolation: expected read_committed or "
        "read_uncommitted",
        options->isolation);
  }
  if (strcmp(options->format, "json") == 0) return EXIT_DONE;
  const char *problem = format_check(options->format);
  return problem ? cli_error("consume: -f: %s", problem) : EXIT_DONE;
}

int cmd_consume(struct cli *cli, int argc, char **argv) {
  struct consume_options values = {.count = -1,
                                   .last = -1,
                                   .attempts = 3,
                                   .format = "%s\\n",
                                   .offset = "earliest",
                                   .isolation = "read_committed"};
  const struct option_spec options[] = {
      {'g', "group", "GROUP", OPTION_TEXT, &values.group, 0, 0,
       "Consume as a member of consumer group GROUP. Starts at the committed offsets (or at -o if "
       "there are none), commits processed records, and leaves the group on exit."},
      {0, "exec", "COMMAND", OPTION_TEXT, &values.command, 0, 0,
       "Run COMMAND with /bin/sh for each record, one at a time, instead of printing it. The "
       "record is passed on standard input, formatted by -f. Exit status 0 marks it as processed."},
      {0, "attempts", "N", OPTION_INTEGER, &values.attempts, 1, INT64_MAX,
       "Run COMMAND up to N times per record, with a backoff of 1, 2, 4 ... 60 s. After the last "
       "failure, exit with status 1 without committing the record. Default: 3."},
      {0, "ack", NULL, OPTION_FLAG, &values.acknowledges, 0, 0,
       "Commit a record only after it is acknowledged. Each line on standard input acknowledges "
       "the next record."},
      {'p', "partition", "N,...", OPTION_LIST, &values.partition_lists, 0, 0,
       "Read only these partitions of each topic. May be repeated. Default: all."},
      {'k', "key", "KEY", OPTION_TEXT, &values.selection.key, 0, 0,
       "Deliver only the records whose key has exactly these bytes, before any --decode. An empty "
       "KEY selects those without a key. With -g, the other records are committed too."},
      {'o', "offset", "OFFSET", OPTION_TEXT, &values.offset, 0, 0,
       "Start position: earliest (or beginning), latest (or end), an offset, -N for the last N "
       "offsets of each partition, or a time, for the records appended at or after it: " WHEN_FORMS
       ". A group reads a partition that was added later from its start. Default: earliest."},
      {0, "until", "OFFSET", OPTION_TEXT, &values.until, 0, 0,
       "Stop before this position in each partition, in the forms of -o. Implies -e. latest, and a "
       "time in the future, mean the partition's end when reading begins."},
      {0, "last", "N", OPTION_INTEGER, &values.last, 0, INT64_MAX,
       "Deliver only the last N records of each partition, among those that --key, -o and --until "
       "select. Implies -e."},
      {'n', "count", "COUNT", OPTION_INTEGER, &values.count, 0, INT64_MAX,
       "Stop after COUNT records. Those that --key skips do not count."},
      {'e', "exit-at-end", NULL, OPTION_FLAG, &values.stop_at_end, 0, 0,
       "Exit at the end of all partitions. Default: wait for new records."},
      {'f', "format", "FORMAT", OPTION_TEXT, &values.format, 0, 0,
       "Output format of a record: %t topic, %p partition, %o offset, %k key, %s payload, %h "
       "headers, %D date "
       "and time, %T timestamp in Unix ms, %S payload size (-1: a tombstone), %K key size, %% "
       "percent; \\n"
       " \\t \\r \\0 \\xHH \\\\. Or json. Default: %s\\n"
       "."},
      {'d', "decode", NULL, OPTION_FLAG, &values.decodes, 0, 0,
       "Convert Avro, Protobuf and JSON Schema keys and payloads to JSON through the schema "
       "registry. A value that cannot be decoded stays raw, and the reason is reported."},
      {0, "isolation", "I", OPTION_TEXT, &values.isolation, 0, 0,
       "read_committed (default) or read_uncommitted."},
      {0, "stream", NULL, OPTION_FLAG, &values.stream, 0, 0,
       "Have the broker push records (STREAM) instead of polling."},
  };
  struct option_usage usage = {
      .command = "consume",
      .synopsis = "TOPIC ... [options]",
      .description =
          "Prints the records of the topics and waits for new ones until interrupted. Reconnects "
          "if a broker fails. Records are ordered within each partition. Without -g, a TOPIC may "
          "be a "
          "pattern with * and ?, which selects among the topics that exist at the start.\n\n"
          "With -g, delivery is at least once. A record is committed after it has been written or, "
          "if stdout is a pipe, read from the pipe. To commit only after processing, use --exec or "
          "--ack.",
      .examples =
          "  pgcursus consume orders -e\n"
          "  pgcursus consume orders -o @10m -f '%D %k: %s\\n'\n"
          "  pgcursus consume orders --key customer-7 -e\n"
          "  pgcursus consume orders --key customer-7 --last 1\n"
          "  pgcursus consume orders -p 0,2 -o 100 --until 200\n"
          "  pgcursus consume orders 'audit.*' -o @14:00 --until @15:00 -f '%t %s\\n'\n"
          "  pgcursus consume orders -p 0 -o -10 -n 10 --decode --json\n"
          "  pgcursus consume orders -g billing --exec './bill \"$PGCURSUS_KEY\"'\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  if (options_given_value(&cli->given, &values.attempts) && !values.command) {
    return cli_error("consume: --attempts requires --exec");
  }
  if (options_given_value(&cli->given, &values.format) && cli->json) {
    return cli_error("consume: -f cannot be used with --json");
  }
  if (values.until || values.last >= 0) values.stop_at_end = true;
  values.selection.reads_uncommitted = strcmp(values.isolation, "read_uncommitted") == 0;
  if (cli->json) values.format = "json";
  status = check_options(&values);
  if (status == EXIT_DONE) status = parse_selection(cli, &values, words, argv);
  if (status == EXIT_DONE) status = consume(cli, &values);
  for (size_t i = 0; i < values.topic_count; i++) free(values.topics[i]);
  free(values.topics);
  free(values.partitions);
  return status;
}
