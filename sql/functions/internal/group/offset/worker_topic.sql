-- worker_topic: returns the definition of a topic that the calling role may consume.
--
-- Errors:    as readable_records(); insufficient_privilege if the role may not execute read();
--            object_not_in_prerequisite_state above READ COMMITTED.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.worker_topic(_topic text)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'consume() and take() require isolation level READ COMMITTED',
      HINT = 'An older snapshot would not show the offsets committed by other workers.';
  ELSIF NOT has_function_privilege(sql_role(), 'pgcursus.read(text, int, bigint, int, text)'::regprocedure, 'EXECUTE') THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('role "%s" is not allowed to read records', sql_role()),
      HINT = 'consume() and take() require the privileges of both pgcursus_reader and pgcursus_writer.';
  END IF;
  RETURN readable_records(_topic, NULL);
END
$$;
