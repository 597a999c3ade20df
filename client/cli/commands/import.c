/* `import`: copies a Kafka cluster. This file has the options and the order of the steps in
 * import/. */
#include "import/import.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/memory.h"
#include "database.h"
#include "lines.h"
#include "table.h"
#include "target.h"

/* With --follow: the pause between two rounds, and how often a round copies more than records. */
#define ROUND_PAUSE_US 500000
#define METADATA_INTERVAL_US 10000000

#define PROPERTIES_LIMIT (1u << 20)
#define REGISTRY_PREFIX "schema.registry."
#define DEFAULT_EXCLUDED_TOPICS "__.*,_schemas,_confluent.*"

/* ---- options --------------------------------------------------------------------------------- */

static char *trim(char *text) {
  while (isspace((unsigned char)*text)) text++;
  size_t length = strlen(text);
  while (length > 0 && isspace((unsigned char)text[length - 1])) text[--length] = '\0';
  return text;
}

static int check_property(const char *name, const char *value, int line, const char *path) {
  /* The continuation of a value, as Java's sasl.jaas.config often has, may contain a password. */
  if (name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789._")]) {
    return cli_error("line %d of %s is not NAME=VALUE", line, path);
  }
  const char *problem = fnmatch("ssl.*.location", name, 0) == 0 ? file_check_pem(value) : NULL;
  return problem ? cli_error("cannot read %s: %s", value, problem) : EXIT_DONE;
}

static int read_properties(const char *path, struct json_object *kafka,
                           struct json_object *registry) {
  struct buffer text = {0};
  int status = lines_read_text(path, PROPERTIES_LIMIT, &text);
  struct slice rest = buffer_slice(&text), item;
  for (int number = 1; status == EXIT_DONE && text_take_item(&rest, '\n', &item); number++) {
    char *line = (char *)text.data + (item.data - text.data);
    line[item.length] = '\0';
    char *name = trim(line), *equals = strchr(name, '=');
    if (*name == '\0' || *name == '#') continue;
    if (!equals) {
      status = cli_error("line %d of %s is not NAME=VALUE", number, path);
      continue;
    }
    *equals = '\0';
    bool is_registry = strncmp(name, REGISTRY_PREFIX, strlen(REGISTRY_PREFIX)) == 0;
    name = trim(name + (is_registry ? strlen(REGISTRY_PREFIX) : 0));
    const char *value = trim(equals + 1);
    json_object_object_add(is_registry ? registry : kafka, name, json_object_new_string(value));
    status = check_property(name, value, number, path);
  }
  buffer_release(&text);
  return status;
}

/* Converts a comma-separated list of patterns, each of which must match a whole name, to one
 * pattern. The caller frees it. */
static char *join_patterns(const char *patterns) {
  struct buffer joined = {0};
  char *list = memory_copy_text(patterns), *item = list;
  bool is_in_braces = false;
  buffer_append_format(&joined, "^(");
  for (char *at = list; *at; at++) {
    if (*at == '{' || *at == '}') is_in_braces = *at == '{';
    if (*at != ',' || is_in_braces) continue;
    *at = '\0';
    buffer_append_format(&joined, "%s|", trim(item));
    item = at + 1;
  }
  char *text = memory_format("%.*s%s)$", (int)joined.length, (char *)joined.data, trim(item));
  buffer_release(&joined);
  free(list);
  return text;
}

static bool compile_patterns(regex_t *compiled, const char *patterns) {
  char *text = join_patterns(patterns);
  int error = regcomp(compiled, text, REG_EXTENDED | REG_NOSUB);
  free(text);
  if (error == 0) return true;
  char problem[200];
  regerror(error, compiled, problem, sizeof problem);
  (void)cli_error("invalid pattern \"%s\": %s", patterns, problem);
  return false;
}

static bool compile_selection(struct import_selection *selection, const char *include,
                              const char *exclude) {
  if (!compile_patterns(&selection->include, include ? include : ".*")) return false;
  if (compile_patterns(&selection->exclude, exclude ? exclude : "")) return true;
  regfree(&selection->include);
  return false;
}

static void free_selection(struct import_selection *selection) {
  regfree(&selection->include);
  regfree(&selection->exclude);
}

