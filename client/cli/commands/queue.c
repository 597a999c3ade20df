/* The `queue` commands, which inspect and administer work queues and their jobs. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "cli.h"
#include "groups.h"

enum { DEFAULT_LIMIT = 100, MAX_LIMIT = 100000, IDS_PER_REQUEST = 100 };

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
  };
  static const struct api_column columns[] = {{"TOPIC", "topic", TABLE_TEXT}, BACKLOG_COLUMNS};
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

/* ---- queue pause, queue resume and queue schedules ------------------------------------------- */

static int change_queue(struct cli *cli, int argc, char **argv, struct option_usage usage,
                        const char *route, bool is_paused) {
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  status = api_request(cli, route, API_FIELDS({"group", argv[0]}), NULL);
  if (status != EXIT_DONE) return status;
  struct json_object *outcome = API_FIELDS({"group", argv[0]});
  json_object_object_add(outcome, "is_paused", json_object_new_boolean(is_paused));
  return api_print_outcome(cli, outcome, "%s queue %s", is_paused ? "paused" : "resumed", argv[0]);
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

/* ---- commands that work topic by topic ------------------------------------------------------- */

/* The responses of a route that returns pages. */
struct listing {
  const char *rows; /* the member with the rows */
  const char *next; /* the member that continues the list; null on the last page */
  int64_t max_per_page;
};

struct visit {
  struct cli *cli;
  const char *group, *topic;
  const char *route;
  const char *continuation; /* the route's parameter that continues an earlier response */
  const struct listing *listing;
  const char *state, *task; /* NULL: any */
  int64_t limit;            /* of rows per topic */
  char **ids;               /* of the selected jobs */
  int id_count;             /* 0: none were selected */
  bool selects_all;         /* --all */
  const char *counted;      /* the member of a response that counts the changed dead letters */
  struct json_object *rows; /* the output */
};

/* Sends the request for the current topic. `from` may be NULL, and `limit` 0. The request has the
 * selected IDs from `first_id` on, as many as fit. */
static int request_topic(const struct visit *visit, struct json_object *from, int64_t limit,
                         int first_id, struct json_object **response) {
  struct json_object *parameters =
      API_FIELDS({"group", visit->group}, {"topic", visit->topic}, {"state", visit->state},
                 {"task", visit->task}, {"all", visit->selects_all ? "true" : NULL});
  if (from) json_object_object_add(parameters, visit->continuation, json_object_get(from));
  if (limit) json_object_object_add(parameters, "limit", json_object_new_int64(limit));
  if (visit->id_count > 0) {
    struct json_object *ids = json_object_new_array();
    for (int i = first_id; i < visit->id_count && i < first_id + IDS_PER_REQUEST; i++) {
      json_object_array_add(ids, json_object_new_string(visit->ids[i]));
    }
    json_object_object_add(parameters, "ids", ids);
  }
  return api_request(visit->cli, visit->route, parameters, response);
}

/* Checks all IDs before the first request changes a job. Returns the exit status. */
static int check_ids(char **ids, int count) {
  for (int i = 0; i < count; i++) {
    char *end;
    errno = 0;
    (void)strtoll(ids[i], &end, 10);
    if (errno || end == ids[i] || *end) {
      return cli_error("invalid job ID \"%s\": expected a 64-bit integer", ids[i]);
    }
  }
  return EXIT_DONE;
}

/* Adds the rows to the output, with their topic. Returns their number. */
static int64_t add_rows(const struct visit *visit, struct json_object *rows) {
  for (size_t i = 0; i < api_length(rows); i++) {
    struct json_object *row = json_object_array_get_idx(rows, i);
    json_object_object_add(row, "topic", json_object_new_string(visit->topic));
    json_object_array_add(visit->rows, json_object_get(row));
  }
  return (int64_t)api_length(rows);
}

/* Calls `collect` for the topic of "GROUP [TOPIC [ID ...]]", or for each of the queue's. Prints the
 * rows that it has added, even if it then fails. */
static int visit_topics(struct visit visit, int words, char **argv,
                        int (*collect)(const struct visit *visit), const struct api_column *columns,
                        size_t count) {
  visit.group = argv[0];
  if (words > 2) {
    visit.ids = argv + 2;
    visit.id_count = words - 2;
  }
  int status = check_ids(visit.ids, visit.id_count);
  if (status != EXIT_DONE) return status;
  struct json_object *topics =
      group_topics(visit.cli, visit.group, words > 1 ? argv[1] : NULL, &status);
  visit.rows = json_object_new_array();
  for (size_t i = 0; i < api_length(topics) && status == EXIT_DONE; i++) {
    visit.topic = json_object_get_string(json_object_array_get_idx(topics, i));
    status = collect(&visit);
  }
  if (status == EXIT_DONE || api_length(visit.rows) > 0) {
    int printed = api_print_list(visit.cli, visit.rows, columns, count);
    if (status == EXIT_DONE) status = printed;
  }
  json_object_put(visit.rows);
  json_object_put(topics);
  return status;
}

/* ---- queue jobs, queue dead-letters and queue job -------------------------------------------- */

#define TASK_OPTION(visit)                                       \
  {                                                              \
    0, "task", "TASK", OPTION_TEXT, &(visit).task, 0, 0,         \
        "Only the jobs of this task, which is their event type." \
  }

/* A page can be short or empty without being the last. */
static int collect_pages(const struct visit *visit) {
  const struct listing *listing = visit->listing;
  struct json_object *page = NULL;
  int64_t left = visit->limit;
  int status;
  do {
    struct json_object *previous = page;
    status = request_topic(visit, api_member(previous, listing->next),
                           left < listing->max_per_page ? left : listing->max_per_page, 0, &page);
    json_object_put(previous);
    left -= add_rows(visit, api_member(page, listing->rows));
  } while (left > 0 && api_member(page, listing->next));
  if (api_member(page, listing->next))
    cli_notice(visit->cli, "%s may have more jobs; see --limit", visit->topic);
  json_object_put(page);
  return status;
}

static int list_unsettled_jobs(struct visit visit, int words, char **argv) {
  static const struct listing listing = {.rows = "jobs", .next = "next_page", .max_per_page = 1000};
  static const struct api_column columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},   {"ID", "id", TABLE_NUMBER},
      {"STATE", "state", TABLE_TEXT},   {"ATTEMPTS", "attempts", TABLE_NUMBER},
      {"UNTIL", "until", TABLE_TEXT},   {"TASK", "event_type", TABLE_TEXT},
      {"MEMBER", "member", TABLE_TEXT}, {"LAST ERROR", "error", TABLE_FIRST_LINE},
  };
  visit.route = "GET /queues/{group}/topics/{topic}/jobs";
  visit.continuation = "page";
  visit.listing = &listing;
  return visit_topics(visit, words, argv, collect_pages, API_COLUMNS(columns));
}

