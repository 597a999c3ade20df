-- batch_kind: returns the value of record_batches.kind that has a name. The planner evaluates a call with a constant once.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_kind(_name text)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN CASE _name WHEN 'data' THEN 0 WHEN 'commit_marker' THEN 1 WHEN 'abort_marker' THEN 2 END;
