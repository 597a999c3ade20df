-- classic_group_supports_protocols: tests whether a member shares a protocol with all other members of a locked group.
--
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_supports_protocols(
  _g pgcursus_internal.group_definitions, _member text, _instance text, _type text, _protocols text[])
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _shared text[] := _protocols;
  _known  text[];
BEGIN
  FOR _known IN
    SELECT m.protocols
      FROM group_members m
     WHERE m.group_id = _g.group_id AND m.protocols IS NOT NULL AND m.member_id <> _member
       AND (_instance IS NULL OR m.instance_id IS DISTINCT FROM _instance)
  LOOP
    IF _g.protocol_type IS DISTINCT FROM _type THEN
      RETURN false;
    END IF;
    _shared := ARRAY(SELECT s.name FROM unnest(_shared) AS s (name) WHERE s.name = ANY (_known));
  END LOOP;
  RETURN cardinality(_shared) > 0;
END
$$;
