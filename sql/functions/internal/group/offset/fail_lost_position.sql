-- fail_lost_position: raises the error for a group that could only continue by repeating or skipping records.
--
-- Errors:    object_not_in_prerequisite_state.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_lost_position(_group text, _topic text, _partition int, _reason text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
    MESSAGE = format('group "%s" cannot continue in partition %s of topic "%s": %s', _group, _partition, _topic, _reason),
    HINT = 'Choose where it continues, with commit_offset() or reset_offset().';
END
$$;
