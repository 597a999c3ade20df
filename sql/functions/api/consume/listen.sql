-- listen: subscribes the session to notifications about new records in a topic.
--
-- Arguments: topic.
-- Returns:   the channel name, for UNLISTEN. The payload of each notification is the topic name.
-- Example:   SELECT pgcursus.listen('orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic.
-- Tables:    cluster_settings (read).
--
-- It takes effect at commit. Poll for records after the commit and after each notification; one notification always
-- follows soon after the commit. Several appends may share a notification. The channel name cannot be guessed, so roles
-- without read access cannot listen. LISTEN on the channel alone is not enough: notifications are sent only while a
-- session that has called listen() is open and keeps the session-level advisory lock that the call takes.
CREATE OR REPLACE FUNCTION pgcursus.listen(topic text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.listen_as(pgcursus_internal.caller_ticket(), topic);
END
$$;
