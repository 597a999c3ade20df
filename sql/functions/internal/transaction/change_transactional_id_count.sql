-- change_transactional_id_count: adds to transactional_id_count(), for the cluster and for the creator of the ids.
--
-- Arguments: _creator  producers.created_by; _change  negative for ids that expire.
-- Tables:    transactional_id_counts (written).
--
-- It locks a free slot until the commit, and waits only if there is none.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_transactional_id_count(_creator text, _change bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _slot      int;
  _principal text;
  _old       transactional_id_counts;
BEGIN
  FOR _attempt IN 0 .. 8 LOOP
    _slot := (pg_backend_pid() + _attempt) % 8;
    EXIT WHEN pg_try_advisory_xact_lock(1885823843, 8 + _slot);
  END LOOP;
  PERFORM pg_advisory_xact_lock(1885823843, 8 + _slot);
  FOREACH _principal IN ARRAY array_remove(ARRAY['', _creator], NULL) LOOP
    SELECT c.* INTO _old
      FROM transactional_id_counts c
     WHERE c.principal = _principal AND c.slot = _slot
     ORDER BY c.version DESC
     LIMIT 1;
    DELETE FROM transactional_id_counts c WHERE c.principal = _principal AND c.slot = _slot AND c.version = _old.version;
    INSERT INTO transactional_id_counts
    VALUES (_principal, _slot, coalesce(_old.version, 0) + 1, coalesce(_old.id_count, 0) + _change);
  END LOOP;
END
$$;
