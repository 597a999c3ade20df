-- store_group: registers a new or previously unregistered group name.
--
-- Arguments: _current  the locked row; NULL if the name was never registered;
--            _topics   existing, locked topics, sorted and distinct;
--            _in_sql   the caller is a function of the SQL API.
-- Returns:   the new row, with generation 0 and no members or offsets.
-- Errors:    serialization_failure if the name is registered concurrently; as charge_principal().
-- Tables:    group_definitions (written), topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_group(
  _current pgcursus_internal.group_definitions, _group text, _selector text, _selector_text text,
  _topics text[], _in_sql boolean DEFAULT false)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _stored group_definitions;
  _counts int[];
  _owner  CONSTANT text := charge_principal('max_groups', format('group "%s"', _group));
BEGIN
  SELECT coalesce(array_agg(t.partition_count ORDER BY t.name), '{}') INTO _counts
    FROM topic_definitions t
   WHERE t.name = ANY (_topics);
  IF _current.name IS NULL THEN
    INSERT INTO group_definitions AS g (name, group_id, registration_epoch, registered, selector,
                                        selector_text, topics, partition_counts, created_by, registered_in_sql)
    VALUES (_group, nextval('group_ids'), (SELECT f.last_value + 1 FROM forgotten_group_epoch f), true, _selector,
            _selector_text, _topics, _counts, _owner, _in_sql)
    RETURNING g.* INTO STRICT _stored;
  ELSE
    UPDATE group_definitions g
       SET (group_id, registration_epoch, registered, selector, selector_text, topics,
            partition_counts, generation, last_rebalance, registered_at, created_by, group_type, registered_in_sql) =
           (nextval('group_ids'), g.registration_epoch + 1, true, _selector, _selector_text, _topics,
            _counts, 0, NULL, clock_timestamp(), _owner, NULL, _in_sql)
     WHERE g.name = _group
    RETURNING g.* INTO STRICT _stored;
  END IF;
  RETURN _stored;
EXCEPTION WHEN unique_violation THEN
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
    MESSAGE = format('group "%s" was registered concurrently', _group);
END
$$;
