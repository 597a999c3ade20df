-- list_subject_versions: lists the version numbers of a subject in ascending order.
--
-- Errors:    PC001 subject_not_found {subject} if none matches.
-- Tables:    subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_subject_versions(_subject text, _with_deleted boolean, _only_deleted boolean)
RETURNS SETOF int
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
    SELECT v.version
      FROM subject_versions v
     WHERE v.subject = _subject AND CASE WHEN _only_deleted THEN v.is_deleted ELSE _with_deleted OR NOT v.is_deleted END
     ORDER BY v.version;
  IF NOT FOUND THEN
    PERFORM raise_error('subject_not_found', jsonb_build_object('subject', _subject));
  END IF;
END
$$;
