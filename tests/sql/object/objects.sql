-- Objects: atomic replacement, and cleanup by housekeeping.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.found(_name text) RETURNS text
LANGUAGE sql AS $$
  SELECT concat_ws(' ', o.bytes, o.content_type, text_of(object_get('s', o.name))) FROM objects o WHERE o.store = 's' AND o.name = _name
$$;
-- Returns the amount removed by each housekeeping step.
CREATE FUNCTION pg_temp.steps() RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
  _step  record;
  _steps text := '';
BEGIN
  LOOP
    SELECT * INTO _step FROM remove_objects();
    _steps := _steps || _step.done || ' ';
    EXIT WHEN NOT _step.more;
  END LOOP;
  RETURN _steps;
END
$$;

SELECT create_object_store('s'), create_object_store('s') \g /dev/null
SELECT throws_ok($$SELECT object_put('none', 'a', '')$$, '42704', 'object store "none" does not exist', 'the_store_must_exist');
SELECT is(pg_temp.error_of($$SELECT object_put('s', '', '')$$) ->> 'code', 'object_rejected', 'an_object_has_a_name');
SELECT is(object_put('s', 'a', 'one', 'text/plain'), 3::bigint, 'object_size_is_limited');
SELECT is(pg_temp.found('a'), '3 text/plain one', 'a_stored_object_can_be_read');
SELECT is(object_put('s', 'empty', ''), 0::bigint, 'it_may_be_empty');
SELECT is(object_get('s', 'empty'), ''::bytea, 'an_empty_object_is_not_null');
SELECT is(object_get('s', 'none'), NULL, 'a_missing_object_is_null');

-- Chunked uploads.
SELECT object_begin('s', 'a') AS upload \gset
SELECT is(object_append(:upload, convert_to(repeat('x', 200000), 'UTF8')), 200000::bigint, 'a_chunk_may_be_long');
SELECT is(object_append(:upload, 'end'), 200003::bigint, 'a_chunk_may_be_short');
SELECT is(pg_temp.found('a'), '3 text/plain one', 'a_partial_upload_is_invisible');
SELECT is(append_to_object(:upload, 200000, 'end'), 200003::bigint, 'a_chunk_may_be_resent');
SELECT is(object_finish(:upload), 200003::bigint, 'the_last_step_returns_the_length');
SELECT is(right(pg_temp.found('a'), 4), 'xend', 'the_completed_upload_replaces_the_old_object');
SELECT is((SELECT string_agg(concat(p.position, '+', length(p.data)), ' ') FROM object_parts('s', 'a') p), '0+131072 131072+68928 200000+3',
          'it_is_read_in_chunks_too');
SELECT throws_ok(format('SELECT object_append(%s, %L)', :upload, 'x'), '42704', NULL, 'a_completed_upload_accepts_no_more_chunks');
SELECT is(finish_object(:upload, 7), (SELECT o.created_at FROM objects o WHERE o.name = 'a'), 'the_last_step_may_be_repeated');

-- Unreachable chunks are removed in steps.
SELECT is(pg_temp.steps(), '0 ', 'readers_have_a_minute_to_finish');
SELECT object_delete('s', 'a') \g /dev/null
SELECT is(pg_temp.error_of($$SELECT object_delete('s', 'a')$$), '{"code": "object_not_found", "object": "a"}', 'a_deleted_object_is_gone');
SELECT object_begin('s', 'b') AS given_up, object_begin('s', 'b') AS busy \gset
UPDATE object_versions v SET touched_at = v.touched_at - interval '2 minutes';
UPDATE object_versions v SET touched_at = v.touched_at - interval '1 hour' WHERE v.object_id = :given_up;
SELECT is(pg_temp.steps(), '7 0 ', 'replaced_deleted_and_abandoned_objects_are_removed');
SELECT is((SELECT string_agg(v.state, ' ' ORDER BY v.state) FROM object_versions v), 'current written', 'other_objects_are_not_removed');

SELECT object_put('s', 'large', convert_to(repeat('x', 8500000), 'UTF8')), object_delete('s', 'large') \g /dev/null
UPDATE object_versions v SET touched_at = v.touched_at - interval '2 minutes' WHERE v.state = 'replaced';
SELECT is(pg_temp.steps(), '64 2 0 ', 'a_large_one_in_parts');

-- A partly removed object has missing chunks.
SELECT object_begin('s', 'resumed') AS resumed \gset
SELECT count(object_append(:resumed, 'x')) FROM generate_series(1, 70) \g /dev/null
UPDATE object_versions v SET touched_at = v.touched_at - interval '61 minutes' WHERE v.object_id = :resumed;
SELECT is(remove_objects()::text, '(64,t)', 'the_removal_of_an_idle_upload_begins');
SELECT throws_ok(format('SELECT object_append(%s, %L)', :resumed, 'x'), '42704', NULL, 'it_cannot_be_resumed_in_sql');
SELECT is(ARRAY[pg_temp.error_of(format('SELECT append_to_object(%s, 70, %L)', :resumed, 'x')) ->> 'code',
                pg_temp.error_of(format('SELECT finish_object(%s, 70)', :resumed)) ->> 'code'],
          '{object_not_found,object_not_found}', 'a_broker_cannot_resume_it');
SELECT is(pg_temp.steps(), '7 0 ', 'its_removal_continues');
SELECT object_begin('s', 'read') AS being_read \gset
SELECT count(object_append(:being_read, 'x')) FROM generate_series(1, 70) \g /dev/null
SELECT object_finish(:being_read), object_delete('s', 'read') \g /dev/null
UPDATE object_versions v SET touched_at = v.touched_at - interval '2 minutes' WHERE v.object_id = :being_read;
SELECT is((SELECT count(*) FROM read_object(:being_read, 10, 4)), 4::bigint, 'a_deleted_object_can_be_read_to_its_end');
SELECT remove_objects() \g /dev/null
SELECT is((SELECT count(*) FROM read_object(:being_read, 14, 4)), 0::bigint, 'an_object_cannot_be_read_once_its_removal_has_begun');
SELECT begin_object('s', 'gap', NULL) AS gap \gset
SELECT append_to_object(:gap, 3, 'two') \g /dev/null
SELECT is(pg_temp.error_of(format('SELECT finish_object(%s, 6)', :gap)) ->> 'code', 'object_rejected',
          'an_upload_that_lost_a_chunk_cannot_be_finished');

CREATE ROLE object_user IN ROLE pgcursus_reader, pgcursus_writer;
SELECT add_acl_entries('{topic}', '{_obj_s}', '{literal}', '{User:role:object_user}', '{*}', '{read}', '{allow}') \g /dev/null
SET ROLE object_user;
SELECT public.is(pgcursus.object_get('s', 'empty'), ''::bytea, 'an_acl_admits_its_readers');
SELECT public.throws_ok($$SELECT pgcursus.object_put('s', 'a', '')$$, '42501', NULL, 'an_acl_rejects_unlisted_writers');
SELECT public.throws_ok(format('SELECT pgcursus.object_append(%s, %L)', :busy, 'x'), '42501', NULL, 'an_unlisted_writer_cannot_add_a_chunk');
RESET ROLE;
SELECT * FROM finish();
ROLLBACK;
