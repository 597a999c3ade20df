/* The `queue` commands that list, show and change jobs. `python -m pgcursus queue` has the same
 * arguments, except --interactive, and exit statuses (client/python/pgcursus/_queue_command.py). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/buffer.h"
#include "base/memory.h"
#include "cli.h"
#include "effects.h"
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
  const char *named_topic;        /* the argument TOPIC, or NULL */
  const char *topic;              /* the current one */
  const char *state, *task, *key; /* NULL: any */
  const struct listing *listing;  /* of a command that lists */
  int64_t limit;                  /* of listed jobs per topic */
  char **ids;                     /* of the selected jobs */
  int id_count;                   /* 0: none were selected */
  bool selects_all;               /* --all */
  bool asks;                      /* --interactive */
  const struct action *action;
  int64_t found;                   /* jobs that were selected, in all topics */
  int64_t changed, skipped;        /* in the current topic */
  struct json_object *other_tasks; /* the names of tasks that --task did not match */
  struct json_object *rows;        /* the output */
};

typedef int visit_topic(struct visit *visit);

/* A route that returns pages of jobs or attempts. */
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
static const struct listing ended_attempts = {.route = "GET /queues/{group}/topics/{topic}/history",
                                              .rows = "attempts",
                                              .next = "next_page",
                                              .continuation = "page",
                                              .max_per_page = 1000};

static bool contains(struct json_object *names, const char *name) {
  for (size_t i = 0; i < api_length(names); i++) {
    if (strcmp(json_object_get_string(json_object_array_get_idx(names, i)), name) == 0) return true;
  }
  return false;
}

/* NULL means all states but "dead". */
static const struct listing *listing_of(const char *state) {
  return state && strcmp(state, "dead") == 0 ? &dead_jobs : &unsettled_jobs;
}

