/* `group seek` and `group delete`. CRS2 has no commands for them, so they connect to the
 * database. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "cli.h"
#include "database.h"
#include "table.h"
#include "when.h"

/* ---- group seek ------------------------------------------------------------------------------ */

struct seek {
  const char *target;
  int64_t partition; /* -1: all */
  bool is_dry, is_forced;
};

/* Converts the value of --to to the target argument of pgcursus.reset_offset(). */
static int read_target(const char *target, char *text, size_t size) {
  bool is_offset = strcmp(target, "earliest") == 0 || strcmp(target, "latest") == 0 ||
                   (*target && target[strspn(target, "0123456789")] == '\0');
  if (is_offset) {
    snprintf(text, size, "%s", target);
    return EXIT_DONE;
  }
  int64_t time_ms;
  struct tm parts;
  if (!when_parse(target, clock_wall_us() / 1000, &time_ms)) {
    return cli_error("group seek: --to must be an offset, earliest, latest, or a time such as %s",
                     WHEN_FORMS);
  }
  time_t seconds = time_ms / 1000;
  (void)gmtime_r(&seconds, &parts);
  strftime(text, size, "%Y-%m-%d %H:%M:%S+00", &parts);
  return EXIT_DONE;
}

enum reset_column { RESET_TOPIC, RESET_PARTITION, RESET_COMMITTED, RESET_NEXT, RESET_END };

static int print_seek(const struct cli *cli, const PGresult *result, bool is_dry) {
  static const struct table_column columns[] = {
      {"TOPIC", TABLE_TEXT},     {"PARTITION", TABLE_NUMBER}, {"COMMITTED", TABLE_NUMBER},
      {"NEW", TABLE_NUMBER},     {"END", TABLE_NUMBER},       {"REPLAYED", TABLE_NUMBER},
      {"SKIPPED", TABLE_NUMBER},
  };
  struct table table = TABLE(columns);
  int64_t again = 0, skipped = 0;
  for (int row = 0; row < PQntuples(result); row++) {
    for (int i = RESET_TOPIC; i <= RESET_END; i++) table_add(&table, PQgetvalue(result, row, i));
    /* Without a committed offset, the previous position is unknown. */
    bool is_known = !PQgetisnull(result, row, RESET_COMMITTED);
    int64_t change = strtoll(PQgetvalue(result, row, RESET_NEXT), NULL, 10) -
                     strtoll(PQgetvalue(result, row, RESET_COMMITTED), NULL, 10);
    if (!is_known) change = 0;
    table_add_number(&table, change < 0 ? -change : 0);
    table_add_number(&table, change > 0 ? change : 0);
    again += change < 0 ? -change : 0;
    skipped += change > 0 ? change : 0;
  }
  int status = table_print(&table, cli);
  cli_notice(cli, "%" PRId64 " records %s replayed, %" PRId64 " %s skipped%s", again,
             is_dry ? "would be" : "will be", skipped, is_dry ? "would be" : "will be",
             is_dry ? "; nothing was changed" : "");
  return status;
}

/* Without a topic, resets all of the group's topics in one transaction. */
static const char seek_statement[] =
    "SELECT t.topic, r.partition, r.committed, r.next_offset, r.end_offset"
    " FROM unnest(CASE WHEN $2::text IS NULL"
    "             THEN (SELECT g.topics FROM pgcursus.groups g WHERE g.\"group\" = $1::text)"
    "             ELSE ARRAY[$2::text] END) AS t (topic)"
    " CROSS JOIN LATERAL pgcursus.reset_offset($1::text, t.topic, $3::int, $4::text, $5::bool,"
    " $6::bool) r";

static int seek(struct cli *cli, const struct seek *options, const char *group, const char *topic) {
  char partition[24], target[40];
  int status = read_target(options->target, target, sizeof target);
  PGconn *database = status == EXIT_DONE ? database_connect(cli, &status) : NULL;
  if (!database) return status;
  snprintf(partition, sizeof partition, "%" PRId64, options->partition);
  const char *values[] = {group,
                          topic,
                          options->partition < 0 ? NULL : partition,
                          target,
                          options->is_forced ? "t" : "f",
                          options->is_dry ? "t" : "f"};
  PGresult *result = database_change(database, seek_statement, 6, values, NULL, NULL);
  if (PQresultStatus(result) != PGRES_TUPLES_OK) {
    status = database_report(database, result);
  } else if (PQntuples(result) == 0) {
    (void)cli_error("group %s does not exist or has no topics", group);
    status = EXIT_REJECTED;
  } else {
    status = print_seek(cli, result, options->is_dry);
  }
  PQclear(result);
  PQfinish(database);
  return status;
}

int cmd_group_seek(struct cli *cli, int argc, char **argv) {
  struct seek options = {.partition = -1};
  const struct option_spec specs[] = {
      {0, "to", "WHERE", OPTION_TEXT, &options.target, 0, 0,
       "An offset, earliest, latest, or a time, which selects the first record published at or "
       "after it (" WHEN_FORMS "). Required."},
      {'p', "partition", "N", OPTION_INTEGER, &options.partition, 0, INT32_MAX,
       "Reset only partition N."},
      {'n', "dry-run", NULL, OPTION_FLAG, &options.is_dry, 0, 0,
       "Show how many records would be replayed or skipped, without changing anything."},
      {0, "force", NULL, OPTION_FLAG, &options.is_forced, 0, 0,
       "Reset even if the group has active members. They are removed from the group, and resume at "
       "the new offsets when they rejoin."},
  };
  struct option_usage usage = {
      .command = "group seek",
      .synopsis = "GROUP [TOPIC] --to WHERE [options]",
      .description =
          "Resets the committed offsets of a consumer group, for one topic or for all of its "
          "topics. Stop the group's consumers first. Requires --database and membership in "
          "pgcursus_owner.",
      .examples =
          "  pgcursus group seek billing orders --to 14:00 --dry-run\n"
          "  pgcursus group seek billing --to '2 hours ago'\n"
          "  pgcursus group seek billing orders -p 3 --to 4711\n",
      .options = specs,
      .option_count = sizeof specs / sizeof *specs,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  if (!options.target) return cli_error("group seek: --to is required");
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

int cmd_group_delete(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "group delete",
      .synopsis = "GROUP ...",
      .description =
          "Deletes empty groups and their committed offsets. A consumer that later joins under the "
          "same name starts a new group. Requires --database and membership in pgcursus_owner.",
      .examples = "  pgcursus group delete billing-test\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  PGconn *database = database_connect(cli, &status);
  if (!database) return status;
  for (int i = 0; i < words && status == EXIT_DONE; i++) {
    const char *values[] = {argv[i]};
    PGresult *result = database_change(database, "SELECT pgcursus_internal.remove_group($1::text)",
                                       1, values, NULL, NULL);
    if (PQresultStatus(result) == PGRES_TUPLES_OK) {
      status = print_deleted(cli, argv[i]);
    } else {
      status = database_report(database, result);
    }
    PQclear(result);
  }
  PQfinish(database);
  return status;
}
