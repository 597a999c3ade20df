/* `topic` commands. The broker validates the settings of `topic create` and `topic alter`. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api_client.h"
#include "base/memory.h"
#include "base/text.h"
#include "cli.h"
#include "effects.h"
#include "table.h"

/* ---- create and alter ------------------------------------------------------------------------ */

struct topic_fields {
  const char *partitions, *replication_factor;
  const char *idempotent, *event_sourcing, *aggregate_replay;
  const char *min_in_sync_replicas, *cleanup_policy, *partitioner;
  int64_t retention_hours, retention_bytes; /* or NOT_GIVEN */
  const char *auth_policy, *read_acl, *write_acl;
  bool is_forced, is_dry, asks; /* only for alter */
};

#define NOT_GIVEN INT64_MIN
#define MS_PER_HOUR 3600000
#define TOPIC_OPTIONS 13

static void list_topic_options(struct topic_fields *fields, struct option_spec *options) {
  const struct option_spec list[TOPIC_OPTIONS] = {
      {'p', "partitions", "N", OPTION_TEXT, &fields->partitions, 0, 0,
       "Number of partitions; can only be increased later. Default for a new topic: the "
       "broker's default_partitions (1)."},
      {0, "replication-factor", "N", OPTION_TEXT, &fields->replication_factor, 0, 0,
       "Informational only; cannot be changed later."},
      {0, "min-in-sync-replicas", "N", OPTION_TEXT, &fields->min_in_sync_replicas, 0, 0,
       "Sets min.insync.replicas: acks=all fails while fewer copies exist. "
       "`default` restores the broker's minimum."},
      {0, "idempotent", "BOOL", OPTION_SWITCH, &fields->idempotent, 0, 0,
       "Every publish is checked for duplicates; cannot be changed later."},
      {0, "event-sourcing", "BOOL", OPTION_SWITCH, &fields->event_sourcing, 0, 0,
       "Allow event streams; cannot be changed later."},
      {0, "aggregate-replay", "BOOL", OPTION_SWITCH, &fields->aggregate_replay, 0, 0,
       "Keep replay proofs; requires --idempotent and --event-sourcing; cannot be changed later."},
      {0, "cleanup-policy", "POLICY", OPTION_TEXT, &fields->cleanup_policy, 0, 0,
       "Sets cleanup.policy: delete, compact or delete,compact."},
      {0, "retention-hours", "N", OPTION_INTEGER, &fields->retention_hours, -1,
       INT64_MAX / MS_PER_HOUR,
       "Sets retention.ms: delete records older than this; -1 = no limit; 0 = the broker's "
       "default."},
      {0, "retention-bytes", "N", OPTION_INTEGER, &fields->retention_bytes, -1, INT64_MAX,
       "Sets retention.bytes: delete the oldest records of a partition above this size; "
       "-1 = no limit; 0 = the broker's default."},
      {0, "partitioner", "NAME", OPTION_TEXT, &fields->partitioner, 0, 0,
       "murmur2 (default; as Kafka's Java producer), hash_key (FNV-1a) or round_robin."},
      {0, "auth-policy", "POLICY", OPTION_TEXT, &fields->auth_policy, 0, 0,
       "open (default), deny_write, deny_read or acl."},
      {0, "read-acl", "LIST", OPTION_TEXT, &fields->read_acl, 0, 0,
       "Comma-separated users that may read under auth policy acl; * = any authenticated user; an "
       "empty list clears the ACL."},
      {0, "write-acl", "LIST", OPTION_TEXT, &fields->write_acl, 0, 0,
       "Like --read-acl, for writing."},
  };
  memcpy(options, list, sizeof list);
  *fields = (struct topic_fields){.retention_hours = NOT_GIVEN, .retention_bytes = NOT_GIVEN};
}

