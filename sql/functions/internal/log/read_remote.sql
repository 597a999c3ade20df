-- Locating offloaded records in remote storage.
--
-- Problem
--   The older records of a tiered topic are only in an object store, which SQL cannot read. A broker must learn which
--   bytes of which object to load for an offset or a time, without searching the objects.
--
-- Design
--   Each row of remote_objects describes the blocks of its object. remote_blocks() returns the blocks for a range of
--   offsets, and remote_blocks_at_timestamp() at most two blocks in which the broker searches for a timestamp.
--   block_location() encodes a block for the broker. remote_offset_appended_at() resolves an append time to the start
--   of a block, without a broker.
--
--   An SQL function that would need an offloaded record calls fail_offloaded(), and the view records
--   fail_offloaded_record().
--
-- Invariants
--   * The lookups use only objects in the state stored, which cover their range of offsets without gaps or overlaps.
--   * The columns peak_timestamp and last_appended_at of remote_objects never decrease within a partition, so an index
--     on each finds the first object that can match.
--   * block_location() and block_location_read() in the broker must agree on the format.

-- remote_blocks: the stored blocks at one end of a range of offsets.
--
-- Arguments: _log_id, _partition; _from, _to  the range, excluding _to; _count  the maximum number of blocks;
--            _is_back  whether to start at _to.
-- Returns:   the blocks that overlap the range, from that end, each with its block_location().
-- Errors:    none.
-- Tables:    remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_blocks(
  _log_id bigint, _partition int, _from bigint, _to bigint, _count int, _is_back boolean DEFAULT false)
RETURNS TABLE (block pgcursus_internal.remote_block, location bytea)
LANGUAGE plpgsql STABLE ROWS 8
AS $$
#print_strict_params off
DECLARE
  _object record;
BEGIN
  WHILE _from < _to AND _count > 0 LOOP
    SELECT o.key, o.base_offset, o.end_offset, o.blocks INTO _object
      FROM remote_objects o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
       AND o.end_offset > CASE WHEN _is_back THEN _to - 1 ELSE _from END
     ORDER BY o.end_offset
     LIMIT 1;
    EXIT WHEN NOT FOUND;
    FOR _n IN 1 .. cardinality(_object.blocks) LOOP
      block := _object.blocks[CASE WHEN _is_back THEN cardinality(_object.blocks) + 1 - _n ELSE _n END];
      CONTINUE WHEN block.end_offset <= _from OR block.base_offset >= _to;
      location := block_location(_object.key, block);
      RETURN NEXT;
      _count := _count - 1;
      EXIT WHEN _count = 0;
    END LOOP;
    IF _is_back THEN
      _to := least(_object.base_offset, _to - 1);
    ELSE
      _from := _object.end_offset;
    END IF;
  END LOOP;
END
$$;

-- remote_blocks_at_timestamp: the offloaded blocks in which a broker has to search for a timestamp.
--
-- Arguments: _log_id, _partition; _unix_ms  only records with at least this timestamp match; NULL: all;
--            _wants_greatest  search for the greatest timestamp, instead of the first match.
-- Returns:   at most two blocks, each with its block_location(): the one that begins below the log start offset, whose
--            matches may have been deleted, and the best of the others.
-- Errors:    none.
-- Tables:    partition_states, remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_blocks_at_timestamp(
  _log_id bigint, _partition int, _unix_ms numeric, _wants_greatest boolean)
RETURNS TABLE (base_offset bigint, location bytea)
LANGUAGE plpgsql STABLE ROWS 2
AS $$
#print_strict_params off
DECLARE
  _ms    bigint := ceil(greatest(least(coalesce(_unix_ms, '-infinity'), 9223372036854775807), -9223372036854775808))::bigint;
  _start bigint;
  _end   bigint;
  _peak  bigint;
  _first record;
