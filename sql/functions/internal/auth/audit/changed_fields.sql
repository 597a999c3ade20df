-- changed_fields: returns the members of _new that differ from those of _old, as the details of an audit event.
--
-- A member that only _old has becomes null. Clients can store any topic config, so a value is hidden if its name
-- suggests a secret.
CREATE OR REPLACE FUNCTION pgcursus_internal.changed_fields(_old jsonb, _new jsonb)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(jsonb_object_agg(k.name, CASE WHEN k.name COLLATE "C" ~* 'passw|secret|token|credential|jaas|key|user.info'
                                                THEN '"[hidden]"' ELSE _new -> k.name END), '{}')
    FROM jsonb_object_keys(_old || _new) AS k (name)
   WHERE coalesce(_old -> k.name, 'null') <> coalesce(_new -> k.name, 'null')
$$;
