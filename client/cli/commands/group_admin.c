/* `group seek` and `group delete`. */
#include <inttypes.h>

#include "api_client.h"
#include "base/timestamp.h"
#include "cli.h"
#include "effects.h"
#include "groups.h"
#include "position.h"
#include "table.h"
#include "when.h"

/* ---- group seek ------------------------------------------------------------------------------ */

#define MAX_SHIFT INT64_C(999999999999999999)
#define NO_SHIFT INT64_MIN

struct seek {
  const char *target;
  int64_t shift;     /* used without a target */
  int64_t partition; /* -1: all */
  bool is_dry, is_forced, creates, asks;
};

/* Converts --to or --shift-by to the target argument of pgcursus.reset_offset(). */
static int read_target(const struct seek *options, char *text, size_t size) {
  if (!options->target) {
    snprintf(text, size, "%+" PRId64, options->shift);
    return EXIT_DONE;
  }
  struct position position;
  int status = position_parse(options->target, "--to", &position);
  if (status != EXIT_DONE) return status;
  if (position.kind == POSITION_LAST) {
    return cli_error("invalid value \"%s\" for --to: use --shift-by to move by a number of offsets",
                     options->target);
  }
  if (position.kind == POSITION_TIME) {
    char time[TIMESTAMP_SIZE];
    timestamp_format(time, position.value, TIMESTAMP_MS);
    *strchr(time, 'T') = ' ';
    snprintf(text, size, "%.*s+00", (int)strcspn(time, "Z"), time);
  } else if (position.kind == POSITION_OFFSET) {
    snprintf(text, size, "%" PRId64, position.value);
  } else {
    snprintf(text, size, "%s", position.kind == POSITION_EARLIEST ? "earliest" : "latest");
  }
  return EXIT_DONE;
}

struct seek_report {
  struct table table;
  int64_t replayed, skipped, running;
  int64_t unknown; /* partitions that have records, but no committed offset */
};

static void add_resets(struct seek_report *report, const char *topic,
                       struct json_object *partitions) {
  static const char *const members[] = {"partition", "committed", "next_offset", "end_offset"};
  for (size_t i = 0; i < api_length(partitions); i++) {
    struct json_object *row = json_object_array_get_idx(partitions, i);
    table_add(&report->table, topic);
    for (size_t k = 0; k < sizeof members / sizeof *members; k++)
      table_add(&report->table, api_string(row, members[k]));
    table_add(&report->table, api_string(row, "replayed"));
    table_add(&report->table, api_string(row, "skipped"));
    report->replayed += api_integer(row, "replayed");
    report->skipped += api_integer(row, "skipped");
    report->running += api_integer(row, "running");
    report->unknown += api_member(row, "replayed") == NULL &&
                       api_integer(row, "earliest_offset") < api_integer(row, "end_offset");
  }
}

/* Resets or previews one topic after the other. `effects` has those of each topic by its name: a
 * preview adds them, and a reset is bounded by them. It and `report` may be NULL. */
static int reset_topics(struct cli *cli, struct json_object *request, struct json_object *topics,
                        bool is_preview, struct json_object *effects, struct seek_report *report) {
  int status = EXIT_DONE;
  for (size_t i = 0; i < api_length(topics) && status == EXIT_DONE; i++) {
    const char *topic = json_object_get_string(json_object_array_get_idx(topics, i));
    struct json_object *parameters = NULL, *response;
    json_object_deep_copy(request, &parameters, NULL);
    json_object_object_add(parameters, "topic", json_object_new_string(topic));
    json_object_object_add(parameters, "preview", json_object_new_boolean(is_preview));
    if (effects && !is_preview) {
      json_object_object_add(parameters, "shown",
                             json_object_get(json_object_object_get(effects, topic)));
    }
    status = api_request(cli, "POST /groups/{group}/offsets", parameters, &response);
    if (effects && is_preview)
      json_object_object_add(effects, topic, json_object_get(api_member(response, "effects")));
    if (report) add_resets(report, topic, api_member(response, "partitions"));
    json_object_put(response);
  }
  return status;
}

