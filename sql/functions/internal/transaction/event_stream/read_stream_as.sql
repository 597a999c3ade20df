-- read_stream_as: implements read_stream() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.read_stream_as(_ticket text, topic text, key bytea, from_version bigint)
RETURNS SETOF pgcursus.stream_event
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_sort = off
AS $$
#variable_conflict use_column
DECLARE
  _log_id bigint := (readable_topic(verified_caller(_ticket), 'fetch', read_stream_as.topic, NULL)).log_id;
  _count  bigint;
  _head   bigint;
BEGIN
  RETURN QUERY
  SELECT r.version, r.event_type,
         CASE WHEN r.schema_version <= 2147483647 THEN r.schema_version::int END, r.payload,
         r.metadata, r.appended_at, r.partition, r.record_offset, r.event_id
    FROM stream_event_rows r
    JOIN partition_states p ON p.log_id = r.log_id AND p.partition = r.partition
   WHERE r.log_id = _log_id AND r.stream_key = short_key(read_stream_as.key)
     AND r.version >= read_stream_as.from_version AND r.record_offset >= p.earliest_offset
   ORDER BY r.version;

  GET DIAGNOSTICS _count = ROW_COUNT;
  _head := stream_version(_log_id, read_stream_as.key);
  IF _count <= _head - greatest(read_stream_as.from_version, 1) AND read_stream_as.from_version IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('versions %s to %s of stream "%s" in topic "%s" have been removed',
                       greatest(read_stream_as.from_version, 1), _head - _count, encode(read_stream_as.key, 'escape'),
                       read_stream_as.topic),
      HINT = format('Start from a snapshot, and read from version %s or later.', _head - _count + 1);
  END IF;
END
$$;
