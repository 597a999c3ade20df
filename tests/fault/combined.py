#!/usr/bin/env -S PATH=${PWD}/build/python/bin:${PATH} python3
"""Every kind of client at once, on tiny storage tables and a synchronous standby, under every kind of fault.

A run is a series of rounds. A round starts the workloads, injects a few faults, stops the producers, lets the consumers
catch up, audits the database, and checks its history. The first violation ends the run. README.md has the details.
"""

import argparse
import collections
import datetime
import json
import logging
import math
import os
import pathlib
import random
import signal
import sys
import tempfile
import threading
import time
import traceback

from combined_cluster import STORAGE_TABLE_BYTES, TIMEOUT, Cluster

import combined_access
import combined_connect
import combined_crowd
import combined_delay
import combined_erasure
import combined_faults
import combined_idle
import combined_jobs
import combined_kafka
import combined_library
import combined_mirror
import combined_mistakes as mistakes
import combined_packed
import combined_patroni
import combined_python
import combined_resources as resources
import combined_rules as rules
import combined_shared
import combined_storage as storage
import combined_store_faults
import combined_streams
import combined_tiering as tiering
import combined_workloads as workloads
import disposable
import harness
import invariants
import network
import object_store
import python_rules
import srwv_wire
import streams_application
from combined_rules import INPUT, OUTPUT, QUEUE, Log
from combined_workloads import BUCKET, KEYS, TOPICS, partitions_of, value_of
from history import History, Operation

STORE_FAULTS = combined_store_faults.FAULTS | mistakes.FAULTS
FAULTS = combined_faults.FAULTS | combined_patroni.FAULTS | combined_python.FAULTS | STORE_FAULTS
KINDS = [*combined_faults.FAULTS, *STORE_FAULTS, "restore"]
READERS = {"clone", "backup", "restore"}  # the faults in which a copy of the database reads the store
PATRONI_KINDS = [*combined_patroni.FAULTS, *(kind for kind in STORE_FAULTS if kind not in READERS)]
FAULTS_PER_ROUND = 4
ROUNDS_KEPT = 3  # older records are deleted, which bounds the size of the database and of an audit
# A run that lacks one of these has not tested the storage.
REQUIRED_COVERAGE = [
    "storage tables rotated",
    "storage tables truncated",
    "audits with compacted records",
    "audits with expired records",
    "jobs retried",
    "jobs redriven",
    "reads served by standbys",
    "bursts published",
    *storage.REQUIRED_COVERAGE,
    *combined_shared.REQUIRED_COVERAGE,
    *combined_jobs.REQUIRED_COVERAGE,
    *combined_erasure.REQUIRED_COVERAGE,
    *combined_mirror.REQUIRED_COVERAGE,
]


class Violation(Exception):
    pass


def wait_for(what, find_blocker):
    """Liveness: find_blocker() must eventually return nothing. A blocker that keeps changing gets more time."""
    began, reports, first_seen = time.monotonic(), 0, {}
    while blocker := find_blocker():
        now = time.monotonic()
        waited = now - began
        if now - first_seen.setdefault(str(blocker), now) > TIMEOUT or waited > 5 * TIMEOUT:
            raise Violation(f"timed out after {waited:.0f} s waiting until {what}: {blocker}")
        if waited // 10 > reports:
            reports += 1
            print(f"          waiting until {what}: {blocker}", flush=True)
        time.sleep(0.2)


TRANSACTIONAL_ID_COUNTS = """
    SELECT c.principal, sum(c.id_count)::bigint,
           (SELECT count(*) FROM pgcursus_internal.producers p WHERE NOT p.expired AND c.principal IN ('', p.created_by))
      FROM pgcursus_internal.transactional_id_counts c
     GROUP BY c.principal"""
AGE_PRODUCER_STATES = """
    UPDATE pgcursus_internal.producer_states
       SET kept_at = now() - interval '2 days'
     WHERE ctid = ANY (ARRAY(SELECT ctid FROM pgcursus_internal.producer_states FOR UPDATE SKIP LOCKED))
    RETURNING 1"""