static void add_names(struct json_object *settings, const char *setting, const char *list) {
  if (list == NULL) return;
  struct json_object *names = json_object_new_array();
  struct slice rest = slice_text(list), name;
  while (text_take_item(&rest, ',', &name)) {
    name = text_trim(name);
    if (name.length == 0) continue;
    json_object_array_add(names,
                          json_object_new_string_len((const char *)name.data, (int)name.length));
  }
  json_object_object_add(settings, setting, names);
}

/* Other text than true and false is left for the broker to reject. */
static void add_flag(struct json_object *settings, const char *setting, const char *text) {
  if (text == NULL) return;
  bool is_true = strcasecmp(text, "true") == 0,
       is_valid = is_true || strcasecmp(text, "false") == 0;
  json_object_object_add(
      settings, setting,
      is_valid ? json_object_new_boolean(is_true) : json_object_new_string(text));
}

/* 0 becomes null, which restores the default. -1 means no limit in any unit. */
static void add_limit(struct json_object *settings, const char *config, int64_t value,
                      int64_t unit) {
  if (value == NOT_GIVEN) return;
  if (value > 0) value *= unit;
  json_object_object_add(settings, config, value ? json_object_new_int64(value) : NULL);
}

static struct json_object *convert_options(const char *topic, const struct topic_fields *values) {
  struct json_object *settings = API_FIELDS(
      {"topic", topic}, {"partitions", values->partitions},
      {"replication_factor", values->replication_factor}, {"partitioner", values->partitioner},
      {"auth_policy", values->auth_policy}, {"cleanup.policy", values->cleanup_policy},
      {"min_in_sync_replicas", values->min_in_sync_replicas});
  if (slice_equals_text(slice_text(values->min_in_sync_replicas), "default")) {
    json_object_object_add(settings, "min_in_sync_replicas", NULL);
  }
  add_flag(settings, "idempotent", values->idempotent);
  add_flag(settings, "event_sourcing", values->event_sourcing);
  add_flag(settings, "aggregate_replay", values->aggregate_replay);
  add_limit(settings, "retention.ms", values->retention_hours, MS_PER_HOUR);
  add_limit(settings, "retention.bytes", values->retention_bytes, 1);
  add_names(settings, "read_acl", values->read_acl);
  add_names(settings, "write_acl", values->write_acl);
  return settings;
}

/* Adds CONFIG=VALUE arguments. An empty value becomes null, which restores the default. */
static int add_configs(struct json_object *settings, int count, char **words) {
  for (int i = 0; i < count; i++) {
    char *value = words[i], *name = strsep(&value, "=");
    if (!value || strcmp(name, "topic") == 0 || strcmp(name, "force") == 0 ||
        strcmp(name, "shown") == 0 || strcmp(name, "as_of") == 0) {
      return cli_error("invalid config \"%s\": expected CONFIG=VALUE, such as retention.ms=60000",
                       name);
    }
    if (json_object_object_get_ex(settings, name, NULL)) {
      return cli_error("config \"%s\" is set more than once", name);
    }
    json_object_object_add(settings, name, *value ? json_object_new_string(value) : NULL);
  }
  return EXIT_DONE;
}

static void print_warning(struct json_object *response) {
  const char *warning = json_object_get_string(api_member(response, "warning"));
  if (warning) (void)cli_error("warning: %s", warning);
}

/* An existing topic is not an error, and leaves `*is_created` false. */
static int try_create(struct cli *cli, struct json_object *settings, bool *is_created) {
  struct json_object *response;
  int http_status;
  int status = api_try(cli, "POST /topics", json_object_get(settings), &response, &http_status);
  *is_created = !slice_equals_text(slice_text(api_string(response, "error")), "topic_exists");
  if (status == EXIT_DONE && *is_created && http_status >= 400) {
    status = api_report(cli, response, http_status);
  }
  print_warning(response);
  json_object_put(response);
  return status;
}

