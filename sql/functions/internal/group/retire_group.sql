-- retire_group: unregisters a locked, empty group.
--
-- Tables:    group_definitions, queue_positions, queue_deliveries, streams_groups, lost_offsets (written).
--
-- The row stays, with an incremented registration epoch. The offsets belong to the old group ID and become invisible;
-- trim_offset_commits() deletes them. registered_at and registered_in_sql now rank the row for trim_group_tombstones().
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_group(_group text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _gone group_definitions;
BEGIN
  UPDATE group_definitions g
     SET registered = false, registration_epoch = g.registration_epoch + 1, kept_until = NULL, has_lost_topic = false,
         registered_at = clock_timestamp(), registered_in_sql = g.kept_until IS NOT DISTINCT FROM 'infinity' OR g.selector = 'queue'
   WHERE g.name = _group
  RETURNING g.* INTO _gone;
  PERFORM record_lost_offsets(_gone.group_id, NULL, NULL);
  IF _gone.selector = 'queue' THEN
    PERFORM reset_queue_partition(_gone.group_id, t.log_id, p.n, NULL)
       FROM topic_definitions t
      CROSS JOIN generate_series(0, t.partition_count - 1) AS p (n)
      WHERE t.name = ANY (_gone.topics);
  END IF;
  DELETE FROM streams_groups s WHERE s.group_id = _gone.group_id;
  PERFORM notify_brokers('control', 'group ' || _group);
END
$$;
