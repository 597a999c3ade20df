-- Reading records from SQL without a consumer group, and converting their payloads.
--
-- Problem
--   Records are stored in batches, and their keys and payloads are bytes. A query needs one row per record, has to
--   start at an offset or a time without scanning the partition, and must not fail because one payload is malformed.
--
-- Design
--   read() returns the records of one partition from an offset, and read_text() and read_json() convert its result.
--   offset_at() finds the offset for an append time. records() also selects by time, key and content, and from the end.
--   It is a recursive query that reads a few batches in each step, so a LIMIT in the calling query ends the reading. The
--   implementations are in log/read_records.sql and log/offset_lookup.sql.
--
--   partition_for_key() lets a caller limit a search by key to one partition.
--
--   text_of(), json_of() and decode_payload() convert a key or a payload, and schema_id_of() extracts its schema ID.
--   See docs/guides/sql.md.
--
-- Invariants
--   * records() is a single SQL statement without a SET clause, and is neither STRICT nor SECURITY DEFINER. Otherwise
--     PostgreSQL would not inline it, and would compute all rows before applying a LIMIT.
--   * text_of() and json_of() return NULL for invalid input, and so does decode_payload() unless raise_errors is set.
--   * They have exception blocks, so no function that calls them is PARALLEL SAFE.

-- read: reads the records of one partition, starting at an offset.
--
-- Arguments: topic, partition;
--            from_offset  the first offset; 0: the log start offset;
--            max_records  the maximum number of records;
--            isolation    'read_committed' stops at the last stable offset and omits aborted and control records;
--              'read_uncommitted' returns all records.
-- Returns:   log_record rows (see the view raw_records) in offset order, up to the high watermark.
-- Example:   SELECT * FROM pgcursus.read('orders', 0, from_offset => 1200, max_records => 50);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an unknown partition, an offset that was removed or is beyond the log
--            end, or another invalid argument; feature_not_supported on reaching a packed batch that is compressed
--            with gzip, snappy or zstd, and for an offset that is only in remote storage.
-- Tables:    topic_definitions, partition_states, record_batches, transaction_states,
--            transaction_partitions (read).
--
-- The first record is found by index, so the cost depends on the size of the result, not on the offset.
CREATE OR REPLACE FUNCTION pgcursus.read(
  topic text, partition int, from_offset bigint DEFAULT 0, max_records int DEFAULT 1000,
  isolation text DEFAULT 'read_committed')
RETURNS SETOF pgcursus.log_record
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.read_as(
    pgcursus_internal.caller_ticket(), topic, partition, from_offset, max_records, isolation)
$$;

-- read_text: reads the records of one partition, with keys and payloads as text.
--
-- Arguments: topic, partition, from_offset, max_records  as in read();
--            since  start at the first record appended at or after this time, instead of from_offset.
-- Returns:   committed records in offset order. If a payload is not text (UTF-8 without NUL), payload is NULL and raw
--            has its bytes. Such a key is shown in hexadecimal after \x.
-- Example:   SELECT * FROM pgcursus.read_text('orders', 0, since => now() - interval '1 hour');
-- Errors:    as read() and offset_at().
-- Tables:    as read().
CREATE OR REPLACE FUNCTION pgcursus.read_text(
  topic text, partition int, from_offset bigint DEFAULT 0, max_records int DEFAULT 1000,
  since timestamptz DEFAULT NULL)
RETURNS TABLE ("offset" bigint, "timestamp" timestamptz, key text, payload text, event_type text, headers jsonb, raw bytea)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT r."offset", r."timestamp", coalesce(text_of(r.key), E'\\x' || encode(r.key, 'hex')), t.payload,
         r.event_type, r.headers, CASE WHEN t.payload IS NULL THEN r.payload END
    FROM read(read_text.topic, read_text.partition,
              CASE WHEN read_text.since IS NULL THEN read_text.from_offset
                   ELSE offset_at(read_text.topic, read_text.partition, read_text.since) END,
              read_text.max_records) r
   CROSS JOIN LATERAL (SELECT text_of(r.payload) AS payload) t;
END
$$;

