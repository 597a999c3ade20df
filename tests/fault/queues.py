#!/usr/bin/env python3
"""Fault checker for one work queue on several brokers.

Brokers, connections and PostgreSQL sessions are killed at random, workers abandon their records, and leases
expire early. The W invariants are checked on the history.

    tests/fault/queues.py [--seconds N] [--seed N] [--workers N] [--brokers N] [--records N]
"""

import collections
import threading
import time

from world import LOST, Client, harness, run_checker  # first: it makes tests/support importable

import queue_rules as rules
import srwv_wire
from history import Operation
from srwv_wire import Rejected
from srwv_worker import ACCEPT, RELEASE, Worker

TOPIC, GROUP, PARTITIONS, BATCH = "jobs", "workers", 4, 100
RETRYABLE = 1, 13, 21  # the broker is unavailable, or the outcome is unknown
GONE = 10, 15, 16  # the member or its lease has expired

# Expires a share of the leases at once, so that the test need not wait for them. It leaves locked rows to the next call,
# because waiting for them can deadlock with a broker that acquires from several partitions.
EXPIRE_LEASES = """
    UPDATE pgcursus_internal.queue_deliveries SET leased_until = now()
     WHERE ctid = ANY (ARRAY(SELECT ctid FROM pgcursus_internal.queue_deliveries
                              WHERE leased_until > now() AND random() < {share} FOR UPDATE SKIP LOCKED));
    UPDATE pgcursus_internal.queue_positions SET next_expiry = now()
     WHERE ctid = ANY (ARRAY(SELECT ctid FROM pgcursus_internal.queue_positions
                              WHERE next_expiry > now() FOR UPDATE SKIP LOCKED));"""


class SrwvClient(Client):
    """An SRWV client that connects to any broker."""

    connection_class = srwv_wire.Client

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


class Producer(SrwvClient):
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


class QueueWorker(SrwvClient):
    """A worker that acquires and acknowledges records. It sometimes releases or abandons them."""

    worker = None
    late_worker = threading.Lock()

    def join(self):
        self.worker = Worker(self.connection, GROUP, TOPIC)

    def take(self):
        def work():
            self.worker.connection = self.connection
            return dict(
                jobs={(partition, offset): delivery for partition, offset, delivery, _ in self.worker.fetch(200)}
            )

        return self.attempt("TAKE", work)

    def acknowledge(self, jobs, outcome):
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

    def acknowledge_late(self, jobs):
        """Acknowledges redelivered records until that is rejected. A short run rarely gets there by chance."""
        while not has_late_acknowledgement(self.world) and not self.world.stopping.wait(0.2):
            self.acknowledge(
                {
                    record_id: jobs[record_id]
                    for take in self.world.history.of("TAKE")
                    for record_id in take.jobs.keys() & jobs.keys()
                    if take.jobs[record_id] > jobs[record_id]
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
            chance = self.random.random()
            if self.late_worker.acquire(blocking=False):  # the first worker that gets records
                self.acknowledge_late(taken.jobs)
            elif chance < 0.03:  # abandon the records
                self.drop()
                self.worker = None
            elif chance < 0.1:
                released = dict(self.random.sample(sorted(taken.jobs.items()), len(taken.jobs) // 4 + 1))
                self.acknowledge(released, RELEASE)
                self.acknowledge(
                    {record_id: n for record_id, n in taken.jobs.items() if record_id not in released}, ACCEPT
                )
            else:
                time.sleep(1 if chance > 0.95 else self.random.random() * 0.01)
                self.acknowledge(taken.jobs, ACCEPT)
        self.drop()


def has_late_acknowledgement(world):
    return bool(world.history.of("ACK", outcome=16))


def work(world):
    with world.brokers[0].client() as client:
        client.call("CREATE", topic=TOPIC, partitions=PARTITIONS)
    workers, producer = [QueueWorker(world, f"w{n}") for n in range(world.options.workers)], Producer(world, "p")
    threads, producing = world.start([worker.run for worker in workers]), world.start([producer.run])
    # EXPIRE_LEASES does not hold the partitions' locks, so it cannot change a lease and its bound together.
    world.ignored_invariants.append("no lease expires before next_expiry, unless a check follows")
    expiring = world.start([lambda: expire_leases(world)])
    world.inject_faults(
        lambda: len(world.kills) == 3 and has_late_acknowledgement(world), ["brokers", "sessions", "connections"]
    )
    world.join(producing)
    left = lambda: harness.sql(world.dsn, f"SELECT sum(lag) FROM pgcursus.group_lag WHERE topic = '{TOPIC}'")

    def is_done():
        harness.sql(world.dsn, EXPIRE_LEASES.format(share=1))
        return left() == [["0"]]

    world.expect(is_done, "the end of all jobs", within=60 * harness.SLOWNESS)
    world.stopping.set()
    world.join(threads + expiring)
    ends = harness.sql(world.dsn, f"SELECT partition, end_offset FROM pgcursus.partitions WHERE topic = '{TOPIC}'")
    record_ids = {(int(partition), offset) for partition, end in ends for offset in range(int(end))}
    dead_letters = int(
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
        f"{len(record_ids)} records, {done} known to be acknowledged, {dead_letters} dead letters, {deliveries} deliveries that"
        f" arrived, {sum(n > 1 for take in log.of('TAKE') for n in take.jobs.values())} of them redeliveries"
    )
    return [
        ("W1 a record is acknowledged once", lambda: rules.check_acknowledged_once(log)),
        ("W2 acknowledged records are not redelivered", lambda: rules.check_no_redelivery_after_acknowledgement(log)),
        ("W3 late acknowledgements are rejected", lambda: rules.check_late_acknowledgements_are_rejected(log)),
        ("W4 nothing is lost", lambda: rules.check_nothing_is_lost(log, record_ids, dead_letters)),
        ("the workload was large enough", lambda: check_volume(world, record_ids)),
    ]


def expire_leases(world):
    while not world.stopping.wait(0.5):
        try:
            harness.sql(world.dsn, EXPIRE_LEASES.format(share=0.2))
        except RuntimeError:
            pass  # the session was killed


def check_volume(world, record_ids):
    assert len(record_ids) >= world.options.records, len(record_ids)
    assert has_late_acknowledgement(world), "no acknowledgement was late"
    assert len(world.kills) == 3, world.kills


if __name__ == "__main__":
    run_checker(__doc__, {}, work, {"--workers": 10, "--records": 20000}, seconds=3)
