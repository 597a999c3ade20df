-- Preparing a record from SQL: its bytes, its limits and its partition.
--
-- Problem
--   A record from SQL does not pass through a broker, but has to obey the same limits, and its key has to select the
--   same partition as for any other producer. SQL keys have arbitrary types, whose text can depend on the settings of
--   the session.
--
-- Design
--   key_of() and bytes_of() convert a key and a payload in the public function, with the caller's privileges. publishable_topic()
--   authorizes the caller, and admit_record() applies the limits of docs/operations/sizing.md#rules-for-records.
--   choose_partition() and partition_for_key() share apply_partitioner(), which calls murmur2() for Kafka's default and
--   partition_of_key() for hash_key.
--
-- Invariants
--   * The bytes of a value do not depend on the session, because bytes_of() pins the output formats.
--   * bytes_of() and bytes_of_each() are never SECURITY DEFINER, because they can run a cast that the caller owns.
--   * murmur2() agrees with Kafka's Java producer, partition_of_key() with the broker, and admit_record() with
--     record_rules_check().

-- bytes_of: converts a value to the bytes of a record key or payload.
--
-- Returns:   the value's JSON representation in UTF-8, without quotes around a string: 42, true, 2026-01-31, an object
--            for a row, an array for an array. The overloads for bytea, text and json preserve every byte.
--            A row or array with a json value that jsonb rejects, such as \u0000, is not normalized.
--
-- It may call user-defined casts, so it must run with the caller's privileges. The output formats are pinned because a
-- key's bytes select its partition and must not depend on session settings.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value anyelement)
RETURNS bytea
LANGUAGE plpgsql STABLE
SET TimeZone = 'UTC'
SET DateStyle = 'ISO, MDY'
SET IntervalStyle = postgres
SET extra_float_digits = 1
SET bytea_output = hex
SET lc_monetary = 'C'
AS $$
BEGIN
  RETURN pg_catalog.convert_to(pg_catalog.to_jsonb(_value) OPERATOR(pg_catalog.#>>) '{}', 'UTF8');
EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
  RETURN pg_catalog.convert_to(pg_catalog.to_json(_value)::pg_catalog.text, 'UTF8');
END
$$;

-- bytes_of (overload): returns bytea unchanged.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _value
$$;

-- bytes_of (overload): encodes text as UTF-8.
--
-- Errors:    invalid_parameter_value for the text of a bytea, which some drivers send for a parameter without a cast.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value text)
RETURNS bytea
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _bytes CONSTANT pg_catalog.bytea := pg_catalog.convert_to(_value, 'UTF8');
BEGIN
  IF pg_catalog.substr(_bytes, 1, 2) OPERATOR(pg_catalog.=) pg_catalog.decode('5c78', 'hex') THEN  -- a backslash and an x
    IF pg_catalog.btrim(pg_catalog.substr(_bytes, 3), '0123456789abcdefABCDEF') OPERATOR(pg_catalog.=) ''
       AND pg_catalog.mod(pg_catalog.length(_bytes), 2) OPERATOR(pg_catalog.=) 0 THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = 'a key or payload of type text has the form of escaped bytes: write $1::bytea for bytes, or convert_to($1::text, ''UTF8'') for this text';
    END IF;
  END IF;
  RETURN _bytes;
END
$$;

-- bytes_of (overload): for "char", for which the first form and that for text would be ambiguous.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value "char")
RETURNS bytea
LANGUAGE sql STABLE
RETURN convert_to(_value, 'UTF8');

-- bytes_of (overload): for json, which preserves whitespace.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value json)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value::pg_catalog.text, 'UTF8')
$$;

