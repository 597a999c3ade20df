-- append_rejection: the message with which a topic rejects every append, or NULL if it accepts them.
--
-- Every path that writes to a topic asks this function, and passes the message on to its client. There is no SET clause,
-- and format() is not used, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_rejection(_topic pgcursus_internal.topic_definitions)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE
    WHEN _topic.is_importing
      THEN 'topic "' || _topic.name || '" is read-only until the cut-over of its import (pgcursus import --cut-over)'
  END
$$;
