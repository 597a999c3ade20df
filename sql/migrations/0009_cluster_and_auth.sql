-- Brokers, cluster-wide settings, users, ACLs and quotas
-- (docs/operations/cluster.md, docs/operations/security.md).

-- The cluster ID, from which topic IDs are also derived. A copy of the database keeps it; see
-- cluster_id().
CREATE TABLE pgcursus_internal.cluster_identity (
  id uuid NOT NULL PRIMARY KEY DEFAULT gen_random_uuid()  -- Cluster ID.
);
INSERT INTO pgcursus_internal.cluster_identity DEFAULT VALUES;

-- Settings and secrets that all brokers share, in one row.
CREATE TABLE pgcursus_internal.cluster_settings (
  -- Limits the table to one row.
  is_only                 boolean PRIMARY KEY DEFAULT true CHECK (is_only),
  -- Prefix of the brokers' notification channels. It is secret because any role can LISTEN and
  -- NOTIFY on a channel whose name it knows.
  channel                 text    NOT NULL
                                  DEFAULT 'pgcursus_' || replace(gen_random_uuid()::text, '-', ''),
  -- Whether every broker must authenticate its clients.
  requires_authentication boolean NOT NULL DEFAULT false,
  -- Source of SCRAM salts for unknown users, which hides whether a user exists.
  salt_secret             uuid    NOT NULL DEFAULT gen_random_uuid(),
  -- The key that signs console session cookies.
  session_key             bytea   NOT NULL
    DEFAULT decode(replace(gen_random_uuid()::text
                           || gen_random_uuid()::text, '-', ''), 'hex'),
  -- How long audit events are kept; see set_audit_retention().
  audit_retention         interval NOT NULL DEFAULT '90 days',
  -- Whether client quotas apply; see set_quota_config().
  enforces_quotas         boolean NOT NULL DEFAULT true
);
INSERT INTO pgcursus_internal.cluster_settings DEFAULT VALUES;

-- Registered brokers; see the view brokers. A broker is alive while its connection holds the advisory
-- lock (1885823844, lock_key), so a crash is visible at once and no heartbeat is written. A broker
-- deletes its row at shutdown; housekeeping expires the row of one that crashed.
CREATE TABLE pgcursus_internal.broker_registrations (
  -- The broker's configured ID.
  broker_id  text        COLLATE "C" NOT NULL PRIMARY KEY
                         CHECK (octet_length(broker_id) BETWEEN 1 AND 300),
  lock_key   int         GENERATED ALWAYS AS IDENTITY UNIQUE,  -- Second key of its advisory lock.
  address    text        NOT NULL,                             -- Advertised host:port.
  started_at timestamptz NOT NULL DEFAULT clock_timestamp(),   -- When it registered.
  lost_at    timestamptz                                       -- When it was found dead, or NULL.
);

-- Numeric broker IDs for Kafka and SRWV. A number belongs to its advertised address permanently.
CREATE TABLE pgcursus_internal.broker_numbers (
  address text COLLATE "C" NOT NULL PRIMARY KEY,    -- Advertised host:port.
  number  int  NOT NULL UNIQUE CHECK (number >= 1)  -- Broker ID.
);

