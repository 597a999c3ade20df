/* The management API's route tables. They drive dispatch, validation and docs/reference/api.md. */
#include "http/management/routes.h"

#include "http/api/login.h"
#include "http/management/handlers.h"
#include "http/management/management.h"
#include "http/rest/rest.h"

static CONTROL_STATEMENT(show_blockers,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_blockers()",
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);

#define TOPIC_SETTINGS                                                                        \
  "The body may also contain `partitions`, Kafka topic configs such as `retention.ms`, "      \
  "`partitioner` (`murmur2`, `hash_key` or `round_robin`), `auth_policy`, and the lists "     \
  "`read_acl` and `write_acl`, as in the SQL function `create_topic()`. `null` selects the "  \
  "default. `replication_factor`, `idempotent`, `event_sourcing` and `aggregate_replay` are " \
  "fixed at creation. The response has a `warning` if `min.insync.replicas` is not met."

static const struct api_route api_routes[] = {
    {"GET",
     "/session",
     {OPERATION_PUBLIC},
     "Returns the current user and its permissions.",
     .handle = login_show,
     .response = "`login_required`, `principal`, `permissions`, `broker`, the ID of this broker, "
                 "and its `version` unless a login is missing."},
    {"POST",
     "/session",
     {OPERATION_PUBLIC},
     "Logs in and sets a session cookie that is valid for 12 hours.",
     {REQUIRED("principal", "User name"), REQUIRED("password", "Password")},
     .handle = login_begin,
     .response = "The same as `GET /session`."},
    {"DELETE", "/session", {OPERATION_PUBLIC}, "Logs out.", .handle = login_end},

    {"GET",
     "/overview",
     {OPERATION_SHOW_OVERVIEW, OPERATION_ADMINISTER},
     "Returns the cluster overview: brokers, PostgreSQL, totals, warnings and recent throughput.",
     {OPTIONAL("after", "Return only history points after this time, in Unix milliseconds",
               .type = DB_INT8, .has_default = true)},
     .handle = api_show_overview,
     .response = "`brokers` (if known, with `version`, `clients`, and `records_in`, `records_out` "
                 "and `bytes_out` per second), `postgresql`, `standby_reads` (`null` unless "
                 "`read_from_standbys` is set), "
                 "`totals`, and `history`, which has an array "
                 "`times` and one array per series (`null` where unknown). Administrators also get "
                 "`warnings`, the `largest` topics, `lagging_groups`, the groups with the "
                 "highest lag, and `dead_letters`, with the five `queues` that have the most and "
                 "`total_queues`, the number that have any. `totals` and each lagging group have "
                 "`is_lag_uncertain`, as in the SQL view `group_lag`."},

    {"GET",
     "/topics",
     {OPERATION_INSPECT_TOPIC},
     "Lists topics.",
     {OPTIONAL("search", "Case-insensitive substring of the name"),
      OPTIONAL("sort", "`name`, or `records`, `bytes`, `rate` or `lag` in descending order"),
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT8, .minimum = 1, .maximum = 500,
               .otherwise = 100, .has_default = true),
      OPTIONAL("skip", "Number of results to skip", .type = DB_INT8, .has_default = true)},
     .handle = api_list_topics,
     .response =
         "`topics`; `defaults`, the retention of topics that set none; `total`, their "
         "number before paging; `age_seconds`, the age of sizes and "
         "rates; and `is_current`, which is false while PostgreSQL is unavailable. A topic's "
         "`bytes` are those in PostgreSQL, and a tiered topic also has `remote_bytes`."},
    {"POST",
     "/topics",
     {OPERATION_CREATE_TOPIC, OPERATION_SET_TOPIC_POLICY},
     "Creates a topic. " TOPIC_SETTINGS,
     {REQUIRED("topic", "Topic name"),
      OPTIONAL("may_exist",
               "Succeed if the topic exists with the given settings. A restricted principal needs "
               "DescribeConfigs",
               .type = DB_BOOL, .has_default = true)},
     .has_open_body = true,
     .handle = api_create_topic},
    {"GET",
     "/topics/{topic}",
     {OPERATION_INSPECT_TOPIC},
     "Describes a topic, its partitions and its consumer groups.",
     {REQUIRED("topic", "Topic name")},
     .handle = api_show_topic,
     .response =
         "The topic's definition, the broker's retention `defaults`, `partition_details`, and the "
         "`groups` that the client may list. `local_bytes` and `remote_bytes` are `null` unless "
         "the topic is `tiered`. "
         "A restricted principal gets the configs and the policy only with DescribeConfigs."},
    {"PATCH",
     "/topics/{topic}",
     {OPERATION_ALTER_TOPIC_CONFIGS, OPERATION_ADD_PARTITIONS, OPERATION_SET_TOPIC_POLICY},
     "Alters a topic. " TOPIC_SETTINGS,
     {REQUIRED("topic", "Topic name"),
      OPTIONAL("force",
               "Required to add partitions or change the partitioner of a compacted topic that "
               "has records",
               .type = DB_BOOL, .has_default = true),
      SHOWN,
      OPTIONAL("as_of",
               "From `POST /topics/{topic}/effects/alter`, like `shown`, so that records that have "
               "aged since do not count",
               .type = DB_INT8, .maximum = INT64_MAX, .has_default = true)},
     .has_open_body = true,
     .handle = api_change_topic},
    {"DELETE",
     "/topics/{topic}",
     {OPERATION_DELETE_TOPIC},
     "Deletes a topic with all its records.",
     {REQUIRED("topic", "Topic name"), SHOWN},
     .handle = api_delete_topic},
    {"POST",
     "/topics/{topic}/truncate",
     {OPERATION_DELETE_RECORDS},
     "Deletes a topic's records, committed offsets and producer state, and increments its "
     "revision. Offsets restart at 0.",
     {REQUIRED("topic", "Topic name"),
      REQUIRED("expected_revision", "The current revision, so that a retry cannot truncate twice",
               .type = DB_INT8, .minimum = 1),
      OPTIONAL("expected_instance",
               "The topic's `instance_id`, so that a later topic of the same name is not "
               "truncated. A retry then succeeds, and removes nothing"),
      SHOWN},
     .handle = api_truncate_topic},
    {"POST",
     "/topics/{topic}/trim",
     {OPERATION_DELETE_RECORDS},
     "Deletes the records of a partition before an offset, like Kafka's DeleteRecords.",
     {REQUIRED("topic", "Topic name"),
      REQUIRED("partition", "Partition number", .type = DB_INT4, .maximum = INT32_MAX),
      REQUIRED("before", "The first offset to keep", .type = DB_INT8, .maximum = INT64_MAX),
      OPTIONAL("force", "Required for an event-sourcing topic", .type = DB_BOOL,
               .has_default = true)},
     .handle = api_trim_topic,
     .response =
         "`earliest_offset`, which an open transaction or a full disk can keep below `before`."},

    {"GET",
     "/topics/{topic}/records",
     {OPERATION_FETCH, OPERATION_DESCRIBE_SUBJECT},
     "Returns a page of records from one partition, or from all partitions ordered by append time.",
     {REQUIRED("topic", "Topic name"),
      OPTIONAL("partition", "Restrict to this partition", .type = DB_INT4, .maximum = INT32_MAX),
      OPTIONAL("at",
               "Start position: `latest`, `earliest`, an offset, an append time, or `@` and a "
               "record timestamp in Unix milliseconds"),
      OPTIONAL("cursor", "`older` or `newer` from a previous response; replaces `at`"),
      OPTIONAL(
          "backwards",
          "`true`: records before the position, newest first. `false`: records from the position "
          "onward",
          .type = DB_BOOL, .otherwise = true, .has_default = true),
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT4, .minimum = 1, .maximum = 500,
               .otherwise = 50, .has_default = true),
      OPTIONAL("key", "Only records with this key: raw, decoded, or `0x` and hexadecimal digits"),
      OPTIONAL("contains",
               "Only records whose payload, decoded if possible, contains this text. JSON is also "
               "searched without its escapes, and binary data as hexadecimal digits"),
      OPTIONAL("header",
               "Only records with this header: `NAME`, or `NAME=VALUE` for its last value"),
      OPTIONAL(
          "field",
          "Only records whose JSON or decoded payload meets these "
          "[conditions](../operations/monitoring.md#browse-and-search-records), such as `a.b=x "
          "and c>5`"),
      OPTIONAL(
          "since",
          "Only records with at least this timestamp, in Unix milliseconds. It is a filter, so "
          "older records are searched too: to read from a time, use `at=@TIME&backwards=false`",
          .type = DB_INT8, .otherwise = INT64_MIN, .has_default = true),
      OPTIONAL("characters", "Truncate keys and payloads to this length, at most 16777216 / limit",
               .type = DB_INT4, .minimum = 1, .maximum = 1 << 24, .otherwise = 4096,
               .has_default = true)},
     .reads_records = true,
     .is_audited = true,
     .is_metered = true,
     .handle = api_show_records,
     .response =
         "`records`, the cursors `older` and `newer`, the number of records `searched`, and "
         "`is_end`. With a filter, a page may be empty before the end: continue with the "
         "cursor. A cursor fails with `history_changed` once the topic has lost its position. "
         "`headers` has the last value of each name, and `header_list` all pairs. Binary values "
         "are returned as `{\"base64\": \"...\"}`. "
         "A key or payload in the schema registry's format also has `key_decoded` or "
         "`payload_decoded`, with the text `json` or an `error`, and the `schema_id`, `type`, "
         "`subject` and `version` if the client may read the schema. A record with `is_truncated` "
         "is complete with `limit=1` and more `characters`, and has the text that `contains` found "
         "as `match`. `conditions` is the parsed `field`, and `incomparable` counts the records "
         "that it has left out because a value has another type. `hidden` is an upper bound of the "
         "records that wait for an open transaction. These two are absent if they are 0. "
         "`is_packed` is true for a packed topic, and otherwise absent."},
    {"POST",
     "/topics/{topic}/records",
     {OPERATION_PRODUCE},
     "Publishes a batch of records, as in the [REST API](../guides/rest.md), even if that is "
     "disabled.",
     {REQUIRED("topic", "Topic name")},
     .decode = rest_decode_records,
     .handle = rest_produce,
     .response = "`records`, each with `partition` and `offset`."},

    {"GET",
     "/blockers",
     {OPERATION_ADMINISTER},
     "Lists blockers in the database: partition lock holders, open transactions, lock waits, "
     "old snapshots, bloated tables and inactive replication slots.",
     .is_sensitive = true,
     .statement = &show_blockers},
    {0},
};

static const struct api_route *const tables[] = {
    api_routes, /* sessions, the overview and topics */
    topic_detail_routes, remote_routes, group_routes,  queue_routes,     schedule_routes,
    check_routes,        schema_routes, bucket_routes, connector_routes, user_routes,
    acl_routes,          quota_routes,  effect_routes, erasure_routes,   right_routes,
    topic_effect_routes, NULL,
};

const struct api management_api = {.path = API_PATH,
                                   .tables = tables,
                                   .content_type = "application/json",
                                   .strictness = API_STRICT_IN_CHANGES,
                                   .write_error = api_write_error};
