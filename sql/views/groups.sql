-- groups: the registered consumer groups.
--
-- Columns:
--   group               group name
--   state               Empty (no members) or Stable. During a rebalance, a classic group is PreparingRebalance or
--                       CompletingRebalance, and a consumer or streams group Assigning or Reconciling. A streams group
--                       can also be NotReady
--   generation          incremented by each rebalance; the group epoch of KIP-848
--   members             number of members; see the view members
--   selector            subscription type: topic, topics, pattern, members (each member subscribes) or queue (workers
--                       call take())
--   selector_text       the subscription as it was specified
--   topics              the subscribed topics
--   partitions          total number of partitions in those topics
--   last_rebalance      time of the last rebalance
--   registration_epoch  incremented when the name is registered again
--   registered_at       time of registration
--   group_id            internal ID of this registration
--   type                classic, consumer (KIP-848), streams (KIP-1071), share (a work queue), crs2, or sql (registered
--                       by consume() or commit_offset(), and never joined)
--   protocol_type       of a classic group: consumer, or for example connect; NULL if it has only committed offsets
--   assignor            the strategy that assigns the partitions; NULL without members and for a share group
CREATE OR REPLACE VIEW pgcursus.groups WITH (security_barrier) AS
SELECT v.*
  FROM pgcursus_internal.every_group v
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_group', 'group', v."group");