def take_audit(cluster):
    """An AUDIT operation: the state of the database in one snapshot, and the offloaded records from a broker."""
    with cluster.connect() as session:
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        logs = {
            (topic, number): Log(start, end, {}, TOPICS[topic].retention, TOPICS[topic].is_compacted)
            for topic, number, start, end, _ in session.execute(workloads.BOUNDS)
            if topic in TOPICS
        }
        letters = session.execute('SELECT payload FROM pgcursus.dead_letters WHERE "group" = %s', [rules.PLAIN_QUEUE])
        dead_letters = {value_of(payload) for [payload] in letters}
        readable = session.execute(
            """SELECT topic, partition, "offset", payload FROM pgcursus.raw_records
                WHERE is_committed AND topic = ANY (%s)""",
            [[name for name, topic in TOPICS.items() if not topic.is_packed]],
            binary=True,
        )
        for topic, number, offset, payload in [*readable, *combined_packed.stored_records(session)]:
            if offset in logs[topic, number].records:
                raise Violation(f"two records are stored at offset {offset} of {topic, number}")
            else:
                logs[topic, number].records[offset] = value_of(payload)
        registers = {tuple(register): offset for *register, offset in session.execute(workloads.COMMITTED_OFFSETS)}
        registers.update(session.execute("SELECT key, value_text FROM pgcursus.kv").fetchall())
        append_times = combined_delay.append_times(session)
        sink_rows = combined_connect.sink_rows(session)
        mirror = combined_mirror.read(session)
        attempts = combined_jobs.read_attempts(session)
        id_counts = session.execute(TRANSACTIONAL_ID_COUNTS).fetchall()
        session.execute("COMMIT")
        if cluster.store:
            tiering.add_offloaded_records(session, cluster.addresses[-1], logs)
    return Operation(
        "AUDIT",
        append_times=append_times,
        sink_rows=sink_rows,
        mirror=mirror,
        attempts=attempts,
        id_counts=id_counts,
        logs=logs,
        registers=registers,
        dead_letters=dead_letters,
    )


def last_committed_offset(cluster, session, partition, since):
    """None if the partition has no committed record from that offset on."""
    with session.transaction():
        session.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        query = "SELECT local_start_offset FROM pgcursus.partitions WHERE topic = %s AND partition = %s"
        [[local_start]] = session.execute(query, partition)
        query = 'SELECT max("offset") FROM pgcursus.read(%s, %s::int, %s::bigint, 1000000)'
        [[last]] = session.execute(query, [*partition, max(since, local_start)])
    if last is None:
        return max(dict(tiering.read_range(cluster.addresses[-1], partition, since, local_start)), default=None)
    return last