-- Users, in addition to those in the brokers' configuration; see list_users(). Passwords are stored
-- only as hashes.
CREATE TABLE pgcursus_internal.users (
  -- User name.
  principal         text        COLLATE "C" PRIMARY KEY,
  -- Coarse permissions; see also acl_entries.
  permissions       text[]      NOT NULL,
  -- PBKDF2 salt.
  salt              bytea       NOT NULL CHECK (octet_length(salt) BETWEEN 16 AND 64),
  -- PBKDF2 iteration count.
  iterations        int         NOT NULL CHECK (iterations BETWEEN 1000 AND 2000000),
  -- PBKDF2-HMAC-SHA256 of the password.
  hash              bytea       NOT NULL CHECK (octet_length(hash) = 32),
  -- Time of the last change.
  changed_at        timestamptz NOT NULL DEFAULT now(),
  -- PBKDF2-HMAC-SHA512 of the password, for SCRAM-SHA-512.
  hash_sha512       bytea       CHECK (octet_length(hash_sha512) = 64),
  -- Salt of hash_sha512. NULL: same as salt.
  salt_sha512       bytea       CHECK (octet_length(salt_sha512) BETWEEN 16 AND 64),
  -- Iteration count of hash_sha512. NULL: same as iterations.
  iterations_sha512 int         CHECK (iterations_sha512 BETWEEN 1000 AND 2000000),
  CONSTRAINT principal_is_one_word
    CHECK (octet_length(principal) BETWEEN 1 AND 249 AND principal !~ '[[:space:][:cntrl:],]'
           AND principal <> '*'),
  CONSTRAINT permissions_are_known
    CHECK (cardinality(permissions) > 0
           AND permissions <@ '{admin,topic.read,topic.write,group,transaction,*}'::text[])
);

-- Delegation tokens (KIP-48); see create_delegation_token().
CREATE TABLE pgcursus_internal.delegation_tokens (
  -- Token ID, used as the user name.
  token_id   text        COLLATE "C" PRIMARY KEY CHECK (token_id ~ '^token-[0-9a-f-]{36}$'),
  -- The secret. It is stored in clear text because the owner can retrieve it, and is valid for days
  -- at most.
  hmac       bytea       NOT NULL UNIQUE CHECK (octet_length(hmac) = 32),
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

-- Kafka ACLs, which apply in addition to user permissions and topic policies; see
-- list_acl_entries().
CREATE TABLE pgcursus_internal.acl_entries (
  -- Resource type.
  resource_type text NOT NULL
                     CHECK (resource_type IN ('topic', 'group', 'cluster', 'transactional_id',
                                              'delegation_token')),
  -- Resource name or prefix. *: any.
  resource_name text COLLATE "C" NOT NULL CHECK (octet_length(resource_name) BETWEEN 1 AND 1000),
  -- How the name is matched (KIP-290).
  pattern_type  text NOT NULL CHECK (pattern_type IN ('literal', 'prefixed')),
  -- Principal, as User:NAME. User:* matches any user.
  principal     text COLLATE "C" NOT NULL CHECK (octet_length(principal) BETWEEN 1 AND 500),
  -- Client address. *: any.
  host          text COLLATE "C" NOT NULL CHECK (octet_length(host) BETWEEN 1 AND 100),
  -- Operation.
  operation     text NOT NULL
                     CHECK (operation IN ('all', 'read', 'write', 'create', 'delete', 'alter',
                                          'describe', 'cluster_action', 'describe_configs',
                                          'alter_configs', 'idempotent_write')),
  -- Permission type.
  permission    text NOT NULL CHECK (permission IN ('allow', 'deny')),
  PRIMARY KEY (resource_type, resource_name, pattern_type, principal, host, operation, permission)
);

-- Client quotas, enforced per broker; see set_client_quota(). For each rate, the most specific
-- matching row applies.
CREATE TABLE pgcursus_internal.client_quotas (
  -- User. '': not part of the entity. '*': the default user.
  principal          text   COLLATE "C" NOT NULL CHECK (octet_length(principal) <= 1000),
  -- Client ID. '': not part of the entity. '*': the default client ID.
  client_id          text   COLLATE "C" NOT NULL CHECK (octet_length(client_id) <= 1000),
  -- Bytes per second. NULL: inherited from a less specific row.
  producer_byte_rate bigint CHECK (producer_byte_rate > 0),
  -- Bytes per second for fetches. NULL: inherited from a less specific row.
  consumer_byte_rate bigint CHECK (consumer_byte_rate > 0),
  PRIMARY KEY (principal, client_id),
  CHECK (principal <> '' OR client_id <> ''),
  CHECK (producer_byte_rate IS NOT NULL OR consumer_byte_rate IS NOT NULL)
);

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
