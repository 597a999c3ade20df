/* The `queue` commands for whole work queues. Those for jobs are in queue_jobs.c. */
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "cli.h"
#include "groups.h"

#define BACKLOG_COLUMNS                                                                           \
  {"SCHEDULED", "states.scheduled", TABLE_NUMBER}, {"WAITING", "states.waiting", TABLE_NUMBER},   \
      {"RUNNING", "states.running", TABLE_NUMBER}, {"RETRYING", "states.retrying", TABLE_NUMBER}, \
  {                                                                                               \
    "DEAD LETTERS", "dead_letters", TABLE_NUMBER                                                  \
  }

/* Prints rows with BACKLOG_COLUMNS. `name` is the member that identifies a row. */
static int print_backlog(const struct cli *cli, struct json_object *rows, const char *name,
                         const struct api_column *columns, size_t count) {
  int status = api_print_list(cli, rows, columns, count);
  for (size_t i = 0; i < api_length(rows); i++) {
    struct json_object *row = json_object_array_get_idx(rows, i);
    if (!api_flag(row, "has_more_dead_letters")) continue;
    cli_notice(cli, "%s may have more dead letters than were counted", api_string(row, name));
  }
  return status;
}

/* ---- queue list and queue describe ----------------------------------------------------------- */

int cmd_queue_list(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"QUEUE", "group", TABLE_TEXT},
                                              {"PAUSED", "is_paused", TABLE_FLAG},
                                              BACKLOG_COLUMNS,
                                              {"TOPICS", "topics", TABLE_LIST}};
  struct option_usage usage = {
      .command = "queue list",
      .synopsis = "",
      .description =
          "Lists the work queues (share groups) with their jobs by state. A scheduled job was "
          "published with a delay. A retrying job has failed and waits for its next attempt.",
      .examples =
          "  pgcursus queue list\n  pgcursus queue list --json | jq 'select(.dead_letters > 0)'\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct json_object *queues;
  status = groups_list(cli, "queues", NULL, &queues);
  if (status != EXIT_DONE) return status;
  status = print_backlog(cli, queues, "group", API_COLUMNS(columns));
  json_object_put(queues);
  return status;
}

static int print_queue(const struct cli *cli, struct json_object *queue) {
  static const struct api_column properties[] = {
      {"QUEUE", "group", TABLE_TEXT},
      {"PAUSED", "is_paused", TABLE_FLAG},
      {"ORDERED", "is_ordered", TABLE_FLAG},
      {"MAX ATTEMPTS", "policy.max_attempts", TABLE_NUMBER},
      {"LEASE MS", "policy.lease_ms", TABLE_NUMBER},
      {"BACKOFF MS", "policy.backoff_ms", TABLE_NUMBER},
      {"MAX BACKOFF MS", "policy.max_backoff_ms", TABLE_NUMBER},
      {"MAX HOLD MS", "policy.max_hold_ms", TABLE_NUMBER},
      {"MAX RUNNING", "max_running", TABLE_NUMBER},
      {"MAX RUNNING PER KEY", "max_running_per_key", TABLE_NUMBER},
      {"HISTORY MS", "history_ms", TABLE_NUMBER},
      {"PYTHON WORKERS", "python_workers", TABLE_NUMBER},
  };
  static const struct api_column columns[] = {
      {"TOPIC", "topic", TABLE_TEXT}, {"PARTITIONS", "partitions", TABLE_NUMBER}, BACKLOG_COLUMNS};
  int status = api_print_object(cli, queue, API_COLUMNS(properties));
  if (status != EXIT_DONE) return status;
  putchar('\n');
  status = print_backlog(cli, api_member(queue, "topic_details"), "topic", API_COLUMNS(columns));
  return status == EXIT_DONE ? group_print_members(cli, queue) : status;
}

int cmd_queue_describe(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue describe",
      .synopsis = "GROUP",
      .description =
          "Shows the retry policy of a work queue, its jobs by topic, and its members. Workers "
          "that use SQL or the REST API are not members.",
      .examples = "  pgcursus queue describe mailers\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *queue;
  status = api_request(cli, "GET /queues/{group}", API_FIELDS({"group", argv[0]}), &queue);
  if (status != EXIT_DONE) return status;
  status = cli->json ? api_print_json(queue) : print_queue(cli, queue);
  json_object_put(queue);
  return status;
}

