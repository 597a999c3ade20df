-- record_ranges_as: finds the offsets between which records() reads, for the role that _ticket proves.
--
-- Arguments: as records().
-- Returns:   the ranges that are not empty, in order of partition. end_offset is excluded.
-- Errors:    as records().
-- Tables:    as partition_tail(), offset_appended_at() and batch_records_as().
CREATE OR REPLACE FUNCTION pgcursus_internal.record_ranges_as(
  _ticket text, _topic text, _partition int, _from_offset bigint, _since timestamptz, _until timestamptz, _key bytea,
  _timestamp_since timestamptz, _timestamp_until timestamptz, _last int, _max_records int, _raw boolean)
RETURNS TABLE (partition int, start_offset bigint, end_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found   CONSTANT pgcursus_internal.topic_definitions := readable_topic(verified_caller(_ticket), 'fetch', _topic, _partition);
  _missing int;     -- of the last records
  _first   bigint;  -- the first of those that have been found
  _batches bigint[];
  _local   bigint;  -- the local log start offset
  _remote  bigint;  -- the first wanted offset, if it is below that
BEGIN
  IF _max_records < 0 OR _last < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'max_records and last must not be negative';
  END IF;
  FOR _n IN coalesce(_partition, 0) .. coalesce(_partition, _found.partition_count - 1) LOOP
    SELECT _n, greatest(_from_offset, p.log_start_offset), p.earliest_offset, p.high_watermark
      INTO partition, start_offset, _local, end_offset
      FROM partition_tail(_found.log_id, _n) p;
    IF _since IS NOT NULL THEN
      start_offset := offset_appended_at(_found.log_id, _n, start_offset, end_offset, _since);
    END IF;
    -- A record without a valid timestamp shows its append time, which offset_at_timestamp() does not always consider.
    IF _timestamp_since IS NOT NULL THEN
      start_offset := greatest(start_offset, least(
        offset_at_timestamp(_found.log_id, _n, extract(epoch FROM _timestamp_since) * 1000),
        offset_appended_at(_found.log_id, _n, start_offset, end_offset, _timestamp_since),
        (SELECT min(b.base_offset)
           FROM remote_blocks_at_timestamp(_found.log_id, _n, extract(epoch FROM _timestamp_since) * 1000, false) b)));
    END IF;
    _remote := CASE WHEN start_offset < _local THEN start_offset END;
    start_offset := greatest(start_offset, _local);
    IF _until IS NOT NULL THEN
      end_offset := offset_appended_at(_found.log_id, _n, start_offset, end_offset, _until);
    END IF;

    IF _last IS NOT NULL THEN
      _missing := _last;
      _first := end_offset;
      WHILE _missing > 0 AND _first > start_offset LOOP
        -- The more records it has searched, the more it takes at once.
        SELECT b.base_offsets INTO _batches
          FROM next_batches_as(_ticket, _topic, _n, start_offset, _first, _key, _timestamp_since, _timestamp_until,
                               _record_count => least(greatest(_missing, (end_offset - _first) / 100), 10000)::int,
                               _is_backward => true) b;
        EXIT WHEN _batches IS NULL;
        SELECT _missing - count(*)::int, CASE WHEN count(*) = _missing THEN min(l."offset") ELSE _batches[cardinality(_batches)] END
          INTO _missing, _first
          FROM (SELECT r."offset"
                  FROM batch_records_as(_ticket, _topic, _n, start_offset, _first, _key, _timestamp_since, _timestamp_until,
                                        _batches, _raw) r
                 ORDER BY r."offset" DESC
                 LIMIT _missing) l;
      END LOOP;
      start_offset := greatest(start_offset, _first);
    END IF;
    IF _remote IS NOT NULL AND _missing IS DISTINCT FROM 0 THEN
      PERFORM fail_offloaded(_found.log_id, _n, _remote, 'Pass a later from_offset or since, or query the view pgcursus.records.');
    END IF;
    IF start_offset < end_offset THEN
      RETURN NEXT;
    END IF;
  END LOOP;
END
$$;
