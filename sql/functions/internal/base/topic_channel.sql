-- topic_channel: returns the notification channel of a topic, for SQL clients.
--
-- Tables:    cluster_settings (read).
--
-- The name is a hash, so it does not reveal the brokers' secret channel.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_channel(_topic text)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT 'pgcursus_' || encode(sha256(convert_to(s.channel || ' ' || _topic, 'UTF8')), 'hex')::char(32)
            FROM pgcursus_internal.cluster_settings s);
END
$$;
