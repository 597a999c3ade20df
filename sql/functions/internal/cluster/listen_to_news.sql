-- listen_to_news: makes the calling session hear what announce() tells.
--
-- Arguments: none.
-- Returns:   nothing. Notifications come on channels whose names end with _ and the kind.
-- Errors:    none.
-- Tables:    cluster_settings (read).
--
-- A function, so that the name of the channel stands in no statement that others might see.
CREATE OR REPLACE FUNCTION pgcursus.listen_to_news()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _channel text;
BEGIN
  SELECT s.channel INTO _channel FROM cluster_settings s;
  EXECUTE format('LISTEN %I', _channel || '_control');
  EXECUTE format('LISTEN %I', _channel || '_append');
END
$$;