static int print_saved(const struct cli *cli, const char *topic, bool is_created,
                       const char *text) {
  struct json_object *outcome = API_FIELDS({"topic", topic});
  json_object_object_add(outcome, "created", json_object_new_boolean(is_created));
  return api_print_outcome(cli, outcome, "Topic %s %s.", topic, text);
}

/* Neither request changes an existing topic. The first one tells whether the topic is new. */
static int create_topic(struct cli *cli, const char *topic, struct json_object *settings) {
  bool is_created;
  int status = try_create(cli, settings, &is_created);
  if (status == EXIT_DONE && !is_created) {
    json_object_object_add(settings, "may_exist", json_object_new_boolean(true));
    status = api_request(cli, "POST /topics", json_object_get(settings), NULL);
  }
  if (status != EXIT_DONE) return status;
  return print_saved(cli, topic, is_created, is_created ? "created" : "already exists");
}

static int alter_topic(struct cli *cli, const char *topic, struct json_object *settings,
                       const struct topic_fields *values) {
  if (json_object_object_length(settings) == 1) {
    return cli_error("topic alter: nothing to change (see: pgcursus topic alter --help)");
  }
  static const char route[] = "POST /topics/{topic}/effects/alter";
  int status = values->asks && !values->is_dry
                   ? effects_ask(cli, route, json_object_get(settings), settings)
                   : effects_show(cli, route, json_object_get(settings), values->is_dry);
  if (status != EXIT_DONE || values->is_dry) return status;
  /* The request has moved the name into its path. */
  json_object_object_add(settings, "topic", json_object_new_string(topic));
  if (values->is_forced) json_object_object_add(settings, "force", json_object_new_boolean(true));
  struct json_object *response;
  status = api_request(cli, "PATCH /topics/{topic}", json_object_get(settings), &response);
  print_warning(response);
  json_object_put(response);
  return status == EXIT_DONE ? print_saved(cli, topic, false, "updated") : status;
}

/* Applies the options and the configs atomically. `words` are the topic and its configs. */
static int save_topic(struct cli *cli, bool is_new, const struct topic_fields *values, int count,
                      char **words) {
  struct json_object *settings = convert_options(words[0], values);
  int status = add_configs(settings, count - 1, words + 1);
  if (status == EXIT_DONE) {
    status = is_new ? create_topic(cli, words[0], settings)
                    : alter_topic(cli, words[0], settings, values);
  }
  json_object_put(settings);
  return status;
}

