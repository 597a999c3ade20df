-- help: the API functions that the current role may call, with descriptions and examples.
--
-- psql's \df+ shows the same descriptions.
--
-- Columns:
--   name         function name; an overloaded function has several rows
--   arguments    argument names, types and defaults
--   result       result type
--   description  purpose, arguments, result and an example
--   summary      first line of the description
CREATE OR REPLACE VIEW pgcursus.help AS
SELECT p.proname::text AS name,
       pg_get_function_arguments(p.oid) AS arguments,
       pg_get_function_result(p.oid) AS result,
       d.description,
       split_part(d.description, E'\n', 1) AS summary
  FROM pg_catalog.pg_proc p
 CROSS JOIN LATERAL obj_description(p.oid, 'pg_proc') AS d (description)
 WHERE p.pronamespace = 'pgcursus'::regnamespace
   AND has_function_privilege(p.oid, 'EXECUTE')
 ORDER BY p.proname, p.oid;
