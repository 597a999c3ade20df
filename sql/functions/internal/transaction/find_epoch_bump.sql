-- find_epoch_bump: recognises the retry of a request that bumps the epoch (InitProducerId, EndTxn v5).
--
-- Arguments: _transactional_id, _producer, _epoch  as check_producer_epoch().
-- Returns:   the row of producers, if the latest bump was requested with this producer id and epoch, and no transaction
--            has begun since. While `fenced` is set the bump is not complete.
-- Errors:    none.
-- Tables:    producers, transaction_states (read).
--
-- No SET clause, so that PostgreSQL inlines the query.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_epoch_bump(_transactional_id text, _producer bigint, _epoch bigint)
RETURNS SETOF pgcursus_internal.producers
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.*
    FROM pgcursus_internal.current_producer(_transactional_id) p
   WHERE NOT p.expired AND p.previous_epoch % 32768 = _epoch
     AND pgcursus_internal.producer_number(p.producer_id, p.previous_epoch) = _producer
     AND (p.fenced OR NOT EXISTS (SELECT
                                    FROM pgcursus_internal.transaction_states t
                                   WHERE t.transactional_id = p.transactional_id AND t.producer_epoch = p.producer_epoch))
$$;
