-- stand_in_lease: returns the lease of the caller of maintain() that stands in for a broker.
--
-- Returns:   the row of stand_in_leases. Its worker is NULL if the lease has ended: it has expired, the clock was set
--            back, or a broker has relayed since.
-- Tables:    stand_in_leases, outbox_relay_is_stand_in (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stand_in_lease()
RETURNS pgcursus_internal.stand_in_leases
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _lease stand_in_leases;
BEGIN
  SELECT l.* INTO _lease FROM stand_in_leases l ORDER BY l.version DESC LIMIT 1;
  IF _lease.expires_at - clock_timestamp() NOT BETWEEN interval '0' AND interval '5 s'
     OR pg_sequence_last_value('outbox_relay_is_stand_in') IS DISTINCT FROM 1 THEN
    _lease.worker := NULL;
  END IF;
  RETURN _lease;
END
$$;
