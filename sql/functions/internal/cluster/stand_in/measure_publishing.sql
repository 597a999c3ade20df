-- measure_publishing: makes maintain() poll the outbox when more than 40 records are published within a second.
--
-- Returns:   the changed lease. It changes about once a second below that rate.
-- Tables:    outbox_records_id_seq (read), outbox_relay_idle (written).
--
-- Notifications serialize the commits of publishers, and each causes a call. At a lower rate, polling costs more.
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_publishing(_lease pgcursus_internal.stand_in_leases, _now timestamptz)
RETURNS pgcursus_internal.stand_in_leases
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _record_id CONSTANT bigint := coalesce(pg_sequence_last_value('outbox_records_id_seq'), 0);
  _count     CONSTANT bigint := _record_id - coalesce(_lease.last_record_id, 0);
BEGIN
  IF _count > 40 THEN
    _lease.busy_at := _now;
    IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
      PERFORM setval('outbox_relay_idle', 0);  -- set_relay_idle() would make this commit asynchronous
      _lease.deliver_at := least(_lease.deliver_at, _now + interval '100 ms');
      _lease.check_at := _now + interval '1 s';
    END IF;
  ELSIF _count = 0 OR _lease.published_at > _now - interval '1 s' THEN
    RETURN _lease;
  END IF;
  _lease.last_record_id := _record_id;
  _lease.published_at := _now;
  RETURN _lease;
END
$$;
