/* `topic erase`: erases chosen records of a topic, with their copies. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/base64.h"
#include "base/clock.h"
#include "when.h"

/* Any number with this many digits fits into an int64_t. */
#define MAX_DIGITS 18

struct erasure {
  const char *topic, *key, *key_base64, *offsets, *since, *until;
  int64_t partition; /* -1: all */
  bool is_dry;
};

/* Advances past an offset and returns it, or returns -1. */
static int64_t read_offset(const char **at) {
  const char *digits = *at;
  size_t length = strspn(digits, "0123456789");
  *at += length;
  return length > 0 && length <= MAX_DIGITS ? strtoll(digits, NULL, 10) : -1;
}

static bool is_offset_list(const char *at) {
  for (;; at++) {
    int64_t first = read_offset(&at), last = first;
    if (*at == '-') {
      at++;
      last = read_offset(&at);
    }
    if (first < 0 || last < first) return false;
    if (*at != ',') return *at == '\0';
  }
}

static int check_selection(const struct erasure *options) {
  const char *key = options->key ? options->key : options->key_base64;
  if (!key && !options->offsets && !options->since && !options->until) {
    return cli_error("topic erase: --key, --offsets, --since or --until is required");
  }
  if (options->key && options->key_base64) {
    return cli_error("topic erase: --key and --key-base64 cannot be combined");
  }
  if (key && !*key) { /* usually an unset shell variable */
    return cli_error("topic erase: the key must not be empty. Select such records by --offsets");
  }
  if (options->offsets && !is_offset_list(options->offsets)) {
    return cli_error(
        "invalid value \"%s\" for --offsets: expected offsets and ascending ranges, such as "
        "3,5,10-20",
        options->offsets);
  }
  return EXIT_DONE;
}

/* Adds the option `name`, if it is given. Returns the exit status. */
static int add_time(struct json_object *parameters, const char *name, const char *text,
                    int64_t now_ms) {
  int64_t time_ms;
  if (!text) return EXIT_DONE;
  if (!when_parse(text + (*text == '@'), now_ms, &time_ms)) {
    return cli_error("invalid value \"%s\" for --%s: expected a time such as %s", text, name,
                     WHEN_FORMS);
  }
  json_object_object_add(parameters, name, json_object_new_int64(time_ms > 0 ? time_ms : 0));
  return EXIT_DONE;
}

/* The key is always sent in Base64, because an argument need not be UTF-8. */
static struct json_object *encode(const struct erasure *options) {
  struct buffer key = {0};
  if (options->key) {
    base64_append(&key, slice_text(options->key));
    buffer_append_u8(&key, '\0');
  }
  struct json_object *parameters =
      API_FIELDS({"topic", options->topic}, {"offsets", options->offsets},
                 {"key_base64", options->key ? (const char *)key.data : options->key_base64});
  buffer_release(&key);
  if (options->partition >= 0) {
    json_object_object_add(parameters, "partition", json_object_new_int64(options->partition));
  }
  json_object_object_add(parameters, "preview", json_object_new_boolean(options->is_dry));
  return parameters;
}

/* Releases `counts`. */
static int print_counts(const struct cli *cli, const struct erasure *options,
                        struct json_object *counts) {
  int64_t records = api_integer(counts, "records"), delayed = api_integer(counts, "delayed"),
          letters = api_integer(counts, "dead_letters");
  if (records + delayed + letters == 0) {
    return api_print_outcome(cli, counts, "No record of topic %s matches.", options->topic);
  }
  return api_print_outcome(cli, counts,
                           "%s %" PRId64 " record%s, %" PRId64 " delayed record%s and %" PRId64
                           " dead letter%s of topic %s.",
                           options->is_dry ? "Would erase" : "Erased", records,
                           records == 1 ? "" : "s", delayed, delayed == 1 ? "" : "s", letters,
                           letters == 1 ? "" : "s", options->topic);
}

static int erase(struct cli *cli, const struct erasure *options) {
  struct json_object *parameters = encode(options), *counts;
  int64_t now_ms = clock_wall_us() / 1000;
  int status = add_time(parameters, "since", options->since, now_ms);
  if (status == EXIT_DONE) status = add_time(parameters, "until", options->until, now_ms);
  if (status != EXIT_DONE) {
    json_object_put(parameters);
    return status;
  }
  status = api_request(cli, "POST /topics/{topic}/erase", parameters, &counts);
  if (status != EXIT_DONE) return status;
  status = print_counts(cli, options, counts);
  if (options->is_dry) cli_notice(cli, "nothing was erased");
  return status;
}

int cmd_topic_erase(struct cli *cli, int argc, char **argv) {
  struct erasure options = {.partition = -1};
  const struct option_spec specs[] = {
      {0, "key", "KEY", OPTION_TEXT, &options.key, 0, 0,
       "Only the records with this key. In an event-sourcing topic it is the aggregate, and must "
       "be the only condition."},
      {0, "key-base64", "TEXT", OPTION_TEXT, &options.key_base64, 0, 0,
       "Like --key, for a binary key in Base64."},
      {'p', "partition", "N", OPTION_INTEGER, &options.partition, 0, INT32_MAX,
       "Only the records of partition N. Default: all."},
      {0, "offsets", "LIST", OPTION_TEXT, &options.offsets, 0, 0,
       "Only these offsets, such as 3,5,10-20. Needs -p if the topic has several partitions."},
      {0, "since", "TIME", OPTION_TEXT, &options.since, 0, 0,
       "Only the records appended at or after TIME: " WHEN_FORMS "."},
      {0, "until", "TIME", OPTION_TEXT, &options.until, 0, 0,
       "Only the records appended before TIME."},
      {'n', "dry-run", NULL, OPTION_FLAG, &options.is_dry, 0, 0,
       "Show the counts without erasing anything."},
  };
  struct option_usage usage = {
      .command = "topic erase",
      .synopsis = "TOPIC [options]",
      .description =
          "Permanently deletes the records of TOPIC that meet all given conditions, with their "
          "jobs, history, dead letters, delayed records and snapshots, and prints the counts. The "
          "other records keep their offsets. It needs a key, --offsets, --since or --until. If a "
          "match cannot be erased, as in tiered storage or an open transaction, it erases nothing.",
      .examples =
          "  pgcursus topic erase orders --key customer-7 --dry-run\n"
          "  pgcursus topic erase orders -p 0 --offsets 3,5,10-20\n"
          "  pgcursus topic erase orders --since @14:00 --until @14:30\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  options.topic = argv[0];
  status = check_selection(&options);
  return status == EXIT_DONE ? erase(cli, &options) : status;
}
