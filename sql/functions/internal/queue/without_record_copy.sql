-- without_record_copy: returns a row of queue_deliveries without the copy that prefetch_jobs() made of its record.
CREATE OR REPLACE FUNCTION pgcursus_internal.without_record_copy(_row pgcursus_internal.queue_deliveries)
RETURNS pgcursus_internal.queue_deliveries
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  _row.key := NULL;
  _row.payload := NULL;
  _row.event_type := NULL;
  _row.metadata := NULL;
  _row.headers := NULL;
  RETURN _row;
END
$$;
