/* `top`: a refreshing view of brokers, topics and groups, with rates between samples. */
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/printable.h"
#include "overview.h"
#include "terminal.h"

/* The assumed screen height when stdout is not a terminal. */
#define ROWS_MAX 1000

/* ---- tables ---------------------------------------------------------------------------------- */

static const struct table_column topic_columns[] = {{"TOPIC", TABLE_TEXT},
                                                    {"PARTITIONS", TABLE_NUMBER},
                                                    {"PUBLISHED", TABLE_NUMBER},
                                                    {"RATE", TABLE_NUMBER}};
static const struct table_column group_columns[] = {{"GROUP", TABLE_TEXT},
                                                    {"STATE", TABLE_TEXT},
                                                    {"MEMBERS", TABLE_NUMBER},
                                                    {"LAG", TABLE_NUMBER},
                                                    {"RATE", TABLE_NUMBER}};
static const struct table_column holder_columns[] = {
    {"LOCKED TOPIC", TABLE_TEXT}, {"PARTITION", TABLE_NUMBER}, {"SECONDS", TABLE_NUMBER},
    {"WAITING", TABLE_NUMBER},    {"GROUP", TABLE_TEXT},       {"APPLICATION", TABLE_TEXT},
    {"STATE", TABLE_TEXT},
};

/* Records per second between two samples. */
static double rate_of(int64_t now, int64_t before, const struct overview *new,
                      const struct overview *old) {
  double seconds = (double)(new->taken_at - old->taken_at) / 1e6;
  return seconds > 0 && now > before ? (double)(now - before) / seconds : 0;
}

struct ranked {
  size_t index;
  double rate;
  int64_t weight;
};

/* Orders by rate, then by weight, both descending. */
static int compare_ranked(const void *a, const void *b) {
  const struct ranked *left = a, *right = b;
  if (left->rate != right->rate) return left->rate < right->rate ? 1 : -1;
  return (left->weight < right->weight) - (left->weight > right->weight);
}

static void add_topics(struct table *table, const struct overview *new, const struct overview *old,
                       size_t max) {
  struct ranked *order = memory_allocate_zeroed(new->topic_count + 1, sizeof *order);
  for (size_t i = 0; i < new->topic_count; i++) {
    const struct overview_topic *topic = &new->topics[i];
    order[i] = (struct ranked){.index = i, .weight = topic->end};
    for (size_t k = 0; k < old->topic_count; k++) {
      if (strcmp(old->topics[k].name, topic->name) != 0) continue;
      order[i].rate = rate_of(topic->end, old->topics[k].end, new, old);
    }
  }
  qsort(order, new->topic_count, sizeof *order, compare_ranked);
  for (size_t i = 0; i < new->topic_count &&i < max; i++) {
    const struct overview_topic *topic = &new->topics[order[i].index];
    table_add(table, topic->name);
    table_add_number(table, topic->partitions);
    table_add_number(table, topic->end);
    table_add_format(table, "%.0f", order[i].rate);
  }
  free(order);
}

/* The broker has sorted them by lag. */
static void add_groups(struct table *table, const struct overview *new, const struct overview *old,
                       size_t max, bool marks_bounds) {
  for (size_t i = 0; i < new->group_count &&i < max; i++) {
    const struct overview_group *group = &new->groups[i];
    double rate = 0;
    for (size_t k = 0; k < old->group_count; k++) {
      if (strcmp(old->groups[k].name, group->name) != 0) continue;
      rate = rate_of(group->committed, old->groups[k].committed, new, old);
    }
    table_add(table, group->name);
    table_add(table, group->state);
    table_add_number(table, group->members);
    table_add_format(table, "%s%lld", marks_bounds && group->is_lag_uncertain ? "<=" : "",
                     (long long)group->lag);
    table_add_format(table, "%.0f", rate);
  }
}

static void add_holders(struct table *table, const struct overview *overview) {
  for (size_t i = 0; i < overview->holder_count; i++) {
    const struct overview_holder *holder = &overview->holders[i];
    table_add(table, holder->topic);
    table_add(table, holder->partition);
    table_add(table, holder->seconds);
    table_add(table, holder->waiting);
    table_add(table, holder->group);
    table_add(table, holder->application);
    table_add(table, holder->state);
  }
}

/* ---- output ---------------------------------------------------------------------------------- */

