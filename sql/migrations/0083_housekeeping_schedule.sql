-- The housekeeping leader and maintain() get one schedule; see cluster/housekeeping_schedule.sql.

-- When a housekeeping task is due.
CREATE TYPE pgcursus_internal.scheduled_task AS (
  name        text,         -- As in housekeeping_tasks().
  due_at      timestamptz,  -- When the next step is due.
  idle_due_at timestamptz,  -- Applies instead until something is written.
  is_behind   boolean       -- Its last step has reported a large backlog.
);

-- The state of plan_housekeeping().
CREATE TYPE pgcursus_internal.housekeeping_schedule AS (
  tasks        pgcursus_internal.scheduled_task[],  -- The tasks that the caller runs.
  dormant      text[],                              -- Those that had nothing to watch at the last check.
  checked_at   timestamptz,                         -- The time of that check.
  paused_until timestamptz                          -- Until then, only a task that is behind runs.
);

-- The result of one step of a housekeeping task. The columns that the task's function lacks are NULL.
CREATE TYPE pgcursus_internal.housekeeping_result AS (
  done         bigint,   -- The number of rows removed or changed.
  more         boolean,  -- More work may be pending.
  records      bigint,   -- The number of records removed.
  bytes        bigint,   -- Their size.
  due_ms       bigint,   -- The time until more work is due, if it is known.
  aborted_id   text,     -- As in abort_overdue_transactions().
  abort_reason text,     -- Likewise.
  connector    text,     -- As in terminate_overdue_connectors().
  is_behind    boolean,  -- The task has a large backlog, so its next step follows without a pause.
  took         interval, -- The duration of the step.
  interval_ms  bigint,   -- From housekeeping_tasks(), so that the schedule need not call it again.
  flags        text[]    -- Likewise.
);

ALTER TABLE pgcursus_internal.stand_in_tasks ADD COLUMN is_behind boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.stand_in_tasks.is_behind IS 'Its last step has reported a large backlog.';
ALTER TABLE pgcursus_internal.stand_in_leases ADD COLUMN paused_until timestamptz;
COMMENT ON COLUMN pgcursus_internal.stand_in_leases.paused_until IS 'Until then, only a task that is behind runs.';

DROP FUNCTION IF EXISTS pgcursus_internal.run_housekeeping_task, pgcursus_internal.choose_stand_in_task;
