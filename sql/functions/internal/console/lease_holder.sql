-- lease_holder: returns the member that holds the lease on a row of queue_deliveries.
--
-- Returns:   NULL if the lease has ended, or if its holder is not a member. Such a holder is part of a receipt, and stays
--            secret.
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lease_holder(_row pgcursus_internal.queue_deliveries)
RETURNS text
LANGUAGE sql STABLE STRICT
AS $$
  SELECT m.member_id
    FROM pgcursus_internal.group_members m
   WHERE m.group_id = _row.group_id AND m.member_id = _row.holder AND _row.leased_until > statement_timestamp()
$$;
