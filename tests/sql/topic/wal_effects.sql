-- The preview of a large deletion names the disk space that its WAL needs.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT create_topic('large', 2), create_topic('small', 1), create_bucket('large'), create_bucket('small') \g /dev/null
SELECT count(publish_now('large', 'k', repeat('x', 500000), 0)), count(kv_put('large', 'k' || n, repeat('x', 500000)))
  FROM generate_series(1, 40) n \g /dev/null
SELECT publish_now('small', 'k', 'v'), kv_put('small', 'k', 'v') \g /dev/null

SELECT is((SELECT count(*) FROM topic_deletion_effects(t.name, truncates) e WHERE e.kind = 'wal'), t.count::bigint,
          format('%s_a_%s_topic', CASE WHEN truncates THEN 'truncating' ELSE 'deleting' END, t.name))
  FROM (VALUES ('large', 1), ('small', 0)) AS t (name, count), unnest('{f,t}'::boolean[]) truncates;
SELECT is((SELECT count(*) FROM bucket_deletion_effects(b.name) e WHERE e.kind = 'wal'), b.count::bigint, format('deleting_a_%s_bucket', b.name))
  FROM (VALUES ('large', 1), ('small', 0)) AS b (name, count);
SELECT is((SELECT count(*) FROM trim_effects('large', t.partition, t.before)), t.count::bigint, t.name)
  FROM (VALUES (0, 39, 1, 'a_large_trim'), (0, 2, 0, 'a_small_trim_of_a_large_partition'), (1, 39, 0, 'a_trim_of_an_empty_partition')
       ) AS t (partition, before, count, name);
SELECT ok(e.message LIKE format('%%19 MB%%disk space%%max_wal_size (%s)%%', current_setting('max_wal_size')) AND NOT e.needs_force,
          'it_names_the_setting_and_refuses_nothing')
  FROM topic_deletion_effects('large', false) e WHERE e.kind = 'wal';
SELECT * FROM finish();
ROLLBACK;
