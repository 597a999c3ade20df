-- held_outbox_records: the first _limit held records of a partition, in id order; NULL: all.
--
-- Tables:    outbox_records (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.held_outbox_records(_hold pgcursus_internal.outbox_hold, _limit int)
RETURNS SETOF pgcursus_internal.outbox_records
LANGUAGE sql STABLE
AS $$
  -- Only the index of held records has this order. With "=", the planner could take the primary key.
  SELECT s.*
    FROM pgcursus_internal.outbox_records s
   WHERE s.is_held AND s.log_id = ANY (ARRAY[(_hold).log_id]) AND s.partition = (_hold).partition AND s.id >= (_hold).first_id
   ORDER BY s.log_id, s.id
   LIMIT _limit
$$;