int cmd_topic_create(struct cli *cli, int argc, char **argv) {
  struct topic_fields values;
  struct option_spec options[TOPIC_OPTIONS];
  list_topic_options(&values, options);
  struct option_usage usage = {
      .command = "topic create",
      .synopsis = "TOPIC [CONFIG=VALUE ...] [options]",
      .description =
          "Creates TOPIC. An existing topic is never changed: the command succeeds if it already "
          "has the given options and configs, and fails otherwise. CONFIG is the name of one of "
          "Kafka's topic configs.",
      .examples =
          "  pgcursus topic create orders -p 8 --retention-hours 72\n"
          "  pgcursus topic create prices -p 4 cleanup.policy=compact segment.ms=600000\n"
          "  pgcursus topic create audit --auth-policy acl --read-acl alice,bob --write-acl app\n",
      .options = options,
      .option_count = TOPIC_OPTIONS,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  return save_topic(cli, true, &values, words, argv);
}

int cmd_topic_alter(struct cli *cli, int argc, char **argv) {
  struct topic_fields values;
  struct option_spec options[TOPIC_OPTIONS + 3] = {
      [TOPIC_OPTIONS] = {0, "force", NULL, OPTION_FLAG, &values.is_forced, 0, 0,
                         "Add partitions or change the partitioner although the topic is compacted "
                         "and has records. "
                         "Compaction never removes the old values of the keys that move."},
      {'n', "dry-run", NULL, OPTION_FLAG, &values.is_dry, 0, 0,
       "Show how many records would be deleted, without changing anything."},
      INTERACTIVE_OPTION(values.asks)};
  list_topic_options(&values, options);
  struct option_usage usage = {
      .command = "topic alter",
      .synopsis = "TOPIC [CONFIG=VALUE ...] [options]",
      .description =
          "Changes the given configs and options of an existing topic and keeps the others. An "
          "empty value restores a config's default. Says how many records a shorter retention or "
          "compaction deletes.",
      .examples =
          "  pgcursus topic alter orders --retention-hours 24\n"
          "  pgcursus topic alter orders retention.ms=600000 compression.type=\n"
          "  pgcursus topic alter orders --min-in-sync-replicas default\n",
      .options = options,
      .option_count = TOPIC_OPTIONS + 3,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  return save_topic(cli, false, &values, words, argv);
}

/* ---- describe and list ----------------------------------------------------------------------- */

static int request_metadata(struct cli *cli, const char *topic, struct pgcursus_reply *reply) {
  const struct cli_field fields[] = {{"topic", topic}};
  return cli_request(cli, "METADATA", fields, 1, reply);
}

/* Replaces a null retention by the broker's default. A hidden one is absent, and stays so. */
static void apply_defaults(struct json_object *topic) {
  json_object_object_foreach(api_member(topic, "defaults"), name, value) {
    struct json_object *own;
    if (json_object_object_get_ex(topic, name, &own) && own == NULL) {
      json_object_object_add(topic, name, json_object_get(value));
    }
  }
  json_object_object_del(topic, "defaults");
}

/* Returns the topic with its effective retention and `records`, its number of offsets. */
static int request_topic(struct cli *cli, const char *name, struct json_object **topic) {
  int status = api_request(cli, "GET /topics/{topic}", API_FIELDS({"topic", name}), topic);
  if (status != EXIT_DONE) return status;
  apply_defaults(*topic);
  struct json_object *partitions = api_member(*topic, "partition_details");
  int64_t records = 0;
  for (size_t i = 0; i < api_length(partitions); i++) {
    struct json_object *row = json_object_array_get_idx(partitions, i);
    records += api_integer(row, "end_offset") - api_integer(row, "earliest_offset");
  }
  json_object_object_add(*topic, "records", json_object_new_int64(records));
  return EXIT_DONE;
}

/* The last columns of each table below, which are omitted unless a topic is tiered. */
enum { TIERED_COLUMNS = 2 };

static int print_properties(struct cli *cli, struct json_object *topic) {
  static const struct api_column columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},
      {"PARTITIONS", "partitions", TABLE_NUMBER},
      {"MAX RECORDS", "records", TABLE_NUMBER},
      {"CLEANUP.POLICY", "cleanup_policy", TABLE_LIST},
      {"RETENTION.MS", "retention_ms", TABLE_NUMBER},
      {"RETENTION.BYTES", "retention_bytes", TABLE_NUMBER},
      {"PARTITIONER", "partitioner", TABLE_TEXT},
      {"IDEMPOTENT", "idempotent", TABLE_FLAG},
      {"EVENT SOURCING", "event_sourcing", TABLE_FLAG},
      {"AUTH POLICY", "auth_policy", TABLE_TEXT},
      {"READ ACL", "read_acl", TABLE_LIST},
      {"WRITE ACL", "write_acl", TABLE_LIST},
      {"REVISION", "revision", TABLE_NUMBER},
      {"REPLICATION FACTOR", "replication_factor", TABLE_NUMBER},
      {"LOCAL BYTES", "local_bytes", TABLE_NUMBER},
      {"REMOTE BYTES", "remote_bytes", TABLE_NUMBER},
  };
  size_t omitted = api_flag(topic, "tiered") ? 0 : TIERED_COLUMNS;
  return api_print_object(cli, topic, columns, sizeof columns / sizeof *columns - omitted);
}

