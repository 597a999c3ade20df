-- expire_producers(): the state of a producer with an assigned id expires some time after its last record.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.shorten_steps() \g /dev/null
SELECT is(expire_producers(0)::text, '(0,f)', 'without_producers_there_is_nothing_to_do');

INSERT INTO producer_states (log_id, partition, producer_id, producer_epoch, last_sequence, last_offset, kept_at)
SELECT l, p, i, 1, 1, 1, now() - a * interval '1 hour'
  FROM generate_series(1, 2) l, generate_series(0, 1) p, generate_series(0, 1) a,
       unnest(ARRAY['producer 1' || a, 'pgcursus-lib-00000000000000a' || a, 'orders' || a, 'producer-1' || a,
                    'pgcursus-lib-mine' || a, 'producer x' || a]) i;
-- A whole pass, which takes several steps.
CREATE FUNCTION pg_temp.forgotten(_ttl_ms bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _step record;
  _done bigint := 0;
BEGIN
  LOOP
    _step := expire_producers(_ttl_ms);
    _done := _done + _step.done;
    EXIT WHEN NOT _step.more;
  END LOOP;
  RETURN _done;
END
$$;
SELECT is(pg_temp.forgotten(7200000), 0::bigint, 'recent_producers_are_kept');
SELECT is(pg_temp.forgotten(1800000), 8::bigint, 'old_producers_expire_in_every_partition');
SELECT is((SELECT string_agg(DISTINCT s.producer_id, ' ' ORDER BY s.producer_id) FROM producer_states s
            WHERE s.kept_at < now()),
          'orders1 pgcursus-lib-mine1 producer x1 producer-11', 'a_named_producer_does_not_expire');

INSERT INTO producer_states SELECT 3, 0, 'producer ' || n, 1, 1, 1, '-infinity' FROM generate_series(1, 1200) n;
DO $$
BEGIN
  FOR _step IN 1 .. 100 LOOP
    EXIT WHEN NOT (SELECT f.more FROM pgcursus_internal.expire_producers(1800000) f);
  END LOOP;
END
$$;
SELECT is((SELECT count(*) FROM producer_states s WHERE s.log_id = 3), 0::bigint, 'more_producers_than_one_step_takes_all_expire');

-- The sequence of a batch with delayed records is only in producer_states, and older batches are still in the log.
SELECT pg_temp.create_topic('t', 1) \g /dev/null
CREATE FUNCTION pg_temp.produce(_sequence bigint, _deliver_times bigint[] DEFAULT NULL) RETURNS text LANGUAGE sql AS $$
  SELECT a.status::text
    FROM topic_definition('t') t,
         append(t.log_id, NULL, 0, 1, 1, true, false, 1, false, 'producer 7', 0, _sequence, _sequence, '{x}', NULL, NULL, NULL,
                NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, _is_kafka_batch => true, _deliver_times => _deliver_times) a
$$;
SELECT pg_temp.produce(1), pg_temp.produce(2, '{99999999999999}') \g /dev/null
UPDATE producer_states SET kept_at = now() - interval '1 hour' WHERE producer_id = 'producer 7';
SELECT pg_temp.forgotten(1800000) \g /dev/null
SELECT is(pg_temp.produce(3), 'appended', 'an_idle_producer_continues_after_a_delayed_batch');
DELETE FROM record_batches;
UPDATE producer_states SET kept_at = now() - interval '1 hour' WHERE producer_id = 'producer 7';
SELECT is(pg_temp.forgotten(1800000), 1::bigint, 'it_expires_once_the_log_has_none_of_its_records');

-- Compaction can remove any of a producer's rows.
CREATE FUNCTION pg_temp.remove_row(_sequence bigint) RETURNS void LANGUAGE sql AS $$
  SELECT save_producer_states(b.log_id, 0, ARRAY[b.base_offset]) FROM record_batches b WHERE b.last_sequence = _sequence;
  DELETE FROM record_batches b WHERE b.last_sequence = _sequence;
  UPDATE producer_states SET kept_at = now() - interval '1 hour' WHERE producer_id = 'producer 7';
$$;
SELECT pg_temp.produce(n) FROM generate_series(4, 6) n \g /dev/null
SELECT pg_temp.remove_row(4) \g /dev/null
SELECT is(pg_temp.forgotten(1800000), 1::bigint, 'a_state_expires_if_the_log_has_a_later_row');
SELECT pg_temp.remove_row(6) \g /dev/null
SELECT is(pg_temp.forgotten(1800000), 0::bigint, 'a_state_is_kept_if_the_log_has_only_earlier_rows');
SELECT is(pg_temp.produce(7), 'appended', 'an_idle_producer_continues_after_its_last_row_was_removed');

-- A transactional producer can continue its sequence until its transactional id expires.
SELECT init_producer_epoch(id, NULL, NULL, 60000, 100, 100) FROM unnest('{idle,expired}'::text[]) id \g /dev/null
UPDATE producers SET expired = true WHERE transactional_id = 'expired';
INSERT INTO producer_states SELECT 4, n, producer_id, 0, 1, 1, now() - n * interval '1 hour' FROM producers, generate_series(0, 2) n;
SELECT is(pg_temp.forgotten(1800000), 2::bigint, 'the_old_state_of_an_expired_transactional_id_is_deleted');
SELECT is((SELECT count(*) FROM producer_states JOIN unexpired_producers() USING (producer_id)), 3::bigint,
          'an_idle_transactional_id_keeps_its_state');
UPDATE producers SET expired = true;
SELECT is(pg_temp.forgotten(1800000), 2::bigint, 'the_last_transactional_id_expires_too');
SELECT * FROM finish();
ROLLBACK;
