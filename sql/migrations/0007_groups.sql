-- Consumer groups, streams groups and committed offsets (docs/internals/groups.md).

-- Group IDs. A name gets a new one each time it is registered, so that state of an earlier group
-- with that name is never used.
CREATE SEQUENCE pgcursus_internal.group_ids AS bigint;

-- Its last value is at least the registration epoch of every tombstone that has been deleted.
CREATE SEQUENCE pgcursus_internal.forgotten_group_epoch AS bigint MINVALUE 0 START 0;

-- Consumer groups and share groups; see the view groups.
CREATE TABLE pgcursus_internal.group_definitions (
  -- Group name.
  name               text        COLLATE "C" PRIMARY KEY,
  -- From group_ids.
  group_id           bigint      NOT NULL UNIQUE,
  -- Counts the registrations of this name. Never decreases.
  registration_epoch bigint      NOT NULL CHECK (registration_epoch >= 1),
  -- False: a tombstone that keeps registration_epoch; see trim_group_tombstones().
  registered         boolean     NOT NULL,
  -- topic, topics, pattern: the broker assigns the partitions of that subscription. members: a classic group, whose
  -- leader assigns them. queue: a share group.
  selector           text        NOT NULL CHECK (selector IN ('topic', 'topics', 'pattern', 'members', 'queue')),
  -- The subscription as text.
  selector_text      text        COLLATE "C" NOT NULL,
  -- Subscribed topics, sorted and distinct.
  topics             text[]      COLLATE "C" NOT NULL,
  -- Partitions of each topic. For assignment, all partitions are numbered from 0 in this order.
  partition_counts   int[]       NOT NULL,
  -- Incremented by each rebalance.
  generation         bigint      NOT NULL DEFAULT 0 CHECK (generation >= 0),
  -- Time of the last rebalance.
  last_rebalance     timestamptz,
  -- Registration time.
  registered_at      timestamptz NOT NULL DEFAULT clock_timestamp(),
  -- Classic groups: the wire protocol that can decode the members' metadata and assignments.
  member_format      text,
  -- Classic groups: for example "consumer".
  protocol_type      text,
  -- Classic groups: the selected assignor.
  protocol           text,
  -- Classic groups: member ID of the leader.
  leader_id          text        COLLATE "C",
  -- Classic groups: Kafka's PreparingRebalance, CompletingRebalance and Stable. NULL: Empty.
  phase              text        CHECK (phase IN ('joining', 'syncing', 'stable')),
  -- When the phase times out.
  phase_deadline     timestamptz,
  -- With selector members: the protocol by which the broker assigns partitions (KIP-848) or tasks (KIP-1071).
  -- generation is then the group epoch, and protocol the assignor. NULL: a classic group.
  group_type         text        CHECK (group_type IN ('consumer', 'streams')),
  -- With group_type: the group epoch for which the target assignment was computed.
  assignment_epoch   bigint,
  -- With group_type: the topic names that the target assignment covers, including missing topics.
  subscribed_topics  text[]      COLLATE "C",
  -- With group_type: topic_metadata_hash() of subscribed_topics at that time.
  metadata_hash      bigint,
  -- When the last member left.
  emptied_at         timestamptz,
  -- The group does not expire before this time; see keep_group_offsets().
  kept_until         timestamptz,
  -- The principal whose quota it counts against; see charge_principal(). NULL: none.
  created_by         text        COLLATE "C",
  -- It was registered by consume() or commit_offset().
  registered_in_sql  boolean     NOT NULL DEFAULT false,
  -- A topic of the subscription was deleted, so register_group() accepts another subscription.
  has_lost_topic     boolean     NOT NULL DEFAULT false,
  CHECK (cardinality(partition_counts) = cardinality(topics))
) WITH (fillfactor = 50);
CREATE INDEX group_definitions_created_by ON pgcursus_internal.group_definitions (created_by)
 WHERE created_by IS NOT NULL AND registered;
CREATE INDEX group_definitions_queues ON pgcursus_internal.group_definitions (name)
 WHERE registered AND selector = 'queue';
CREATE INDEX group_definitions_tombstones ON pgcursus_internal.group_definitions (registered_in_sql, registered_at)
 WHERE NOT registered;

