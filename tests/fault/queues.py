#!/usr/bin/env python3
"""Fault checker for one work queue on several brokers.

Brokers, connections and PostgreSQL sessions are killed at random, workers abandon their records, and leases
expire early. The W invariants are checked on the history.

    tests/fault/queues.py [--seconds N] [--seed N] [--workers N] [--brokers N] [--records N]
"""

import collections
import threading
import time

import queue_rules as rules
import world as stage
from history import Operation
from srwv_wire import Client, Rejected
from srwv_worker import ACCEPT, RELEASE, Worker
from world import LOST, harness

TOPIC, GROUP, PARTITIONS, BATCH = "jobs", "workers", 4, 100
RETRYABLE = 1, 13, 21  # the broker is unavailable, or the outcome is unknown
GONE = 10, 15, 16  # the member or its lease has expired

# Expires a share of the leases at once, so that the test need not wait for them.
PASS = """UPDATE pgcursus_internal.queue_deliveries SET leased_until = now() WHERE leased_until > now() AND random() < {share};
          UPDATE pgcursus_internal.queue_positions SET next_expiry = now() WHERE next_expiry > now();"""


class Party(stage.Client):
    """An SRWV client that connects to any broker."""

    def connect(self):
        try:
            self.connection = self.connection or Client(self.world.proxy.address, timeout=10.0 * harness.SLOWNESS)
        except LOST:
            time.sleep(0.02)
        return self.connection is not None

    def attempt(self, kind, work, **facts):
        """Runs `work` and records the operation with the facts that it returns."""
        operation = Operation(kind, trouble="unreachable", **facts)
        if not self.connect():
            return operation
        found, trouble, outcome = {}, None, None
        try:
            found, outcome = work() or {}, "OK"
        except Rejected as rejected:
            trouble = rejected.code
            if rejected.code in GONE:
                outcome = rejected.code
            elif rejected.code not in RETRYABLE:
                self.world.faults.append(f"{operation}: {rejected}")
        except LOST:
            self.drop()
            trouble = "lost"
        return self.world.history.end(operation, outcome, trouble=trouble, **found)


class Producer(Party):
    def run(self):
        """Produces the records evenly over the duration of the faults."""
        count = self.world.options.records // BATCH
        begun = time.monotonic()
        for number in range(count):
            due = begun + self.world.options.seconds * 0.9 * number / count
            time.sleep(max(0.0, due - time.monotonic()))
            while (
                self.attempt(
                    "PRODUCE",
                    lambda: self.connection.call(
                        "produce", topic=TOPIC, partition=number % PARTITIONS, records=[(None, b"x" * 100)] * BATCH
                    )
                    and None,
                ).outcome
                != "OK"
            ):
                pass
        self.drop()


