-- Fencing in the first commit of a multi-step end, a new producer id at epoch exhaustion, and cleanup that does not
-- depend on the clock.

-- In the order of 0047.
LOCK TABLE pgcursus.transaction_cleanup, pgcursus.producers, pgcursus.transaction_states IN ACCESS EXCLUSIVE MODE;

-- True while an epoch bump takes several commits. session_epoch is no longer valid then: only the request that began the
-- bump, which previous_epoch identifies, or a new session may continue.
ALTER TABLE pgcursus.producers ADD COLUMN fenced boolean NOT NULL DEFAULT false;
UPDATE pgcursus.producers SET session_epoch = producer_epoch WHERE session_epoch IS NULL;

-- From now on timed_out is set by every abort that the producer may not know of, whatever its cause.
UPDATE pgcursus.transaction_states SET timed_out = true WHERE state = 'prepare_abort';

-- Set by the call that aborts a transaction with records without being asked to by its producer (force_abort()).
ALTER TYPE pgcursus.transaction_answer ADD ATTRIBUTE aborted_id text, ADD ATTRIBUTE abort_reason text;

-- Every transaction up to finished_up_to has ended (raise_finished_floor()). This replaces deadline_floor, which
-- nothing reads any more: after a step back of the clock new deadlines were below it.
ALTER TABLE pgcursus.transaction_cleanup
  ADD COLUMN finished_up_to bigint NOT NULL DEFAULT 0,
  ADD COLUMN last_seen_id   bigint NOT NULL DEFAULT 0;  -- the greatest transaction_id when `writers` was recorded
DROP INDEX pgcursus.transaction_states_unfinished;
CREATE INDEX transaction_states_unfinished
    ON pgcursus.transaction_states (transaction_id)
 WHERE state IN ('open', 'prepare_commit', 'prepare_abort');

DROP FUNCTION IF EXISTS
  pgcursus.raise_deadline_floor(),
  pgcursus.abort_overdue_transactions(int),
  pgcursus.init_producer_id(text, bigint, int),
  pgcursus.producer_number(text);

-- A removal in several steps begins with a state that cannot be left.
ALTER TABLE pgcursus.cross_transactions
  DROP CONSTRAINT cross_transactions_state_check,
  ADD CONSTRAINT cross_transactions_state_check
    CHECK (state IN ('open', 'committed', 'refused', 'aborted', 'timed_out'));
ALTER TABLE pgcursus.object_versions
  DROP CONSTRAINT object_versions_state_check,
  ADD CONSTRAINT object_versions_state_check CHECK (state IN ('written', 'current', 'replaced', 'removing'));
-- Chunks are removed from the first on.
UPDATE pgcursus.object_versions v
   SET state = 'removing', touched_at = '-infinity'
 WHERE v.state <> 'current' AND (SELECT min(c.position) FROM pgcursus.object_chunks c WHERE c.object_id = v.object_id) > 0;
