-- Shared test helpers: temporary wrappers around the internal functions.

SET search_path = pgcursus_internal, pgcursus, public;

-- Creates or changes a topic as CRS2's CREATE does, with every field absent unless it is named.
CREATE FUNCTION pg_temp.create_topic(
  _topic text, _partitions int DEFAULT NULL, _replication_factor int DEFAULT NULL,
  _idempotent boolean DEFAULT NULL, _event_sourcing boolean DEFAULT NULL,
  _aggregate_replay boolean DEFAULT NULL, _min_in_sync_replicas bigint DEFAULT NULL,
  _cleanup_policy text DEFAULT NULL, _retention_hours bigint DEFAULT NULL,
  _retention_bytes bigint DEFAULT NULL, _partitioner text DEFAULT NULL,
  _auth_policy text DEFAULT NULL, _read_acl text[] DEFAULT NULL, _write_acl text[] DEFAULT NULL,
  _max_topics bigint DEFAULT 10000, _max_partitions_per_topic bigint DEFAULT 1024,
  _max_partitions bigint DEFAULT 100000)
RETURNS SETOF pgcursus_internal.topic_description
LANGUAGE sql AS $$
  SELECT * FROM pgcursus_internal.save_topic(
    _topic, 'upsert',
    jsonb_strip_nulls(jsonb_build_object(
      'partitions', _partitions, 'replication_factor', _replication_factor, 'idempotent', _idempotent,
      'event_sourcing', _event_sourcing, 'aggregate_replay', _aggregate_replay, 'min_in_sync_replicas', _min_in_sync_replicas,
      'cleanup_policy', _cleanup_policy,
      'retention_hours', _retention_hours, 'retention_bytes', _retention_bytes, 'partitioner', _partitioner,
      'auth_policy', _auth_policy, 'read_acl', _read_acl, 'write_acl', _write_acl)),
    _defaults => jsonb_build_object(
      'partitions', 4, 'replication_factor', 3, 'cleanup_policy', 'delete', 'partitioner', 'hash_key',
      'max_topics', _max_topics, 'max_partitions_per_topic', _max_partitions_per_topic, 'max_partitions', _max_partitions))
$$;

-- append_in_transactions() of one Kafka batch. _fields has the other attributes of its append_request.
CREATE FUNCTION pg_temp.append_in_transaction(
  _id text, _producer bigint, _epoch bigint, _topic text, _first bigint, _payloads bytea[], _fields jsonb DEFAULT '{}')
RETURNS pgcursus_internal.append_result
LANGUAGE sql AS $$
  SELECT unnest(pgcursus_internal.append_in_transactions(ARRAY[jsonb_populate_record(
           NULL::pgcursus_internal.append_request,
           jsonb_build_object('log_id', t.log_id, 'partition', 0, 'record_count', cardinality(_payloads), 'byte_count', 2,
                              'idempotent', true, 'producer_id', _producer::text, 'producer_epoch', _epoch,
                              'first_sequence', _first, 'last_sequence', _first + cardinality(_payloads) - 1,
                              'payloads', _payloads, 'is_kafka_batch', true, 'follows_failure', false,
                              'transactional_id', _id, 'may_begin', true) || _fields)]))
    FROM pgcursus_internal.topic_definition(_topic) t
$$;

-- append() of text payloads to a topic by name. A producer makes it idempotent; sequences may be given
-- as first and last or one by one.
CREATE FUNCTION pg_temp.append(
  _topic text, _payloads text[], _partition int DEFAULT 0, _producer text DEFAULT NULL,
  _epoch bigint DEFAULT NULL, _first bigint DEFAULT NULL, _last bigint DEFAULT NULL,
  _sequences bigint[] DEFAULT NULL, _keys text[] DEFAULT NULL, _timestamps bigint[] DEFAULT NULL,
  _metadata text[] DEFAULT NULL, _strict boolean DEFAULT false, _revision bigint DEFAULT NULL,
  _require_isr boolean DEFAULT false, _min_insync int DEFAULT 1, _idempotent boolean DEFAULT NULL,
  _schema_versions bigint[] DEFAULT NULL, _log_id bigint DEFAULT NULL,
  _producer_ids text[] DEFAULT NULL, _producer_epochs bigint[] DEFAULT NULL,
  _event_ids text[] DEFAULT NULL, _payload_digests text[] DEFAULT NULL, _headers jsonb[] DEFAULT NULL,
  _is_kafka_batch boolean DEFAULT false)
