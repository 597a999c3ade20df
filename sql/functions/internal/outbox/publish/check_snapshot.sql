-- check_snapshot: above READ COMMITTED, verifies that the snapshot is recent enough for an append.
--
-- Errors:    serialization_failure if rows were removed or the storage tables rotated after the snapshot. The primary
--            key could not detect reused offsets in either case.
-- Tables:    partition_states, storage_tables (locked, above READ COMMITTED).
--
-- The locks prevent removal from the partition until the transaction ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_snapshot(_log_id bigint, _partition int)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition FOR SHARE;
    PERFORM FROM storage_tables s WHERE s.state = 'newest' FOR KEY SHARE;
  END IF;
END
$$;
