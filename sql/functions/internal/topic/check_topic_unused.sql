-- check_topic_unused: rejects truncating or deleting a topic that has active members or an unfinished transaction.
--
-- Arguments: _topic  the topic, locked by lock_topic();
--            _log_id  its log; NULL: check only groups. The transaction check is conclusive only under lock_log().
-- Returns:   nothing.
-- Errors:    PC001 topic_in_use {topic, reason}.
-- Tables:    transaction_states, transaction_partitions, transaction_offsets (read), and as group_in_use().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_topic_unused(_topic text, _log_id bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _group          text := group_in_use(_topic);
  _transaction_id text;
BEGIN
  IF _group IS NOT NULL THEN
    PERFORM raise_error('topic_in_use', jsonb_build_object(
      'topic', _topic, 'reason', format('consumer group %s has active members', _group)));
  END IF;
  SELECT s.transactional_id INTO _transaction_id
    FROM transaction_states s
   WHERE s.state IN ('open', 'prepare_commit', 'prepare_abort')
     AND (EXISTS (SELECT FROM transaction_partitions p
                   WHERE p.transaction_id = s.transaction_id AND p.log_id = _log_id)
          OR EXISTS (SELECT FROM transaction_offsets o
                      WHERE o.transaction_id = s.transaction_id AND o.log_id = _log_id))
   ORDER BY s.transaction_id
   LIMIT 1;
  IF _transaction_id IS NOT NULL THEN
    PERFORM raise_error('topic_in_use', jsonb_build_object(
      'topic', _topic, 'reason', format('transaction %s is not finished', _transaction_id)));
  END IF;
END
$$;
