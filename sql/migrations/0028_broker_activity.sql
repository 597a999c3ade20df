-- Each broker's version, clients and traffic, for the console; see report_broker_activity().

ALTER TABLE pgcursus_internal.broker_registrations
  ADD COLUMN version           text,
  ADD COLUMN clients           int,
  ADD COLUMN records_appended  bigint,
  ADD COLUMN records_delivered bigint,
  ADD COLUMN bytes_delivered   bigint,
  ADD COLUMN reported_at       timestamptz;
COMMENT ON COLUMN pgcursus_internal.broker_registrations.version IS 'Version of pgcursusd.';
COMMENT ON COLUMN pgcursus_internal.broker_registrations.clients IS 'Open client connections.';
COMMENT ON COLUMN pgcursus_internal.broker_registrations.records_appended IS 'Total since the process started.';
COMMENT ON COLUMN pgcursus_internal.broker_registrations.records_delivered IS 'Total since the process started.';
COMMENT ON COLUMN pgcursus_internal.broker_registrations.bytes_delivered IS 'Total since the process started.';
COMMENT ON COLUMN pgcursus_internal.broker_registrations.reported_at IS
  'When the broker wrote the previous five columns. NULL: not yet.';

DROP FUNCTION IF EXISTS pgcursus_internal.group_lag_stats;
