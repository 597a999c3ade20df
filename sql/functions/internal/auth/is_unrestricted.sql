-- is_unrestricted: tests whether a topic's own settings let every caller read it.
-- While sql_caller.may_have_acls is false, find_denial() then allows that.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_unrestricted(_topic text, _auth_policy text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _auth_policy = 'open' AND NOT pgcursus_internal.is_dead_letter_topic(_topic)
$$;
