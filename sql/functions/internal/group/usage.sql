-- The checks that nothing uses a group which is about to be deleted.
--
-- Problem
--   Only some users of a group are its members. SQL workers, REST clients and sink connectors never join, so their group
--   looks empty, and deleting it or its offsets would make them fail.
--
-- Design
--   There is one check for each kind of user. A worker of the Python package shares an advisory lock for each topic of its
--   queues; see presence_lock() in its _peers.py. Any other worker is visible only by the jobs that it is running.
--
-- Invariants
--   * Every check raises group_in_use, with a reason that is a whole sentence.

-- check_group_empty: rejects a locked group that has members.
--
-- Errors:    PC001 group_in_use {group, reason}.
-- Tables:    as is_group_occupied().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_empty(_g pgcursus_internal.group_definitions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF is_group_occupied(_g) THEN
    PERFORM reject_used_group(_g.name, 'active members');
  END IF;
END
$$;

-- check_no_workers: rejects a locked queue that has workers which are not members, in one of _topics.
--
-- Errors:    PC001 group_in_use {group, reason}.
-- Tables:    topic_definitions, queue_deliveries (read), and as count_python_workers().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_no_workers(_queue pgcursus_internal.group_definitions, _topics text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF count_python_workers(_queue.name, _topics) > 0 THEN
    PERFORM reject_used_group(_queue.name, 'workers');
  END IF;
  PERFORM
     FROM topic_definitions t
    CROSS JOIN generate_series(0, t.partition_count - 1) AS p (n)
    CROSS JOIN LATERAL (
       SELECT
         FROM queue_deliveries d
        WHERE d.log_id = t.log_id AND d.partition = p.n AND d.group_id = _queue.group_id AND d.leased_until > clock_timestamp()
        LIMIT 1) running
    WHERE t.name = ANY (_topics);
  IF FOUND THEN
    PERFORM reject_used_group(_queue.name, 'running jobs');
  END IF;
END
$$;

-- check_no_running_sink: rejects the group of a sink connector that is neither paused nor failed.
--
-- Errors:    PC001 group_in_use {group, reason}.
-- Tables:    connector_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_no_running_sink(_group text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM reject_used_group(_group, format('the running sink connector "%s"', c.name))
     FROM sink_of_group(_group) c
    WHERE c.state = 'running';
END
$$;

-- sink_of_group: returns the sink connector that keeps its offsets in a group, if there is one.
--
-- Tables:    connector_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_of_group(_group text)
RETURNS SETOF pgcursus_internal.connector_definitions
LANGUAGE sql STABLE
AS $$
  SELECT c.*
    FROM pgcursus_internal.connector_definitions c
   WHERE 'connect-' || c.name = _group AND c.config ->> 'connector.class' = 'pgcursus.FunctionSink'
$$;

-- count_python_workers: the number of workers of the Python package that serve a queue in one of _topics.
--
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.count_python_workers(_group text, _topics text[])
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT count(DISTINCT l.pid)
    FROM pg_locks l, unnest(_topics) AS t (name)
   WHERE l.locktype = 'advisory' AND l.classid = lock_class('python_worker') AND l.objsubid = 2
     AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
     AND l.objid::bigint = int_at(sha256(convert_to(t.name || ' ' || _group, 'UTF8')), 1) & 2147483647
$$;

-- reject_used_group: raises group_in_use for a group that has _users.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_used_group(_group text, _users text)
RETURNS void
LANGUAGE sql STABLE
AS $$
  SELECT raise_error('group_in_use', jsonb_build_object('group', _group, 'reason', format('Group "%s" has %s', _group, _users)))
$$;
