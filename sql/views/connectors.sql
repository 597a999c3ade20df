-- connectors: the connectors and their status. For administrators; not granted by default, because errors can quote data.
--
-- Columns:
--   name          connector name
--   type          source or sink
--   state         running, paused or failed
--   config        the configs as they were given
--   records       number of records moved
--   skipped       number of offsets that retention or DeleteRecords removed before a sink had received them
--   failures      number of consecutive failed steps
--   error         error of the last step; NULL if it succeeded
--   broker        the broker that ran the last step
--   last_step_at  when that step ended
CREATE OR REPLACE VIEW pgcursus.connectors AS
SELECT c.name,
       CASE WHEN c.config ? 'table' THEN 'source' ELSE 'sink' END AS type,
       c.state,
       c.config,
       c.record_count AS records,
       c.skipped_count AS skipped,
       c.failure_count AS failures,
       c.error,
       c.broker,
       c.last_step_at
  FROM pgcursus_internal.connector_definitions c;
