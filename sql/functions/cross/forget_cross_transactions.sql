-- forget_cross_transactions: a step of removing transactions whose time is over, with the writes that still wait.
--
-- Arguments: none.
-- Returns:   done  rows removed; more  whether there may be others.
-- Errors:    none.
-- Tables:    cross_transactions, cross_writes (read, written).
--
-- A minute later, so that whoever is a little late hears why. Nothing can be added to them any more.
CREATE OR REPLACE FUNCTION pgcursus.forget_cross_transactions(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _limit   CONSTANT int := 1000;
  _over    text[] := ARRAY(SELECT t.transaction_id
                             FROM cross_transactions t
                            WHERE t.deadline < now() - interval '1 minute'
                            ORDER BY t.deadline
                            LIMIT _limit);
  _removed bigint;
BEGIN
  DELETE FROM cross_writes w
   WHERE (w.transaction_id, w.number) IN (SELECT o.transaction_id, o.number
                                            FROM cross_writes o
                                           WHERE o.transaction_id = ANY (_over)
                                           LIMIT _limit);
  GET DIAGNOSTICS done = ROW_COUNT;
  more := done = _limit;
  IF NOT more THEN
    DELETE FROM cross_transactions t WHERE t.transaction_id = ANY (_over);
    GET DIAGNOSTICS _removed = ROW_COUNT;
    done := done + _removed;
    more := _removed = _limit;
  END IF;
END
$$;