class Round:
    """The workloads and the history between two audits."""

    committing_groups = {"crs2-readers", "crs2-auditors", "srwv-readers", "kafka-readers", "kafka-auditors"}

    def __init__(self, run):
        self.run, self.cluster, self.seed, self.coverage = run, run.cluster, run.options.seed, run.coverage
        self.number, self.baseline = run.rounds, run.audits[-1]
        self.bounds = {partition: (log.start, log.end) for partition, log in self.baseline.logs.items()}  # kept current
        self.local_starts = {}  # likewise
        self.most_waiting_jobs = 0  # in a partition of a queue; the operator keeps it current
        self.timestamps = []  # (partition, offset, timestamp) of some replayed records
        growing = INPUT, OUTPUT, QUEUE, rules.DELAYED, rules.CONNECTED, rules.LEDGER
        self.obsolete = {p: run.audits[0].logs[p].end for p in partitions_of(*growing)}
        # Often inside a batch.
        self.obsolete.update({p: max(run.audits[0].logs[p].end - 2, 0) for p in partitions_of(rules.PACKED)})
        self.history = History(run.carried)
        self.drained = None  # when the latest search for a backlog began
        state = {name: getattr(self.baseline, name) for name in ("logs", "registers")}
        self.history.end(Operation("BASELINE", **state), "OK")
        self.producers = [workload for module in run.modules for workload in module.producers(self)]
        self.consumers = [workload for module in run.modules for workload in module.consumers(self)]
        self.groups = {consumer.group: consumer.topic for consumer in self.consumers if consumer.group}
        self.threads = {
            workload: threading.Thread(target=workload.run, daemon=True) for workload in self.producers + self.consumers
        }

    def keep_groups(self):
        """The groups that must get every record are without members between rounds, for longer than offsets are kept."""
        groups = dict(self.groups)
        if self.run.options.streams_application:
            groups[streams_application.NAME] = streams_application.WORDS
        with self.cluster.connect() as session:
            for group, topic in groups.items():
                with session.transaction():
                    if not session.execute('SELECT FROM pgcursus.groups WHERE "group" = %s', [group]).rowcount:
                        session.execute("SELECT pgcursus_internal.add_group_topics(%s, ARRAY[%s])", [group, topic])
                    session.execute("SELECT pgcursus_internal.keep_group_offsets(%s, 86400000)", [group])

    def play(self, faults):
        self.keep_groups()
        if self.cluster.store:
            tiering.hold_round(self)
            tiering.allow_small_objects(self.cluster)
        for thread in self.threads.values():
            thread.start()
        self.recover()
        for name in faults:
            self.run.report(f"round {self.number}: {name}")
            choices = random.Random(self.run.random.random())
            with storage.unfinished_move(self.cluster, choices, self.coverage, name):
                operation = Operation("FAULT", name=name)
                FAULTS[name](self, choices)
                self.history.end(operation, "OK")
                self.coverage[name] += 1
                self.recover()
            self.check([self.check_invariants])
        wait_for("every workload makes progress", lambda: self.find_idle(self.threads, since=0))
        if self.cluster.store:
            wait_for("tiering has caught up", lambda: tiering.find_backlog(self))
        self.stop(self.producers)
        wait_for("the backlog is empty", self.find_backlog)
        self.stop(self.consumers)
        wait_for("removed rows are deleted", lambda: storage.find_overdue_rows(self.cluster, self.run.audits[0].logs))
        self.cluster.wait_for_standby()
        if self.cluster.store:
            self.check_offloaded_objects({})  # before the audit, which would keep trying to read a lost one
        audit = self.history.end(take_audit(self.cluster), "OK", groups=self.groups, drained=self.drained)
        for register, value in audit.registers.items():
            if register in KEYS or register[0] in self.committing_groups:
                self.history.end(Operation("GET", register=register, value=value, began=audit.began), "OK")
        self.take_inventory()
        self.check([*rules.ALWAYS, *rules.AFTER_DRAIN, *python_rules.ALL, self.check_invariants])
        return audit

    def check_invariants(self, _):
        """the invariants in SQL hold"""
        with self.cluster.connect() as session:
            # combined_storage.py begins more moves than the policy would, so that every fault meets one.
            invariants.check(session, ignoring=["at most one storage table is moving"])

    def check_offloaded_objects(self, local_starts):
        """Only the objects below these offsets may be missing or changed."""
        self.history.end(self.cluster.store.find_losses(self.cluster, local_starts), "OK")
        self.check([rules.check_last_copy_is_kept])

    def take_inventory(self):
        if self.cluster.store:
            with self.cluster.connect() as session:
                self.history.end(self.cluster.store.take_inventory(session), "OK")

    def recover(self):
        """Waits until the standby has caught up and every workload has succeeded again."""
        try:
            self.cluster.wait_for_standby()
            since = time.monotonic()
            steady = [workload for workload in self.threads if workload.is_steady]
            wait_for("every workload makes progress", lambda: self.find_idle(steady, since))
            previous = self.history.of("EPOCHS")
            workloads.KafkaObserver(self, "epochs").observe_epochs(previous[-1].epochs if previous else None)
        finally:
            self.check(rules.ALWAYS)  # a violation explains more than a timeout

    def find_idle(self, candidates, since):
        """The workloads without a success since a moment. One member's success counts for its whole group."""
        self.check([rules.check_no_unexpected_errors])
        active = {workload.group or workload.name for workload in candidates if workload.last_success > since}
        return sorted({workload.group or workload.name for workload in candidates} - active)

    def find_backlog(self):
        """Describes the first remaining backlog, in the order in which records flow."""
        self.check([rules.check_no_unexpected_errors, python_rules.check_no_python_job_is_dead])
        self.drained = time.monotonic()
        with self.cluster.connect() as session:
            for what, query in {
                "delayed records": "SELECT count(*) FROM pgcursus.delayed HAVING count(*) > 0",
                "schedules": combined_jobs.DUE_SCHEDULES,
                "connector records": combined_connect.BACKLOG,
                "outbox records": "SELECT count(*) FROM pgcursus_internal.outbox_records HAVING count(*) > 0",
                "jobs": f"""SELECT "group", waiting + taken + delayed FROM pgcursus.queues WHERE waiting + taken + delayed > 0
                             UNION ALL SELECT topic, 1 FROM pgcursus_internal.outbox_records
                             UNION ALL SELECT error, 1 FROM pgcursus.dead_letters WHERE "group" <> '{rules.PLAIN_QUEUE}'""",
                "lag": f"""SELECT "group", partition, lag FROM pgcursus.group_lag
                            WHERE "group" IN ('transformers', '{rules.LIBRARY_TRANSFORMERS}', '{rules.EXACTLY_ONCE_GROUP}')
                              AND lag > 0""",
                "open transactions": "SELECT topic, partition FROM pgcursus.partitions WHERE stable_offset < end_offset",
            }.items():
                if rows := session.execute(query).fetchall():
                    return f"{what} {rows}"
            last = {
                p: last_committed_offset(self.cluster, session, p, self.baseline.logs[p].end)
                for p in partitions_of(INPUT, OUTPUT)
            }
            last.update(
                (p, offset)
                for p, offset in combined_packed.last_offsets(session).items()
                if offset >= self.baseline.logs[p].end
            )
        reached = {
            (read.group, read.partition, offset)
            for read in self.history.of("READ", outcome=None)
            for offset, _ in read.seen
        }
        return [
            f"{group} has not reached offset {last[p]} of {p}"
            for group, topic in self.groups.items()
            for p in partitions_of(topic)
            if last.get(p) is not None and (group, p, last[p]) not in reached
        ]

    def stop(self, some):
        for workload in some:
            workload.stopping.set()
        wait_for("every request gets a response", lambda: [w.name for w in some if self.threads[w].is_alive()])

    def check(self, checks):
        self.cluster.check_brokers()
        self.cluster.observe(self.history)
        history, violations = self.history.copy(), []  # the workloads keep running
        for check in checks:
            try:
                check(history)
            except AssertionError as evidence:
                violations.append(f"{check.__doc__}: {evidence}")
        if violations:
            raise Violation("\nnot ok - ".join(violations))

    def unfinished(self):
        """The operations that the next round's history needs: requests that may still take effect, and the last of some kinds."""
        unknown = [
            o
            for o in self.history.of("WRITE", "SET", "TRIM", outcome=None)
            if o.outcome is None and o not in self.run.carried
        ]
        return unknown + [o for kind in ("EPOCHS", "TIERS", "CORRUPTION") for o in self.history.of(kind)[-1:]]

    def save(self, path):
        with open(path, "w") as file:
            for operation in list(self.history.operations):
                facts = {
                    name: value if isinstance(value, (str, int, float)) else repr(value)
                    for name, value in vars(operation).items()
                    if value is not None
                }
                ended = datetime.datetime.fromtimestamp(
                    time.time() - time.monotonic() + operation.ended, datetime.timezone.utc
                )
                print(json.dumps({"time": ended.isoformat(), **facts}), file=file)  # to compare with the logs


