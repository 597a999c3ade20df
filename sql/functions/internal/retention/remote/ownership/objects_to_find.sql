-- objects_to_find: the objects that a store must have to be accepted.
--
-- Arguments: _is_claimed  an administrator has asked for it.
-- Returns:   the keys of the last object of the 100 partitions that have uploaded most recently, which an outdated copy lacks.
--            Without a claim, also a fixed sample of 100 others, which an incomplete copy is likely to lack.
-- Errors:    none.
-- Tables:    remote_store, topic_definitions, partition_states, remote_objects (read).
--
-- A forced claim has accepted the loss of earlier objects, so those count only while there is no later one.
CREATE OR REPLACE FUNCTION pgcursus_internal.objects_to_find(_is_claimed boolean)
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _percent CONSTANT numeric := least(100, 100.0 * 2000000 / greatest(pg_relation_size('remote_objects'), 1));  -- 2 MB of the table
  _since   timestamptz := (SELECT s.forced_at FROM remote_store s);
  _keys    text[];
BEGIN
  LOOP
    _keys := ARRAY(
      SELECT o.key::text
        FROM topic_definitions t
        JOIN partition_states p USING (log_id)
        JOIN remote_objects o ON (o.log_id, o.partition, o.end_offset) = (p.log_id, p.partition, p.remote_end_offset)
       WHERE t.is_tiered AND o.state = 'stored' AND o.stored_at >= _since
       ORDER BY o.stored_at DESC
       LIMIT 100);
    EXIT WHEN _keys <> '{}' OR _since = '-infinity';
    _since := timestamptz '-infinity';
  END LOOP;
  RETURN _keys || ARRAY(
    SELECT o.key::text
      FROM remote_objects o TABLESAMPLE SYSTEM (_percent) REPEATABLE (0)
     WHERE NOT _is_claimed AND o.state = 'stored' AND o.stored_at >= _since AND o.key <> ALL (_keys)
     ORDER BY hashtext(o.key)
     LIMIT 100);
END
$$;
