-- count_delayed_records: notes that the current transaction has added or removed delayed records.
--
-- Arguments: _log_id; _change  the number of records, negative if they were removed.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    delayed_count_changes (written), outbox_relay_idle (read).
--
-- It wakes an idle relay, which has to learn the new due time and update delayed_counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_delayed_records(_log_id bigint, _change int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _own CONSTANT jsonb := coalesce(nullif(current_setting('pgcursus.delayed_counts', true), ''), '{}')::jsonb;
BEGIN
  INSERT INTO delayed_count_changes (log_id, change) VALUES (_log_id, _change);
  -- For exceeded_delay_limit(): the transaction's own changes, by log.
  PERFORM set_config(
    'pgcursus.delayed_counts',
    (_own || jsonb_build_object(_log_id, coalesce((_own ->> _log_id::text)::bigint, 0) + _change))::text, true);
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
END
$$;
