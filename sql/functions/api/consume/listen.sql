-- listen: has the calling session notified when a topic gets records.
--
-- Arguments: topic.
-- Returns:   the name of the channel, for UNLISTEN. Notifications carry the topic's name.
-- Example:   SELECT pgcursus.listen('orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege when its policy denies reading.
-- Tables:    cluster_settings (read).
--
-- Takes effect when the caller commits, so look for records after that, and again at each notification; one comes
-- soon after the commit in any case. Several appends make one notification. Nobody who may not read the topic can hear
-- of it, as the name of the channel cannot be guessed. The lock tells wake_listeners() that somebody listens, and goes
-- with the session.
CREATE OR REPLACE FUNCTION pgcursus.listen(topic text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _topic   text := (readable_topic(listen.topic, NULL)).name;
  _channel text := topic_channel(_topic);
BEGIN
  PERFORM pg_advisory_lock_shared(1885823845, hashtext(_topic));
  EXECUTE format('LISTEN %I', _channel);
  RETURN _channel;
END
$$;
