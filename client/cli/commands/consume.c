/* `consume`: reads each partition over its own connection and delivers the records.
 *
 * reader.c tracks fetch positions, delivery.c tracks which records are processed, and
 * consume_group.c tracks the assignment. This file drives them from one poll loop and commits
 * offsets. */
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "consume_group.h"
#include "delivery.h"
#include "format.h"
#include "groups.h"
#include "position.h"
#include "reader.h"
#include "schema_cache.h"
#include "when.h"

struct consume_options {
  const char *format, *isolation, *offset, *until, *group, *command;
  struct option_list partition_lists;
  int64_t count, attempts;
  bool stop_at_end, stream, acknowledges, decodes;

  /* Parsed from the above and from the arguments. The lists have no duplicates. */
  struct position start, end;
  char **topics;
  int32_t *partitions; /* none: all */
  size_t topic_count, partition_count;
};

struct consumer {
  struct cli *cli;
  struct consume_options options;
  struct read_options read;
  struct reader *readers;
  size_t count;
  struct pollfd *entries; /* for poll(): one per reader, then DELIVERY_POLL_ENTRIES */
  struct delivery delivery;
  struct schema_cache schemas;
  struct decoded_record decoded; /* the current record, with --decode */
  int64_t left;                  /* records remaining; -1: unlimited */
  struct group_member *member;   /* NULL without -g */
  bool has_changed;              /* the assignment has changed */
};

/* ---- start offsets --------------------------------------------------------------------------- */

static void take_readers(struct consumer *consumer, struct reader *readers, size_t count) {
  free(consumer->readers);
  free(consumer->entries);
  consumer->readers = readers;
  consumer->count = count;
  consumer->entries =
      memory_allocate_zeroed(count + DELIVERY_POLL_ENTRIES, sizeof *consumer->entries);
}

static int begin_reader(struct consumer *consumer, const char *topic, int32_t partition,
                        uint64_t offset, struct reader *reader) {
  reader_begin(reader, consumer->cli, &consumer->read, topic, partition, offset);
  if (!consumer->options.until) return EXIT_DONE;
  return position_find(consumer->cli, consumer->options.end, topic, partition, &reader->until);
}

/* Adds a reader for one partition of a topic, or for each (-1). */
static int add_readers(struct consumer *consumer, const char *topic, int32_t partition) {
  struct position start = consumer->options.start;
  size_t count;
  int status;
  struct cli_offsets *offsets =
      position_list(consumer->cli, start, topic, partition, &count, &status);
  if (!offsets) return status;
  struct reader *readers =
      memory_resize(consumer->readers, (consumer->count + count) * sizeof *readers);
  consumer->readers = NULL;
  size_t used = consumer->count;
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    status = begin_reader(consumer, topic, offsets[i].partition,
                          position_offset(start, &offsets[i]), &readers[used++]);
  }
  free(offsets);
  take_readers(consumer, readers, used);
  return status;
}

static int begin_without_group(struct consumer *consumer) {
  const struct consume_options *options = &consumer->options;
  int status = EXIT_DONE;
  for (size_t i = 0; i < options->topic_count && status == EXIT_DONE; i++) {
    if (options->partition_count == 0) status = add_readers(consumer, options->topics[i], -1);
    for (size_t k = 0; k < options->partition_count && status == EXIT_DONE; k++) {
      status = add_readers(consumer, options->topics[i], options->partitions[k]);
    }
  }
  if (status != EXIT_DONE || consumer->count == 0) return status;
  consumer->readers[0].link.client = cli_take_client(consumer->cli, &status);
  return status;
}

/* ---- group membership ------------------------------------------------------------------------ */

/* Topics are compared by address, because all point into the options. */
static struct reader *find_reader(struct consumer *consumer, const char *topic, int32_t partition) {
  for (size_t i = 0; i < consumer->count; i++) {
    struct reader *reader = &consumer->readers[i];
    if (reader->topic == topic && reader->partition == partition) return reader;
  }
  return NULL;
}

/* Creates the reader of an assigned partition. If the partition was already assigned, the reader
 * keeps its position to avoid duplicates, unless another member has committed a later offset.
 * Otherwise it starts at the committed offset, or at -o if there is none. */
