-- fail_packed_topic: reports that SQL cannot read the records of a packed topic.
--
-- Returns:   never. The result type lets the view records call it in place of the topic's records.
-- Errors:    wrong_object_type.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_packed_topic(_topic text)
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'wrong_object_type',
    MESSAGE = format('SQL cannot read the records of topic "%s", because it has pgcursus.storage.format=packed', _topic),
    HINT = 'Read it through a broker. In a query on pgcursus.records, exclude it with a condition such as topic = ''name''.';
END
$$;
