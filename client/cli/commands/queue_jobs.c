/* The `queue` commands that list, show and change jobs. `python -m pgcursus queue` has the same
 * arguments and exit statuses (client/python/pgcursus/_queue_command.py). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/buffer.h"
#include "cli.h"
#include "groups.h"

enum {
  DEFAULT_LIMIT = 100,
  MAX_LIMIT = 100000,
  IDS_PER_REQUEST = 100, /* the limit of the API */
  TASK_SAMPLE = 200,     /* jobs whose tasks are named if --task matches none */
};

/* ---- selecting jobs -------------------------------------------------------------------------- */

/* A command's way through the topics of a queue. */
struct visit {
  struct cli *cli;
  const char *group;
  const char *named_topic;  /* the argument TOPIC, or NULL */
  const char *topic;        /* the current one */
  const char *state, *task; /* NULL: any */
  int64_t limit;            /* of listed jobs per topic */
  char **ids;               /* of the selected jobs */
  int id_count;             /* 0: none were selected */
  bool selects_all;         /* --all */
  const struct action *action;
  int64_t found;                   /* jobs that were listed, in all topics */
  int64_t changed, skipped;        /* in the current topic */
  struct json_object *other_tasks; /* the names of tasks that --task did not match */
  struct json_object *rows;        /* the output */
};

typedef int visit_topic(struct visit *visit);
typedef int visit_jobs(struct visit *visit, struct json_object *jobs);

/* A route that returns pages of jobs. */
struct listing {
  const char *route;
  const char *rows;         /* the member with the jobs */
  const char *next;         /* the member that continues the list; null on the last page */
  const char *continuation; /* the parameter for that member */
  int64_t max_per_page;
};

static const struct listing unsettled_jobs = {.route = "GET /queues/{group}/topics/{topic}/jobs",
                                              .rows = "jobs",
                                              .next = "next_page",
                                              .continuation = "page",
                                              .max_per_page = 1000};
static const struct listing dead_jobs = {.route = "GET /queues/{group}/topics/{topic}/dead-letters",
                                         .rows = "dead_letters",
                                         .next = "older",
                                         .continuation = "before",
                                         .max_per_page = 200};

static bool contains(struct json_object *names, const char *name) {
  for (size_t i = 0; i < api_length(names); i++) {
    if (strcmp(json_object_get_string(json_object_array_get_idx(names, i)), name) == 0) return true;
  }
  return false;
}

static int note_other_tasks(struct visit *visit, const struct listing *listing, const char *state) {
  struct json_object *page,
      *parameters = API_FIELDS({"group", visit->group}, {"topic", visit->topic}, {"state", state});
  json_object_object_add(parameters, "limit", json_object_new_int(TASK_SAMPLE));
  int status = api_request(visit->cli, listing->route, parameters, &page);
  struct json_object *jobs = api_member(page, listing->rows);
  for (size_t i = 0; i < api_length(jobs); i++) {
    const char *task = group_text(json_object_array_get_idx(jobs, i), "event_type");
    if (*task && !contains(visit->other_tasks, task))
      json_object_array_add(visit->other_tasks, json_object_new_string(task));
  }
  json_object_put(page);
  return status;
}

/* Calls `on_jobs` with each page of the topic's jobs in `state`, up to the visit's limit. NULL
 * means all states but "dead". A page can be short or empty without being the last. */
static int visit_pages(struct visit *visit, const char *state, visit_jobs *on_jobs) {
  const struct listing *listing = &unsettled_jobs;
  if (state && strcmp(state, "dead") == 0) {
    listing = &dead_jobs;
    state = NULL;
  }
  struct json_object *page = NULL;
  int64_t left = visit->limit;
  int status;
  do {
    struct json_object *parameters = API_FIELDS({"group", visit->group}, {"topic", visit->topic},
                                                {"state", state}, {"task", visit->task});
    struct json_object *from = json_object_get(api_member(page, listing->next));
    if (from) json_object_object_add(parameters, listing->continuation, from);
    int64_t size = left < listing->max_per_page ? left : listing->max_per_page;
    json_object_object_add(parameters, "limit", json_object_new_int64(size));
    json_object_put(page);
    status = api_request(visit->cli, listing->route, parameters, &page);
    struct json_object *jobs = api_member(page, listing->rows);
    left -= (int64_t)api_length(jobs);
    visit->found += (int64_t)api_length(jobs);
    if (status == EXIT_DONE) status = on_jobs(visit, jobs);
  } while (status == EXIT_DONE && left > 0 && api_member(page, listing->next));
  if (status == EXIT_DONE && api_member(page, listing->next))
    cli_notice(visit->cli, "%s may have more jobs; see --limit", visit->topic);
  json_object_put(page);
  if (status != EXIT_DONE || !visit->task || visit->found > 0) return status;
  return note_other_tasks(visit, listing, state);
}