RETURNS pgcursus_internal.append_result
LANGUAGE sql AS $$
  SELECT a.*
    FROM pgcursus_internal.append(
           coalesce(_log_id, (SELECT t.log_id FROM pgcursus_internal.topic_definition(_topic) t)), _revision,
           _partition, cardinality(_payloads), NULL,
           coalesce(_idempotent, _producer IS NOT NULL), _require_isr, _min_insync, _strict,
           _producer, _epoch, coalesce(_first, _sequences[1]),
           coalesce(_last, _sequences[cardinality(_sequences)], _first + (cardinality(_payloads) - 1)),
           (SELECT array_agg(convert_to(p, 'UTF8') ORDER BY n)
              FROM unnest(_payloads) WITH ORDINALITY u(p, n)),
           (SELECT array_agg(convert_to(k, 'UTF8') ORDER BY n)
              FROM unnest(_keys) WITH ORDINALITY u(k, n)),
           _timestamps, _sequences, _producer_ids, _producer_epochs, NULL, _schema_versions, NULL,
           _metadata, _event_ids, _payload_digests, NULL,
           (SELECT array_agg(pgcursus_internal.header_block(h) ORDER BY n) FROM unnest(_headers) WITH ORDINALITY u(h, n)),
           _is_kafka_batch) a
$$;

-- Formats the result of append() as 'status base-last' or 'status current/expected'.
CREATE FUNCTION pg_temp.outcome(_result pgcursus_internal.append_result) RETURNS text
LANGUAGE sql AS $$
  SELECT CASE (_result).status
           WHEN 'appended' THEN format('appended %s-%s', (_result).base_offset, (_result).last_offset)
           WHEN 'duplicate' THEN format('duplicate of %s', (_result).last_offset)
           WHEN 'stale_topic' THEN 'stale'
           WHEN 'no_partition' THEN 'no partition'
           WHEN 'too_few_replicas' THEN format('%s of %s replicas', (_result).current_value, (_result).expected_value)
           WHEN 'stale_epoch' THEN format('stale epoch, current %s', (_result).current_value)
           WHEN 'sequence_gap' THEN format('gap, expected %s got %s', (_result).expected_value, (_result).current_value)
           WHEN 'wrong_first_sequence' THEN format('wrong first, expected %s got %s', (_result).expected_value,
                              (_result).current_value)
           WHEN 'original_unknown' THEN 'duplicate of an unknown offset'
         END
$$;

-- Runs a statement and returns its error as JSON, {"code": ..., fields}, or NULL if it succeeds.
CREATE FUNCTION pg_temp.error_of(_statement text) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
  _detail text;
BEGIN
  EXECUTE _statement;
  RETURN NULL;
EXCEPTION WHEN SQLSTATE 'PC001' OR SQLSTATE 'PC002' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RETURN jsonb_build_object('code', SQLERRM) || _detail::jsonb;
END
$$;

-- The payloads of a partition in order, as text, with their offsets: '0:a 1:b'.
CREATE FUNCTION pg_temp.contents(_topic text, _partition int DEFAULT 0) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(format('%s:%s', r."offset", convert_from(r.payload, 'UTF8')), ' '
                    ORDER BY r."offset")
    FROM pgcursus.raw_records r
   WHERE r.topic = _topic AND r.partition = _partition
$$;

-- How many buffers a query touches, without planning. This takes the best of several runs, because the first
-- runs also plan the statements of the functions that the query calls.
CREATE FUNCTION pg_temp.buffers(_query text) RETURNS int
LANGUAGE plpgsql AS $$
DECLARE
  _plan   json;
  _fewest int;
BEGIN
  FOR _ IN 1 .. 4 LOOP
    EXECUTE 'EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ' || _query INTO _plan;
    _fewest := least(_fewest, (_plan -> 0 -> 'Plan' ->> 'Shared Hit Blocks')::int
                            + (_plan -> 0 -> 'Plan' ->> 'Shared Read Blocks')::int);
  END LOOP;
  RETURN _fewest;
END
$$;

