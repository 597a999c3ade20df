-- current_producer: the row of producers for a transactional id.
--
-- Arguments: _transactional_id.
-- Returns:   the row, even if expired; none for an unknown id.
-- Errors:    none.
-- Tables:    producers (read).
--
-- The row changes with every transaction. The backward index scan avoids its dead versions, and updates specify the
-- epoch for the same reason. No SET clause, so that PostgreSQL inlines the query.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_producer(_transactional_id text)
RETURNS SETOF pgcursus_internal.producers
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.*
    FROM pgcursus_internal.producers p
   WHERE p.transactional_id = _transactional_id
   ORDER BY p.producer_epoch DESC
   LIMIT 1
$$;
