"""The model of test_queue_model.py: the jobs of one queue, and which of them may or must be delivered.

It has only committed state, and knows nothing about positions, windows or the bounds of searches.
"""

import collections
import dataclasses
import enum
import math
import time

LEASE_CHECK_INTERVAL = 1.1  # seconds; an expired lease may be noticed that much later


@dataclasses.dataclass(frozen=True)
class Deadline:
    """The end of a delay, lease or backoff. The server has computed it at some time during a statement."""

    earliest: float
    latest: float
    steps_back: int  # the number of times that the clock had stepped back before


class Clock:
    """The server's time, in seconds."""

    def __init__(self, movable_clock):
        self._movable_clock = movable_clock
        self._peaks = []  # the time before each step back

    def now(self):
        return time.time() + self._movable_clock.offset

    def step(self, seconds):
        if seconds < 0:
            self._peaks.append(self.now())
        self._movable_clock.advance(seconds)

    def deadline(self, earliest, latest):
        return Deadline(earliest - 0.002, latest + 0.002, len(self._peaks))

    def may_have_passed(self, deadline):
        """A queue that has noticed a deadline need not forget that when the clock steps back."""
        return max([self.now(), *self._peaks[deadline.steps_back :]]) >= deadline.earliest


class State(enum.Enum):
    READY = enum.auto()
    DELAYED = enum.auto()  # by publish()
    LEASED = enum.auto()
    BACKOFF = enum.auto()
    POSTPONED = enum.auto()
    COMPLETED = enum.auto()
    DEAD = enum.auto()
    CANCELLED = enum.auto()
    SKIPPED = enum.auto()  # by a reset


SETTLED = {State.COMPLETED: "completed", State.DEAD: "dead", State.CANCELLED: "cancelled", State.SKIPPED: "unknown"}


@dataclasses.dataclass(frozen=True)
class Job:
    id: int
    partition: int
    key: str | None
    state: State
    until: Deadline | None = None
    attempts: int = 0
    receipt: str | None = None  # of a lease from take()
    member: str | None = None  # the share consumer that has the lease
    was_rejected: bool = False
    has_old_letter: bool = False  # it was rejected before a reset, which may have revived its dead letter
    history: tuple = ()  # for each ended attempt, its number and the outcomes that it may have
    result: int | None = None

    def changed(self, state, **fields):
        return dataclasses.replace(self, **dict(state=state, until=None, receipt=None, member=None) | fields)

    def ended(self, *outcomes):
        """The job after the attempt of its lease has ended, if it has one."""
        if self.state is not State.LEASED:
            return self
        return dataclasses.replace(self, history=(*self.history, (self.attempts, outcomes)))