-- The number of times that a query calls a function.
CREATE FUNCTION pg_temp.calls(_function name, _query text) RETURNS bigint LANGUAGE plpgsql SET track_functions = 'all' AS $$
DECLARE
  _oid    CONSTANT oid := _function::regproc;
  _before CONSTANT bigint := coalesce(pg_stat_get_xact_function_calls(_oid), 0);
BEGIN
  EXECUTE _query;
  RETURN coalesce(pg_stat_get_xact_function_calls(_oid), 0) - _before;
END
$$;

-- Repeats a housekeeping step until it has no more to do. It begins a millisecond after the previous statement.
CREATE FUNCTION pg_temp.run_steps(_step text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
  _more boolean;
BEGIN
  PERFORM advance_clock('1 ms');
  FOR _ IN 1 .. 1000 LOOP
    EXECUTE 'SELECT more FROM pgcursus_internal.' || _step INTO _more;
    IF NOT _more THEN
      RETURN;
    END IF;
  END LOOP;
  RAISE EXCEPTION '% does not finish', _step;
END
$$;

-- From now on, each housekeeping step is past its deadline after the least work that it can do.
CREATE FUNCTION pg_temp.shorten_steps() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  CREATE OR REPLACE FUNCTION pgcursus_internal.step_duration() RETURNS interval IMMUTABLE RETURN interval '-1 ms';
END
$$;

-- A member's assignment as 'generation member: topic:Pn ...', the member without its digits.
CREATE FUNCTION pg_temp.assigned(_rows pgcursus_internal.member_assignment[]) RETURNS text
LANGUAGE sql AS $$
  SELECT format('%s %s:%s', min(r.generation), regexp_replace(min(r.member_id), '-[0-9]{4}$', ''),
                coalesce(' ' || string_agg(r.topic || ':P' || r.partition, ' ' ORDER BY n), ''))
    FROM unnest(_rows) WITH ORDINALITY AS r (group_id, generation, member_id, is_subscription, topic,
                                             partition, n)
$$;
CREATE FUNCTION pg_temp.join_group(_group text, _member text, _topic text DEFAULT NULL,
                                   _session_timeout_ms bigint DEFAULT 3600000) RETURNS text
LANGUAGE sql AS $$
  SELECT pg_temp.assigned(array_agg(j)) FROM pgcursus_internal.join_group(_group, _member, _topic, _session_timeout_ms) j
$$;

-- Returns the id of the only member whose id has this prefix.
CREATE FUNCTION pg_temp.member(_group text, _base text) RETURNS text
LANGUAGE sql AS $$
  SELECT m.member_id FROM pgcursus_internal.group_members m
    JOIN pgcursus_internal.group_definitions g USING (group_id)
   WHERE g.name = _group AND m.member_id LIKE _base || '-____'
$$;

-- The assignments of all members: 'a-: t:P0 t:P1; b-: t:P2'.
CREATE FUNCTION pg_temp.assignments(_group text) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(s.line, '; ' ORDER BY s.member_id COLLATE "C")
    FROM (SELECT s.member_id, regexp_replace(s.member_id, '-[0-9]{4}$', '') || ':' ||
                 coalesce(' ' || string_agg(s.topic || ':P' || s.partition, ' '
                                            ORDER BY s.topic COLLATE "C", s.partition), '') AS line
            FROM pgcursus_internal.describe_group(_group) s WHERE s.member_id IS NOT NULL GROUP BY s.member_id) s
$$;
CREATE FUNCTION pg_temp.generation(_group text) RETURNS bigint
LANGUAGE sql AS $$ SELECT g.generation FROM pgcursus_internal.group_definitions g WHERE g.name = _group $$;

-- commit_offsets(): 'committed', 'busy', or the error as JSON.
CREATE FUNCTION pg_temp.commit_offsets(_group text, _topic text, _member text, _generation bigint,
  _partitions int[], _offsets bigint[], _epoch bigint DEFAULT NULL) RETURNS text
LANGUAGE sql AS $$
  SELECT CASE c.status WHEN 'committed' THEN 'committed' WHEN 'busy' THEN 'busy'
                       ELSE (jsonb_build_object('code', c.code) || c.fields::jsonb)::text END
    FROM pgcursus_internal.commit_offsets(_group, _topic, _member, _generation, _epoch, _partitions, _offsets) c
$$;
CREATE FUNCTION pg_temp.committed(_group text, _topic text, _partition int DEFAULT 0) RETURNS bigint
LANGUAGE sql AS $$ SELECT f.next_offset FROM pgcursus_internal.fetch_offset(_group, _topic, _partition) f $$;

-- append_events() to a topic by name: texts, one event each; the partition of the first key unless it is
-- given. With event ids it is a topic with aggregate_replay, and digests are right unless given.
CREATE FUNCTION pg_temp.append_events(
  _topic text, _keys text[], _versions bigint[], _payloads text[] DEFAULT NULL,
  _partition int DEFAULT NULL, _event_id text DEFAULT NULL, _producer text DEFAULT NULL,
  _sequence bigint DEFAULT NULL, _epoch bigint DEFAULT 0, _revision bigint DEFAULT NULL,
  _require_isr boolean DEFAULT false, _min_insync int DEFAULT 1, _event_types text[] DEFAULT NULL,
  _metadata text[] DEFAULT NULL, _log_id bigint DEFAULT NULL)
RETURNS pgcursus_internal.append_events_result
LANGUAGE sql AS $$
  SELECT a.*
    FROM (SELECT t.log_id, t.partition_count FROM pgcursus_internal.topic_definition(_topic) t) t,
         LATERAL (SELECT array_agg(convert_to(k, 'UTF8') ORDER BY n) AS keys,
                         array_agg(convert_to(coalesce(_payloads[n], k || _versions[n]), 'UTF8')
                                   ORDER BY n) AS payloads
                    FROM unnest(_keys) WITH ORDINALITY u(k, n)) e,
         LATERAL pgcursus_internal.append_events(
           coalesce(_log_id, t.log_id), _revision,
           coalesce(_partition, pgcursus_internal.partition_of_key(e.keys[1], t.partition_count)),
           _require_isr, _min_insync, e.keys, _versions,
           e.payloads, _event_types, NULL, _metadata,
           CASE WHEN _event_id IS NOT NULL THEN ARRAY[_event_id] END,
           CASE WHEN _event_id IS NOT NULL THEN ARRAY[encode(sha256(e.payloads[1]), 'hex')] END,
           _producer, CASE WHEN _event_id IS NOT NULL THEN _epoch END, _sequence) a
$$;

-- Formats the result of append_events() as 'appended base-last', or as 'status value' per event or for the call.
CREATE FUNCTION pg_temp.events_outcome(_result pgcursus_internal.append_events_result) RETURNS text
LANGUAGE sql AS $$
  SELECT CASE WHEN (_result).status <> 'appended'
              THEN format('call %s %s/%s', (_result).status, (_result).current_value,
                          (_result).expected_value)
              WHEN (_result).event_statuses IS NULL
              THEN format('appended %s-%s', (_result).base_offset, (_result).last_offset)
              ELSE (SELECT string_agg(CASE s WHEN 'appended' THEN 'appended'
                                             WHEN 'duplicate' THEN 'repeat of ' || v
                                             WHEN 'version_conflict' THEN 'conflict at ' || v
                                             WHEN 'other_partition' THEN 'in partition ' || v
                                             WHEN 'version_taken' THEN 'version taken'
                                             WHEN 'event_id_taken' THEN 'event id taken'
                                             WHEN 'original_removed' THEN 'original gone' END, ', ' ORDER BY n)
                      FROM unnest((_result).event_statuses, (_result).event_values)
                           WITH ORDINALITY e(s, v, n))
         END
$$;

-- A stream's events as version:payload@offset, for example '1:a1@0 2:a2@3'.
CREATE FUNCTION pg_temp.stream(_topic text, _key text) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(format('%s:%s@%s', e.version, convert_from(e.payload, 'UTF8'), e."offset"), ' '
                    ORDER BY e.version)
    FROM pgcursus.read_stream(_topic, convert_to(_key, 'UTF8')) e
$$;

-- A well-formed SCRAM-SHA-256 or SCRAM-SHA-512 credential. Its keys repeat the digit _fill.
CREATE FUNCTION pg_temp.credential(_bits int, _fill int DEFAULT 1) RETURNS text LANGUAGE sql AS $$
  SELECT format('SCRAM-SHA-%s$4096:c2FsdA==$%2$s:%2$s', _bits,
                replace(encode(repeat(_fill::text, _bits / 8)::bytea, 'base64'), E'\n', ''))
$$;
