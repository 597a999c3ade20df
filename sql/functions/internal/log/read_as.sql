-- read_as: implements read() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.read_as(
  _ticket text, topic text, partition int, from_offset bigint, max_records int, isolation text)
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_sort = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _log_id     bigint;
  _start      bigint;
  _earliest   bigint;
  _end        bigint;
  _from       bigint;
  _first_base bigint;
  _stable     bigint;
  _committed  boolean;
BEGIN
  _committed := lower(read_as.isolation COLLATE "C") = 'read_committed';
  IF lower(read_as.isolation COLLATE "C") IS DISTINCT FROM 'read_uncommitted' AND _committed IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid isolation level "%s"', read_as.isolation),
      HINT = 'Use read_committed or read_uncommitted.';
  END IF;
  IF read_as.partition IS NULL OR coalesce(read_as.from_offset, -1) < 0
     OR coalesce(read_as.max_records, -1) < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'partition, from_offset and max_records must not be null or negative';
  END IF;
  _log_id := (readable_topic(verified_caller(_ticket), 'fetch', read_as.topic, read_as.partition)).log_id;

  SELECT greatest(read_as.from_offset, p.log_start_offset), p.log_start_offset, p.earliest_offset, p.end_offset,
         CASE WHEN _committed THEN least(p.committed_limit,
                                         (SELECT x.first_offset FROM first_unstable_offset(_log_id, read_as.partition) x))
              ELSE p.high_watermark END
    INTO _from, _start, _earliest, _end, _stable
    FROM partition_tail(_log_id, read_as.partition) p;
  IF read_as.from_offset > _end THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('offset %s is beyond the end of partition %s of topic "%s" (log end offset %s)',
                       read_as.from_offset, read_as.partition, read_as.topic, _end);
  ELSIF read_as.from_offset BETWEEN 1 AND _start - 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('offset %s has been removed from partition %s of topic "%s" (log start offset %s)',
                       read_as.from_offset, read_as.partition, read_as.topic, _start),
      HINT = 'With from_offset 0, reading starts at the first record that is left.';
  ELSIF _from < _earliest THEN
    PERFORM fail_offloaded(_log_id, read_as.partition, _from, 'Start at the local start offset.');
  END IF;
  -- The batch that contains the first offset starts at or before it.
  SELECT b.base_offset INTO _first_base
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = read_as.partition
     AND b.base_offset BETWEEN _earliest AND _from
   ORDER BY b.base_offset DESC
   LIMIT 1;

  RETURN QUERY
  SELECT read_as.topic, r.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at,
         r.producer_id, r.producer_epoch, r.sequence, r.transaction_state, r.is_control,
         r.event_type, r.schema_version, r.aggregate_version, r.metadata, r.headers
    FROM (SELECT x.*
            FROM record_rows x
           WHERE x.log_id = _log_id AND x.partition = read_as.partition
             AND x.base_offset >= coalesce(_first_base, _from) AND x.base_offset < _stable
             AND x."offset" >= _from AND x."offset" < _stable
             AND (NOT _committed OR x.is_committed)
           ORDER BY x.base_offset, x."offset"
           LIMIT read_as.max_records) r
   WHERE CASE WHEN r.unsupported_codec IS NULL THEN true
              ELSE fail_unsupported_codec(read_as.topic, r.partition, r."offset", r.unsupported_codec) END;
END
$$;
