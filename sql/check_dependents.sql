-- Stops an upgrade whose migrations have removed, or tried to drop, a function that an application's object depends on.
-- The transaction then rolls back.
--
-- PostgreSQL's own refusal of a DROP is not enough. A migration can avoid it with CASCADE, or by renaming the function as
-- migrations 76 and 82 do. It also recommends CASCADE, and knows a renamed function only by its new name. This file therefore
-- compares the catalog with the list from find_dependents.sql, and names all objects at once.
--
-- If PostgreSQL refuses a DROP, tools/schema-script stores the error's detail in pgcursus.refused_drop, and skips the
-- remaining migrations. The detail names each function as regprocedure does, in every language.
DO $$
DECLARE
  _refusal      CONSTANT text := nullif(current_setting('pgcursus.refused_drop'), '');
  _dependencies text;
BEGIN
  SELECT string_agg(format('%s depends on function %s', d.dependent, d.signature), '; ' ORDER BY d.signature, d.dependent)
    INTO _dependencies
    FROM jsonb_to_recordset(current_setting('pgcursus.dependents')::jsonb)
         AS d (function_id oid, schema_id oid, name name, signature text, dependent text)
    LEFT JOIN pg_proc p ON (p.oid, p.pronamespace, p.proname) = (d.function_id, d.schema_id, d.name)
   WHERE p.oid IS NULL OR strpos(_refusal, p.oid::regprocedure::text) > 0;
  _dependencies := coalesce(_dependencies, replace(_refusal, E'\n', '; '));  -- the DROP may concern a view or a type
  IF _dependencies IS NOT NULL THEN
    RAISE EXCEPTION 'cannot upgrade the schema, because other objects depend on what it must replace: %', _dependencies
      USING ERRCODE = 'dependent_objects_still_exist',
            HINT = 'Nothing was changed. Drop those objects, upgrade, and create them again. '
                   'See docs/operations/upgrades.md#objects-that-depend-on-a-function.';
  END IF;
END
$$;
