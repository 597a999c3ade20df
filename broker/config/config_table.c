/* THE table of settings: names, types, defaults, ranges, help. Flags, environment, file, --help and
 * check-config all come from these rows, so a new setting is a field in config.h and a row here.
 *
 * Data and look-up only: no parsing, no I/O. */
#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <string.h>

#include "base/text.h"
#include "config/config_private.h"

/* Milliseconds that any timer here can hold without overflow when turned into microseconds. */
#define MAX_MS INT64_C(9000000000000)
#define GIB (INT64_C(1) << 30)

/* `field` is the setting's name too; a ROW_OF has a name of its own. */
#define ROW_OF(title_name, field, type, bits, text, least, most, names, title, line)          \
  {                                                                                           \
    .name = (title_name), .kind = (type), .flags = (bits),                                    \
    .offset = offsetof(struct config, field), .size = sizeof(((struct config *)NULL)->field), \
    .default_text = (text), .minimum = (least), .maximum = (most), .choices = (names),        \
    .heading = (title), .help = line                                                          \
  }
#define ROW(title, field, kind, flags, text, line) \
  ROW_OF(#field, field, kind, flags, text, 0, 0, NULL, title, line)

/* The first argument of each is the heading that starts here, or NULL. */
#define TEXT(title, field, text, line) ROW(title, field, CONFIG_TEXT, 0, text, line)
#define BOOLEAN(title, field, text, line) ROW(title, field, CONFIG_BOOLEAN, 0, text, line)
#define NUMBER(title, field, text, least, most, line) \
  ROW_OF(#field, field, CONFIG_NUMBER, 0, text, least, most, NULL, title, line)
#define CHOICE(field, text, names, line) \
  ROW_OF(#field, field, CONFIG_CHOICE, CONFIG_RELOADABLE, text, 0, 0, names, NULL, line)
#define PORT_OF(name, address, text, least, line) \
  ROW_OF(name, address.port, CONFIG_PORT, CONFIG_PART, text, least, 65535, NULL, NULL, line)

/* In the order of enum report_level and enum report_format. */
static const char *const log_level_names[] = {"debug", "info", "warn", "error", NULL};
static const char *const log_format_names[] = {"text", "json", NULL};
/* ... and enum config_srwv_compression. */
static const char *const srwv_compression_names[] = {"off", "on-demand", "always", NULL};

const struct config_setting config_settings[] = {
    ROW("Start", config, CONFIG_TEXT, CONFIG_NOT_IN_FILE, "",
        "YAML file with settings; must exist when named"),
    ROW(NULL, database, CONFIG_DATABASE, 0, "",
        "libpq connection string or URI, several hosts allowed; empty: the PG* environment"),
    ROW(NULL, listen, CONFIG_ADDRESS, 0, "127.0.0.1:9000",
        "HOST:PORT for clients; host * = every address"),
    PORT_OF("broker_port", listen, "9000", 1, "port of --listen, as the reference names it"),
    ROW(NULL, http, CONFIG_ADDRESS, CONFIG_MAY_BE_OFF, "127.0.0.1:9080",
        "HOST:PORT of /live, /ready, /health, /metrics; off = none"),
    PORT_OF("health_check_port", http, "9080", 1, "port of --http, likewise"),
    ROW(NULL, advertise, CONFIG_ADDRESS, CONFIG_MAY_BE_OFF, "",
        "HOST:PORT that clients are told to connect to; empty: the bound address"),
    ROW_OF("advertised_client_host", advertise.host, CONFIG_TEXT, CONFIG_PART, "", 0, 0, NULL, NULL,
           "host of --advertise, likewise"),
    PORT_OF("advertised_broker_port", advertise, "0", 0,
            "port of --advertise; 0 = that of --listen"),
    TEXT(NULL, advertised_host, "localhost", "the broker's id in a cluster is HOST-PORT"),
    TEXT(NULL, node_id, "", "name of this node in the cluster; empty: made at start"),
    BOOLEAN(NULL, no_migrate, "false", "do not apply migrations at start"),
    NUMBER(NULL, migration_wait_ms, "86400000", 0, MAX_MS,
           "ms to go on trying to upgrade a schema that other transactions hold"),
    CHOICE(log_level, "info", log_level_names, "debug, info, warn or error"),
    CHOICE(log_format, "text", log_format_names, "text or json"),

    BOOLEAN(NULL, enable_console, "true", "serve the console, pages for people, at --http"),
    TEXT(NULL, console_url, "",
         "https://... by which people reach it through a proxy; empty: on this machine only"),
    BOOLEAN(NULL, enable_schema_registry, "true", "serve schemas to Kafka's serialisers at --http"),
    BOOLEAN(NULL, enable_exporter, "true", "serve Prometheus metrics at /metrics"),
    NUMBER(NULL, exporter_port, "0", 0, 65535, "extra port for /metrics; 0 = only on --http"),
    NUMBER(NULL, metrics_max_series, "1000", 0, 100000,
           "partitions of consumer groups, and topics, that have metrics of their own"),

    BOOLEAN("Security", use_tls, "false", "TLS (1.2 or newer) on the client listener"),
    ROW(NULL, tls_cert_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with the certificate chain"),
    ROW(NULL, tls_key_path, CONFIG_TEXT, CONFIG_RELOADABLE, "", "PEM file with the private key"),
    ROW(NULL, tls_ca_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file; client certificates are checked against it"),
    BOOLEAN(NULL, require_client_cert, "false", "refuse clients without a certificate"),
    BOOLEAN(NULL, enable_sasl, "false",
            "clients must log in; from then on to every node of this database"),
    ROW(NULL, sasl_users, CONFIG_USERS, CONFIG_RELOADABLE, "[]",
        "list of {principal, token, permissions}; outside the file: a YAML file's name"),

    NUMBER("Clients", max_client_connections, "1000", 1, 1000000,
           "connections; more are closed at once, or replace one that was never used"),
    NUMBER(NULL, max_connections_per_address, "0", 0, 1000000,
           "connections from one IPv4 address or IPv6 /64; 0 = any number"),
    NUMBER(NULL, client_idle_timeout_ms, "0", 0, MAX_MS,
           "ms without a request before a connection is closed; 0 = never"),
    NUMBER(NULL, client_request_timeout_ms, "30000", 1, MAX_MS,
           "ms for one request, and for a frame that has started"),
    NUMBER(NULL, handshake_timeout_ms, "10000", 1, MAX_MS,
           "ms from accept to the end of the handshake and, with enable_sasl, to the login"),
    NUMBER(NULL, write_timeout_ms, "30000", 1, MAX_MS,
           "ms without a byte taken before a peer is cut off"),
    NUMBER(NULL, max_stream_connections, "1000", 1, 1000000, "concurrent STREAMs"),
    NUMBER(NULL, browse_max_records, "1000", 1, 8192, "records in an answer to BROWSE_MESSAGES"),
    NUMBER(NULL, browse_max_bytes, "4194304", 1024, 32 << 20, "bytes in such an answer"),
    ROW_OF("stream_timeout", stream_timeout, CONFIG_DURATION, 0, "30m", 1, MAX_MS, NULL, NULL,
           "duration after which a STREAM that could send nothing ends"),
    NUMBER(NULL, drain_timeout_ms, "10000", 1, MAX_MS,
           "ms that requests in progress get at SIGTERM"),
    NUMBER(NULL, wait_poll_interval_ms, "500", 1, MAX_MS,
           "ms between looks for a lost wake-up while clients wait"),
    NUMBER(NULL, listener_interval_ms, "200", 1, MAX_MS,
           "ms between looks for records of topics to which SQL sessions listen()"),
    NUMBER(NULL, high_watermark_check_interval_ms, "1000", 1, MAX_MS,
           "ms between checks for high watermarks that a synchronous standby has caught up with"),
    NUMBER(NULL, publish_drain_interval_ms, "20", 1, MAX_MS,
           "ms between looks for what SQL clients publish, while they do"),

    NUMBER("Memory and threads", request_memory_bytes, "268435456", 1 << 20, 1024 * GIB,
           "bytes held for requests in progress before large frames wait"),
    NUMBER(NULL, tail_cache_bytes, "67108864", 0, 1024 * GIB, "bytes of recent batches; 0 = none"),
    NUMBER(NULL, worker_threads, "2", 1, 64, "threads for large (de)compression"),

    NUMBER("Database connections", append_lanes, "4", 1, 64,
           "connections that append, and as many for acks=all"),
    NUMBER(NULL, append_waiting_sessions, "4", 2, 64,
           "connections that wait for partitions which another transaction has locked"),
    NUMBER(NULL, append_group_max_bytes, "4194304", 1, GIB, "bytes in one group commit"),
    NUMBER(NULL, append_group_max_items, "512", 1, 65536, "publishes in one group commit"),
    NUMBER(NULL, append_lock_timeout_ms, "2000", 1, INT_MAX,
           "ms that the end of a transaction waits for a lock"),
    NUMBER(NULL, read_connections, "2", 1, 64, "connections that read"),
    NUMBER(NULL, transaction_connections, "4", 1, 64,
           "connections that begin and end transactions, and delete or empty topics"),
    NUMBER(NULL, stream_connections, "2", 1, 64, "connections that read event streams"),
    NUMBER(NULL, control_connections, "2", 1, 64, "connections for everything else"),
    NUMBER(NULL, database_connect_timeout_ms, "5000", 1, INT_MAX,
           "ms for one attempt to connect, at all of the DSN's hosts side by side"),
    NUMBER(NULL, database_retry_max_ms, "500", 1, INT_MAX, "ms between attempts, at most"),
    NUMBER(NULL, ready_grace_ms, "10000", 0, MAX_MS, "ms without PostgreSQL before /ready says so"),

    BOOLEAN("Cluster and topics", enabled_distribution, "true",
            "answer the cluster commands; false gives the reference's standalone errors"),
    NUMBER(NULL, node_expiration_ms, "3600000", 1, MAX_MS,
           "ms for which a node that died is still listed as inactive"),
    NUMBER(NULL, default_replication_factor, "3", 1, INT_MAX, "CREATE default"),
    BOOLEAN(NULL, auto_create_topics, "true",
            "make a topic that a client of Kafka or Surgewave asks for"),
    NUMBER(NULL, default_partitions, "1", 1, INT_MAX, "partitions of such a topic"),
    CHOICE(srwv_compression, "on-demand", srwv_compression_names,
           "answers to Surgewave clients: off, on-demand (once a client has sent a compressed "
           "request) or always"),
    NUMBER(NULL, srwv_max_subscriptions, "100", 1, 10000,
           "subscriptions that one Surgewave connection may have"),
    NUMBER(NULL, nack_max_retries, "3", 0, 1000,
           "times that a record is tried again which a Surgewave client could not process"),
    NUMBER(NULL, min_insync_replicas, "1", 1, INT_MAX, "replicas needed for acks=all"),
    NUMBER(NULL, max_topics, "10000", 1, INT_MAX, "topics"),
    NUMBER(NULL, max_partitions_per_topic, "1024", 1, INT_MAX, "partitions of one topic"),
    NUMBER(NULL, max_partitions, "100000", 1, INT_MAX, "partitions of all topics"),

    BOOLEAN("Producers and transactions", enable_idempotence, "false",
            "treat every publish as idempotent"),
    NUMBER(NULL, producer_state_ttl_ms, "86400000", 1, MAX_MS,
           "ms for which a producer of one run is known after its last record has gone"),
    NUMBER(NULL, idempotency_key_ttl_ms, "86400000", 1, MAX_MS,
           "ms for which idempotency keys of records published in SQL are known"),
    NUMBER(NULL, transaction_timeout_ms, "60000", 1, MAX_MS, "ms an open transaction may last"),
    NUMBER(NULL, transaction_max_timeout_ms, "900000", 1, INT_MAX,
           "ms that a Kafka client may ask for in place of that"),
    NUMBER(NULL, transaction_check_interval_ms, "5000", 1, MAX_MS,
           "ms between looks for transactions past their time"),
    NUMBER(NULL, transaction_cleanup_interval_ms, "60000", 1, MAX_MS,
           "ms between removals of what finished transactions leave behind"),
    NUMBER(NULL, transactional_id_expiration_ms, "604800000", 1, MAX_MS,
           "ms after which a completed transaction is forgotten"),

    NUMBER("Consumer groups", consumer_session_timeout_ms, "30000", 1, MAX_MS,
           "ms without a heartbeat before a member is removed"),
    NUMBER(NULL, consumer_heartbeat_check_ms, "5000", 1, MAX_MS,
           "ms between looks for such members"),
    NUMBER(NULL, group_initial_rebalance_delay_ms, "100", 0, 3600000,
           "ms that an empty group of Kafka clients waits for more members"),
    NUMBER(NULL, offset_trim_interval_ms, "30000", 1, MAX_MS,
           "ms between passes that remove superseded committed offsets"),
    NUMBER(NULL, offset_retention_ms, "604800000", 1, MAX_MS,
           "ms for which a group of Kafka clients is kept that has no members and commits nothing"),
    ROW(NULL, static_consumer_groups, CONFIG_GROUPS, 0, "[]",
        "list of {name, consumer_count, topics, topic_partitions}; or a YAML file's name"),

    ROW("Retention", log_cleanup_policy, CONFIG_POLICY, 0, "delete",
        "CREATE default: delete, compact or both"),
    NUMBER(NULL, log_retention_hours, "168", 1, MAX_MS / 3600000, "hours a closed segment is kept"),
    NUMBER(NULL, log_retention_bytes, "-1", -1, INT64_MAX, "bytes a partition keeps; -1 = any"),
    NUMBER(NULL, log_retention_check_interval_ms, "300000", 1, MAX_MS, "ms between passes"),
    NUMBER(NULL, log_compaction_check_interval_ms, "300000", 1, MAX_MS, "ms between passes"),
    ROW_OF("log_min_cleanable_dirty_ratio", log_min_cleanable_dirty_ratio, CONFIG_REAL, 0, "0.5", 0,
           1, NULL, NULL,
           "share of removable bytes that makes compaction worthwhile, between 0 and 1"),
    NUMBER(NULL, log_segment_bytes, "1073741824", 1, INT64_MAX, "bytes after which one closes"),
    NUMBER(NULL, log_segment_roll_ms, "604800000", 1, MAX_MS, "ms after which one closes"),
    NUMBER(NULL, log_slice_bytes, "268435456", 1, INT64_MAX,
           "bytes that a table of records has at least before the next one is filled"),
    NUMBER(NULL, removal_check_interval_ms, "5000", 1, MAX_MS,
           "ms between looks for records of deleted and truncated topics, and for tables to empty"),
    NUMBER(NULL, kv_expiry_interval_ms, "1000", 1, MAX_MS,
           "ms between looks for entries of key-value buckets whose time is over"),
};

const unsigned config_setting_count = sizeof config_settings / sizeof config_settings[0];

/* Settings of the reference that describe what this broker does not have: files, Raft, queues
 * inside the process, shards of a coordinator. They may stay where they are; the report at the
 * start names each. A '*' stands for any text, at one end. */
static const char *const ignored_names[] = {
    "log_dir",
    "disk_*",
    "linger_ms",
    "compression_type",
    "log_index_*",
    "*_channel_buffer_size",
    "raft_*",
    "discovery_port",
    "bootstrap_*",
    "static_cluster_members",
    "internal_*",
    "allow_insecure_cluster_transport",
    "observation_grpc_*",
    "stream_heartbeat_interval",
    "stream_commit_interval",
    "transaction_coordinator_shards",
    "transaction_recovery_batch_size",
};

/* As in YAML; empty when it is longer than any. */
static const char *canonical_name(const char *name, char canonical[static 64]) {
  size_t length = strlen(name);
  if (length >= 64) return "";
  for (size_t i = 0; i <= length; i++) {
    bool is_separator = name[i] == '-' || name[i] == '.';
    canonical[i] = is_separator ? '_' : (char)tolower((unsigned char)name[i]);
  }
  return canonical;
}

int config_setting_find(const char *name) {
  char canonical[64];
  name = canonical_name(name, canonical);
  for (unsigned i = 0; i < config_setting_count; i++) {
    if (strcmp(config_settings[i].name, name) == 0) return (int)i;
  }
  return -1;
}

bool config_name_is_ignored(const char *name) {
  char canonical[64];
  name = canonical_name(name, canonical);
  for (size_t i = 0; i < sizeof ignored_names / sizeof ignored_names[0]; i++) {
    if (fnmatch(ignored_names[i], name, 0) == 0) return true;
  }
  return false;
}

const char *config_nearest_name(const char *name) {
  char canonical[64];
  struct text_nearest nearest = text_nearest_to(canonical_name(name, canonical));
  for (unsigned i = 0; i < config_setting_count; i++) {
    text_offer(&nearest, slice_text(config_settings[i].name));
  }
  return (const char *)nearest.found.data;
}
