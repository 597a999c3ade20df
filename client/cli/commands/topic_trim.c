/* `topic trim`: deletes the oldest records of a topic. */
#include <inttypes.h>
#include <stdlib.h>

#include "api_client.h"
#include "effects.h"
#include "position.h"
#include "when.h"

struct trim {
  const char *topic, *before;
  int64_t partition; /* -1: all */
  bool is_dry, is_forced;
};

static struct json_object *encode(const struct trim *options, const struct cli_offsets *offsets,
                                  uint64_t before) {
  struct json_object *parameters = API_FIELDS({"topic", options->topic});
  json_object_object_add(parameters, "partition", json_object_new_int(offsets->partition));
  json_object_object_add(parameters, "before", json_object_new_uint64(before));
  return parameters;
}

/* A relative position stops at the start of the log. Queues can have jobs from before it, which
 * such a position must not remove. */
static uint64_t trim_offset(struct position position, const struct cli_offsets *offsets) {
  uint64_t offset = position_offset(position, offsets);
  bool is_exact = position.kind == POSITION_OFFSET || position.kind == POSITION_LATEST;
  return is_exact || offset > offsets->earliest ? offset : 0;
}

/* Reports the effects in all partitions before any is trimmed. */
static int check_effects(struct cli *cli, const struct trim *options, struct position position,
                         const struct cli_offsets *offsets, size_t count) {
  bool needs_force = false;
  for (size_t i = 0; i < count; i++) {
    struct json_object *response;
    int status =
        api_request(cli, "GET /topics/{topic}/effects/trim",
                    encode(options, &offsets[i], trim_offset(position, &offsets[i])), &response);
    if (status != EXIT_DONE) return status;
    needs_force |= effects_report(cli, response);
    json_object_put(response);
  }
  if (!needs_force || options->is_forced || options->is_dry) return EXIT_DONE;
  (void)cli_error(
      "nothing was deleted, because that would break aggregates. To trim anyway, use --force");
  return EXIT_REJECTED;
}

/* Adds the partition's row to `table`, unless the request fails. */
static int trim_partition(struct cli *cli, const struct trim *options,
                          const struct cli_offsets *offsets, uint64_t before, struct table *table) {
  uint64_t earliest = before > offsets->earliest ? before : offsets->earliest;
  if (!options->is_dry) {
    struct json_object *parameters = encode(options, offsets, before), *response;
    /* check_effects() has passed */
    json_object_object_add(parameters, "force", json_object_new_boolean(true));
    int status = api_request(cli, "POST /topics/{topic}/trim", parameters, &response);
    if (status != EXIT_DONE) return status;
    earliest = (uint64_t)api_integer(response, "earliest_offset");
    json_object_put(response);
  }
  table_add_number(table, offsets->partition);
  table_add_number(table, (int64_t)earliest);
  table_add_number(table, (int64_t)offsets->latest);
  table_add_number(table, (int64_t)earliest - (int64_t)offsets->earliest);
  if (earliest >= before) return EXIT_DONE;
  (void)cli_error("partition %" PRId32 " was trimmed only to offset %" PRIu64 " instead of %" PRIu64
                  ", because a transaction is open or the disk is full",
                  offsets->partition, earliest, before);
  return EXIT_REJECTED;
}

static int trim(struct cli *cli, const struct trim *options, struct position position) {
  static const struct table_column columns[] = {{"PARTITION", TABLE_NUMBER},
                                                {"EARLIEST", TABLE_NUMBER},
                                                {"END", TABLE_NUMBER},
                                                {"DELETED", TABLE_NUMBER}};
  size_t count;
  int status;
  struct cli_offsets *offsets =
      position_list(cli, position, options->topic, (int32_t)options->partition, &count, &status);
  if (!offsets) return status;
  /* An offset that one partition rejects must not trim the others. */
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    if (trim_offset(position, &offsets[i]) <= offsets[i].latest) continue;
    (void)cli_error("offset %s is beyond the end of partition %" PRId32 ", which is %" PRIu64
                    "; nothing was deleted",
                    options->before, offsets[i].partition, offsets[i].latest);
    status = EXIT_REJECTED;
  }
  if (status == EXIT_DONE) status = check_effects(cli, options, position, offsets, count);
  struct table table = TABLE(columns);
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    uint64_t before = trim_offset(position, &offsets[i]);
    status = trim_partition(cli, options, &offsets[i], before, &table);
  }
  free(offsets);
  if (table.cell_count == 0) return status;
  int printed = table_print(&table, cli); /* after an error, the partitions that were trimmed */
  if (options->is_dry) cli_notice(cli, "nothing was deleted");
  return status == EXIT_DONE ? printed : status;
}

int cmd_topic_trim(struct cli *cli, int argc, char **argv) {
  struct trim options = {.partition = -1};
  const struct option_spec specs[] = {
      {0, "before", "WHERE", OPTION_TEXT, &options.before, 0, 0,
       "The first record to keep: an offset, latest (or end) to keep none, -N to keep the last N "
       "offsets, or an append time: " WHEN_FORMS ". Required."},
      {'p', "partition", "N", OPTION_INTEGER, &options.partition, 0, INT32_MAX,
       "Trim only partition N. Default: all."},
      {'n', "dry-run", NULL, OPTION_FLAG, &options.is_dry, 0, 0,
       "Show the result without deleting anything."},
      {0, "force", NULL, OPTION_FLAG, &options.is_forced, 0, 0,
       "Also delete events that aggregates need in order to be loaded."},
  };
  struct option_usage usage = {
      .command = "topic trim",
      .synopsis = "TOPIC --before WHERE [options]",
      .description =
          "Permanently deletes the oldest records of TOPIC, even if consumers or work queues have "
          "not processed them. The other records keep their offsets. Names the jobs and aggregates "
          "that this affects, and prints each partition's new "
          "first offset and the number of deleted offsets. A topic whose cleanup.policy is only "
          "compact cannot be trimmed. To delete only some records, use topic erase.",
      .examples =
          "  pgcursus topic trim orders -p 0 --before 4711\n"
          "  pgcursus topic trim orders --before @7d --dry-run\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  struct position position;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  if (!options.before) return cli_error("topic trim: --before is required");
  options.topic = argv[0];
  status = position_parse(options.before, "--before", &position);
  return status == EXIT_DONE ? trim(cli, &options, position) : status;
}
