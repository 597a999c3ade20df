-- The fast paths of take() and acknowledge() have the same effect as the general ones.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic('t', 1) \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset

-- Four rows of 12 records. The first has moved out of the newest storage table, and the third has gaps.
SELECT pgcursus.publish_batch_now('t', array_agg('k' || n), array_agg('payload ' || n), event_types => array_agg('e' || n),
                                  metadata => array_agg('m' || n), headers => array_agg(jsonb_build_object('h', n::text)),
                                  created_at => array_agg(to_timestamp(n)))
  FROM generate_series(0, 47) n GROUP BY n / 12 ORDER BY n / 12 \g /dev/null
WITH moved AS (DELETE FROM newest_batches WHERE log_id = :log AND base_offset = 0 RETURNING *)
INSERT INTO record_batches SELECT * FROM moved;
UPDATE newest_batches
   SET record_count = 5, offset_deltas = '{1,2,5,9,10}', keys = keys[:5], payloads = payloads[:5], timestamps = NULL,
       event_types = NULL, metadata = NULL, headers = NULL
 WHERE log_id = :log AND base_offset = 24;

-- Takes all records, _size at a time. A limit on leased records disables the fast path.
CREATE TEMP TABLE had OF pgcursus.queued_record;
CREATE FUNCTION pg_temp.drain(_group text, _size int, _bytes bigint, _configs jsonb) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO group_configs VALUES (_group, _configs);
  DELETE FROM had;
  LOOP
    INSERT INTO had SELECT * FROM pgcursus.take(_group, 't', _size, '1 h', _bytes);
    EXIT WHEN NOT FOUND;
  END LOOP;
  RETURN (SELECT array_agg((h."offset", h.key, h.payload, h."timestamp", h.event_type, h.metadata, h.headers)) FROM had h);
END
$$;
CREATE FUNCTION pg_temp.state(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT (SELECT jsonb_agg(to_jsonb(d) - '{group_id,holder,leased_until}'::text[] ORDER BY d.first_offset)
            FROM queue_deliveries d WHERE d.group_id = g.group_id)::text
         || (SELECT array_agg((q.version, q.next_offset, q.next_expiry < 'infinity'))
               FROM queue_positions q WHERE q.group_id = g.group_id)::text
    FROM group_definitions g WHERE g.name = _group
$$;
SELECT array_agg((r."offset", r.key, r.payload, r."timestamp", r.event_type, r.metadata, r.headers) ORDER BY r."offset")::text
       AS expected FROM pgcursus.records r WHERE r.topic = 't' \gset
CREATE TEMP TABLE cases AS
SELECT size, bytes, size || '_in_' || bytes AS name FROM unnest('{1,3,5,12,100}'::int[]) size, unnest('{0,30,9999}'::int[]) bytes;

SELECT is(pg_temp.drain('fast' || name, size, bytes, '{}'), :'expected', 'take_returns_the_log_' || name) FROM cases;
SELECT is(pg_temp.drain('general' || name, size, bytes, '{"share.partition.max.record.locks": "1000"}'), :'expected',
          'the_general_path_returns_the_log_' || name) FROM cases;
SELECT is(pg_temp.state('fast' || name), pg_temp.state('general' || name), 'both_paths_leave_the_same_state_' || name) FROM cases;

SELECT count(*) FROM pgcursus.take('g', 't', 13) \g /dev/null
SELECT group_id AS g FROM group_definitions WHERE name = 'g' \gset
SELECT array_agg(receipt) AS jobs FROM take_from_batch(:g, 'g', 't', :log, 0, 'abc', 3, 9999, NULL, 0) \gset
SELECT is(:'jobs'::text[], ARRAY(SELECT format_receipt(:g, :log, 0, n, 'abc') FROM generate_series(13, 15) n),
          'the_fast_path_takes_adjacent_new_records');
SELECT ok(NOT accept_delivery(verified_caller(caller_ticket()), (:'jobs'::text[])[:2]), 'part_of_a_delivery_needs_the_general_path');
SELECT ok(NOT accept_delivery(verified_caller(caller_ticket()), replace(:'jobs', 'abc', 'abd')::text[]), 'another_holder_cannot_accept_a_delivery');
SELECT ok(NOT accept_delivery(verified_caller(caller_ticket()), replace(:'jobs', '14-abc', '14-abd')::text[]), 'every_receipt_is_checked');

CREATE ROLE fast_path_worker IN ROLE pgcursus_reader, pgcursus_writer;
UPDATE topic_definitions SET auth_policy = 'deny_read' WHERE name = 't';
SET ROLE fast_path_worker;
SELECT throws_ok(format('SELECT pgcursus.acknowledge(VARIADIC %L)', :'jobs'), '42501', NULL, 'acknowledging_needs_read_access');
RESET ROLE;
SELECT ok(accept_delivery(verified_caller(caller_ticket()), :'jobs'), 'the_fast_path_accepts_a_whole_delivery');
SELECT ok(NOT accept_delivery(verified_caller(caller_ticket()), :'jobs'), 'a_delivery_is_accepted_once');

SELECT * FROM finish();
ROLLBACK;
