/* The `group` commands that only read. */
#include <inttypes.h>
#include <string.h>

#include "api_client.h"
#include "cli.h"
#include "groups.h"
#include "table.h"

/* `rows` are groups or partitions. */
static void note_uncertain_lag(const struct cli *cli, struct json_object *rows, const char *name) {
  const char *last = "";
  for (size_t i = 0; i < api_length(rows); i++) {
    struct json_object *row = json_object_array_get_idx(rows, i);
    if (!api_flag(row, "is_lag_uncertain") || strcmp(api_string(row, name), last) == 0) continue;
    last = api_string(row, name);
    cli_notice(cli,
               "%s \"%s\" has partitions without a committed offset, whose lag is an upper bound",
               name, last);
  }
}

/* ---- group list ------------------------------------------------------------------------------ */

static int print_groups(const struct cli *cli, struct json_object *groups, bool is_long) {
  static const struct api_column columns[] = {
      {"GROUP", "group", TABLE_TEXT},
      {"TYPE", "type", TABLE_TEXT},
      {"STATE", "state", TABLE_TEXT},
      {"MEMBERS", "members", TABLE_NUMBER},
      {"PARTITIONS", "partitions", TABLE_NUMBER},
      {"LAG", "lag", TABLE_NUMBER},
      {"TOPICS", "topics", TABLE_LIST},
  };
  if (is_long || cli->json) {
    int status = api_print_list(cli, groups, API_COLUMNS(columns));
    if (!cli->json) note_uncertain_lag(cli, groups, "group");
    return status;
  }
  for (size_t i = 0; i < api_length(groups); i++) {
    table_print_line("%s", api_string(json_object_array_get_idx(groups, i), "group"));
  }
  return cli_finish_output();
}