static int compare_names(const void *left, const void *right) {
  return strcmp(json_object_get_string(*(struct json_object *const *)left),
                json_object_get_string(*(struct json_object *const *)right));
}

static void report_unknown_task(const struct visit *visit) {
  struct buffer names = {0};
  json_object_array_sort(visit->other_tasks, compare_names);
  for (size_t i = 0; i < api_length(visit->other_tasks); i++) {
    buffer_append_format(&names, "%s%s", i ? ", " : ". There are jobs of ",
                         json_object_get_string(json_object_array_get_idx(visit->other_tasks, i)));
  }
  cli_notice(visit->cli, "no job of task \"%s\" was found%.*s", visit->task,
             SLICE_PRINT(buffer_slice(&names)));
  buffer_release(&names);
}

static bool is_number(const char *word) {
  word += *word == '-';
  return *word && word[strspn(word, "0123456789")] == '\0';
}

static bool is_id(const char *word) {
  errno = 0;
  (void)strtoll(word, NULL, 10);
  return is_number(word) && errno == 0;
}

/* Resolves the words "GROUP [TOPIC] [ID ...]". If the command takes IDs, a number in the place of
 * TOPIC is one, unless a topic has that name. Checks all IDs, before any request changes a job.
 * Returns the exit status. The caller releases `*topics`, also after an error. */
static int select_jobs(struct visit *visit, int words, char **argv, bool takes_ids,
                       struct json_object **topics) {
  int status;
  *topics = NULL;
  if (visit->task && !*visit->task) return cli_error("invalid task \"\": expected a name");
  visit->group = argv[0];
  bool names_topic = words > 1 && !(takes_ids && is_number(argv[1]));
  *topics = group_topics(visit->cli, visit->group, names_topic ? argv[1] : NULL, &status);
  if (status != EXIT_DONE) return status;
  if (words > 1 && !names_topic && contains(*topics, argv[1])) {
    names_topic = true;
    json_object_put(*topics);
    *topics = group_topics(visit->cli, visit->group, argv[1], &status);
  }
  visit->named_topic = names_topic ? argv[1] : NULL;
  visit->ids = argv + 1 + names_topic;
  visit->id_count = words - 1 - names_topic;
  for (int i = 0; i < visit->id_count; i++) {
    if (!is_id(visit->ids[i]))
      return cli_error("invalid job ID \"%s\": expected a 64-bit integer", visit->ids[i]);
  }
  if (visit->id_count > 0 && api_length(*topics) > 1)
    return cli_error("queue \"%s\" has several topics: specify one before the job ID", argv[0]);
  return status;
}

/* Calls `on_topic` for each topic. Prints the rows that it has added, even if it then fails. */
static int visit_topics(struct visit *visit, struct json_object *topics, visit_topic *on_topic,
                        const struct api_column *columns, size_t count) {
  int status = EXIT_DONE;
  visit->rows = json_object_new_array();
  visit->other_tasks = json_object_new_array();
  for (size_t i = 0; i < api_length(topics) && status == EXIT_DONE; i++) {
    visit->topic = json_object_get_string(json_object_array_get_idx(topics, i));
    status = on_topic(visit);
  }
  if (status == EXIT_DONE || api_length(visit->rows) > 0) {
    int printed = api_print_list(visit->cli, visit->rows, columns, count);
    if (status == EXIT_DONE) status = printed;
  }
  if (status == EXIT_DONE && visit->task && visit->found == 0) report_unknown_task(visit);
  json_object_put(visit->other_tasks);
  json_object_put(visit->rows);
  return status;
}

/* Adds the jobs to the output, with their topic. */
static int add_rows(struct visit *visit, struct json_object *jobs) {
  for (size_t i = 0; i < api_length(jobs); i++) {
    struct json_object *job = json_object_array_get_idx(jobs, i);
    json_object_object_add(job, "topic", json_object_new_string(visit->topic));
    json_object_array_add(visit->rows, json_object_get(job));
  }
  return EXIT_DONE;
}

