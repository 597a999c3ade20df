-- register_configured_group: idempotently registers a group from a broker's configuration.
--
-- Arguments: _partitions  the required partition count of each topic; 0: any.
-- Errors:    as register_group(); PC001 group_differs {reason} if a partition count differs.
-- Tables:    as register_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.register_configured_group(
  _group text, _topics text[], _partitions int[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _reason pg_catalog.text;
BEGIN
  PERFORM register_group(_group, CASE cardinality(_topics) WHEN 1 THEN 'topic' ELSE 'topics' END,
                         array_to_string(_topics, ','));
  SELECT format('topic %s has %s partitions, not %s', t.name, t.partition_count, e.wanted)
    INTO _reason
    FROM unnest(_topics, _partitions) WITH ORDINALITY AS e (name, wanted, ordinal)
    JOIN topic_definitions t ON t.name = e.name
   WHERE e.wanted NOT IN (0, t.partition_count)
   ORDER BY e.ordinal
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('group_differs', jsonb_build_object('reason', _reason));
  END IF;
END
$$;
