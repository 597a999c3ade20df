-- brokers: the registered brokers.
--
-- A broker that has failed stays listed for a while; last_seen is then roughly the time when the failure was detected.
--
-- Columns:
--   broker_id   broker ID
--   address     advertised address of the first listener
--   started_at  time of registration
--   last_seen   last time the broker was known to be alive
--   alive       whether the broker is connected to the database
--   listeners   advertised address of each listener, by name
CREATE OR REPLACE VIEW pgcursus.brokers AS
SELECT n.broker_id, n.address, n.started_at, n.last_seen, n.is_alive AS alive, n.listeners
  FROM pgcursus_internal.registered_brokers() n;
