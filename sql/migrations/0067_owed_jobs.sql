-- A queue keeps its jobs until they are settled; see queue/retention_holds.sql.

ALTER TABLE pgcursus_internal.group_definitions ADD COLUMN kept_topics text[] COLLATE "C" NOT NULL DEFAULT '{}';
COMMENT ON COLUMN pgcursus_internal.group_definitions.kept_topics IS
  'Queues: the topics to which a client with the right to write has subscribed a queue of this name; see is_reader_queue().';
UPDATE pgcursus_internal.group_definitions SET kept_topics = topics WHERE selector = 'queue';

ALTER TABLE pgcursus_internal.redriven_records
  ALTER COLUMN letter_log_id DROP NOT NULL,
  ALTER COLUMN letter_offset DROP NOT NULL,
  ADD COLUMN copied_at timestamptz NOT NULL DEFAULT now();
COMMENT ON TABLE pgcursus_internal.redriven_records IS
  'The copies from which a queue delivers jobs under their original offsets, until they are settled: dead letters that redrive() has '
  'returned, and jobs that keep_jobs() has moved out of the way of retention.';
COMMENT ON COLUMN pgcursus_internal.redriven_records.letter_log_id IS 'Log ID of the dead-letter topic. NULL for a kept job.';
COMMENT ON COLUMN pgcursus_internal.redriven_records.letter_offset IS 'Offset in the dead-letter topic. NULL for a kept job.';
COMMENT ON COLUMN pgcursus_internal.redriven_records.copied_at IS 'When the job was redriven, or since when a cleanup was due for it.';

ALTER TABLE pgcursus_internal.job_outcomes
  DROP CONSTRAINT job_outcomes_outcome_check,
  ADD CONSTRAINT job_outcomes_outcome_check CHECK (outcome IN ('cancelled', 'dead', 'redriven', 'rewound', 'discarded', 'kept'));
COMMENT ON COLUMN pgcursus_internal.job_outcomes.outcome IS
  'A dead job becomes discarded, or returns to the queue: redriven by redrive(), or rewound by an offset reset. A kept job has a row '
  'so that its ID can outlive its record; see keep_jobs().';

ALTER TABLE pgcursus_internal.queue_holds
  DROP CONSTRAINT queue_holds_cleanup_check,
  ADD CONSTRAINT queue_holds_cleanup_check CHECK (cleanup IN ('retention', 'compaction', 'dead letters'));
COMMENT ON COLUMN pgcursus_internal.queue_holds.cleanup IS
  'What is held. dead letters: the partition is that of a dead-letter topic, and keeps expired records for the queue.';

ALTER TABLE pgcursus_internal.cleaner_states ADD COLUMN swept_offset bigint, ADD COLUMN sweep_version bigint;
COMMENT ON COLUMN pgcursus_internal.cleaner_states.swept_offset IS
  'Dead-letter topics: where sweep_dead_letters() continues. NULL: it has never run.';
COMMENT ON COLUMN pgcursus_internal.cleaner_states.sweep_version IS 'A hash of everything on which the last sweep depended.';

-- The part of a dead-letter topic that can have dead jobs of a queue; see sweep_dead_letters().
CREATE TYPE pgcursus_internal.unhandled_letters AS (
  group_id bigint,         -- See group_definitions.
  name     text,           -- Queue name.
  offsets  int8multirange  -- Offsets that the queue has neither redriven nor discarded.
);

-- The week was the default of these topics. The config now means that an administrator wants dead jobs to expire.
UPDATE pgcursus_internal.topic_definitions
   SET configs = configs - 'retention.ms', revision = revision + 1
 WHERE dead_letters_of IS NOT NULL AND right(name, 4) = '.dlq' AND configs ->> 'retention.ms' = '604800000';

DROP FUNCTION IF EXISTS pgcursus_internal.set_client, pgcursus_internal.ensure_queue, pgcursus_internal.reset_queue_partition,
  pgcursus_internal.expire_jobs, pgcursus_internal.expired_segments_end, pgcursus_internal.group_stats, pgcursus_internal.entries_allow,
  pgcursus_internal.next_offload;
