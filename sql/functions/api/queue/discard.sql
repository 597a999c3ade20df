-- discard: gives up on dead letters, which then leave the view dead_letters and cannot be redriven.
--
-- Arguments: "group", topic  as in redrive(); ids  the jobs, from the column id of dead_letters.
-- Returns:   the number of dead letters discarded. Their jobs become cancelled.
-- Example:   SELECT pgcursus.discard('mailers', 'mails', ids => '{17, 42}');
-- Errors:    as redrive().
-- Tables:    as settle_dead_letters().
--
-- The records stay in the dead-letter topic until retention removes them.
CREATE OR REPLACE FUNCTION pgcursus.discard("group" text, topic text, ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_dead_letters_as(pgcursus_internal.caller_ticket(), "group", topic, 'discard', coalesce(ids, '{}'));
END
$$;
