-- list_transactions: the unfinished transactions, oldest first.
--
-- Arguments: _limit.
-- Returns:   rows of the view transactions, with the age in milliseconds.
-- Errors:    none.
-- Tables:    the view transactions.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_transactions(_limit bigint)
RETURNS TABLE (
  transactional_id text, producer_id text, producer_epoch bigint, state text, age_ms bigint,
  messages bigint, offsets bigint, holds_back bigint, touched text[])
LANGUAGE sql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT x.transactional_id, x.producer_id, x.producer_epoch, x.state,
         floor(extract(epoch FROM x.age) * 1000)::bigint, x.messages, x.offsets, x.blocked_records,
         x.partitions
    FROM every_transaction x
   WHERE x.state IN ('open', 'prepare_commit', 'prepare_abort')
   ORDER BY x.begun_at
   LIMIT _limit
$$;