/* Previews all topics, because a target that one of them rejects must not move the others. */
static int check_topics(struct cli *cli, const struct seek *options, struct json_object *request,
                        struct json_object *topics, struct json_object *effects) {
  int status = reset_topics(cli, request, topics, true, effects, NULL);
  if (status != EXIT_DONE) return status;
  json_object_object_foreach(effects, topic, found) {
    if (options->asks) effects_print_question(found);
    for (size_t i = 0; i < api_length(found) && !options->is_forced; i++) {
      if (!api_flag(json_object_array_get_idx(found, i), "needs_force")) continue;
      (void)cli_error("the queue has running jobs in topic \"%s\". To interrupt them, use --force",
                      topic);
      return EXIT_REJECTED;
    }
  }
  return options->asks ? effects_confirm("Reset the offsets?") : EXIT_DONE;
}

static void print_totals(const struct cli *cli, const struct seek_report *report, bool is_dry) {
  const char *verb = is_dry ? "would be" : "will be";
  cli_notice(cli, "up to %" PRId64 " records %s replayed, and up to %" PRId64 " skipped%s",
             report->replayed, verb, report->skipped, is_dry ? "; nothing was changed" : "");
  if (report->running) {
    cli_notice(cli, "that includes %" PRId64 " running jobs, which %s", report->running,
               is_dry ? "would be interrupted. This needs --force" : "were interrupted");
  }
  if (report->unknown) {
    cli_notice(cli, "that does not count %" PRId64 " partitions without a committed offset",
               report->unknown);
  }
}

static int seek(struct cli *cli, const struct seek *options, const char *group, const char *topic) {
  static const struct table_column columns[] = {
      {"TOPIC", TABLE_TEXT},     {"PARTITION", TABLE_NUMBER}, {"COMMITTED", TABLE_NUMBER},
      {"NEW", TABLE_NUMBER},     {"END", TABLE_NUMBER},       {"REPLAYED", TABLE_NUMBER},
      {"SKIPPED", TABLE_NUMBER},
  };
  char target[40];
  int status = read_target(options, target, sizeof target);
  if (status == EXIT_DONE) status = cli_open(cli);
  /* After a lost response, a second request would shift the offsets twice. */
  if (!options->target) cli->retry_ms = 0;
  struct json_object *topics =
      status == EXIT_DONE ? group_topics(cli, group, topic, &status) : NULL;
  if (!topics) return status;
  struct json_object *request = API_FIELDS({"group", group}, {"target", target},
                                           {"force", options->is_forced ? "true" : NULL},
                                           {"create", options->creates ? "true" : NULL});
  if (options->partition >= 0)
    json_object_object_add(request, "partition", json_object_new_int64(options->partition));
  struct json_object *effects = json_object_new_object();
  if (!options->is_dry && (options->asks || api_length(topics) > 1))
    status = check_topics(cli, options, request, topics, effects);
  struct seek_report report = {.table = TABLE(columns)};
  if (status == EXIT_DONE) {
    status = reset_topics(cli, request, topics, options->is_dry, options->asks ? effects : NULL,
                          &report);
  }
  json_object_put(effects);
  json_object_put(request);
  json_object_put(topics);
  if (report.table.cell_count == 0) return status;
  int printed = table_print(&report.table, cli); /* after an error, the topics that were reset */
  print_totals(cli, &report, options->is_dry);
  return status == EXIT_DONE ? printed : status;
}

