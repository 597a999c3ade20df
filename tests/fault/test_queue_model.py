"""A model test of work queues: no bound of a search hides a job, while an old snapshot keeps every dead row.

One thread drives several sessions through random steps, using only the SQL API and the functions that brokers call for
share consumers. A step commits at once, or many steps later, or rolls back. queue_model.py says what must be delivered.
"""

import collections
import dataclasses
import datetime
import math
import os
import random

import invariants
import psycopg
import pytest
from harness import SEED
from queue_model import LEASE_CHECK_INTERVAL, SETTLED, Clock, Job, Queue, State

pytestmark = pytest.mark.gate

STEPS = int(os.environ.get("PGCURSUS_TEST_QUEUE_STEPS", 400))
PARTITIONS = [0, 1]
MEMBERS = ["ann", "bob"]
HOUR = 3600
DURATIONS = [0.05, 2, 2, 20, HOUR]  # of delays, leases and backoffs, in seconds
CLOCK_STEPS = [0.3, 1.5, 3, 3, 30, HOUR + 1, -0.5, -3, -30, -HOUR]
SHARE_LEASE, SHARE_BACKOFF = 20, 2
MAX_OPEN_TRANSACTIONS = 3
BURST = 70  # jobs; enough for a window
MAX_BACKLOG = 400
# A run continues until each of these has happened.
REQUIRED_COVERAGE = [
    *(f"late commit of {step}" for step in ("publish", "take", "report")),
    "late commit of take_one",
    "late rollback of report",
    "commit at REPEATABLE READ",
    "commit of a prepared transaction",
    "commit of acquire",
    "commit of leave",
    "commit of cancel",
    "commit of run_now",
    "commit of redrive",
    "commit of reset",
    *(f"drain of a queue that is {kind}" for kind in ("ordered", "limited per key", "plain")),
    "commit of erase",
    "copied jobs",
    "step back",
    "full queue",
]
# A statement that waits for an open transaction is cancelled, because this thread would have to end that transaction.
BLOCKED = (psycopg.errors.LockNotAvailable, psycopg.errors.QueryCanceled)


class NotApplicable(Exception):
    """The step has found no job, or has failed for a valid reason. Its transaction is rolled back."""


@dataclasses.dataclass
class Transaction:
    session: psycopg.Connection
    is_repeatable_read: bool = False
    step: str = ""
    changes: list = dataclasses.field(default_factory=list)  # the jobs as they will be after the commit
    member: str | None = None  # the share consumer for which it acts
    gid: str | None = None  # once it is prepared


def interval(seconds):
    return datetime.timedelta(seconds=seconds)


