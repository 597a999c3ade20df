-- set_queue_start: sets where a queue, which need not exist yet, starts in new partitions.
--
-- Arguments: _from_end  true: the log end; false: the log start; NULL: as the worker requests.
-- Tables:    queue_settings (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_queue_start(_group text, _from_end boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _from_end IS NULL THEN
    DELETE FROM queue_settings s WHERE s.group_name = _group;
  ELSE
    INSERT INTO queue_settings (group_name, from_end) VALUES (_group, _from_end)
        ON CONFLICT (group_name) DO UPDATE SET from_end = excluded.from_end;
  END IF;
  PERFORM audit('alter_group_configs', 'group', _group, jsonb_build_object('from_end', _from_end));
END
$$;