class Queue:
    def __init__(self, clock):
        self.clock = clock
        self.jobs = {}  # by ID
        self.offsets = {}  # by ID, of the jobs that are in the log
        self.is_ordered = False
        self.is_paused = False
        self.max_running = math.inf
        self.max_running_per_key = math.inf

    def store(self, jobs):
        self.jobs.update((job.id, job) for job in jobs)

    def unsettled(self):
        """The unsettled jobs that are in the log, in the order of their offsets."""
        jobs = [job for job in self.jobs.values() if job.state not in SETTLED and job.id in self.offsets]
        return sorted(jobs, key=lambda job: self.offsets[job.id])

    def unappended_range(self, partition, since):
        """The possible numbers of jobs that are waiting although they are not in the log yet."""
        jobs = [job for job in self.jobs.values() if job.state not in SETTLED and job.id not in self.offsets]
        phases = [self.phases(job, since) for job in jobs if job.partition == partition]
        return range(phases.count({"after"}), sum("after" in each for each in phases) + 1)

    def may_be_due(self, job):
        return job.until is None or self.clock.may_have_passed(job.until)

    def is_running(self, job):
        return job.state is State.LEASED and not self.may_be_due(job)

    def check_delivery(self, job, attempt):
        assert not self.is_paused, f"a paused queue has delivered {job}"
        assert job.state not in SETTLED, f"delivered after its settlement: {job}"
        assert self.may_be_due(job), f"delivered early, at {self.clock.now()}: {job}"
        assert attempt == job.attempts + 1, f"delivered as attempt {attempt}: {job}"
        if self.is_ordered and job.key is not None:
            for other in self.unsettled():
                if other.key == job.key and other.id != job.id:
                    assert self.offsets[other.id] > self.offsets[job.id], f"{job} has overtaken {other}"
                    assert not self.is_running(other), f"{job} runs together with {other}"

    def check_limit(self, uncommitted):
        """`uncommitted` has the jobs that open transactions have leased, including those of the newest delivery."""
        running = {job.id for job in self.jobs.values() if self.is_running(job)} | {job.id for job in uncommitted}
        assert len(running) <= self.max_running, f"{sorted(running)} run at once, but the limit is {self.max_running}"

    def check_key_limit(self, delivered, uncommitted):
        """A limit that has just been lowered can be exceeded, but not by the key of a new delivery."""
        running = {job.id: job for job in self.jobs.values() if self.is_running(job)}
        running.update((job.id, job) for job in (*delivered, *uncommitted))
        counts = collections.Counter(job.key for job in running.values())
        for job in delivered:
            assert job.key is None or counts[job.key] <= self.max_running_per_key, f"{job} exceeds the limit per key"

    def lost(self, job, outcome):
        """The job after its lease was taken from the worker. A lease that has ended gives the outcome `expired`."""
        return job.ended(outcome) if self.is_running(job) else job.ended(outcome, "expired")

    def available(self, leases_expired_by):
        """The jobs that a worker must receive if no transaction is open."""
        if self.is_paused:
            return []
        now, jobs = self.clock.now(), self.unsettled()
        leased = [job for job in jobs if job.state is State.LEASED and job.until.latest > leases_expired_by]
        blocked_keys = {job.key for job in leased}
        running = collections.Counter(job.key for job in leased)
        found = []
        for job in jobs:
            is_full = job.key in blocked_keys if self.is_ordered else running[job.key] >= self.max_running_per_key
            is_blocked = job.key is not None and is_full
            blocked_keys.add(job.key)
            due_by = leases_expired_by if job.state is State.LEASED else now
            if not is_blocked and (job.until is None or job.until.latest <= due_by):
                found.append(job)
        return found

    def phases(self, job, since):
        """How a query that began at `since` may have seen an unsettled job: before its deadline, after it, or either."""
        phases = set()
        if job.until is not None and job.until.latest > since:
            phases.add("before")
        if self.may_be_due(job):
            phases.add("after")
        return phases

    def statuses(self, job, since):
        """The states that job_status() may report."""
        if job.state in SETTLED:
            found = {SETTLED[job.state]}
            if job.has_old_letter and job.state is not State.CANCELLED:
                found.add("dead")
            if job.state is State.SKIPPED and any(outcomes == ("completed",) for _, outcomes in job.history):
                found.add("completed")  # it was rewound, and then skipped; the clock decides which attempt is the last
            return found
        due = "retrying" if job.attempts else "waiting"
        before = {State.LEASED: "running", State.BACKOFF: "retrying"}.get(job.state, "scheduled")
        found = {before if phase == "before" else due for phase in self.phases(job, since)}
        if job.state is State.DELAYED:  # it has not been relayed
            found.add("scheduled")
        return found

    def count_range(self, jobs, states, since):
        """The possible numbers of jobs that are in one of the states, and before their deadline."""
        phases = [self.phases(job, since) for job in jobs if job.state in states]
        return range(phases.count({"before"}), sum("before" in each for each in phases) + 1)

    def after_reset(self, partition, target):
        """Returns the jobs that change when a partition is reset to an offset."""
        changed = []
        for job in self.jobs.values():
            if job.partition != partition or job.id not in self.offsets or job.state is State.CANCELLED:
                continue
            precedes_reset = self.offsets[job.id] < target
            if not precedes_reset:
                state = State.READY
            elif job.state in SETTLED:
                state = job.state
            else:
                state = State.SKIPPED
            changed.append(self.lost(job, "cancelled").changed(state, attempts=0, has_old_letter=job.was_rejected))
        return changed
