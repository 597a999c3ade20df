-- Work queues from SQL: leasing, settling and inspecting jobs.
--
-- Problem
--   A job can take longer than a transaction should stay open, and one failing job must not block those behind it. A
--   single committed offset per partition cannot express that, so each record needs its own lease and outcome.
--
-- Design
--   take() leases jobs and returns a receipt for each delivery. The worker commits, does the work, and passes the
--   receipt to acknowledge(), retry(), postpone(), release() or reject(). extend() and isolate() change a lease that
--   continues. All of these call settle_receipts() with the name of an action, except that acknowledge() first tries
--   accept_deliveries() without a ticket.
--
--   configure_queue() sets a queue's policy. job_status(), describe_job(), list_jobs(), cancel_job() and run_job_now()
--   work on job IDs, and redrive() and discard() on dead letters. See docs/guides/queues.md and
--   docs/internals/queues.md.
--
-- Invariants
--   * Every function runs as its caller and writes in the caller's transaction, so an acknowledgement commits or rolls
--     back with the worker's other writes.
--   * take() reads caller_tickets directly, so its query names schema_gate first, as caller_ticket() does.
--   * settle_dead_letters_as() takes NULL to mean all dead letters. redrive() and discard() therefore pass an empty
--     array if their argument ids is NULL.

-- take: leases records from a work queue to the caller.
--
-- Arguments: "group"      the queue's name; an unknown group becomes a queue that starts at the earliest offset;
--            topic;
--            max_records  the maximum number of records;
--            lease        the time after which unacknowledged records are delivered again; NULL: the queue's lease,
--              30 seconds unless configure_queue() has changed it;
--            max_bytes    the approximate maximum size of the records; the first record is always returned;
--            concurrent   the caller runs the jobs of several calls at the same time, so an expired lease proves nothing
--              about a job. The job is then delivered again, even beyond max_attempts, unless isolate() was called.
-- Returns:   committed records, each with its ID, its delivery count and a receipt for acknowledge(), retry(),
--            release(), postpone(), reject(), extend() and isolate(); no rows if no job is available, or if the queue
--            is paused or has reached its max_running.
-- Example:   SELECT id, payload, receipt FROM pgcursus.take('mailers', 'mails', 10);
-- Errors:    as consume(); also invalid_parameter_value if the group is not a queue. After the queue or its
--            offsets were deleted, reset_offset() or configure_queue() with the topic starts it again.
-- Tables:    queue_positions, queue_deliveries (written), group_definitions (written when the group is new),
--            partition_states, record_batches, transaction_states, transaction_partitions (read).
--
-- Use it for work that takes longer than a transaction should: take, commit, process, acknowledge. Until the caller
-- commits, other workers may wait briefly for the partition and then skip it. For work done inside the transaction,
-- consume() is simpler and exactly-once.
--
-- If the call creates the queue, other workers wait until the caller commits. configure_queue() with the topic creates it
-- in advance.
--
-- Without concurrent, records that keep failing are delivered in smaller batches and finally alone, so a short result
-- does not mean that the queue is empty. After the queue's max_attempts, a record goes to the dead-letter topic TOPIC.dlq.
CREATE OR REPLACE FUNCTION pgcursus.take(
  "group" text, topic text, max_records int DEFAULT 1, lease interval DEFAULT NULL,
  max_bytes bigint DEFAULT 16777216, concurrent boolean DEFAULT false)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  WITH gate AS (SELECT FROM pgcursus_internal.schema_gate)
  SELECT * FROM pgcursus_internal.take_as(
    (SELECT t.ticket FROM pgcursus_internal.caller_tickets t),  -- saves the call of caller_ticket()
    "group", topic, max_records, lease, max_bytes, concurrent);
END
$$;

