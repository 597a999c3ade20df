-- minimum_replicas: the in-sync replicas that acks=all requires on a topic.
-- Arguments: _minimum, _is_strict, _replication_factor  the topic's settings; _broker_minimum  as in required_replicas().
-- It is as volatile as required_replicas(), so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.minimum_replicas(
  _minimum int, _is_strict boolean, _replication_factor int, _broker_minimum int)
RETURNS int
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE WHEN _minimum > 1 AND NOT _is_strict
              THEN pgcursus_internal.required_replicas(_minimum, _replication_factor, _broker_minimum)
              ELSE coalesce(_minimum, _broker_minimum) END
$$;