/* ---- queue jobs, queue dead-letters and queue job -------------------------------------------- */

#define TASK_OPTION(visit)                                       \
  {                                                              \
    0, "task", "TASK", OPTION_TEXT, &(visit).task, 0, 0,         \
        "Only the jobs of this task, which is their event type." \
  }

static int list_topic(struct visit *visit) {
  return visit_pages(visit, visit->state, add_rows);
}

static int list_jobs(struct visit *visit, int words, char **argv) {
  static const struct api_column unsettled_columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},   {"ID", "id", TABLE_NUMBER},
      {"STATE", "state", TABLE_TEXT},   {"ATTEMPTS", "attempts", TABLE_NUMBER},
      {"UNTIL", "until", TABLE_TEXT},   {"TASK", "event_type", TABLE_TEXT},
      {"MEMBER", "member", TABLE_TEXT}, {"LAST ERROR", "error", TABLE_FIRST_LINE},
  };
  static const struct api_column dead_columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},           {"ID", "id", TABLE_NUMBER},
      {"PARTITION", "partition", TABLE_NUMBER}, {"OFFSET", "offset", TABLE_NUMBER},
      {"ATTEMPTS", "attempts", TABLE_NUMBER},   {"FAILED AT", "failed_at", TABLE_TEXT},
      {"TASK", "event_type", TABLE_TEXT},       {"ERROR", "error", TABLE_FIRST_LINE},
  };
  struct json_object *topics;
  int status = select_jobs(visit, words, argv, false, &topics);
  if (status == EXIT_DONE && visit->state && strcmp(visit->state, "dead") == 0) {
    status = visit_topics(visit, topics, list_topic, API_COLUMNS(dead_columns));
  } else if (status == EXIT_DONE) {
    status = visit_topics(visit, topics, list_topic, API_COLUMNS(unsettled_columns));
  }
  json_object_put(topics);
  return status;
}

static bool is_listed_state(const char *state) {
  static const char *const states[] = {"scheduled", "waiting", "running", "retrying", "dead"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    if (strcmp(state, states[i]) == 0) return true;
  }
  return false;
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
  if (visit.state && !is_listed_state(visit.state)) {
    return cli_error(
        "invalid job state \"%s\": expected scheduled, waiting, running, retrying or dead",
        visit.state);
  }
  return list_jobs(&visit, words, argv);
}