static int print_partitions(struct cli *cli, struct json_object *topic, const char *leaders) {
  static const struct table_column columns[] = {
      {"PARTITION", TABLE_NUMBER},    {"EARLIEST", TABLE_NUMBER}, {"END", TABLE_NUMBER},
      {"MAX RECORDS", TABLE_NUMBER},  {"LEADER", TABLE_TEXT},     {"LOCAL START", TABLE_NUMBER},
      {"REMOTE BYTES", TABLE_NUMBER},
  };
  struct table table = TABLE(columns);
  bool is_tiered = api_flag(topic, "tiered");
  if (!is_tiered) table.column_count -= TIERED_COLUMNS;
  size_t count;
  int status;
  struct cli_offsets *offsets =
      cli_list_offsets(cli, api_string(topic, "topic"), -1, 0, &count, &status);
  struct slice rest = slice_text(leaders), leader;
  for (size_t i = 0; i < count; i++) {
    table_add_number(&table, offsets[i].partition);
    table_add_number(&table, (int64_t)offsets[i].earliest);
    table_add_number(&table, (int64_t)offsets[i].latest);
    table_add_number(&table, (int64_t)(offsets[i].latest - offsets[i].earliest));
    if (!text_take_item(&rest, ',', &leader)) leader = slice_text("");
    table_add_bytes(&table, (struct pgcursus_bytes){leader.data, leader.length});
    if (!is_tiered) continue;
    struct json_object *details = json_object_array_get_idx(api_member(topic, "partition_details"),
                                                            (size_t)offsets[i].partition);
    table_add(&table, api_string(details, "local_start_offset"));
    table_add(&table, api_string(details, "remote_bytes"));
  }
  free(offsets);
  return status == EXIT_DONE ? table_print(&table, cli) : status;
}

int cmd_topic_describe(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "topic describe",
      .synopsis = "TOPIC",
      .description =
          "Shows the configuration of TOPIC, and the log start offset, end offset and leader of "
          "each partition. For a tiered topic, it also shows the sizes in PostgreSQL and in remote "
          "storage, and the first offset in PostgreSQL. With --json, prints the broker's DESCRIBE "
          "response.",
      .examples = "  pgcursus topic describe orders\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  const struct cli_field fields[] = {{"topic", argv[0]}};
  if (cli->json) return cli_run_simple(cli, "DESCRIBE", fields, 1);
  struct pgcursus_reply reply;
  status = request_metadata(cli, argv[0], &reply);
  if (status != EXIT_DONE) return status;
  struct pgcursus_bytes field = pgcursus_ok_field(reply.payload, "leaders");
  char *leaders = memory_copy_slice(slice_of(field.data, field.length));
  struct json_object *topic;
  status = request_topic(cli, argv[0], &topic);
  if (status == EXIT_DONE) status = print_properties(cli, topic);
  putchar('\n');
  if (status == EXIT_DONE) status = print_partitions(cli, topic, leaders);
  json_object_put(topic);
  free(leaders);
  return status;
}

