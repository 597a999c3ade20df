-- The locks of an erasure.
--
-- Problem
--   An erasure needs a topic's row, its queues and some of its partitions. A worker's transaction takes the same locks in any
--   order: it may append an event and then acknowledge its job, or take a job and then publish. Whatever order an erasure
--   chose, it could deadlock, and PostgreSQL would often make the worker the victim.
--
-- Design
--   An erasure waits without a limit only for its first lock. It waits for each other one for a fraction of deadlock_timeout. If
--   that is not enough, erase_records() releases them all and starts again, with the queue that was busy.
--
--   If the transactions of several queues are always longer than that, the attempts would never end. The time therefore grows.
--
-- Invariants
--   * A worker that waits for an erasure looks for a deadlock after deadlock_timeout. By then the erasure has its locks or has
--     released them, unless its wait has grown.

-- lock_for_erasure: waits for the transactions that may copy a topic's records or its dead letters, and excludes new ones.
--
-- Arguments: _topic; _first  the queue to lock first, or NULL; _failures  the earlier attempts that could not lock a queue.
-- Returns:   NULL, with a short lock_timeout for the rest of the erasure; or the queue that it could not lock.
-- Errors:    invalid_transaction_state above READ COMMITTED, where the copies would stay hidden; lock_not_available.
-- Tables:    topic_definitions (locked), and as lock_group().
--
-- The topics' rows exclude new queues and nack_record().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_for_erasure(_topic text, _first text, _failures int)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _attempts_per_doubling CONSTANT int := 4;
  _wait_ms CONSTANT numeric := ceil(extract(epoch FROM erasure_lock_wait()) * 1000);
  _topics  text[];
  _queue   text;
BEGIN
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state', HINT = 'Use a READ COMMITTED transaction.',
      MESSAGE = format('cannot erase from topic "%s" at isolation level %s', _topic,
                       upper(current_setting('transaction_isolation') COLLATE "C"));
  END IF;
  IF _first IS NULL THEN
    PERFORM FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  ELSE
    PERFORM lock_group(_first);
  END IF;
  PERFORM set_config('lock_timeout', (_wait_ms * 2 ^ least(_failures / _attempts_per_doubling, 12))::bigint::text, true);
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  FOR _queue IN SELECT g.name FROM queues_of_topic(_topic) g ORDER BY g.name LOOP
    PERFORM lock_group(_queue);
  END LOOP;
  _queue := NULL;

  _topics := ARRAY(SELECT l.name FROM dead_letter_topics_of(_topic) l);  -- a worker may just have created one
  PERFORM FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name FOR NO KEY UPDATE;
  FOR _queue IN SELECT g.name FROM unnest(_topics) t, queues_of_topic(t) g ORDER BY g.name LOOP
    PERFORM lock_group(_queue);
  END LOOP;
  PERFORM set_config('lock_timeout', _wait_ms::text, true);
  RETURN NULL;
EXCEPTION WHEN lock_not_available THEN
  IF _queue IS NULL THEN
    RAISE;
  END IF;
  RETURN _queue;
END
$$;

-- erasure_lock_wait: how long an erasure that has a lock waits for another. It takes several, one after the other.
CREATE OR REPLACE FUNCTION pgcursus_internal.erasure_lock_wait()
RETURNS interval
LANGUAGE sql STABLE
AS $$
  SELECT least(current_setting('deadlock_timeout')::interval / 5, interval '200 ms')
$$;

-- queues_of_topic: returns the queues that consume a topic.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queues_of_topic(_topic text)
RETURNS SETOF pgcursus_internal.group_definitions
LANGUAGE sql STABLE
AS $$
  SELECT g.* FROM pgcursus_internal.group_definitions g WHERE g.registered AND g.selector = 'queue' AND _topic = ANY (g.topics)
$$;

-- dead_letter_topics_of: returns the dead-letter topics of a topic's queues and of nack_record().
--
-- Tables:    as dead_letter_topic_of().
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_topics_of(_topic text)
RETURNS SETOF pgcursus_internal.topic_definitions
LANGUAGE sql STABLE
AS $$
  SELECT l.* FROM unnest('{.dlq,.DLQ}'::text[]) AS s (suffix), pgcursus_internal.dead_letter_topic_of(_topic, s.suffix) l
$$;
