/* Broker configuration: the typed value and the origin of every setting.
 *
 * Each setting can be given as a flag (`--min-insync-replicas 2`), an environment variable
 * (PGCURSUS_MIN_INSYNC_REPLICAS=2) or a YAML key (`min_insync_replicas: 2`), in that order of
 * precedence. Types, defaults, ranges and descriptions are in config_table.c.
 *
 * This module neither logs nor exits: loading returns a struct or an error message. */
#ifndef PGCURSUS_CONFIG_CONFIG_H
#define PGCURSUS_CONFIG_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/report.h"
#include "base/subnet.h"

struct buffer;

enum config_action {
  CONFIG_RUN,          /* pgcursusd ...              */
  CONFIG_MIGRATE,      /* pgcursusd migrate ...      */
  CONFIG_CHECK_CONFIG, /* pgcursusd check-config ... */
  CONFIG_HELP,         /* --help, -h: no other field is set */
  CONFIG_VERSION,      /* --version, -V: likewise */
};

/* Bit set of a principal's permissions. */
enum config_permission {
  CONFIG_PERMISSION_ADMIN = 1u << 0,
  CONFIG_PERMISSION_TOPIC_READ = 1u << 1,
  CONFIG_PERMISSION_TOPIC_WRITE = 1u << 2,
  CONFIG_PERMISSION_GROUP = 1u << 3,
  CONFIG_PERMISSION_TRANSACTION = 1u << 4,
  CONFIG_PERMISSION_ALL = 0x1f, /* "*" */
};

/* All permissions except "*", in the order in which missing ones are reported. Terminated by a NULL
 * name. */
extern const struct config_permission_name {
  const char *name;
  unsigned permission;
} config_permission_names[];

/* Returns the bits for a permission name (case-insensitive), or 0 if unknown. */
unsigned config_permission_of(const char *name);

/* Maximum password length in bytes. */
#define CONFIG_PASSWORD_MAX_LENGTH 4096

/* HOST:PORT. Both are NULL if the address is unset or `off`; host "" means all interfaces. */
struct config_address {
  char *host; /* without the brackets of an IPv6 address */
  char *port; /* decimal */
};

/* The name of the listener that `listen`, `advertise` and `use_tls` describe. */
#define CONFIG_DEFAULT_LISTENER "default"

enum config_authentication {
  CONFIG_AUTHENTICATION_DEFAULT,  /* required if the cluster requires it */
  CONFIG_AUTHENTICATION_REQUIRED, /* likewise, but the broker does not start without enable_sasl */
  CONFIG_AUTHENTICATION_NONE,     /* clients are the principal ANONYMOUS */
};

enum config_certificates {
  CONFIG_CERTIFICATES_NONE,
  CONFIG_CERTIFICATES_OPTIONAL,
  CONFIG_CERTIFICATES_REQUIRED,
};

/* A client listener, with the values that it inherits from the top-level settings filled in. */
struct config_listener {
  char *name;
  struct config_address address;
  struct config_address advertise; /* a NULL part defaults to that of the bound address */
  bool tls;
  char *tls_cert_path, *tls_key_path, *tls_ca_path; /* "" = not set */
  unsigned client_certificates;                     /* enum config_certificates */
  unsigned authentication;                          /* enum config_authentication */
  struct subnet *proxies;                           /* proxy_protocol_from */
  unsigned proxy_count;
  unsigned max_connections; /* 0 = not set */
};

struct config_listeners {
  struct config_listener *items;
  unsigned count; /* at least 1 */
  bool is_listed; /* false: `listeners` is empty, and the only item is the default listener */
};

/* What the table users, or sasl_users, says about a user's rights. */
struct user_rights {
  unsigned permissions; /* set of enum config_permission */
  bool is_acl_user;     /* the kind `acl`: an allow entry needs no permission */
};

struct config_user {
  char *principal;
  char *password;
  struct user_rights rights;
  char *problem; /* validation error, fatal only with enable_sasl; or NULL */
};

struct config_users {
  struct config_user *items;
  unsigned count;
};

struct config_group_topic {
  char *topic;
  int64_t partitions; /* from topic_partitions; 0 when the topic is only named in `topics` */
};

/* A consumer group that is registered at start. */
struct config_group {
  char *name;
  int64_t consumer_count;
  struct config_group_topic *topics;
  unsigned topic_count;
};

struct config_groups {
  struct config_group *items;
  unsigned count;
};

enum config_tls_version { CONFIG_TLS_1_2, CONFIG_TLS_1_3 };

/* When SRWV responses are compressed. */
enum config_srwv_compression { CONFIG_SRWV_PLAIN, CONFIG_SRWV_ON_DEMAND, CONFIG_SRWV_ALWAYS };

struct config {
  enum config_action action;

  bool print; /* with CONFIG_MIGRATE: write the SQL instead of running it */

