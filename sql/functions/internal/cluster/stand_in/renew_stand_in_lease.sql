-- renew_stand_in_lease: stores the schedule of the lease's holder, and sets the end of the lease.
--
-- Arguments: _lease  the changed result of stand_in_lease(); _duration  at most 5 s.
-- Tables:    stand_in_leases (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.renew_stand_in_lease(_lease pgcursus_internal.stand_in_leases, _duration interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  _lease.expires_at := clock_timestamp() + _duration;
  _lease.version := _lease.version + 1;
  DELETE FROM stand_in_leases l WHERE l.version = _lease.version - 1;
  INSERT INTO stand_in_leases SELECT (_lease).*;
END
$$;
