-- Dead-letter topics obey the topic limits, have no dead letters, and are no more readable than their source.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest(ARRAY['t', 'orders', 'open', rpad('long', 249, 'g')]) t \g /dev/null
SELECT pg_temp.append('t', '{a,b,c}') \g /dev/null
CREATE FUNCTION pg_temp.letters(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(convert_from(s.payload, 'UTF8'), ' ' ORDER BY s.id) FROM outbox_records s WHERE s.topic = _topic
$$;
CREATE FUNCTION pg_temp.inherited(_prefix text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _log bigint := (SELECT dead_letter_topic(t.log_id, '.dlq') FROM topic_definitions t WHERE starts_with(t.name, _prefix));
BEGIN
  RETURN (SELECT string_agg(a.principal || ' ' || a.permission, ', ' ORDER BY a.principal)
            FROM topic_definitions t JOIN acl_entries a ON a.resource_name = t.name WHERE t.log_id = _log);
END
$$;

UPDATE broker_limits SET max_topics = (SELECT count(*) FROM topic_definitions);
CREATE TEMP TABLE taken AS SELECT * FROM take('g', 't', 2);
SELECT reject(receipt) FROM taken WHERE "offset" = 0 \g /dev/null
SELECT is_empty($$SELECT FROM topic_definitions WHERE name = 't.dlq'$$, 'max_topics_applies_to_a_dead_letter_topic');
SELECT is((SELECT array_agg(t."offset") FROM take('g', 't', 9) t), '{2}', 'the_queue_continues_without_the_rejected_record');
SELECT lives_ok($$SELECT acknowledge(receipt) FROM taken WHERE "offset" = 1$$, 'its_neighbour_is_still_leased');
UPDATE broker_limits SET max_topics = 1000;
SELECT count(*) FROM take('g', 't', 9) \g /dev/null
SELECT is(pg_temp.letters('t.dlq'), 'a', 'the_record_is_dead_lettered_once_there_is_room');

SELECT pg_temp.append('t.dlq', '{x}') \g /dev/null
SELECT reject(t.receipt) FROM take('h', 't.dlq', 9) t \g /dev/null
SELECT is_empty($$SELECT FROM topic_definitions WHERE name = 't.dlq.dlq'$$, 'dead_letters_have_no_dead_letters');

SELECT add_acl_entries('{topic,topic,topic}', '{orders,orders.,orders.}', '{literal,prefixed,prefixed}',
                       '{User:ann,User:ann,User:eve}', '{*,*,*}', '{read,read,all}', '{allow,allow,allow}') \g /dev/null
SELECT is(pg_temp.inherited('orders'), 'User:ann allow', 'only_the_entries_of_the_source_are_copied');
SELECT add_acl_entries('{topic}', ARRAY[rpad('long', 240, 'g')], '{prefixed}', '{User:ann}', '{*}', '{read}', '{allow}') \g /dev/null
SELECT is(pg_temp.inherited('long'), 'User:ann allow', 'a_shortened_name_keeps_prefixed_entries');
SELECT add_acl_entries('{topic}', '{orders.}', '{prefixed}', '{User:*}', '{*}', '{read}', '{allow}') \g /dev/null
SELECT isnt(find_denial(caller_with_roles('{pgcursus_reader}'), 'fetch', 'topic', 'orders.dlq'), NULL, 'a_prefix_that_matches_only_the_copies_grants_no_reading');

SELECT log_id AS log FROM topic_definition('t') \gset
SELECT nack_record(:log, 0, 0, 0, '.DLQ', header_block('{}'), true) \g /dev/null
UPDATE nack_retries SET expires_at = now() - interval '1 hour';
SELECT expire_nack_retries(), nack_record(:log, 0, 0, 0, '.DLQ', header_block('{}'), true) \g /dev/null
SELECT is((SELECT partition_end(t.log_id, 0) FROM topic_definition('t.DLQ') t), 1::bigint, 'a_nacked_record_is_copied_once_for_good');
UPDATE nack_retries SET expires_at = now() - interval '1 hour';
UPDATE partition_states SET earliest_offset = 1 WHERE log_id = :log;
SELECT expire_nack_retries() \g /dev/null
SELECT is_empty('SELECT FROM nack_retries', 'it_is_forgotten_with_the_record');

SELECT count(*) FROM pg_temp.create_topic('c', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT count(pg_temp.append('c', '{v}', _keys => '{k}')) FROM generate_series(1, 3) \g /dev/null
SELECT nack_record(log_id, 0, n, 0, '.DLQ', header_block('{}'), true) FROM topic_definition('c'), generate_series(0, 1) n \g /dev/null
SELECT count(compact_logs(0.01, 1, 604800000)) FROM generate_series(1, 20) \g /dev/null
UPDATE nack_retries SET expires_at = now() - interval '1 hour';
SELECT expire_nack_retries() \g /dev/null
SELECT is(ARRAY(SELECT record_offset FROM nack_retries), '{1}', 'it_is_forgotten_when_compaction_removes_the_record');

SELECT pgcursus.create_topic('nacked', 1), publish_now('nacked', 'k', 'v') \g /dev/null
SELECT is(ARRAY(SELECT n.retry_count
                  FROM topic_definition('nacked') t, unnest('{ann,ann,ann,bob}'::text[]) AS principal,
                       nack_record(t.log_id, 0, 0, 3, '.DLQ', header_block('{}'), true, principal) n),
          '{1,2,3,1}', 'a_reader_does_not_use_up_the_retries_of_another');
SELECT * FROM finish();
ROLLBACK;
