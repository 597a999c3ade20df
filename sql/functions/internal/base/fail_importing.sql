-- fail_importing: rejects a write to a topic that is being imported.
--
-- Returns:   never.
-- Errors:    object_not_in_prerequisite_state.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_importing(_topic text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
    MESSAGE = format('topic "%s" is read-only until the cut-over of its import', _topic),
    HINT = 'Run pgcursus import --cut-over.';
END
$$;
