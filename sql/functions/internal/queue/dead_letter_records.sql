-- dead_letter_records: copies records to the topic NAME.dlq with the header delivery-count.
--
-- Errors:    as dead_letter_topic().
-- Tables:    as copy_dead_letters().
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_records(
  _log_id bigint, _partition int, _offsets int8multirange, _delivery_count int)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT copy_dead_letters(_log_id, _partition, _offsets, '.dlq',
                           header_block(jsonb_build_object('delivery-count', _delivery_count)))
$$;
