-- scan_dead_letters: a step of page_of_jobs() through a queue's dead letters, newest first.
--
-- Arguments: _letters  the dead-letter topic; _event_type  NULL: any; _count  how many records to examine;
--            _before  the last record that was examined: its offset, or its negated ID in the outbox. NULL: none.
-- Returns:   as page_of_jobs() describes. The position is 0 and such a _before.
-- Tables:    as next_outbox_ids(), locate_record(), dead_letter_offsets() and dead_jobs().
--
-- settle_dead_letters() appends all dead letters in the outbox, so a position there may have to be followed into the log.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_dead_letters(
  _group text, _letters pgcursus_internal.topic_definitions, _event_type text, _before bigint, _count int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _outbox record;
  _logged record;
  _last   bigint;
BEGIN
  IF _before IS NULL OR _before < 0 THEN
    _outbox := next_outbox_ids(_letters.log_id, coalesce(-_before, 9223372036854775807), true, _count);
    IF _outbox.examined_to IS NOT NULL THEN
      RETURN QUERY SELECT d.job, 0::bigint, -d.outbox_id FROM dead_jobs(_group, _letters, _outbox.ids, '{}', _event_type) d ORDER BY 3;
      RETURN QUERY SELECT NULL::job_details, 0::bigint, -_outbox.examined_to;
      RETURN;
    END IF;
    _before := (locate_record(_letters.log_id, -_before))."offset";
  END IF;
  _logged := dead_letter_offsets(_group, _letters.log_id, _before, _count);
  _last := coalesce(_logged.stopped_at, CASE WHEN NOT isempty(_logged.offsets) THEN 0 END);
  IF _last IS NOT NULL THEN
    RETURN QUERY
    SELECT d.job, 0::bigint, d.record_offset
      FROM dead_jobs(_group, _letters, '{}', _logged.offsets, _event_type) d
     ORDER BY 3 DESC;
    RETURN QUERY SELECT NULL::job_details, 0::bigint, _last;
  END IF;
END
$$;
