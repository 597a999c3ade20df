-- current_producer: the row of a transactional id.
--
-- Arguments: _transactional_id.
-- Returns:   the row, also when it has expired; none when the id was never known.
-- Errors:    none.
-- Tables:    producers (read).
--
-- The row changes with every transaction. It is looked for backwards, so that no old version is met; for the same reason
-- who updates it names its epoch. Without settings, so that PostgreSQL puts the query in place of the call.
CREATE OR REPLACE FUNCTION pgcursus.current_producer(_transactional_id text)
RETURNS SETOF pgcursus.producers
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.*
    FROM pgcursus.producers p
   WHERE p.transactional_id = _transactional_id
   ORDER BY p.producer_epoch DESC
   LIMIT 1
$$;
