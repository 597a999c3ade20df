-- Reading dead letters: finding, authenticating and decoding them.
--
-- Problem
--   All queues of a topic share one dead-letter topic, which has no index by queue or job, and decoding the headers of
--   every record is slow. A client that may write to that topic can also imitate a dead letter.
--
-- Design
--   The headers of a dead letter name its queue, its source and its job, and the last one is dead_letter_signature(), a
--   hash with a secret of the cluster. is_dead_letter() verifies that signature.
--
--   dead_letter_offsets() and find_dead_job() search the encoded headers for the bytes of encoded_header(), and examine
--   a limited number of records. dead_jobs() then decodes only the matches, from the log or from the outbox.
--
-- Invariants
--   * dead_job() returns only a record that passes is_dead_letter(). has_failed_in() and dead_letter_offsets() do not
--     check the signature, so their results can include forged records.
--   * The signature covers the key, the payload, the event fields and all other headers, but not the timestamp. A
--     change to its input invalidates every stored dead letter.
--   * is_dead_letter() also checks the name of the topic, so a dead letter that was copied from another topic is
--     rejected.

-- dead_jobs: decodes a queue's dead letters among some records of a dead-letter topic.
--
-- Arguments: _letters  that topic; _outbox_ids, _offsets  its records in the outbox and in the log; _event_type  NULL: any.
-- Returns:   job  as dead_job(); outbox_id, record_offset  one of them is NULL.
-- Tables:    outbox_records (read), and as stored_records(), append_time_at() and dead_job().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_jobs(
  _group text, _letters pgcursus_internal.topic_definitions, _outbox_ids bigint[], _offsets int8multirange, _event_type text)
RETURNS TABLE (job pgcursus.job_details, outbox_id bigint, record_offset bigint)
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.dead_job(
           _letters.name, NULL, o.staged_at, o.created_at, o.key, o.payload, o.event_type, o.metadata, o.headers,
           o.schema_version, o.aggregate_version, o.event_id, o.payload_digest), o.id, NULL::bigint
    FROM pgcursus_internal.outbox_records o
   WHERE o.ctid = ANY (pgcursus_internal.outbox_rows(_letters.log_id, _outbox_ids))
     AND (_event_type IS NULL OR o.event_type = _event_type)
     AND pgcursus_internal.has_failed_in(o.headers, _group)
   UNION ALL
  SELECT pgcursus_internal.dead_job(
           _letters.name, r.record_offset, (SELECT a.appended_at FROM pgcursus_internal.append_time_at(_letters.log_id, 0, r.record_offset) a),
           r.unix_ms, r.key, r.payload, r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version, r.event_id,
           r.payload_digest), NULL, r.record_offset
    FROM pgcursus_internal.stored_records(_letters.log_id, 0, _offsets) r
   WHERE NOT isempty(_offsets) AND (_event_type IS NULL OR r.event_type = _event_type)
     AND pgcursus_internal.has_failed_in(r.headers, _group)
$$;

-- find_dead_job: returns the dead letter of a queue's job, as dead_job() does; NULL if it is not found.
--
-- Arguments: _letters  the dead-letter topic; _from  the letter_from of the job's outcome.
-- Tables:    as stored_records(), unrelayed_records() and dead_jobs().
--
-- The dead letters that were in the outbox when the job failed lie between _from and its own. The search passes at most
-- 100,000 of them, without decoding their headers.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_dead_job(
  _group text, _letters pgcursus_internal.topic_definitions, _id bigint, _from bigint)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_count CONSTANT int := 100000;
  _header    CONSTANT bytea := encoded_header('__dlq.job.id', convert_to(_id::text, 'UTF8'));
  _found     record;
  _job       job_details;
BEGIN
  FOR _found IN
    SELECT '{}'::bigint[] AS outbox_ids, int8multirange(int8range(r.record_offset, r.record_offset + 1)) AS offsets
      FROM stored_records(_letters.log_id, 0, int8multirange(int8range(_from, _from + _max_count))) r
     WHERE position(_header IN r.headers) > 0
     UNION ALL
    SELECT ARRAY[o.id], '{}'
      FROM (SELECT u.id, u.headers FROM unrelayed_records(_letters.log_id, 0) u LIMIT _max_count) o
     WHERE position(_header IN o.headers) > 0
  LOOP
    _job := (SELECT d.job FROM dead_jobs(_group, _letters, _found.outbox_ids, _found.offsets, NULL) d);
    IF _job.id = _id THEN
      RETURN _job;
    END IF;
  END LOOP;
  RETURN NULL;
END
$$;

