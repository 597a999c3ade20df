-- delivery_position: the position from which deliver_due_records() continues.
--
-- Returns:   the last row of delivery_progress. There is no floor before the first step, and after a restart: the records
--            may have been restored from another server.
-- Tables:    delivery_progress (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_position()
RETURNS pgcursus_internal.delivery_progress
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _from pgcursus_internal.delivery_progress;
BEGIN
  SELECT p.* INTO _from FROM pgcursus_internal.delivery_progress p ORDER BY p.version DESC LIMIT 1;
  IF pgcursus_internal.first_unseen_xid(_from.horizon) = '0' THEN
    RETURN ROW(coalesce(_from.version, 0), ROW(pg_postmaster_start_time(), '0', '{}'), '-infinity', 0)::pgcursus_internal.delivery_progress;
  END IF;
  RETURN _from;
END
$$;
