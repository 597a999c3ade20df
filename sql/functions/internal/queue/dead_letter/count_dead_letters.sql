-- count_dead_letters: counts the dead letters of a queue that have not been redriven or discarded.
--
-- Arguments: _letters  the dead-letter topic, which need not exist.
-- Returns:   dead_letters  includes forged ones; has_more  it is a lower bound.
-- Tables:    topic_definitions (read), and as dead_letter_offsets() and unrelayed_records().
--
-- A call examines at most 10,000 records in the log, and as many in the outbox.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_dead_letters(
  _group text, _letters text, OUT dead_letters bigint, OUT has_more boolean)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_count CONSTANT int := 10000;
  _log_id    CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _letters);
BEGIN
  IF _log_id IS NULL THEN
    SELECT 0::bigint, false INTO dead_letters, has_more;
    RETURN;
  END IF;
  SELECT count_offsets(l.offsets) + o.own, l.stopped_at IS NOT NULL OR o.examined = _max_count
    INTO dead_letters, has_more
    FROM dead_letter_offsets(_group, _log_id, NULL, _max_count) l,
         (SELECT count(*) AS examined, count(*) FILTER (WHERE has_failed_in(r.headers, _group)) AS own
            FROM (SELECT u.headers FROM unrelayed_records(_log_id, 0) u LIMIT _max_count) r) o;
END
$$;