-- bytes_of (overload): for jsonb, whose text depends on no setting and needs no conversion.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value jsonb)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value OPERATOR(pg_catalog.#>>) '{}', 'UTF8')
$$;

-- key_of: converts a value to the bytes of a record key, as bytes_of() does.
--
-- The exception is ROW(a, b), which gives the JSON array that outbox() publishes for a composite key. The row of a subquery has
-- the same type, but named fields, and stays an object. jsonb sorts members by their length first, so f10 follows f9.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_of(_value anyelement)
RETURNS bytea
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _type CONSTANT pg_catalog.oid := pg_catalog.pg_typeof(_value)::pg_catalog.oid;  -- built-in types have fixed OIDs
  _row  pg_catalog.jsonb;
BEGIN
  IF _type OPERATOR(pg_catalog.=) ANY ('{20, 23, 2950}'::pg_catalog.oid[]) THEN  -- bigint, int and uuid, as in bytes_of_each()
    RETURN pg_catalog.convert_to(_value::pg_catalog.text, 'UTF8');
  ELSIF _type OPERATOR(pg_catalog.=) 2249::pg_catalog.oid THEN  -- record
    _row := pg_catalog.convert_from(pgcursus_internal.bytes_of(_value), 'UTF8')::pg_catalog.jsonb;
    IF _row OPERATOR(pg_catalog.?) 'f1' THEN
      RETURN pgcursus_internal.bytes_of(pg_catalog.jsonb_path_query_array(_row, 'strict $.*'));
    END IF;
  END IF;
  RETURN pgcursus_internal.bytes_of(_value);
END
$$;

-- bytes_of_each: applies bytes_of() to each element of an array, in order.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of_each(_values anyarray)
RETURNS bytea[]
LANGUAGE plpgsql STABLE STRICT
SET debug_print_plan = off
AS $$
BEGIN
  -- The text of these common keys is their JSON, under any settings, and much cheaper than a call of bytes_of(anyelement).
  IF pg_catalog.pg_typeof(_values) OPERATOR(pg_catalog.=) ANY (ARRAY[
       pg_catalog.pg_typeof(NULL::int[]), pg_catalog.pg_typeof(NULL::bigint[]), pg_catalog.pg_typeof(NULL::pg_catalog.uuid[])]) THEN
    RETURN pgcursus_internal.bytes_of_each(_values::pg_catalog.text[]);
  END IF;
  -- In FROM, unnest() would expand composite values into columns.
  RETURN ARRAY(SELECT pgcursus_internal.bytes_of(v.value) FROM (SELECT pg_catalog.unnest(_values) AS value) v);
END
$$;

-- publishable_topic: returns the definition of a topic to which a caller may publish.
--
-- Errors:    as writable_topic(); feature_not_supported for an aggregate_replay topic.
-- Tables:    as writable_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.publishable_topic(_caller pgcursus_internal.sql_caller, _topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found CONSTANT topic_definitions := writable_topic(_caller, _topic, _partition);
BEGIN
  IF NOT is_publishable(_found) THEN
    RAISE EXCEPTION USING ERRCODE = 'feature_not_supported',
      MESSAGE = format('cannot publish to aggregate_replay topic "%s"', _found.name),
      HINT = 'Use append_stream().';
  END IF;
  RETURN _found;
END
$$;

-- admit_record: applies the rules for records to one from SQL (docs/operations/sizing.md#rules-for-records).
--
-- Arguments: _topic; _max_batch_bytes, _min_in_sync  from writable_topic() or open_topic();
--            _bytes  the record_size(); _header_count, _idempotency_key_bytes  NULL if there are none;
--            _is_keyless_tombstone  the key and the payload are NULL. For several records, pass the maximum of each.
-- Returns:   _bytes.
-- Errors:    invalid_parameter_value; insufficient_resources if the commit waits for standbys, like acks=all, and would have
--            fewer copies than min.insync.replicas.
-- Tables:    topic_definitions (read), and as describe_missing_copies().
--
-- record_rules_check() in the broker is the counterpart. A record must fit in one 64 MiB frame with its other fields.
CREATE OR REPLACE FUNCTION pgcursus_internal.admit_record(
  _topic text, _max_batch_bytes int, _bytes int, _header_count int, _idempotency_key_bytes int DEFAULT NULL,
  _is_keyless_tombstone boolean DEFAULT false, _min_in_sync int DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _shortage text;
BEGIN
  IF _bytes > 66060288 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds the maximum of 66060288 bytes', _bytes);
  ELSIF _bytes > _max_batch_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s exceeds max.message.bytes (%s) of topic "%s"', _bytes, _max_batch_bytes, _topic),
      HINT = 'Raise the topic config, or the broker setting message_max_bytes if the topic has none.';
  ELSIF _header_count > 1024 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('the record has too many headers (headers %s, limit 1024)', _header_count);
  ELSIF _idempotency_key_bytes > 255 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'idempotency_key must not be longer than 255 bytes';
  ELSIF _is_keyless_tombstone THEN
    IF EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic AND t.cleanup_policy LIKE '%compact') THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('compacted topic "%s" cannot accept a tombstone without a key', _topic);
    END IF;
  END IF;
  IF _min_in_sync > 1 THEN
    _shortage := describe_missing_copies(_topic, _min_in_sync);
    IF _shortage IS NOT NULL AND current_setting('synchronous_commit') NOT IN ('off', 'local') THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_resources', MESSAGE = _shortage, HINT = missing_copies_hint();
    END IF;
  END IF;
  RETURN _bytes;
END
$$;

-- choose_partition: returns _partition if it is given, otherwise the partition that the topic's partitioner selects.
--
-- If the partitioner selects none, the choice is random. random() would change the numbers that the session gets after setseed().
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_partition(
  _partitioner text, _partition_count int, _partition int, _key bytea)
RETURNS int
LANGUAGE sql VOLATILE
AS $$
  SELECT coalesce(_partition, pgcursus_internal.apply_partitioner(_partitioner, _partition_count, _key),
                  (uuid_hash(gen_random_uuid()) & 2147483647) % _partition_count)
$$;

-- partition_for_key_as: implements partition_for_key() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_for_key_as(_ticket text, _topic text, _key bytea)
RETURNS int
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found CONSTANT pgcursus_internal.topic_definitions := readable_topic(verified_caller(_ticket), 'fetch', _topic, NULL);
BEGIN
  RETURN apply_partitioner(_found.partitioner, _found.partition_count, _key);
END
$$;

-- murmur2: computes the 32-bit MurmurHash2 of a key without its sign bit, as Kafka's default partitioner does.
--
-- The products have at most 63 bits and fit in a bigint. A batch calls it for each record, so it has no SET clause, and few
-- statements. 1540483477 is the algorithm's multiplier 0x5bd1e995, and 4294967295 keeps 32 bits.
CREATE OR REPLACE FUNCTION pgcursus_internal.murmur2(_key bytea)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _length CONSTANT int := octet_length(_key);
  _hash   bigint := x'9747b28c'::bigint # _length;
  _word   bigint;
BEGIN
  FOR _i IN 0 .. _length - 4 BY 4 LOOP
    _word := ((get_byte(_key, _i) + get_byte(_key, _i + 1) * 256 + get_byte(_key, _i + 2) * 65536
               + get_byte(_key, _i + 3) * 16777216::bigint) * 1540483477) & 4294967295;
    _hash := ((_hash * 1540483477) # ((_word # (_word >> 24)) * 1540483477)) & 4294967295;
  END LOOP;
  IF _length % 4 > 0 THEN
    _key := substr(_key, (_length & -4) + 1) || decode('0000', 'hex');  -- the rest, padded to three bytes
    _hash := ((_hash # (get_byte(_key, 0) + get_byte(_key, 1) * 256 + get_byte(_key, 2) * 65536)) * 1540483477) & 4294967295;
  END IF;
  _hash := ((_hash # (_hash >> 13)) * 1540483477) & 4294967295;
  RETURN (_hash # (_hash >> 15)) & 2147483647;
END
$$;

-- partition_of_key: implements the hash_key partitioner: 64-bit FNV-1a modulo the partition count, as in the broker.
--
-- The hash is kept as two unsigned 32-bit halves, because bigint arithmetic raises an error on overflow. To multiply by
-- the prime 2^40 + 435 modulo 2^64, the low half times 435 carries into the high half, to which the low half shifted
-- left by 8 (40 - 32) is added.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_of_key(_key bytea, _partition_count int)
RETURNS int
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _low  bigint := x'84222325'::bigint;  -- low half of the offset basis 14695981039346656037
  _high bigint;
BEGIN
  -- Modulo a power of two, only the low half matters.
  IF _partition_count & (_partition_count - 1) = 0 THEN
    FOR _i IN 0 .. octet_length(_key) - 1 LOOP
      _low := ((_low # get_byte(_key, _i)) * 435) & x'ffffffff'::bigint;
    END LOOP;
    RETURN (_low % _partition_count)::int;
  END IF;
  _high := x'cbf29ce4'::bigint;
  FOR _i IN 0 .. octet_length(_key) - 1 LOOP
    _low := _low # get_byte(_key, _i);
    _high := (_high * 435 + ((_low * 435) >> 32) + (_low << 8)) & x'ffffffff'::bigint;
    _low := (_low * 435) & x'ffffffff'::bigint;
  END LOOP;
  RETURN (((_high % _partition_count) * (4294967296 % _partition_count) + _low) % _partition_count)::int;
END
$$;

-- fail_unnamed_payload: rejects a call of publish() or publish_now() with a topic and one further positional argument.
--
-- Arguments: _function, _topic; _type  the type of that argument.
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_unnamed_payload(_function text, _topic text, _type regtype)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('%s() was called without a payload', _function),
    DETAIL = format('The second argument, of type %s, is the key.', _type),
    HINT = format('Write %1$s(%2$L, payload => ...), or %1$s(%2$L, key => ..., payload => ...).', _function, _topic);
END
$$;

-- apply_partitioner (private): returns the partition of a key, or NULL if the record may go to any of several.
--
-- That is the case without a key, and with round_robin. murmur2 hashes an empty key, as Kafka's Java producer does;
-- hash_key follows CRS2 and treats it as no key.
CREATE OR REPLACE FUNCTION pgcursus_internal.apply_partitioner(_partitioner text, _partition_count int, _key bytea)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _partition_count = 1 THEN 0
              WHEN _partitioner = 'hash_key' AND _key <> '' THEN pgcursus_internal.partition_of_key(_key, _partition_count)
              WHEN _partitioner = 'murmur2' THEN (pgcursus_internal.murmur2(_key) % _partition_count)::int END
$$;