int cmd_queue_dead_letters(struct cli *cli, int argc, char **argv) {
  struct visit visit = {.cli = cli, .state = "dead", .limit = DEFAULT_LIMIT};
  const struct option_spec options[] = {
      TASK_OPTION(visit),
      {'n', "limit", "N", OPTION_INTEGER, &visit.limit, 1, MAX_LIMIT,
       "Show at most N dead letters per topic. Default: 100."},
  };
  struct option_usage usage = {
      .command = "queue dead-letters",
      .synopsis = "GROUP [TOPIC] [options]",
      .description =
          "Lists the failed jobs that have not been retried or discarded, newest first. With "
          "--json, each has the first 4,096 characters of its key and payload.",
      .examples =
          "  pgcursus queue dead-letters mailers\n"
          "  pgcursus queue dead-letters mailers -n 1000 --json | jq .error | sort | uniq -c\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  return list_jobs(&visit, words, argv);
}

static int request_job(const struct visit *visit, const char *id, struct json_object **job) {
  return api_request(visit->cli, "GET /queues/{group}/topics/{topic}/jobs/{id}",
                     API_FIELDS({"group", visit->group}, {"topic", visit->topic}, {"id", id}), job);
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
  struct visit visit = {.cli = cli};
  struct json_object *topics, *job = NULL;
  status = select_jobs(&visit, words, argv, true, &topics);
  if (status == EXIT_DONE && visit.id_count != 1)
    status = cli_error("specify one job ID (see: pgcursus queue job --help)");
  if (status == EXIT_DONE) {
    visit.topic = json_object_get_string(json_object_array_get_idx(topics, 0));
    status = request_job(&visit, visit.ids[0], &job);
  }
  json_object_put(topics);
  if (status != EXIT_DONE) return status;
  status = api_print_object(cli, job, API_COLUMNS(properties));
  if (!cli->json && strcmp(group_text(job, "state"), "completed") == 0)
    cli_notice(cli, "a queue does not keep the attempts or the end time of a completed job");
  json_object_put(job);
  return status;
}

/* ---- queue retry, queue cancel and queue discard --------------------------------------------- */

/* The API has separate routes for unsettled jobs and for dead jobs. An action uses one or both. */
struct action {
  const char *participle, *heading; /* of the count of changed jobs */
  const char *required_states;      /* for the error message */
  const char *unsettled_route;      /* NULL: it does not apply to unsettled jobs */
  const char *unsettled_state;      /* in which --task and --all look; NULL: any */
  const char *dead_route;           /* NULL: it does not apply to dead jobs */
  const char *dead_count;           /* the member of that route's response */
  bool dead_needs_all;              /* without IDs, that route requires the parameter `all` */
};

static const struct action retry = {
    .participle = "retried",
    .heading = "RETRIED",
    .required_states = "dead, in a backoff or postponed",
    .unsettled_route = "POST /queues/{group}/topics/{topic}/retry",
    .unsettled_state = "retrying",
    .dead_route = "POST /queues/{group}/topics/{topic}/redrive",
    .dead_count = "redriven",
};
static const struct action cancel = {
    .participle = "cancelled",
    .heading = "CANCELLED",
    .required_states = "scheduled, waiting or retrying. For a dead job, use \"discard\"",
    .unsettled_route = "POST /queues/{group}/topics/{topic}/cancel",
};
static const struct action discard = {
    .participle = "discarded",
    .heading = "DISCARDED",
    .required_states = "dead. For a job that is still to run, use \"cancel\"",
    .dead_route = "POST /queues/{group}/topics/{topic}/discard",
    .dead_count = "discarded",
    .dead_needs_all = true,
};

/* Returns the parameters of a request for the jobs from `first` on, as many as fit. */
static struct json_object *job_fields(const struct visit *visit, struct json_object *jobs,
                                      size_t first) {
  struct json_object *parameters = API_FIELDS({"group", visit->group}, {"topic", visit->topic});
  struct json_object *ids = json_object_new_array();
  for (size_t i = first; i < api_length(jobs) && i < first + IDS_PER_REQUEST; i++) {
    json_object_array_add(ids,
                          json_object_get(api_member(json_object_array_get_idx(jobs, i), "id")));
  }
  json_object_object_add(parameters, "ids", ids);
  return parameters;
}

/* Repeats the request until it has examined all dead letters. Releases `parameters`. */
static int settle_in_steps(struct visit *visit, struct json_object *parameters) {
  struct json_object *step = NULL;
  int status;
  do {
    struct json_object *request = NULL;
    if (json_object_deep_copy(parameters, &request, NULL) != 0) abort();
    struct json_object *before = json_object_get(api_member(step, "continue_before"));
    if (before) json_object_object_add(request, "before", before);
    json_object_put(step);
    status = api_request(visit->cli, visit->action->dead_route, request, &step);
    visit->changed += api_integer(step, visit->action->dead_count);
  } while (api_member(step, "continue_before"));
  visit->skipped += api_integer(step, "skipped"); /* each step counts the earlier ones again */
  json_object_put(step);
  json_object_put(parameters);
  return status;
}

static int change_dead_jobs(struct visit *visit, struct json_object *jobs) {
  int status = EXIT_DONE;
  for (size_t first = 0; first < api_length(jobs) && status == EXIT_DONE;
       first += IDS_PER_REQUEST) {
    status = settle_in_steps(visit, job_fields(visit, jobs, first));
  }
  return status;
}

static bool is_dead(struct json_object *job) {
  return strcmp(group_text(job, "state"), "dead") == 0;
}

/* Retries the jobs that the route for unsettled jobs has reported as dead, and updates their rows.
 * The response only counts them, so the rows come from a second look if any was left out. */
static int retry_dead_jobs(const struct visit *visit, struct json_object *results) {
  struct visit batch = {
      .cli = visit->cli, .group = visit->group, .topic = visit->topic, .action = visit->action};
  struct json_object *jobs = json_object_new_array();
  for (size_t i = 0; i < api_length(results); i++) {
    struct json_object *job = json_object_array_get_idx(results, i);
    if (is_dead(job)) json_object_array_add(jobs, json_object_get(job));
  }
  int status = change_dead_jobs(&batch, jobs);
  bool has_changed_all = batch.skipped == 0 && batch.changed >= (int64_t)api_length(jobs);
  for (size_t i = 0; i < api_length(jobs) && status == EXIT_DONE; i++) {
    struct json_object *job = json_object_array_get_idx(jobs, i), *current = NULL;
    if (!has_changed_all) status = request_job(visit, group_text(job, "id"), &current);
    if (status == EXIT_DONE && (has_changed_all || !is_dead(current))) {
      json_object_object_add(job, "is_done", json_object_new_boolean(true));
      json_object_object_add(job, "state", json_object_new_string("waiting"));
    }
    json_object_put(current);
  }
  json_object_put(jobs);
  return status;
}

/* Jobs that were selected by their IDs can also be dead, and each gets a row in the output. */
static int change_unsettled_jobs(struct visit *visit, struct json_object *jobs) {
  int status = EXIT_DONE;
  for (size_t first = 0; first < api_length(jobs) && status == EXIT_DONE;
       first += IDS_PER_REQUEST) {
    struct json_object *response;
    status = api_request(visit->cli, visit->action->unsettled_route, job_fields(visit, jobs, first),
                         &response);
    struct json_object *results = api_member(response, "jobs");
    if (status == EXIT_DONE && visit->action->dead_route) status = retry_dead_jobs(visit, results);
    for (size_t i = 0; i < api_length(results); i++) {
      struct json_object *job = json_object_array_get_idx(results, i);
      visit->changed += api_flag(job, "is_done");
      visit->skipped += !api_flag(job, "is_done");
    }
    if (visit->id_count > 0) (void)add_rows(visit, results);
    json_object_put(response);
  }
  return status;
}

/* Adds a row with the topic's counts, unless an error has prevented any change. */
static int add_counts(struct visit *visit, int status) {
  if (status != EXIT_DONE && visit->changed == 0) return status;
  struct json_object *row = API_FIELDS({"topic", visit->topic});
  json_object_object_add(row, visit->action->participle, json_object_new_int64(visit->changed));
  json_object_object_add(row, "skipped", json_object_new_int64(visit->skipped));
  json_object_array_add(visit->rows, row);
  return status;
}

/* Returns an array of objects with the member `id`, one for each distinct ID. */
static struct json_object *selected_jobs(const struct visit *visit) {
  struct json_object *jobs = json_object_new_array(), *seen = json_object_new_object();
  for (int i = 0; i < visit->id_count; i++) {
    char id[sizeof "-9223372036854775808"]; /* without leading zeros */
    snprintf(id, sizeof id, "%lld", strtoll(visit->ids[i], NULL, 10));
    if (json_object_object_get_ex(seen, id, NULL)) continue;
    json_object_object_add(seen, id, NULL);
    json_object_array_add(jobs, API_FIELDS({"id", id}));
  }
  json_object_put(seen);
  return jobs;
}

static int change_selected(struct visit *visit) {
  const struct action *action = visit->action;
  struct json_object *jobs = selected_jobs(visit);
  int64_t count = (int64_t)api_length(jobs);
  int status;
  if (action->unsettled_route) {
    status = change_unsettled_jobs(visit, jobs);
  } else {
    status = change_dead_jobs(visit, jobs);
    visit->skipped = count > visit->changed ? count - visit->changed : 0;
    status = add_counts(visit, status);
  }
  json_object_put(jobs);
  if (status != EXIT_DONE || visit->skipped == 0) return status;
  (void)cli_error("%" PRId64 " of %" PRId64 " jobs could not be %s: a job must be %s",
                  visit->skipped, count, action->participle, action->required_states);
  return EXIT_REJECTED;
}

/* A dead letter that a client wrote has no job ID, so no request can select it. */
static int change_listed_dead_jobs(struct visit *visit, struct json_object *jobs) {
  struct json_object *with_ids = json_object_new_array();
  for (size_t i = 0; i < api_length(jobs); i++) {
    struct json_object *job = json_object_array_get_idx(jobs, i);
    if (api_member(job, "id")) json_object_array_add(with_ids, json_object_get(job));
  }
  visit->skipped += (int64_t)(api_length(jobs) - api_length(with_ids));
  int status = change_dead_jobs(visit, with_ids);
  json_object_put(with_ids);
  return status;
}

/* Dead jobs come last. A retried one could otherwise fail again, and be retried a second time. */
static int change_matching(struct visit *visit) {
  const struct action *action = visit->action;
  int status = EXIT_DONE;
  visit->changed = 0;
  visit->skipped = 0;
  if (action->unsettled_route)
    status = visit_pages(visit, action->unsettled_state, change_unsettled_jobs);
  if (status != EXIT_DONE || !action->dead_route) return add_counts(visit, status);
  if (visit->task) return add_counts(visit, visit_pages(visit, "dead", change_listed_dead_jobs));
  status = settle_in_steps(visit, API_FIELDS({"group", visit->group}, {"topic", visit->topic},
                                             {"all", action->dead_needs_all ? "true" : NULL}));
  return add_counts(visit, status);
}

static int change_topics(struct visit *visit, struct json_object *topics) {
  static const struct api_column job_columns[] = {
      {"ID", "id", TABLE_NUMBER}, {"DONE", "is_done", TABLE_FLAG}, {"STATE", "state", TABLE_TEXT}};
  const struct api_column count_columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},
      {visit->action->heading, visit->action->participle, TABLE_NUMBER},
      {"SKIPPED", "skipped", TABLE_NUMBER}};
  int selectors = (visit->id_count > 0) + (visit->task != NULL) + visit->selects_all;
  if (selectors == 0 && visit->named_topic) { /* which may be a mistyped ID */
    return cli_error("specify either job IDs, --task or --all for topic \"%s\"",
                     visit->named_topic);
  }
  if (selectors != 1) return cli_error("specify either job IDs, --task or --all");
  if (visit->id_count == 0)
    return visit_topics(visit, topics, change_matching, API_COLUMNS(count_columns));
  if (visit->action->unsettled_route)
    return visit_topics(visit, topics, change_selected, API_COLUMNS(job_columns));
  return visit_topics(visit, topics, change_selected, API_COLUMNS(count_columns));
}

