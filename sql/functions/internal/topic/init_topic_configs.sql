-- init_topic_configs: sets the configs of a topic that the caller has just created.
--
-- Arguments: as set_topic_configs().
-- Errors:    PC001 invalid_topic_policy {field, reason} if the topic is packed, but SQL would have to read its records;
--            as set_topic_configs().
-- Tables:    topic_definitions (written), group_definitions, group_members, connector_definitions (read), and as
--            set_topic_configs().
--
-- Share consumers and sink connectors can name a topic that does not exist. ensure_queue() and check_connector() reject
-- them if the topic comes first.
CREATE OR REPLACE FUNCTION pgcursus_internal.init_topic_configs(
  _topic text, _columns jsonb, _configs jsonb, _default_cleanup_policy text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _is_packed CONSTANT boolean := selects_packed_format(_configs);
  _blocker   text;
BEGIN
  IF _is_packed THEN
    _blocker := coalesce(
      CASE WHEN dead_letter_topic_name(_topic, '') IS NULL THEN 'it is a dead-letter topic' END,
      (SELECT format('share group "%s" subscribes to it', min(g.name))
         FROM group_definitions g
         JOIN group_members m USING (group_id)
        WHERE g.selector = 'queue' AND _topic = ANY (m.topics)
       HAVING count(*) > 0),
      (SELECT format('sink connector "%s" reads it', min(c.name))
         FROM connector_definitions c, connector_settings(c.config) s
        WHERE s.type = 'sink' AND _topic = ANY (s.topics)
       HAVING count(*) > 0));
    IF _blocker IS NOT NULL THEN
      PERFORM raise_error('invalid_topic_policy', jsonb_build_object(
        'field', 'pgcursus.storage.format',
        'reason', format('topic "%s" cannot have pgcursus.storage.format=packed, because %s', _topic, _blocker)));
    END IF;
    -- The policy is delete for now, to satisfy the constraint. set_topic_configs() rejects a default that compacts.
    _columns := '{"cleanup_policy": null}' || _columns;
  END IF;
  UPDATE topic_definitions t
     SET uses_configs = true, is_packed = _is_packed,
         cleanup_policy = CASE WHEN _is_packed THEN 'delete' ELSE t.cleanup_policy END
   WHERE t.name = _topic;
  PERFORM set_topic_configs(_topic, _columns, _configs, _default_cleanup_policy, false, false);
END
$$;
