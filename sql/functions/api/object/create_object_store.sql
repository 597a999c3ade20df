-- create_object_store: creates an object store if it does not exist.
--
-- Arguments: store  the name, 1 to 1,000 bytes.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.create_object_store('backups');
-- Errors:    object_rejected, with a reason; limit_exceeded, for a client of a broker.
-- Tables:    object_stores (written), and as charge_principal().
--
-- For administrators, who may grant it to other roles.
CREATE OR REPLACE FUNCTION pgcursus.create_object_store(store text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.create_object_store_as(pgcursus_internal.caller_ticket(), store);
END
$$;
