-- enqueue_trigger_record: inserts one record of a table's outbox trigger into the outbox.
--
-- Arguments: _topic, _key, _payload, _headers;
--            _id            an id of outbox_records that the caller has reserved; NULL: the next one;
--            _key_state_id  the row of outbox_key_states that the relay deletes with the record, or NULL.
-- Returns:   the record's id.
-- Errors:    as admit_record().
-- Tables:    outbox_records (written).
--
-- All records of a key go to one partition, even with the round_robin partitioner or an empty key.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_trigger_record(
  _topic pgcursus_internal.topic_definitions, _id bigint, _key bytea, _payload bytea, _headers bytea, _key_state_id bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _bytes     CONSTANT int := record_size(_key, _payload, _headers);
  _partition CONSTANT int := choose_partition(
    _topic.partitioner, _topic.partition_count,
    CASE WHEN _topic.partitioner <> 'murmur2' THEN partition_of_key(_key, _topic.partition_count) END, _key);
BEGIN
  PERFORM admit_record(_topic.name, _topic.max_batch_bytes, _bytes, int_at(_headers, 1));
  _id := coalesce(_id, nextval('outbox_records_id_seq'));
  INSERT INTO outbox_records (id, xid, log_id, partition, byte_count, key, payload, headers, topic, key_state_id)
  OVERRIDING SYSTEM VALUE
  VALUES (_id, pg_current_xact_id(), _topic.log_id, _partition, _bytes, _key, _payload, _headers, _topic.name, _key_state_id);
  RETURN _id;
END
$$;
