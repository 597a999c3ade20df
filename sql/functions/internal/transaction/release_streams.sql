-- release_streams: releases a transaction's stream reservations.
--
-- Arguments: _transaction_id; _commit  also record the reserved versions.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    stream_reservations, stream_versions (written).
--
-- Each transactional event is a row of its own in record_batches.
CREATE OR REPLACE FUNCTION pgcursus_internal.release_streams(_transaction_id bigint, _commit boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _commit THEN
    INSERT INTO stream_versions (
      log_id, version, record_offset, base_offset, partition, byte_count, stream_key)
    SELECT r.log_id, r.version, r.record_offset, r.record_offset, r.partition, r.byte_count,
           r.stream_key
      FROM stream_reservations r
     WHERE r.transaction_id = _transaction_id;
  END IF;
  DELETE FROM stream_reservations r WHERE r.transaction_id = _transaction_id;
END
$$;
