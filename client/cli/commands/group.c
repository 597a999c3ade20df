/* `group` commands that query a broker. */
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "cli.h"
#include "groups.h"
#include "table.h"

/* ---- group list ------------------------------------------------------------------------------ */

static int add_group(struct cli *cli, struct table *table, const char *name) {
  struct group group;
  int status = group_load(cli, name, &group);
  if (status == EXIT_DONE) status = group_load_partitions(cli, &group, NULL);
  if (status == EXIT_DONE) {
    char *topics = group_topics(&group);
    table_add(table, name);
    table_add(table, group_state(&group));
    table_add(table, group_text(group.status, "member_count"));
    table_add(table, group_text(group.status, "partition_count"));
    table_add_number(table, (int64_t)group.lag);
    table_add(table, topics);
    free(topics);
  }
  group_release(&group);
  return status;
}

static int print_groups(struct cli *cli, char **names, size_t count, bool is_long) {
  static const struct table_column columns[] = {
      {"GROUP", TABLE_TEXT},        {"STATE", TABLE_TEXT}, {"MEMBERS", TABLE_NUMBER},
      {"PARTITIONS", TABLE_NUMBER}, {"LAG", TABLE_NUMBER}, {"TOPICS", TABLE_LIST},
  };
  struct table table = {.columns = columns, .column_count = is_long ? 6 : 1};
  int status = EXIT_DONE;
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    if (is_long) {
      status = add_group(cli, &table, names[i]);
    } else if (cli->json) {
      table_add(&table, names[i]);
    } else {
      puts(names[i]);
    }
  }
  if (status == EXIT_DONE && (is_long || cli->json)) return table_print(&table, cli);
  table_clear(&table);
  return status == EXIT_DONE ? cli_finish_output() : status;
}

int cmd_group_list(struct cli *cli, int argc, char **argv) {
  bool is_long = false;
  const struct option_spec options[] = {
      {'l', "long", NULL, OPTION_FLAG, &is_long, 0, 0,
       "Show the state, members, lag and topics of each group."},
  };
  struct option_usage usage = {
      .command = "group list",
      .synopsis = "[options]",
      .description = "Prints the names of the consumer groups, one per line.",
      .options = options,
      .option_count = 1,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  char **names;
  size_t count;
  status = groups_list(cli, &names, &count);
  if (status != EXIT_DONE) return status;
  status = print_groups(cli, names, count, is_long);
  for (size_t i = 0; i < count; i++) free(names[i]);
  free(names);
  return status;
}

/* ---- group describe -------------------------------------------------------------------------- */

/* "0,1" for a single-topic group, otherwise "a:0,a:1,b:0". */
static void add_assignment(struct table *table, struct json_object *member) {
  struct json_object *numbers = group_array(member, "assignments");
  struct json_object *pairs = group_array(member, "topic_assignments");
  struct buffer text = {0};
  for (size_t i = 0; i < group_length(numbers); i++) {
    buffer_append_format(&text, "%s%s", i ? "," : "",
                         json_object_get_string(json_object_array_get_idx(numbers, i)));
  }
  for (size_t i = 0; i < group_length(pairs); i++) {
    struct json_object *pair = json_object_array_get_idx(pairs, i);
    buffer_append_format(&text, "%s%s:%s", i ? "," : "", group_text(pair, "topic"),
                         group_text(pair, "partition"));
  }
  table_add_bytes(table, (struct pgcursus_bytes){text.data, text.length});
  buffer_release(&text);
}

static int print_group(const struct cli *cli, const struct group *group) {
  static const struct table_column properties[] = {
      {"GROUP", TABLE_TEXT},          {"PATTERN", TABLE_TEXT},      {"TOPICS", TABLE_LIST},
      {"STATE", TABLE_TEXT},          {"GENERATION", TABLE_NUMBER}, {"PARTITIONS", TABLE_NUMBER},
      {"LAST REBALANCE", TABLE_TEXT},
  };
  static const struct table_column columns[] = {
      {"MEMBER", TABLE_TEXT}, {"LAST HEARTBEAT", TABLE_TEXT}, {"PARTITIONS", TABLE_LIST}};
  struct table table = TABLE(properties), members = TABLE(columns);
  char *topics = group_topics(group);
  table_add(&table, group_text(group->status, "group_name"));
  table_add(&table, group_text(group->status, "topic_pattern"));
  table_add(&table, topics);
  table_add(&table, group_state(group));
  table_add(&table, group_text(group->status, "generation"));
  table_add(&table, group_text(group->status, "partition_count"));
  table_add(&table, group_last_rebalance(group));
  free(topics);
  int status = table_print_properties(&table, cli);
  struct json_object *list = group_array(group->status, "members");
  if (status != EXIT_DONE || group_length(list) == 0) return status;
  for (size_t i = 0; i < group_length(list); i++) {
    struct json_object *member = json_object_array_get_idx(list, i);
    table_add(&members, group_text(member, "member_id"));
    table_add(&members, group_text(member, "last_heartbeat"));
    add_assignment(&members, member);
  }
  putchar('\n');
  return table_print(&members, cli);
}

int cmd_group_describe(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "group describe",
      .synopsis = "GROUP",
      .description =
          "Shows the state, members and assignments of a consumer group. With --json, prints the "
          "broker's GROUP_STATUS response.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  if (cli->json) {
    const struct cli_field fields[] = {{"group", argv[0]}};
    return cli_run_simple(cli, "GROUP_STATUS", fields, 1);
  }
  struct group group;
  status = group_load(cli, argv[0], &group);
  if (status == EXIT_DONE) status = print_group(cli, &group);
  group_release(&group);
  return status;
}

/* ---- group offsets --------------------------------------------------------------------------- */

static int print_offsets(const struct cli *cli, const struct group *group) {
  static const struct table_column columns[] = {
      {"TOPIC", TABLE_TEXT}, {"PARTITION", TABLE_NUMBER}, {"COMMITTED", TABLE_NUMBER},
      {"END", TABLE_NUMBER}, {"LAG", TABLE_NUMBER},       {"MEMBER", TABLE_TEXT},
  };
  struct table table = TABLE(columns);
  for (size_t i = 0; i < group->partition_count; i++) {
    const struct group_partition *partition = &group->partitions[i];
    table_add(&table, partition->topic);
    table_add_number(&table, partition->partition);
    if (partition->committed < 0) {
      table_add(&table, NULL);
    } else {
      table_add_number(&table, partition->committed);
    }
    table_add_number(&table, (int64_t)partition->end);
    table_add_number(&table, (int64_t)partition->lag);
    table_add(&table, partition->member);
  }
  return table_print(&table, cli);
}

int cmd_group_offsets(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "group offsets",
      .synopsis = "GROUP [TOPIC]",
      .description =
          "Prints the committed offset, end offset, lag and assigned member of each partition that "
          "GROUP consumes, optionally only for TOPIC. `-` means no committed offset or no member. "
          "Lag counts only retained records.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  struct group group;
  status = group_load(cli, argv[0], &group);
  if (status == EXIT_DONE) status = group_load_partitions(cli, &group, words > 1 ? argv[1] : NULL);
  if (status == EXIT_DONE) status = print_offsets(cli, &group);
  group_release(&group);
  return status;
}
