-- fail_packed_queue: reports to an SQL client that a packed topic cannot be a queue; see check_queue_topics().
--
-- Errors:    wrong_object_type.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_packed_queue(_topic text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'wrong_object_type',
    MESSAGE = format('topic "%s" cannot be used as a queue, because it has pgcursus.storage.format=packed', _topic);
END
$$;
