-- run_housekeeping_task: runs one step of a task in housekeeping_tasks().
--
-- Arguments: _name; _is_stand_in  the caller is maintain().
-- Returns:   the columns that the task's function has; the others are NULL:
--            done  the number of rows removed or changed; more  whether more work may be pending;
--            records, bytes  the amounts removed; due_ms  the time until more work is due, if it is known;
--            aborted_id, abort_reason  as abort_overdue_transactions(); connector  as terminate_overdue_connectors();
--            is_behind  the task has a large backlog, so its next step follows without a pause.
-- Errors:    no_data_found for an unknown task; as the task's function.
-- Tables:    as the task's function.
--
-- It runs with the privileges of its caller, which terminate_overdue_connectors() needs.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_housekeeping_task(
  _name text, _is_stand_in boolean DEFAULT false, OUT done bigint, OUT more boolean, OUT records bigint, OUT bytes bigint,
  OUT due_ms bigint, OUT aborted_id text, OUT abort_reason text, OUT connector text, OUT is_behind boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _task   pg_catalog.record;
  _result pg_catalog.jsonb;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the call is a constant
  SELECT t.call, t.settings INTO STRICT _task FROM housekeeping_tasks() t WHERE t.name = _name;
  EXECUTE format('SELECT to_jsonb(r) FROM %s r', _task.call) INTO _result USING _task.settings, _is_stand_in;
  SELECT r.* INTO done, more, records, bytes, due_ms, aborted_id, abort_reason, connector, is_behind
    FROM jsonb_to_record(_result) AS r (done bigint, more boolean, records bigint, bytes bigint, due_ms bigint,
                                        aborted_id text, abort_reason text, connector text, is_behind boolean);
END
$$;
