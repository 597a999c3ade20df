-- kv_operation: returns the value of kv_entries.operation that has a name. The planner evaluates a call with a constant once.
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_operation(_name text)
RETURNS int
LANGUAGE sql IMMUTABLE
RETURN CASE _name WHEN 'put' THEN 0 WHEN 'delete' THEN 1 WHEN 'purge' THEN 2 END;
