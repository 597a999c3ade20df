-- import_group_offsets: copies a group's committed offsets for topics that are being imported.
--
-- Arguments: _group; _offsets  an array of {"topic", "partition", "next_offset", "metadata"}.
-- Returns:   NULL, or the reason why the offsets that have changed could not be stored.
-- Errors:    none.
-- Tables:    topic_definitions (locked), offset_imports (written), and as commit_group_offsets().
--
-- An offset is copied only if it has changed at the source, so consumers that moved here before the cut-over keep their
-- progress. It is capped at the log end offset, beyond which a consumer would be out of range. Leader epochs are not
-- copied, because they mean nothing here.
CREATE OR REPLACE FUNCTION pgcursus_internal.import_group_offsets(_group text, _offsets jsonb)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _new    record;
  _result record;
BEGIN
  -- Keeps a slower import from storing offsets after the cut-over.
  PERFORM FROM topic_definitions t
    WHERE t.name IN (SELECT o ->> 'topic' FROM jsonb_array_elements(_offsets) o)
    ORDER BY t.name
      FOR SHARE;
  SELECT array_agg(t.topic_id) AS topic_ids, array_agg(t.log_id) AS log_ids, array_agg(o.partition) AS partitions,
         array_agg(c.next_offset) AS offsets, array_agg(o.metadata) AS metadata
    INTO _new
    FROM jsonb_to_recordset(_offsets) AS o (topic text, partition int, next_offset bigint, metadata text)
    JOIN topic_definitions t ON t.name = o.topic AND t.is_importing AND o.partition < t.partition_count
   CROSS JOIN LATERAL (SELECT least(o.next_offset, partition_end(t.log_id, o.partition)) AS next_offset) c
    LEFT JOIN offset_imports i ON i.topic_id = t.topic_id AND i.partition = o.partition AND i.group_name = _group
    LEFT JOIN group_definitions g ON g.name = _group AND g.registered
   WHERE (c.next_offset, o.metadata) IS DISTINCT FROM (i.next_offset, i.metadata)
      OR committed_offset(g.group_id, t.log_id, o.partition) IS NULL;
  IF _new.log_ids IS NULL THEN
    RETURN NULL;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));  -- commit_group_offsets() does not wait
  _result := commit_group_offsets(_group, NULL, NULL, false, _new.log_ids, _new.partitions, _new.offsets, NULL, _new.metadata);
  IF _result.status <> 'committed' THEN
    RETURN CASE _result.error_code WHEN 'member_not_found' THEN 'it has active members here'
                                   WHEN 'group_not_found' THEN 'it is a queue here'
                                   ELSE coalesce(_result.error_code, 'it is being changed here') END;
  END IF;
  INSERT INTO offset_imports (topic_id, partition, next_offset, metadata, group_name)
  SELECT n.*, _group FROM unnest(_new.topic_ids, _new.partitions, _new.offsets, _new.metadata) n
      ON CONFLICT (topic_id, partition, group_name)
      DO UPDATE SET (next_offset, metadata) = (excluded.next_offset, excluded.metadata);
  RETURN NULL;
END
$$;
