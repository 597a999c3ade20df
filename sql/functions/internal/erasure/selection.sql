-- Finding the records that erase() is to remove, and their copies.
--
-- Problem
--   The arguments describe records of the log. But rows below the log start offset are still in the tables, and a copy
--   may outlive its record, or even the log, whose offsets are then used again. Some records cannot be read or changed.
--
-- Design
--   erasure_of() converts the partition, the offsets and the times into a set of offsets for each partition, as records()
--   does. find_erased_batches() searches the rows within that set, also below the log start offset. is_erased_copy()
--   decides for a copy, and find_erased_letters() applies that to a dead-letter topic.
--
-- Invariants
--   * These functions only read.
--   * find_erased_batches() raises an error if a selected record may be in the remote store, in an open transaction, or
--     in a packed row that cannot be unpacked and would have to stay in part.

-- erasure_of: describes the records of a topic that the arguments of erase() select.
--
-- Tables:    as partition_tail() and offset_appended_at().
--
-- A scope has no lower bound if the period begins before the first retained record, and no upper bound if it ends in the future.
CREATE OR REPLACE FUNCTION pgcursus_internal.erasure_of(
  _topic pgcursus_internal.topic_definitions, _key bytea DEFAULT NULL, _partition int DEFAULT NULL, _offsets bigint[] DEFAULT NULL,
  _since timestamptz DEFAULT NULL, _until timestamptz DEFAULT NULL)
RETURNS pgcursus_internal.erasure
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _listed CONSTANT int8multirange := CASE WHEN _offsets IS NULL THEN '{(,)}' ELSE
                                       (SELECT coalesce(range_agg(int8range(o, o + 1)), '{}') FROM unnest(_offsets) o) END;
  _scopes int8multirange[] := array_fill(int8multirange(), ARRAY[_topic.partition_count]);
  _tail   record;
  _from   bigint;
  _to     bigint;
BEGIN
  FOR _n IN coalesce(_partition, 0) .. coalesce(_partition, _topic.partition_count - 1) LOOP
    SELECT t.log_start_offset, t.earliest_offset, t.end_offset INTO _tail FROM partition_tail(_topic.log_id, _n) t;
    IF _since IS NOT NULL THEN
      _from := nullif(offset_appended_at(_topic.log_id, _n, _tail.log_start_offset, _tail.end_offset, _since), _tail.log_start_offset);
    END IF;
    IF _until <= clock_timestamp() THEN  -- in the remote store, an offset is known only to within a block
      _to := greatest(_from, offset_appended_at(_topic.log_id, _n, _tail.earliest_offset, _tail.end_offset, _until));
    END IF;
    _scopes[_n + 1] := _listed * int8multirange(int8range(_from, _to));
  END LOOP;
  RETURN (_topic.log_id, _key, tstzrange(_since, _until), _scopes, num_nonnulls(_partition, _offsets) > 0,
          _key IS NOT NULL AND _topic.cleanup_policy LIKE '%compact');
END
$$;

-- is_whole_key: tests whether an erasure selects a key, wherever and whenever it was appended.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_whole_key(_erasure pgcursus_internal.erasure)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _erasure.key IS NOT NULL AND NOT _erasure.is_by_offset AND lower_inf(_erasure.period) AND upper_inf(_erasure.period)
$$;

-- is_kept_tombstone: tests whether a record that has the key of an erasure stays, so that consumers delete their copies.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_kept_tombstone(_erasure pgcursus_internal.erasure, _payload bytea)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _erasure.keeps_tombstones AND _payload IS NULL
$$;

-- find_erased_batches: finds the rows of a partition that have selected records.
--
-- Returns:   the rows in order. A packed row is also included if the bytes of its trimmed records may be selected.
-- Errors:    as refuse_erasure().
-- Tables:    partition_states, record_batches, transaction_states (read), and as check_not_uploaded().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_erased_batches(
  _topic pgcursus_internal.topic_definitions, _partition int, _erasure pgcursus_internal.erasure)