-- queues_with_work: tells a worker of many work queues for which of them it should call take().
--
-- Arguments: groups, topics  parallel arrays with the name and the topic of each queue.
-- Returns:   in the given order, the queues that may have a job or an expired lease. It also returns those that do not exist or
--            that the role may not use, for which take() has an error. take() can still return no row.
-- Example:   SELECT * FROM pgcursus.queues_with_work('{mailers,encoders}', '{mails,videos}');
-- Errors:    invalid_parameter_value if the arrays differ in length.
-- Tables:    as take(), but it only reads them.
--
-- Each queue adds a small part of the cost of a take() that finds no job, and more if there are ACL entries.
CREATE OR REPLACE FUNCTION pgcursus.queues_with_work(groups text[], topics text[])
RETURNS TABLE ("group" text, topic text)
LANGUAGE plpgsql STABLE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY SELECT * FROM pgcursus_internal.queues_with_work_as(pgcursus_internal.caller_ticket(), groups, topics);
END
$$;

-- acknowledge: marks queue records as processed.
--
-- Arguments: receipts  returned by take(), as separate arguments or a VARIADIC array. The form
--              acknowledge(receipt, result => jsonb) also stores a result of up to 1 MiB in the queue's history.
-- Returns:   the number of receipts. The acknowledgement takes effect when the caller commits.
-- Example:   SELECT pgcursus.acknowledge($1);
-- Errors:    object_not_in_prerequisite_state if a record was already acknowledged, or its lease expired and another
--            worker polled the queue, or for a result without a history; invalid_parameter_value for an invalid receipt;
--            program_limit_exceeded for a larger result; insufficient_privilege if the role may not read the topic.
-- Tables:    queue_deliveries, job_history (written).
--
-- On an error no record is acknowledged, and the worker's other writes in the transaction are rolled back.
CREATE OR REPLACE FUNCTION pgcursus.acknowledge(VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _rest CONSTANT pg_catalog.text[] := pgcursus_internal.accept_deliveries(NULL, receipts);
BEGIN
  IF _rest IS NOT NULL THEN
    RETURN pg_catalog.cardinality(receipts) OPERATOR(pg_catalog.-) pg_catalog.cardinality(_rest)
           OPERATOR(pg_catalog.+) pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), _rest, 'accept');
  END IF;
  RETURN coalesce(pg_catalog.cardinality(receipts), 0);
END
$$;

-- acknowledge (overload): for one receipt and a result.
CREATE OR REPLACE FUNCTION pgcursus.acknowledge(receipt text, result jsonb)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF pgcursus_internal.accept_deliveries(NULL, ARRAY[receipt], result) IS NULL THEN
    RETURN 1;
  END IF;
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'accept', _result => result);
END
$$;

-- retry: reports that a job has failed, and schedules its next attempt.
--
-- Arguments: receipt  returned by take();
--            delay    the time until the job is available again, up to 365 days; NULL: the queue's backoff;
--            error    a description of the failure. The first 4,000 characters of the last one go into the dead letter;
--            max_attempts  replaces the queue's max_attempts for this call; NULL: the queue's.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.retry($1, error => 'connection refused');
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid delay or max_attempts.
-- Tables:    queue_deliveries, outbox_records (written).
--
-- After max_attempts, the job is dead-lettered instead. Use release() for jobs that were not attempted.
CREATE OR REPLACE FUNCTION pgcursus.retry(
  receipt text, delay interval DEFAULT NULL, error text DEFAULT NULL, max_attempts int DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'retry', delay, error, max_attempts);
END
$$;

-- postpone: returns a job to its queue for a later time, without counting the delivery as an attempt.
--
-- Arguments: receipt  returned by take();
--            delay    the time until the job is available again, up to 365 days.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.postpone($1, '10 minutes');
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid delay.
-- Tables:    queue_deliveries (written).
--
-- The job is scheduled until then, and keeps its last error. In an ordered queue, it continues to block its key.
CREATE OR REPLACE FUNCTION pgcursus.postpone(receipt text, delay interval)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'postpone', delay);
END
$$;

-- release: returns queue records for immediate redelivery to any worker.
--
-- Arguments: receipts  as acknowledge().
-- Returns:   the number of receipts.
-- Example:   SELECT pgcursus.release($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries (written).
--
-- Use it for jobs that were not attempted, for example at shutdown: the delivery does not count. After a failure, use
-- retry(), or the job is never dead-lettered.
CREATE OR REPLACE FUNCTION pgcursus.release(VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), receipts, 'release');
END
$$;

