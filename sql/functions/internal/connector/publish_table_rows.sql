-- publish_table_rows: publishes the result of take_table_rows().
--
-- Returns:   the number of records, and the size of their keys and payloads.
-- Errors:    as enqueue_record_batch().
-- Tables:    as enqueue_record_batch().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_table_rows(_topic text, _rows bytea[], OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _count CONSTANT int := cardinality(_rows) / 2;
BEGIN
  bytes := (SELECT sum(octet_length(r)) FROM unnest(_rows) r);
  records := enqueue_record_batch(caller_ticket(), _topic, _rows[:_count], _rows[_count + 1:]);
END
$$;
