-- append_requested: calls append() with the arguments in a request.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_requested(_r pgcursus_internal.append_request)
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN append(
    _r.log_id, _r.revision, _r.partition, _r.record_count, _r.byte_count, _idempotent => _r.idempotent,
    _require_isr => _r.require_isr, _min_insync => _r.min_insync, _strict => _r.is_strict, _producer_id => _r.producer_id,
    _producer_epoch => _r.producer_epoch, _first_sequence => _r.first_sequence, _last_sequence => _r.last_sequence,
    _payloads => _r.payloads, _keys => _r.keys, _timestamps => _r.timestamps, _sequences => _r.sequences,
    _producer_ids => _r.producer_ids, _producer_epochs => _r.producer_epochs, _event_types => _r.event_types,
    _schema_versions => _r.schema_versions, _aggregate_versions => _r.aggregate_versions, _metadata => _r.metadata,
    _event_ids => _r.event_ids, _payload_digests => _r.payload_digests, _transaction_id => _r.transaction_id,
    _headers => _r.headers, _is_kafka_batch => _r.is_kafka_batch, _max_timestamp => _r.max_timestamp,
    _deliver_times => _r.deliver_times, _compression => _r.compression, _packed => _r.packed,
    _packed_timestamp => _r.packed_timestamp, _timestamp_starts => _r.timestamp_starts, _follows_failure => _r.follows_failure);
END
$$;
