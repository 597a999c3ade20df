-- topic_channel: the channel on which SQL sessions hear of a topic's records.
--
-- Arguments: _topic  its name.
-- Returns:   a name that tells nothing of the nodes' own channel, from which it is made.
-- Errors:    none.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus.topic_channel(_topic text)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT 'pgcursus_' || encode(sha256(convert_to(s.channel || ' ' || _topic, 'UTF8')), 'hex')::char(32)
    FROM pgcursus.cluster_settings s
$$;
