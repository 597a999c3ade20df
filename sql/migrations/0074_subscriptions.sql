-- The subscription of a CRS2 group can change.

ALTER TABLE pgcursus_internal.group_definitions ADD COLUMN added_partitions jsonb NOT NULL DEFAULT '{}';
COMMENT ON COLUMN pgcursus_internal.group_definitions.added_partitions IS
  'Broker-side assignment: by log ID, the first partition that the group gained because a topic grew or matched its pattern later.';

ALTER TABLE pgcursus_internal.group_members ADD COLUMN joined_as jsonb;
COMMENT ON COLUMN pgcursus_internal.group_members.joined_as IS
  'Broker-side assignment: current_client() of the join; see members_may_read(). NULL: a client without a login.';

DROP FUNCTION IF EXISTS pgcursus_internal.register_group, pgcursus_internal.fetch_offset;