class QueueWorker(Party):
    """A worker that acquires and acknowledges records. It sometimes releases or abandons them."""

    worker = None
    sleeper = threading.Lock()

    def join(self):
        self.worker = Worker(self.connection, GROUP, TOPIC)

    def take(self):
        def work():
            self.worker.connection = self.connection
            return dict(
                jobs={(partition, offset): delivery for partition, offset, delivery, _ in self.worker.fetch(200)}
            )

        return self.attempt("TAKE", work)

    def settle(self, jobs, outcome):
        """Acknowledges each partition separately, because some records may belong to another worker by now."""
        by_partition = collections.defaultdict(dict)
        for (partition, offset), delivery in jobs.items():
            by_partition[partition][partition, offset] = delivery
        for partition, own in by_partition.items():
            offsets = sorted(offset for _, offset in own)
            runs = [(partition, offset, offset, [outcome]) for offset in offsets]
            if offsets[-1] - offsets[0] == len(offsets) - 1:
                runs = [(partition, offsets[0], offsets[-1], [outcome])]

            def work():
                self.worker.connection = self.connection
                error = self.worker.acknowledge(*runs)[partition]
                if error:
                    raise Rejected(error)

            self.attempt("ACK" if outcome == ACCEPT else "RELEASE", work, jobs=own)

    def oversleep(self, jobs):
        """Acknowledges redelivered records until that is rejected. A short run rarely gets there by chance."""
        while not has_late_acknowledgement(self.world) and not self.world.stopping.wait(0.2):
            self.settle(
                {
                    place: jobs[place]
                    for take in self.world.history.of("TAKE")
                    for place in take.jobs.keys() & jobs.keys()
                    if take.jobs[place] > jobs[place]
                },
                ACCEPT,
            )

    def run(self):
        while not self.world.stopping.is_set():
            if self.worker is None:
                self.attempt("JOIN", self.join)
                continue
            taken = self.take()
            if taken.outcome in GONE:
                self.worker = None
            if taken.outcome != "OK" or not taken.jobs:
                continue
            luck = self.random.random()
            if self.sleeper.acquire(blocking=False):  # the first worker that gets records
                self.oversleep(taken.jobs)
            elif luck < 0.03:  # abandon the records
                self.drop()
                self.worker = None
            elif luck < 0.1:
                given_back = dict(self.random.sample(sorted(taken.jobs.items()), len(taken.jobs) // 4 + 1))
                self.settle(given_back, RELEASE)
                self.settle({place: n for place, n in taken.jobs.items() if place not in given_back}, ACCEPT)
            else:
                time.sleep(1 if luck > 0.95 else self.random.random() * 0.01)
                self.settle(taken.jobs, ACCEPT)
        self.drop()


def has_late_acknowledgement(world):
    return bool(world.history.of("ACK", outcome=16))


def work(world):
    with world.brokers[0].client() as client:
        client.call("CREATE", topic=TOPIC, partitions=PARTITIONS)
    workers, producer = [QueueWorker(world, f"w{n}") for n in range(world.options.workers)], Producer(world, "p")
    threads, producing = world.start([worker.run for worker in workers]), world.start([producer.run])
    aging = world.start([lambda: age(world)])
    world.inject_faults(
        lambda: len(world.kills) == 3 and has_late_acknowledgement(world), ["brokers", "sessions", "connections"]
    )
    world.join(producing)
    left = lambda: harness.sql(world.dsn, f"SELECT sum(lag) FROM pgcursus.group_lag WHERE topic = '{TOPIC}'")

    def is_done():
        harness.sql(world.dsn, PASS.format(share=1))
        return left() == [["0"]]

    world.expect(is_done, "the end of all jobs", within=60 * harness.SLOWNESS)
    world.stopping.set()
    world.join(threads + aging)
    ends = harness.sql(world.dsn, f"SELECT partition, end_offset FROM pgcursus.partitions WHERE topic = '{TOPIC}'")
    places = {(int(partition), offset) for partition, end in ends for offset in range(int(end))}
    given_up = int(
        harness.sql(
            world.dsn,
            f"SELECT (SELECT coalesce(sum(end_offset), 0) FROM pgcursus.partitions"
            f" WHERE topic = '{TOPIC}.dlq') + (SELECT count(*) FROM pgcursus_internal.outbox_records)",
        )[0][0]
    )
    log = world.history
    deliveries = sum(len(take.jobs) for take in log.of("TAKE"))
    done = sum(len(ack.jobs) for ack in log.of("ACK"))
    world.notes.append(
        f"{len(places)} records, {done} acknowledged for sure, {given_up} dead letters, {deliveries} deliveries that"
        f" arrived, {sum(n > 1 for take in log.of('TAKE') for n in take.jobs.values())} of them not the first"
    )
    return [
        ("W1 a record is done once", lambda: rules.check_done_once(log)),
        ("W2 acknowledged records are not redelivered", lambda: rules.check_done_stays_done(log)),
        ("W3 late acknowledgements are rejected", lambda: rules.check_the_late_are_told(log)),
        ("W4 nothing is lost", lambda: rules.check_nothing_is_lost(log, places, given_up)),
        ("the workload was large enough", lambda: check_volume(world, places)),
    ]


def age(world):
    while not world.stopping.wait(0.5):
        try:
            harness.sql(world.dsn, PASS.format(share=0.2))
        except RuntimeError:
            pass  # the session was killed, or lost a deadlock


def check_volume(world, places):
    assert len(places) >= world.options.records, len(places)
    assert has_late_acknowledgement(world), "no client was late"
    assert len(world.kills) == 3, world.kills


if __name__ == "__main__":
    stage.run(__doc__, {}, work, {"--workers": 10, "--records": 20000}, seconds=3)
