-- Failing a transaction whose statement has not fetched all records of consume().
--
-- Problem
--   consume() stores the group's offset before it returns its records, and a function cannot see the LIMIT of its query. LIMIT,
--   EXISTS and SELECT INTO stop after the first rows, so the other records would be consumed unseen.
--
-- Design
--   consume_as() calls begin_batch() for a result of several records, and returns its ID with the last one. PostgreSQL inlines
--   consume(), whose filter calls end_batch() when the statement fetches that record. A deferred trigger fails the commit if
--   it has not.
--
--   Committing only the fetched records would not be safe: PL/pgSQL and drivers fetch rows ahead of the code that processes them.
--
-- Invariants
--   * No row of unfetched_batches is committed.

-- begin_batch: notes that the statement has to fetch several records, and returns the ID for end_batch().
--
-- Tables:    unfetched_batches (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_batch(_group text, _count int)
RETURNS uuid
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _id uuid;
BEGIN
  SET CONSTRAINTS pgcursus_internal.batch_was_fetched DEFERRED;  -- the application may have made all constraints immediate
  INSERT INTO unfetched_batches (group_name, record_count) VALUES (_group, _count) RETURNING id INTO _id;
  RETURN _id;
END
$$;

-- end_batch: notes that the statement has fetched the last record of a batch, and returns true.
--
-- Errors:    invalid_transaction_termination, object_not_in_prerequisite_state.
-- Tables:    unfetched_batches (written).
--
-- COMMIT and ROLLBACK in a PL/pgSQL loop first fetch its remaining rows, which only the call stack reveals. A rescan calls it again.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_batch(_id uuid)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _stack pg_catalog.text;
BEGIN
  GET DIAGNOSTICS _stack = PG_CONTEXT;
  IF split_part(_stack, E'\n', 2) ~ 'PL/pgSQL.* (COMMIT|ROLLBACK)$' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_termination',
      MESSAGE = 'cannot end the transaction before the last record of a loop over consume()',
      HINT = 'Commit after the loop, or call consume() with max_records => 1 for each record.';
  END IF;
  UPDATE unfetched_batches b SET is_fetched = true WHERE b.id = _id;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', HINT = 'Fetch from the cursor before you set a savepoint.',
      MESSAGE = 'cannot fetch the records of a call of consume() that was rolled back';
  END IF;
  RETURN true;
END
$$;

-- check_batch_was_fetched: the deferred trigger of unfetched_batches.
--
-- Errors:    object_not_in_prerequisite_state.
-- Tables:    unfetched_batches (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_batch_was_fetched()
RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  DELETE FROM unfetched_batches b WHERE b.id = NEW.id AND b.is_fetched;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('a statement has not fetched all %s records that consume() returned for group "%s": use max_records instead of LIMIT',
                       NEW.record_count, NEW.group_name),
      DETAIL = 'The transaction would have consumed the others unseen. EXISTS, IN, SELECT INTO and a cursor can also stop early.';
  END IF;
  RETURN NULL;
END
$$;
