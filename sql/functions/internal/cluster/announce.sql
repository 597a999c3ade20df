-- announce: tells all nodes something, once the calling transaction has committed.
--
-- Arguments: _kind     'control' (a word that names the news, and what it is about) or 'append' (how
--              far partitions reach);
--            _payload  less than 8000 bytes.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    cluster_settings, node_registrations (read).
CREATE OR REPLACE FUNCTION pgcursus.announce(_kind text, _payload text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM pg_notify(s.channel || '_' || _kind, _payload) FROM cluster_settings s;
  -- A node of an earlier release, which does not know the channel.
  IF EXISTS (SELECT FROM node_registrations n WHERE NOT n.knows_channel AND n.lost_at IS NULL) THEN
    PERFORM pg_notify('pgcursus_' || _kind, _payload);
  END IF;
END
$$;
