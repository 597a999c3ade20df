-- check_declared_queue: rejects a queue that the config pgcursus.declared.queues of one of its topics does not list.
--
-- Errors:    for a broker, PC001 topic_rejected {topic, reason}; for an SQL client, invalid_parameter_value.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_declared_queue(_group text, _topics text[])
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _topic  text;
  _reason text;
BEGIN
  SELECT t.name, format('queue "%s" is not declared for topic "%s", which allows %s', _group, t.name,
                        CASE q WHEN '{}' THEN 'no queues' ELSE 'only "' || array_to_string(q, '", "') || '"' END)
    INTO _topic, _reason
    FROM topic_definitions t, declared_queues(t.configs) q
   WHERE t.name = ANY (_topics) AND _group <> ALL (q)
   ORDER BY t.name
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN;
  ELSIF current_setting('pgcursus.log_epoch', true) <> '' THEN  -- a broker; see check_log_epoch()
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', _reason));
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = _reason,
    HINT = 'Correct the name, or add it to the topic config pgcursus.declared.queues.';
END
$$;
