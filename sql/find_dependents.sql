-- Lists the objects outside our schemas that depend on one of our functions, for check_dependents.sql, and the grants on the
-- public functions, for finish.sql.
--
-- It runs after lock.sql, which may wait for long, so that the lists are current when the migrations begin.
DO $$
BEGIN
  PERFORM set_config('pgcursus.refused_drop', '', true),
          set_config('pgcursus.dependents', coalesce(jsonb_agg(f), '[]')::text, true)
     FROM (SELECT DISTINCT p.oid AS function_id, p.pronamespace AS schema_id, p.proname AS name, p.oid::regprocedure::text AS signature,
                  coalesce(pg_describe_object(whole.refclassid, whole.refobjid, whole.refobjsubid),
                           pg_describe_object(d.classid, d.objid, d.objsubid)) AS dependent
             FROM pg_proc p
             JOIN pg_depend d ON d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid
             -- The dependencies of a view are those of its rule, which is an internal part of the view.
             LEFT JOIN pg_depend whole ON (whole.classid, whole.objid, whole.deptype) = (d.classid, d.objid, 'i')
            WHERE p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
              -- pg_identify_object() has no schema for a rule, a trigger, a policy or a default.
              AND (pg_identify_object_as_address(d.classid, d.objid, d.objsubid)).object_names[1]
                  NOT IN ('pgcursus', 'pgcursus_internal')) f;

  PERFORM set_config('pgcursus.function_grants', coalesce(jsonb_agg(g), '[]')::text, true)
     FROM (SELECT p.oid AS function_id, p.proname AS name, a.grantee, a.is_grantable
             FROM pg_proc p, aclexplode(p.proacl) a
            WHERE p.pronamespace = 'pgcursus'::regnamespace AND a.grantee NOT IN (0, p.proowner)) g;
END
$$;
