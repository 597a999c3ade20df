-- members: the members of consumer groups of all types, and their assignments.
--
-- Workers that call consume() or take(), or that use the REST API, are not members.
--
-- Columns:
--   group           group name
--   member          member ID
--   instance_id     group.instance.id of a static member (KIP-345)
--   client_id       the client's client.id, if its protocol has one
--   host            the client's IP address
--   partitions      number of assigned partitions
--   assignment      partition numbers by topic, such as {"orders": [0, 1]}. The members of a share group share all
--                   partitions. Empty if the protocol type does not assign partitions, as in Kafka Connect
--   joined_at       when the member joined
--   last_heartbeat  time of its last heartbeat that was stored
CREATE OR REPLACE VIEW pgcursus.members WITH (security_barrier) AS
SELECT v.*
  FROM pgcursus_internal.every_member v
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_group', 'group', v."group");
