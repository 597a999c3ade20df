-- set_queue: says where a work queue begins in partitions that it has had nothing of.
--
-- Arguments: _group     its name, which is valid; there may be no such group yet;
--            _from_end  with what is appended from then on, or else with the earliest record; NULL: as its workers ask.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    queue_settings (written).
CREATE OR REPLACE FUNCTION pgcursus.set_queue(_group text, _from_end boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _from_end IS NULL THEN
    DELETE FROM queue_settings s WHERE s.group_name = _group;
  ELSE
    INSERT INTO queue_settings (group_name, from_end) VALUES (_group, _from_end)
        ON CONFLICT (group_name) DO UPDATE SET from_end = excluded.from_end;
  END IF;
END
$$;
