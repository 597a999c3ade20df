-- cut_over_topic: ends the import of a topic and makes it writable.
--
-- Arguments: _topic; _end_offsets  the log end offset of each of the source's partitions; NULL: do not compare.
-- Returns:   nothing. It does nothing if the topic is not being imported.
-- Errors:    object_in_use if the topic's log end offsets differ from the source's.
-- Tables:    topic_definitions, partition_imports, offset_imports (written).
--
-- It waits for advance_import() by row locks. One transaction cuts over all topics, whose partition locks might not fit
-- in PostgreSQL's lock table.
CREATE OR REPLACE FUNCTION pgcursus_internal.cut_over_topic(_topic text, _end_offsets bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
  _ends  bigint[];
BEGIN
  UPDATE topic_definitions t SET is_importing = false WHERE t.name = _topic AND t.is_importing RETURNING t.* INTO _found;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  PERFORM FROM partition_imports i WHERE i.topic_id = _found.topic_id ORDER BY i.partition FOR NO KEY UPDATE;
  _ends := ARRAY(SELECT partition_end(_found.log_id, p) FROM generate_series(0, _found.partition_count - 1) p);
  IF _ends <> _end_offsets THEN
    RAISE EXCEPTION USING ERRCODE = 'object_in_use',
      MESSAGE = format('cannot cut over topic "%s": its end offsets are %s, but those of the source are %s', _topic,
                       _ends, _end_offsets),
      HINT = 'Stop the producers at the source, wait until their transactions have ended, and try again.';
  END IF;
  UPDATE partition_imports i SET cut_over_offset = _ends[i.partition + 1] WHERE i.topic_id = _found.topic_id;
  DELETE FROM offset_imports i WHERE i.topic_id = _found.topic_id;
  PERFORM audit('cut_over_import', 'topic', _topic, jsonb_build_object('end_offsets', _ends));
END
$$;
