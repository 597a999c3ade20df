"""A model test of the outbox relay: every committed record reaches the log once and in order, and the schedule finds it.

One thread drives several publishers and the relay through random steps. The relay is called as a broker calls it, except
that it gets no call for lost notifications. A step that the schedule omits therefore leaves a record behind.
"""

import collections
import dataclasses
import os
import random

import invariants
import psycopg
import pytest
from harness import SEED

pytestmark = pytest.mark.gate

STEPS = int(os.environ.get("PGCURSUS_TEST_RELAY_STEPS", 600))
PARTITIONS = range(3)
PUBLISHERS = 4
BURST = 2100  # records; more than one step takes
LARGE = 400_000  # bytes; a step takes three such records
DELAYS = [0.05, 0.5, 3, 8]  # seconds
BLOCKED = (psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected)
RUN_RELAY = """
    SELECT schedule::text, extract(epoch FROM wait)::float8, step, error_message, was_missed, (schedule).has_backlog,
           (schedule).held_at IS NOT NULL AND EXISTS (SELECT FROM unnest(results) r WHERE r.is_held)
      FROM pgcursus_internal.run_relay(%s::text::pgcursus_internal.relay_schedule, '20 ms', '1 hour')"""
# A run continues until each of these has happened.
REQUIRED_COVERAGE = ["late commit", "burst", "backlog", "hold", "notification", "deliver", "switch", "restart"]


@dataclasses.dataclass
class Record:
    number: int
    partition: int
    published_in: int  # the step
    due_at: float | None = None  # by the server's clock
    committed_in: int | None = None


@dataclasses.dataclass
class Publisher:
    session: psycopg.Connection
    records: list = dataclasses.field(default_factory=list)  # of its open transaction
    began_in: int | None = None
    locked: set = dataclasses.field(default_factory=set)  # partitions