BEGIN
  SELECT p.remote_start_offset, p.earliest_offset INTO _start, _end
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  IF _start IS NULL THEN
    RETURN;
  END IF;
  IF _wants_greatest THEN
    SELECT o.peak_timestamp INTO _peak
      FROM remote_objects o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.end_offset = _end;
  END IF;
  -- No earlier object has such a timestamp. This one has it, unless it came from a record that has been deleted.
  SELECT o.base_offset, o.end_offset, o.max_timestamp INTO _first
    FROM remote_objects o
   WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.peak_timestamp >= greatest(_ms, _peak)
   ORDER BY o.peak_timestamp, o.end_offset
   LIMIT 1;
  IF _first.max_timestamp = _peak AND _first.base_offset >= _start THEN
    _ms := _peak;
    _wants_greatest := false;
  END IF;
  RETURN QUERY
  WITH objects AS NOT MATERIALIZED (
    SELECT o.key, o.base_offset, o.end_offset, o.max_timestamp, o.blocks
      FROM remote_objects o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
       AND o.end_offset >= _first.end_offset AND o.end_offset <= _end
  ), candidates AS (
    (SELECT o.key, o.blocks FROM objects o ORDER BY o.end_offset LIMIT 1)
    UNION ALL
    (SELECT o.key, o.blocks FROM objects o
      WHERE NOT _wants_greatest AND o.base_offset >= _start AND o.max_timestamp >= _ms
      ORDER BY o.end_offset LIMIT 1)
    UNION ALL
    (SELECT o.key, o.blocks FROM objects o
      WHERE _wants_greatest AND o.base_offset >= _start AND o.max_timestamp >= _ms
      ORDER BY o.max_timestamp DESC, o.end_offset LIMIT 1))
  SELECT DISTINCT ON (b.base_offset >= _start) b.base_offset, block_location(c.key, b)
    FROM candidates c, unnest(c.blocks) b
   WHERE b.end_offset > _start AND b.max_timestamp >= _ms
   ORDER BY b.base_offset >= _start, CASE WHEN _wants_greatest THEN b.max_timestamp END DESC, b.base_offset;
END
$$;

-- remote_offset_appended_at: the start of the first stored block that has a record appended at or after a time.
--
-- Arguments: as offset_appended_at().
-- Returns:   an offset in the range; _end if there is no such block.
-- Errors:    none.
-- Tables:    remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_offset_appended_at(
  _log_id bigint, _partition int, _earliest bigint, _end bigint, _time timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN least(_end, (
    SELECT greatest(f.base_offset, _earliest)
      FROM remote_objects o
     CROSS JOIN LATERAL (SELECT b.base_offset
                           FROM unnest(o.blocks) b
                          WHERE b.end_offset > _earliest AND b.last_appended_at >= _time
                          LIMIT 1) f
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.end_offset > _earliest
       AND o.last_appended_at >= _time
     ORDER BY o.last_appended_at, o.end_offset  -- the times never decrease
     LIMIT 1));
END
$$;

-- block_location: tells a broker how to read a block.
--
-- Arguments: _key  of the object; _block.
-- Returns:   the bytes that block_location_read() in broker/log/remote/block_location.h decodes.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.block_location(_key text, _block pgcursus_internal.remote_block)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT int8send(_block.base_offset) || int8send(_block.end_offset) || int8send(_block.position)
         || int4send(_block.length) || int4send(_block.memory) || _block.sha256 || textsend(_key)
$$;

-- fail_offloaded: raises the error for an SQL function that needs a record in remote storage.
--
-- Arguments: _log_id, _partition; _offset  the record; _advice  a sentence that says how to avoid the error.
-- Errors:    feature_not_supported.
-- Tables:    partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_offloaded(_log_id bigint, _partition int, _offset bigint, _advice text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM fail_offloaded_record(topic_of_log(_log_id), _partition, _offset, p.earliest_offset, _advice)
     FROM partition_states p
    WHERE p.log_id = _log_id AND p.partition = _partition;
END
$$;

-- fail_offloaded_record: raises the error for a query that needs a record in remote storage.
--
-- Arguments: _topic, _partition, _offset  the record; _local_start  the local start offset; _advice  as fail_offloaded().
-- Returns:   never. The view records needs the result type.
-- Errors:    feature_not_supported.
-- Tables:    none, so readers may call it.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_offloaded_record(
  _topic text, _partition int, _offset bigint, _local_start bigint,
  _advice text DEFAULT 'Add a condition on topic or offset, or call pgcursus.records() with since. '
                       'The view pgcursus.raw_records has only the records in PostgreSQL.')
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER COST 1 ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'feature_not_supported',
    MESSAGE = format('offset %s of partition %s of topic "%s" is only in remote storage (local start offset %s)',
                     _offset, _partition, _topic, _local_start),
    HINT = _advice || ' Read older records with a consumer, or from the files in the view pgcursus.remote_files.';
END
$$;
