-- A batch with delayed records fences the older epochs of its producer.

ALTER TABLE pgcursus_internal.partition_states ADD COLUMN has_delayed_epoch boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.partition_states.has_delayed_epoch IS
  'producer_states may have a later epoch than a producer''s newest batch, so every idempotent append must read that table.';
UPDATE pgcursus_internal.partition_states p
   SET has_delayed_epoch = true
  FROM pgcursus_internal.producer_states s
 WHERE s.log_id = p.log_id AND s.partition = p.partition AND s.producer_epoch > 0 AND s.first_delayed_sequence IS NOT NULL;
DROP FUNCTION IF EXISTS pgcursus_internal.partition_tail;