class Run:
    def __init__(self, options, folder):
        self.options, self.folder, self.began = options, folder, time.monotonic()
        self.random, self.coverage = random.Random(options.seed), collections.Counter()
        self.cluster = (combined_patroni.PatroniCluster if options.patroni else Cluster)(folder, options.brokers)
        self.cluster.slowdown *= options.slowdown
        self.rounds, self.round, self.samples = 0, None, []
        self.table_sizes, self.first_ticks = [], resources.cpu_ticks()
        self.audits, self.carried = [], []  # the initial state of the next round
        self.required_coverage = list(REQUIRED_COVERAGE)
        # Each module has producers() and consumers().
        self.modules = [workloads, combined_connect, combined_delay, combined_packed, combined_shared, combined_streams]
        self.modules += [combined_crowd, combined_erasure, combined_idle, combined_jobs, combined_library, storage]
        self.modules.append(combined_mirror)
        if options.streams_application:
            # Kafka Streams initializes its producer before it restores its state. If the ID expires meanwhile, it starts again.
            self.cluster.settings = self.cluster.settings | {"transactional_id_expiration_ms": 60000}
        if not options.no_acls:
            self.modules.append(combined_access)
        if options.python_workers:
            self.modules.append(combined_python)
            self.required_coverage += combined_python.REQUIRED_COVERAGE

    def report(self, text):
        print(f"{time.monotonic() - self.began:6.1f} s  {text}", flush=True)

    def load_tiering(self):
        self.cluster.has_store = object_store.is_available()
        if self.cluster.has_store:
            self.modules.append(tiering)
            self.required_coverage += [*tiering.REQUIRED_COVERAGE, "tiered rows moved"]
        else:
            print("SKIPPED tiered storage: there is no S3 server; see tools/private-s3")
            self.options.faults = [kind for kind in self.options.faults if kind not in STORE_FAULTS]

    def execute(self):
        self.modules.append(combined_kafka)
        self.required_coverage.append("partition ownerships confirmed")
        logging.basicConfig(filename=self.folder / "kafka.log", format="%(asctime)s %(message)s")
        self.load_tiering()
        self.cluster.start()
        self.create_topics()
        self.audits = [take_audit(self.cluster)]
        faults = self.options.faults
        while not self.rounds or not self.has_had_enough_faults():
            if self.rounds and self.options.check_growth and not self.cluster.spares_last_broker:
                # Replacing the last broker or the database would hide their growth.
                self.cluster.spares_last_broker = True
                faults, self.samples = [kind for kind in faults if kind not in ("restore", "no_broker")], []
            # Every kind of fault once, in random order.
            deck = self.random.sample(faults, len(faults))
            for first in range(0, max(len(deck), 1), FAULTS_PER_ROUND):
                self.play_round(deck[first : first + FAULTS_PER_ROUND])
        self.complete_coverage()
        if any(operation.kind == "RESTORE" for operation in self.carried):
            self.play_round([])  # a restore is judged by the round that follows it
        if growth := resources.find_growth(self.samples):
            raise Violation(f"resource use is not flat: {'; '.join(growth)}")
        self.free_disk()
        self.delete_everything()
        if self.cluster.store:
            self.check_store()

    def has_had_enough_faults(self):
        has_failovers = self.coverage["failovers"] >= self.options.failovers
        has_samples = not self.options.check_growth or len(self.samples) >= resources.MIN_SAMPLES
        return has_failovers and has_samples and time.monotonic() - self.began > self.options.seconds

    def complete_coverage(self):
        """Plays rounds without faults until the run has its required coverage."""
        deadline = time.monotonic() + 5 * TIMEOUT
        while missing := ", ".join(name for name in self.required_coverage if not self.coverage[name]):
            if time.monotonic() > deadline:
                raise Violation(f"the run lacks required coverage: {missing}")
            self.report(f"not covered yet: {missing}")
            self.play_round([])

    def create_topics(self):
        with srwv_wire.Client(self.cluster.addresses[0]) as client:
            for name, topic in TOPICS.items():
                configs = {"cleanup.policy": "compact" if topic.is_compacted else "delete"}
                if topic.is_compacted:
                    configs["delete.retention.ms"] = "1000"
                if topic.is_packed:
                    configs["pgcursus.storage.format"] = "packed"
                if topic.retention < math.inf:
                    configs["retention.ms"] = str(topic.retention * 1000)
                fields = dict(
                    name=name,
                    partitions=topic.partitions,
                    replication_factor=1,
                    configs=[dict(key=key, value=value) for key, value in configs.items()],
                )
                exists = "SELECT 1 FROM pgcursus.topics WHERE topic = %s"
                wait_for(
                    f"topic {name} is created",
                    lambda: not self.cluster.query(exists, [name]) and client.error_code("create_topic", **fields),
                )
        workloads.configure_queues(self.cluster)
        combined_jobs.create(self.cluster)
        combined_erasure.create(self.cluster)
        combined_connect.create(self.cluster)
        wait_for("the event topic is created", lambda: combined_shared.create_event_topic(self.cluster))
        if self.options.streams_application:
            combined_streams.create_application_topics(self.cluster)
        self.cluster.query("SELECT pgcursus.create_bucket(%s)", [BUCKET])
        self.cluster.query(
            "SELECT pgcursus.kv_put(%s, key, 'initial') FROM unnest(%s::text[]) key", [BUCKET, list(KEYS)]
        )
        combined_access.create(self.cluster, [] if self.options.no_acls else combined_access.GUARDED)
        combined_mirror.create(self.cluster)
        if self.options.python_workers:
            combined_python.create(self.cluster, has_acls=not self.options.no_acls)
        if self.cluster.store:
            tiering.enable(self.cluster)

    def play_round(self, kinds):
        """With "restore", the database is dumped before the round and restored after it, which undoes the whole round."""
        if self.cluster.store and not self.rounds and READERS.intersection(kinds):
            self.play_round([])  # so that there are offloaded records to read
        audits, carried = self.audits, self.carried
        if "restore" in kinds:
            with storage.unfinished_move(self.cluster, self.random, self.coverage, "pg_dump"):
                self.cluster.dump()
        if "backup" in kinds:
            self.cluster.copy("backup")
            kinds = sorted(kinds, key=lambda kind: kind == "backup")  # last, when the backup is oldest
        self.rounds += 1
        self.round = Round(self)
        audit = self.round.play([kind for kind in kinds if kind != "restore"])
        self.audits, self.carried = [*audits, audit][-ROUNDS_KEPT:], self.round.unfinished()
        self.note_coverage(audit)
        self.delete_audited_data()
        if self.options.check_growth:
            self.samples.append(resources.measure(self.cluster))
            self.table_sizes.append(resources.table_sizes(self.cluster))
            self.report(f"round {self.rounds}: {self.samples[-1]}")
        if "restore" in kinds:
            self.report(f"round {self.rounds}: restore")
            operation = Operation("RESTORE")
            self.cluster.restore()
            self.cluster.query(
                "UPDATE pgcursus_internal.storage_tables SET due_at = now() WHERE state = 'moving' RETURNING 1"
            )
            self.coverage["restore"] += 1
            self.audits = audits
            self.carried = [o for o in carried if o.outcome is None] + self.round.history.of("EPOCHS")[-1:]
            self.carried.append(History().end(operation, "OK"))
            if self.cluster.store:
                self.claim_store()

    def claim_store(self):
        """The restored database reads its history, which the next round judges, and then becomes the store's owner."""
        with self.cluster.connect() as session:
            for replay in tiering.replay_history("restore", session, self.cluster.addresses[-1]):
                self.carried.append(History().end(replay, "OK"))
                self.coverage["records read by a restore"] += len(replay.seen)
        mistakes.claim(self.cluster)
        mistakes.verify(self.cluster)

    def delete_audited_data(self):
        """Deletes the data outside TOPICS that later rounds do not need. A workload trims TOPICS during the faults."""
        combined_connect.delete_old_sink_rows(self.cluster)
        combined_jobs.age_history(self.cluster)
        self.cluster.query("DELETE FROM pgcursus_internal.audit_events RETURNING 1")
        # As in Kafka, a producer that outlives its state can store a batch twice. A fault can stall one for any length of
        # time, so the state expires only now that the round's producers have ended.
        self.cluster.query(AGE_PRODUCER_STATES)
        if self.cluster.query("SELECT FROM pgcursus.topics WHERE topic = %s", [combined_jobs.LETTERS]):
            self.delete_records(combined_jobs.LETTERS, 0, -1)
        if self.options.streams_application:
            for topic, number, end in combined_streams.carry_counts_forward(self.cluster):
                self.delete_records(topic, number, end)
        if self.options.python_workers:
            for queue in combined_python.QUEUES:
                self.delete_records(queue.name, 0, -1)

    def delete_records(self, topic, number, offset):
        with srwv_wire.Client(self.cluster.addresses[0]) as client:
            fields = dict(topic=topic, partition=number, before_offset=offset)
            wait_for("DeleteRecords succeeds", lambda: client.error_code("delete_records", **fields))

    def note_coverage(self, audit):
        logs, history = audit.logs.values(), self.round.history
        self.coverage["audits with compacted records"] += any(
            log.is_compacted and len(log.records) < log.end for log in logs
        )
        self.coverage["audits with expired records"] += any(log.retention < math.inf and log.start > 0 for log in logs)
        self.coverage["reads served by standbys"] = self.cluster.count_standby_reads()
        self.coverage["operations"] += len(history.operations)
        self.coverage["unknown outcomes"] += sum(operation.outcome is None for operation in history.operations)
        self.coverage["records acknowledged"] += len(history.of("WRITE"))
        self.coverage["delayed records cancelled"] += len(history.of("CANCEL"))
        combined_jobs.note_coverage(self.coverage, history)
        tiering.note_coverage(self.coverage, history)
        for claim in history.of("OWN"):
            kind = "partition" if claim.member.startswith("kafka-incremental") else "task"
            self.coverage[f"{kind} ownerships confirmed"] += len(claim.tasks)
        self.coverage["intrusions denied"] += len(history.of("ATTEMPT"))
        self.coverage["transactions committed"] += len(history.of("TRANSACTION"))
        self.report(f"round {self.rounds}: {len(history.operations)} operations, no violation")

    def free_disk(self):
        """The space of deleted records returns."""
        for partition in partitions_of(*(name for name in TOPICS if not TOPICS[name].is_compacted)):
            self.delete_records(*partition, self.audits[-1].logs[partition].end)
        wait_for("disk space is freed", lambda: storage.find_excess_space(self.cluster, STORAGE_TABLE_BYTES))

    def delete_everything(self):
        """Streams keep a row each when their events are gone. Without topics, no table has more than a few rows."""
        self.delete_records(combined_shared.EVENT_TOPIC, 0, -1)
        surplus = "SELECT count(*) FROM pgcursus_internal.stream_versions HAVING count(*) > count(DISTINCT stream_key)"
        wait_for("the index of removed events is deleted", lambda: self.cluster.query(surplus))
        self.cluster.query("SELECT pgcursus.drop_connector(name) FROM pgcursus.connectors")
        self.cluster.query("SELECT pgcursus.drop_bucket(%s)", [BUCKET])
        combined_mirror.drop_outbox(self.cluster)
        wait_for("the topics are deleted", lambda: resources.drop_topics(self.cluster))
        wait_for("housekeeping has emptied the tables", self.find_leftovers)

    def find_leftovers(self):
        if self.cluster.store:
            with self.cluster.connect() as session:
                self.cluster.store.expire(session, kept=0)
        return resources.find_leftovers(self.cluster)

    def check_store(self):
        """The table of objects is empty by now."""
        store = self.cluster.store
        counts = dict(
            uploaded=store.counts["PUT"],
            offloaded=self.coverage["objects seen offloaded"],
            read=store.counts["GET"],
            retired=len(store.due),
            deleted=store.counts["DELETE"],
        )
        self.report(f"objects: {counts}; {len(store.discarded)} were discarded by a restore")
        counts |= {kind: self.coverage[f"records read by a {kind}"] for kind in READERS if self.coverage[kind]}
        self.round.history.end(Operation("TOTALS", counts=counts), "OK")
        self.round.take_inventory()
        self.round.check([rules.check_deletion_delay, rules.check_bucket, rules.check_tiering_happened])


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--seconds", type=float, default=0, help="minimum duration; every chosen fault happens at least once"
    )
    parser.add_argument("--seed", type=int, default=harness.SEED, help="of the faults and the clients' choices")
    parser.add_argument("--streams-application", action="store_true", help="also run Kafka Streams; needs a JDK")
    parser.add_argument("--python-workers", action="store_true", help="also run Python workers, and their faults")
    parser.add_argument("--check-growth", action="store_true", help="fail if memory or disk use keeps growing")
    parser.add_argument("--slowdown", type=float, default=1, help="multiplies the workloads' pauses, to use less CPU")
    parser.add_argument("--no-acls", action="store_true", help="omit the ACL entries and the intruders, to save time")
    parser.add_argument("--brokers", type=int, choices=range(2, 6), help="2, or 3 with --patroni")
    parser.add_argument("--patroni", action="store_true", help="test a Patroni cluster with network faults; needs root")
    parser.add_argument("--faults", help="a comma-separated subset of the faults in README.md")
    parser.add_argument("--without", default="", help="a comma-separated list of faults to omit")
    parser.add_argument("--failovers", type=int, default=0, help="minimum number of failovers")
    options = parser.parse_args()
    options.brokers = options.brokers or (3 if options.patroni else 2)
    if options.patroni and options.python_workers:
        parser.error("--patroni and --python-workers cannot be used together")
    kinds = PATRONI_KINDS if options.patroni else KINDS + list(combined_python.FAULTS) * options.python_workers
    options.faults = kinds if options.faults is None else [kind for kind in options.faults.split(",") if kind]
    omitted = set(filter(None, options.without.split(",")))
    options.faults = [kind for kind in options.faults if kind not in omitted]
    if unknown := {*options.faults, *omitted} - set(kinds):
        parser.error(f"unknown fault {min(unknown)!r}: expected some of {','.join(kinds)}")
    if options.failovers and not {"failover", "primary_killed", "primary_isolated", "switchover"} & set(options.faults):
        parser.error("--failovers needs a fault that causes a failover")
    return options


