-- owns_remote_store: whether this database may upload and delete objects; see check_remote_store().
--
-- Arguments: _url  the store of the broker that asks.
-- Errors:    none.
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.owns_remote_store(_url text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM remote_store s JOIN server_identity() USING (database_identity, run_identity)
                  WHERE s.state = 'owner' AND s.url = _url);
END
$$;
