-- keep_group_for_sql: prevents a group that SQL workers use from ever expiring.
--
-- Tables:    group_definitions (written).
--
-- Workers are not members, and commit nothing while a topic is quiet, so expire_groups() cannot see them. The function
-- does not wait for the row; the worker's next call tries again.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_group_for_sql(_group text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM FROM group_definitions g
    WHERE g.name = _group AND g.kept_until IS DISTINCT FROM 'infinity'
      FOR NO KEY UPDATE SKIP LOCKED;
  IF FOUND THEN
    UPDATE group_definitions g SET kept_until = 'infinity' WHERE g.name = _group;
  END IF;
END
$$;