int cmd_group_list(struct cli *cli, int argc, char **argv) {
  bool is_long = false;
  const char *type = NULL;
  const struct option_spec options[] = {
      {'l', "long", NULL, OPTION_FLAG, &is_long, 0, 0,
       "Show the type, state, members, lag and topics of each group."},
      {0, "type", "TYPE", OPTION_TEXT, &type, 0, 0,
       "List only groups of this type: classic, consumer, streams, share, crs2 or sql."},
  };
  struct option_usage usage = {
      .command = "group list",
      .synopsis = "[options]",
      .description = "Prints the names of the consumer groups, one per line.",
      .examples =
          "  pgcursus group list -l\n  pgcursus group list --json | jq 'select(.lag > 1000)'\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct json_object *groups;
  status = groups_list(cli, "groups", type, &groups);
  if (status != EXIT_DONE) return status;
  status = print_groups(cli, groups, is_long);
  json_object_put(groups);
  return status;
}

/* ---- group describe -------------------------------------------------------------------------- */

/* Adds an age in its two largest units, such as 45s, 3m05s, 2h10m or 4d03h. */
static void add_age(struct table *table, struct json_object *age) {
  int64_t seconds = json_object_get_int64(age), minutes = seconds / 60, hours = minutes / 60;
  if (!age)
    table_add(table, NULL);
  else if (minutes == 0)
    table_add_format(table, "%" PRId64 "s", seconds);
  else if (hours == 0)
    table_add_format(table, "%" PRId64 "m%02" PRId64 "s", minutes, seconds % 60);
  else if (hours < 24)
    table_add_format(table, "%" PRId64 "h%02" PRId64 "m", hours, minutes % 60);
  else
    table_add_format(table, "%" PRId64 "d%02" PRId64 "h", hours / 24, hours % 24);
}

static int print_offsets(const struct cli *cli, struct json_object *group, const char *only_topic,
                         bool shows_age) {
  static const struct table_column columns[] = {
      {"TOPIC", TABLE_TEXT},         {"PARTITION", TABLE_NUMBER}, {"COMMITTED", TABLE_NUMBER},
      {"END", TABLE_NUMBER},         {"LAG", TABLE_NUMBER},       {"MEMBER", TABLE_TEXT},
      {"OLDEST UNREAD", TABLE_TEXT},
  };
  static const char *const members[] = {"topic",      "partition", "committed",
                                        "end_offset", "lag",       "member"};
  struct table table = TABLE(columns);
  if (!shows_age) table.column_count--;
  struct json_object *partitions = api_member(group, "partition_details");
  for (size_t i = 0; i < api_length(partitions); i++) {
    struct json_object *row = json_object_array_get_idx(partitions, i);
    if (only_topic && strcmp(api_string(row, "topic"), only_topic) != 0) continue;
    for (size_t k = 0; k < sizeof members / sizeof *members; k++)
      table_add(&table, api_string(row, members[k]));
    if (shows_age) add_age(&table, api_member(row, "oldest_unread_seconds"));
  }
  if (only_topic && table.cell_count == 0) {
    (void)cli_error(
        "group \"%s\" does not consume topic \"%s\". List its topics with: pgcursus group describe",
        api_string(group, "group"), only_topic);
    return EXIT_REJECTED;
  }
  int status = table_print(&table, cli);
  if (!cli->json) note_uncertain_lag(cli, partitions, "topic");
  return status;
}

static int print_group(const struct cli *cli, struct json_object *group) {
  static const struct api_column properties[] = {
      {"GROUP", "group", TABLE_TEXT},
      {"TYPE", "type", TABLE_TEXT},
      {"STATE", "state", TABLE_TEXT},
      {"PROTOCOL TYPE", "protocol_type", TABLE_TEXT},
      {"ASSIGNOR", "assignor", TABLE_TEXT},
      {"PATTERN", "pattern", TABLE_TEXT},
      {"TOPICS", "topics", TABLE_LIST},
      {"LAG", "lag", TABLE_NUMBER},
      {"GENERATION", "generation", TABLE_NUMBER},
      {"LAST REBALANCE", "last_rebalance", TABLE_TEXT},
  };
  struct json_object *partitions = api_member(group, "partition_details");
  int64_t lag = 0;
  for (size_t i = 0; i < api_length(partitions); i++)
    lag += api_integer(json_object_array_get_idx(partitions, i), "lag");
  json_object_object_add(group, "lag", json_object_new_int64(lag));
  if (strcmp(api_string(group, "selector"), "pattern") == 0) {
    json_object_object_add(group, "pattern", json_object_get(api_member(group, "selector_text")));
  }
  int status = api_print_object(cli, group, API_COLUMNS(properties));
  if (status == EXIT_DONE && api_length(partitions) > 0) {
    putchar('\n');
    status = print_offsets(cli, group, NULL, true);
  }
  return status == EXIT_DONE ? group_print_members(cli, group) : status;
}

int cmd_group_describe(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "group describe",
      .synopsis = "GROUP",
      .description =
          "Shows the type, state and total lag of a consumer group, the offsets and lag of each "
          "partition with the age of its oldest unread record, and the members with their hosts "
          "and assignments.",
      .examples = "  pgcursus group describe billing\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *group;
  status = api_request(cli, "GET /groups/{group}", API_FIELDS({"group", argv[0]}), &group);
  if (status != EXIT_DONE) return status;
  status = cli->json ? api_print_json(group) : print_group(cli, group);
  json_object_put(group);
  return status;
}

/* ---- group offsets --------------------------------------------------------------------------- */

int cmd_group_offsets(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "group offsets",
      .synopsis = "GROUP [TOPIC]",
      .description =
          "Prints the committed offset, end offset, lag and assigned member of each partition that "
          "GROUP consumes, optionally only for TOPIC. `-` means no committed offset or no member. "
          "Lag counts only retained records.",
      .examples = "  pgcursus group offsets billing orders\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  struct json_object *group;
  status = api_request(cli, "GET /groups/{group}", API_FIELDS({"group", argv[0]}), &group);
  if (status != EXIT_DONE) return status;
  status = print_offsets(cli, group, words > 1 ? argv[1] : NULL, false);
  json_object_put(group);
  return status;
}