static int check_options(const struct import_options *options) {
  if (options->force && (!options->cut_over || options->verify)) {
    return cli_error("--force needs --cut-over, and cannot be combined with --verify");
  }
  if (!options->from && !options->force) {
    return cli_error("specify the source with --from HOST:PORT");
  }
  /* A default address could belong to another installation than the database. */
  if (options->registry && !options->target_registry) {
    return cli_error("--registry needs --target-registry URL, the HTTP address of a broker");
  }
  if (options->target_registry && !options->registry)
    return cli_error("--target-registry needs --registry");
  if (options->follow + options->dry_run + (options->cut_over || options->verify) > 1) {
    return cli_error(
        "of --follow, --dry-run, --verify and --cut-over, only the last two can be combined");
  }
  return EXIT_DONE;
}

/* ---- copying --------------------------------------------------------------------------------- */

static int list_topics(struct import *import) {
  int status = import_list_topics(import);
  if (status != EXIT_DONE || import->topic_count > 0 || import->options.follow) return status;
  if (import->options.registry && !import->options.topics) return EXIT_DONE;
  (void)cli_error("no topic of the source is selected");
  return EXIT_REJECTED;
}

/* Records become readable at once, so their schemas and ACLs go first. */
static int copy_metadata(struct import *import) {
  int status = import_copy_topics(import);
  if (status == EXIT_DONE && import->options.registry) status = import_copy_schemas(import);
  return status == EXIT_DONE && !import->options.no_acls ? import_copy_acls(import) : status;
}

/* Copies the records that the source has now, and everything else if `is_complete`. The positions
 * are loaded before the source's offsets, so that they cannot be ahead of them. */
static int copy_round(struct import *import, bool is_complete) {
  int status = is_complete ? list_topics(import) : EXIT_DONE;
  if (status == EXIT_DONE) status = import_load_all_positions(import);
  if (status != EXIT_DONE) return status;
  if (import_is_cut_over(import)) {
    import_report_once(import, false, "all selected topics have been cut over");
    bool copies_schemas = import->options.registry && !import->options.follow;
    return copies_schemas ? import_copy_schemas(import) : EXIT_DONE;
  }
  status = import_load_source_offsets(import);
  if (status == EXIT_DONE) status = import_check_source(import, is_complete);
  if (status == EXIT_DONE && is_complete) status = copy_metadata(import);
  if (status == EXIT_DONE) status = import_copy_records(import);
  return status == EXIT_DONE && is_complete ? import_copy_groups(import) : status;
}

static int copy_once(struct import *import) {
  for (size_t i = 0; i < import->topic_count && import->options.dry_run; i++) {
    import->topics[i].records = import->topics[i].bytes = 0; /* of an earlier attempt */
  }
  return copy_round(import, true);
}

static int verify_once(struct import *import) {
  int status = list_topics(import);
  if (status == EXIT_DONE) status = import_load_all_positions(import);
  if (status == EXIT_DONE) status = import_load_source_offsets(import);
  if (status == EXIT_DONE) status = import_verify_records(import);
  if (!import->options.registry || (status != EXIT_DONE && status != EXIT_REJECTED)) return status;
  int schema_status = import_verify_schemas(import);
  return schema_status == EXIT_DONE ? status : schema_status;
}

/* Repeats a step that the source's retention or another import has overtaken. */
static int complete(struct import *import, int (*step)(struct import *)) {
  for (;;) {
    int status = step(import);
    if (cli_is_stopping()) return cli_error("interrupted. Run the command again to continue");
    if (status != IMPORT_STALE) return status;
    usleep(ROUND_PAUSE_US);
  }
}

static int reconnect(struct import *import) {
  if (PQstatus(import->database) == CONNECTION_OK) return EXIT_DONE;
  int status;
  PQfinish(import->database);
  import->database = database_connect(import->cli, &status);
  return status;
}

/* Runs until a signal or the cut-over. After the first round, outages are retried for
 * --retry-ms. */
