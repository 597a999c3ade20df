-- What resetting or deleting a queue does, and that it does no more than its preview has shown.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 1), configure_queue('q', topic => 't') \g /dev/null
SELECT publish_now('t', payload => 'x') FROM generate_series(0, 4) \g /dev/null
-- Jobs 0 and 2 are running, 1 is completed, and 3 and 4 are waiting.
SELECT acknowledge(receipt) FROM take('q', 't', 3) WHERE "offset" = 1 \g /dev/null

SELECT is((SELECT (r.replayed, r.skipped, r.running)::text FROM reset_offset('q', 't', NULL, v.target, preview => true) r), v.effect,
          'a_preview_counts_running_jobs: ' || v.target)
  FROM (VALUES ('earliest', '(3,0,2)'), ('2', '(1,1,2)'), ('latest', '(0,4,2)')) AS v (target, effect);
SELECT throws_like($$SELECT reset_offset('q', 't', NULL, '0')$$, '%has 2 running jobs%', 'interrupting_them_needs_force');
SELECT is(pg_temp.error_of($$SELECT alter_queue_offsets('q', '{t}', '{0}', '{0}', false)$$) ->> 'code', 'group_in_use',
          'which_kafka_does_not_have');

SELECT (SELECT effects FROM reset_group_offsets('q', 't', NULL, 'latest', true, true, false, NULL)) AS reset,
       (SELECT json_agg(e) FROM group_deletion_effects('q') e) AS queue,
       (SELECT json_agg(e) FROM topic_deletion_effects('t', false) e) AS topic \gset
SELECT publish_now('t', payload => 'x') \g /dev/null
SELECT is(pg_temp.error_of('SELECT ' || c.call) ->> 'code', 'effects_changed', 'later_jobs_stop_' || split_part(c.call, '(', 1))
  FROM unnest(ARRAY[format($$reset_group_offsets('q', 't', NULL, 'latest', true, false, false, %L)$$, :'reset'),
                    format($$delete_group('q', true, %L)$$, :'queue'), format($$delete_shown_topic('t', %L)$$, :'topic'),
                    format($$truncate_shown_topic('t', 1, NULL, %L)$$, :'topic')]) AS c (call);

SELECT delete_group('q', true, (SELECT jsonb_agg(e) FROM group_deletion_effects('q') e)) \g /dev/null
SELECT is((SELECT replayed FROM reset_offset('q', 't', NULL, 'earliest', preview => true)), 6::bigint,
          'the_reset_of_a_deleted_queue_has_a_preview');
SELECT publish_now('t', payload => 'later'), configure_queue('q', topic => 't') \g /dev/null
SELECT is((SELECT array_agg(text_of(payload)) FROM take('q', 't', 9)), '{later}', 'a_deleted_queue_starts_again_after_its_old_jobs');
SELECT * FROM finish();
ROLLBACK;
