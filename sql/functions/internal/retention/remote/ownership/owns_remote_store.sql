-- owns_remote_store: whether this database may upload, offload and delete; see check_remote_store().
--
-- Arguments: _address  the store of the broker that asks.
-- Errors:    none.
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.owns_remote_store(_address text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM remote_store s JOIN server_identity() USING (database_identity, run_identity)
                  WHERE s.state = 'owner' AND _address = ANY (s.addresses));
END
$$;