static int follow(struct import *import) {
  int64_t retry_us = (import->cli->retry_ms < 0 ? CLI_RETRY_MS : import->cli->retry_ms) * 1000;
  int64_t metadata_due_us = 0, failing_since_us = 0;
  for (bool is_first = true; !cli_is_stopping(); is_first = false) {
    bool is_complete = clock_monotonic_us() >= metadata_due_us;
    int status = reconnect(import);
    if (status == EXIT_DONE) status = copy_round(import, is_complete);
    int64_t now = clock_monotonic_us();
    if (status != EXIT_UNUSABLE) failing_since_us = now;
    if (status == EXIT_REJECTED) return status;
    if (status == EXIT_UNUSABLE && (is_first || now - failing_since_us >= retry_us)) return status;
    if (status == EXIT_DONE && import_is_cut_over(import)) break;
    if (status == EXIT_DONE) import_report_once(import, false, "caught up, following the source");
    if (status != EXIT_DONE) metadata_due_us = 0;
    if (status == EXIT_DONE && is_complete) metadata_due_us = now + METADATA_INTERVAL_US;
    usleep(ROUND_PAUSE_US);
  }
  return EXIT_DONE;
}

static int print_summary(const struct import *import) {
  static const struct table_column columns[] = {{"TOPIC", TABLE_TEXT},
                                                {"PARTITIONS", TABLE_NUMBER},
                                                {"RECORDS", TABLE_NUMBER},
                                                {"BYTES", TABLE_NUMBER},
                                                {"WRITABLE", TABLE_FLAG}};
  struct table table = TABLE(columns);
  for (size_t i = 0; i < import->topic_count; i++) {
    const struct import_topic *topic = &import->topics[i];
    table_add(&table, topic->name);
    table_add_number(&table, topic->partition_count);
    table_add_number(&table, topic->records);
    table_add_number(&table, topic->bytes);
    table_add(&table, topic->is_importing ? "false" : "true");
  }
  if (import->options.dry_run) cli_notice(import->cli, "dry run: nothing was changed");
  return table_print(&table, import->cli);
}

static int run_steps(struct import *import) {
  const struct import_options *options = &import->options;
  int status = EXIT_DONE;
  if (options->force) {
    status = import_force_cut_over(import);
  } else if (options->cut_over || !options->verify) {
    status = options->follow ? follow(import) : complete(import, copy_once);
  }
  if (status == EXIT_DONE && options->verify) status = complete(import, verify_once);
  if (status == EXIT_DONE && options->cut_over && !options->force) status = import_cut_over(import);
  if (status == EXIT_DONE && options->cut_over && options->registry) {
    status = import_finish_schemas(import);
  }
  if (status != EXIT_DONE || options->verify || options->force) return status;
  return print_summary(import);
}

static int connect_and_run(struct import *import) {
  const struct import_options *options = &import->options;
  struct json_object *properties = json_object_new_object();
  import->registry_properties = json_object_new_object();
  import->reported = json_object_new_object();
  int status = EXIT_DONE;
  if (options->source_config) {
    status = read_properties(options->source_config, properties, import->registry_properties);
  }
  const char *ca_file = import->cli->tls.ca_file;
  const char *problem = options->registry && ca_file ? file_check_pem(ca_file) : NULL;
  if (problem) status = cli_error("cannot read %s: %s", ca_file, problem);
  if (status == EXIT_DONE && options->registry && import->cli->user) {
    import->registry_password = cli_load_password(import->cli);
    if (!import->registry_password) status = EXIT_UNUSABLE;
  }
  if (status == EXIT_DONE) import->database = database_connect(import->cli, &status);
  if (status == EXIT_DONE && !options->force) {
    status = source_open(&import->source, options->from, properties, (int)import->cli->timeout_ms);
  }
  if (status == EXIT_DONE) {
    cli_catch_signals();
    status = run_steps(import);
  }
  source_close(&import->source);
  PQfinish(import->database);
  import_free_topics(import);
  json_object_put(properties);
  json_object_put(import->registry_properties);
  json_object_put(import->reported);
  free(import->registry_password);
  return status;
}

static int select_and_run(struct import *import) {
  const struct import_options *options = &import->options;
  const char *excluded = options->exclude_topics;
  if (!excluded && !options->topics) excluded = DEFAULT_EXCLUDED_TOPICS;
  if (!compile_selection(&import->topic_selection, options->topics, excluded)) return EXIT_UNUSABLE;
  int status = EXIT_UNUSABLE;
  if (compile_selection(&import->group_selection, options->groups, options->exclude_groups)) {
    status = connect_and_run(import);
    free_selection(&import->group_selection);
  }
  free_selection(&import->topic_selection);
  return status;
}