-- reject: moves queue records that cannot be processed to the dead-letter topic.
--
-- Arguments: receipts  as acknowledge(). The form reject(receipt, reason) takes one receipt and an error text for
--              the dead letter. A second argument that is a receipt counts as one, so a list may have any length.
-- Returns:   the number of receipts. The records are copied to the topic TOPIC.dlq and are not delivered again.
-- Example:   SELECT pgcursus.reject($1, reason => 'no such address');
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries, outbox_records (written).
CREATE OR REPLACE FUNCTION pgcursus.reject(VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), receipts, 'reject');
END
$$;

-- reject (overload): for one receipt and an error text.
CREATE OR REPLACE FUNCTION pgcursus.reject(receipt text, reason text)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  -- PostgreSQL also chooses this overload for a list of two receipts. The pattern is stricter than is_receipt(), which
  -- accepts a text such as 2026-12-31-23-59.
  IF reason OPERATOR(pg_catalog.~) '^([0-9]+-){4}[0-9a-f]{32}$' THEN
    RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt, reason], 'reject');
  END IF;
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'reject', NULL, reason);
END
$$;

-- extend: extends the lease on queue records.
--
-- Arguments: lease     the new duration, counted from now; a lease is never shortened;
--            receipts  as in acknowledge().
-- Returns:   the number of receipts.
-- Example:   SELECT pgcursus.extend('5 minutes', $1);
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid lease.
-- Tables:    queue_deliveries (written).
CREATE OR REPLACE FUNCTION pgcursus.extend(lease interval, VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), receipts, 'extend', lease);
END
$$;

