-- remove_offsets: deletes committed offsets of a group (Kafka's OffsetDelete).
--
-- Arguments: _group; _log_ids, _partitions  parallel arrays.
-- Returns:   whether the offsets were deleted.
-- Tables:    as commit_group_offsets(); topic_definitions (read), audit_events (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_offsets(_group text, _log_ids bigint[], _partitions int[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _size    CONSTANT int[] := ARRAY[cardinality(_log_ids)];
  _is_done boolean;
BEGIN
  SELECT c.status = 'committed' INTO _is_done
    FROM commit_group_offsets(_group, NULL, NULL, true, _log_ids, _partitions, array_fill(NULL::bigint, _size),
                              array_fill(NULL::int, _size), array_fill(NULL::text, _size)) c;
  PERFORM audit('delete_offsets', 'group', _group,
                jsonb_build_object('topic', t.name, 'partitions', array_agg(p.partition ORDER BY p.partition)),
                CASE WHEN _is_done THEN 'ok' ELSE 'rejected' END)
     FROM unnest(_log_ids, _partitions) AS p (log_id, partition)
     JOIN topic_definitions t ON t.log_id = p.log_id
    GROUP BY t.name;
  RETURN _is_done;
END
$$;