-- read_json: reads the records of one partition, with payloads as jsonb.
--
-- Arguments: as read_text().
-- Returns:   as read_text(). If a payload is not valid JSON, payload is NULL and raw has its bytes. JSON null is valid.
-- Example:   SELECT payload ->> 'id' FROM pgcursus.read_json('orders', 0, max_records => 10);
-- Errors:    as read_text(). The content of a record never causes an error.
-- Tables:    as read().
CREATE OR REPLACE FUNCTION pgcursus.read_json(
  topic text, partition int, from_offset bigint DEFAULT 0, max_records int DEFAULT 1000,
  since timestamptz DEFAULT NULL)
RETURNS TABLE ("offset" bigint, "timestamp" timestamptz, key text, payload jsonb, event_type text, headers jsonb, raw bytea)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT r."offset", r."timestamp", coalesce(text_of(r.key), E'\\x' || encode(r.key, 'hex')), j.payload, r.event_type, r.headers,
         CASE WHEN j.payload IS NULL THEN r.payload END
    FROM read(read_json.topic, read_json.partition,
              CASE WHEN read_json.since IS NULL THEN read_json.from_offset
                   ELSE offset_at(read_json.topic, read_json.partition, read_json.since) END,
              read_json.max_records) r
   CROSS JOIN LATERAL (SELECT json_of(r.payload) AS payload) j;
END
$$;

-- records: reads a topic like the view records, but seeks to an offset, a time, a key, a content or the last records.
--
-- Arguments: topic;
--            partition     NULL: all partitions;
--            from_offset   the first offset;
--            since, until  the range of append times, excluding until;
--            timestamp_since, timestamp_until  the same for the column timestamp;
--            key           only the records with this key, of any type as in publish();
--            contains      only the records for which payload_json @> contains. It parses only those that may match;
--            last          only the last so many rows of each partition, among those that the arguments above select.
--              It counts rows, not offsets;
--            max_records   only the first so many rows of each partition, among those that all other arguments select;
--            raw           true: also transaction markers and the records of aborted and open transactions.
--            NULL as key or contains selects no record. For the other arguments, it means no restriction.
-- Returns:   the columns of the view except batch_offset, ordered by partition and offset, up to the high watermark.
-- Example:   SELECT * FROM pgcursus.records('orders', since => now() - interval '10 minutes');
--            SELECT * FROM pgcursus.records('orders', key => 'ann', last => 1);
--            SELECT * FROM pgcursus.records('orders', contains => '{"customer": "c77"}');
-- Errors:    as read(), except that a partition that ends before from_offset returns no rows.
-- Tables:    as read().
--
-- PostgreSQL inlines the function, so a LIMIT ends the reading, and headers and the text and JSON columns are computed
-- only if the query uses them. It cannot do that if an argument contains a subquery or a volatile function.
CREATE OR REPLACE FUNCTION pgcursus.records(
  topic text, partition int DEFAULT NULL, from_offset bigint DEFAULT 0, since timestamptz DEFAULT NULL,
  max_records int DEFAULT NULL, until timestamptz DEFAULT NULL, key anycompatible DEFAULT pgcursus_internal.omitted(),
  last int DEFAULT NULL, timestamp_since timestamptz DEFAULT NULL, timestamp_until timestamptz DEFAULT NULL,
  raw boolean DEFAULT false, contains jsonb DEFAULT to_jsonb(pgcursus_internal.omitted()))
RETURNS TABLE (
  topic text, partition int, "offset" bigint, key bytea, payload bytea, "timestamp" timestamptz,
  appended_at timestamptz, producer_id text, producer_epoch bigint, sequence bigint, transaction_state text,
  is_control boolean, event_type text, schema_version int, aggregate_version bigint, metadata text, headers jsonb,
  payload_text text, payload_json jsonb, key_text text)