RETURNS pgcursus_internal.erased_batch[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _log_id   CONSTANT bigint := _topic.log_id;
  _key      CONSTANT bytea := _erasure.key;
  _period   CONSTANT tstzrange := _erasure.period;
  _scope    CONSTANT int8multirange := _erasure.scopes[_partition + 1];
  _earliest CONSTANT bigint := (SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition);
  _span     CONSTANT int8range := range_merge(_scope);
  _first    CONSTANT bigint := coalesce(batch_start(_log_id, _partition, lower(_span)), 0);
  _last     CONSTANT bigint := greatest(coalesce(upper(_span), 9223372036854775807), _earliest);
  _batch    record;
  _batches  erased_batch[] := ARRAY[]::erased_batch[];
BEGIN
  FOR _batch IN
    SELECT b.base_offset, b.last_offset, b.packed IS NOT NULL AS is_packed, m.*, m.match_count = b.record_count AS is_whole
      FROM (SELECT c.base_offset, c.last_offset, c.record_count, c.packed, c.packed_skip
              FROM record_batches c
             WHERE c.log_id = _log_id AND c.partition = _partition AND c.base_offset BETWEEN _first AND _last
               AND c.kind = batch_kind('data') AND (_key IS NULL OR c.packed IS NOT NULL OR _key = ANY (c.keys))
               AND _scope && int8range(c.base_offset - coalesce(c.packed_skip, 0), c.last_offset, '[]')
             ORDER BY c.base_offset
            OFFSET 0) b
     CROSS JOIN LATERAL (
        SELECT coalesce(range_agg(int8range(r."offset", r."offset" + 1)) FILTER (WHERE s.is_selected), '{}') AS offsets,
               coalesce(range_agg(int8range(r."offset", r."offset" + 1))
                          FILTER (WHERE s.is_kept AND (r.header_block IS NOT NULL OR r.metadata IS NOT NULL)), '{}') AS tombstones,
               count(*) FILTER (WHERE s.is_selected) AS match_count, bool_or(r.is_committed) AS is_committed,
               bool_or(r.transaction_state = 'open') AS is_open, min(r.unsupported_codec) AS unsupported_codec
          FROM record_rows r
         CROSS JOIN LATERAL (
            SELECT (_key IS NULL OR r.key = _key OR r.unsupported_codec IS NOT NULL) AND _scope @> r."offset"
                   AND (r."offset" >= _earliest OR _period @> r.appended_at) AS is_match,
                   is_kept_tombstone(_erasure, r.payload) AND r."offset" >= _earliest AND r.is_committed IS NOT FALSE AS stays) t
         CROSS JOIN LATERAL (SELECT t.is_match AND NOT t.stays AS is_selected, t.is_match AND t.stays AS is_kept) s
         WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset = b.base_offset) m
     WHERE m.match_count > 0 OR NOT isempty(m.tombstones) OR _scope && int8range(b.base_offset - coalesce(b.packed_skip, 0), b.base_offset)
  LOOP
    IF _batch.is_open THEN
      PERFORM refuse_erasure(_topic.name, format(
        'offset %s of partition %s is in an open transaction. Erase only the earlier offsets, or try again when it has ended',
        coalesce(lower(_batch.offsets), _batch.base_offset), _partition));
    ELSIF _batch.unsupported_codec IS NOT NULL AND (NOT _batch.is_whole OR (_key IS NOT NULL AND _batch.base_offset >= _earliest)) THEN
      PERFORM refuse_erasure(_topic.name, format(
        'offsets %s to %s of partition %s are in a packed batch that SQL cannot read. '
        'Erase all these offsets, without a key, or only other offsets', _batch.base_offset, _batch.last_offset, _partition));
    END IF;
    _batches := array_append(_batches, ROW(_batch.base_offset, _batch.offsets, _batch.is_whole, _batch.is_packed,
                                           _batch.is_committed AND _batch.base_offset >= _earliest, _batch.tombstones)::erased_batch);
  END LOOP;
  PERFORM check_not_uploaded(_topic, _partition, _scope, (SELECT coalesce(range_agg(b.offsets), '{}') FROM unnest(_batches) b));
  RETURN _batches;
END
$$;

-- find_erased_letters: finds the dead letters of the selected records.
--
-- Arguments: _erasure  of the source topic; _log_id  of its dead-letter topic.
-- Returns:   offsets  in that topic; letter_count  those that can be read, that are in the outbox, or that a queue of that topic
--              has copied; job_ids.
-- Tables:    record_batches, partition_states, job_copies, nack_retries (read), and as unrelayed_records() and is_erased_copy().
--
-- A letter of nack_record() does not name its origin, which is therefore found by its content.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_erased_letters(
  _erasure pgcursus_internal.erasure, _log_id bigint, OUT offsets bigint[], OUT letter_count bigint, OUT job_ids bigint[])
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _key      CONSTANT bytea := _erasure.key;
  _earliest CONSTANT bigint := (SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _log_id AND p.partition = 0);
  _origins  CONSTANT jsonb := (
    SELECT jsonb_object_agg(content_digest(r.key, r.payload, record_timestamp(r.unix_ms)), jsonb_build_array(n.partition, n.record_offset)
                            ORDER BY _erasure.scopes[n.partition + 1] @> n.record_offset)  -- of equal records, a selected one counts
      FROM nack_retries n, stored_records(n.log_id, n.partition, int8multirange(int8range(n.record_offset, n.record_offset + 1))) r
     WHERE n.log_id = _erasure.log_id AND n.is_routed AND NOT is_whole_key(_erasure));
BEGIN
  SELECT coalesce(array_agg(l."offset") FILTER (WHERE l."offset" IS NOT NULL), '{}'),
         count(DISTINCT l."offset") FILTER (WHERE l.is_readable) + count(*) FILTER (WHERE l."offset" IS NULL), array_agg(dead_letter_id(l.headers))
    INTO offsets, letter_count, job_ids
    FROM (SELECT r."offset", r.key, r.payload, r."timestamp", r.headers, r."offset" >= _earliest AS is_readable
            FROM record_rows r
           WHERE r.log_id = _log_id AND r.partition = 0 AND NOT r.is_control AND (_key IS NULL OR r.key = _key)
           UNION ALL
          SELECT NULL, o.key, o.payload, record_timestamp(o.created_at), headers_of(o.headers), true
            FROM unrelayed_records(_log_id, 0) o
           WHERE _key IS NULL OR o.key = _key
           UNION ALL
          SELECT c.record_offset, c.key, c.payload, record_timestamp(c.unix_ms), headers_of(c.headers), true
            FROM job_copies c
           WHERE c.log_id = _log_id AND c.partition = 0 AND (_key IS NULL OR c.key = _key)
          OFFSET 0) l
   CROSS JOIN LATERAL (SELECT _origins -> content_digest(l.key, l.payload, l."timestamp") AS origin OFFSET 0) n
   WHERE is_erased_copy(
           _erasure, coalesce(substring(l.headers ->> '__dlq.errors.partition' FROM '^[0-9]{1,9}$'), n.origin ->> 0)::int,
           coalesce(substring(l.headers ->> '__dlq.errors.offset' FROM '^[0-9]{1,18}$'), n.origin ->> 1)::bigint,
           l.key, l.payload, l."timestamp");
END
$$;

-- find_erased_copies: the copies of the selected records in one partition of all queues.
--
-- Tables:    job_copies (read), and as is_erased_copy().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_erased_copies(_erasure pgcursus_internal.erasure, _partition int)
RETURNS TABLE (group_id bigint, record_offset bigint)
LANGUAGE sql STABLE
AS $$
  SELECT r.group_id, r.record_offset
    FROM job_copies r
   WHERE r.log_id = _erasure.log_id AND r.partition = _partition AND NOT is_kept_tombstone(_erasure, r.payload)
     AND is_erased_copy(_erasure, r.partition, r.record_offset, r.key, r.payload, record_timestamp(r.unix_ms))
$$;

-- find_erased_attempts: the attempts of the selected records in the history of all queues, even if the records are gone.
--
-- Returns:   row_id  the row's ctid; is_last_trace  the job has neither its record nor a copy.
-- Tables:    job_history, partition_states, job_copies (read).
--
-- Without a record, its timestamp counts instead of its append time, as in is_erased_copy().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_erased_attempts(_erasure pgcursus_internal.erasure)
RETURNS TABLE (row_id tid, job_id bigint, is_last_trace boolean)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _starts CONSTANT bigint[] := ARRAY(SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _erasure.log_id ORDER BY p.partition);
BEGIN
  RETURN QUERY
  SELECT h.ctid, h.job_id,
         h.record_offset < _starts[h.partition + 1]
           AND NOT EXISTS (SELECT FROM job_copies c
                            WHERE (c.log_id, c.partition, c.group_id, c.record_offset) = (_erasure.log_id, h.partition, h.group_id, h.record_offset)
                           OFFSET 0)
    FROM ((SELECT k.ctid, k.*
             FROM job_history k
            WHERE k.log_id = _erasure.log_id AND k.key_label = key_label_of(_erasure.key) AND k.key = _erasure.key
            ORDER BY k.ended_at)  -- selects the index
           UNION ALL
          SELECT a.ctid, a.* FROM job_history a WHERE a.log_id = _erasure.log_id AND _erasure.key IS NULL) h
   WHERE is_whole_key(_erasure)
      OR coalesce(_erasure.scopes[h.partition + 1] @> h.record_offset, NOT _erasure.is_by_offset)
         AND (h.record_offset >= _starts[h.partition + 1] OR _erasure.period @> h.created_at);
END
$$;

-- is_erased_copy (private): tests whether a job's copy or a dead letter is that of a selected record.
--
-- Arguments: _partition, _offset  of its record; NULL: unknown; _key, _payload, _timestamp  of the copy.
-- Tables:    as stored_records().
--
-- A copy has no append time. Once its record is gone, its timestamp counts instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_erased_copy(
  _erasure pgcursus_internal.erasure, _partition int, _offset bigint, _key bytea, _payload bytea, _timestamp timestamptz)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _erasure.key IS NOT NULL AND _key IS DISTINCT FROM _erasure.key THEN
    RETURN false;
  ELSIF is_whole_key(_erasure) THEN
    RETURN true;
  ELSIF _offset IS NULL THEN
    RETURN NOT _erasure.is_by_offset AND _erasure.period @> _timestamp;
  ELSIF (_erasure.scopes[_partition + 1] @> _offset) IS NOT TRUE THEN
    RETURN false;
  END IF;
  -- After a truncation of the topic, the offset may be that of another record.
  RETURN coalesce((SELECT (r.key, r.payload) IS NOT DISTINCT FROM (_key, _payload)
                     FROM stored_records(_erasure.log_id, _partition, int8multirange(int8range(_offset, _offset + 1))) r),
                  _erasure.period @> _timestamp);
END
$$;

-- check_not_uploaded (private): raises an error if the remote store may have a selected record of a partition.
--
-- Arguments: _scope  as in erasure; _offsets  the selected records that PostgreSQL has.
-- Errors:    as refuse_erasure(). It names the offset and the time from which records are only in PostgreSQL.
-- Tables:    partition_states, remote_objects (read), and as uploaded_end() and append_time_at().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_not_uploaded(
  _topic pgcursus_internal.topic_definitions, _partition int, _scope int8multirange, _offsets int8multirange)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM refuse_erasure(_topic.name, format(
            'tiered storage may have a selected record. In partition %s, only the offsets from %s on can be erased; '
            'in all partitions, the records since %s', _partition, e.end_offset, (
              SELECT to_json(max(greatest(
                       (SELECT a.appended_at FROM append_time_at(s.log_id, s.partition, u.end_offset - 1) a),
                       (SELECT max(o.last_appended_at) FROM remote_objects o
                         WHERE o.log_id = s.log_id AND o.partition = s.partition AND o.state = 'stored'))) + interval '1 microsecond')
                FROM partition_states s, uploaded_end(s) u
               WHERE s.log_id = _topic.log_id AND u.end_offset > s.log_start_offset) #>> '{}'))
     FROM partition_states p, uploaded_end(p) e
    WHERE p.log_id = _topic.log_id AND p.partition = _partition
      AND (_scope && int8range(p.log_start_offset, p.earliest_offset) OR _offsets && int8range(p.log_start_offset, e.end_offset));
END
$$;

-- uploaded_end (private): returns the offset below which a partition's records may have been written to the remote store.
--
-- Tables:    remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.uploaded_end(_p pgcursus_internal.partition_states)
RETURNS TABLE (end_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT greatest(_p.log_start_offset, _p.remote_end_offset, max(o.end_offset))
    FROM pgcursus_internal.remote_objects o
   WHERE o.retired_at IS NOT NULL AND o.log_id = _p.log_id AND o.partition = _p.partition  -- running and failed uploads
$$;

-- content_digest (private): returns a text that is equal for a record and its copy.
CREATE OR REPLACE FUNCTION pgcursus_internal.content_digest(_key bytea, _payload bytea, _timestamp timestamptz)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT concat(encode(sha256(_key), 'hex'), '/', encode(sha256(_payload), 'hex'), '/', extract(epoch FROM _timestamp))
$$;