static int begin_partition(struct consumer *consumer, const char *topic, int32_t partition,
                           struct reader *reader) {
  const struct consume_options *options = &consumer->options;
  int64_t committed;
  int status = group_committed(consumer->cli, options->group, topic, partition, &committed);
  if (status != EXIT_DONE) return status;
  struct reader *old = find_reader(consumer, topic, partition);
  if (old && committed <= (int64_t)old->offset) {
    *reader = *old;
    old->link.client = NULL;
    if (committed > (int64_t)old->done) reader->done = reader->committed = (uint64_t)committed;
    return EXIT_DONE;
  }
  uint64_t offset = (uint64_t)committed;
  if (committed < 0)
    status = position_find(consumer->cli, options->start, topic, partition, &offset);
  if (status == EXIT_DONE) status = begin_reader(consumer, topic, partition, offset, reader);
  reader->skips_removed = true;
  /* The next owner of the partition would resolve -o to a later offset, and skip records. */
  bool is_fixed =
      options->start.kind == POSITION_EARLIEST || options->start.kind == POSITION_OFFSET;
  if (committed < 0 && !is_fixed) reader->committed = UINT64_MAX; /* commits `done` */
  return status;
}

static void end_readers(struct consumer *consumer) {
  for (size_t i = 0; i < consumer->count; i++) reader_end(&consumer->readers[i]);
  consumer->count = 0;
}

static int follow_assignment(struct consumer *consumer) {
  struct group_member *member = consumer->member;
  int status = EXIT_DONE;
  if (member->is_new) {
    end_readers(consumer);
    delivery_forget(&consumer->delivery);
  }
  member->is_new = consumer->has_changed = false;
  size_t count = member->partition_count;
  struct reader *readers = memory_allocate_zeroed(count + 1, sizeof *readers);
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    status = begin_partition(consumer, member->partitions[i].topic, member->partitions[i].partition,
                             &readers[i]);
  }
  end_readers(consumer);
  take_readers(consumer, readers, count);
  return status;
}

static bool is_assigned(const struct group_member *member, const struct reader *reader) {
  for (size_t i = 0; i < member->partition_count; i++) {
    const struct assigned_partition *each = &member->partitions[i];
    if (each->topic == reader->topic && each->partition == reader->partition) return true;
  }
  return false;
}

static int commit_topic(struct consumer *consumer, const char *topic) {
  struct buffer offsets = {0};
  for (size_t i = 0; i < consumer->count; i++) {
    const struct reader *reader = &consumer->readers[i];
    if (reader->topic != topic || reader->done == reader->committed) continue;
    if (!is_assigned(consumer->member, reader)) continue;
    buffer_append_format(&offsets, "%sP%" PRId32 ":%" PRIu64, offsets.length ? "," : "",
                         reader->partition, reader->done);
  }
  if (offsets.length == 0) return EXIT_DONE;
  buffer_append_u8(&offsets, '\0');
  bool is_committed;
  int status = group_member_commit(consumer->member, topic, (const char *)offsets.data,
                                   &is_committed, &consumer->has_changed);
  for (size_t i = 0; is_committed && i < consumer->count; i++) {
    struct reader *reader = &consumer->readers[i];
    if (reader->topic == topic) reader->committed = reader->done;
  }
  buffer_release(&offsets);
  return status;
}

/* Advances each reader's processed offset, and commits it. A consumer that has had to rejoin as a
 * new member commits nothing more. */
static int commit_processed(struct consumer *consumer) {
  struct delivery_entry entry;
  while (delivery_take_done(&consumer->delivery, &entry)) {
    struct reader *reader = find_reader(consumer, entry.topic, entry.partition);
    if (reader && entry.next_offset > reader->done) reader->done = entry.next_offset;
  }
  const struct group_member *member = consumer->member;
  int status = EXIT_DONE;
  for (size_t i = 0; member && !member->is_new && i < member->topic_count; i++) {
    if (status == EXIT_DONE) status = commit_topic(consumer, member->topics[i]);
  }
  return status;
}

static int keep_membership(struct consumer *consumer) {
  int status = commit_processed(consumer);
  if (consumer->member == NULL || status != EXIT_DONE) return status;
  if (!consumer->has_changed)
    status = group_member_heartbeat(consumer->member, &consumer->has_changed);
  return status == EXIT_DONE && consumer->has_changed ? follow_assignment(consumer) : status;
}

/* ---- the loop -------------------------------------------------------------------------------- */

