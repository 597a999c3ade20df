#!/usr/bin/env python3
"""Random publishers, direct appends, delays and restarts against the relay: every committed record arrives once and in
order, the invariants hold after every step, and no topic waits for long.

The limits of a step are lowered, so that a few records make a backlog. SEEDS=N runs more seeds.
"""

# pytest: gate

import dataclasses
import itertools
import math
import os
import random

from fairness import MAX_STEPS, RESTART
from sessions import Session, equal, finish, psql

LIMITS = {"relay_step_records": 20, "relay_step_bytes": 4000, "relay_step_partitions": 12, "relay_burst_records": 60}
PARTITION_COUNTS = [1, 1, 2, 5, 16]
ACTIONS = 250
# A record of the outbox that unrelayed_records() does not return exactly once is a violation too.
VIOLATIONS = """
    SELECT invariant FROM relay_violations()
     UNION ALL
    SELECT 'unrelayed_records()'
     WHERE ARRAY(SELECT id FROM outbox_records ORDER BY 1)
           <> ARRAY(SELECT u.id FROM partition_states p, unrelayed_records(p.log_id, p.partition) u ORDER BY 1)
     UNION ALL
    SELECT 'earliest_due_time()' FROM delayed_records WHERE deliver_at < (SELECT earliest_due_time())"""


@dataclasses.dataclass
class Record:
    """Its times are numbers from Model.events, except for due_ms."""

    published_at: int
    transaction: int
    place: tuple[str, int]
    due_ms: int | None = None
    committed_at: float = math.inf
    committed_ms: float = math.inf

    def must_precede(self, other):
        if self.due_ms is None and other.due_ms is None:
            is_earlier = self.transaction == other.transaction and self.published_at < other.published_at
            return is_earlier or self.committed_at < other.published_at
        if self.due_ms is None or other.due_ms is None:
            return False
        is_earlier = (self.due_ms, self.published_at) < (other.due_ms, other.published_at)
        return is_earlier and self.committed_ms < other.due_ms


@dataclasses.dataclass
class Writer:
    session: Session
    transaction: int | None = None
    records: list[Record] = dataclasses.field(default_factory=list)
    locked: set[tuple[str, int]] = dataclasses.field(default_factory=set)