int cmd_topic_configs(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {
      {"CONFIG", "name", TABLE_TEXT},
      {"VALUE", "value", TABLE_TEXT},
      {"SOURCE", "source", TABLE_TEXT},
      {"EFFECT", "effect", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "topic configs",
      .synopsis = "TOPIC",
      .description =
          "Lists the configs in effect for TOPIC under Kafka's names, and whether each comes from "
          "the topic, the broker's settings or Kafka's default. Change them with topic alter.",
      .examples = "  pgcursus topic configs orders\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *response;
  status =
      api_request(cli, "GET /topics/{topic}/configs", API_FIELDS({"topic", argv[0]}), &response);
  if (status != EXIT_DONE) return status;
  status = api_print_list(cli, api_member(response, "configs"), API_COLUMNS(columns));
  json_object_put(response);
  return status;
}

/* Sends a request per topic, because the API's list comes from statistics that may be stale. */
static int print_topics(struct cli *cli, struct slice names) {
  static const struct api_column columns[] = {
      {"TOPIC", "topic", TABLE_TEXT},
      {"PARTITIONS", "partitions", TABLE_NUMBER},
      {"MAX RECORDS", "records", TABLE_NUMBER},
      {"CLEANUP.POLICY", "cleanup_policy", TABLE_LIST},
      {"RETENTION.MS", "retention_ms", TABLE_NUMBER},
      {"RETENTION.BYTES", "retention_bytes", TABLE_NUMBER},
      {"AUTH POLICY", "auth_policy", TABLE_TEXT},
      {"LOCAL BYTES", "local_bytes", TABLE_NUMBER},
      {"REMOTE BYTES", "remote_bytes", TABLE_NUMBER},
  };
  size_t omitted = TIERED_COLUMNS;
  struct json_object *topics = json_object_new_array(), *topic;
  struct slice name;
  int status = EXIT_DONE;
  while (status == EXIT_DONE && text_take_item(&names, ',', &name)) {
    char *text = memory_copy_slice(name);
    status = request_topic(cli, text, &topic);
    free(text);
    if (status == EXIT_DONE) json_object_array_add(topics, topic);
    if (api_flag(topic, "tiered")) omitted = 0;
  }
  if (status == EXIT_DONE)
    status = api_print_list(cli, topics, columns, sizeof columns / sizeof *columns - omitted);
  json_object_put(topics);
  return status;
}

int cmd_topic_list(struct cli *cli, int argc, char **argv) {
  bool is_long = false;
  const struct option_spec options[] = {
      {'l', "long", NULL, OPTION_FLAG, &is_long, 0, 0,
       "Show the partitions, records and policies of each topic, and the local and remote sizes of "
       "tiered topics."},
  };
  struct option_usage usage = {
      .command = "topic list",
      .synopsis = "[options]",
      .description = "Prints the names of the topics that you may read, one per line.",
      .examples = "  pgcursus topic list --long\n",
      .options = options,
      .option_count = 1,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct pgcursus_reply reply;
  status = cli_request(cli, "LIST", NULL, 0, &reply);
  if (status != EXIT_DONE) return status;
  struct pgcursus_bytes field = pgcursus_ok_field(reply.payload, "topics");
  char *names = memory_copy_slice(slice_of(field.data, field.length));
  status = is_long ? print_topics(cli, slice_text(names))
                   : table_print_names(cli, "TOPIC", slice_text(names));
  free(names);
  return status;
}

/* ---- delete and truncate --------------------------------------------------------------------- */

static int delete_topic(struct cli *cli, const char *topic, struct json_object *change,
                        bool if_exists) {
  struct json_object *response;
  int http_status;
  int status =
      api_try(cli, "DELETE /topics/{topic}", json_object_get(change), &response, &http_status);
  bool is_deleted = http_status < 400;
  if (status == EXIT_DONE && !is_deleted && !(if_exists && http_status == 404)) {
    status = api_report(cli, response, http_status);
  }
  json_object_put(response);
  if (status != EXIT_DONE) return status;
  struct json_object *outcome = API_FIELDS({"topic", topic});
  json_object_object_add(outcome, "deleted", json_object_new_boolean(is_deleted));
  return api_print_outcome(cli, outcome, "Topic %s %s.", topic,
                           is_deleted ? "deleted" : "did not exist");
}

int cmd_topic_delete(struct cli *cli, int argc, char **argv) {
  bool if_exists = false, is_dry = false, asks = false;
  const struct option_spec options[] = {
      {0, "if-exists", NULL, OPTION_FLAG, &if_exists, 0, 0,
       "Do not fail if a topic does not exist."},
      {'n', "dry-run", NULL, OPTION_FLAG, &is_dry, 0, 0,
       "Show what would be lost, without deleting anything."},
      INTERACTIVE_OPTION(asks),
  };
  struct option_usage usage = {
      .command = "topic delete",
      .synopsis = "TOPIC ... [options]",
      .description =
          "Permanently deletes the topics with their records, jobs, schedules, committed offsets "
          "and producer "
          "state.",
      .examples = "  pgcursus topic delete orders --if-exists\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  for (int i = 0; i < words && status == EXIT_DONE; i++) {
    static const char route[] = "GET /topics/{topic}/effects/delete";
    struct json_object *change = API_FIELDS({"topic", argv[i]});
    status = asks && !is_dry ? effects_ask(cli, route, API_FIELDS({"topic", argv[i]}), change)
                             : effects_show(cli, route, API_FIELDS({"topic", argv[i]}), is_dry);
    if (status == EXIT_DONE && !is_dry) status = delete_topic(cli, argv[i], change, if_exists);
    json_object_put(change);
  }
  return status;
}

int cmd_topic_truncate(struct cli *cli, int argc, char **argv) {
  int64_t revision = 0;
  const char *instance = nullptr;
  bool is_dry = false, asks = false;
  const struct option_spec options[] = {
      {0, "expected-revision", "N", OPTION_INTEGER, &revision, 1, INT64_MAX,
       "Fail unless the topic's revision is N. This makes it safe to retry after a lost response. "
       "Default: the current revision."},
      {0, "expected-instance", "ID", OPTION_TEXT, &instance, 0, 0,
       "Fail unless the topic has this instance_id, which `topic describe --json` shows. That "
       "spares a later topic of the same name. With --expected-revision too, a retry succeeds and "
       "deletes nothing."},
      {'n', "dry-run", NULL, OPTION_FLAG, &is_dry, 0, 0,
       "Show what would be lost, without deleting anything."},
      INTERACTIVE_OPTION(asks),
  };
  struct option_usage usage = {
      .command = "topic truncate",
      .synopsis = "TOPIC [options]",
      .description =
          "Deletes all records, jobs, committed offsets and producer state of TOPIC. The "
          "configuration "
          "is kept, and offsets restart at 0.",
      .examples = "  pgcursus topic truncate orders\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *topic = nullptr;
  if (revision == 0 || instance) {
    status = request_topic(cli, argv[0], &topic);
    if (status != EXIT_DONE) return status;
    if (revision == 0) revision = api_integer(topic, "revision");
    if (instance == nullptr) instance = api_string(topic, "instance_id");
  }
  /* Such a request loses nothing: the broker rejects it, unless it repeats the last truncation. */
  bool is_outdated =
      topic && (revision != api_integer(topic, "revision") ||
                !slice_equals(slice_text(instance), slice_text(api_string(topic, "instance_id"))));
  struct json_object *parameters = API_FIELDS({"topic", argv[0]}, {"expected_instance", instance});
  json_object_put(topic);
  if (!is_outdated) {
    static const char route[] = "GET /topics/{topic}/effects/truncate";
    status = asks && !is_dry ? effects_ask(cli, route, API_FIELDS({"topic", argv[0]}), parameters)
                             : effects_show(cli, route, API_FIELDS({"topic", argv[0]}), is_dry);
  } else if (is_dry) {
    cli_error("topic \"%s\" has another revision or instance ID, so nothing would be deleted",
              argv[0]);
    status = EXIT_REJECTED;
  }
  if (is_dry || status != EXIT_DONE) {
    json_object_put(parameters);
    return status;
  }
  json_object_object_add(parameters, "expected_revision", json_object_new_int64(revision));
  status = api_request(cli, "POST /topics/{topic}/truncate", parameters, NULL);
  if (status != EXIT_DONE) return status;
  struct json_object *outcome = API_FIELDS({"topic", argv[0]});
  json_object_object_add(outcome, "truncated", json_object_new_boolean(true));
  json_object_object_add(outcome, "revision", json_object_new_int64(revision + 1));
  return api_print_outcome(cli, outcome, "Topic %s %s.", argv[0],
                           is_outdated ? "has already been truncated" : "truncated");
}