/* ---- queue pause, queue resume, queue limit and queue schedules ------------------------------ */

static int change_queue(struct cli *cli, int argc, char **argv, struct option_usage usage,
                        const char *route, bool is_paused) {
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  status = api_request(cli, route, API_FIELDS({"group", argv[0]}), NULL);
  if (status != EXIT_DONE) return status;
  struct json_object *outcome = API_FIELDS({"group", argv[0]});
  json_object_object_add(outcome, "is_paused", json_object_new_boolean(is_paused));
  return api_print_outcome(cli, outcome, "queue %s is %s", argv[0],
                           is_paused ? "paused" : "not paused");
}

int cmd_queue_pause(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue pause",
      .synopsis = "GROUP",
      .description =
          "Stops the deliveries of a work queue. Jobs can still be published, and running jobs can "
          "be settled.",
      .examples = "  pgcursus queue pause mailers\n",
  };
  return change_queue(cli, argc, argv, usage, "POST /queues/{group}/pause", true);
}

int cmd_queue_resume(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue resume",
      .synopsis = "GROUP",
      .description = "Resumes the deliveries of a paused work queue.",
      .examples = "  pgcursus queue resume mailers\n",
  };
  return change_queue(cli, argc, argv, usage, "POST /queues/{group}/resume", false);
}

int cmd_queue_limit(struct cli *cli, int argc, char **argv) {
  bool is_per_key = false;
  const struct option_spec options[] = {
      {0, "per-key", nullptr, OPTION_FLAG, &is_per_key, 0, 0, "Set max_running_per_key instead."},
  };
  struct option_usage usage = {
      .command = "queue limit",
      .synopsis = "GROUP N|none [options]",
      .description =
          "Sets max_running, the number of jobs of a work queue that can run at once across all "
          "workers. 'none' removes the limit. Jobs that are already running continue.",
      .examples =
          "  pgcursus queue limit mailers 3\n  pgcursus queue limit mailers none --per-key\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  bool is_none = strcmp(argv[1], "none") == 0;
  char *end;
  long long count = strtoll(argv[1], &end, 10);
  if (!is_none && (*end != '\0' || count < 1))
    return cli_error("invalid limit \"%s\": expected a positive integer or none", argv[1]);
  status = api_request(cli, is_none ? "DELETE /queues/{group}/limit" : "PUT /queues/{group}/limit",
                       API_FIELDS({"group", argv[0]}, {"max_running", is_none ? nullptr : argv[1]},
                                  {"per_key", is_per_key ? "true" : nullptr}),
                       nullptr);
  if (status != EXIT_DONE) return status;
  const char *setting = is_per_key ? "max_running_per_key" : "max_running";
  struct json_object *outcome = API_FIELDS({"group", argv[0]});
  json_object_object_add(outcome, setting, is_none ? nullptr : json_object_new_int64(count));
  return api_print_outcome(cli, outcome, "set %s of queue %s to %s", setting, argv[0], argv[1]);
}

int cmd_queue_schedules(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {
      {"SCHEDULE", "name", TABLE_TEXT},
      {"TOPIC", "topic", TABLE_TEXT},
      {"CRON", "cron", TABLE_TEXT},
      {"TIME ZONE", "time_zone", TABLE_TEXT},
      {"NEXT RUN", "next_run_at", TABLE_TEXT},
      {"LAST RUN", "last_run_at", TABLE_TEXT},
      {"LAST JOB", "last_id", TABLE_NUMBER},
      {"MISSED", "missed_runs", TABLE_NUMBER},
      {"ERROR", "error", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "queue schedules",
      .synopsis = "[TOPIC]",
      .description =
          "Lists the recurring jobs, which the SQL function schedule() creates. ERROR is why the "
          "next run could not be published.",
      .examples =
          "  pgcursus queue schedules\n  pgcursus queue schedules --json | jq 'select(.error)'\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 1, &words, &status)) return status;
  struct json_object *response;
  status = api_request_all(cli, "GET /schedules", API_FIELDS({"topic", words ? argv[0] : NULL}),
                           "schedules", &response);
  if (status != EXIT_DONE) return status;
  status = api_print_list(cli, api_member(response, "schedules"), API_COLUMNS(columns));
  json_object_put(response);
  return status;
}
