-- group_lag: consumer lag, one row per group and partition.
--
-- The lag counts retained offsets, including transaction markers. If the group has no committed offset, or retention
-- has passed it, the lag is counted from the log start offset.
--
-- Columns:
--   group              group name
--   topic              topic name
--   partition          partition number, from 0
--   member             the assigned member; NULL if unassigned, for a queue, or if consumed through consume()
--   committed          the next offset to read; NULL if none was committed. For a queue, the first unacknowledged offset
--   earliest_offset    log start offset
--   end_offset         log end offset: the offset of the next record
--   stable_offset      last stable offset, where read_committed consumers stop
--   lag                upper bound on the number of unread records. For a queue, the sum of waiting, taken and delayed
--                      in the view queues, which includes jobs that have no offset yet
--   committed_at       time of the offset commit
--   oldest_unread_age  time since the oldest unread record was appended; NULL if there is none. Markers and aborted
--                      records do not count. In remote storage, the age of the record's block. For a queue, the time
--                      since oldest_waiting_at in the view queues
--   is_lag_uncertain   the group has no committed offset here, so its consumers may be anywhere. lag and oldest_unread_age
--                      then cover all retained records
CREATE OR REPLACE VIEW pgcursus.group_lag WITH (security_barrier) AS
SELECT v.*
  FROM pgcursus_internal.every_group_lag v
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_group', 'group', v."group")
   AND pgcursus_internal.is_authorized(current_user, 'describe_group', 'topic', v.topic);
