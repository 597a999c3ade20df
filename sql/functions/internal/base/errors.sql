-- Rejecting a call: errors for brokers, and the checks for an incomplete database.
--
-- Problem
--   One function serves several protocols, so it cannot raise any protocol's error codes. Every call must also be
--   rejected while a dump is being restored: the functions exist before the rows do, and a record whose topic is still
--   missing looks deleted.
--
-- Design
--   raise_error() raises SQLSTATE PC001 with the name of the error and its details, which each protocol maps to its own
--   code.
--
--   is_restore_complete() tests the sizes of two relations that a restore fills last. check_restore_is_complete() raises
--   the error, and check_initial_rows() has a better one for a schema-only dump.
--
-- Invariants
--   * The message of a PC001 error is exactly the name of the error, and its detail is JSON. Brokers and exception
--     handlers parse both.
--   * Every table in pgcursus_internal has an index. has_all_indexes() takes a table without one as the sign of an
--     unfinished restore.

-- raise_error: raises a broker error, which each protocol maps to its own error code.
--
-- Arguments: _code    a name from broker/db/error_code.h, such as 'wrong_generation';
--            _fields  the details of the error.
-- Errors:    PC001, MESSAGE = _code, DETAIL = _fields as JSON.
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_error(_code text, _fields jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'PC001', MESSAGE = _code, DETAIL = _fields::text;
END
$$;

-- check_effects_shown: fails if an operation would do more than its preview has shown.
--
-- Arguments: _effects  the operation's effects now, from the function that also serves its preview;
--            _shown    the array of effects that the preview returned, or NULL if the caller sets no bound.
-- Errors:    PC001 effects_changed {reason}.
--
-- Effects are compared by their kind and name. A reminder of the kind wal follows from the others.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_effects_shown(_effects pgcursus_internal.effect[], _shown jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM raise_error('effects_changed', jsonb_build_object('reason', left(string_agg(n.message, ' '), 800)))
     FROM (SELECT e.kind, e.name, sum(e.count) AS count, string_agg(e.message, ' ') AS message
             FROM unnest(_effects) e
            WHERE e.kind <> 'wal'
            GROUP BY e.kind, e.name) n
     LEFT JOIN (SELECT e.kind, e.name, sum(e.count) AS count
                  FROM jsonb_populate_recordset(NULL::effect, _shown) e
                 GROUP BY e.kind, e.name) s ON s.kind = n.kind AND coalesce(s.name, '') = coalesce(n.name, '')
    WHERE _shown IS NOT NULL AND (s.kind IS NULL OR n.count > coalesce(s.count, 0))
   HAVING count(*) > 0;
END
$$;

-- check_initial_rows: fails during a restore, and in a schema-only dump that has not been migrated.
--
-- Errors:    object_not_in_prerequisite_state.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_initial_rows()
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM cluster_settings) AND has_all_indexes() THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'the tables of pgcursus are empty, as in a schema-only dump',
      HINT = 'Run "pgcursusd migrate", or start a broker.';
  END IF;
  PERFORM check_restore_is_complete();
END
$$;

-- check_restore_is_complete: fails while a dump is being restored.
--
-- Errors:    object_not_in_prerequisite_state.
-- Tables:    as is_restore_complete().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_restore_is_complete()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT pgcursus_internal.is_restore_complete() THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('pgcursus cannot be used during a restore of database "%s"', current_database()),
      DETAIL = 'Some of its tables may not have their rows yet.',
      HINT = 'Wait for the restore to finish. If it has failed, repeat it. After a schema-only dump, run "pgcursusd migrate".';
  END IF;
END
$$;

-- is_restore_complete: whether the tables have all their rows, which is false while a dump is being restored.
--
-- Tables:    restore_marker, zz_last_table, pg_class (read).
--
-- A restore creates the functions first, and then loads one table after another. A record whose topic is still missing looks
-- deleted, and so does a job whose record is missing. Nothing may act on such a database.
--
-- A table gets its indexes after its rows, so the data is complete once every table has an index. That test is too slow
-- for every call. A restore fills materialized views last of all, so a file size answers the question afterwards.
-- If the schema was restored first, the indexes precede the rows. The table that is loaded last then answers it.
--
-- Reading two file sizes still takes four system calls, so a session remembers a finished restore in its plan.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_restore_complete()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF pgcursus_internal.was_filled_when_planned('pgcursus_internal.zz_last_table')
     AND pgcursus_internal.was_filled_when_planned('pgcursus_internal.restore_marker') THEN
    RETURN true;
  END IF;
  RETURN pgcursus_internal.is_filled('pgcursus_internal.zz_last_table')
     AND (pgcursus_internal.is_filled('pgcursus_internal.restore_marker') OR pgcursus_internal.has_all_indexes());
END
$$;

-- reject_record_change: the action of the rules on the views records and raw_records, which cannot be changed.
--
-- Arguments: _command  INSERT, UPDATE or DELETE; _view  its name.
-- Errors:    feature_not_supported.
--
-- PostgreSQL's own error advises the user to create a trigger. An INSTEAD OF trigger cannot raise this one: with
-- session_replication_role = replica it does not fire, and an INSERT then succeeds without storing anything. A rule
-- does not apply in that mode either, but then the statement gets PostgreSQL's error.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_record_change(_command text, _view text)
RETURNS void
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RAISE feature_not_supported USING
    MESSAGE = format('%s is not supported on view "%s"', _command, _view),
    HINT = 'Add a record with pgcursus.publish(). Delete records with pgcursus.erase(), or the oldest with "pgcursus topic trim".';
END
$$;

-- is_filled (private): whether a relation has a page.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_filled(_relation regclass)
RETURNS boolean
LANGUAGE sql VOLATILE
RETURN pg_relation_size(_relation, 'main') > 0;

-- was_filled_when_planned (private): is_filled(), evaluated once for a plan.
--
-- It is declared IMMUTABLE so that the planner replaces it by its result. A relation loses its pages only by TRUNCATE, REFRESH,
-- VACUUM or DROP. Each invalidates every plan that has the relation as a regclass constant (fix_expr_common() in PostgreSQL's
-- setrefs.c), so only false can be outdated.
CREATE OR REPLACE FUNCTION pgcursus_internal.was_filled_when_planned(_relation regclass)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN pgcursus_internal.is_filled(_relation);
END
$$;

-- has_all_indexes (private): whether every table of the installation has an index; see is_restore_complete().
--
-- Tables:    pg_class (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.has_all_indexes()
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM pg_class c
                      WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r' AND NOT c.relhasindex);
END
$$;