/* JSON output includes the reason why a value was not decoded; other formats need a notice. */
static int decode_record(struct consumer *consumer, const struct reader *reader,
                         const struct pgcursus_record *record) {
  const struct decoded_record *decoded = &consumer->decoded;
  int status = schema_cache_decode(&consumer->schemas, record, &consumer->decoded);
  const struct decoded_value *values[] = {&decoded->key, &decoded->payload};
  for (int i = 0; i < 2 && status == EXIT_DONE && strcmp(consumer->options.format, "json") != 0;
       i++) {
    if (values[i]->json.length || *values[i]->problem == '\0') continue;
    cli_notice(consumer->cli,
               "topic %s, partition %" PRId32 ", offset %" PRIu64 ": the %s is not decoded: %s",
               reader->topic, reader->partition, record->offset, i ? "payload" : "key",
               values[i]->problem);
  }
  return status;
}

static int deliver_records(struct consumer *consumer, struct reader *reader) {
  int status = EXIT_DONE;
  const struct pgcursus_record *record;
  while (status == EXIT_DONE && consumer->left != 0 && delivery_has_room(&consumer->delivery) &&
         (record = reader_take(reader)) != NULL) {
    if (consumer->options.decodes) status = decode_record(consumer, reader, record);
    if (status != EXIT_DONE) break;
    status = delivery_add(&consumer->delivery, reader->topic, reader->partition, record,
                          &consumer->decoded);
    if (consumer->left > 0) consumer->left--;
  }
  return status;
}

static int work(struct consumer *consumer, int64_t now) {
  int status = EXIT_DONE;
  bool is_last = consumer->left >= 0 && consumer->left < 8192;
  consumer->read.max_records = is_last ? (unsigned)consumer->left : 0;
  for (size_t i = 0; i < consumer->count && consumer->left != 0 && status == EXIT_DONE; i++) {
    status = reader_work(&consumer->readers[i], now);
    if (status == EXIT_DONE) status = deliver_records(consumer, &consumer->readers[i]);
  }
  if (status == EXIT_DONE) status = delivery_work(&consumer->delivery, now);
  return status == EXIT_DONE ? keep_membership(consumer) : status;
}

/* True once all requested records have been read and processed. */
static bool is_finished(const struct consumer *consumer) {
  if (consumer->delivery.is_closed) return true;
  if (!delivery_is_idle(&consumer->delivery)) return false;
  if (consumer->left == 0) return true;
  for (size_t i = 0; i < consumer->count; i++) {
    if (!consumer->readers[i].is_at_end) return false;
  }
  /* A member without an assignment keeps waiting, unless -e is given. */
  return consumer->options.stop_at_end;
}

static int wait_for_more(struct consumer *consumer, int64_t now) {
  int64_t due = delivery_due(&consumer->delivery, now);
  if (due > now + 1000000) due = now + 1000000; /* wake up for heartbeats */
  for (size_t i = 0; i < consumer->count; i++) {
    const struct reader *reader = &consumer->readers[i];
    /* Backpressure: leave data in the socket until the current batch is delivered. */
    bool has_records = reader->taken < reader->batch.record_count;
    bool listens = reader->link.client && !has_records && !reader->is_at_end && consumer->left != 0;
    if (has_records && consumer->left != 0 && delivery_has_room(&consumer->delivery)) due = now;
    consumer->entries[i] = (struct pollfd){.fd = -1};
    if (listens) {
      consumer->entries[i] = (struct pollfd){.fd = pgcursus_fd(reader->link.client),
                                             .events = pgcursus_poll_events(reader->link.client)};
    }
    if (consumer->left != 0 && reader_due(reader) < due) due = reader_due(reader);
  }
  delivery_watch(&consumer->delivery, consumer->entries + consumer->count);
  int wait_ms = due <= now ? 0 : (int)((due - now + 999) / 1000);
  int ready = poll(consumer->entries, consumer->count + DELIVERY_POLL_ENTRIES, wait_ms);
  return ready < 0 && errno != EINTR ? cli_error("poll: %s", strerror(errno)) : EXIT_DONE;
}

static int run_consumer(struct consumer *consumer) {
  int status = EXIT_DONE;
  while (status == EXIT_DONE && !cli_is_stopping()) {
    int64_t now = clock_monotonic_us();
    status = work(consumer, now);
    if (status == EXIT_DONE && is_finished(consumer)) break;
    if (status == EXIT_DONE) status = wait_for_more(consumer, now);
  }
  return status;
}