  /* General */
  char *config;                 /* the YAML file; "" when none was named */
  char *database;               /* libpq DSN, may contain a password; "" = the PG* environment */
  struct config_address listen; /* client listener; port "0" lets the system choose */
  struct config_address http;   /* /live, /ready, /health, /metrics; host NULL = switched off */
  /* Address advertised to clients. A NULL part defaults to that of the bound address. */
  struct config_address advertise;
  char *broker_id; /* "" = <advertised_host or host name>-<port> */
  bool no_migrate;
  bool replace_brokers;
  int64_t migration_wait_ms;
  unsigned log_level;  /* enum report_level */
  unsigned log_format; /* enum report_format */
  char *advertised_host;
  bool enable_exporter;  /* false: no /metrics */
  int64_t exporter_port; /* 0 = /metrics is on the http port, else a second HTTP listener there */
  bool enable_console;
  bool enable_schema_registry;
  bool enable_rest_api;
  bool rest_allow_any_client;
  unsigned rest_max_waiting_requests;
  char *console_url; /* "" = local access only */
  int64_t metrics_max_series;
  bool http_use_tls;
  char *http_tls_cert_path; /* "" = tls_cert_path and tls_key_path */
  char *http_tls_key_path;
  char *http_allowed_hosts; /* comma-separated */
  bool require_metrics_auth;

  /* Security */
  bool use_tls;
  char *tls_cert_path;
  char *tls_key_path;
  char *tls_ca_path; /* "" = client certificates are not checked */
  char *tls_crl_path;
  bool require_client_cert;
  char *ssl_principal_mapping_rules; /* "" = a certificate must name a user */
  char *tls_ciphers;
  char *tls13_ciphers;
  unsigned tls_min_version; /* enum config_tls_version */
  bool enable_sasl;
  bool allow_unauthenticated;
  struct config_users sasl_users;
  bool allow_everyone_if_no_acl_found;

  /* Listeners */
  char *proxy_protocol_from;
  struct config_listeners listeners;

  /* OAuth and re-authentication */
  char *sasl_oauthbearer_jwks_endpoint_url; /* "" = bearer tokens are not accepted */
  char *sasl_oauthbearer_jwks_endpoint_ca_path;
  int64_t sasl_oauthbearer_jwks_endpoint_refresh_ms;
  int64_t sasl_oauthbearer_jwks_endpoint_min_refresh_ms;
  char *sasl_oauthbearer_expected_issuer;
  char *sasl_oauthbearer_expected_audience;
  char *sasl_oauthbearer_sub_claim_name;
  int64_t sasl_oauthbearer_clock_skew_seconds;
  int64_t connections_max_reauth_ms; /* 0 = no limit */

  /* Connections, requests, streams */
  unsigned max_client_connections;
  unsigned max_connections_per_address; /* 0 = no limit */
  int64_t client_idle_timeout_ms;       /* 0 or -1 = never */
  int64_t client_request_timeout_ms;
  int64_t handshake_timeout_ms;
  int64_t write_timeout_ms;
  unsigned max_stream_connections;
  unsigned browse_max_records;
  size_t browse_max_bytes;
  int64_t stream_timeout; /* milliseconds */
  int64_t drain_timeout_ms;
  int64_t wait_poll_interval_ms;
  int64_t sql_listen_interval_ms;
  int64_t high_watermark_check_interval_ms;
  int64_t outbox_poll_interval_ms;
  int64_t max_delayed_records_per_topic;
  int64_t max_schedules;

  /* Memory and threads */
  size_t request_memory_bytes;
  size_t max_request_memory_bytes;
  size_t tail_cache_bytes;
  unsigned worker_threads;

  /* Database */
  unsigned max_database_connections;
  int64_t database_idle_timeout_ms;
  unsigned append_connections;
  size_t append_batch_max_bytes;
  int64_t append_lock_timeout_ms;
  unsigned read_connections;
  bool read_from_standbys;
  char *standby_database; /* libpq DSN; "" = the hosts of `database` */
  unsigned standby_read_connections;
  int64_t standby_read_timeout_ms;
  unsigned stream_connections;
  unsigned control_connections;
  unsigned transaction_connections;
  int64_t database_connect_timeout_ms;
  int64_t ready_grace_ms; /* how long /ready stays 200 without PostgreSQL */

  /* Cluster, topics, durability */
  bool enabled_distribution;
  int64_t broker_expiration_ms;
  int64_t default_replication_factor;
  bool auto_create_topics;
  int64_t default_partitions;
  unsigned srwv_compression; /* enum config_srwv_compression */
  int64_t srwv_max_subscriptions;
  int64_t nack_max_retries;
  int64_t group_initial_rebalance_delay_ms;
  int64_t min_insync_replicas;
  int64_t storage_copies;
  int64_t message_max_bytes; /* -1: unset */
  int64_t max_topics;
  int64_t max_partitions_per_topic;
  int64_t max_partitions;

  /* Tiered storage */
  char *remote_storage_url; /* "" = off */
  char *remote_storage_endpoint;
  unsigned remote_storage_addressing; /* enum s3_addressing */
  char *remote_storage_encryption;
  char *remote_storage_class;
  int64_t remote_delete_delay_ms;
  size_t remote_cache_bytes;
  int64_t remote_storage_timeout_ms;
  int64_t remote_storage_check_interval_ms;