int cmd_import(struct cli *cli, int argc, char **argv) {
  struct import import = {.cli = cli};
  struct import_options *to = &import.options;
  const struct option_spec options[] = {
      {0, "from", "HOST:PORT", OPTION_TEXT, &to->from, 0, 0,
       "Bootstrap brokers of the source, separated by commas."},
      target_database_option(cli),
      {0, "source-config", "FILE", OPTION_TEXT, &to->source_config, 0, 0,
       "librdkafka properties for the source, such as security.protocol and sasl.password, as "
       "NAME=VALUE lines; - is standard input."},
      {0, "topics", "PATTERNS", OPTION_TEXT, &to->topics, 0, 0,
       "Import the topics that match one of these comma-separated regular expressions. Default: "
       "all except " DEFAULT_EXCLUDED_TOPICS "."},
      {0, "exclude-topics", "PATTERNS", OPTION_TEXT, &to->exclude_topics, 0, 0,
       "Leave out the matching topics."},
      {0, "groups", "PATTERNS", OPTION_TEXT, &to->groups, 0, 0,
       "Copy the committed offsets of the matching groups. Default: all."},
      {0, "exclude-groups", "PATTERNS", OPTION_TEXT, &to->exclude_groups, 0, 0,
       "Leave out the matching groups."},
      {0, "no-acls", NULL, OPTION_FLAG, &to->no_acls, 0, 0,
       "Do not copy ACL entries. The topics of a source with an authorizer are still closed."},
      {0, "registry", "URL", OPTION_TEXT, &to->registry, 0, 0,
       "Also copy this schema registry, with its schema IDs."},
      {0, "target-registry", "URL", OPTION_TEXT, &to->target_registry, 0, 0,
       "HTTP address of a broker that receives the schemas, as --user. Required with --registry."},
      {0, "packed", NULL, OPTION_FLAG, &to->packed, 0, 0,
       "Create topics with pgcursus.storage.format=packed, except compacted and dead-letter "
       "topics."},
      {0, "min-in-sync-replicas", "N", OPTION_INTEGER, &to->min_in_sync_replicas, 1, INT32_MAX,
       "Lower a topic's min.insync.replicas to N if it is higher."},
      {0, "dry-run", NULL, OPTION_FLAG, &to->dry_run, 0, 0,
       "Change nothing. Read the source, and show the uncompressed size of what would be copied."},
      {'f', "follow", NULL, OPTION_FLAG, &to->follow, 0, 0,
       "Keep copying until the cut-over or a signal."},
      {0, "verify", NULL, OPTION_FLAG, &to->verify, 0, 0,
       "Compare the records by counts and hashes instead of copying, and exit with status 1 if "
       "they differ. With --cut-over: compare before the topics become writable."},
      {0, "cut-over", NULL, OPTION_FLAG, &to->cut_over, 0, 0,
       "Copy the rest and make the topics writable. Stop the source's clients first."},
      {0, "force", NULL, OPTION_FLAG, &to->force, 0, 0,
       "With --cut-over: make the topics writable as they are, without contacting the source."},
  };
  struct option_usage usage = {
      .command = "import",
      .target = TARGET_IMPORT,
      .synopsis = "--from HOST:PORT [options]",
      .description =
          "Copies the topics, configs, committed records, group offsets and ACLs of a Kafka "
          "cluster into the database given by --database, the context, $PGCURSUS_DATABASE or the "
          "PG* variables. Records keep their offsets and "
          "timestamps.\n\n"
          "The topics are read-only until --cut-over. Run the command again to continue an import "
          "that was interrupted, or to copy new records. It never writes to a topic that it did "
          "not create.",
      .examples =
          "  pgcursus import --from kafka:9092 --dry-run\n"
          "  pgcursus import --from kafka:9092 --topics 'orders,billing.*' --follow\n"
          "  pgcursus import --from kafka:9092 --topics 'orders,billing.*' --cut-over --verify\n",
      .options = options,
      .option_count = sizeof options / sizeof *options};
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  status = check_options(to);
  return status == EXIT_DONE ? select_and_run(&import) : status;
}