static int list_dead_letters(struct visit visit, int words, char **argv) {
  static const struct listing listing = {
      .rows = "dead_letters", .next = "older", .max_per_page = 200};
  static const struct api_column columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},           {"ID", "id", TABLE_NUMBER},
      {"PARTITION", "partition", TABLE_NUMBER}, {"OFFSET", "offset", TABLE_NUMBER},
      {"ATTEMPTS", "attempts", TABLE_NUMBER},   {"FAILED AT", "failed_at", TABLE_TEXT},
      {"TASK", "event_type", TABLE_TEXT},       {"ERROR", "error", TABLE_FIRST_LINE},
  };
  visit.route = "GET /queues/{group}/topics/{topic}/dead-letters";
  visit.continuation = "before";
  visit.listing = &listing;
  return visit_topics(visit, words, argv, collect_pages, API_COLUMNS(columns));
}

int cmd_queue_jobs(struct cli *cli, int argc, char **argv) {
  struct visit visit = {.cli = cli, .limit = DEFAULT_LIMIT};
  const struct option_spec options[] = {
      {0, "state", "STATE", OPTION_TEXT, &visit.state, 0, 0,
       "Only jobs that are scheduled, waiting, running, retrying or dead."},
      TASK_OPTION(visit),
      {'n', "limit", "N", OPTION_INTEGER, &visit.limit, 1, MAX_LIMIT,
       "Show at most N jobs per topic. Default: 100."},
  };
  struct option_usage usage = {
      .command = "queue jobs",
      .synopsis = "GROUP [TOPIC] [options]",
      .description =
          "Lists the jobs that are not settled. UNTIL is the end of the delay, lease or backoff. "
          "With --json, each job has its partition and offset, and the first 256 characters of its "
          "key and payload. With --state dead, it is the same as: pgcursus queue dead-letters",
      .examples =
          "  pgcursus queue jobs mailers\n  pgcursus queue jobs mailers --state retrying --task "
          "send_welcome\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  if (visit.state && strcmp(visit.state, "dead") == 0) {
    visit.state = NULL;
    return list_dead_letters(visit, words, argv);
  }
  return list_unsettled_jobs(visit, words, argv);
}

