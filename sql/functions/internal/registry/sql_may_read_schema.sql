-- sql_may_read_schema: tests whether a schema exists and a caller may read it and all that it references.
--
-- Tables:    subject_versions, schema_references (read), and as find_denial().
--
-- A schema is readable through any subject that has it. Soft-deleted versions count, because records still use them.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_may_read_schema(_caller pgcursus_internal.sql_caller, _schema_id int)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _has_references boolean;
BEGIN
  SELECT EXISTS (SELECT FROM schema_references r WHERE r.schema_id = _schema_id) INTO _has_references
    FROM subject_versions v
   WHERE v.schema_id = _schema_id AND find_denial(_caller, 'describe_subject', 'subject', v.subject) IS NULL
   LIMIT 1;
  IF _has_references IS NOT TRUE THEN
    RETURN FOUND;
  END IF;
  RETURN NOT EXISTS (
    WITH RECURSIVE used (schema_id) AS (
      SELECT _schema_id
       UNION
      SELECT v.schema_id FROM used u JOIN schema_references r USING (schema_id) JOIN subject_versions v USING (subject, version))
    SELECT FROM used u
     WHERE u.schema_id <> _schema_id
       AND (SELECT true FROM subject_versions v
             WHERE v.schema_id = u.schema_id AND find_denial(_caller, 'describe_subject', 'subject', v.subject) IS NULL
             LIMIT 1) IS NULL);
END
$$;