static int change_jobs(struct cli *cli, int argc, char **argv, struct option_usage usage,
                       const struct action *action) {
  struct visit visit = {.cli = cli, .action = action, .limit = INT64_MAX};
  const struct option_spec options[] = {
      TASK_OPTION(visit),
      {0, "all", NULL, OPTION_FLAG, &visit.selects_all, 0, 0, "The jobs of all tasks."},
  };
  usage.synopsis = "GROUP [TOPIC] [ID ...] [options]";
  usage.options = options;
  usage.option_count = sizeof options / sizeof *options;
  usage.takes_negative_numbers = true;
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  struct json_object *topics;
  status = select_jobs(&visit, words, argv, true, &topics);
  if (status == EXIT_DONE) status = change_topics(&visit, topics);
  json_object_put(topics);
  return status;
}

#define SELECTION                                                                                 \
  " Specify either job IDs, --task or --all. TOPIC may be omitted, unless there are IDs and the " \
  "queue has several topics. The exit status is 1 if a job with a given ID is in another state."

int cmd_queue_retry(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue retry",
      .description =
          "Runs failed jobs now. A dead job returns to this queue alone, and starts again at "
          "attempt 1. The backoff of a retrying job ends." SELECTION,
      .examples =
          "  pgcursus queue retry mailers 4711\n"
          "  pgcursus queue retry mailers --task send_welcome\n"
          "  pgcursus queue retry mailers --all\n",
  };
  return change_jobs(cli, argc, argv, usage, &retry);
}

int cmd_queue_cancel(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue cancel",
      .description =
          "Cancels jobs that are scheduled, waiting or retrying. Other groups still "
          "receive them." SELECTION,
      .examples =
          "  pgcursus queue cancel mailers 4711 4712\n"
          "  pgcursus queue cancel mailers --task send_welcome\n",
  };
  return change_jobs(cli, argc, argv, usage, &cancel);
}

int cmd_queue_discard(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue discard",
      .description =
          "Discards dead jobs, which then cannot be retried. Their records stay in the "
          "dead-letter topic until retention removes them." SELECTION,
      .examples =
          "  pgcursus queue discard mailers 4711 4712\n"
          "  pgcursus queue discard mailers --all\n",
  };
  return change_jobs(cli, argc, argv, usage, &discard);
}