/* Commits the processed records before exiting, even after an error. The commit is retried after a
 * rebalance, unless the consumer had to rejoin as a new member. */
static int finish(struct consumer *consumer, int status) {
  delivery_stop(&consumer->delivery);
  int committed = EXIT_DONE;
  for (int i = 0; i < 3 && committed == EXIT_DONE && (i == 0 || consumer->has_changed); i++) {
    if (consumer->member && consumer->member->is_new) break;
    consumer->has_changed = false;
    committed = commit_processed(consumer);
  }
  return status == EXIT_DONE ? committed : status;
}

static int consume_as_member(struct consumer *consumer) {
  struct group_member member;
  int status = group_member_join(&member, consumer->cli, consumer->options.group,
                                 consumer->options.topics, consumer->options.topic_count);
  consumer->member = &member;
  if (status == EXIT_DONE) status = follow_assignment(consumer);
  if (status == EXIT_DONE) status = run_consumer(consumer);
  if (member.has_joined) status = finish(consumer, status);
  group_member_end(&member);
  consumer->member = NULL;
  return status;
}

static int consume_without_group(struct consumer *consumer) {
  int status = begin_without_group(consumer);
  if (status == EXIT_DONE) status = run_consumer(consumer);
  return finish(consumer, status);
}

static int consume(struct cli *cli, const struct consume_options *options) {
  struct consumer consumer = {.cli = cli,
                              .options = *options,
                              .read = {.isolation = options->isolation,
                                       .stream = options->stream,
                                       .stop_at_end = options->stop_at_end},
                              .schemas.cli = cli,
                              .left = options->count};
  const struct runner runner = {
      .command = options->command, .attempts = options->attempts, .pidfd = -1, .input = -1};
  delivery_begin(&consumer.delivery, options->format, options->group != NULL, options->acknowledges,
                 &runner);
  int status = options->group ? consume_as_member(&consumer) : consume_without_group(&consumer);
  end_readers(&consumer);
  free(consumer.readers);
  free(consumer.entries);
  delivery_end(&consumer.delivery);
  schema_cache_release(&consumer.schemas);
  buffer_release(&consumer.decoded.key.json);
  buffer_release(&consumer.decoded.payload.json);
  return status;
}

/* ---- options --------------------------------------------------------------------------------- */

static void add_topic(struct consume_options *options, const char *name) {
  for (size_t i = 0; i < options->topic_count; i++) {
    if (strcmp(options->topics[i], name) == 0) return;
  }
  options->topics =
      memory_resize(options->topics, (options->topic_count + 1) * sizeof *options->topics);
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
      options->partitions = memory_resize(options->partitions, (index + 1) * sizeof(int32_t));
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
  if (options->stream && options->stop_at_end) {
    return cli_error("consume: --stream cannot be used with -e or --until");
  }
  if (options->acknowledges && (!options->group || options->command)) {
    return cli_error("consume: --ack requires -g and cannot be used with --exec");
  }
  if (strcmp(options->format, "json") == 0) return EXIT_DONE;
  const char *problem = format_check(options->format);
  return problem ? cli_error("consume: -f: %s", problem) : EXIT_DONE;
}

int cmd_consume(struct cli *cli, int argc, char **argv) {
  struct consume_options values = {
      .count = -1, .attempts = 3, .format = "%s\\n", .offset = "earliest"};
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
      {'o', "offset", "OFFSET", OPTION_TEXT, &values.offset, 0, 0,
       "Start position: earliest (or beginning), latest (or end), an offset, -N for the last N "
       "records of each partition, or a time, for the records appended at or after it: " WHEN_FORMS
       ". Default: earliest."},
      {0, "until", "OFFSET", OPTION_TEXT, &values.until, 0, 0,
       "Stop before this position in each partition, in the forms of -o. Implies -e. latest, and a "
       "time in the future, mean the partition's end when reading begins."},
      {'n', "count", "COUNT", OPTION_INTEGER, &values.count, 0, INT64_MAX,
       "Stop after COUNT records."},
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
  if (values.until) values.stop_at_end = true;
  if (cli->json) values.format = "json";
  status = check_options(&values);
  if (status == EXIT_DONE) status = parse_selection(cli, &values, words, argv);
  if (status == EXIT_DONE) status = consume(cli, &values);
  for (size_t i = 0; i < values.topic_count; i++) free(values.topics[i]);
  free(values.topics);
  free(values.partitions);
  return status;
}