/* Renders all tables. The caller cuts off lines that do not fit the screen. */
static void write_page(const struct overview *new, const struct overview *old, bool is_bold,
                       size_t lines, struct buffer *out) {
  struct table tables[] = {TABLE(overview_broker_columns), TABLE(topic_columns),
                           TABLE(group_columns), TABLE(holder_columns)};
  size_t taken = new->broker_count + new->holder_count + 12;
  size_t max = lines > taken + 6 ? (lines - taken) / 2 : 3;
  char clock[16];
  time_t now = time(NULL);
  struct tm parts;
  strftime(clock, sizeof clock, "%H:%M:%S", localtime_r(&now, &parts));
  buffer_append_format(
      out, "%s  brokers: %zu, topics: %zu, groups: %zu; rates are records per second\n\n", clock,
      new->broker_count, new->topic_count, new->group_count + new->more_groups);
  overview_add_brokers(new, &tables[0]);
  add_topics(&tables[1], new, old, max);
  add_groups(&tables[2], new, old, max, true);
  add_holders(&tables[3], new);
  for (size_t i = 0; i < 4; i++) {
    bool is_shown = i < 3 || new->holder_count > 0;
    if (is_shown && i > 0) buffer_append_text(out, "\n");
    if (is_shown) table_write(&tables[i], is_bold, out);
    table_clear(&tables[i]);
  }
  if (new->database_problem) {
    size_t start = out->length;
    buffer_append_format(out, "\nPartition lock holders are unknown. %s\n", new->database_problem);
    printable_rewrite(out, start);
  }
}

static void write_json(const struct overview *new, const struct overview *old, struct buffer *out) {
  struct table tables[] = {TABLE(overview_broker_columns), TABLE(topic_columns),
                           TABLE(group_columns), TABLE(holder_columns)};
  static const char *const names[] = {
      "{\"brokers\":", ",\"topics\":", ",\"groups\":", ",\"held\":"};
  overview_add_brokers(new, &tables[0]);
  add_topics(&tables[1], new, old, SIZE_MAX);
  add_groups(&tables[2], new, old, SIZE_MAX, false);
  add_holders(&tables[3], new);
  for (size_t i = 0; i < 4; i++) {
    buffer_append_text(out, names[i]);
    table_write_array(&tables[i], out);
    table_clear(&tables[i]);
  }
  buffer_append_text(out, "}\n");
}

#define BEGIN_SCREEN "\033[?1049h\033[?25l\033[?7l" /* alternate screen, no cursor, no wrapping */
#define END_SCREEN "\033[?7h\033[?25h\033[?1049l"

static int show(const struct cli *cli, const struct overview *new, const struct overview *old,
                bool is_screen) {
  struct buffer page = {0};
  struct winsize size = {0};
  if (is_screen) (void)ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
  size_t lines = size.ws_row ? size.ws_row : ROWS_MAX;
  if (cli->json) {
    write_json(new, old, &page);
  } else {
    write_page(new, old, cli_has_colours(STDOUT_FILENO), lines, &page);
  }
  struct slice rest = buffer_slice(&page), line;
  if (is_screen) terminal_control(stdout, "\033[H");
  for (size_t i = 0; text_take_item(&rest, '\n', &line) && i + 1 < lines; i++) {
    if (cli->json) {
      printf("%.*s\n", SLICE_PRINT(line));
    } else {
      terminal_write_raw(stdout, line); /* the titles of its tables are bold */
      terminal_control(stdout, is_screen ? "\033[K\n" : "\n");
    }
  }
  if (is_screen) terminal_control(stdout, "\033[J");
  buffer_release(&page);
  return cli_finish_output();
}

static int watch(struct cli *cli, int64_t interval_ms, bool once) {
  struct overview old, new;
  int status = overview_take(cli, true, &old);
  bool is_screen = !once && !cli->json && isatty(STDOUT_FILENO);
  if (status == EXIT_DONE && is_screen) terminal_control(stdout, BEGIN_SCREEN);
  if (status == EXIT_DONE && !once) status = show(cli, &old, &old, is_screen);
  while (status == EXIT_DONE && !cli_is_stopping() && !cli_output_fails()) {
    usleep((useconds_t)(interval_ms * 1000)); /* interrupted by signals */
    if (cli_is_stopping()) break;
    status = overview_take(cli, true, &new);
    if (status == EXIT_DONE) status = show(cli, &new, &old, is_screen);
    overview_release(&old);
    old = new;
    if (once) break;
  }
  overview_release(&old);
  if (is_screen) terminal_control(stdout, END_SCREEN);
  return status == EXIT_DONE ? cli_finish_output() : status;
}

int cmd_top(struct cli *cli, int argc, char **argv) {
  bool once = false;
  int64_t interval_ms = 2000;
  const struct option_spec options[] = {
      {'1', "once", NULL, OPTION_FLAG, &once, 0, 0,
       "Take two samples, print the result once, and exit."},
      {'i', "interval-ms", "N", OPTION_INTEGER, &interval_ms, 100, 3600000,
       "Refresh interval. Default: 2000."},
  };
  struct option_usage usage = {
      .command = "top",
      .synopsis = "[options]",
      .description =
          "Shows the brokers, the busiest topics, the groups with the highest lag and "
          "partition lock holders. Refreshes until interrupted. Requires the admin, "
          "topic.read and group permissions. With --json, prints one object per refresh.",
      .examples =
          "  pgcursus top\n  pgcursus top --once --json | jq '.groups[] | select(.lag > 1000)'\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  status = cli_persist(cli);
  return status == EXIT_DONE ? watch(cli, interval_ms, once) : status;
}
