-- trim_backoff_ends: as trim_available(), for backoff_ends of a position.
--
-- Tables:    queue_deliveries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_backoff_ends(_position pgcursus_internal.queue_positions)
RETURNS tstzmultirange
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_rows CONSTANT int := 8;
BEGIN
  RETURN (SELECT coalesce(range_agg(backoff_end(f.available_at)), '{}')
                 + CASE WHEN count(*) < _max_rows THEN '{}'
                        ELSE _position.backoff_ends * multirange(tstzrange(max(f.available_at), NULL)) END
            FROM (SELECT d.available_at FROM backoffs_in(_position, _position.backoff_ends) d LIMIT _max_rows) f);
END
$$;