int cmd_queue_dead_letters(struct cli *cli, int argc, char **argv) {
  struct visit visit = {.cli = cli, .limit = DEFAULT_LIMIT};
  const struct option_spec options[] = {
      TASK_OPTION(visit),
      {'n', "limit", "N", OPTION_INTEGER, &visit.limit, 1, MAX_LIMIT,
       "Show at most N dead letters per topic. Default: 100."},
  };
  struct option_usage usage = {
      .command = "queue dead-letters",
      .synopsis = "GROUP [TOPIC] [options]",
      .description =
          "Lists the failed jobs that have not been redriven or discarded, newest first. With "
          "--json, "
          "each has the first 4,096 characters of its key and payload.",
      .examples =
          "  pgcursus queue dead-letters mailers\n"
          "  pgcursus queue dead-letters mailers -n 1000 --json | jq .error | sort | uniq -c\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  return list_dead_letters(visit, words, argv);
}

int cmd_queue_job(struct cli *cli, int argc, char **argv) {
  static const struct api_column properties[] = {
      {"ID", "id", TABLE_NUMBER},
      {"STATE", "state", TABLE_TEXT},
      {"ATTEMPTS", "attempts", TABLE_NUMBER},
      {"LAST ERROR", "error", TABLE_TEXT},
      {"UNTIL", "until", TABLE_TEXT},
      {"MEMBER", "member", TABLE_TEXT},
      {"PARTITION", "partition", TABLE_NUMBER},
      {"OFFSET", "offset", TABLE_NUMBER},
      {"TIMESTAMP", "timestamp", TABLE_TEXT},
      {"TASK", "event_type", TABLE_TEXT},
      {"METADATA", "metadata", TABLE_TEXT},
      {"HEADERS", "headers", TABLE_TEXT},
      {"KEY", "key", TABLE_TEXT},
      {"PAYLOAD BYTES", "payload_bytes", TABLE_NUMBER},
      {"PAYLOAD", "payload", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "queue job",
      .synopsis = "GROUP [TOPIC] ID",
      .description =
          "Shows a job in any state, with the first 65,536 characters of its key and payload. The "
          "ID is the result of publish(), and negative for a record that was written otherwise. "
          "TOPIC may be omitted if the queue has only one.",
      .examples = "  pgcursus queue job mailers 4711\n  pgcursus queue job mailers mails 4711\n",
      .takes_negative_numbers = true,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 3, &words, &status)) return status;
  status = check_ids(argv + words - 1, 1);
  if (status != EXIT_DONE) return status;
  struct json_object *topics = group_topics(cli, argv[0], words == 3 ? argv[1] : NULL, &status);
  if (status != EXIT_DONE) return status;
  struct json_object *job = NULL;
  if (api_length(topics) > 1) {
    status = cli_error("queue \"%s\" has several topics: specify one before the job ID", argv[0]);
  } else {
    const char *topic = json_object_get_string(json_object_array_get_idx(topics, 0));
    status = api_request(cli, "GET /queues/{group}/topics/{topic}/jobs/{id}",
                         API_FIELDS({"group", argv[0]}, {"topic", topic}, {"id", argv[words - 1]}),
                         &job);
  }
  json_object_put(topics);
  if (status != EXIT_DONE) return status;
  status = api_print_object(cli, job, API_COLUMNS(properties));
  json_object_put(job);
  return status;
}

/* ---- queue retry and queue cancel ------------------------------------------------------------ */

static int change_selected_jobs(const struct visit *visit) {
  int status = EXIT_DONE, failed = 0, dead = 0;
  for (int first = 0; first < visit->id_count && status == EXIT_DONE; first += IDS_PER_REQUEST) {
    struct json_object *response;
    status = request_topic(visit, NULL, 0, first, &response);
    add_rows(visit, api_member(response, "jobs"));
    json_object_put(response);
  }
  for (size_t i = 0; i < api_length(visit->rows); i++) {
    struct json_object *row = json_object_array_get_idx(visit->rows, i);
    failed += !api_flag(row, "is_done");
    dead += strcmp(group_text(row, "state"), "dead") == 0;
  }
  if (status != EXIT_DONE || failed == 0) return status;
  (void)cli_error(
      "%d of %zu jobs could not be changed in their state%s", failed, api_length(visit->rows),
      dead ? ". For a dead job, run: pgcursus queue redrive, or pgcursus queue discard" : "");
  return EXIT_REJECTED;
}

static int change_jobs(struct cli *cli, int argc, char **argv, struct option_usage usage,
                       const char *route) {
  static const struct api_column columns[] = {
      {"ID", "id", TABLE_NUMBER}, {"DONE", "is_done", TABLE_FLAG}, {"STATE", "state", TABLE_TEXT}};
  usage.synopsis = "GROUP TOPIC ID ...";
  usage.takes_negative_numbers = true;
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 3, -1, &words, &status)) return status;
  return visit_topics((struct visit){.cli = cli, .route = route}, words, argv, change_selected_jobs,
                      API_COLUMNS(columns));
}