-- Group members and their assignments. A broker-side assignment is a range of the group's
-- partitions, so a rebalance writes one row per member. Only the key is indexed and pages have free
-- space, so updates are HOT.
CREATE TABLE pgcursus_internal.group_members (
  -- See group_definitions.
  group_id             bigint      NOT NULL,
  -- Member ID.
  member_id            text        COLLATE "C" NOT NULL,
  -- When the member last took part in a rebalance. last_heartbeat_time() also considers member_heartbeats.
  last_heartbeat       timestamptz NOT NULL DEFAULT clock_timestamp(),
  -- Start of the assigned range; see group_definitions.partition_counts.
  first_position       int         NOT NULL DEFAULT 0 CHECK (first_position >= 0),
  -- Length of the assigned range.
  position_count       int         NOT NULL DEFAULT 0 CHECK (position_count >= 0),
  -- group.instance.id of a static member (KIP-345).
  instance_id          text        COLLATE "C",
  -- The client's client.id.
  client_id            text,
  -- The client's address.
  client_host          text,
  -- Session timeout.
  session_timeout_ms   int,
  -- Rebalance timeout.
  rebalance_timeout_ms int,
  -- Classic groups: supported assignors, preferred first.
  protocols            text[],
  -- Classic groups: metadata for each assignor.
  protocol_metadata    bytea[],
  -- Classic groups: the generation that the member has joined or is waiting for. NULL: it has only
  -- been given a member ID (KIP-394).
  joined_generation    bigint,
  -- Classic groups: the assignment from the leader.
  assignment           bytea,
  -- Classic groups: whether the member has sent SyncGroup.
  has_synced           boolean     NOT NULL DEFAULT false,
  -- When it joined.
  joined_at            timestamptz NOT NULL DEFAULT now(),
  -- Subscribed topic names.
  topics               text[]      COLLATE "C",
  -- The client's rack.
  rack_id              text,
  -- The member epoch (KIP-848); -2 while a static member is away. NULL: the group's generation.
  member_epoch         bigint,
  -- The member epoch before that, which a member still sends if a response was lost.
  previous_epoch       bigint,
  -- When the member was told to revoke partitions or to rejoin. Starts its rebalance timeout.
  rebalancing_since    timestamptz,
  -- The server-side assignor that the member prefers.
  server_assignor      text,
  -- The subscribed regular expression.
  topic_regex          text,
  -- The topics that match topic_regex and that the member may describe.
  regex_topics         text[]      COLLATE "C",
  -- The broker's version of topics and ACLs when it resolved regex_topics.
  regex_version        bigint,
  -- Streams groups: the application instance. Each of its stream threads is a member.
  process_id           text        COLLATE "C",
  -- Streams groups: topology_epoch, and optionally endpoint [host, port], client_tags {key: value},
  -- and task_offsets and task_end_offsets [[subtopology ID, partition, offset], ...].
  streams_metadata     jsonb,
  PRIMARY KEY (group_id, member_id)
) WITH (fillfactor = 50);

-- The latest heartbeat of each member. It has a rising key and is separate from group_members,
-- which every offset commit reads.
CREATE TABLE pgcursus_internal.member_heartbeats (
  group_id  bigint      NOT NULL,              -- See group_definitions.
  member_id text        COLLATE "C" NOT NULL,  -- Member ID.
  heartbeat_at   timestamptz NOT NULL,              -- Time of the heartbeat.
  PRIMARY KEY (group_id, member_id, heartbeat_at),
  FOREIGN KEY (group_id, member_id) REFERENCES pgcursus_internal.group_members
    ON UPDATE CASCADE ON DELETE CASCADE
);

-- The target and current assignment of groups that have a group_type; see
-- docs/internals/groups.md. A partition is one row, so it cannot have two owners.
CREATE TABLE pgcursus_internal.group_assignments (
  group_id    bigint  NOT NULL,                -- See group_definitions.
  source_id   bigint  NOT NULL,                -- Log ID. Streams groups: the subtopology's number.
  partition   int     NOT NULL,                -- Partition number.
  target      text    COLLATE "C",             -- The member that the assignor has chosen.
  owner       text    COLLATE "C",             -- The member that may be consuming it.
  owner_epoch bigint,                          -- The owner's epoch when it received it (KIP-1251).
  is_revoking boolean NOT NULL DEFAULT false,  -- The owner has been told to revoke it.
  PRIMARY KEY (group_id, source_id, partition),
  FOREIGN KEY (group_id, target) REFERENCES pgcursus_internal.group_members
    ON UPDATE CASCADE ON DELETE SET NULL (target),
  FOREIGN KEY (group_id, owner) REFERENCES pgcursus_internal.group_members
    ON UPDATE CASCADE ON DELETE SET NULL (owner)
);
CREATE INDEX group_assignments_target ON pgcursus_internal.group_assignments (group_id, target);
CREATE INDEX group_assignments_owner ON pgcursus_internal.group_assignments (group_id, owner);