-- dead_letter_offsets: finds a queue's newest dead letters in the log that have not been redriven or discarded.
--
-- Arguments: _log_id  that of the dead-letter topic; _before  an offset in it; NULL: its end;
--            _budget  the number of offsets to examine.
-- Returns:   offsets     of the rows that the view dead_letters has for the queue, and of forged ones;
--            stopped_at  NULL if there are no older ones; else the _before with which to continue.
-- Tables:    redrive_progress, record_batches, transaction_states (read); payloads are not read.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_offsets(
  _group text, _log_id bigint, _before bigint, _budget bigint, OUT offsets int8multirange, OUT stopped_at bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _range int8range;
  _from  bigint;
BEGIN
  offsets := '{}';
  FOR _range IN
    SELECT unnest(int8multirange(int8range(t.earliest_offset, greatest(t.earliest_offset, least(t.end_offset, _before))))
                  - coalesce(p.offsets, '{}'))
      FROM partition_tail(_log_id, 0) t
      LEFT JOIN redrive_progress p ON p.log_id = _log_id AND p.group_name = _group
     ORDER BY 1 DESC
  LOOP
    _from := greatest(lower(_range), upper(_range) - _budget);
    _budget := _budget - (upper(_range) - _from);
    offsets := offsets + (
      SELECT coalesce(range_agg(int8range(r.record_offset, r.record_offset + 1)), '{}') * int8multirange(int8range(_from, upper(_range)))
        FROM (SELECT b.base_offset + coalesce(u.delta, u.n - 1) AS record_offset, u.headers
                FROM record_batches b
                -- OFFSET 0: see fetch_batches().
                LEFT JOIN LATERAL (SELECT s.* FROM transaction_states s WHERE s.transaction_id = b.transaction_id OFFSET 0) x ON true
               CROSS JOIN LATERAL unnest(b.headers, b.offset_deltas) WITH ORDINALITY AS u (headers, delta, n)
               WHERE b.log_id = _log_id AND b.partition = 0 AND b.base_offset < upper(_range)
                 AND b.base_offset >= (SELECT coalesce(batch_start(_log_id, 0, _from), _from))
                 AND (b.transaction_id IS NULL OR x.state = 'committed')) r
       WHERE has_failed_in(r.headers, _group));
    IF _from > lower(_range) THEN
      stopped_at := _from;
      RETURN;
    END IF;
  END LOOP;
END
$$;

-- has_failed_in: tests whether the headers of a dead letter name a queue. It does not check the signature.
--
-- Decoding headers is slow, so the encoded header is searched for instead, unless the record has failed before and so has
-- it twice. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_failed_in(_headers bytea, _group text)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN position(pgcursus_internal.encoded_header('__dlq.errors.group', convert_to(_group, 'UTF8')) IN _headers) = 0 THEN false
              WHEN position(bytea '__dlq.errors.group' IN substr(_headers, position(bytea '__dlq.errors.group' IN _headers) + 1)) = 0 THEN true
              ELSE pgcursus_internal.headers_of(_headers) ->> '__dlq.errors.group' = _group END
$$;

-- dead_letter_id: returns the ID of a dead letter's job, given its headers.
--
-- The view dead_letters calls this function, so it has the rights of its owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_id(_headers jsonb)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN substring(_headers ->> '__dlq.job.id' FROM '^-?(?:[0-9]{1,18}|[1-8][0-9]{18})$')::bigint;
END
$$;

-- is_dead_letter: tests whether a queue has written a record of the topic _letters, as a dead letter of _topic.
--
-- Arguments: _topic  the value of the record's header __dlq.errors.topic; the others as in stored_records().
-- Tables:    as dead_letter_topic_of() and dead_letter_signature().
--
-- Any client that may write to a dead-letter topic can add the headers of a dead letter, or copy a real one from another
-- topic. The view dead_letters calls this function, so it has the rights of its owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_dead_letter(
  _letters text, _topic text, _key bytea, _payload bytea, _event_type text, _metadata text, _headers bytea,
  _schema_version bigint, _aggregate_version bigint, _event_id text, _payload_digest text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _signed CONSTANT pg_catalog.bytea := drop_last_headers(_headers, 1);
BEGIN
  RETURN (_letters = (SELECT t.name FROM dead_letter_topic_of(_topic) t)
          AND _headers = join_headers(_signed, dead_letter_signature(
                _key, _payload, _event_type, _metadata, _signed, _schema_version, _aggregate_version, _event_id,
                _payload_digest))) IS TRUE;
END
$$;

-- dead_letter_signature: returns the header block that proves that a queue has written a dead letter.
--
-- Arguments: the dead letter's columns, as in stored_records(); _headers  all its headers except the signature.
-- Tables:    cluster_settings (read).
--
-- A client that may write only to the dead-letter topic could otherwise add jobs to the source topic's queues through
-- redrive(). The timestamp is not signed, because LogAppendTime replaces it. The outer hash has an input of fixed
-- length, so a signature cannot be extended.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_signature(
  _key bytea, _payload bytea, _event_type text, _metadata text, _headers bytea, _schema_version bigint,
  _aggregate_version bigint, _event_id text, _payload_digest text)
RETURNS bytea
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _secret  CONSTANT bytea := (SELECT uuid_send(s.dead_letter_secret) FROM cluster_settings s WHERE s.is_only);
  _content CONSTANT jsonb := jsonb_build_array(
    encode(sha256(_key), 'hex'), encode(sha256(_payload), 'hex'), encode(sha256(_headers), 'hex'), _event_type, _metadata,
    _schema_version, _aggregate_version, _event_id, _payload_digest);
BEGIN
  RETURN header_block(jsonb_build_object(
    '__dlq.signature', left(encode(sha256(_secret || sha256(convert_to(_content::text, 'UTF8'))), 'hex'), 32)));
END
$$;

-- drop_last_headers: removes the last _dropped headers from a header block.
--
-- Returns:   the other headers, byte for byte; NULL if there are none, or too many for decodable_headers().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_last_headers(_block bytea, _dropped int)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _count CONSTANT int := int_at(_block, 1) - _dropped;
  _at    int := 5;
BEGIN
  _block := _block || bytea '';  -- decompresses a stored value once
  IF _count <= 0 OR decodable_headers(_block) <> _block THEN
    RETURN NULL;
  END IF;
  FOR _part IN 1 .. 2 * _count LOOP  -- a key and a value for each header
    _at := _at + 4 + greatest(int_at(_block, _at), 0);
  END LOOP;
  RETURN int4send(_count) || substr(_block, 5, _at - 5);
END
$$;

-- visible_unrelayed_letters: returns the outbox records of a dead-letter topic, if the role that _ticket proves may read it.
--
-- Returns:   the columns of the view record_rows that the view dead_letters uses.
-- Tables:    topic_definitions (read), and as unrelayed_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_unrelayed_letters(_ticket text, _letters text)
RETURNS TABLE (
  appended_at timestamptz, key bytea, payload bytea, "timestamp" timestamptz, event_type text, metadata text, headers jsonb,
  header_block bytea, stored_schema_version bigint, aggregate_version bigint, event_id text, payload_digest text)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _topic  pgcursus_internal.topic_definitions;
BEGIN
  SELECT t.* INTO _topic FROM topic_definitions t WHERE t.name = _letters AND t.dead_letters_of IS NOT NULL;
  IF NOT FOUND OR find_denial(_caller, 'fetch', 'topic', _letters, _topic) IS NOT NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT o.staged_at, o.key, o.payload, coalesce(record_timestamp(o.created_at), o.staged_at), o.event_type, o.metadata,
         other_headers(o.headers, o.event_type, o.schema_version, o.aggregate_version, o.metadata), o.headers, o.schema_version,
         o.aggregate_version, o.event_id, o.payload_digest
    FROM unrelayed_records(_topic.log_id, 0) o;
END
$$;

-- dead_job (private): decodes a record of the dead-letter topic _letters.
--
-- Arguments: _offset  NULL for a record in the outbox; the others as in stored_records().
-- Returns:   NULL unless it is a dead letter; see is_dead_letter().
-- Tables:    as is_dead_letter().
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_job(
  _letters text, _offset bigint, _failed_at timestamptz, _unix_ms bigint, _key bytea, _payload bytea, _event_type text,
  _metadata text, _headers bytea, _schema_version bigint, _aggregate_version bigint, _event_id text, _payload_digest text)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _decoded CONSTANT jsonb := other_headers(_headers, _event_type, _schema_version, _aggregate_version, _metadata);
BEGIN
  IF NOT is_dead_letter(_letters, _decoded ->> '__dlq.errors.topic', _key, _payload, _event_type, _metadata, _headers,
                        _schema_version, _aggregate_version, _event_id, _payload_digest) THEN
    RETURN NULL;
  END IF;
  RETURN job_details_of(_id => dead_letter_id(_decoded), _state => 'dead', _event_type => _event_type,
                        _attempts => (_decoded ->> '__dlq.errors.delivery.count')::int,
                        _error => _decoded ->> '__dlq.errors.message',
                        _timestamp => coalesce(record_timestamp(_unix_ms), _failed_at), _failed_at => _failed_at, _key => _key,
                        _payload => _payload, _payload_bytes => octet_length(_payload),
                        _headers => nullif(_decoded - ARRAY['__dlq.errors.group', '__dlq.errors.topic', '__dlq.errors.partition', '__dlq.errors.offset', '__dlq.errors.delivery.count', '__dlq.errors.message', '__dlq.job.id', '__dlq.signature'], '{}'),
                        _metadata => _metadata, _partition => (_decoded ->> '__dlq.errors.partition')::int,
                        _offset => (_decoded ->> '__dlq.errors.offset')::bigint, _dead_letter_offset => _offset);
END
$$;

-- encoded_header (private): returns one header as it occurs in the result of header_block(), in order to search for it.
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.encoded_header(_key bytea, _value bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT int4send(octet_length(_key)) || _key || int4send(octet_length(_value)) || _value
$$;