class Driver:
    def __init__(self, cluster):
        self.cluster, self.dsn = cluster, cluster.create_database()
        self.random = random.Random(SEED)
        self.coverage = collections.Counter()
        self.step = self.serial = self.relayed_in = 0
        self.unrelayed = {}  # the committed records, by number
        self.log_ends = dict.fromkeys(PARTITIONS, 0)
        self.connect()
        self.observer.execute("SELECT create_topic('t', %s)", [len(PARTITIONS)])

    def connect(self):
        options = "-c search_path=pgcursus -c jit=off -c lock_timeout=20ms"
        self.sessions = [psycopg.connect(self.dsn, autocommit=True, options=options) for _ in range(PUBLISHERS + 2)]
        self.observer, self.relay, *others = self.sessions
        self.publishers = [Publisher(session) for session in others]
        self.relay.add_notify_handler(self.on_notification)
        self.relay.execute("SELECT pgcursus_internal.listen_for_notifications()")
        [self.schedule] = self.relay.execute("SELECT pgcursus_internal.try_become_relay()::text").fetchone()
        self.call_at = self.now()

    def disconnect(self):
        for session in self.sessions:
            session.close()

    def now(self):
        return self.observer.execute("SELECT extract(epoch FROM clock_timestamp())::float8").fetchone()[0]

    def note(self, text):
        """pytest shows these lines if the test fails."""
        print(f"{self.step}: {text}")

    # ---- publishers ------------------------------------------------------------------------------

    def begin(self):
        publisher = self.random.choice(self.publishers)
        if publisher.began_in is None:
            publisher.session.execute("BEGIN")
            publisher.began_in = self.step
        return publisher

    def add(self, function, count=1, size=0, delay=None, partition=None, commit_chance=0.6):
        publisher = self.begin()
        partition = self.random.choice(PARTITIONS) if partition is None else partition
        self.note(f"[{publisher.session.info.backend_pid}] {function} of {count} to {partition}, delay {delay}")
        first, self.serial = self.serial + 1, self.serial + count
        due_at = delay and self.now() + delay
        try:
            publisher.session.execute(
                f"SELECT count({function}('t', 'k', n || repeat(' ', %s), %s::int"
                f"{f', deliver_at => to_timestamp({due_at})' if delay else ''})) FROM generate_series(%s::int, %s) n",
                [size, partition, first, self.serial],
            )
        except BLOCKED:
            self.end(publisher, commits=False)
            return
        publisher.records += [Record(n, partition, self.step, due_at) for n in range(first, self.serial + 1)]
        if function == "publish_now":
            publisher.locked.add(partition)
        if self.random.random() < commit_chance:
            self.end(publisher, commits=True)

    def publish(self):
        self.add("publish", self.random.choice([1, 1, 1, 2, 15]))

    def publish_burst(self):
        self.add("publish", BURST)
        self.coverage["burst"] += 1

    def publish_large(self):
        self.add("publish", 5, LARGE)

    def publish_delayed(self):
        self.add("publish", self.random.choice([1, 3]), delay=self.random.choice(DELAYS))

    def publish_now(self):
        """It locks the partition, and first appends that partition's records from the outbox."""
        self.add("publish_now")

    def lock_all_partitions(self):
        """The relay holds the records of each. Some of the locks then end."""
        for partition in PARTITIONS:
            self.add("publish_now", partition=partition, commit_chance=0)
        for partition in PARTITIONS:
            self.add("publish", partition=partition, commit_chance=1)
        self.call_relay(4)
        self.end_some_transaction()
        self.drain(ends_transactions=False)

    def overtake_delayed_record(self):
        """It commits while the floor is at a later record, which is due but locked, as by an open cancellation."""
        self.add("publish", delay=DELAYS[0], commit_chance=0)
        self.add("publish", delay=DELAYS[0], commit_chance=1)
        with psycopg.connect(self.dsn) as canceller:
            canceller.execute("SELECT FROM pgcursus_internal.delayed_records FOR UPDATE")
            self.call_relay(12)
            for publisher in self.publishers:
                if publisher.began_in is not None:
                    self.end(publisher, commits=True)
            self.call_relay(12)

    def end(self, publisher, commits):
        self.note(f"[{publisher.session.info.backend_pid}] {'COMMIT' if commits else 'ROLLBACK'}")
        publisher.session.execute("COMMIT" if commits else "ROLLBACK")
        if commits:
            self.coverage["late commit"] += publisher.began_in < self.relayed_in
            for record in publisher.records:
                record.committed_in = self.step
                self.unrelayed[record.number] = record
        publisher.records, publisher.began_in, publisher.locked = [], None, set()

    def end_some_transaction(self):
        if candidates := [publisher for publisher in self.publishers if publisher.began_in is not None]:
            self.end(self.random.choice(candidates), commits=self.random.random() < 0.8)

    # ---- the relay -------------------------------------------------------------------------------

    def on_notification(self, notification):
        if notification.channel.endswith("_control"):
            self.call_at = 0
            self.coverage["notification"] += 1

    def call_relay(self, count=1):
        for _ in range(count):
            self.make_next_call()
            self.check()

    def make_next_call(self):
        """Moves the clock to its time."""
        self.relay.execute("SELECT")  # receives the notifications
        self.cluster.clock.advance(max(self.call_at - self.now(), 0))
        self.call_at = float("inf")
        row = self.relay.execute(RUN_RELAY, [self.schedule]).fetchone()
        self.schedule, wait, step, error, was_missed, has_backlog, has_held = row
        self.call_at = min(self.call_at, self.now() + wait)
        self.note(f"relay: {step}, then wait {wait}")
        assert error is None and not was_missed
        self.coverage.update({step: 1, "backlog": step == "poll" and has_backlog, "hold": has_held})
        self.relayed_in = self.step

    def drain(self, ends_transactions=True):
        """A record of a partition that is not locked has to arrive in a few calls, without a long pause."""
        for publisher in self.publishers:
            if publisher.began_in is not None and ends_transactions:
                self.end(publisher, commits=True)
        self.read_log()
        locked = {partition for publisher in self.publishers for partition in publisher.locked}
        due_at, calls = self.now(), 0
        while late := [r for r in self.unrelayed.values() if (r.due_at or 0) <= due_at and r.partition not in locked]:
            self.relay.execute("SELECT")
            assert self.call_at < self.now() + 0.5, f"the relay sleeps, although {late[0]} is due"
            assert calls < 200, f"the relay does not find {late[0]}"
            self.call_relay()
            calls += 1

    def rest(self):
        self.drain()
        until = self.now() + self.random.choice([1, 4])
        while self.now() < until:
            self.call_relay()

    def restart(self):
        self.note("restart")
        self.disconnect()
        self.cluster.stop()
        self.cluster.start()
        self.connect()
        self.coverage["restart"] += 1

    # ---- the rules -------------------------------------------------------------------------------

    def read_log(self):
        query = """SELECT "offset", rtrim(text_of(payload))::int FROM read('t', %s::int, %s::bigint, 100000)"""
        for partition in PARTITIONS:
            while rows := self.observer.execute(query, [partition, self.log_ends[partition]]).fetchall():
                self.check_arrivals(partition, [number for _, number in rows])
                self.log_ends[partition] = rows[-1][0] + 1

    def check_arrivals(self, partition, numbers):
        now, arrived = self.now(), []
        for number in numbers:
            assert number in self.unrelayed, f"record {number} is in the log twice, or was not committed"
            arrived.append(self.unrelayed.pop(number))
        assert all(record.partition == partition and (record.due_at or 0) <= now for record in arrived)
        # No record overtakes one whose commit had preceded it, or an earlier one of the same statement.
        waiting = [record for record in self.unrelayed.values() if record.partition == partition and not record.due_at]
        first_commit = min((record.committed_in for record in waiting), default=self.step)
        first_numbers = {record.published_in: record.number for record in reversed(waiting)}
        for record in reversed(arrived):
            if not record.due_at:
                assert record.published_in <= first_commit, f"{record} has overtaken a commit of step {first_commit}"
                assert record.number <= first_numbers.get(record.published_in, record.number), record
                first_commit = min(first_commit, record.committed_in)
                first_numbers[record.published_in] = record.number

    def check(self):
        invariants.check(self.observer)
        self.read_log()

    def run(self):
        weights = {
            self.publish: 22,
            self.publish_delayed: 7,
            self.publish_now: 4,
            self.publish_large: 1,
            self.publish_burst: 0.6,
            self.lock_all_partitions: 1.5,
            self.overtake_delayed_record: 1,
            self.end_some_transaction: 12,
            self.call_relay: 40,
            self.drain: 3,
            self.rest: 1.5,
        }
        for self.step in range(1, 10 * STEPS):
            missing = [name for name in REQUIRED_COVERAGE if not self.coverage[name]]
            if self.step >= STEPS and not missing:
                break
            [step] = self.random.choices(list(weights), list(weights.values()))
            (self.restart if self.step == STEPS // 2 else step)()
            self.check()
        assert not missing
        self.drain()
        self.cluster.clock.advance(max(DELAYS))
        self.drain()
        assert not self.unrelayed


def test_every_committed_record_is_relayed_once_and_in_order(make_cluster):
    driver = Driver(make_cluster(movable_clock=True))
    try:
        driver.run()
    finally:
        driver.disconnect()
        print(f"seed {SEED}: {driver.serial} records, {dict(driver.coverage)}")