-- isolate: declares that the caller runs a job alone, and that this is its last attempt.
--
-- Arguments: receipt  returned by take(); alone  false withdraws the declaration, and keeps the lease.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.isolate($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries (written).
--
-- If the lease expires, the job is dead-lettered with the error "lease expired", whatever its delivery count. Commit
-- before the job starts. extend() keeps the declaration, and release(), postpone() and retry() withdraw it. It is meant
-- for workers that call take() with concurrent.
CREATE OR REPLACE FUNCTION pgcursus.isolate(receipt text, alone boolean DEFAULT true)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(
    pgcursus_internal.caller_ticket(), ARRAY[receipt], CASE WHEN alone IS FALSE THEN 'end_isolation' ELSE 'isolate' END);
END
$$;

-- configure_queue: sets the policy of a work queue, which need not exist yet.
--
-- Arguments: "group"       the queue's name. An omitted or NULL setting keeps its value;
--            max_attempts  the number of deliveries after which a job is dead-lettered, 1 to 10,000; initially 5;
--            lease         the lease of share consumers, and of take() without one; initially 30 seconds;
--            backoff       the delay after the first failure, which doubles with each further one; initially 1 second
--              for retry() and none for share consumers;
--            max_backoff   the cap on that delay; initially 1 hour, or backoff if that is longer;
--            max_hold      how long a job may outlive the topic's retention before it is dead-lettered; initially no limit,
--              which '-1 ms' restores. Only members of pgcursus_owner can set more than 7 days, or remove a limit;
--            topic         subscribes the queue now, as a first take() would, so that its jobs are retained. They expire unless
--              a role that may write to the topic has done either. A deleted queue starts again, with the jobs that were
--              appended after its deletion;
--            ordered       the jobs of one key run one at a time and in order, also across retries; initially false;
--            paused        no job is delivered, while running ones can still be settled; initially false;
--            max_running   the number of jobs that can be leased at once, across all workers and topics, 1 to 999,999;
--              initially no limit, which -1 restores;
--            history       how long job_attempts keeps an ended attempt, up to 3,650 days; initially '0', which keeps none;
--            max_running_per_key  as max_running, for each key of a partition, 1 to 1,000. ordered overrides it.
-- Returns:   the queue's name.
-- Example:   SELECT pgcursus.configure_queue('mailers', max_attempts => 10, backoff => '5 seconds');
-- Errors:    invalid_parameter_value for a value out of range, or if the group is not a queue; insufficient_privilege
--            unless the role may read all topics of the queue and set this max_hold; undefined_object for an unknown
--            topic, or for pausing or resuming an unknown queue; above READ COMMITTED, serialization_failure after a
--            concurrent change, and object_not_in_prerequisite_state if the queue already has the topic but no offsets in it.
-- Tables:    group_configs, group_definitions, queue_positions, lost_offsets (written).
--
-- The settings are also the share group's Kafka configs, and the view queue_configs shows them. They apply to all
-- topics of the queue, from the next delivery or failure on.
CREATE OR REPLACE FUNCTION pgcursus.configure_queue(
  "group" text, max_attempts int DEFAULT NULL, lease interval DEFAULT NULL, backoff interval DEFAULT NULL,
  max_backoff interval DEFAULT NULL, max_hold interval DEFAULT NULL, topic text DEFAULT NULL,
  ordered boolean DEFAULT NULL, paused boolean DEFAULT NULL, max_running int DEFAULT NULL, history interval DEFAULT NULL,
  max_running_per_key int DEFAULT NULL)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.configure_queue_as(
    pgcursus_internal.caller_ticket(), "group", max_attempts, lease, backoff, max_backoff, max_hold, topic, ordered, paused,
    max_running, history, max_running_per_key);
END
$$;

-- job_status: returns the state of a job in a work queue.
--
-- Arguments: "group"  the queue's name; topic; id  the result of publish(), or the column id of take().
-- Returns:   one row, whose state is scheduled, waiting, running, retrying, completed, dead, cancelled or unknown.
-- Example:   SELECT state, attempts, error FROM pgcursus.job_status('mailers', 'mails', 42);
-- Errors:    undefined_object for an unknown topic, or unless the group is a queue of the topic;
--            insufficient_privilege if the role may not read the topic or use the group.
-- Tables:    as find_job().
--
-- A job is known until retention or compaction removes its record and its dead letter, and a completed one as long as its history. A job that the queue has
-- skipped, because it started at or was reset to a later offset, is unknown. A discarded dead letter counts as cancelled,
-- and so does a record that was dropped as a duplicate. Its column duplicate_of has the ID of the original.
CREATE OR REPLACE FUNCTION pgcursus.job_status("group" text, topic text, id bigint)
RETURNS pgcursus.job_state
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.job_status_as(pgcursus_internal.caller_ticket(), "group", topic, id);
END
$$;

-- describe_job: returns the state of a job in a work queue, with its record.
--
-- Arguments: as job_status().
-- Returns:   one row, with the states of job_status(). The record's columns are NULL if it is no longer stored.
-- Example:   SELECT state, error, pgcursus.text_of(payload) FROM pgcursus.describe_job('mailers', 'mails', 42);
-- Errors:    as job_status().
-- Tables:    as find_job_details().
--
-- failed_at comes from a dead job's dead letter, and so does its record if the topic no longer has it. Both need the right to
-- read the dead-letter topic.
CREATE OR REPLACE FUNCTION pgcursus.describe_job("group" text, topic text, id bigint)
RETURNS pgcursus.job_details
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.describe_job_as(pgcursus_internal.caller_ticket(), "group", topic, id);
END
$$;

-- list_jobs: returns a page of the unsettled or the dead jobs of a work queue.
--
-- Arguments: "group", topic  as in job_status();
--            state       scheduled, waiting, running, retrying or dead; NULL: all but dead;
--            event_type  only the jobs with this event type, which is the task of a Python job; NULL: all;
--            max_jobs    1 to 1000; page  the next_page of the previous call; NULL: the first page.
-- Returns:   jobs       with keys and payloads cut to 256 bytes. Dead jobs are listed newest first. Of the others, those that
--              workers have reached come first, and delayed ones last, in the order in which they are due;
--            next_page  NULL on the last page.
-- Example:   SELECT j.id, j.error FROM pgcursus.list_jobs('mailers', 'mails', 'dead') p, unnest(p.jobs) j;
-- Errors:    as job_status(); insufficient_privilege for dead jobs if the role may not read the dead-letter topic;
--            invalid_parameter_value for an invalid state, max_jobs or page.
-- Tables:    as page_of_jobs().
--
-- A call examines about 10,000 jobs at most, so a page can be short or empty without being the last. A next_page stays valid
-- while the listed jobs are cancelled, redriven or discarded. A job that a worker or the relay moves between two calls can be
-- missed or listed twice, unless both calls are in one REPEATABLE READ transaction.
CREATE OR REPLACE FUNCTION pgcursus.list_jobs(
  "group" text, topic text, state text DEFAULT NULL, event_type text DEFAULT NULL, max_jobs int DEFAULT 100,
  page text DEFAULT NULL, OUT jobs pgcursus.job_details[], OUT next_page text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _page pg_catalog.record;
BEGIN
  _page := pgcursus_internal.list_jobs_as(pgcursus_internal.caller_ticket(), "group", topic, state, event_type, max_jobs, page);
  jobs := _page.jobs;
  next_page := _page.next_page;
END
$$;

-- cancel_job: cancels a scheduled, waiting or retrying job of one work queue, in the caller's transaction.
--
-- Arguments: as job_status().
-- Returns:   true if the job is cancelled, by this call or an earlier one: once the caller commits, it is not delivered.
--            false if it is running, completed, dead or unknown.
-- Example:   SELECT pgcursus.cancel_job('mailers', 'mails', 42);
-- Errors:    as job_status() and take().
-- Tables:    as cancel_queue_job().
--
-- The record stays in the topic, and other groups still receive it. If the role may write to the topic, the job's
-- idempotency key can be used again.
--
-- Keep the transaction short. If the job was waiting in the log, workers stop shortly before it in its partition until the
-- caller commits. If it was committed but still in the outbox, the call appends it, and producers wait for the partition
-- as they do after publish_now().
CREATE OR REPLACE FUNCTION pgcursus.cancel_job("group" text, topic text, id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  boolean;
BEGIN
  _result := pgcursus_internal.change_job_as(pgcursus_internal.caller_ticket(), "group", topic, id, true);
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

-- cancel_jobs: cancels several jobs of one work queue, at half the cost of a cancel_job() for each.
--
-- Arguments: "group", topic  as in cancel_job(); ids  the jobs' IDs. Workers wait during the call, so pass a few hundred at a time.
-- Returns:   the number of distinct IDs for which cancel_job() would return true.
-- Example:   SELECT pgcursus.cancel_jobs('mailers', 'mails', ARRAY[42, 43]);
-- Errors:    as cancel_job().
-- Tables:    as cancel_queue_job().
CREATE OR REPLACE FUNCTION pgcursus.cancel_jobs("group" text, topic text, ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _lastval bigint := pgcursus_internal.saved_lastval();
  _result  bigint;
BEGIN
  _result := pgcursus_internal.cancel_jobs_as(pgcursus_internal.caller_ticket(), "group", topic, ids);
  _lastval := pgcursus_internal.restore_lastval(_lastval);
  RETURN _result;
END
$$;

-- run_job_now: ends the backoff of a job that is waiting for its next attempt, or the delay of a postponed one.
--
-- Arguments: as job_status().
-- Returns:   true if the job was in a backoff or postponed. It keeps its attempts.
-- Example:   SELECT pgcursus.run_job_now('mailers', 'mails', 42);
-- Errors:    as cancel_job().
-- Tables:    as end_job_backoff().
CREATE OR REPLACE FUNCTION pgcursus.run_job_now("group" text, topic text, id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_job_as(pgcursus_internal.caller_ticket(), "group", topic, id, false);
END
$$;

-- redrive: returns a queue's dead letters to that queue, and to no other group.
--
-- Arguments: "group"  the queue's name; topic  the source topic, whose dead letters are in TOPIC.dlq. The form
--            redrive("group", topic, ids) returns only the jobs with these IDs, and none if the array is NULL.
-- Returns:   the number of jobs returned. They keep their ID, partition, offset and content, and start again at attempt 1.
-- Example:   SELECT pgcursus.redrive('mailers', 'mails', ids => '{17, 42}');
-- Errors:    as take(); undefined_object if the group is not a queue of the topic; insufficient_privilege if the role
--            may not read the dead-letter topic.
-- Tables:    as settle_dead_letters().
--
-- Each dead letter is returned once, even by concurrent calls, and even if the source topic no longer has the record.
-- Workers receive no jobs of their partitions until the caller commits. If the queue was rewound or the topic re-created, a
-- dead letter is left in place, with a warning, until the queue has settled its offset. A record that a client has
-- written to the dead-letter topic is never returned.
CREATE OR REPLACE FUNCTION pgcursus.redrive("group" text, topic text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_dead_letters_as(pgcursus_internal.caller_ticket(), "group", topic, 'redrive', NULL);
END
$$;

-- redrive (overload): for the dead letters of some jobs.
CREATE OR REPLACE FUNCTION pgcursus.redrive("group" text, topic text, ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_dead_letters_as(pgcursus_internal.caller_ticket(), "group", topic, 'redrive', coalesce(ids, '{}'));
END
$$;

-- discard: gives up on dead letters, which then leave the view dead_letters and cannot be redriven.
--
-- Arguments: "group", topic  as in redrive(); ids  the jobs, from the column id of dead_letters.
-- Returns:   the number of dead letters discarded. Their jobs become cancelled.
-- Example:   SELECT pgcursus.discard('mailers', 'mails', ids => '{17, 42}');
-- Errors:    as redrive().
-- Tables:    as settle_dead_letters().
--
-- The records stay in the dead-letter topic until retention removes them.
CREATE OR REPLACE FUNCTION pgcursus.discard("group" text, topic text, ids bigint[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_dead_letters_as(pgcursus_internal.caller_ticket(), "group", topic, 'discard', coalesce(ids, '{}'));
END
$$;

-- change_jobs: retries, cancels or discards jobs of a work queue that are selected by their IDs or their task, or all of them.
--
-- Arguments: "group", topic  as in job_status();
--            action    retry  as redrive() for a dead job, and as run_job_now() for another; cancel  as cancel_job();
--              discard  as discard();
--            ids, event_type, all_jobs  the selection; pass exactly one. Pass a few hundred IDs at a time;
--            state     only the jobs in this state, as in list_jobs(); NULL: those to which the action applies;
--            page      the next_page of the previous call; NULL: the first page.
-- Returns:   changed    the number of jobs that this call has changed;
--            skipped    the number of selected jobs whose state does not allow the action, or that were cancelled already;
--            next_page  NULL after the last page. A call changes a few hundred jobs, and may change none, so repeat it until
--              then. Workers wait during a call, so commit before the next one.
-- Example:   SELECT * FROM pgcursus.change_jobs('mailers', 'mails', 'retry', event_type => 'tasks.send_mail');
-- Errors:    as cancel_job() and list_jobs().
-- Tables:    as change_selected_jobs().
--
-- Like list_jobs(), it can miss a job that a worker or the relay moves between two calls.
CREATE OR REPLACE FUNCTION pgcursus.change_jobs(
  "group" text, topic text, action text, ids bigint[] DEFAULT NULL, event_type text DEFAULT NULL, all_jobs boolean DEFAULT false,
  state text DEFAULT NULL, page text DEFAULT NULL, OUT changed bigint, OUT skipped bigint, OUT next_page text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _result pg_catalog.record;
BEGIN
  _result := pgcursus_internal.change_jobs_as(
    pgcursus_internal.caller_ticket(), "group", topic, action, ids, event_type, all_jobs, state, page);
  changed := _result.changed;
  skipped := _result.skipped;
  next_page := _result.next_page;
END
$$;
