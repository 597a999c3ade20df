-- group_config_rules: returns the group configs, with their defaults and valid values.
--
-- Returns:   type     boolean, int, long, string or list, as DescribeConfigs reports it;
--            initial  the default;
--            min, max  the range of an int or long;
--            pattern, expected  for other types, a regular expression for the whole value, which ignores case, and its
--              description for error messages. NULL: any value.
--
-- A config needs only a row here to be validated, stored and described. Read it with group_config().
CREATE OR REPLACE FUNCTION pgcursus_internal.group_config_rules()
RETURNS TABLE (name text, type text, initial text, min bigint, max bigint, pattern text, expected text)
LANGUAGE sql IMMUTABLE
AS $$
  VALUES
    ('consumer.assignment.interval.ms', 'int', '0', 0, 15000, NULL, NULL),
    ('consumer.heartbeat.interval.ms', 'int', '5000', 100, 3600000, NULL, NULL),
    ('consumer.session.timeout.ms', 'int', '45000', 1000, 3600000, NULL, NULL),
    ('share.assignment.interval.ms', 'int', '0', 0::bigint, 2147483647::bigint, NULL, NULL),
    ('share.auto.offset.reset', 'string', 'latest', NULL, NULL,
     'latest|earliest|by_duration:P(?=.)([0-9]{1,6}D)?(T(?=.)([0-9]{1,9}H)?([0-9]{1,9}M)?([0-9]{1,9}([.][0-9]{1,9})?S)?)?',
     'latest, earliest, or by_duration: and an ISO 8601 duration such as PT1H'),
    ('share.delivery.count.limit', 'int', '5', 1, 10000, NULL, NULL),
    ('share.heartbeat.interval.ms', 'int', '5000', 100, 3600000, NULL, NULL),
    ('share.isolation.level', 'string', 'read_committed', NULL, NULL, 'read_committed|read_uncommitted',
     'read_committed or read_uncommitted'),
    ('share.ordered', 'boolean', 'false', NULL, NULL, 'true|false', 'true or false'),
    ('share.partition.max.record.locks', 'int', '2147483647', 1, 2147483647, NULL, NULL),
    ('share.paused', 'boolean', 'false', NULL, NULL, 'true|false', 'true or false'),
    ('share.record.lock.duration.ms', 'int', '30000', 1, 2147483647, NULL, NULL),
    ('share.renew.acknowledge.enable', 'boolean', 'true', NULL, NULL, 'true|false', 'true or false'),
    ('share.retention.hold.max.ms', 'long', '604800000', 0, 315360000000, NULL, NULL),
    ('share.retry.backoff.max.ms', 'long', '3600000', 0, 31536000000, NULL, NULL),
    ('share.retry.backoff.ms', 'long', '0', 0, 31536000000, NULL, NULL),
    ('share.session.timeout.ms', 'int', '45000', 1000, 3600000, NULL, NULL),
    ('streams.assignment.interval.ms', 'int', '1000', 0, 3600000, NULL, NULL),
    ('streams.assignor.name', 'string', 'sticky', NULL, NULL, 'sticky', 'sticky'),
    ('streams.heartbeat.interval.ms', 'int', '5000', 100, 3600000, NULL, NULL),
    ('streams.initial.rebalance.delay.ms', 'int', '3000', 0, 2147483647, NULL, NULL),
    ('streams.num.standby.replicas', 'int', '0', 0, 2, NULL, NULL),
    ('streams.rack.aware.assignment.tags', 'list', '', NULL, NULL, '([^,]{1,100}(,[^,]{1,100}){0,4})?',
     'at most 5 client tag keys, separated by commas'),
    ('streams.session.timeout.ms', 'int', '45000', 1000, 3600000, NULL, NULL)
$$;