class Driver:
    def __init__(self, cluster, holder):
        self.cluster, self.holder = cluster, holder
        self.dsn = cluster.create_database()
        self.random = random.Random(f"{SEED} {holder}")
        self.clock = Clock(cluster.clock)
        self.queue = Queue(self.clock)
        self.coverage = collections.Counter()
        self.open = []  # transactions that have made their step
        self.members = set()
        self.log_ends = dict.fromkeys(PARTITIONS, 0)
        self.serial = 0
        self.ids = {}  # by payload
        self.began = self.ended = None  # the times of the last call()
        self.connect()
        self.query("SELECT create_topic('jobs', %s)", len(PARTITIONS))
        self.query(
            "SELECT configure_queue('q', 10000, %s, backoff => %s, max_backoff => %s, topic => 'jobs', history => '1 year')",
            *map(interval, (SHARE_LEASE, SHARE_BACKOFF, SHARE_BACKOFF)),
        )
        [[self.log_id]] = self.query("SELECT log_id FROM pgcursus_internal.topic_definitions WHERE name = 'jobs'")
        if holder == "prepared":
            self.query("BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'old'")

    # ---- sessions and transactions ---------------------------------------------------------------

    def connect(self):
        options = "-c search_path=pgcursus -c jit=off"
        self.sessions = [
            psycopg.connect(self.dsn, autocommit=True, options=options) for _ in range(MAX_OPEN_TRANSACTIONS + 5)
        ]
        self.observer, self.relay_session, snapshot, *self.idle = self.sessions
        self.early = None  # a transaction at REPEATABLE READ that has its snapshot, and awaits a step
        if self.holder == "session":
            snapshot.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")

    def disconnect(self):
        for session in self.sessions:
            session.close()

    def query(self, text, *parameters):
        cursor = self.observer.execute(text, parameters or None)
        return cursor.fetchall() if cursor.description else []

    def note(self, text):
        """pytest shows these lines if the test fails."""
        print(f"{self.clock.now():.3f} {text}")

    def call(self, transaction, text, *parameters):
        self.note(f"[{transaction.session.info.backend_pid}] {' '.join(text.split())} {parameters}"[:400])
        self.began = self.clock.now()
        rows = transaction.session.execute(text, parameters).fetchall()
        self.ended = self.clock.now()
        return rows

    def deadline(self, seconds, jitter=0):
        """Counted from the last call()."""
        return self.clock.deadline(self.began + seconds * (1 - jitter), self.ended + seconds * (1 + jitter))

    def begin(self, is_repeatable_read=False):
        session = self.idle.pop(self.random.randrange(len(self.idle)))
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1" if is_repeatable_read else "BEGIN")
        return Transaction(session, is_repeatable_read)

    def perform(self, step, transaction):
        """Returns whether the step has succeeded. Otherwise the transaction has ended."""
        transaction.step = step.__name__
        if self.open:  # take() waits for half a second, and then continues
            timeout = 1000 if step == self.complete else 60
            transaction.session.execute(f"SET LOCAL lock_timeout = 10; SET LOCAL statement_timeout = {timeout}")
        try:
            transaction.changes = step(transaction)
            transaction.session.execute("SET LOCAL statement_timeout = 0")
        except (NotApplicable, *(BLOCKED if self.open else ())):
            self.end(transaction, commits=False)
            return False
        locked = self.locked_ids()
        for job in transaction.changes:
            assert job.id not in locked, f"an open transaction has changed {job} too"
        return True

    def prepare(self, transaction):
        self.serial += 1
        try:
            transaction.session.execute(f"PREPARE TRANSACTION 'step {self.serial}'")
        except psycopg.errors.FeatureNotSupported:  # it has sent a notification, and is now rolled back
            self.open.remove(transaction)
        else:
            transaction.gid = f"step {self.serial}"
        self.note(f"[{transaction.session.info.backend_pid}] prepared as {transaction.gid}")
        self.idle.append(transaction.session)

    def end(self, transaction, commits):
        command = "COMMIT" if commits else "ROLLBACK"
        if transaction.gid:
            self.note(f"{command} {transaction.gid}")
            self.query(f"{command} PREPARED '{transaction.gid}'")
        else:
            self.note(f"[{transaction.session.info.backend_pid}] {command}")
            transaction.session.execute(command)
            self.idle.append(transaction.session)
        if not commits:
            return
        invariants.check(self.observer)
        self.queue.store(transaction.changes)
        if transaction.changes:
            self.coverage[f"commit of {transaction.step}"] += 1
            self.coverage["commit at REPEATABLE READ"] += transaction.is_repeatable_read
            self.coverage["commit of a prepared transaction"] += transaction.gid is not None
        if transaction.step == "cancel":  # it may have appended records
            self.read_log()

    def at_once(self, step):
        transaction = self.begin()
        has_succeeded = self.perform(step, transaction)
        if has_succeeded:
            self.end(transaction, commits=True)
        return has_succeeded

    def at_any_time(self, step, open_chance=0.15):
        """Commits the step, or leaves its transaction open."""
        if step == self.report and self.early and self.random.random() < 0.3:
            transaction, self.early = self.early, None
        else:
            transaction = self.begin(step in (self.report, self.publish) and self.random.random() < 0.2)
        if not self.perform(step, transaction):
            return
        if len(self.open) == MAX_OPEN_TRANSACTIONS or self.random.random() >= open_chance:
            self.end(transaction, commits=True)
            return
        self.open.append(transaction)
        if self.random.random() < 0.3:
            self.prepare(transaction)

    def locked_ids(self):
        return {job.id for transaction in self.open for job in transaction.changes}

    def choose_job(self, condition):
        """Prefers recent jobs, and omits those that an open transaction has changed."""
        locked = self.locked_ids()
        jobs = [job for job in self.queue.jobs.values() if job.id not in locked and condition(job)]
        if not jobs:
            raise NotApplicable
        return self.random.choice(jobs[-self.random.choice((5, len(jobs))) :])

    # ---- steps in a transaction, which return the jobs that they change ---------------------------

    def publish_burst(self, transaction):
        return self.publish(transaction, BURST)

    def publish(self, transaction, count=None):
        count = count or self.random.choice((1, 1, 1, 1, 2, 2, 5, 5, 5, BURST))
        if len(self.queue.unsettled()) > MAX_BACKLOG:
            count = 1
        partition = self.random.choice(PARTITIONS)
        choices = self.random.choice((1, 2, 12, 12))  # consecutive jobs of one key share a row
        keys = [
            self.random.choice([None, *[f"{partition}-{self.random.randrange(choices)}"] * 3]) for _ in range(count)
        ]
        payloads = [str(self.serial + number) for number in range(count)]
        self.serial += count
        due_at = self.clock.now() + self.random.choice(DURATIONS) if self.random.random() < 0.25 else None
        rows = self.call(
            transaction,
            """SELECT publish('jobs', j.key, j.payload, partition => %s::int, deliver_at => to_timestamp(%s::float8))
                 FROM unnest(%s::text[], %s::text[]) AS j (key, payload)""",
            partition,
            due_at,
            keys,
            payloads,
        )
        ids = [job_id for [job_id] in rows]
        self.ids.update(zip(payloads, ids))
        if due_at is None:
            return [Job(job_id, partition, key, State.READY) for job_id, key in zip(ids, keys)]
        until = self.clock.deadline(due_at, due_at)
        return [Job(job_id, partition, key, State.DELAYED, until) for job_id, key in zip(ids, keys)]

    def take_one(self, transaction):
        """Its leases are equally long, as those from one window must be."""
        return self.take(transaction, limit=1, lease=2)

    def take(self, transaction, limit=None, lease=None):
        limit = limit or self.random.choice((1, 1, 1, 3, 10, 80))
        lease = lease or self.random.choice(DURATIONS)
        rows = self.call(
            transaction,
            "SELECT id, delivery, receipt FROM take('q', 'jobs', %s::int, %s, concurrent => %s)",
            limit,
            interval(lease),
            self.random.random() < 0.3,
        )
        assert len(rows) <= limit
        until = self.deadline(lease)
        return self.lease([(job_id, attempt, dict(until=until, receipt=receipt)) for job_id, attempt, receipt in rows])

    def complete(self, transaction):
        call = "SELECT id, delivery, acknowledge(receipt) FROM take('q', 'jobs', %s::int)"
        rows = self.call(transaction, call, self.random.choice((5, 200)))
        return [self.after_outcome(job, "accept") for job in self.lease([(row[0], row[1], {}) for row in rows])]

    def lease(self, deliveries):
        """Checks deliveries, each with the job's ID, the attempt and the fields of the lease."""
        self.note(f"    delivered {[job_id for job_id, _, _ in deliveries]}")
        jobs = {}
        for job_id, attempt, fields in deliveries:
            assert job_id not in jobs, f"job {job_id} is twice in one delivery"
            self.queue.check_delivery(self.queue.jobs[job_id], attempt)
            jobs[job_id] = self.queue.jobs[job_id].ended("expired").changed(State.LEASED, attempts=attempt, **fields)
        if jobs:
            takes = [each for each in self.open if each.step in ("take", "take_one", "acquire")]
            uncommitted = [job for each in takes for job in each.changes]
            self.queue.check_limit([*jobs.values(), *uncommitted])
            self.queue.check_key_limit(jobs.values(), uncommitted)
        return list(jobs.values())

    def report(self, transaction):
        job = self.choose_job(lambda job: job.receipt)
        outcome = self.random.choice(("acknowledge", "retry", "retry", "release", "postpone", "extend", "reject"))
        seconds = self.random.choice(DURATIONS)
        try:
            if outcome in ("retry", "postpone"):
                self.call(transaction, f"SELECT {outcome}(%s::text, %s)", job.receipt, interval(seconds))
            elif outcome == "extend":
                self.call(transaction, "SELECT extend(%s, %s::text)", interval(seconds), job.receipt)
            elif outcome == "acknowledge":
                result = self.random.choice((None, job.id))
                self.call(transaction, "SELECT acknowledge(%s::text, to_jsonb(%s::bigint))", job.receipt, result)
                return [dataclasses.replace(self.after_outcome(job, outcome), result=result)]
            else:
                self.call(transaction, f"SELECT {outcome}(%s::text)", job.receipt)
        except (psycopg.errors.ObjectNotInPrerequisiteState, psycopg.errors.SerializationFailure) as error:
            assert transaction.is_repeatable_read or not self.queue.is_running(job), f"{error}: {job}"
            raise NotApplicable from error
        return [self.after_outcome(job, outcome, self.deadline(seconds))]

    def after_outcome(self, job, outcome, until=None):
        match outcome:
            case "acknowledge" | "accept":
                return job.ended("completed").changed(State.COMPLETED, result=None)
            case "retry" | "fail":
                return job.ended("failed").changed(State.BACKOFF, until=until)
            case "release":
                return job.changed(State.READY, attempts=job.attempts - 1)
            case "postpone":
                return job.changed(State.POSTPONED, until=until, attempts=job.attempts - 1)
            case "reject":
                return job.ended("failed").changed(State.DEAD, was_rejected=True)
            case "extend":
                earliest, latest = max(job.until.earliest, until.earliest), max(job.until.latest, until.latest)
                return dataclasses.replace(job, until=self.clock.deadline(earliest, latest))

    def cancel(self, transaction):
        wants_settled = self.random.random() < 0.1
        job = self.choose_job(lambda job: (job.state in SETTLED) == wants_settled)
        [[is_cancelled]] = self.call(transaction, "SELECT cancel_job('q', 'jobs', %s::bigint)", job.id)
        statuses = self.queue.statuses(job, self.began)
        can_be_cancelled = {"scheduled", "waiting", "retrying", "cancelled"}
        assert is_cancelled in {status in can_be_cancelled for status in statuses}, f"{is_cancelled} for {job}"
        if not is_cancelled or job.state is State.CANCELLED:
            return []
        history = *job.ended("expired").history, (job.attempts + 1, ("cancelled",))
        return [job.changed(State.CANCELLED, history=history)]

    def run_now(self, transaction):
        job = self.choose_job(lambda job: job.state in (State.BACKOFF, State.POSTPONED))
        [[was_waiting]] = self.call(transaction, "SELECT run_job_now('q', 'jobs', %s::bigint)", job.id)
        assert ("before" if was_waiting else "after") in self.queue.phases(job, self.began), f"{was_waiting} for {job}"
        return [job.changed(State.READY)] if was_waiting else []

    def redrive(self, transaction):
        job = self.choose_job(lambda job: job.state is State.DEAD and not job.has_old_letter)
        is_listed = bool(self.query("SELECT 1 FROM dead_letters WHERE id = %s", job.id))
        [[count]] = self.call(transaction, "SELECT redrive('q', 'jobs', ARRAY[%s::bigint])", job.id)
        assert count == 1 or (count == 0 and not is_listed), f"{count} for {job}"
        return [job.changed(State.READY, attempts=0)] if count else []

    # ---- share consumers -------------------------------------------------------------------------

    def choose_member(self, transaction):
        """A member sends one request at a time."""
        members = self.members - {other.member for other in self.open}
        if not members:
            raise NotApplicable
        transaction.member = self.random.choice(sorted(members))
        return transaction.member

    def heartbeat(self, transaction, member, epoch):
        [[status]] = self.call(
            transaction,
            "SELECT status FROM pgcursus_internal.share_member_heartbeat('q', %s, %s, '{jobs}', NULL, 'test', 'host', true)",
            member,
            epoch,
        )
        assert status is None

    def join(self, transaction):
        for member in MEMBERS:
            self.heartbeat(transaction, member, 0)
        return []

    def acquire(self, transaction):
        member = self.choose_member(transaction)
        rows = self.call(
            transaction,
            """SELECT partition, generate_series(first_offset, last_offset), delivery_count
                 FROM pgcursus_internal.share_member_acquire('q', %s, %s::bigint[], %s::int[], %s::int, 1000000, false, 0)
                WHERE first_offset IS NOT NULL""",
            member,
            [self.log_id] * len(PARTITIONS),
            PARTITIONS,
            self.random.choice((1, 5, 20)),
        )
        ids = {(self.queue.jobs[job_id].partition, offset): job_id for job_id, offset in self.queue.offsets.items()}
        fields = dict(until=self.deadline(SHARE_LEASE), member=member)
        return self.lease([(ids[partition, offset], attempt, fields) for partition, offset, attempt in rows])

    def acknowledge_some(self, transaction):
        member = self.choose_member(transaction)
        partition = self.choose_job(lambda job: job.member == member).partition
        locked = self.locked_ids()
        held = [job for job in self.queue.unsettled() if job.member == member and job.partition == partition]
        jobs = [job for job in held if job.id not in locked and self.random.random() < 0.5]
        if not jobs:
            raise NotApplicable
        offsets = [self.queue.offsets[job.id] for job in jobs]
        outcomes = self.random.choices(("accept", "fail", "extend", "reject"), (6, 3, 1, 1), k=len(jobs))
        [[is_settled]] = self.call(
            transaction,
            """SELECT is_settled FROM pgcursus_internal.share_member_acknowledge(
                 'q', %s, %s::bigint[], %s::int[], %s::bigint[], %s::bigint[], %s::text[])""",
            member,
            [self.log_id] * len(jobs),
            [partition] * len(jobs),
            offsets,
            offsets,
            outcomes,
        )
        if not is_settled:
            assert not all(map(self.queue.is_running, jobs)), f"rejected during their leases: {jobs}"
            return []
        deadlines = dict(fail=self.deadline(SHARE_BACKOFF, jitter=0.25), extend=self.deadline(SHARE_LEASE))
        return [self.after_outcome(job, outcome, deadlines.get(outcome)) for job, outcome in zip(jobs, outcomes)]

    def leave(self, transaction):
        """A member leaves and joins again, or closes its share session."""
        member = self.choose_member(transaction)
        if self.random.random() < 0.5:
            self.heartbeat(transaction, member, -1)
            self.heartbeat(transaction, member, 0)
        else:
            call = """
                SELECT pgcursus_internal.share_member_release(
                         'q', %s, array_agg(%s::bigint), array_agg(p), array_agg(0::bigint), array_agg(1::bigint << 60), array_agg(attempt))
                  FROM unnest(%s::int[]) p, generate_series(1, 100) attempt"""
            self.call(transaction, call, member, self.log_id, PARTITIONS)
        held = [job for job in self.queue.unsettled() if job.member == member]
        return [self.queue.lost(job, "failed").changed(State.READY) for job in held]

    # ---- the administrator, the relay and the machine ---------------------------------------------

    def reset(self, transaction):
        partition = self.random.choice(PARTITIONS)
        target = max(self.log_ends[partition] - self.random.choice((0, 3, 30, 200)), 0)
        self.call(transaction, "SELECT reset_offset('q', 'jobs', %s::int, %s, force => true)", partition, str(target))
        return self.queue.after_reset(partition, target)

    def erase(self, transaction):
        """A job that is not settled is cancelled, and its history is removed. Other tests erase running jobs."""
        job = self.choose_job(
            lambda job: job.id in self.queue.offsets and job.state not in SETTLED and not self.queue.is_running(job)
        )
        if job.state is State.LEASED and job.until.latest > self.clock.now():
            raise NotApplicable
        offsets = [self.queue.offsets[job.id]]
        self.call(
            transaction, "SELECT erase('jobs', partition => %s::int, offsets => %s::bigint[])", job.partition, offsets
        )
        return [job.changed(State.CANCELLED, history=())]

    def erase_at_once(self):
        self.at_once(self.erase)

    def copy_jobs(self):
        """Copies delivered jobs out of the log, as retention does before it removes their records."""
        partition = self.random.choice(PARTITIONS)
        end = self.log_ends[partition] - self.random.choice((0, 3, 30))
        self.note(f"copy the jobs of partition {partition} below {end}")
        [[count]] = self.query(
            """SELECT pgcursus_internal.keep_jobs(group_id, %s::bigint, %s::int, %s::bigint, now())
                 FROM set_config('search_path', 'pgcursus_internal, pgcursus', true), pgcursus_internal.group_definitions""",
            self.log_id,
            partition,
            max(end, 0),
        )
        self.coverage["copied jobs"] += count

    def reset_and_rejoin(self):
        if self.at_once(self.reset):
            self.members = set()
        self.rejoin()

    def rejoin(self):
        if not self.members and self.at_once(self.join):
            self.members = set(MEMBERS)

    def configure(self, is_ordered, is_paused, per_key=None):
        def configure_queue(transaction):
            call = "SELECT configure_queue('q', ordered => %s, paused => %s, max_running_per_key => %s::int)"
            self.call(transaction, call, is_ordered, is_paused, -1 if per_key == math.inf else per_key)
            return []

        if self.at_once(configure_queue):
            self.queue.is_ordered, self.queue.is_paused = is_ordered, is_paused
            self.queue.max_running_per_key = per_key or self.queue.max_running_per_key

    def switch_order(self):
        per_key = self.random.choice((math.inf, math.inf, math.inf, 1, 2, 5))
        self.configure(not self.queue.is_ordered and self.random.random() < 0.35, is_paused=False, per_key=per_key)

    def pause_briefly(self):
        self.configure(self.queue.is_ordered, is_paused=True)
        for step in self.take, self.report, self.acquire:
            self.at_any_time(step)
        self.configure(self.queue.is_ordered, is_paused=False)

    def limit_briefly(self):
        """Each delivery is checked against max_running. In the end, no job waits while a slot is free."""
        while self.open:
            self.end_open_transaction()
        self.queue.max_running = sum(map(self.queue.is_running, self.queue.jobs.values())) + self.random.randint(1, 5)
        self.note(f"max_running is {self.queue.max_running}")
        self.query("SELECT configure_queue('q', max_running => %s::int)", self.queue.max_running)
        self.at_once(self.publish_burst)
        self.relay()
        for _ in range(8):
            self.at_any_time(self.random.choice((self.take, self.take_one, self.acquire)), open_chance=0.4)
            self.at_any_time(self.random.choice((self.report, self.report, self.acknowledge_some)), open_chance=0.3)
            self.random.choice((self.step_clock, self.end_open_transaction, self.relay))()
        while self.open:
            self.end_open_transaction()

        def fill(transaction):
            jobs = self.take(transaction, limit=10, lease=HOUR)
            delivered.append(len(jobs))
            return jobs

        delivered, began = [], self.clock.now()
        while 0 not in delivered:
            available = self.queue.available(leases_expired_by=-math.inf)
            self.at_once(fill)
        if available:
            leased = [job for job in self.queue.jobs.values() if job.state is State.LEASED and job.until.latest > began]
            assert len(leased) >= self.queue.max_running, f"{available[0]} waits, although only {leased} run"
            self.coverage["full queue"] += 1
        self.query("SELECT configure_queue('q', max_running => -1)")
        self.queue.max_running = math.inf

    def relay(self):
        """Always in one session, as in a broker, which keeps the positions of its searches there."""
        self.note("relay")
        self.relay_session.execute(f"SET statement_timeout = {200 if self.open else 0}")
        try:
            self.relay_session.execute("CALL drain_outbox()")
        except BLOCKED:
            assert self.open
        self.read_log()

    def read_log(self):
        for partition in PARTITIONS:
            query = """SELECT "offset", text_of(payload) FROM read('jobs', %s::int, %s::bigint, 100000)"""
            for offset, payload in self.query(query, partition, self.log_ends[partition]):
                job = self.queue.jobs[self.ids[payload]]
                assert job.id not in self.queue.offsets, f"appended twice: {job}"
                assert self.queue.may_be_due(job), f"appended early: {job}"
                self.queue.offsets[job.id] = offset
                self.log_ends[partition] = offset + 1
                if job.state is State.DELAYED:
                    self.queue.store([job.changed(State.READY)])

    def step_clock(self, seconds=None):
        seconds = seconds or self.random.choice(CLOCK_STEPS)
        self.note(f"the clock steps by {seconds} s")
        self.clock.step(seconds)
        self.coverage["step back"] += seconds < 0

    def restart(self):
        self.note("restart")
        self.disconnect()
        self.cluster.stop()
        self.cluster.start()
        self.open = [transaction for transaction in self.open if transaction.gid]
        self.connect()

    def take_early_snapshot(self):
        self.early = self.early or self.begin(is_repeatable_read=True)

    def end_open_transaction(self):
        if self.open:
            transaction = self.open.pop(self.random.randrange(len(self.open)))
            commits = self.random.random() < 0.55
            self.end(transaction, commits)
            self.coverage[f"late {'commit' if commits else 'rollback'} of {transaction.step}"] += bool(
                transaction.changes
            )

    def work(self):
        """Takes jobs in quick succession, as a window needs."""
        self.relay()
        for _ in range(self.random.randint(2, 6)):
            self.at_any_time(self.take)

    def share(self):
        """Share consumers act before a drain completes their jobs."""
        self.rejoin()
        self.at_once(self.publish)
        self.relay()
        for step in self.acquire, self.acquire, self.acknowledge_some, self.leave:
            self.at_any_time(step)

    def overtake(self):
        """Workers move on, in offsets and in time, before a transaction ends. They could then search behind its jobs."""
        while self.open:
            self.end_open_transaction()
        if self.random.random() < 0.4:
            publish, take, late_steps = self.publish_burst, self.take_one, [self.take_one]
        else:
            steps = [self.take, self.report] * 3 + [self.publish, self.acquire, self.acknowledge_some, self.run_now]
            publish, take, late_steps = self.publish, self.take, self.random.sample(steps, 2)
        self.at_once(publish)
        self.relay()
        self.at_once(take)
        for step in late_steps:
            self.at_any_time(step, open_chance=1)
        for _ in range(2):
            self.step_clock(self.random.choice((1.5, 3, 30, HOUR + 1)))
            self.relay()
            self.at_once(self.complete)
        self.drain()

    # ---- checks ----------------------------------------------------------------------------------

    def drain(self):
        """Ends all transactions. Workers must then receive every job that is available."""
        while self.open:
            self.end_open_transaction()
        self.rejoin()
        self.check_views()
        began = self.clock.now()
        self.complete_available_jobs(leases_expired_by=-math.inf)
        self.clock.step(LEASE_CHECK_INTERVAL)
        self.relay()
        for job in self.queue.jobs.values():
            if job.state not in SETTLED and job.id not in self.queue.offsets:
                assert job.until is not None and job.until.latest > began, f"not relayed: {job}"
        self.complete_available_jobs(leases_expired_by=began)
        kind = "plain" if self.queue.max_running_per_key == math.inf else "limited per key"
        self.coverage[f"drain of a queue that is {'ordered' if self.queue.is_ordered else kind}"] += 1

    def complete_available_jobs(self, leases_expired_by):
        limit = self.random.choice((10, 50, 200))
        while True:
            available = self.queue.available(leases_expired_by)
            rows = self.query("SELECT id, delivery, receipt FROM take('q', 'jobs', %s::int, '1 hour')", limit)
            if not rows:
                assert not available, f"not delivered at {self.clock.now()}: {available[:5]}"
                return
            jobs = self.lease([(job_id, attempt, {}) for job_id, attempt, _ in rows])
            self.query("SELECT acknowledge(VARIADIC %s::text[])", [receipt for _, _, receipt in rows])
            self.queue.store(self.after_outcome(job, "accept") for job in jobs)

    def check_views(self):
        began, jobs = self.clock.now(), self.queue.jobs
        listed = self.query("SELECT id, state, attempts FROM jobs WHERE \"group\" = 'q' AND topic = 'jobs'")
        assert sorted(row[0] for row in listed) == sorted(job.id for job in jobs.values() if job.state not in SETTLED)
        sample = self.random.sample(sorted(jobs), min(len(jobs), 20))
        query = "SELECT j.id, s.state, s.attempts FROM unnest(%s::bigint[]) j (id), job_status('q', 'jobs', j.id) s"
        for job_id, status, attempts in listed + self.query(query, sample):
            job = jobs[job_id]
            assert status in self.queue.statuses(job, began), f"{status}: {job}"
            assert job.state in SETTLED or attempts == job.attempts, f"{attempts} attempts: {job}"
        for partition in PARTITIONS:
            self.check_counts(partition)
        self.check_history()

    def check_history(self):
        """Each ended attempt has one row. The clock steps back, so their order is not compared."""
        stored = collections.defaultdict(list)
        for job_id, *row in self.query("SELECT id, key_text, attempt, outcome, result FROM job_attempts"):
            stored[job_id].append(row)
        assert stored.keys() <= self.queue.jobs.keys()
        for job in self.queue.jobs.values():
            rows, unmatched = stored[job.id], [tuple(row[1:3]) for row in stored[job.id]]
            history = job.history
            if job.state is State.READY and len(rows) < len(history) and "expired" in history[-1][1]:
                history = history[:-1]  # a lease that expired before its member left may wait for the next delivery
            for attempt, outcomes in sorted(history, key=lambda ended: len(ended[1])):
                matches = [(attempt, outcome) for outcome in outcomes if (attempt, outcome) in unmatched]
                assert matches, f"the history has {rows} for {job}"
                unmatched.remove(matches[0])
            assert not unmatched and all(row[0] == job.key for row in rows), f"the history has {rows} for {job}"
            assert job.state is not State.COMPLETED or job.result in [row[3] for row in rows], f"{rows} for {job}"

    def check_counts(self, partition):
        began, offsets = self.clock.now(), self.queue.offsets
        unsettled = [job for job in self.queue.unsettled() if job.partition == partition]
        condition = "WHERE \"group\" = 'q' AND partition = %s"
        [[waiting, taken, delayed]] = self.query(f"SELECT waiting, taken, delayed FROM queues {condition}", partition)
        assert waiting + taken + delayed - len(unsettled) in self.queue.unappended_range(partition, began)
        assert taken in self.queue.count_range(unsettled, [State.LEASED], began)
        assert delayed in self.queue.count_range(unsettled, [State.BACKOFF, State.POSTPONED], began)

        # The committed offset can be that of a cancelled job that workers have not passed yet.
        [[committed, lag]] = self.query(f"SELECT coalesce(committed, 0), lag FROM group_lag {condition}", partition)
        cancelled = {
            offsets[job.id]
            for job in self.queue.jobs.values()
            if job.partition == partition and job.state is State.CANCELLED and offsets.get(job.id, -1) >= committed
        }
        first_unsettled = offsets[unsettled[0].id] if unsettled else self.log_ends[partition]
        assert lag - len(unsettled) in self.queue.unappended_range(partition, began)
        assert committed <= first_unsettled and cancelled.issuperset(range(committed, first_unsettled))

    # ---- the run ---------------------------------------------------------------------------------

    def run(self):
        in_transaction = {
            self.publish: 14,
            self.take: 14,
            self.report: 24,
            self.cancel: 4,
            self.run_now: 3,
            self.redrive: 3,
            self.acquire: 3,
            self.acknowledge_some: 3,
            self.leave: 1,
        }
        others = {
            self.relay: 5,
            self.work: 4,
            self.share: 2,
            self.step_clock: 7,
            self.end_open_transaction: 7,
            self.take_early_snapshot: 2,
            self.check_views: 1.5,
            self.drain: 1.5,
            self.overtake: 3,
            self.reset_and_rejoin: 2,
            self.switch_order: 2.5,
            self.erase_at_once: 1,
            self.copy_jobs: 1,
            self.pause_briefly: 0.4,
            self.limit_briefly: 1.5,
            self.restart: 0.1,
        }
        weights = in_transaction | others
        self.rejoin()
        for number in range(10 * STEPS):
            missing = [name for name in REQUIRED_COVERAGE if not self.coverage[name]]
            if number >= STEPS and not missing:
                break
            [step] = self.random.choices(list(weights), list(weights.values()))
            if number == STEPS // 2:
                step = self.restart
            if step in in_transaction:
                self.at_any_time(step)
            else:
                step()
            invariants.check(self.observer)
        assert not missing

    def finish(self):
        """After all deadlines, no job is left."""
        while self.open:
            self.end_open_transaction()
        self.configure(self.queue.is_ordered, is_paused=False)
        deadlines = [job.until.latest for job in self.queue.jobs.values() if job.until]
        self.clock.step(max([0, *(deadline - self.clock.now() for deadline in deadlines)]) + 1)
        self.drain()
        assert [job for job in self.queue.jobs.values() if job.state not in SETTLED] == []
        self.check_views()


@pytest.mark.parametrize("holder", ["session", "prepared"])
def test_every_available_job_is_delivered_beside_an_old_snapshot(make_cluster, holder):
    """A prepared transaction also lowers the xmin of every later snapshot, and survives restarts."""
    driver = Driver(make_cluster(movable_clock=True, max_prepared_transactions=MAX_OPEN_TRANSACTIONS + 1), holder)
    try:
        driver.run()
        driver.finish()
    finally:
        driver.disconnect()
        print(f"seed {SEED}: {len(driver.queue.jobs)} jobs, {dict(driver.coverage)}")
