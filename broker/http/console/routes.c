/* THE table of the console's API. Dispatch, checks and docs/reference/api.md come from it. */
#include "base/text.h"
#include "http/console/api.h"
#include "http/console/handlers.h"
#include "http/console/login.h"

#define ADMIN CONFIG_PERMISSION_ADMIN
#define READ CONFIG_PERMISSION_TOPIC_READ
#define WRITE CONFIG_PERMISSION_TOPIC_WRITE
#define GROUP CONFIG_PERMISSION_GROUP

static CONTROL_STATEMENT(show_topic, .sql = "SELECT * FROM pgcursus.show_topic($1)",
                         .types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_records,
                         .sql = "SELECT * FROM pgcursus.show_records($1,$2,$3,$4,$5,$6,$7,$8,$9)",
                         .types = {DB_TEXT, DB_INT4, DB_TEXT, DB_TEXT, DB_BOOL, DB_INT4, DB_TEXT,
                                   DB_TEXT, DB_INT4},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_group, .sql = "SELECT * FROM pgcursus.show_group($1)",
                         .types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(move_group, .sql = "SELECT * FROM pgcursus.move_group($1,$2,$3,$4,$5,$6)",
                         .types = {DB_TEXT, DB_TEXT, DB_INT4, DB_TEXT, DB_BOOL, DB_BOOL},
                         .isolation = CONTROL_READ_COMMITTED);
static CONTROL_STATEMENT(drop_group, .sql = "SELECT pgcursus.remove_group($1)", .types = {DB_TEXT});
static CONTROL_STATEMENT(show_obstacles, .sql = "SELECT * FROM pgcursus.show_obstacles()",
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);

/* Parameters: one that must be there, and any other. */
#define NEEDED(title, text) \
  { .name = title, .help = text, .is_required = true }
#define GIVEN(title, text, ...) \
  { .name = title, .help = text, __VA_ARGS__ }

#define TOPIC_SETTINGS                                                                           \
  "The body may also have `partitions`, `cleanup_policy` (`delete`, `compact` or "               \
  "`delete,compact`), `retention_ms` (-1: for ever), `retention_bytes` (of a partition), "       \
  "`min_in_sync_replicas`, `segment_ms`, `segment_bytes`, `segment_jitter_ms`, "                 \
  "`min_compaction_lag_ms`, "                                                                    \
  "`max_compaction_lag_ms`, `min_cleanable_dirty_ratio`, `delete_retention_ms`, `auth_policy`, " \
  "and the lists `read_acl` and `write_acl`. `null` is "                                         \
  "the broker's own."

static const struct api_route api_routes[] = {
    {"GET", "/session", 0, "Tells who is logged in, and what that user may do.",
     .handle = login_show,
     .answer = "`must_log_in`, `principal`, `permissions`, and the `node` that answers."},
    {"POST",
     "/session",
     0,
     "Logs in, and remembers it for 12 hours by a cookie.",
     {NEEDED("principal", "The user"), NEEDED("token", "The user's token")},
     .handle = login_begin,
     .answer = "As above."},
    {"DELETE", "/session", 0, "Logs out.", .handle = login_end},

    {"GET",
     "/overview",
     READ,
     "The cluster at a glance: nodes, PostgreSQL, totals, warnings, and the last minutes of what "
     "came and went.",
     {GIVEN("after", "Only points later than this, in Unix milliseconds", .type = DB_INT8,
            .has_default = true)},
     .handle = api_show_overview,
     .answer = "`nodes`, `postgresql`, `totals`, and `history`: arrays of `times` and of a value "
               "for each, `null` where it is not known. For administrators also `warnings`, the "
               "`largest` topics, and the groups that are furthest `behind`."},

    {"GET",
     "/topics",
     READ,
     "Lists topics.",
     {GIVEN("search", "A part of the name"),
      GIVEN("sort", "`name`, or by `records`, `bytes`, `rate` or `lag`, the greatest first"),
      GIVEN("limit", "How many", .type = DB_INT8, .minimum = 1, .maximum = 500, .otherwise = 100,
            .has_default = true),
      GIVEN("skip", "How many to leave out before them", .type = DB_INT8, .has_default = true)},
     .handle = api_list_topics,
     .answer = "`topics`, their `total` number without a limit, how many `seconds_old` sizes and "
               "rates are, and whether that `is_current`: not while PostgreSQL cannot be asked."},
    {"POST",
     "/topics",
     ADMIN,
     "Creates a topic. " TOPIC_SETTINGS,
     {NEEDED("topic", "Its name")},
     .handle = api_create_topic},
    {"GET",
     "/topics/{topic}",
     READ,
     "Describes a topic, with its partitions and the groups that read it.",
     {NEEDED("topic", "Its name")},
     .statement = &show_topic},
    {"PATCH",
     "/topics/{topic}",
     ADMIN,
     "Changes a topic. " TOPIC_SETTINGS,
     {NEEDED("topic", "Its name")},
     .handle = api_change_topic},
    {"DELETE",
     "/topics/{topic}",
     ADMIN,
     "Deletes a topic with all its records.",
     {NEEDED("topic", "Its name")},
     .handle = api_delete_topic},

    {"GET",
     "/topics/{topic}/records",
     READ,
     "A page of records, of one partition or of all by the time of their arrival.",
     {NEEDED("topic", "Its name"), GIVEN("partition", "Only this one"),
      GIVEN("at", "Where to begin: `latest`, `earliest`, an offset, or a time"),
      GIVEN("cursor", "In place of `at`: what an earlier answer has in `older` or `newer`"),
      GIVEN("backwards",
            "`true`: what is before that place, the newest first. `false`: from there on",
            .otherwise = true, .has_default = true),
      GIVEN("limit", "How many", .minimum = 1, .maximum = 500, .otherwise = 50,
            .has_default = true),
      GIVEN("key", "Only records with this key"),
      GIVEN("contains", "Only records whose payload has this text"),
      GIVEN("characters",
            "Keys and payloads are cut off behind so many, or behind 16777216 / limit",
            .minimum = 1, .maximum = 1 << 24, .otherwise = 4096, .has_default = true)},
     .reads_records = true,
     .statement = &show_records,
     .answer = "`records`, the cursors `older` and `newer`, how many records were `searched`, and "
               "`is_end`. A filter may leave none of those that were searched: go on with the "
               "cursor. Bytes that are no text are `{\"base64\": \"...\"}`."},
    {"POST",
     "/topics/{topic}/records",
     WRITE,
     "Publishes a record.",
     {NEEDED("topic", "Its name"), GIVEN("payload", "A text"), GIVEN("key", "A text"),
      GIVEN("partition", "Otherwise the broker chooses it", .type = DB_INT8),
      GIVEN("headers", "An object of texts")},
     .handle = api_publish_record,
     .answer = "`partition` and `offset`."},

    {"GET",
     "/groups",
     GROUP,
     "Lists consumer groups, those that are furthest behind first.",
     {GIVEN("search", "A part of the name"),
      GIVEN("limit", "How many", .type = DB_INT8, .minimum = 1, .maximum = 1000, .otherwise = 200,
            .has_default = true)},
     .handle = api_list_groups,
     .answer =
         "`groups`: each with its `topics`, `members`, `lag`, and since when the first record "
         "that it has not read waits for it; of a work queue also how many records are `taken`."},
    {"GET",
     "/groups/{group}",
     GROUP,
     "Describes a group, with its members and partitions.",
     {NEEDED("group", "Its name")},
     .statement = &show_group},
    {"GET",
     "/groups/{group}/history",
     GROUP,
     "The lag of each partition over the last minutes.",
     {NEEDED("group", "Its name")},
     .handle = api_show_history,
     .answer = "`times`, and `partitions` with a `lag` for each, `null` where it is not known."},
    {"POST",
     "/groups/{group}/offsets",
     ADMIN,
     "Has a group go on reading somewhere else, back or forth.",
     {NEEDED("group", "Its name"), NEEDED("topic", "One that it consumes"),
      GIVEN("partition", "Only this one"),
      NEEDED("target", "`earliest`, `latest`, an offset, or a time"),
      GIVEN("force", "Also when the group has members, who then have to join again",
            .has_default = true),
      GIVEN("preview", "Only tell what would be done", .has_default = true)},
     .statement = &move_group,
     .list = "partitions"},
    {"DELETE",
     "/groups/{group}",
     ADMIN,
     "Removes a group that has no members, with its offsets.",
     {NEEDED("group", "Its name")},
     .statement = &drop_group,
     .is_silent = true},

    {"GET", "/obstacles", ADMIN,
     "What holds things up in the database: sessions that have a partition for themselves, open "
     "transactions, waits for locks, dead rows, forgotten replication slots.",
     .statement = &show_obstacles},
    {NULL},
};

static void write_error(struct api_call *call, unsigned status, const char *error,
                        struct slice text) {
  struct buffer *body = &call->reply.body;
  (void)status;
  buffer_append_text(body, "{\"error\":");
  text_append_json_string(body, slice_text(error));
  buffer_append_text(body, ",\"message\":");
  text_append_json_string(body, text);
  buffer_append_u8(body, '}');
}

const struct api console_api = {.path = API_PATH,
                                .routes = api_routes,
                                .content_type = "application/json",
                                .write_error = write_error};
