-- page_starts: the offsets at which a page of records in the console begins.
--
-- Arguments: as show_records().
-- Returns:   log_id  of the topic;
--            starts, earliest, stable  per partition: the page's offset, the log start offset, the last stable offset.
-- Errors:    PC001 topic_not_found {topic}, partition_not_found {partition}, offsets_rejected {reason} for an invalid
--            target or cursor.
-- Tables:    topic_definitions, partition_states, record_batches, transaction_partitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.page_starts(
  _topic text, _partition int, _at text, _cursor text,
  OUT log_id bigint, OUT starts bigint[], OUT earliest bigint[], OUT stable bigint[])
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _partition NOT BETWEEN 0 AND _found.partition_count - 1 THEN
    PERFORM raise_error('partition_not_found', jsonb_build_object('partition', _partition));
  END IF;

  log_id := _found.log_id;
  SELECT array_agg(p.log_start_offset ORDER BY p.partition),
         array_agg(coalesce((SELECT x.first_offset FROM first_unstable_offset(p.log_id, p.partition) x),
                            partition_end(p.log_id, p.partition)) ORDER BY p.partition)
    INTO earliest, stable
    FROM partition_states p
   WHERE p.log_id = _found.log_id;
  IF _cursor IS NOT NULL THEN
    IF _cursor !~ '^[0-9]{1,18}(,[0-9]{1,18})*$' THEN
      PERFORM raise_error('offsets_rejected', jsonb_build_object('reason', 'invalid cursor'));
    END IF;
    starts := string_to_array(_cursor, ',')::bigint[];
  ELSE
    starts := resolve_seek_target(_found.log_id, page_starts.earliest, page_starts.stable, coalesce(_at, 'latest'));
  END IF;
  SELECT array_agg(least(greatest(coalesce(s.start, p.earliest), p.earliest), p.stable) ORDER BY p.n)
    INTO starts
    FROM unnest(page_starts.earliest, page_starts.stable) WITH ORDINALITY AS p (earliest, stable, n)
    LEFT JOIN unnest(starts) WITH ORDINALITY AS s (start, n) USING (n);
END
$$;