int cmd_queue_retry(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue retry",
      .description =
          "Ends the backoff of retrying jobs, so that workers receive them now. The exit status is "
          "1 if a job was not in a backoff. For dead jobs, see: pgcursus queue redrive",
      .examples = "  pgcursus queue retry mailers mails 4711\n",
  };
  return change_jobs(cli, argc, argv, usage, "POST /queues/{group}/topics/{topic}/retry");
}

int cmd_queue_cancel(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue cancel",
      .description =
          "Cancels jobs that are scheduled, waiting or retrying. Other groups still receive them. "
          "The exit status is 1 if a job is running, completed, dead or unknown.",
      .examples = "  pgcursus queue cancel mailers mails 4711 4712\n",
  };
  return change_jobs(cli, argc, argv, usage, "POST /queues/{group}/topics/{topic}/cancel");
}

/* ---- dead letters ---------------------------------------------------------------------------- */

/* Repeats the request until it has examined all dead letters, and adds to the counts. */
static int settle_in_steps(const struct visit *visit, int first_id, int64_t *settled,
                           int64_t *skipped) {
  struct json_object *step = NULL;
  int status;
  do {
    struct json_object *previous = step;
    status = request_topic(visit, api_member(previous, "continue_before"), 0, first_id, &step);
    json_object_put(previous);
    *settled += api_integer(step, visit->counted);
  } while (api_member(step, "continue_before"));
  *skipped += api_integer(step, "skipped"); /* each step counts those of the earlier ones again */
  json_object_put(step);
  return status;
}

static int settle_dead_letters(const struct visit *visit) {
  int64_t settled = 0, skipped = 0;
  int status, first = 0;
  do {
    status = settle_in_steps(visit, first, &settled, &skipped);
    first += IDS_PER_REQUEST;
  } while (first < visit->id_count && status == EXIT_DONE);
  if (status != EXIT_DONE && settled == 0) return status;
  struct json_object *row = API_FIELDS({"topic", visit->topic});
  json_object_object_add(row, visit->counted, json_object_new_int64(settled));
  if (strcmp(visit->counted, "redriven") == 0) {
    json_object_object_add(row, "skipped", json_object_new_int64(skipped));
  }
  json_object_array_add(visit->rows, row);
  if (status != EXIT_DONE || settled >= visit->id_count) return status;
  (void)cli_error("%" PRId64
                  " of %d jobs could not be %s. To see a job's state, run: pgcursus queue job",
                  visit->id_count - settled, visit->id_count, visit->counted);
  return EXIT_REJECTED;
}

int cmd_queue_redrive(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"TOPIC", "topic", TABLE_TEXT},
                                              {"REDRIVEN", "redriven", TABLE_NUMBER},
                                              {"SKIPPED", "skipped", TABLE_NUMBER}};
  struct option_usage usage = {
      .command = "queue redrive",
      .synopsis = "GROUP [TOPIC [ID ...]]",
      .description =
          "Returns all dead letters of a work queue, or those of the given jobs, to that queue, "
          "where they start again at attempt 1. No other group receives them. A dead letter is "
          "skipped if the queue was rewound and has not settled its offset yet, or if a client "
          "wrote it.",
      .examples =
          "  pgcursus queue redrive mailers\n  pgcursus queue redrive mailers mails 4711 4712\n",
      .takes_negative_numbers = true,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  const struct visit visit = {.cli = cli,
                              .route = "POST /queues/{group}/topics/{topic}/redrive",
                              .continuation = "before",
                              .counted = "redriven"};
  return visit_topics(visit, words, argv, settle_dead_letters, API_COLUMNS(columns));
}

int cmd_queue_discard(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"TOPIC", "topic", TABLE_TEXT},
                                              {"DISCARDED", "discarded", TABLE_NUMBER}};
  struct visit visit = {.cli = cli,
                        .route = "POST /queues/{group}/topics/{topic}/discard",
                        .continuation = "before",
                        .counted = "discarded"};
  const struct option_spec options[] = {{0, "all", NULL, OPTION_FLAG, &visit.selects_all, 0, 0,
                                         "Discard all dead letters of the queue, or of TOPIC."}};
  struct option_usage usage = {
      .command = "queue discard",
      .synopsis = "GROUP [TOPIC [ID ...]] [options]",
      .description =
          "Discards dead letters, which then cannot be redriven. Their records stay in the "
          "dead-letter topic until retention removes them.",
      .examples =
          "  pgcursus queue discard mailers mails 4711 4712\n  pgcursus queue discard mailers "
          "--all\n",
      .options = options,
      .option_count = 1,
      .takes_negative_numbers = true,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  if (visit.selects_all == (words > 2))
    return cli_error("specify either a topic and job IDs, or --all");
  return visit_topics(visit, words, argv, settle_dead_letters, API_COLUMNS(columns));
}
