-- exceeded_delay_limit: tests whether a log has room for more delayed records.
--
-- Arguments: _log_id; _count  the number of new records.
-- Returns:   NULL if they fit, otherwise the value of max_delayed_records_per_topic.
-- Errors:    none.
-- Tables:    broker_limits, delayed_counts, delayed_count_changes (read).
--
-- It takes no lock, and its cost does not depend on the number of records. Concurrent transactions can therefore exceed
-- the limit together. Changes that the relay has not added up yet are read only near the limit, and only the latest.
CREATE OR REPLACE FUNCTION pgcursus_internal.exceeded_delay_limit(_log_id bigint, _count int)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _window    CONSTANT int := 1000;
  _uncounted bigint := (nullif(current_setting('pgcursus.delayed_counts', true), '')::jsonb ->> _log_id::text)::bigint;
  _limit     bigint;
  _room      bigint;
  _latest    bigint;
BEGIN
  SELECT l.max_delayed_records_per_topic,
         l.max_delayed_records_per_topic - _count - coalesce((
           SELECT c.record_count FROM delayed_counts c WHERE c.log_id = _log_id ORDER BY c.version DESC LIMIT 1), 0)
    INTO _limit, _room
    FROM broker_limits l
   WHERE l.is_only;
  IF _limit = 0 THEN
    RETURN NULL;
  ELSIF _room - greatest(_uncounted, 0) < _window THEN  -- any role can set the variable, so it never makes room
    _latest := pg_sequence_last_value('delayed_count_changes_id_seq');
    -- One statement, because the relay moves the changes from one table to the other.
    SELECT _limit - _count - coalesce((
             SELECT c.record_count FROM delayed_counts c WHERE c.log_id = _log_id ORDER BY c.version DESC LIMIT 1), 0),
           greatest(_uncounted, coalesce(sum(d.change), 0))
      INTO _room, _uncounted
      FROM delayed_count_changes d
     WHERE d.id > _latest - _window AND d.log_id = _log_id;
  END IF;
  RETURN CASE WHEN coalesce(_uncounted, 0) > _room THEN _limit END;
END
$$;