LANGUAGE sql STABLE
AS $$
  SELECT records.topic, p.partition, r."offset", r.key, r.payload, r."timestamp", r.appended_at, r.producer_id,
         r.producer_epoch, r.sequence, r.transaction_state, r.is_control, r.event_type, r.schema_version,
         r.aggregate_version, r.metadata,
         CASE WHEN r.header_block IS NOT NULL THEN pgcursus_internal.other_headers(
           r.header_block, r.event_type, r.stored_schema_version, r.aggregate_version, r.metadata) END,
         pgcursus.text_of(r.payload), j.payload_json,
         -- A short ASCII key equals its escape format, which is much cheaper than text_of().
         CASE WHEN pg_catalog.octet_length(r.key) OPERATOR(pg_catalog.<) 100
               AND pg_catalog.octet_length(pg_catalog.encode(r.key, 'escape')) OPERATOR(pg_catalog.=) pg_catalog.octet_length(r.key)
              THEN pg_catalog.encode(r.key, 'escape')
              ELSE pgcursus.text_of(r.key) END
    FROM (SELECT CASE WHEN g.key OPERATOR(pg_catalog.<>) pg_catalog.convert_to(g.omitted, 'UTF8') THEN g.key END AS key,
                 CASE WHEN g.contains OPERATOR(pg_catalog.<>) pg_catalog.to_jsonb(g.omitted) THEN g.contains END AS contains
            FROM (SELECT pgcursus_internal.key_of(records.key) AS key, records.contains, pgcursus_internal.omitted() OFFSET 0) g
           WHERE g.key IS NOT NULL AND g.contains IS NOT NULL
          OFFSET 0) a
   CROSS JOIN LATERAL pgcursus_internal.record_ranges_as(
           pgcursus_internal.caller_ticket(), records.topic, records.partition, from_offset, since, until,
           a.key, timestamp_since, timestamp_until, last, max_records, raw,
           a.contains) p
   CROSS JOIN LATERAL (
      -- A PL/pgSQL function computes all its rows at once, but a recursive query only those that are fetched. So each
      -- step reads a few batches, and more than the step before.
      WITH RECURSIVE steps (base_offsets, next_offset, record_count) AS (
        SELECT NULL::bigint[], p.start_offset, 50
         UNION ALL
        SELECT n.base_offsets, n.next_offset, least(s.record_count OPERATOR(pg_catalog.*) 40, 10000)
          FROM steps s
         CROSS JOIN LATERAL pgcursus_internal.next_batches_as(
                 pgcursus_internal.caller_ticket(), records.topic, p.partition, s.next_offset, p.end_offset,
                 a.key, timestamp_since, timestamp_until, s.record_count,
                 _is_backward => false) n
         WHERE s.next_offset OPERATOR(pg_catalog.<) p.end_offset)
      SELECT b.*
        FROM steps s
       CROSS JOIN LATERAL pgcursus_internal.batch_records_as(
               pgcursus_internal.caller_ticket(), records.topic, p.partition, p.start_offset, p.end_offset,
               a.key, timestamp_since, timestamp_until, s.base_offsets, raw,
               a.contains, p.patterns) b
       WHERE s.base_offsets IS NOT NULL
         AND CASE WHEN b.unsupported_codec IS NULL THEN true
                  ELSE pgcursus_internal.fail_unsupported_codec(records.topic, p.partition, b."offset", b.unsupported_codec) END
       LIMIT max_records) r
    LEFT JOIN LATERAL (SELECT pgcursus.json_of(r.payload) AS payload_json GROUP BY () OFFSET 0) j ON true  -- as in raw_records
$$;

-- offset_at: finds the first offset of a partition that was appended at or after a given time.
--
-- Arguments: topic, partition; since  the time.
-- Returns:   the offset; the log end offset if nothing has been appended since.
-- Example:   SELECT * FROM pgcursus.read('orders', 0, pgcursus.offset_at('orders', 0, 'yesterday'));
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an unknown partition or a NULL time.
-- Tables:    topic_definitions, partition_states, record_batches (read).
--
-- It uses the append time, not the record timestamp, so a producer with a wrong clock cannot affect the result.
-- For a record that is only in remote storage, the result may be earlier, by up to 2 MiB of records.
CREATE OR REPLACE FUNCTION pgcursus.offset_at(topic text, partition int, since timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.offset_at_as(pgcursus_internal.caller_ticket(), topic, partition, since);
END
$$;

-- partition_for_key: returns the partition that publish() would now choose for a key.
--
-- Arguments: topic; key  as in publish().
-- Returns:   NULL if the choice is random: for a NULL key, an empty one with hash_key, or round_robin.
-- Example:   SELECT pgcursus.partition_for_key('orders', 'ann');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read it.
-- Tables:    topic_definitions (read).
--
-- Older records and event streams stay where they are when partitions are added.
CREATE OR REPLACE FUNCTION pgcursus.partition_for_key(topic text, key anycompatible)
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.partition_for_key_as(pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key));
END
$$;

