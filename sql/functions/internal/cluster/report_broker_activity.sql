-- report_broker_activity: stores a broker's version, number of client connections and traffic counters.
--
-- Tables:    broker_registrations (written).
--
-- A broker calls it every two seconds while the values change, so an idle broker writes nothing.
CREATE OR REPLACE FUNCTION pgcursus_internal.report_broker_activity(
  _broker_id text, _version text, _clients int, _records_appended bigint, _records_delivered bigint,
  _bytes_delivered bigint)
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  UPDATE broker_registrations n
     SET version = _version, clients = _clients, records_appended = _records_appended,
         records_delivered = _records_delivered, bytes_delivered = _bytes_delivered, reported_at = clock_timestamp()
   WHERE n.broker_id = _broker_id
$$;