-- The state that streams groups (KIP-1071) have in addition; see docs/internals/groups.md.
CREATE TABLE pgcursus_internal.streams_groups (
  group_id         bigint      NOT NULL PRIMARY KEY,        -- See group_definitions.
  topology_epoch   int         NOT NULL,                    -- The epoch of the group's topology.
  -- Why the group has no tasks. NULL: it is ready.
  status           text        CHECK (status IN ('missing_source_topics', 'missing_internal_topics',
                                                 'incorrectly_partitioned_topics')),
  status_detail    text,                                    -- A message that names the topics.
  partition_counts jsonb,                                   -- See resolve_streams_topology().
  standby_replicas int         NOT NULL DEFAULT 0,          -- streams.num.standby.replicas.
  rack_tags        text[]      NOT NULL DEFAULT '{}',       -- streams.rack.aware.assignment.tags.
  started_at       timestamptz NOT NULL DEFAULT now(),      -- When a member joined the empty group.
  assigned_at      timestamptz,                             -- The last assignment since then.
  shutdown_member  text,                                    -- It has asked all members to shut down.
  -- Incremented when streams_endpoints() may have changed. 0: no member has had an endpoint.
  endpoint_epoch   int         NOT NULL DEFAULT 0
);

-- The topology of each streams group. A task is a partition of a subtopology.
CREATE TABLE pgcursus_internal.streams_subtopologies (
  -- See group_definitions.
  group_id     bigint  NOT NULL REFERENCES pgcursus_internal.streams_groups ON DELETE CASCADE,
  source_id    bigint  NOT NULL,                -- Its number in the group, from 1.
  name         text    COLLATE "C" NOT NULL,    -- The application's subtopology ID.
  input_topics text[]  COLLATE "C" NOT NULL,    -- Source topics and repartition source topics.
  is_stateful  boolean NOT NULL,                -- It has changelog topics.
  task_count   int     NOT NULL DEFAULT 0,      -- 0 while the group is not ready.
  -- id; sources and sinks (topic names); copartitioned (arrays of topic names); repartitions and
  -- changelogs (objects with name, partitions, replication_factor and configs; 0 is the default).
  definition   jsonb   NOT NULL,
  PRIMARY KEY (group_id, source_id)
);

-- The standby tasks of streams groups. Active tasks are in group_assignments.
CREATE TABLE pgcursus_internal.streams_standby_tasks (
  group_id    bigint  NOT NULL,                -- See group_definitions.
  source_id   bigint  NOT NULL,                -- See streams_subtopologies.
  partition   int     NOT NULL,                -- Partition number.
  member_id   text    COLLATE "C" NOT NULL,    -- Member ID.
  is_target   boolean NOT NULL DEFAULT true,   -- The assignor has chosen the member.
  is_owned    boolean NOT NULL DEFAULT false,  -- The member may be running it.
  is_revoking boolean NOT NULL DEFAULT false,  -- The member has been told to revoke it.
  PRIMARY KEY (group_id, source_id, partition, member_id),
  FOREIGN KEY (group_id, member_id) REFERENCES pgcursus_internal.group_members
    ON UPDATE CASCADE ON DELETE CASCADE
);
CREATE INDEX streams_standby_tasks_member
    ON pgcursus_internal.streams_standby_tasks (group_id, member_id);

-- Committed offsets; see the view group_lag. A commit inserts a row, the greatest offset of a
-- partition is current, and housekeeping deletes superseded rows. There is no CHECK constraint, as
-- this is a hot path.
CREATE TABLE pgcursus_internal.offset_commits (
  group_id     bigint      NOT NULL,                            -- See group_definitions.
  log_id       bigint      NOT NULL,                            -- Log ID.
  -- Partition number N, or -1 - N if the offset is negative; see store_offsets().
  partition    int         NOT NULL,
  next_offset  bigint      NOT NULL,                            -- The next offset to consume.
  committed_at timestamptz NOT NULL DEFAULT clock_timestamp(),  -- Time of the commit.
  metadata     text,                                            -- The client's commit metadata.
  leader_epoch int,                                             -- Leader epoch of the last consumed record (KIP-320).
  PRIMARY KEY (group_id, log_id, partition, next_offset)
);