class Model:
    def __init__(self, seed, relay, sessions):
        self.random = random.Random(seed)
        self.relay = relay
        self.writers = [Writer(session) for session in sessions]
        self.topics = {f"s{seed}.{n}": count for n, count in enumerate(PARTITION_COUNTS)}
        self.urgent = f"s{seed}.urgent"
        self.events = itertools.count()
        self.now_ms = 0
        self.committed = {}
        self.waits = {}  # for each backlog, the steps for which it has not moved
        for topic, count in (self.topics | {self.urgent: 1}).items():
            relay.run(f"SELECT create_topic('{topic}', {count})")

    def open_writer(self):
        writer = self.random.choice(self.writers)
        if writer.transaction is None:
            writer.session.run("BEGIN")
            writer.transaction = next(self.events)
        return writer

    def add_record(self, writer, topic, due_ms=None):
        place = topic, self.random.randrange(self.topics[topic])
        writer.records.append(Record(next(self.events), writer.transaction, place, due_ms))
        return writer.records[-1]

    def publish(self):
        writer = self.open_writer()
        topics = self.random.sample(list(self.topics), self.random.choice([1, 1, 2, 5]))
        size = self.random.choice([1, 1, 1, 300, 5000])
        delay_ms = self.random.choice([None, None, None, 1, 2])
        due = f"clock_timestamp() + interval '{delay_ms} ms'" if delay_ms else "NULL"
        rows = []
        for _ in range(self.random.choice([1, 1, 3, 8, 25, 70]) if size < 5000 else 2):
            record = self.add_record(writer, self.random.choice(topics), delay_ms and self.now_ms + delay_ms)
            rows.append(f"('{record.place[0]}', {record.place[1]}, {record.published_at})")
        said = writer.session.run(f"""SELECT count(publish(t, n, repeat('x', {size}), p, deliver_at => {due}))
                  FROM (VALUES {', '.join(rows)}) v (t, p, n)""")
        assert said == str(len(rows)), said
        if self.random.random() < 0.6:
            self.end_transaction(writer)

    def append_directly(self):
        writer = self.open_writer()
        record = self.add_record(writer, self.random.choice(list(self.topics)))
        if any(record.place in other.locked for other in self.writers if other is not writer):
            writer.records.pop()
            return
        writer.locked.add(record.place)
        said = writer.session.run(
            f"SELECT publish_now('{record.place[0]}', {record.published_at}, 'x', {record.place[1]})"
        )
        assert said.isdigit(), said

    def end_transaction(self, writer=None):
        writer = writer or self.open_writer()
        commits = self.random.random() < 0.85
        assert not writer.session.run("COMMIT" if commits else "ROLLBACK")
        for record in writer.records if commits else []:
            record.committed_at = next(self.events)
            record.committed_ms = self.now_ms
            self.committed[record.published_at] = record
        writer.transaction, writer.records, writer.locked = None, [], set()

    def step(self):
        said = self.relay.run(
            "SELECT count(*), coalesce(sum(record_count), 0) FROM relay_outbox_records() WHERE log_id > 0"
        )
        partitions, records = map(int, said.split("|"))
        assert partitions <= LIMITS["relay_step_partitions"] and records <= LIMITS["relay_step_records"], said
        backlogs = self.relay.run("SELECT unnest((relay_position()).backlogs)").split()
        self.waits = {backlog: self.waits.get(backlog, 0) + 1 for backlog in backlogs}
        assert max(self.waits.values(), default=0) <= 2 * len(self.topics), f"a backlog starves: {self.waits}"

    def relay_held(self):
        self.relay.run("SELECT count(*) FROM relay_held_records(0, 0)")

    def deliver(self):
        self.now_ms += 1
        said = self.relay.run("SELECT advance_clock('1 ms'); SELECT record_count FROM deliver_due_records()")
        assert int(said.split()[-1]) <= LIMITS["relay_step_records"] // 2, said

    def check_delay(self):
        assert self.relay.run("SELECT was_missed FROM check_outbox_delay()") == "f", "a record counts as missed"

    def restart(self):
        self.relay.run(RESTART)
        self.waits = {}

    def publish_urgently(self):
        is_delayed = self.random.random() < 0.5
        due = "clock_timestamp() + interval '1 ms'" if is_delayed else "NULL"
        record_id = self.relay.run(f"SELECT publish('{self.urgent}', payload => '', deliver_at => {due})")
        for _ in range(MAX_STEPS):
            if is_delayed:
                self.deliver()
            self.step()
        state = self.relay.run(f"SELECT state FROM publish_status('{self.urgent}', {record_id})")
        assert state == "appended", f"an urgent record is {state}"

    def run(self):
        weights = {
            self.publish: 10,
            self.append_directly: 2,
            self.end_transaction: 4,
            self.step: 8,
            self.relay_held: 2,
            self.deliver: 4,
            self.check_delay: 1,
            self.restart: 0.5,
            self.publish_urgently: 1,
        }
        for action in self.random.choices(list(weights), list(weights.values()), k=ACTIONS):
            action()
            violations = self.relay.run(VIOLATIONS)
            assert not violations, f"after {action.__name__}: {violations}"
        for writer in self.writers:
            if writer.transaction is not None:
                self.end_transaction(writer)
        self.relay.run("SELECT advance_clock('1 s'); CALL drain_outbox()")

    def read_log(self):
        """Returns the records of each partition."""
        for topic in self.topics:
            query = f"""SELECT string_agg(key_text, ' ' ORDER BY "offset") FROM records('{topic}') GROUP BY partition"""
            for line in self.relay.run(query).splitlines():
                yield [self.committed[int(key)] for key in line.split()]


for name, value in LIMITS.items():
    psql(f"CREATE OR REPLACE FUNCTION pgcursus_internal.{name}() RETURNS int LANGUAGE sql IMMUTABLE RETURN {value}")

with Session() as relay, Session() as one, Session() as two, Session() as three:
    relay.run("SET jit = off")
    for seed in range(int(os.environ.get("SEEDS", "2"))):
        model = Model(seed, relay, [one, two, three])
        model.run()
        partitions = list(model.read_log())
        arrived = sorted(record.published_at for records in partitions for record in records)
        equal(arrived, sorted(model.committed), f"every_committed_record_arrives_once: seed {seed}")
        pairs = (pair for records in partitions for pair in itertools.combinations(records, 2))
        overtaken = [(first, second) for first, second in pairs if second.must_precede(first)]
        equal(overtaken[:1], [], f"and_in_order: seed {seed}")
finish()