int cmd_group_seek(struct cli *cli, int argc, char **argv) {
  struct seek options = {.partition = -1, .shift = NO_SHIFT};
  const struct option_spec specs[] = {
      {0, "to", "WHERE", OPTION_TEXT, &options.target, 0, 0,
       "An offset, earliest (or beginning), latest (or end), or a time, which selects the first "
       "record appended at or after it: " WHEN_FORMS "."},
      {0, "shift-by", "N", OPTION_INTEGER, &options.shift, -MAX_SHIFT, MAX_SHIFT,
       "Move each committed offset forward by N, or back if N is negative, at most to the start or "
       "the end of its partition. The request is not retried."},
      {0, "create", NULL, OPTION_FLAG, &options.creates, 0, 0,
       "Create the group if it does not exist, and add TOPIC if the group does not consume it."},
      {'p', "partition", "N", OPTION_INTEGER, &options.partition, 0, INT32_MAX,
       "Reset only partition N."},
      {'n', "dry-run", NULL, OPTION_FLAG, &options.is_dry, 0, 0,
       "Show how many records would be replayed or skipped, without changing anything."},
      {0, "force", NULL, OPTION_FLAG, &options.is_forced, 0, 0,
       "Reset even if the group has active members. They are removed from the group, and resume at "
       "the new offsets when they rejoin. Also needed to interrupt the running jobs of a work "
       "queue."},
      INTERACTIVE_OPTION(options.asks),
  };
  struct option_usage usage = {
      .command = "group seek",
      .synopsis = "GROUP [TOPIC] --to WHERE | --shift-by N [options]",
      .description =
          "Resets the committed offsets of a consumer group, for one topic or for all of its "
          "topics. Stop the group's consumers first.",
      .examples =
          "  pgcursus group seek billing orders --to 14:00 --dry-run\n"
          "  pgcursus group seek billing --to '2 hours ago'\n"
          "  pgcursus group seek billing orders -p 3 --to 4711\n"
          "  pgcursus group seek billing orders --shift-by -100\n"
          "  pgcursus group seek reports orders --to latest --create\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  if ((options.target != NULL) == (options.shift != NO_SHIFT)) {
    return cli_error("group seek: exactly one of --to and --shift-by is required");
  }
  if (options.creates && (words < 2 || !options.target)) {
    return cli_error("group seek: --create requires TOPIC and --to");
  }
  return seek(cli, &options, argv[0], words > 1 ? argv[1] : NULL);
}

/* ---- group delete ---------------------------------------------------------------------------- */

static int print_deleted(const struct cli *cli, const char *group) {
  static const struct table_column columns[] = {{"GROUP", TABLE_TEXT}, {"DELETED", TABLE_FLAG}};
  if (!cli->json) {
    printf("Deleted group %s.\n", group);
    return cli_finish_output();
  }
  struct table table = TABLE(columns);
  table_add(&table, group);
  table_add(&table, "true");
  return table_print(&table, cli);
}

/* Without --force, the broker's refusal names the jobs and workers. */
static int delete_group(struct cli *cli, const char *group, bool is_dry, bool is_forced,
                        bool asks) {
  static const char route[] = "GET /groups/{group}/effects/delete";
  struct json_object *change = API_FIELDS({"group", group}, {"force", is_forced ? "true" : NULL});
  int status = EXIT_DONE;
  if (asks && !is_dry) {
    status = effects_ask(cli, route, API_FIELDS({"group", group}), change);
  } else if (is_dry || is_forced) {
    status = effects_show(cli, route, API_FIELDS({"group", group}), is_dry);
  }
  if (is_dry || status != EXIT_DONE) {
    json_object_put(change);
    return status;
  }
  status = api_request(cli, "DELETE /groups/{group}", change, NULL);
  return status == EXIT_DONE ? print_deleted(cli, group) : status;
}

int cmd_group_delete(struct cli *cli, int argc, char **argv) {
  bool is_dry = false, is_forced = false, asks = false;
  const struct option_spec specs[] = {
      {'n', "dry-run", NULL, OPTION_FLAG, &is_dry, 0, 0,
       "Show what would be lost and how to start again, without deleting anything."},
      {0, "force", NULL, OPTION_FLAG, &is_forced, 0, 0,
       "Also delete a work queue that has workers, or unsettled or dead jobs. The jobs are lost."},
      INTERACTIVE_OPTION(asks),
  };
  struct option_usage usage = {
      .command = "group delete",
      .synopsis = "GROUP ... [options]",
      .description =
          "Deletes empty groups and their committed offsets, or work queues. A consumer that later "
          "joins under the same name starts a new group. consume(), sink connectors and workers "
          "fail "
          "instead, until their offsets are set again.",
      .examples = "  pgcursus group delete billing-test\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  for (int i = 0; i < words && status == EXIT_DONE; i++)
    status = delete_group(cli, argv[i], is_dry, is_forced, asks);
  return status;
}
