-- A misspelled or unsuitable name is an error, and not an empty result, false or a new object.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;

-- No object has the name x. The topic "new" has no queue.
SELECT create_topic('t', 2), create_topic('new', 1), create_bucket('b'), create_object_store('s') \g /dev/null
SELECT count(*) FROM take('q', 't') \g /dev/null
SELECT commit_offset('g', 't', 0, 0) \g /dev/null
CREATE TABLE public.orders (id int PRIMARY KEY);
SELECT outbox('public.orders', 't') \g /dev/null

SELECT throws_ok('SELECT * FROM ' || call, c.sqlstate, NULL, call)
  FROM (VALUES
    ('42704', $$
      alter_topic('x', 2); drop_topic('x'); publish('x', 'k', 'v'); publish_now('x', 'k', 'v'); publish_status('x', 1);
      publish_many('x', '{}'::text[], '{}'::text[]);
      publish_batch('x', '{}'::text[], '{}'::text[]); cancel_delayed('x', 1); pending_records('x'); schedule('s', 'x', '@daily');
      unschedule('x'); outbox('public.orders', 'x'); drop_outbox('public.orders', 'x'); read('x', 0); records('x'); listen('x');
      offset_at('x', 0, now()); consume('g', 'x'); commit_offset('g', 'x', 0, 0); reset_offset('x', 't', 0, 'earliest');
      read_stream('x', 'k'); take('q', 'x'); configure_queue('q', topic => 'x'); job_status('x', 't', 1); job_status('g', 't', 1);
      job_status('x', 'new', 1); job_status('q', 'new', 1); describe_job('x', 'new', 1);
      list_jobs('x', 'new'); cancel_job('x', 'new', 1); cancel_jobs('x', 'new', '{1}'); run_job_now('x', 'new', 1);
      change_jobs('x', 'new', 'retry', '{1}');
      redrive('x', 'new'); discard('x', 'new', '{1}'); kv_get('x', 'k'); kv_put('x', 'k', 'v'::text); kv_delete('x', 'k');
      kv_purge('x', 'k'); kv_history('x', 'k'); kv_changes('x'); kv_listen('x'); object_get('x', 'o'); object_put('x', 'o', '');
      object_parts('s', 'x'); pause_connector('x'); alter_connector('x', '{}'); drop_connector('x'); drop_user('x');
      drop_acl_entry('topic', 't', 'User:x', 'read'); configure_queue('x', paused => true);
      append_stream_batch('x', 'k', 1, NULL, ARRAY['v']); save_snapshot('x', 'k', 0, 'v'); read_snapshot('x', 'k');
      partition_for_key('x', 'k')$$),
    ('22023', $$
      alter_topic('t', settings => '{"x": 1}'); alter_topic('t', settings => '{"x": null}'); publish('t', 'k', 'v', 2); read('t', 2);
      records('t', 2); commit_offset('g', 'new', 0, 0); reset_offset('g', 'new', 0, 'earliest');
      take('g', 't'); configure_queue('g', paused => true)$$),
    ('55000', $$
      read_stream('t', 'k'); lock_streams('t', '{k}'::text[]); append_stream('t', 'k'::text, 1, 'e', 'v'::text); consume('q', 't');
      commit_offset('q', 't', 0, 0); append_stream_batch('t', 'k', 1, NULL, ARRAY['v']); save_snapshot('t', 'k', 0, 'v');
      read_snapshot('t', 'k')$$)
  ) AS c (sqlstate, calls), regexp_split_to_table(trim(c.calls, E' \n'), E';\\s+') AS call;

SELECT * FROM finish();
ROLLBACK;
