-- redrive_selected: the overload of redrive() for the dead letters of some jobs. See redrive.sql.
CREATE OR REPLACE FUNCTION pgcursus.redrive("group" text, topic text, ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_dead_letters_as(pgcursus_internal.caller_ticket(), "group", topic, 'redrive', coalesce(ids, '{}'));
END
$$;
