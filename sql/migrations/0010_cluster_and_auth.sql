-- Brokers, cluster-wide settings, users, ACLs and quotas
-- (docs/operations/high-availability.md#add-a-broker, docs/operations/security.md#authentication).

-- The cluster ID, from which topic IDs are also derived. A copy of the database keeps it; see
-- cluster_id().
CREATE TABLE pgcursus_internal.cluster_identity (
  id uuid NOT NULL PRIMARY KEY DEFAULT gen_random_uuid()  -- Cluster ID.
);

-- Declared IMMUTABLE so that it can fill a generated column, whose value pg_dump omits and a restore computes again.
CREATE FUNCTION pgcursus_internal.random_secret(_trigger uuid) RETURNS uuid
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN _trigger IS NOT NULL THEN gen_random_uuid() END;
COMMENT ON FUNCTION pgcursus_internal.random_secret IS 'Returns a new random value for cluster_settings.signing_secret.';

-- Settings and secrets that all brokers share, in one row.
CREATE TABLE pgcursus_internal.cluster_settings (
  -- Limits the table to one row.
  is_only                 boolean  PRIMARY KEY DEFAULT true CHECK (is_only),
  -- Prefix of the brokers' notification channels. It is secret because any role can LISTEN and NOTIFY on a channel
  -- whose name it knows.
  channel                 text     NOT NULL DEFAULT 'pgcursus_' || replace(gen_random_uuid()::text, '-', ''),
  -- Whether every broker must authenticate its clients.
  requires_authentication boolean  NOT NULL DEFAULT false,
  -- Whether users without admin, and SQL roles, may do only what ACLs allow.
  requires_acls           boolean  NOT NULL DEFAULT false,
  -- Source of SCRAM salts for unknown users, which hides whether a user exists.
  salt_secret             uuid     NOT NULL DEFAULT gen_random_uuid(),
  -- Key of dead_letter_signature().
  dead_letter_secret      uuid     NOT NULL DEFAULT gen_random_uuid(),
  -- How long audit events are kept; see set_audit_retention().
  audit_retention         interval NOT NULL DEFAULT '90 days',
  -- Equal to test_database_mark() in a test database; see set_test_database().
  test_mark               text,
  -- Whether client quotas apply; see set_quota_config().
  enforces_quotas         boolean  NOT NULL DEFAULT true,
  -- Key of ticket_for() and signed_setting(). It changes with every restore, and whenever salt_secret is assigned.
  signing_secret          uuid     GENERATED ALWAYS AS (pgcursus_internal.random_secret(salt_secret)) STORED
);

-- The notifications of SQL clients while max_prepared_transactions is above 0, until a broker sends
-- them; see notify_brokers().
CREATE TABLE pgcursus_internal.deferred_notifications (
  id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,  -- Order of the calls.
  kind    text   NOT NULL,                                  -- As passed to notify_brokers().
  payload text   NOT NULL                                   -- Likewise.
) WITH (vacuum_truncate = off);

-- Registered brokers; see the view brokers. A broker is alive while its connection holds the advisory
-- lock (lock_class('broker'), lock_key), so a crash is visible at once and no heartbeat is written. A broker
-- deletes its row at shutdown; housekeeping expires the row of one that crashed.
CREATE TABLE pgcursus_internal.broker_registrations (
  -- The broker's configured ID.
  broker_id              text        COLLATE "C" PRIMARY KEY CHECK (octet_length(broker_id) BETWEEN 1 AND 300),
  -- Second key of its advisory lock.
  lock_key               int         GENERATED ALWAYS AS IDENTITY UNIQUE,
  address                text        NOT NULL,               -- Advertised host:port of its first listener.
  listeners              jsonb       NOT NULL DEFAULT '{}',  -- Advertised host:port by listener name.
  -- When it registered.
  started_at             timestamptz NOT NULL DEFAULT clock_timestamp(),
  lost_at                timestamptz,                        -- When it was found dead, or NULL.
  remote_storage_url     text,                               -- That setting of the broker. NULL: none.
  version                text,                               -- Version of pgcursusd.
  clients                int,                                -- Open client connections.
  records_appended       bigint,                             -- Total since the process started.
  records_delivered      bigint,                             -- Total since the process started.
  bytes_delivered        bigint,                             -- Total since the process started.
  -- When the broker wrote the previous five columns. NULL: not yet.
  reported_at            timestamptz,
  -- Why the broker may only read its store; see check_remote_store().
  remote_storage_problem text
);

-- Numeric broker IDs for Kafka and SRWV. On each listener, a number belongs to its advertised
-- address permanently.
CREATE TABLE pgcursus_internal.broker_numbers (
  address  text COLLATE "C" NOT NULL,                    -- Advertised host:port.
  number   int  NOT NULL CHECK (number >= 1),            -- Broker ID.
  listener text COLLATE "C" NOT NULL DEFAULT 'default',  -- Listener name.
  PRIMARY KEY (listener, address),
  UNIQUE (listener, number)
);

-- A SCRAM credential (RFC 5802) in the format of RFC 5803: MECHANISM$ITERATIONS:SALT$STOREDKEY:SERVERKEY,
-- with the last three in base64. It verifies a password but does not suffice to authenticate.
CREATE DOMAIN pgcursus_internal.scram_credential AS text COLLATE "C"
  CONSTRAINT scram_credential_is_valid CHECK (
    CASE WHEN VALUE ~ ('^SCRAM-SHA-(256|512)[$][0-9]{4,7}:([A-Za-z0-9+/]{2}([A-Za-z0-9+/]{2}|[A-Za-z0-9+/]=|==)){0,85}'
                       || '[$][A-Za-z0-9+/]+=+:[A-Za-z0-9+/]+=+$')
         THEN split_part(split_part(VALUE, '$', 2), ':', 1)::int BETWEEN 4096 AND 2000000
              AND split_part(VALUE, '$', 3) ~ CASE WHEN starts_with(VALUE, 'SCRAM-SHA-256')
                                                   THEN '^[^=]{43}=:[^=]{43}=$' ELSE '^[^=]{86}==:[^=]{86}==$' END
         ELSE VALUE IS NULL END);

-- Users, in addition to those in the brokers' configuration; see list_users().
CREATE TABLE pgcursus_internal.users (
  -- User name.
  principal    text        COLLATE "C" PRIMARY KEY,
  -- Coarse permissions; see also acl_entries. A user with none is restricted to what ACLs allow.
  permissions  text[]      NOT NULL,
  -- The credential for SCRAM-SHA-256, which also verifies plaintext passwords.
  scram_sha256 pgcursus_internal.scram_credential CHECK (starts_with(scram_sha256, 'SCRAM-SHA-256')),
  -- The credential for SCRAM-SHA-512. It verifies plaintext passwords if scram_sha256 is NULL.
  scram_sha512 pgcursus_internal.scram_credential CHECK (starts_with(scram_sha512, 'SCRAM-SHA-512')),
  -- Time of the last change.
  changed_at   timestamptz NOT NULL DEFAULT now(),
  -- Tells the user from an earlier one of the same name. It is random, so that a restore cannot cause its reuse.
  user_id      uuid        NOT NULL DEFAULT gen_random_uuid(),
  CONSTRAINT user_has_a_credential CHECK (num_nonnulls(scram_sha256, scram_sha512) > 0),
  CONSTRAINT principal_is_valid CHECK (octet_length(principal) BETWEEN 1 AND 249 AND principal !~ '[[:cntrl:]]' AND
                           principal <> '*'),
  CONSTRAINT permissions_are_known CHECK (permissions <@ '{admin,topic.read,topic.write,group,transaction,*}'::text[])
);

-- Delegation tokens (KIP-48); see create_delegation_token().
CREATE TABLE pgcursus_internal.delegation_tokens (
  -- Token ID, used as the user name.
  token_id   text        COLLATE "C" PRIMARY KEY CHECK (token_id ~ '^token-[0-9a-f-]{36}$'),
  -- SHA-256 of the secret, which is not stored. It identifies the token in renewals. NULL: revoked.
  hmac_digest  bytea     UNIQUE CHECK (octet_length(hmac_digest) = 32),
  -- The secret's credential for SCRAM-SHA-256 and plaintext logins.
  scram_sha256 pgcursus_internal.scram_credential NOT NULL,
  -- The secret's credential for SCRAM-SHA-512.
  scram_sha512 pgcursus_internal.scram_credential NOT NULL,
  -- The principal that the token authenticates.
  owner      text        COLLATE "C" NOT NULL CHECK (octet_length(owner) BETWEEN 1 AND 249),
  -- The principal that created it.
  requester  text        COLLATE "C" NOT NULL,
  -- Principals that may renew it.
  renewers   text[]      COLLATE "C" NOT NULL,
  -- Creation time.
  issued_at  timestamptz NOT NULL,
  -- Expiry time, unless it is renewed.
  expires_at timestamptz NOT NULL,
  -- End of its maximum lifetime.
  ends_at    timestamptz NOT NULL,
  CHECK (expires_at <= ends_at)
);
CREATE INDEX delegation_tokens_owner ON pgcursus_internal.delegation_tokens (owner);
CREATE INDEX delegation_tokens_expires_at ON pgcursus_internal.delegation_tokens (expires_at);

-- Subscriptions to client metrics (KIP-714); see set_metrics_subscription(). NULL: not set.
CREATE TABLE pgcursus_internal.metrics_subscriptions (
  -- Subscription name.
  name        text COLLATE "C" PRIMARY KEY CHECK (octet_length(name) BETWEEN 1 AND 1000),
  -- Prefixes of the requested metric names, separated by commas. *: all.
  metrics     text,
  -- Push interval in milliseconds, as it was set.
  interval_ms text,
  -- Conditions on clients, as ATTRIBUTE=PATTERN separated by commas.
  match       text
);

-- Kafka's replication throttles (KIP-73), which are stored without effect; see set_broker_configs().
CREATE TABLE pgcursus_internal.broker_configs (
  broker text   COLLATE "C" NOT NULL,         -- Broker ID. Empty: the default of all brokers.
  name   text   COLLATE "C" NOT NULL,         -- Config name.
  value  bigint NOT NULL CHECK (value >= 0),  -- Bytes per second.
  PRIMARY KEY (broker, name)
);

-- Console logins; see begin_console_session().
CREATE TABLE pgcursus_internal.console_sessions (
  -- A hash of the random secret in the cookie, which is not stored.
  verifier   bytea       PRIMARY KEY CHECK (octet_length(verifier) = 32),
  -- The user.
  principal  text        COLLATE "C" NOT NULL,
  -- Expiry time.
  expires_at timestamptz NOT NULL
);

-- Kafka ACLs, which apply in addition to user permissions and topic policies; see
-- list_acl_entries().
CREATE TABLE pgcursus_internal.acl_entries (
  -- Resource type.
  resource_type text NOT NULL
                     CHECK (resource_type IN ('topic', 'group', 'cluster', 'transactional_id',
                                              'delegation_token', 'user')),
  -- Resource name or prefix. *: any.
  resource_name text COLLATE "C" NOT NULL CHECK (octet_length(resource_name) BETWEEN 1 AND 1000),
  -- How the name is matched (KIP-290).
  pattern_type  text NOT NULL CHECK (pattern_type IN ('literal', 'prefixed')),
  -- Principal, as User:NAME. User:* matches any user.
  principal     text COLLATE "C" NOT NULL CHECK (octet_length(principal) BETWEEN 1 AND 500),
  -- Client address, or a range in CIDR notation. *: any.
  host          text COLLATE "C" NOT NULL CHECK (octet_length(host) BETWEEN 1 AND 100),
  -- Operation.
  operation     text NOT NULL
                     CHECK (operation IN ('all', 'read', 'write', 'create', 'delete', 'alter',
                                          'describe', 'cluster_action', 'describe_configs',
                                          'alter_configs', 'idempotent_write', 'create_tokens',
                                          'describe_tokens')),
  -- Permission type.
  permission    text NOT NULL CHECK (permission IN ('allow', 'deny')),
  PRIMARY KEY (resource_type, resource_name, pattern_type, principal, host, operation, permission)
);

-- Client quotas; see set_client_quota(). Rates apply per broker, and counts to the cluster. For each
-- column, the most specific matching row applies.
CREATE TABLE pgcursus_internal.client_quotas (
  -- User. '': not part of the entity. '*': the default user.
  principal          text   COLLATE "C" NOT NULL CHECK (octet_length(principal) <= 1000),
  -- Client ID. '': not part of the entity. '*': the default client ID.
  client_id          text   COLLATE "C" NOT NULL CHECK (octet_length(client_id) <= 1000),
  -- Bytes per second. NULL: inherited from a less specific row.
  producer_byte_rate bigint CHECK (producer_byte_rate > 0),
  -- Bytes per second for fetches. NULL: inherited from a less specific row.
  consumer_byte_rate bigint CHECK (consumer_byte_rate > 0),
  -- Requests per second. NULL, here and below: inherited from a less specific row or a setting.
  request_rate          bigint CHECK (request_rate > 0),
  -- Number of groups that the user has created.
  max_groups            bigint CHECK (max_groups >= 0),
  -- Size of a group that the user joins.
  max_group_members     bigint CHECK (max_group_members >= 0),
  -- Number of the user's unexpired transactional IDs and open SRWV cross-topic transactions.
  max_transactional_ids bigint CHECK (max_transactional_ids >= 0),
  -- Number of subjects that the user has created.
  max_subjects          bigint CHECK (max_subjects >= 0),
  -- Number of topics that the user has created.
  max_topics            bigint CHECK (max_topics >= 0),
  PRIMARY KEY (principal, client_id),
  CHECK (principal <> '' OR client_id <> ''),
  CHECK (num_nonnulls(producer_byte_rate, consumer_byte_rate, request_rate, max_groups,
                      max_group_members, max_transactional_ids, max_subjects, max_topics) > 0),
  CONSTRAINT counts_are_per_user
    CHECK (client_id = '' OR num_nonnulls(max_groups, max_group_members, max_transactional_ids,
                                          max_subjects, max_topics) = 0)
);

-- The limits in each broker's settings; see store_broker_limits().
CREATE TABLE pgcursus_internal.configured_limits (
  broker_id text        COLLATE "C" PRIMARY KEY,             -- As in broker_registrations.
  limits    jsonb       NOT NULL,                            -- An object with the columns of broker_limits.
  stored_at timestamptz NOT NULL DEFAULT clock_timestamp()   -- When the broker started.
);

-- The broker settings of the same names, in one row: the strictest values in configured_limits. They
-- are stored so that all brokers and SQL sessions apply the same limits.
CREATE TABLE pgcursus_internal.broker_limits (
  -- Limits the table to one row.
  is_only                             boolean PRIMARY KEY DEFAULT true CHECK (is_only),
  max_topics                          bigint  NOT NULL DEFAULT 10000,   -- For dead-letter topics.
  max_partitions                      bigint  NOT NULL DEFAULT 100000,  -- For dead-letter topics.
  max_groups_per_principal            bigint  NOT NULL DEFAULT 10000,   -- 0: no limit.
  -- 0: no limit.
  max_delayed_records_per_topic       bigint  NOT NULL DEFAULT 10000000,
  max_group_members                   bigint  NOT NULL DEFAULT 10000,   -- 0: no limit.
  max_transactional_ids_per_principal bigint  NOT NULL DEFAULT 10000,   -- 0: no limit.
  max_subjects_per_principal          bigint  NOT NULL DEFAULT 10000,   -- 0: no limit.
  max_storage_bytes                   bigint  NOT NULL DEFAULT 0,       -- 0: no limit.
  max_subject_versions                bigint  NOT NULL DEFAULT 10000,   -- 0: no limit.
  max_topics_per_principal            bigint  NOT NULL DEFAULT 5000,    -- 0: no limit.
  max_schedules                       bigint  NOT NULL DEFAULT 1000     -- 0: no limit.
);

-- Rows that serialize the creation of objects by one principal; see charge_principal().
CREATE TABLE pgcursus_internal.limit_locks (
  slot int PRIMARY KEY  -- Hash of the principal and the limit.
) WITH (fillfactor = 50);

-- The source of audit_events.event_id.
CREATE SEQUENCE pgcursus_internal.audit_event_ids;

-- The audit log; see the view audit_log. Rows are never updated, and only expire_audit_events()
-- deletes them.
CREATE TABLE pgcursus_internal.audit_events (
  event_id      bigint      PRIMARY KEY,                                -- From audit_event_ids.
  occurred_at   timestamptz NOT NULL,                                   -- Time of the event.
  principal     text        CHECK (length(principal) <= 256),           -- Client or role:NAME.
  address       text        CHECK (length(address) <= 64),              -- IP address.
  protocol      text        CHECK (length(protocol) <= 16),             -- Protocol, or sql.
  operation     text        NOT NULL CHECK (length(operation) <= 64),   -- Operation.
  object_type   text        CHECK (length(object_type) <= 64),          -- Type of the object.
  object_name   text        CHECK (length(object_name) <= 1000),        -- Name of the object.
  -- Result of the operation.
  outcome       text        NOT NULL
                CHECK (outcome IN ('ok', 'unauthenticated', 'denied', 'rejected', 'failed')),
  details       jsonb       NOT NULL,                                   -- Never a secret.
  occurrences   bigint      NOT NULL CHECK (occurrences > 0),           -- Events in this row.
  database_user text        NOT NULL                                    -- Session user.
);
CREATE INDEX audit_events_occurred_at ON pgcursus_internal.audit_events (occurred_at);

-- The party that find_denial() authorizes.
CREATE TYPE pgcursus_internal.sql_caller AS (
  roles         name[],  -- All of them must be allowed.
  may_have_acls boolean  -- If false, ACLs are known to be neither present nor required, which saves queries.
);
