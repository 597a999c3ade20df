-- configure_queue: sets the retry policy of a work queue, which need not exist yet.
--
-- Arguments: "group"       the queue's name. An omitted or NULL setting keeps its value;
--            max_attempts  the number of deliveries after which a job is dead-lettered, 1 to 10,000; initially 5;
--            lease         the lease of share consumers, and of take() without one; initially 30 seconds;
--            backoff       the delay after the first failure, which doubles with each further one; initially 1 second
--              for retry() and none for share consumers;
--            max_backoff   the cap on that delay; initially 1 hour, or backoff if that is longer;
--            max_hold      how long unsettled jobs hold back retention before they are dead-lettered; initially 7 days;
--            topic         subscribes the queue now, as a first take() would, so that its jobs are retained.
-- Returns:   the queue's name.
-- Example:   SELECT pgcursus.configure_queue('mailers', max_attempts => 10, backoff => '5 seconds');
-- Errors:    invalid_parameter_value for a value out of range, or if the group is not a queue; insufficient_privilege
--            unless the role may read all topics of the queue; undefined_object for an unknown topic.
-- Tables:    group_configs, group_definitions, queue_positions (written).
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
  _group  group_definitions;
  _topic  topic_definitions;
  _reason text;
BEGIN
  PERFORM check_group_name(configure_queue."group");
  SELECT g.* INTO _group FROM group_definitions g WHERE g.name = configure_queue."group" AND g.registered;
  PERFORM readable_topic(t.name, NULL) FROM topic_definitions t WHERE t.name = ANY (_group.topics);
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
    'share.retention.hold.max.ms', round(extract(epoch FROM max_hold) * 1000))), false, false);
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
  END IF;
  RETURN configure_queue."group";
END
$$;
