-- The headers, size, kind and ID of a record.
--
-- Problem
--   Brokers and SQL functions write and read the same rows, so both need one definition of how headers are encoded and
--   how large a record is. Kafka's headers are ordered, may repeat and contain arbitrary bytes, so jsonb cannot store
--   them.
--
-- Design
--   header_block() encodes a JSON object as a header block, and join_headers() concatenates two blocks. headers_of()
--   and other_headers() decode a block for SQL clients. record_size() is the size for every limit and metric, and
--   batch_kind() names the kinds of rows.
--
--   A record's ID is not part of the record. job_id_at() looks it up in record_ids, or derives it from the offset with
--   offset_job_id(). See docs/internals/queues.md#job-ids.
--
-- Invariants
--   * A header block begins with the number of headers as a big-endian int32, which callers read with int_at().
--   * headers_of() raises no error for a truncated block, and decodes no block with more than 16,384 headers
--     (decodable_headers()).
--   * record_size() agrees with log_record_bytes() in the broker, and other_headers() with headers_to_json().
--   * offset_job_id() is negative, so it never equals a result of publish().

-- header_block: encodes a record's headers in the format of record_batches.headers.
--
-- Arguments: _headers  an object. A value is null, {"base64": "..."} for bytes, or anything else, stored as UTF-8 text.
-- Returns:   the header count, then each key and value with its length (-1 for null); all numbers are big-endian int32.
--            NULL if there are no headers.
-- Errors:    invalid_parameter_value if _headers is not an object or the base64 is invalid.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.header_block(_headers jsonb)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF jsonb_typeof(_headers) <> 'object' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'headers must be a JSON object';
  END IF;
  RETURN (
    SELECT int4send(count(*)::int)
           || string_agg(int4send(octet_length(h.key)) || h.key
                         || coalesce(int4send(octet_length(h.value)) || h.value, int4send(-1)), '')
      FROM (SELECT convert_to(e.key, 'UTF8') AS key,
                   CASE WHEN jsonb_typeof(e.value) = 'object' AND e.value - 'base64' = '{}' AND e.value <> '{}'
                        THEN decode(e.value ->> 'base64', 'base64')
                        ELSE convert_to(e.value #>> '{}', 'UTF8')
                   END AS value
              FROM jsonb_each(_headers) e) h
    HAVING count(*) > 0);
END
$$;

-- join_headers: concatenates two header blocks.
--
-- Arguments: _headers, _more  results of header_block(), or NULL.
-- Returns:   the combined block.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.join_headers(_headers bytea, _more bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _headers IS NULL THEN _more
              WHEN _more IS NULL THEN _headers
              ELSE int4send(int_at(_headers, 1) + int_at(_more, 1)) || substr(_headers, 5) || substr(_more, 5)
         END
$$;

-- headers_of: decodes a record's headers into a JSON object.
--
-- Arguments: _block  the result of header_block().
-- Returns:   each value as a string if it is UTF-8 without NUL, else as {"base64": "..."} or null. For a repeated key
--            the last value wins. A key that is not valid text is shown in base64.
--            Too many headers give {"pgcursus-undecoded-headers": null}; see decodable_headers().
-- Errors:    none: a truncated block is decoded as far as it goes.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.headers_of(_block bytea)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _at     int := 5;
  _length int;
  _count  int := 0;
  _keys   bytea[];
  _values bytea[];
BEGIN
  IF decodable_headers(substr(_block, 1, 4)) <> substr(_block, 1, 4) THEN  -- tests the count, without copying the block
    RETURN jsonb_build_object('pgcursus-undecoded-headers', NULL::text);
  END IF;
  _block := _block || bytea '';  -- decompresses a stored value once
  WHILE _at + 3 <= octet_length(_block) LOOP
    _count := _count + 1;
    _length := greatest(int_at(_block, _at), 0);
    _keys[_count] := substr(_block, _at + 4, _length);
    _at := _at + 4 + _length;
    EXIT WHEN _at + 3 > octet_length(_block);
    _length := int_at(_block, _at);
    _values[_count] := CASE WHEN _length >= 0 AND _keys[_count] <> 'pgcursus-undecoded-headers'
                            THEN substr(_block, _at + 4, _length) END;
    _at := _at + 4 + greatest(_length, 0);
  END LOOP;
  RETURN (
    SELECT jsonb_object_agg(coalesce(text_of(p.key), replace(encode(p.key, 'base64'), E'\n', '')),
                            coalesce(to_jsonb(text_of(p.value)),
                                     CASE WHEN p.value IS NOT NULL
                                          THEN jsonb_build_object('base64', replace(encode(p.value, 'base64'), E'\n', '')) END))
      FROM (SELECT unnest(_keys), unnest(_values)) AS p (key, value));
END
$$;

-- other_headers: the headers of a record as an object, without those that only repeat one of its columns.
--
-- Arguments: _block  the result of header_block(); the other arguments are the record's columns with the same names.
-- Returns:   as headers_of(); NULL when no header remains. headers_to_json() in the broker does the same.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.other_headers(
  _block bytea, _event_type text, _schema_version bigint, _aggregate_version bigint, _metadata text)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
DECLARE
  _headers pg_catalog.jsonb := headers_of(_block);
BEGIN
  RETURN nullif(_headers - ARRAY[
    CASE WHEN _headers -> 'cursus-event-type' = to_jsonb(_event_type) THEN 'cursus-event-type' END,
    CASE WHEN _headers -> 'cursus-metadata' = to_jsonb(_metadata) THEN 'cursus-metadata' END,
    CASE WHEN ltrim(_headers ->> 'cursus-schema-version', '0') = _schema_version::text THEN 'cursus-schema-version' END,
    CASE WHEN ltrim(_headers ->> 'cursus-aggregate-version', '0') = _aggregate_version::text
         THEN 'cursus-aggregate-version' END], '{}');
END
$$;

-- decodable_headers: a header block that SQL can decode quickly, even after _added more headers.
--
-- Returns:   the block; or, if it has too many headers, one header pgcursus-undecoded-headers whose value is the block.
--
-- admit_record() and the brokers accept far fewer. Such a record has been imported.
CREATE OR REPLACE FUNCTION pgcursus_internal.decodable_headers(_block bytea, _added int DEFAULT 0)
RETURNS bytea
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN int_at(substr(_block, 1, 4), 1) + _added > 16384
              THEN bytea E'\\x000000010000001a' || bytea 'pgcursus-undecoded-headers' || int4send(octet_length(_block)) || _block
              ELSE _block END
$$;

-- record_size: the size of a record in bytes, for every limit and metric. log_record_bytes() in the broker is the same.
--
-- A producer ID of ordinary length is omitted, because the client may not have chosen it, and a row usually stores it once.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_size(
  _key bytea, _payload bytea, _headers bytea DEFAULT NULL, _event_type text DEFAULT NULL, _metadata text DEFAULT NULL,
  _event_id text DEFAULT NULL, _payload_digest text DEFAULT NULL, _producer_id text DEFAULT NULL)
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT coalesce(octet_length(_key), 0) + coalesce(octet_length(_payload), 0) + coalesce(octet_length(_headers), 0)
         + coalesce(octet_length(_event_type), 0) + coalesce(octet_length(_metadata), 0) + coalesce(octet_length(_event_id), 0)
         + coalesce(octet_length(_payload_digest), 0)
         + CASE WHEN octet_length(_producer_id) > 64 THEN octet_length(_producer_id) ELSE 0 END
$$;

-- record_index: returns the position of a record in the arrays of its row, given its offset minus the base offset.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_index(_offset_deltas int[], _delta bigint)
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _offset_deltas IS NULL THEN _delta::int + 1 ELSE array_position(_offset_deltas, _delta::int) END
$$;

-- record_sizes: what each record of a row of arrays contributes to its byte_count, in order.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_sizes(_b pgcursus_internal.record_batches)
RETURNS int[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
BEGIN
  RETURN ARRAY(
    SELECT record_size(r.key, r.payload, r.headers, r.event_type, r.metadata, r.event_id, r.digest,
                       coalesce(r.producer_id, _b.producer_id))
      FROM (SELECT unnest(_b.keys), unnest(_b.payloads), unnest(_b.headers), unnest(_b.event_types), unnest(_b.metadata),
                   unnest(_b.event_ids), unnest(_b.payload_digests), unnest(_b.producer_ids))
           AS r (key, payload, headers, event_type, metadata, event_id, digest, producer_id));
END
$$;

-- batch_kind: returns the value of record_batches.kind that has a name. The planner evaluates a call with a constant once.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_kind(_name text)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN CASE _name WHEN 'data' THEN 0 WHEN 'commit_marker' THEN 1 WHEN 'abort_marker' THEN 2 END;

-- job_id_at: returns the ID of the record at an offset: the result of publish(), or else offset_job_id().
--
-- Returns:   one row.
-- Tables:    record_ids (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_id_at(_log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (id bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT coalesce((SELECT i.ids[_offset - i.base_offset + 1]
                     FROM pgcursus_internal.record_ids i
                    WHERE i.log_id = _log_id AND i.partition = _partition AND i.base_offset BETWEEN _offset - 255 AND _offset
                    ORDER BY i.base_offset DESC
                    LIMIT 1),
                  pgcursus_internal.offset_job_id(_partition, _offset))
$$;

-- offset_job_id (private): returns the ID of a record that publish() did not write. locate_record() inverts it.
--
-- Returns:   a negative number; NULL for an offset that is too large to fit.
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_job_id(_partition int, _offset bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _offset < 90000000000000 THEN -(_offset * 100000 + _partition) - 1 END
$$;
