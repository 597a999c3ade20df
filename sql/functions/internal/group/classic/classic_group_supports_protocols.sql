-- classic_group_supports_protocols: tests whether all members of a locked group support one of these protocols.
--
-- Tables:    group_members (read).
--
-- As in Kafka, a member that joins again is also compared with its own earlier protocols.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_supports_protocols(
  _g pgcursus_internal.group_definitions, _type text, _protocols text[])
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
     WHERE m.group_id = _g.group_id AND m.protocols IS NOT NULL
  LOOP
    IF _g.protocol_type IS DISTINCT FROM _type THEN
      RETURN false;
    END IF;
    _shared := ARRAY(SELECT s.name FROM unnest(_shared) AS s (name) WHERE s.name = ANY (_known));
  END LOOP;
  RETURN cardinality(_shared) > 0;
END
$$;
