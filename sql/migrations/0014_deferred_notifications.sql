-- Notifications from transactions that may be prepared, and tombstones at the storage limit.

-- The notifications of SQL clients while max_prepared_transactions is above 0, until a broker sends
-- them; see notify_brokers().
CREATE TABLE pgcursus_internal.deferred_notifications (
  id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,  -- Order of the calls.
  kind    text   NOT NULL,                                  -- As passed to notify_brokers().
  payload text   NOT NULL                                   -- Likewise.
) WITH (vacuum_truncate = off);

-- drop_topic() must work on a full disk. Allocate the first page, as for removed_logs.
INSERT INTO pgcursus_internal.deferred_notifications (kind, payload) VALUES ('', '');
DELETE FROM pgcursus_internal.deferred_notifications;

-- The first value of storage_over_limit since usage last exceeded the limit; see
-- is_exempt_from_storage_limit().
CREATE SEQUENCE pgcursus_internal.storage_first_over_limit MINVALUE 0;