-- The key of offset_commits at which trim_offset_commits() resumes.
CREATE TABLE pgcursus_internal.offset_trim_progress (
  group_id    bigint  NOT NULL,                            -- See group_definitions.
  log_id      bigint  NOT NULL,                            -- Log ID.
  partition   int     NOT NULL,                            -- Partition number.
  next_offset bigint  NOT NULL,                            -- Committed offset.
  id          boolean PRIMARY KEY DEFAULT true CHECK (id)  -- Limits the table to one row.
);

-- Committed offsets and start offsets of queues that have expired or were deleted while their log still exists.
-- consume() and take() report them instead of starting again. A row has no effect once the group has another position.
CREATE TABLE pgcursus_internal.lost_offsets (
  log_id      bigint      NOT NULL,  -- Log ID.
  partition   int         NOT NULL,  -- Partition number.
  group_name  text        COLLATE "C" NOT NULL,  -- Group name. The row is deleted with the group's tombstone.
  next_offset bigint      NOT NULL,  -- The last committed offset.
  lost_at     timestamptz NOT NULL DEFAULT clock_timestamp(),  -- When it was removed.
  PRIMARY KEY (log_id, partition, group_name)
);
CREATE INDEX lost_offsets_group ON pgcursus_internal.lost_offsets (group_name, log_id);

-- The newest CRS2 STREAM request of each group and partition, for a short time; see claim_push().
CREATE TABLE pgcursus_internal.push_claims (
  topic      text        COLLATE "C" NOT NULL,    -- Topic name.
  partition  int         NOT NULL,                -- Partition.
  group_name text        COLLATE "C" NOT NULL,    -- Group name.
  -- Greater for a later request.
  claim_id   bigint      GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME pgcursus_internal.stream_claims_claim_id_seq),
  claimed_at timestamptz NOT NULL DEFAULT now(),  -- When the request arrived.
  PRIMARY KEY (topic, partition, group_name)
);
CREATE INDEX push_claims_claimed_at ON pgcursus_internal.push_claims (claimed_at);

-- The outcome of an offset commit. After busy (a rebalance is in progress) the caller retries.
CREATE TYPE pgcursus_internal.commit_status AS ENUM ('committed', 'rejected', 'busy');

-- The result of check_commit_fence(): an error, or the IDs under which to store the commit.
CREATE TYPE pgcursus_internal.commit_fence AS (
  code               text,   -- Error code, or NULL.
  fields             jsonb,  -- Error details.
  group_id           bigint,
  registration_epoch bigint,
  log_id             bigint
);

-- The result of commit_offsets().
CREATE TYPE pgcursus_internal.commit_result AS (
  status pgcursus_internal.commit_status,
  code   text,      -- Error code.
  fields text       -- Error details as a JSON object.
);

-- One partition of a member's assignment. An empty assignment is one row with a NULL topic and
-- partition.
CREATE TYPE pgcursus_internal.member_assignment AS (
  group_id        bigint,
  generation      bigint,
  member_id       text,
  is_subscription boolean,
  topic           text,
  partition       int
);

-- The response to a member of a classic group; see classic_group_join_member() and
-- classic_group_sync_member().
CREATE TYPE pgcursus_internal.classic_group_response AS (
  status           text,
  wait_ms          int,
  member_id        text,
  group_id         bigint,
  generation       bigint,
  protocol_type    text,
  protocol         text,
  leader_id        text,
  skips_assignment boolean,
  members          text[],
  instances        text[],
  metadata         bytea[],
  assignment       bytea
);

-- The result of consumer_group_heartbeat().
CREATE TYPE pgcursus_internal.consumer_group_response AS (
  status        text,
  group_id      bigint,
  epoch         bigint,    -- Member epoch.
  interval_ms   int,       -- Heartbeat interval.
  log_ids       bigint[],  -- With partitions: the member's assignment, sorted.
  partitions    int[],
  has_changed   boolean,   -- This heartbeat has changed the assignment.
  differs       boolean,   -- The assignment is not what the member reported as owned.
  is_reconciled boolean,   -- See is_member_reconciled().
  regex         text,
  all_topics    text[]
);

-- The result of reset_offset() for one partition.
CREATE TYPE pgcursus.offset_reset AS (
  partition       int,
  committed       bigint,  -- Previous committed offset, or NULL.
  next_offset     bigint,  -- New committed offset.
  earliest_offset bigint,  -- Log start offset.
  end_offset      bigint,  -- Log end offset.
  -- The number of offsets that the group had processed and will receive again. NULL if its position is unknown.
  replayed        bigint,
  -- The number of offsets that it had not processed and will not receive. NULL if its position is unknown.
  skipped         bigint
);
