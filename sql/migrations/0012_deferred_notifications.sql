-- Notifications from transactions that may be prepared.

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
