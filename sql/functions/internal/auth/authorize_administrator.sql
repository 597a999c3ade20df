-- authorize_administrator: raises an error unless the role that a ticket proves may execute an administrative function.
-- Arguments: _function  the public function, such as pgcursus.create_topic.
-- Errors:    insufficient_privilege; as verified_caller().
-- Tables:    as verified_caller().
-- The public function runs as its caller, so that audit() can name that role. Every reader and writer can execute the
-- function that implements it, so that a grant on the public function is enough for them. This check is what keeps
-- the others out. As with any GRANT, only the role of the calling code counts, and not that of the session.
CREATE OR REPLACE FUNCTION pgcursus_internal.authorize_administrator(_ticket text, _function regproc)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM verified_caller(_ticket);
  IF has_function_privilege(substr(_ticket, 65), _function, 'EXECUTE') IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('permission denied for function %s', _function);
  END IF;
END
$$;
