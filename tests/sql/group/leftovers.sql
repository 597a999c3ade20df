-- The rows that deleted groups and subjects leave behind are bounded.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('leftovers', 1);
SELECT register_group(n, 'topic', 'leftovers'), remove_group(n), advance_clock('1 ms')
  FROM unnest('{first,first,second}'::text[]) n;
SELECT register_group('live', 'topic', 'leftovers');
SELECT trim_group_tombstones(1);
SELECT is((SELECT array_agg(g.name::text ORDER BY g.name) FROM group_definitions g WHERE g.topics = '{leftovers}')::text COLLATE "C",
          '{live,second}', 'only_the_oldest_tombstones_are_deleted');
SELECT register_group('first', 'topic', 'leftovers');
SELECT is((SELECT g.registration_epoch FROM group_definitions g WHERE g.name = 'first'), 5::bigint,
          'the_epoch_of_a_forgotten_name_still_increases');
SELECT setval('forgotten_group_epoch', 0);  -- not undone by the rollback

SELECT set_subject_settings('revived', '{"mode": null}'), set_subject_settings('revived', '{"mode": "READONLY"}');
SELECT set_subject_settings('oldest', '{"mode": null}'), advance_clock('1 ms');
INSERT INTO subject_settings (subject, released_at) SELECT 'filler' || n, clock_timestamp() FROM generate_series(1, 9999) n;
SELECT advance_clock('1 ms'), set_subject_settings('newest', '{"mode": null}');
SELECT is((SELECT string_agg(s.subject, ' ' ORDER BY s.subject) FROM subject_settings s
            WHERE s.subject IN ('revived', 'oldest', 'newest')), 'newest revived', 'only_the_oldest_unused_subject_is_deleted');
SELECT * FROM finish();
ROLLBACK;
