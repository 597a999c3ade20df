-- fail_append_stream: raises the append_stream() error for a rejected result of append_events().
--
-- Errors:    as append_stream().
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_append_stream(
  _result pgcursus_internal.append_events_result, _expected_version bigint, _topic text)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  CASE coalesce(_result.event_statuses[1], _result.status)
    WHEN 'version_conflict' THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('version_conflict: the stream is at version %s, so version %s cannot be appended',
                         _result.event_values[1], _expected_version),
        DETAIL = jsonb_build_object('current', _result.event_values[1],
                                    'expected', _expected_version)::text,
        HINT = 'Read the stream again and retry with the next version.';
    WHEN 'version_taken' THEN
      RAISE EXCEPTION USING ERRCODE = 'unique_violation',
        MESSAGE = format('a different event with version %s already exists', _expected_version);
    WHEN 'event_id_taken' THEN
      RAISE EXCEPTION USING ERRCODE = 'unique_violation',
        MESSAGE = 'a different event with this event ID already exists in the partition';
    WHEN 'original_removed' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('cannot check for a duplicate: the event with version %s has been removed', _expected_version);
    WHEN 'stream_reserved' THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = 'an open transaction has appended to the stream',
        HINT = 'Retry after that transaction has ended.';
    WHEN 'stale_epoch' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('producer fenced: the current epoch is %s', _result.current_value);
    WHEN 'sequence_gap', 'wrong_first_sequence' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('out-of-order sequence number: expected %s, got %s', _result.expected_value,
                         _result.current_value);
    WHEN 'original_unknown' THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = 'the sequence number was already used for a different event';
    ELSE
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('topic "%s" was altered or appended to concurrently', _topic),
        HINT = 'Retry the transaction.';
  END CASE;
END
$$;
