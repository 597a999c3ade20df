-- send_deferred_notifications: sends the oldest notifications that notify_brokers() has stored.
--
-- Returns:   whether more may be waiting.
-- Tables:    deferred_notifications (written), cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.send_deferred_notifications()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 10000;
  _count int;
BEGIN
  WITH sent AS (
    DELETE FROM deferred_notifications d
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid FROM deferred_notifications o ORDER BY o.id LIMIT _limit))
    RETURNING d.kind, d.payload
  )
  SELECT count(pg_notify(s.channel || '_' || n.kind, n.payload))::int INTO _count FROM sent n, cluster_settings s;
  IF _count > 0 THEN
    -- NOTIFY holds a global lock during the commit, which must not wait for a standby. A crash only repeats them.
    PERFORM set_config('synchronous_commit', 'off', true);
  END IF;
  RETURN _count = _limit;
END
$$;
