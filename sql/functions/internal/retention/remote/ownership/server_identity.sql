-- server_identity: values that differ between this database and copies of it.
--
-- Returns:   database_identity  differs in a restored dump, in a copy of a template, and after pg_upgrade;
--            run_identity       also differs in a physical copy, but as well after a restart or a failover.
-- Errors:    none.
-- Tables:    log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.server_identity(OUT database_identity text, OUT run_identity text)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  database_identity := concat_ws(' ', (SELECT c.system_identifier FROM pg_control_system() c),
                                 (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
  run_identity := concat_ws(' ', log_epoch(), extract(epoch FROM pg_postmaster_start_time()));
END
$$;