static int note_other_tasks(struct visit *visit, const char *state) {
  const struct listing *listing = listing_of(state);
  struct json_object *page,
      *parameters = API_FIELDS({"group", visit->group}, {"topic", visit->topic},
                               {"state", listing == &dead_jobs ? NULL : state});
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

/* Adds the jobs to the output, with their topic. */
static void add_rows(struct visit *visit, struct json_object *jobs) {
  for (size_t i = 0; i < api_length(jobs); i++) {
    struct json_object *job = json_object_array_get_idx(jobs, i);
    json_object_object_add(job, "topic", json_object_new_string(visit->topic));
    json_object_array_add(visit->rows, json_object_get(job));
  }
}

static void note_missing_history(const struct visit *visit) {
  cli_notice(visit->cli,
             "queue \"%s\" keeps no history of attempts and results. To keep one, call "
             "configure_queue() with history => '7 days'",
             visit->group);
}

/* Adds the topic's jobs to the output, up to the visit's limit. A page can be short or empty
 * without being the last. */
static int list_topic(struct visit *visit) {
  const struct listing *listing = visit->listing;
  const char *state = listing == &dead_jobs ? NULL : visit->state;
  struct json_object *page = NULL;
  int64_t left = visit->limit;
  int status;
  do {
    struct json_object *parameters =
        API_FIELDS({"group", visit->group}, {"topic", visit->topic}, {"state", state},
                   {"task", visit->task}, {"key", visit->key});
    struct json_object *from = json_object_get(api_member(page, listing->next));
    if (from) json_object_object_add(parameters, listing->continuation, from);
    int64_t size = left < listing->max_per_page ? left : listing->max_per_page;
    json_object_object_add(parameters, "limit", json_object_new_int64(size));
    json_object_put(page);
    status = api_request(visit->cli, listing->route, parameters, &page);
    struct json_object *jobs = api_member(page, listing->rows);
    left -= (int64_t)api_length(jobs);
    visit->found += (int64_t)api_length(jobs);
    add_rows(visit, jobs);
  } while (status == EXIT_DONE && left > 0 && api_member(page, listing->next));
  if (status == EXIT_DONE && api_member(page, listing->next))
    cli_notice(visit->cli, "%s may have more %s; see --limit", visit->topic,
               listing == &ended_attempts ? "attempts" : "jobs");
  if (status == EXIT_DONE && !api_member(page, listing->rows)) {
    note_missing_history(visit);
    status = EXIT_REJECTED;
  }
  json_object_put(page);
  if (status != EXIT_DONE || !visit->task || visit->found > 0) return status;
  if (visit->key || listing == &ended_attempts) return status; /* the sample has no such filter */
  return note_other_tasks(visit, visit->state);
}

static int compare_names(const void *left, const void *right) {
  return strcmp(json_object_get_string(*(struct json_object *const *)left),
                json_object_get_string(*(struct json_object *const *)right));
}

/* A change fails if it has matched no job although other tasks have some, because the name may be
 * misspelled. Returns the exit status. */
static int report_unknown_task(const struct visit *visit) {
  struct buffer names = {0};
  json_object_array_sort(visit->other_tasks, compare_names);
  for (size_t i = 0; i < api_length(visit->other_tasks); i++) {
    buffer_append_format(&names, "%s%s", i ? ", " : ". There are jobs of ",
                         json_object_get_string(json_object_array_get_idx(visit->other_tasks, i)));
  }
  char *message = memory_format("no job of task \"%s\" was found%.*s", visit->task,
                                SLICE_PRINT(buffer_slice(&names)));
  bool fails = visit->action && names.length > 0;
  if (fails) {
    (void)cli_error("%s", message);
  } else {
    cli_notice(visit->cli, "%s", message);
  }
  free(message);
  buffer_release(&names);
  return fails ? EXIT_REJECTED : EXIT_DONE;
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
  if (status == EXIT_DONE && visit->task && visit->found == 0) status = report_unknown_task(visit);
  json_object_put(visit->other_tasks);
  json_object_put(visit->rows);
  return status;
}

/* ---- queue jobs, queue dead-letters, queue history and queue job ----------------------------- */

#define TASK_OPTION(visit) \
  { 0, "task", "TASK", OPTION_TEXT, &(visit).task, 0, 0, "Only the jobs with this event type." }
#define KEY_OPTION(visit) \
  { 0, "key", "KEY", OPTION_TEXT, &(visit).key, 0, 0, "Only this key." }
#define ATTEMPT_COLUMNS                                                     \
  {"ATTEMPT", "attempt", TABLE_NUMBER}, {"OUTCOME", "outcome", TABLE_TEXT}, \
      {"STARTED AT", "started_at", TABLE_TEXT}, {                           \
    "ENDED AT", "ended_at", TABLE_TEXT                                      \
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
  visit->listing = listing_of(visit->state);
  int status = select_jobs(visit, words, argv, false, &topics);
  if (status == EXIT_DONE && visit->listing == &dead_jobs) {
    status = visit_topics(visit, topics, list_topic, API_COLUMNS(dead_columns));
  } else if (status == EXIT_DONE) {
    status = visit_topics(visit, topics, list_topic, API_COLUMNS(unsettled_columns));
  }
  if (status == EXIT_DONE && visit->key && visit->found == 0)
    cli_notice(visit->cli, "for the ended attempts of a key, see: pgcursus queue history --key");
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
      KEY_OPTION(visit),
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
      KEY_OPTION(visit),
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

int cmd_queue_history(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},
      {"ID", "id", TABLE_NUMBER},
      ATTEMPT_COLUMNS,
      {"KEY", "key", TABLE_TEXT},
      {"TASK", "event_type", TABLE_TEXT},
      {"ERROR", "error", TABLE_FIRST_LINE},
  };
  struct visit visit = {.cli = cli, .listing = &ended_attempts, .limit = DEFAULT_LIMIT};
  const struct option_spec options[] = {
      TASK_OPTION(visit),
      KEY_OPTION(visit),
      {'n', "limit", "N", OPTION_INTEGER, &visit.limit, 1, MAX_LIMIT,
       "Attempts per topic. Default: 100."},
  };
  struct option_usage usage = {
      .command = "queue history",
      .synopsis = "GROUP [TOPIC] [options]",
      .description = "Lists ended attempts, newest first.",
      .examples = "  pgcursus queue history mailers --key ann\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  struct json_object *topics;
  status = select_jobs(&visit, words, argv, false, &topics);
  if (status == EXIT_DONE) status = visit_topics(&visit, topics, list_topic, API_COLUMNS(columns));
  json_object_put(topics);
  return status;
}

/* Prints the attempts of a job, and says what the output lacks. */
static int print_history(const struct visit *visit, struct json_object *job) {
  static const struct api_column columns[] = {ATTEMPT_COLUMNS,
                                              {"ERROR", "error", TABLE_FIRST_LINE}};
  struct json_object *history = api_member(job, "history");
  int status = EXIT_DONE;
  if (api_length(history) > 0) {
    putchar('\n');
    status = api_print_list(visit->cli, history, API_COLUMNS(columns));
  } else if (history == nullptr) {
    note_missing_history(visit);
  } else {
    cli_notice(visit->cli, "the history has no attempt of this job");
  }
  int64_t count = api_integer(job, "history_count"), bytes = api_integer(job, "result_bytes");
  if (count > (int64_t)api_length(history)) {
    cli_notice(visit->cli,
               "only the last %zu of %" PRId64 " attempts are shown; the view job_attempts has all",
               api_length(history), count);
  }
  if (bytes > (int64_t)strlen(group_text(job, "result"))) {
    cli_notice(visit->cli, "the result is truncated; job_status() returns all %" PRId64 " bytes",
               bytes);
  }
  return status;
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
      {"RESULT", "result", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "queue job",
      .synopsis = "GROUP [TOPIC] ID",
      .description =
          "Shows a job in any state, with its last 100 attempts, and 65,536 characters of its key, "
          "payload and result. The ID is the result of publish(), and negative for a record that "
          "was written otherwise. "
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
  if (status == EXIT_DONE && !cli->json) status = print_history(&visit, job);
  json_object_put(job);
  return status;
}

/* ---- queue retry, queue cancel and queue discard --------------------------------------------- */

struct action {
  const char *route;
  const char *participle, *heading; /* of the count of changed jobs */
  const char *required_states;      /* for the error message */
  const char *searched_states[2];   /* in which --task looks; "": all but dead */
  bool lists_jobs;                  /* the output has a row for each ID, instead of counts */
};

static const struct action retry = {
    .route = "POST /queues/{group}/topics/{topic}/retry",
    .participle = "retried",
    .heading = "RETRIED",
    .required_states = "dead, in a backoff or postponed",
    .searched_states = {"retrying", "dead"},
    .lists_jobs = true,
};
static const struct action cancel = {
    .route = "POST /queues/{group}/topics/{topic}/cancel",
    .participle = "cancelled",
    .heading = "CANCELLED",
    .required_states = "scheduled, waiting or retrying. For a dead job, use \"discard\"",
    .searched_states = {""},
    .lists_jobs = true,
};
static const struct action discard = {
    .route = "POST /queues/{group}/topics/{topic}/discard",
    .participle = "discarded",
    .heading = "DISCARDED",
    .required_states = "dead. For a job that is still to run, use \"cancel\"",
    .searched_states = {"dead"},
};

/* Changes the jobs with these IDs, or else those of --task or --all. Releases `ids`. `state` and
 * `first_page` narrow the selection, and may be NULL. */
static int request_changes(struct visit *visit, struct json_object *ids, const char *state,
                           const char *first_page) {
  struct json_object *step = NULL;
  int status;
  do {
    const char *page = step ? api_string(step, "next_page") : first_page;
    struct json_object *parameters = API_FIELDS(
        {"group", visit->group}, {"topic", visit->topic}, {"task", ids ? NULL : visit->task},
        {"all", !ids && visit->selects_all ? "true" : NULL}, {"state", state}, {"page", page});
    if (ids) json_object_object_add(parameters, "ids", json_object_get(ids));
    json_object_put(step);
    status = api_request(visit->cli, visit->action->route, parameters, &step);
    visit->changed += api_integer(step, "changed");
    visit->skipped += api_integer(step, "skipped");
    if (visit->id_count > 0 && visit->action->lists_jobs) add_rows(visit, api_member(step, "jobs"));
  } while (api_member(step, "next_page"));
  json_object_put(step);
  json_object_put(ids);
  return status;
}

/* Adds a row with the topic's counts, unless an error has prevented any change. */
static void add_counts(struct visit *visit, int status) {
  if (status != EXIT_DONE && visit->changed == 0) return;
  struct json_object *row = API_FIELDS({"topic", visit->topic});
  json_object_object_add(row, visit->action->participle, json_object_new_int64(visit->changed));
  json_object_object_add(row, "skipped", json_object_new_int64(visit->skipped));
  json_object_array_add(visit->rows, row);
}

static int change_selected(struct visit *visit) {
  const struct action *action = visit->action;
  struct json_object *seen = json_object_new_object(), *ids = NULL;
  int status = EXIT_DONE;
  for (int i = 0; i < visit->id_count && status == EXIT_DONE; i++) {
    char id[sizeof "-9223372036854775808"]; /* without leading zeros */
    snprintf(id, sizeof id, "%lld", strtoll(visit->ids[i], NULL, 10));
    if (!json_object_object_get_ex(seen, id, NULL)) {
      json_object_object_add(seen, id, NULL);
      if (ids == NULL) ids = json_object_new_array();
      json_object_array_add(ids, json_object_new_string(id));
    }
    if (ids && (api_length(ids) == IDS_PER_REQUEST || i + 1 == visit->id_count)) {
      status = request_changes(visit, ids, NULL, NULL);
      ids = NULL;
    }
  }
  int count = json_object_object_length(seen);
  json_object_put(seen);
  if (!action->lists_jobs) add_counts(visit, status);
  int64_t failed = visit->skipped;
  for (size_t i = 0; i < api_length(visit->rows); i++) { /* a repeated cancellation succeeds */
    struct json_object *job = json_object_array_get_idx(visit->rows, i);
    failed -=
        !api_flag(job, "is_done") && strcmp(group_text(job, "state"), action->participle) == 0;
  }
  if (status != EXIT_DONE || failed == 0) return status;
  (void)cli_error("%" PRId64 " of %d jobs could not be %s: a job must be %s", failed, count,
                  action->participle, action->required_states);
  return EXIT_REJECTED;
}

/* The jobs in one state that an action applies to. */
struct counted_jobs {
  const char *state;
  struct json_object *ids;
  char letters[32]; /* the page that excludes the jobs which die later; empty: none */
};

static int count_jobs(struct visit *visit, struct counted_jobs *counted) {
  const struct listing *listing = listing_of(counted->state);
  struct json_object *page = NULL;
  int status;
  do {
    struct json_object *parameters =
        API_FIELDS({"group", visit->group}, {"topic", visit->topic}, {"task", visit->task},
                   {"state", listing == &dead_jobs ? NULL : counted->state},
                   {listing->continuation, api_string(page, listing->next)});
    json_object_object_add(parameters, "limit", json_object_new_int64(listing->max_per_page));
    json_object_put(page);
    status = api_request(visit->cli, listing->route, parameters, &page);
    struct json_object *jobs = api_member(page, listing->rows);
    for (size_t i = 0; i < api_length(jobs); i++) {
      struct json_object *job = json_object_array_get_idx(jobs, i);
      if (!api_member(job, "id") || strcmp(group_text(job, "state"), "running") == 0) continue;
      if (api_length(counted->ids) == 0 && api_member(job, "dead_letter_offset")) { /* the newest */
        snprintf(counted->letters, sizeof counted->letters, "letters:%" PRId64,
                 api_integer(job, "dead_letter_offset") + 1);
      }
      json_object_array_add(counted->ids, json_object_get(api_member(job, "id")));
    }
  } while (status == EXIT_DONE && api_member(page, listing->next));
  json_object_put(page);
  return status;
}

static int change_counted(struct visit *visit, const struct counted_jobs *counted) {
  int status = EXIT_DONE;
  for (size_t i = 0; i < api_length(counted->ids) && status == EXIT_DONE;) {
    struct json_object *ids = json_object_new_array();
    for (; i < api_length(counted->ids) && api_length(ids) < IDS_PER_REQUEST; i++)
      json_object_array_add(ids, json_object_get(json_object_array_get_idx(counted->ids, i)));
    status =
        request_changes(visit, ids, counted->state, *counted->letters ? counted->letters : NULL);
  }
  return status;
}

/* Counts the jobs of --task or --all, asks, and changes only those. */
static int change_after_asking(struct visit *visit) {
  const char *const *states = visit->action->searched_states;
  struct counted_jobs counted[2] = {};
  size_t total = 0;
  int status = EXIT_DONE;
  for (size_t i = 0; i < 2 && states[i] && status == EXIT_DONE; i++) {
    counted[i].state = *states[i] ? states[i] : NULL;
    counted[i].ids = json_object_new_array();
    status = count_jobs(visit, &counted[i]);
    total += api_length(counted[i].ids);
  }
  if (status == EXIT_DONE && total > 0) {
    status = effects_confirm("%zu job%s of topic \"%s\" will be %s. Continue?", total,
                             total == 1 ? "" : "s", visit->topic, visit->action->participle);
  }
  for (size_t i = 0; i < 2; i++) {
    if (status == EXIT_DONE) status = change_counted(visit, &counted[i]);
    json_object_put(counted[i].ids);
  }
  return status;
}

static int change_matching(struct visit *visit) {
  const char *const *states = visit->action->searched_states;
  visit->changed = 0;
  visit->skipped = 0;
  int status = visit->asks ? change_after_asking(visit) : request_changes(visit, NULL, NULL, NULL);
  add_counts(visit, status);
  visit->found += visit->changed + visit->skipped;
  if (!visit->task || visit->found > 0) return status;
  for (size_t i = 0; i < 2 && states[i] && status == EXIT_DONE; i++) {
    status = note_other_tasks(visit, *states[i] ? states[i] : NULL);
  }
  return status;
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
  if (visit->asks && visit->id_count > 0)
    return cli_error("--interactive requires --task or --all");
  if (visit->id_count == 0)
    return visit_topics(visit, topics, change_matching, API_COLUMNS(count_columns));
  if (visit->action->lists_jobs)
    return visit_topics(visit, topics, change_selected, API_COLUMNS(job_columns));
  return visit_topics(visit, topics, change_selected, API_COLUMNS(count_columns));
}

static int change_jobs(struct cli *cli, int argc, char **argv, struct option_usage usage,
                       const struct action *action) {
  struct visit visit = {.cli = cli, .action = action, .limit = INT64_MAX};
  const struct option_spec options[] = {
      TASK_OPTION(visit),
      {0, "all", NULL, OPTION_FLAG, &visit.selects_all, 0, 0, "The jobs of all tasks."},
      INTERACTIVE_OPTION(visit.asks),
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
  "queue has several topics. The exit status is 1 if a job with a given ID is in another state, " \
  "or if --task matches no job although other tasks have some."

int cmd_queue_retry(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "queue retry",
      .description =
          "Runs failed jobs now. A dead job returns to this queue alone, and starts again at "
          "attempt 1. The backoff of a retrying job ends." SELECTION,
      .examples =
          "  pgcursus queue retry mailers 4711\n"
          "  pgcursus queue retry mailers --task tasks.send_mail\n"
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
          "  pgcursus queue cancel mailers --task tasks.send_mail\n",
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
