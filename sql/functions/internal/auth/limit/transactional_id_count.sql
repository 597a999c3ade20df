-- transactional_id_count: returns the number of unexpired transactional ids.
--
-- Arguments: _principal  their creator; empty: those of the whole cluster.
-- Tables:    transactional_id_counts, producers (read).
--
-- The ids are counted only until change_transactional_id_count() has stored their number for the first time.
CREATE OR REPLACE FUNCTION pgcursus_internal.transactional_id_count(_principal text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _stored CONSTANT bigint := (SELECT c.id_count FROM transactional_id_counts c
                               WHERE c.principal = _principal ORDER BY c.version DESC LIMIT 1);
BEGIN
  IF _stored IS NOT NULL THEN
    RETURN _stored;
  ELSIF _principal = '' THEN
    RETURN (SELECT count(*) FROM unexpired_producers());
  END IF;
  RETURN (SELECT count(*) FROM producers p WHERE p.created_by = _principal AND NOT p.expired);
END
$$;
