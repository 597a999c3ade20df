/* The settings table: names, types, defaults, ranges and help texts. Flags, environment variables,
 * YAML keys, --help and check-config all derive from it. To add a setting, add a field in config.h
 * and a row here. */
#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <string.h>

#include "base/text_nearest.h"
#include "config/config_private.h"

/* Maximum duration in milliseconds; converting it to microseconds cannot overflow. */
#define MAX_MS INT64_C(9000000000000)
#define GIB (INT64_C(1) << 30)

/* ROW_OF takes an explicit name. The other macros name the setting after its field. */
#define ROW_OF(title_name, field, type, bits, text, min, max, names, title, line)             \
  {                                                                                           \
    .name = (title_name), .kind = (type), .flags = (bits),                                    \
    .offset = offsetof(struct config, field), .size = sizeof(((struct config *)NULL)->field), \
    .default_text = (text), .minimum = (min), .maximum = (max), .choices = (names),           \
    .heading = (title), .help = line                                                          \
  }
#define ROW(title, field, kind, flags, text, line) \
  ROW_OF(#field, field, kind, flags, text, 0, 0, NULL, title, line)

/* `title` is the heading that starts here, or NULL. */
#define TEXT(title, field, text, line) ROW(title, field, CONFIG_TEXT, 0, text, line)
#define BOOLEAN(title, field, text, line) ROW(title, field, CONFIG_BOOLEAN, 0, text, line)
#define NUMBER(title, field, text, min, max, line) \
  ROW_OF(#field, field, CONFIG_NUMBER, 0, text, min, max, NULL, title, line)
#define LIMIT(field, text, min, max, line) \
  ROW_OF(#field, field, CONFIG_NUMBER, CONFIG_MAY_BE_UNLIMITED, text, min, max, NULL, NULL, line)
#define TUNING(field, text, min, max, line) \
  ROW_OF(#field, field, CONFIG_NUMBER, CONFIG_UNSTABLE, text, min, max, NULL, NULL, line)
#define CHOICE(field, text, names, line) \
  ROW_OF(#field, field, CONFIG_CHOICE, CONFIG_RELOADABLE, text, 0, 0, names, NULL, line)
#define PORT_OF(name, address, text, min, line) \
  ROW_OF(name, address.port, CONFIG_PORT, CONFIG_PART, text, min, 65535, NULL, NULL, line)

/* In the order of enum report_level and enum report_format. */
static const char *const log_level_names[] = {"debug", "info", "warn", "error", NULL};
static const char *const log_format_names[] = {"text", "json", NULL};
/* ... and enum config_srwv_compression. */
static const char *const srwv_compression_names[] = {"off", "on-demand", "always", NULL};
/* ... and enum s3_addressing. */
static const char *const addressing_names[] = {"auto", "path", "virtual", NULL};
/* ... and enum config_tls_version. */
static const char *const tls_version_names[] = {"1.2", "1.3", NULL};

const struct config_setting config_settings[] = {
    ROW("General", config, CONFIG_TEXT, CONFIG_NOT_IN_FILE, "",
        "Path of a YAML configuration file."),
    ROW(NULL, database, CONFIG_DATABASE, 0, "",
        "libpq connection string or URI; may list several hosts. If empty, the PG* environment "
        "variables apply. The broker sets application_name itself."),
    ROW(NULL, listen, CONFIG_ADDRESS, 0, "127.0.0.1:9000",
        "Address of the client listener. The host * binds all interfaces."),
    PORT_OF("broker_port", listen, "9000", 1, "Port of --listen (Cursus's name for it)."),
    ROW(NULL, http, CONFIG_ADDRESS, CONFIG_MAY_BE_OFF, "127.0.0.1:9080",
        "Address of the HTTP listener (health checks, metrics, console, schema registry), or "
        "\"off\"."),
    PORT_OF("health_check_port", http, "9080", 1, "Port of --http (Cursus's name for it)."),
    ROW(NULL, advertise, CONFIG_ADDRESS, CONFIG_MAY_BE_OFF, "",
        "Address that clients are told to connect to. If empty, the bound address is used, or an "
        "address of this host if that is a wildcard."),
    ROW_OF("advertised_client_host", advertise.host, CONFIG_TEXT, CONFIG_PART, "", 0, 0, NULL, NULL,
           "Host of --advertise (Cursus's name for it)."),
    PORT_OF("advertised_broker_port", advertise, "0", 0,
            "Port of --advertise (Cursus's name for it). 0 uses the port of --listen."),
    TEXT(NULL, advertised_host, "",
         "Host part of the default broker ID, HOST-PORT. If empty, the host name is used."),
    TEXT(NULL, broker_id, "",
         "Unique ID of this broker in the cluster. If empty, it is derived from --advertised-host "
         "and the port."),
    BOOLEAN(NULL, no_migrate, "false", "Do not apply schema migrations at startup."),
    BOOLEAN(NULL, replace_brokers, "false",
            "Upgrade the schema even if brokers of an older version are running, which then stop "
            "serving. With --no-migrate, wait for that upgrade instead of exiting."),
    NUMBER(NULL, migration_wait_ms, "86400000", 0, MAX_MS,
           "Maximum time to wait for the locks of a migration, or for another session to migrate."),
    CHOICE(log_level, "info", log_level_names,
           "Minimum severity to log: debug, info, warn or error."),
    CHOICE(log_format, "text", log_format_names, "Log format: text or json."),

    BOOLEAN(NULL, enable_console, "true", "Serve the web console on the HTTP listener."),
    TEXT(NULL, console_url, "",
         "Public https:// URL of the console behind a reverse proxy. If empty, only local access "
         "is allowed."),
    BOOLEAN(NULL, http_use_tls, "false",
            "Require TLS on the HTTP and metrics ports, except for /live and /ready."),
    ROW(NULL, http_tls_cert_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with the certificate chain for HTTP. If empty, --tls-cert-path is used."),
    ROW(NULL, http_tls_key_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with the private key of --http-tls-cert-path."),
    TEXT(NULL, http_allowed_hosts, "",
         "Comma-separated DNS names under which HTTP is served on a loopback address, or without "
         "TLS and authentication. * allows all."),
    BOOLEAN(NULL, require_metrics_auth, "false",
            "Require a user with the permission topic.read for /metrics and /health, even on a "
            "loopback address or with allow_unauthenticated."),
    BOOLEAN(NULL, enable_schema_registry, "true",
            "Serve the schema registry API on the HTTP listener."),
    BOOLEAN(NULL, enable_rest_api, "true",
            "Serve the REST API for producing and consuming on the HTTP listener."),
    BOOLEAN(NULL, rest_allow_any_client, "false",
            "Serve the REST API even to clients that no listener would accept, because of its "
            "address, TLS or client certificates."),
    NUMBER(NULL, rest_max_waiting_requests, "256", 2, 2048,
           "Maximum number of REST requests that wait for records. One principal may use half."),
    BOOLEAN(NULL, enable_exporter, "true", "Serve Prometheus metrics at /metrics."),
    NUMBER(NULL, exporter_port, "0", 0, 65535,
           "Separate port for /metrics. 0 serves it on the HTTP listener only."),
    NUMBER(NULL, metrics_max_series, "1000", 0, 100000,
           "Maximum number of consumer group partitions, and of topics, with their own metric "
           "series."),

    BOOLEAN("Security", use_tls, "false", "Require TLS 1.2 or later on the client listener."),
    ROW(NULL, tls_cert_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with the server certificate chain."),
    ROW(NULL, tls_key_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with the server's private key."),
    ROW(NULL, tls_ca_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with the CA certificates used to verify client certificates."),
    ROW(NULL, tls_crl_path, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "PEM file with certificate revocation lists (CRLs), for all listeners that verify client "
        "certificates. It needs a current list from every CA in a client's chain."),
    BOOLEAN(NULL, require_client_cert, "false",
            "Reject clients that present no certificate (mutual TLS)."),
    ROW(NULL, ssl_principal_mapping_rules, CONFIG_TEXT, 0, "",
        "Kafka's ssl.principal.mapping.rules, which give every verified client certificate a "
        "principal. DEFAULT selects its subject. If empty, a certificate must name a user."),
    ROW(NULL, tls_ciphers, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "OpenSSL cipher list for TLS 1.2. If empty, only ECDHE with AES-GCM or ChaCha20-Poly1305 "
        "is allowed."),
    ROW(NULL, tls13_ciphers, CONFIG_TEXT, CONFIG_RELOADABLE, "",
        "Colon-separated cipher suites for TLS 1.3. If empty, OpenSSL's default applies."),
    CHOICE(tls_min_version, "1.2", tls_version_names, "Minimum TLS version: 1.2 or 1.3."),
    BOOLEAN(NULL, enable_sasl, "false",
            "Require clients to authenticate. Once enabled, it applies to every broker on this "
            "database."),
    BOOLEAN(NULL, allow_unauthenticated, "false",
            "Serve clients without authentication on addresses other than loopback. With "
            "enable_sasl, this opens only the metrics, /health and listeners with "
            "\"authentication: none\"."),
    BOOLEAN(NULL, allow_everyone_if_no_acl_found, "true",
            "If false, users without the admin permission may do only what ACLs allow. Once "
            "false, it applies to every broker on this database."),
    ROW(NULL, sasl_users, CONFIG_USERS, CONFIG_RELOADABLE, "[]",
        "Static users: a list of {principal, password, permissions, kind}; token is an alias of "
        "password. The kind is acl for a user without permissions, and otherwise permissions. "
        "State it, so that it stays when the permissions change. As a flag or variable, "
        "the path of a YAML file."),

    /* Listeners inherit from the rows above, which must therefore be parsed first. */
    TEXT("Listeners", proxy_protocol_from, "",
         "Comma-separated addresses or CIDR ranges of load balancers. Their connections must begin "
         "with a PROXY protocol v2 header."),
    ROW(NULL, listeners, CONFIG_LISTENERS, 0, "[]",
        "Client listeners, instead of --listen and --advertise: a list of {name, address, "
        "advertise, tls, client_certificates, tls_cert_path, tls_key_path, tls_ca_path, "
        "authentication, max_connections, proxy_protocol_from}. As a flag or variable, a YAML list "
        "in brackets or "
        "the path of a YAML file."),

    TEXT("OAuth and re-authentication", sasl_oauthbearer_jwks_endpoint_url, "",
         "https:// or file:/// URL of the issuer's JSON Web Key Set. Enables SASL OAUTHBEARER and "
         "bearer tokens on HTTP."),
    TEXT(NULL, sasl_oauthbearer_jwks_endpoint_ca_path, "",
         "PEM file with the CA certificates used to verify that URL's server. If empty, the "
         "system's are used."),
    NUMBER(NULL, sasl_oauthbearer_jwks_endpoint_refresh_ms, "3600000", 100, MAX_MS,
           "Interval between fetches of the key set."),
    NUMBER(NULL, sasl_oauthbearer_jwks_endpoint_min_refresh_ms, "5000", 100, MAX_MS,
           "Minimum interval between fetches caused by unknown key IDs, and the retry interval "
           "after a failed fetch."),
    TEXT(NULL, sasl_oauthbearer_expected_issuer, "", "Required value of a token's iss claim."),
    TEXT(NULL, sasl_oauthbearer_expected_audience, "",
         "Comma-separated audiences. A token's aud claim must contain one of them."),
    TEXT(NULL, sasl_oauthbearer_sub_claim_name, "sub", "Claim that contains the principal."),
    NUMBER(NULL, sasl_oauthbearer_clock_skew_seconds, "30", 0, 3600,
           "Tolerance for clock differences when the exp and nbf claims are checked."),
    NUMBER(NULL, connections_max_reauth_ms, "0", 0, MAX_MS,
           "Maximum lifetime of a Kafka SASL session, after which the client must re-authenticate "
           "(KIP-368). 0 limits only OAuth sessions, by their token."),

    NUMBER("Clients", max_client_connections, "1000", 1, 1000000,
           "Maximum number of client connections. At the limit, a new connection evicts an unused "
           "one or is closed."),
    NUMBER(NULL, max_connections_per_address, "0", 0, 1000000,
           "Maximum number of connections from one IPv4 address or IPv6 /64. 0 means no limit."),
    LIMIT(client_idle_timeout_ms, "0", 0, MAX_MS,
          "Close a connection that sends no request for this long. 0 or -1 disables the timeout."),
    NUMBER(NULL, client_request_timeout_ms, "30000", 1, MAX_MS,
           "Maximum time to process a request, and to receive the rest of a partial frame."),
    NUMBER(NULL, handshake_timeout_ms, "10000", 1, MAX_MS,
           "Maximum time for a new connection to complete the handshake and, with enable_sasl, to "
           "authenticate. Without enable_sasl, a connection that sends nothing is left to "
           "client_idle_timeout_ms."),
    NUMBER(NULL, write_timeout_ms, "30000", 1, MAX_MS,
           "Close a connection whose client reads no pending output for this long."),
    NUMBER(NULL, max_stream_connections, "1000", 1, 1000000,
           "Maximum number of concurrent CRS2 STREAM requests."),
    NUMBER(NULL, browse_max_records, "1000", 1, 8192,
           "Maximum number of records in a BROWSE_MESSAGES response."),
    NUMBER(NULL, browse_max_bytes, "4194304", 1024, 32 << 20,
           "Maximum size of a BROWSE_MESSAGES response."),
    ROW_OF("stream_timeout", stream_timeout, CONFIG_DURATION, 0, "30m", 1, MAX_MS, NULL, NULL,
           "End a CRS2 STREAM whose client has read nothing for this long."),
    NUMBER(NULL, drain_timeout_ms, "10000", 1, MAX_MS,
           "Time allowed for in-flight requests to finish after SIGTERM. Within it, a Kafka, CRS2 "
           "or SRWV client has 5 seconds to read its last responses."),
    TUNING(wait_poll_interval_ms, "500", 1, MAX_MS,
           "Interval at which waiting fetches poll PostgreSQL in case a notification was lost."),
    TUNING(sql_listen_interval_ms, "200", 1, MAX_MS,
           "Interval between checks for new records in topics that SQL sessions listen() to, and "
           "for free slots in queues with max_running. If max_prepared_transactions is above 0, "
           "brokers also learn of changes made in SQL at this "
           "interval."),
    TUNING(high_watermark_check_interval_ms, "1000", 1, MAX_MS,
           "Interval between checks for high watermarks that a synchronous standby has caught up "
           "with."),
    TUNING(outbox_poll_interval_ms, "20", 1, MAX_MS,
           "Interval at which the outbox is polled while publish() is in use. It is halved at low "
           "rates while SQL sessions wait for records."),
    NUMBER(NULL, max_delayed_records_per_topic, "10000000", 0, INT_MAX,
           "Maximum number of records of one topic that wait for their delivery time. 0 means no "
           "limit."),
    NUMBER(NULL, max_schedules, "1000", 0, INT_MAX,
           "Maximum number of schedules of recurring jobs. 0 means no limit."),

    NUMBER("Memory and threads", request_memory_bytes, "268435456", 1 << 20, 1024 * GIB,
           "Memory budget for in-flight requests and uploads to remote storage. Large frames wait "
           "while it is exhausted."),
    NUMBER(NULL, max_request_memory_bytes, "67108864", 1 << 20, GIB,
           "Memory that one request may use for query results, intermediate data and its "
           "response, not counting its input and records. A request that needs more fails."),
    NUMBER(NULL, tail_cache_bytes, "67108864", 0, 1024 * GIB,
           "Size of the cache of recently appended batches. 0 disables the cache."),
    TUNING(worker_threads, "2", 1, 64,
           "Number of threads that compress and decompress large batches."),

    NUMBER("Database connections", max_database_connections, "20", 8, 1000,
           "Maximum number of connections of this broker to the primary, for all purposes. They "
           "open on "
           "demand. The other *_connections settings limit one kind of work within this total."),
    NUMBER(NULL, database_idle_timeout_ms, "20000", 100, MAX_MS,
           "Period after which PostgreSQL connections that were hardly used are closed, down to "
           "four, and a broker without requests makes its periodic checks less often."),
    TUNING(append_connections, "4", 1, 64,
           "Maximum number of connections that append with acks=all, and likewise of those that "
           "append with acks=0 or 1. Each kind has one more, so that small requests need not wait "
           "for large ones."),
    TUNING(append_batch_max_bytes, "4194304", 1, GIB,
           "Maximum size of an append batch (the produce requests that commit together)."),
    TUNING(append_lock_timeout_ms, "2000", 1, INT_MAX,
           "Maximum time that a transaction commit or abort waits for a lock."),
    TUNING(read_connections, "2", 1, 64,
           "Maximum number of connections that fetch records for one principal."),
    BOOLEAN(NULL, read_from_standbys, "false",
            "Serve catch-up reads from hot standbys, and fall back to the primary if they cannot."),
    ROW(NULL, standby_database, CONFIG_DATABASE, 0, "",
        "libpq connection string or URI that lists the hosts for --read-from-standbys. If empty, "
        "the hosts of --database are used. Hosts that are not in recovery are skipped."),
    TUNING(standby_read_connections, "2", 1, 16,
           "Number of connections to each standby. They do not count towards "
           "--max-database-connections, which applies to the primary."),
    NUMBER(NULL, standby_read_timeout_ms, "2000", 1, INT_MAX,
           "Time after which a read on a standby is abandoned and sent to the primary."),
    TUNING(transaction_connections, "4", 1, 64,
           "Maximum number of connections that begin and end transactions and delete or truncate "
           "topics for one principal."),
    TUNING(stream_connections, "2", 1, 64,
           "Maximum number of connections that read event streams for one principal."),
    TUNING(control_connections, "2", 1, 64,
           "Maximum number of connections for all other requests of one principal (the control "
           "plane)."),
    NUMBER(NULL, database_connect_timeout_ms, "5000", 1, INT_MAX,
           "Timeout of one connection attempt. All hosts in the DSN are tried in parallel."),
    NUMBER(NULL, ready_grace_ms, "10000", 0, MAX_MS,
           "Time for which PostgreSQL may be unavailable before /ready fails, and before Kafka "
           "clients are disconnected so that they try another broker."),

    BOOLEAN(
        "Cluster and topics", enabled_distribution, "true",
        "Enable the CRS2 cluster commands. If false, they return Cursus's standalone-mode errors."),
    NUMBER(NULL, broker_expiration_ms, "3600000", 1, MAX_MS,
           "Time for which a failed broker remains listed as inactive."),
    NUMBER(NULL, default_replication_factor, "3", 1, INT_MAX,
           "Replication factor of a topic that is created without one."),
    BOOLEAN(NULL, auto_create_topics, "true",
            "Create an unknown topic when a Kafka or Surgewave client requests it."),
    NUMBER(NULL, default_partitions, "1", 1, INT_MAX,
           "Number of partitions of a topic that is created without one, except by CRS2's CREATE."),
    CHOICE(srwv_compression, "on-demand", srwv_compression_names,
           "Compression of SRWV responses: off, on-demand (after the client sends a compressed "
           "request) or always."),
    NUMBER(NULL, srwv_max_subscriptions, "100", 1, 10000,
           "Maximum number of subscriptions per SRWV connection."),
    NUMBER(
        NULL, nack_max_retries, "3", 0, 1000,
        "Maximum number of redeliveries of a record that an SRWV client negatively acknowledges."),
    NUMBER(NULL, min_insync_replicas, "1", 1, INT_MAX,
           "The min.insync.replicas of topics that do not set it."),
    NUMBER(NULL, storage_copies, "1", 1, 32,
           "Number of copies that the storage below PostgreSQL keeps of each commit, as on RDS "
           "Multi-AZ or Aurora. They count for min.insync.replicas. The lowest value of the "
           "running brokers applies."),
    NUMBER(NULL, message_max_bytes, "-1", -1, INT_MAX,
           "The max.message.bytes of topics that do not set it. -1: 1048588 for Kafka producers, "
           "and no limit but their own for the other interfaces."),
    NUMBER(NULL, max_topics, "10000", 1, INT_MAX, "Maximum number of topics."),
    NUMBER(NULL, max_partitions_per_topic, "1024", 1, INT_MAX,
           "Maximum number of partitions per topic."),
    NUMBER(NULL, max_partitions, "100000", 1, INT_MAX, "Maximum total number of partitions."),

    TEXT("Tiered storage", remote_storage_url, "",
         "Location of the history of tiered topics, as s3://BUCKET/PREFIX. Credentials and the "
         "region come from the AWS_* environment variables. If empty, tiered storage is off."),
    TEXT(NULL, remote_storage_endpoint, "",
         "http:// or https:// URL of an S3-compatible store. If empty, AWS_ENDPOINT_URL_S3, "
         "AWS_ENDPOINT_URL or Amazon S3 is used."),
    ROW_OF("remote_storage_addressing", remote_storage_addressing, CONFIG_CHOICE, 0, "auto", 0, 0,
           addressing_names, NULL,
           "Where the bucket's name goes in a request: path, virtual (in the host name), or auto, "
           "which is virtual for Amazon S3 and path for other stores."),
    TEXT(NULL, remote_storage_encryption, "",
         "Server-side encryption of new objects: AES256, aws:kms, or aws:kms:KEY with the ID, ARN "
         "or alias of a KMS key. If empty, the bucket's default applies."),
    TEXT(NULL, remote_storage_class, "",
         "Storage class of new objects that hold records, such as STANDARD_IA. GLACIER and "
         "DEEP_ARCHIVE are rejected. If empty, the store's default applies."),
    NUMBER(NULL, remote_delete_delay_ms, "604800000", 0, MAX_MS,
           "Time for which an object is kept after its records were removed, so that a database "
           "restored from a backup of that age can still read it. The database keeps the greatest "
           "value that any broker has had, until set_remote_delete_delay() lowers it."),
    NUMBER(NULL, remote_cache_bytes, "268435456", 8 << 20, 1024 * GIB,
           "Maximum memory for records that were read from the store."),
    TUNING(remote_storage_timeout_ms, "60000", 100, 3600000,
           "Maximum duration of a request to the store. An interrupted upload is repeated after "
           "twice this time."),
    TUNING(remote_storage_check_interval_ms, "10000", 20, 3600000,
           "Interval at which a broker confirms that the store belongs to this database. Use the "
           "same value on all brokers."),

    NUMBER("Limits per principal", max_groups_per_principal, "10000", 0, INT_MAX,
           "Maximum number of groups that one principal has created. 0 means no limit."),
    NUMBER(NULL, max_group_members, "10000", 0, INT_MAX,
           "Maximum number of members of a group. 0 means no limit."),
    NUMBER(NULL, max_transactional_ids_per_principal, "10000", 0, INT_MAX,
           "Maximum number of transactional IDs and open cross-topic transactions of one "
           "principal. 0 means no limit."),
    NUMBER(NULL, max_subjects_per_principal, "10000", 0, INT_MAX,
           "Maximum number of schema subjects that one principal has created. 0 means no limit."),
    NUMBER(NULL, max_subject_versions, "10000", 0, INT_MAX,
           "Maximum number of versions of a schema subject, including soft-deleted ones. 0 means "
           "no limit."),
    NUMBER(NULL, max_topics_per_principal, "5000", 0, INT_MAX,
           "Maximum number of topics, buckets and object stores that one principal has created. "
           "0 means no limit."),
    NUMBER(NULL, max_requests_per_second, "0", 0, INT_MAX,
           "Maximum rate of requests from one principal to this broker. 0 means no limit."),

    BOOLEAN("Producers and transactions", enable_idempotence, "false",
            "Treat every CRS2 publish as idempotent."),
    NUMBER(
        NULL, producer_state_ttl_ms, "86400000", 1, MAX_MS,
        "Time for which an idempotent producer's state is kept after its last record is removed."),
    NUMBER(NULL, idempotency_key_ttl_ms, "86400000", 1, MAX_MS,
           "Time for which the idempotency keys of records published from SQL are kept."),
    NUMBER(NULL, transaction_timeout_ms, "60000", 1, MAX_MS,
           "Default time after which an open transaction is aborted."),
    NUMBER(NULL, transaction_max_timeout_ms, "900000", 1, INT_MAX,
           "Maximum transaction timeout that a Kafka client may request."),
    TUNING(transaction_check_interval_ms, "5000", 1, MAX_MS,
           "Interval between checks for timed-out transactions."),
    TUNING(transaction_cleanup_interval_ms, "60000", 1, MAX_MS,
           "Interval between cleanups of the state of completed transactions."),
    NUMBER(NULL, transactional_id_expiration_ms, "604800000", 1, MAX_MS,
           "Time after its last transaction completes at which a transactional ID expires."),
    NUMBER(NULL, max_transactional_ids, "100000", 0, INT_MAX,
           "Maximum number of unexpired transactional IDs in the cluster. 0 means no limit."),

    NUMBER("Consumer groups", consumer_session_timeout_ms, "30000", 1, MAX_MS,
           "Remove a group member that sends no heartbeat for this long."),
    NUMBER(NULL, consumer_heartbeat_check_ms, "5000", 1, MAX_MS,
           "Interval between checks for members whose session has timed out. It must be below "
           "--consumer-session-timeout-ms. If the default is not, half of that timeout is used."),
    NUMBER(NULL, group_initial_rebalance_delay_ms, "100", 0, 3600000,
           "Time for which an empty Kafka consumer group waits for more members before its first "
           "rebalance."),
    TUNING(offset_trim_interval_ms, "30000", 1, MAX_MS,
           "Interval between removals of superseded committed offsets."),
    NUMBER(NULL, offset_retention_ms, "604800000", 1, MAX_MS,
           "Time for which a Kafka consumer group without members or new commits is kept."),
    ROW(NULL, static_consumer_groups, CONFIG_GROUPS, 0, "[]",
        "Groups to register at startup: a list of {name, consumer_count, topics, "
        "topic_partitions}. As a flag or variable, the path of a YAML file."),

    ROW("Retention", log_cleanup_policy, CONFIG_POLICY, 0, "delete",
        "Default cleanup policy of new topics: delete, compact or delete,compact."),
    /* Both reject 0, which selects the default in Cursus but deletes all records in Kafka. */
    LIMIT(log_retention_hours, "168", 1, MAX_MS / 3600000,
          "Default time for which a closed segment is kept. -1 means no limit."),
    LIMIT(log_retention_bytes, "-1", 1, INT64_MAX,
          "Default maximum size of a partition. -1 means no limit."),
    NUMBER(NULL, log_retention_check_interval_ms, "300000", 1, MAX_MS,
           "Interval between retention passes."),
    NUMBER(NULL, log_compaction_check_interval_ms, "300000", 1, MAX_MS,
           "Interval between compaction passes."),
    ROW_OF(
        "log_min_cleanable_dirty_ratio", log_min_cleanable_dirty_ratio, CONFIG_REAL, 0, "0.5", 0, 1,
        NULL, NULL,
        "Minimum fraction of removable bytes, between 0 and 1, at which a partition is compacted."),
    NUMBER(NULL, log_segment_bytes, "1073741824", 1, INT64_MAX,
           "Size at which a segment is closed."),
    NUMBER(NULL, log_segment_roll_ms, "604800000", 1, MAX_MS,
           "Age at which a segment is closed at the latest. It is also closed after an eighth of "
           "max_erasure_delay_ms, unless the topic sets segment.ms."),
    NUMBER(NULL, max_erasure_delay_ms, "604800000", 10000, MAX_MS,
           "Time after which a deleted or expired record is in no table, and so in no new dump. "
           "Below a third of the retention time, more rows are deleted one by one."),
    NUMBER(NULL, storage_table_bytes, "268435456", 1, INT64_MAX,
           "Minimum size of the current storage table before appends rotate to the next one."),
    NUMBER(NULL, max_storage_bytes, "0", 0, INT64_MAX,
           "Size of the installation's tables above which publishes are rejected. The lowest value "
           "of all brokers applies. 0 means no limit."),
    TUNING(removal_check_interval_ms, "5000", 1, MAX_MS,
           "Interval between checks for records of deleted or truncated topics and for storage "
           "tables to truncate."),
    TUNING(kv_expiry_interval_ms, "1000", 1, MAX_MS,
           "Interval between checks for expired key-value entries."),
};

const unsigned config_setting_count = sizeof config_settings / sizeof config_settings[0];

/* Other names of settings: the keys of Cursus's JSON files that differ from its
 * YAML keys in more than their separators. */
static const struct {
  const char *alias, *name;
} aliases[] = {
    {"tls_enable", "use_tls"},
    {"sasl_enable", "enable_sasl"},
    {"internal_tls_enable", "internal_use_tls"},
    {"distribution_enabled", "enabled_distribution"},
    {"distribution_advertised_host", "advertised_host"},
    {"distribution_advertised_client_host", "advertised_client_host"},
    {"distribution_advertised_broker_port", "advertised_broker_port"},
    {"distribution_allow_insecure_transport", "allow_insecure_cluster_transport"},
    {"distribution_bootstrap", "bootstrap_cluster"},
};

#define NO_CLUSTER_TRANSPORT                                                                  \
  "Brokers communicate only through PostgreSQL. Protect that connection with a password and " \
  "sslmode=verify-full in \"database\", and remove internal_auth_*, internal_use_tls, "       \
  "internal_tls_* and allow_insecure_cluster_transport."
#define NO_GRPC \
  "There is no gRPC listener. Remove observation_grpc_*, and use enable_sasl to require a login."

/* Cursus's settings for features that this broker does not have: log files, Raft, in-process
 * queues, coordinator shards. A leading '*' also matches the JSON keys' prefix "distribution.". A
 * pattern must be too narrow to match a security setting that Cursus adds later. */
static const struct config_inapplicable inapplicable_settings[] = {
    {.pattern = "log_dir"},
    {.pattern = "disk_flush_*"},
    {.pattern = "disk_write_timeout_ms"},
    {.pattern = "disk_min_free_*"},
    {.pattern = "linger_ms"},
    {.pattern = "batch_size"},
    {.pattern = "compression_type"},
    {.pattern = "log_index_*"},
    {.pattern = "log_cleanup_interval"},
    {.pattern = "*channel_buffer_size"},
    {.pattern = "*raft_port"},
    {.pattern = "*raft_peers"},
    {.pattern = "*raft_snapshot_interval_ms"},
    {.pattern = "*raft_snapshot_threshold"},
    {.pattern = "*raft_trailing_logs"},
    {.pattern = "*discovery_port"},
    {.pattern = "*internal_broker_port"},
    {.pattern = "*static_cluster_members"},
    {.pattern = "bootstrap_cluster"},
    {.pattern = "*bootstrap_sole_voter"},
    {.pattern = "stream_heartbeat_interval"},
    {.pattern = "stream_commit_interval"},
    {.pattern = "transaction_coordinator_shards"},
    {.pattern = "transaction_recovery_batch_size"},
    {.pattern = "observation_grpc_port"},
    {"observation_grpc_principal", "", NO_GRPC},
    {"observation_grpc_auth_token", "", NO_GRPC},
    {"*internal_auth_*", "", NO_CLUSTER_TRANSPORT},
    {"internal_use_tls", "false", NO_CLUSTER_TRANSPORT},
    {"internal_tls_*", "", NO_CLUSTER_TRANSPORT},
    {"allow_insecure_cluster_transport", "true", NO_CLUSTER_TRANSPORT},
};

/* Returns the YAML spelling of a name or alias, or "" if it is too long to be a setting. */
static const char *canonical_name(const char *name, char canonical[static 64]) {
  size_t length = strlen(name);
  if (length >= 64) return "";
  for (size_t i = 0; i <= length; i++) {
    bool is_separator = name[i] == '-' || name[i] == '.';
    canonical[i] = is_separator ? '_' : (char)tolower((unsigned char)name[i]);
  }
  for (size_t i = 0; i < sizeof aliases / sizeof *aliases; i++) {
    if (strcmp(aliases[i].alias, canonical) == 0) return aliases[i].name;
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

const struct config_inapplicable *config_inapplicable_find(const char *name) {
  char canonical[64];
  name = canonical_name(name, canonical);
  for (size_t i = 0; i < sizeof inapplicable_settings / sizeof *inapplicable_settings; i++) {
    if (fnmatch(inapplicable_settings[i].pattern, name, 0) == 0) return &inapplicable_settings[i];
  }
  return NULL;
}

const char *config_nearest_name(const char *name) {
  char canonical[64];
  struct text_nearest nearest = text_nearest_to(canonical_name(name, canonical));
  for (unsigned i = 0; i < config_setting_count; i++) {
    text_offer(&nearest, slice_text(config_settings[i].name));
  }
  return (const char *)nearest.found.data;
}
