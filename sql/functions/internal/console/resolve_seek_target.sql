-- resolve_seek_target: resolves a seek target to one offset per partition.
--
-- Arguments: _earliest, _latest  the bounds of each partition, in order;
--            _at  a target as in reset_offset().
-- Errors:    PC001 offsets_rejected {reason} for an invalid target.
-- Tables:    as offset_appended_at().
CREATE OR REPLACE FUNCTION pgcursus_internal.resolve_seek_target(_log_id bigint, _earliest bigint[], _latest bigint[], _at text)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _time timestamptz;
BEGIN
  IF _at = 'earliest' THEN
    RETURN _earliest;
  ELSIF _at = 'latest' THEN
    RETURN _latest;
  ELSIF _at ~ '^[0-9]{1,18}$' THEN
    RETURN array_fill(_at::bigint, ARRAY[cardinality(_earliest)]);
  END IF;
  BEGIN
    _time := CASE WHEN _at ~ '^[0-9]{1,2}:[0-9]{2}(:[0-9]{2})?$' THEN (current_date + _at::time)::timestamptz
                  WHEN _at COLLATE "C" ~* ' ago$' THEN now() + _at::interval
                  ELSE _at::timestamptz END;
  EXCEPTION WHEN data_exception THEN
    PERFORM raise_error('offsets_rejected', jsonb_build_object('reason', format(
      'invalid offset or time "%s"', _at)));
  END;
  RETURN (SELECT array_agg(offset_appended_at(_log_id, (p.n - 1)::int, p.earliest, p.latest, _time) ORDER BY p.n)
            FROM unnest(_earliest, _latest) WITH ORDINALITY AS p (earliest, latest, n));
END
$$;
