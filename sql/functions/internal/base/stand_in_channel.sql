-- stand_in_channel: returns the channel on which publishers notify the caller of maintain() that relays the outbox.
--
-- Tables:    as topic_channel().
CREATE OR REPLACE FUNCTION pgcursus_internal.stand_in_channel()
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT pgcursus_internal.topic_channel('the stand-in')  -- no topic name has a space
$$;