def main():
    options = parse_options()
    if options.patroni and not network.is_available():
        print("SKIPPED the Patroni cluster: creating network namespaces needs root")
        return
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="pgcursus-combined-"))
    folder.chmod(0o755)
    print(f"seed {options.seed}", flush=True)
    run, failed = Run(options, folder), False
    try:
        run.execute()
    except Exception as problem:
        failed = True
        run.report(f"stopped in round {run.rounds}")
        print(f"not ok - {problem if isinstance(problem, Violation) else repr(problem)}")
        if not isinstance(problem, Violation):
            print(traceback.format_exc())
        for fault in run.cluster.broker_faults():  # a client may have noticed a crash first
            print(fault)
        if run.round:
            run.round.save(folder / "history.jsonl")
        print(f"seed {options.seed}; the history, the logs and the databases are in {folder}")
    finally:
        run.cluster.close()
        if not failed:
            disposable.remove_directory(folder)
    for line in [", ".join(f"{name}: {count}" for name, count in run.coverage.items()), *run.cluster.summary()]:
        run.report(line)
    for line in resources.summary(run.samples, run.table_sizes, run.first_ticks) if options.check_growth else []:
        run.report(line)
    checks = rules.ALWAYS + rules.AFTER_DRAIN + python_rules.ALL * options.python_workers
    print("0 passed, 1 failed" if failed else f"{len(checks)} passed, 0 failed", flush=True)
    disposable.end_run()
    os._exit(int(failed))  # librdkafka's destructors would wait for the brokers


if __name__ == "__main__":
    main()
