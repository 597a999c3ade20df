-- begin_deletions: chooses objects that a broker deletes from the store.
--
-- Arguments: _address  of the broker's store;
--            _lease_ms  the time after which another attempt may begin; _count  the maximum number.
-- Returns:   their keys; none if this database does not own the store.
-- Errors:    none.
-- Tables:    remote_objects (written), and as owns_remote_store() and deletion_horizon().
--
-- An upload whose lease has ended counts as retired, and can no longer be finished once it is chosen here.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_deletions(_address text, _lease_ms bigint, _count int)
RETURNS SETOF text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT owns_remote_store(_address) THEN
    RETURN;
  END IF;
  RETURN QUERY
  UPDATE remote_objects o SET (state, deleting_until) = ('retired', now() + bounded_interval(_lease_ms))
   WHERE o.ctid = ANY (ARRAY(
           SELECT r.ctid
             FROM remote_objects r
            WHERE r.retired_at <= (SELECT deletion_horizon()) AND (r.deleting_until > now()) IS NOT TRUE
            ORDER BY r.retired_at
            LIMIT _count
              FOR UPDATE SKIP LOCKED))
  RETURNING o.key::text;
END
$$;
