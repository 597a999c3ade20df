-- save_user: set_user() for brokers, with errors that they can pass on to a client.
--
-- Arguments: as set_user(), but _permissions is comma-separated.
-- Returns:   true if the user was created.
-- Errors:    PC001 user_exists {user}, user_rejected {reason}.
-- Tables:    as set_user().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_user(
  _principal text, _permissions text, _scram_sha256 text, _scram_sha512 text, _replace boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _hint pg_catalog.text;
BEGIN
  RETURN set_user(_principal, string_to_array(replace(_permissions, ' ', ''), ','), _scram_sha256, _scram_sha512, _replace);
EXCEPTION
  WHEN unique_violation THEN
    PERFORM raise_error('user_exists', jsonb_build_object('user', _principal));
    RETURN NULL;
  WHEN check_violation THEN
    PERFORM raise_error('user_rejected', '{"reason": "invalid credential: expected the format of RFC 5803"}');
    RETURN NULL;
  WHEN invalid_parameter_value OR no_data_found THEN
    GET STACKED DIAGNOSTICS _hint = PG_EXCEPTION_HINT;
    PERFORM raise_error('user_rejected',
                        jsonb_build_object('reason', rtrim(left(SQLERRM, 400) || '. ' || _hint, '. ')));
    RETURN NULL;
END
$$;
