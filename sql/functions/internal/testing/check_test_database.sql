-- check_test_database: rejects a call to a function that is safe only in a test database.
--
-- Arguments: _function  its name, for the message.
-- Errors:    object_not_in_prerequisite_state unless set_test_database() has marked the database, or above READ
--            COMMITTED, where the commits of a previous lock holder would be invisible.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_test_database(_function text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM cluster_settings s WHERE s.test_mark = test_database_mark()) THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('cannot call %s() because database "%s" is not a test database', _function, current_database()),
      HINT = 'If the database is used only for tests, its owner can run: SELECT pgcursus.set_test_database()';
  ELSIF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('%s() requires isolation level READ COMMITTED', _function);
  END IF;
END
$$;
