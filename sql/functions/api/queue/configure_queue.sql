-- configure_queue: sets the retry policy of a work queue, which need not exist yet.
--
-- Arguments: "group"       the queue's name. An omitted or NULL setting keeps its value;
--            max_attempts  the number of deliveries after which a job is dead-lettered, 1 to 10,000; initially 5;
--            lease         the lease of share consumers, and of take() without one; initially 30 seconds;
--            backoff       the delay after the first failure, which doubles with each further one; initially 1 second
--              for retry() and none for share consumers;
--            max_backoff   the cap on that delay; initially 1 hour, or backoff if that is longer;
--            max_hold      how long unsettled jobs hold back retention before they are dead-lettered; initially 7 days.
--              Only members of pgcursus_owner can raise it above that;
--            topic         subscribes the queue now, as a first take() would, so that its jobs are retained.
-- Returns:   the queue's name.
-- Example:   SELECT pgcursus.configure_queue('mailers', max_attempts => 10, backoff => '5 seconds');
-- Errors:    invalid_parameter_value for a value out of range, or if the group is not a queue; insufficient_privilege
--            unless the role may read all topics of the queue and set this max_hold; undefined_object for an unknown
--            topic.
-- Tables:    group_configs, group_definitions, queue_positions, lost_offsets (written).
--
-- The settings are also the share group's Kafka configs, and the view queue_configs shows them. They apply to all
-- topics of the queue, from the next delivery or failure on.
CREATE OR REPLACE FUNCTION pgcursus.configure_queue(
  "group" text, max_attempts int DEFAULT NULL, lease interval DEFAULT NULL, backoff interval DEFAULT NULL,
  max_backoff interval DEFAULT NULL, max_hold interval DEFAULT NULL, topic text DEFAULT NULL)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _hold_config CONSTANT text := 'share.retention.hold.max.ms';
  _hold_ms     CONSTANT numeric := round(extract(epoch FROM max_hold) * 1000);
  _hold_limit  CONSTANT bigint := greatest(group_config(configure_queue."group", _hold_config)::bigint,
                                           group_config_default(_hold_config)::bigint);
  _group       group_definitions;
  _topic       topic_definitions;
  _reason      text;
BEGIN
  PERFORM check_group_name(configure_queue."group");
  SELECT g.* INTO _group FROM group_definitions g WHERE g.name = configure_queue."group" AND g.registered;
  PERFORM readable_topic(t.name, NULL) FROM topic_definitions t WHERE t.name = ANY (_group.topics);
  IF _hold_ms > _hold_limit AND NOT pg_has_role(sql_role(), current_user, 'USAGE') THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('permission denied to raise max_hold of queue "%s" to "%s"', configure_queue."group", max_hold),
      DETAIL = format('A hold overrides the retention of the topic. Only members of role "%s" may set more than %s.',
                      current_user, justify_hours(_hold_limit * interval '1 millisecond'));
  END IF;
  IF configure_queue.topic IS NOT NULL THEN
    _topic := readable_records(configure_queue.topic, NULL);
    PERFORM ensure_queue(configure_queue."group", ARRAY[configure_queue.topic]);
  END IF;
  PERFORM FROM group_definitions g WHERE g.name = configure_queue."group" AND g.registered AND g.selector <> 'queue';
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', configure_queue."group");
  END IF;
  _reason := set_group_configs(configure_queue."group", jsonb_strip_nulls(jsonb_build_object(
    'share.delivery.count.limit', max_attempts,
    'share.record.lock.duration.ms', round(extract(epoch FROM lease) * 1000),
    'share.retry.backoff.ms', round(extract(epoch FROM backoff) * 1000),
    'share.retry.backoff.max.ms', round(extract(epoch FROM max_backoff) * 1000),
    _hold_config, _hold_ms)), false, false);
  IF _reason IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = _reason,
      HINT = 'Durations are stored in milliseconds, under the names of the share group configs.';
  END IF;
  IF configure_queue.topic IS NOT NULL THEN  -- taking no records sets the start offsets
    PERFORM
       FROM queue_policy(configure_queue."group") p,
            take_records(lock_queue(configure_queue."group", ARRAY[_topic.name]),
                         array_fill(_topic.log_id, ARRAY[_topic.partition_count]),
                         ARRAY(SELECT generate_series(0, _topic.partition_count - 1)),
                         '', 0, 0, p.lease_ms, false, 0, p);
    DELETE FROM lost_offsets l WHERE l.group_name = configure_queue."group" AND l.log_id = _topic.log_id;
  END IF;
  RETURN configure_queue."group";
END
$$;