-- text_of: converts bytes to text if they are valid UTF-8.
--
-- Arguments: _bytes.
-- Returns:   the text; NULL if it is not UTF-8 or contains NUL, which PostgreSQL cannot store.
-- Example:   SELECT pgcursus.text_of(payload) FROM pgcursus.consume('billing', 'orders');
-- Errors:    none, unlike convert_from(), which fails the query on invalid input.
-- Tables:    none.
--
-- Each call uses a subtransaction, which disables parallel plans for queries that use it.
CREATE OR REPLACE FUNCTION pgcursus.text_of(_bytes bytea)
RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
BEGIN
  -- Most binary values have a NUL, and finding it is much cheaper than an error.
  RETURN CASE WHEN pg_catalog.position(_bytes, E'\\000'::pg_catalog.bytea) OPERATOR(pg_catalog.=) 0
              THEN pg_catalog.convert_from(_bytes, 'UTF8') END;
EXCEPTION WHEN data_exception THEN
  RETURN NULL;
END
$$;

-- json_of: converts bytes to jsonb if they are valid JSON.
--
-- Arguments: _bytes.
-- Returns:   the value; NULL if it is not JSON or jsonb cannot represent it, or if it has more than two million
--            commas, brackets and braces.
-- Example:   SELECT pgcursus.json_of(payload) ->> 'id' FROM pgcursus.consume('billing', 'orders');
-- Errors:    none, so that one malformed record does not fail the query.
-- Tables:    none.
--
-- Each call uses a subtransaction, which disables parallel plans for queries that use it, including the view records.
-- It qualifies all names, because a SET clause would cost time for every record.
CREATE OR REPLACE FUNCTION pgcursus.json_of(_bytes bytea)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
BEGIN
  -- PostgreSQL needs about 100 bytes for each element, and reports a lack of memory as an internal error.
  IF pg_catalog.length(_bytes) OPERATOR(pg_catalog.>) 2000000 THEN
    IF (pg_catalog.length(_bytes) OPERATOR(pg_catalog.-)
        pg_catalog.octet_length(pg_catalog.translate(pg_catalog.convert_from(_bytes, 'UTF8'), ',[{', ''))) OPERATOR(pg_catalog.>) 2000000 THEN
      RETURN NULL;
    END IF;
  END IF;
  RETURN pg_catalog.convert_from(_bytes, 'UTF8')::pg_catalog.jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
  RETURN NULL;
END
$$;

-- decode_payload: converts an Avro, Protobuf or JSON Schema value in the schema registry's wire format to jsonb.
--
-- Arguments: payload       a record's payload or key: a zero byte, the schema ID in four bytes, and the data;
--            raise_errors  whether a value that cannot be decoded is an error.
-- Returns:   the value, mapped as the schema registry guide describes; NULL if it is NULL or cannot be decoded.
-- Example:   SELECT pgcursus.decode_payload(payload) ->> 'name' FROM pgcursus.read('ferries', 0);
-- Errors:    only with raise_errors: 22P03 if the value is malformed; 42704 if the schema does not exist or the role
--            may not read it; 54000 if the value exceeds a limit.
-- Tables:    schema_texts, schema_references, subject_versions (read).
--
-- A payload may be nested 1,000 levels deep in Avro, and 100 in Protobuf. It may have 200,000 values in Avro or 1,000,000
-- in Protobuf, plus 32 per byte, and at most 2,000,000. Its JSON may have 16 MiB plus 64 times its size, and at most 128 MiB.
-- A JSON Schema payload may have 16 MiB.
--
-- Each call uses a subtransaction, which disables parallel plans for queries that use it.
CREATE OR REPLACE FUNCTION pgcursus.decode_payload(payload bytea, raise_errors boolean DEFAULT false)
RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT COST 10000
AS $$
BEGIN
  RETURN pgcursus_internal.decode_payload_as(pgcursus_internal.caller_ticket(), payload, raise_errors);
END
$$;

-- schema_id_of: extracts the schema ID from a value in the schema registry's wire format.
--
-- Arguments: _payload  a record's payload or key.
-- Returns:   the ID; NULL if the value has no wire-format prefix.
-- Example:   SELECT r."offset", s.subject, s.version FROM pgcursus.read('orders', 0) r
--              JOIN pgcursus.schemas s ON s.schema_id = pgcursus.schema_id_of(r.payload);
CREATE OR REPLACE FUNCTION pgcursus.schema_id_of(_payload bytea)
RETURNS int
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT ('x' || encode(substr(_payload, 2, 4), 'hex'))::bit(32)::int
   WHERE length(_payload) >= 5 AND substr(_payload, 1, 1) = E'\\x00'
$$;
