-- move_connector_records: moves one batch of a connector.
--
-- Returns:   the number of records moved and of offsets skipped; bytes  of a source's keys and payloads.
-- Errors:    as find_connector_object(), check_connector_table() and run_in_gateway().
-- Tables:    as publish_table_rows() or sink_batch().
CREATE OR REPLACE FUNCTION pgcursus_internal.move_connector_records(
  _name text, _settings pgcursus_internal.connector_settings, OUT records bigint, OUT skipped bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _found  record;
  _before text;  -- the query up to the gateway's name
  _after  text;
BEGIN
  PERFORM pg_advisory_xact_lock(1885823847, f.object::int) FROM find_connector_object(_settings) f;
  SELECT * INTO _found FROM find_connector_object(_settings);  -- the grant may have changed during the wait
  IF _settings.type = 'source' THEN
    PERFORM check_connector_table(_found.object, _found.role, _settings);
    _before := format('SELECT p.records, 0::bigint, p.bytes FROM publish_table_rows(%L::text, ', _settings.topics[1]);
    _after := format('(%L::text, %L::text, %s)) p', _settings.key_column, _settings.payload_column, _settings.batch_size);
  ELSE
    _before := 'SELECT ';
    _after := format('(b.records)::bigint, b.skipped, 0::bigint FROM sink_batch(%L, %L, %s) b', 'connect-' || _name,
                     _settings.topics, _settings.batch_size);
  END IF;
  SELECT r.records, r.skipped, r.bytes INTO records, skipped, bytes
    FROM run_in_gateway(_found.gateway, _found.object, _found.role, _before, _after) r;
END
$$;
