-- force_synchronous_commit: makes this transaction's commit wait as synchronous_commit says, even if it changes
-- nothing.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    read_only_sql_transaction.
-- Tables:    commit_barrier (written).
--
-- A call that finds its work already done may be looking at a commit that only the primary has: PostgreSQL makes a
-- commit visible when its wait for the standby is cancelled, and after a restart. A commit waits only if its
-- transaction has an id and has written WAL (RecordTransactionCommit()), and setval() causes both. It leaves no dead
-- row, blocks no other transaction and is invisible to logical decoding. WAL is replicated in order, so the wait covers
-- every commit that this transaction has seen.
CREATE OR REPLACE FUNCTION pgcursus_internal.force_synchronous_commit()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_catalog.setval('pgcursus_internal.commit_barrier', 1);
END
$$;
