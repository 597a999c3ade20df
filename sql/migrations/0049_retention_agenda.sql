-- Retention looks at the partitions that need it, however many others there are.
--
-- A partition that is being written has a row that is always due, at -infinity. When it has had a pause, retention puts the
-- time in its place at which a segment is to be closed or given up, or nothing. Whoever makes that wrong adds a row by
-- remind_retention(), as the first append after a pause does. Only retention removes rows, and only those that it saw
-- together with the partition, so no reminder is lost and nobody waits.
CREATE TABLE pgcursus.retention_agenda (
  log_id    bigint      NOT NULL,
  partition int         NOT NULL,
  due_at    timestamptz NOT NULL,
  PRIMARY KEY (log_id, partition, due_at)
);
CREATE INDEX retention_agenda_due ON pgcursus.retention_agenda (due_at, log_id, partition);

-- For retention. A review is a pass through all partitions, of which the first fills the agenda.
ALTER TABLE pgcursus.upkeep_passes
  ADD COLUMN due_at          timestamptz DEFAULT '-infinity',  -- where in the agenda the pass goes on; NULL: it is a review
  ADD COLUMN reviewed_at     timestamptz,
  ADD COLUMN reviewed_limits bigint[];                         -- the broker's, by which the agenda was made

-- Since when somebody has kept a released slice from being emptied.
ALTER TABLE pgcursus.batch_slices ADD COLUMN kept_since timestamptz;

-- The first gets a column; the others have successors.
DROP FUNCTION IF EXISTS pgcursus.partition_tail(bigint, int);
DROP FUNCTION IF EXISTS pgcursus.partitions_to_retain(bigint, int, bigint, bigint, bigint);
DROP FUNCTION IF EXISTS pgcursus.retained_since(bigint, bigint, bigint);
