-- require_group_topic: like check_group_topic(), for a group row that the caller has already read.
--
-- Errors:    PC001 topic_needed if _topic is NULL and the group is unknown or has a single topic;
--            topic_not_assigned_to_group, with wrong_topic_fields().
CREATE OR REPLACE FUNCTION pgcursus_internal.require_group_topic(_group pgcursus_internal.group_definitions, _topic text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _topic IS NULL THEN
    IF _group.registered IS NOT TRUE OR _group.selector = 'topic' THEN
      PERFORM raise_error('topic_needed', '{}');
    END IF;
  ELSIF _group.registered AND _topic <> ALL (_group.topics) THEN
    PERFORM raise_error('topic_not_assigned_to_group', wrong_topic_fields(_group.selector, _group.topics, _topic));
  END IF;
END
$$;
