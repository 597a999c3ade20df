-- list_subjects: lists the subjects with a prefix, in bytewise order. A subject is deleted if all its versions are.
--
-- Tables:    subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_subjects(_prefix text, _with_deleted boolean, _only_deleted boolean)
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT v.subject
    FROM subject_versions v
   WHERE starts_with(v.subject, _prefix)
   GROUP BY v.subject
  HAVING CASE WHEN _only_deleted THEN bool_and(v.is_deleted) ELSE _with_deleted OR NOT bool_and(v.is_deleted) END
   ORDER BY v.subject
$$;
