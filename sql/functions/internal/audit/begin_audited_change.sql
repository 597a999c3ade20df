-- begin_audited_change: attributes the changes that follow in this transaction to a broker's client; see audit().
--
-- Arguments: _principal, _address, _protocol  as in the view audit_log.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_audited_change(_principal text, _address text, _protocol text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM set_config('pgcursus.audit_client',
                     jsonb_build_object('principal', _principal, 'address', _address, 'protocol', _protocol)::text, true),
          set_config('pgcursus.audit_events', '', true),
          set_config('pgcursus.audit_omitted', '0', true);
END
$$;