  /* Limits per principal; 0: none */
  int64_t max_groups_per_principal;
  int64_t max_group_members;
  int64_t max_transactional_ids_per_principal;
  int64_t max_subjects_per_principal;
  int64_t max_subject_versions;
  int64_t max_topics_per_principal;
  int64_t max_requests_per_second;

  /* Producers and transactions */
  bool enable_idempotence;
  int64_t producer_state_ttl_ms;
  int64_t idempotency_key_ttl_ms;
  int64_t transaction_timeout_ms;
  int64_t transaction_max_timeout_ms;
  int64_t transaction_check_interval_ms;
  int64_t transaction_cleanup_interval_ms;
  int64_t transactional_id_expiration_ms;
  int64_t max_transactional_ids; /* 0 = no limit */

  /* Groups */
  int64_t consumer_session_timeout_ms;
  int64_t consumer_heartbeat_check_ms; /* always smaller than the session timeout */
  int64_t offset_trim_interval_ms;
  int64_t offset_retention_ms;
  struct config_groups static_consumer_groups;

  /* Retention and compaction */
  char *log_cleanup_policy;    /* canonical: "delete", "compact" or "delete,compact" */
  int64_t log_retention_hours; /* -1 = unlimited; see config_retention_ms() */
  int64_t log_retention_bytes; /* -1 = unlimited */
  int64_t log_retention_check_interval_ms;
  int64_t log_compaction_check_interval_ms;
  double log_min_cleanable_dirty_ratio;
  int64_t log_segment_bytes;
  int64_t storage_table_bytes;
  int64_t max_storage_bytes;
  int64_t max_erasure_delay_ms;
  int64_t log_segment_roll_ms;
  int64_t removal_check_interval_ms;
  int64_t kv_expiry_interval_ms;

  /* Non-fatal problems (such as ignored settings), to be logged once
   * logging is set up. */
  char **warnings;
  unsigned warning_count;

  struct config_value *values; /* private: one per setting */
  int argc;                    /* private: the command line, for config_reload() */
  char **argv;
  unsigned references;      /* private */
  struct config *successor; /* private: a reference */
};

/* Reads and validates the command line, the environment and the file. On failure returns NULL and
 * sets `*error`, which the caller frees. */
struct config *config_load(int argc, char **argv, char **error) __attribute__((warn_unused_result));

/* Whether the whole value of the setting must be hidden, because a password has many spellings in
 * it. */
bool config_is_secret(const char *name);

/* Returns NULL or a static error message. Call it before libpq connects, because libpq's messages
 * about an invalid connection string quote its password. */
const char *config_check_connection_string(const char *conninfo)
    __attribute__((warn_unused_result));

/* Reloads the configuration (SIGHUP). Only certificates, users, log level and log format can
 * change; other changes produce a warning and keep the current value. On failure returns NULL and
 * sets `*error`, and `current` stays in effect. */
struct config *config_reload(const struct config *current, char **error)
    __attribute__((warn_unused_result));

/* Takes a reference, which keeps this configuration and all its successors alive, so that pointers
 * into them stay valid across reloads. Not thread-safe. */
struct config *config_retain(struct config *config) __attribute__((returns_nonnull));

/* Records that `successor` replaces `config`, and releases the caller's reference to `config`. */
void config_replace(struct config *config, struct config *successor);

/* Releases a reference. config_load() and config_reload() return the first one. */
void config_free(struct config *config);

/* Prints every setting with its value and origin as YAML, for check-config. Secrets appear as
 * ***. */
void config_print_effective(const struct config *config, FILE *out);

/* Appends a JSON object with the settings that are 64-bit integers or real numbers. */
void config_append_numbers(const struct config *config, struct buffer *json);

/* The effective value of a setting. */
struct config_view {
  const char *name; /* as in YAML */
  const char *text; /* NULL if the value may contain secrets */
  const char *help;
  bool is_default;
};

/* Iterates over the settings, starting with `*row` = 0. Returns false after the last one. */
bool config_next(const struct config *config, unsigned *row, struct config_view *view)
    __attribute__((warn_unused_result));

/* log_retention_hours as a value of retention.ms, where -1 also means unlimited. */
int64_t config_retention_ms(const struct config *config);

/* Parses true, yes, on, 1 or their opposites, in any case. Returns false for other text. */
bool config_parse_boolean(const char *text, bool *value) __attribute__((warn_unused_result));

/* Prints the text of --help. */
void config_print_help(FILE *out);

/* Where the value of the setting `name` came from: "default", "file NAME:LINE", "environment
 * VARIABLE" or "flag --name". NULL for an unknown name. */
const char *config_origin_of(const struct config *config, const char *name);

/* The connection string with its passwords replaced by ***, for logs. The caller frees it. */
char *config_mask_database(const char *database) __attribute__((warn_unused_result));

/* Whether a flag, a variable or the file has set the setting `name`, which must exist. */
bool config_is_set(const struct config *config, const char *name);

#endif
