-- Initial rebalance delay: members that join an empty group in quick succession are all in its first generation.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.join(_member text, _new_member text DEFAULT 'not used') RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', a.status, a.generation, cardinality(a.members))
    FROM classic_group_join_member('g', _member, _new_member, NULL, '', '', 600000, 3600000, 'f', 'consumer', '{range}', '{x}', NULL,
                   true, true, 3600000) a
$$;
CREATE FUNCTION pg_temp.wait_left() RETURNS interval LANGUAGE sql AS $$
  SELECT g.phase_deadline - clock_timestamp() FROM group_definitions g WHERE g.name = 'g'
$$;

SELECT is(pg_temp.join('', 'first'), 'id_needed', 'a_new_member_gets_an_id');
SELECT is(pg_temp.join('first'), 'wait', 'the_first_member_waits_for_others');
UPDATE group_definitions SET phase_deadline = clock_timestamp() + interval '10 min' WHERE name = 'g';
SELECT is(pg_temp.join('', 'second'), 'id_needed', 'another_member_joins');
SELECT cmp_ok(pg_temp.wait_left(), '>', '50 min'::interval, 'another_member_restarts_the_delay');
SELECT is(pg_temp.join('second'), 'wait', 'the_second_member_waits_too');
UPDATE group_definitions SET phase_deadline = clock_timestamp() WHERE name = 'g';
SELECT is(pg_temp.join('first'), 'done 1 2', 'one_generation_has_them_all');
SELECT * FROM finish();
ROLLBACK;
