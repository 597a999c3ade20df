-- merge_holds: returns one hold for each partition among _holds, with the lowest of its IDs, in the order of partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.merge_holds(_holds pgcursus_internal.outbox_hold[])
RETURNS pgcursus_internal.outbox_hold[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  RETURN ARRAY(SELECT ROW(h.log_id, h.partition, min(h.first_id))::outbox_hold
                 FROM unnest(_holds) h
                GROUP BY h.log_id, h.partition
                ORDER BY h.log_id, h.partition);
END
$$;
