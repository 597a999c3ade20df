-- The keys of a compacted topic move to other partitions only with force.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.filled(_topic text, _policy text) RETURNS void LANGUAGE sql AS $$
  SELECT pgcursus.create_topic(_topic, 2, jsonb_build_object('cleanup.policy', _policy));
  SELECT pg_temp.append(_topic, '{value}', _partition => 1, _keys => '{key}');
$$;
-- The code of the error, or NULL. It changes nothing.
CREATE FUNCTION pg_temp.refusal(_topic text, _settings jsonb, _mode text DEFAULT 'alter') RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.error_of(format('SELECT save_topic(%L, %L, %L, _validate_only => true)', _topic, _mode, _settings)) ->> 'code'
$$;
CREATE FUNCTION pg_temp.layout(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT t.partition_count || ' ' || t.partitioner FROM topic_definitions t WHERE t.name = _topic
$$;

-- Which changes need force.
SELECT pg_temp.filled('compact', 'compact'), pg_temp.filled('both', 'delete,compact'), pg_temp.filled('plain', 'delete') \g /dev/null
SELECT is(pg_temp.refusal(c.topic, c.settings::jsonb), c.code, c.name)
  FROM (VALUES
    ('compact', '{"partitions": 3}', 'needs_force', 'adding_partitions_needs_force'),
    ('compact', '{"partitioner": "hash_key"}', 'needs_force', 'changing_the_partitioner_needs_force'),
    ('both', '{"partitions": 3}', 'needs_force', 'also_with_the_policy_delete_and_compact'),
    ('compact', '{"partitions": 3, "cleanup.policy": "delete"}', 'needs_force', 'also_while_compaction_is_turned_off'),
    ('plain', '{"partitions": 3, "cleanup.policy": "compact"}', 'needs_force', 'also_while_compaction_is_turned_on'),
    ('compact', '{"partitions": 2, "partitioner": "murmur2", "segment.ms": 5}', NULL, 'restating_both_needs_no_force'),
    ('compact', '{"partitioner": null}', NULL, 'nor_does_a_null_partitioner'),
    ('plain', '{"partitions": 3, "partitioner": "hash_key"}', NULL, 'a_topic_without_compaction_needs_no_force'),
    ('plain', '{"cleanup.policy": "compact"}', NULL, 'turning_compaction_on_moves_no_key'),
    ('compact', '{"partitions": 1}', 'topic_rejected', 'an_invalid_change_is_not_offered_force')
  ) AS c (topic, settings, code, name);
SELECT is(pg_temp.refusal('compact', '{"partitions": 3}', 'upsert'), 'needs_force', 'an_upsert_needs_force_too');
SELECT is(pg_temp.error_of($$SELECT save_topic('compact', 'alter', '{"partitions": 3}', _defaults => '{"max_partitions_per_topic": 2}')$$)
            ->> 'limit', 'max_partitions_per_topic', 'a_change_beyond_a_limit_is_not_offered_force');

-- Which topics have records.
SELECT pgcursus.create_topic(t, 2, '{"cleanup.policy": "compact"}') FROM unnest('{empty,pending,delayed}'::text[]) t \g /dev/null
SELECT publish('pending', 'key', 'value'), publish('delayed', 'key', 'value', deliver_at => now() + '1 day') AS delayed_id \gset
SELECT is(pg_temp.refusal('empty', '{"partitions": 3, "partitioner": "hash_key"}'), NULL, 'an_empty_topic_needs_no_force');
SELECT is(pg_temp.refusal('pending', '{"partitions": 3}'), 'needs_force', 'a_record_in_the_outbox_counts');
SELECT is(pg_temp.refusal('delayed', '{"partitions": 3}'), 'needs_force', 'a_delayed_record_counts');
SELECT cancel_delayed('delayed', :delayed_id) \g /dev/null
SELECT is(pg_temp.refusal('delayed', '{"partitions": 3}'), NULL, 'a_cancelled_record_does_not_count');
SELECT trim_partitions(ARRAY[t.log_id], '{1}', '{1}') FROM topic_definition('both') t \g /dev/null
SELECT is(pg_temp.refusal('both', '{"partitions": 3}'), NULL, 'a_record_below_the_log_start_offset_does_not_count');

-- alter_topic().
SELECT throws_ok($$SELECT alter_topic('compact', 3)$$, '55000',
                 'cannot alter topic "compact": adding partitions can move the keys of this compacted topic to other partitions, '
                 'and compaction would never remove their old values', 'alter_topic_says_what_would_happen');
SELECT throws_like($$SELECT alter_topic('compact', settings => '{"partitioner": "hash_key"}', if_exists => true, force => NULL)$$,
                   '%changing the partitioner can move%', 'neither_if_exists_nor_a_null_forces');
SELECT throws_like($$SELECT alter_topic('compact', 3, '{"force": true}')$$, '%unrecognized topic config "force"', 'force_is_no_setting');
SELECT is(pg_temp.layout('compact'), '2 murmur2', 'a_refusal_changes_nothing');
SELECT ok(alter_topic('compact', 3, '{"partitioner": "hash_key"}', false, true), 'force_is_the_last_argument');
SELECT is(pg_temp.layout('compact'), '3 hash_key', 'force_makes_the_change');
SELECT throws_like($$SELECT alter_topic('compact', 2, force => true)$$, '%cannot be decreased%', 'force_waives_no_other_rule');

-- Mirrors.
CREATE FUNCTION pg_temp.grow(_topic text, _forces_unless_mirrored boolean) RETURNS jsonb LANGUAGE sql AS $$
  SELECT pg_temp.error_of(format('SELECT add_partitions(%L, 9, true, NULL, NULL, %L)', _topic, _forces_unless_mirrored))
$$;
CREATE TABLE public.visits (id int PRIMARY KEY);
CREATE TABLE public.prices (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE public.all_prices PARTITION OF public.prices DEFAULT;
SELECT outbox('public.visits', 'compact', events => '{insert,update}'),
       outbox('public.prices', 'empty', events => '{insert,update,delete}') \g /dev/null
SELECT is(mirrors_of_topic('compact'), '{}', 'an_outbox_without_deletes_is_no_mirror');
SELECT is(mirrors_of_topic('empty'), '{public.prices}', 'a_partitioned_table_is_one_mirror');
SELECT is(pg_temp.grow('compact', false) ->> 'code', 'needs_force', 'add_partitions_follows_the_rule');
SELECT is(pg_temp.grow('compact', true), NULL, 'add_partitions_can_force_without_a_mirror');
SELECT is(pg_temp.grow('empty', true), NULL, 'an_empty_mirror_can_get_partitions');
INSERT INTO public.prices VALUES (1);
SELECT alike(pg_temp.grow('empty', true) ->> 'reason', '%deleted rows of table public.prices', 'add_partitions_cannot_force_a_mirror');
SELECT ok(alter_topic('empty', 3, force => true), 'an_explicit_force_applies_to_a_mirror');

-- An import follows its source, where the keys have moved already.
\set configs '{"cleanup.policy": {"value": "compact", "origin": "topic"}}'
SELECT import_topic('imported', 'source', 1, 1, :'configs') \g /dev/null
SELECT skip_to_offset(t.log_id, 0, 10, false) FROM topic_definition('imported') t \g /dev/null
SELECT is(pg_temp.refusal('imported', '{"partitions": 2}'), 'needs_force', 'an_imported_topic_follows_the_rule');
SELECT import_topic('imported', 'source', 2, 1, :'configs') \g /dev/null
SELECT is(pg_temp.layout('imported'), '2 murmur2', 'an_import_adds_the_partitions_of_its_source');

SELECT * FROM finish();
ROLLBACK;
