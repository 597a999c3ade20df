-- fail_unnamed_payload: rejects a call of publish() or publish_now() with a topic and one further positional argument.
--
-- Arguments: _function, _topic; _type  the type of that argument.
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_unnamed_payload(_function text, _topic text, _type regtype)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('%s() was called without a payload', _function),
    DETAIL = format('The second argument, of type %s, is the key.', _type),
    HINT = format('Write %1$s(%2$L, payload => ...), or %1$s(%2$L, key => ..., payload => ...).', _function, _topic);
END
$$;
