-- consumer_group_regex_needed: builds the result of consumer_group_heartbeat() that asks the broker to resolve a pattern.
--
-- Tables:    assignable_topics (read).
--
-- PostgreSQL cannot bound the cost of a regular expression, and does not know the member's permissions.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_regex_needed(_regex text)
RETURNS pgcursus_internal.consumer_group_response
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _result consumer_group_response;
BEGIN
  _result.status := 'regex_needed';
  _result.regex := _regex;
  _result.all_topics := ARRAY(SELECT t.name FROM assignable_topics t ORDER BY t.name);
  RETURN _result;
END
$$;
