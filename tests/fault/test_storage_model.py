"""A model-based test of the storage SQL: random operations run against PostgreSQL and against an in-memory log.

The model does not know about rows, segments or storage tables. Where housekeeping has a choice (how far retention advances,
which superseded records compaction removes), the model checks that the result is permitted and then adopts it.

    STORAGE_MODEL_SECONDS=600 pytest tests/fault/test_storage_model.py        a longer run
    PGCURSUS_TEST_SEED=123                                                    makes other choices
    STORAGE_MODEL_SHRINK=1                                                    shortens a failing sequence
"""

import collections
import dataclasses
import datetime
import itertools
import os
import pickle
import random
import re
import sys
import time
import traceback

import hypothesis
import psycopg
import pytest
from hypothesis import stateful
from hypothesis import strategies as st
from hypothesis.internal.conjecture import providers
from psycopg.rows import namedtuple_row


import harness
import invariants

pytestmark = pytest.mark.gate

SECONDS = float(os.environ.get("STORAGE_MODEL_SECONDS", 0))
SHRINKS = bool(os.environ.get("STORAGE_MODEL_SHRINK"))

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)
MILLISECOND = datetime.timedelta(milliseconds=1)
HUGE = 1 << 40
# name: cleanup policy, and whether the broker's retention limits apply
TOPICS = {
    "kept": ("delete", False),
    "expiring": ("delete", True),
    "compacted": ("compact", False),
    "packed": ("delete", True),
}
PARTITIONS = [("kept", 0), ("expiring", 0), ("expiring", 1), ("compacted", 0), ("packed", 0)]
APPENDED, DUPLICATE, STALE_EPOCH, GAP = "appended", "duplicate", "stale_epoch", "sequence_gap"

APPEND_ARGUMENTS = """
    _log_id => %(log_id)s, _revision => NULL, _partition => %(partition)s, _record_count => %(count)s,
    _byte_count => NULL, _idempotent => %(idempotent)s,
    _require_isr => false, _min_insync => 1, _strict => false, _producer_id => %(producer)s::text, _producer_epoch => %(epoch)s::bigint,
    _first_sequence => %(first)s::bigint, _last_sequence => %(first)s::bigint + %(count)s - 1, _payloads => %(payloads)s::bytea[],
    _keys => %(keys)s::bytea[], _timestamps => %(timestamps)s::bigint[], _sequences => NULL, _producer_ids => NULL,
    _producer_epochs => NULL, _event_types => NULL, _schema_versions => NULL, _aggregate_versions => NULL, _metadata => NULL,
    _event_ids => NULL, _payload_digests => NULL, _headers => NULL, _max_timestamp => NULL, _is_kafka_batch => %(whole)s"""
PACKED_ARGUMENTS = (
    APPEND_ARGUMENTS.replace("_byte_count => NULL", "_byte_count => length(%(packed)s)")
    .replace("%(payloads)s", "NULL")
    .replace("%(keys)s", "NULL")
    .replace("%(timestamps)s", "%(runs)s")
    + ", _packed => %(packed)s, _compression => 0, _timestamp_starts => %(starts)s::int[]"
)


# ---- the model ------------------------------------------------------------------------------------


@dataclasses.dataclass
class Transaction:
    state: str = "open"
    logs: list = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Record:
    offset: int
    key: bytes = None
    payload: bytes = None
    timestamp: datetime.datetime = None
    appended_at: datetime.datetime = None
    transaction: Transaction = None
    is_marker: bool = False

    @property
    def state(self):
        return self.transaction and self.transaction.state

    @property
    def is_committed(self):
        return not self.is_marker and self.state in (None, "committed")


@dataclasses.dataclass
class Producer:
    """An idempotent producer in one partition."""

    epoch: int = 0
    next_sequence: int = 1
    batches: list = dataclasses.field(default_factory=list)  # of this epoch: (arguments, offsets)


class Log:
    """One partition."""

    def __init__(self, topic, partition, log_id, start=0):
        self.topic, self.partition, self.log_id = topic, partition, log_id
        self.earliest = self.end = start
        self.position = 0  # the last end_position seen
        self.records = []
        self.producers = collections.defaultdict(Producer)

    def __repr__(self):
        return f"{self.topic}-{self.partition}"

    @property
    def stable(self):
        return min((r.offset for r in self.records if r.state == "open"), default=self.end)

    def add(self, **fields):
        self.records.append(Record(self.end, **fields))
        self.end += 1

    def trim(self, offset):
        self.earliest = max(self.earliest, offset)
        self.records = [r for r in self.records if r.offset >= offset]

    def compact(self, remaining):
        """Adopts the offsets that compaction has left, if every removal is permitted."""
        for record in self.records:
            if record.offset in remaining:
                continue
            if record.is_marker and record.transaction:  # KIP-534
                kept = [r for r in self.records if r.transaction is record.transaction and r.offset in remaining]
                assert not kept and record.offset < self.end - 1, f"{self}: compaction removed the marker {record}"
                continue
            assert record.key is not None and record.offset < self.stable, f"{self}: compaction removed {record}"
            versions = [r for r in self.records if r.key == record.key and r.is_committed and r.offset < self.stable]
            if record.is_committed and record is versions[-1]:
                assert record.payload is None, f"{self}: compaction removed the latest value {record}"
                assert not remaining & {r.offset for r in versions}, f"{self}: a value outlived its tombstone {record}"
        self.records = [r for r in self.records if r.offset in remaining]

    def check_is_compacted(self):
        """After a complete pass, each key has at most one record below the last stable offset, and none that was aborted."""
        keyed = [r for r in self.records if r.key is not None and r.offset < self.stable]
        assert len({r.key for r in keyed}) == len(keyed), f"{self}: compaction kept a superseded record of {keyed}"
        assert all(r.is_committed for r in keyed), f"{self}: compaction kept an aborted record of {keyed}"


# ---- the operations -------------------------------------------------------------------------------

# No choice depends on the state, which depends on timing: a step of housekeeping ends after some milliseconds.
logs = st.sampled_from(PARTITIONS)
choices = st.integers(0, 63)
trim_points = st.one_of(st.none(), choices)  # None: the end
gap_sizes = st.sampled_from([0, 1, 5, 70000])
segment_sizes = st.sampled_from([30, 1, HUGE])
batches = st.lists(
    st.tuples(
        st.sampled_from([b"a", None, b"b", b""]),  # key
        st.sampled_from([1, 1, 1, 20, 5000, None]),  # size of the payload; None: a tombstone
        st.one_of(st.none(), st.integers(1, 50), st.just(25)),
    ),  # timestamp
    min_size=1,
    max_size=3,
)


class Storage(stateful.RuleBasedStateMachine):
    connection = None
    has_failed = False
    counts = collections.Counter()

    def rows(self, query, *arguments, **named):
        cursor = self.connection.execute(query, named or arguments or None)
        return cursor.fetchall() if cursor.description else None

    def row(self, query, *arguments, **named):
        [row] = self.rows(query, *arguments, **named)
        return row

    def run_to_end(self, call, *arguments):
        for _ in range(1000):
            if not self.row(f"SELECT more FROM {call}", *arguments).more:
                return
        raise AssertionError(f"{call} does not come to an end")

    @stateful.initialize(
        start=st.sampled_from([0, 65530]), deletes_rows=st.booleans(), tables=st.sampled_from([2, 0, 3]), batch=batches
    )
    def create_topics(self, start, deletes_rows, tables, batch):
        """`start` is near a boundary of peak_timestamp. With `deletes_rows`, retention deletes rows until a table is closed."""
        self.logs, self.sessions, self.transactions, self.serial, self.changed = {}, {}, {}, 0, []
        self.rows("TRUNCATE record_batches")
        self.rows(
            "UPDATE storage_tables SET opened_at = now() - %s * interval '2 days' WHERE state = 'newest'",
            int(deletes_rows),
        )
        for topic, (policy, expires) in TOPICS.items():
            partitions = [p for t, p in PARTITIONS if t == topic]
            log_id = self.row(
                "SELECT log_id FROM pg_temp.create_topic(%s, %s, _cleanup_policy => %s, _retention_hours => %s,"
                " _retention_bytes => %s)",
                topic,
                len(partitions),
                policy,
                None if expires else 1000,
                None if expires else HUGE,
            ).log_id
            self.logs.update({(topic, p): Log(topic, p, log_id, start) for p in partitions})
        self.rows(
            "UPDATE topic_definitions"
            " SET configs = configs || jsonb_build_object('delete.retention.ms', '0'), is_packed = name = 'packed'"
        )
        self.rows("UPDATE partition_states SET (earliest_offset, end_offset) = (%s, %s)", start, start)
        for _ in range(tables):
            self.append_everywhere_and_rotate(batch)

    def teardown(self):
        if isinstance(sys.exc_info()[1], (AssertionError, psycopg.Error)):
            Storage.has_failed = True
            traceback.print_exc()  # Hypothesis omits a failure that its replay does not repeat
        self.connection.rollback()

    # -- appends

    def batch_arguments(self, log, batch, producer=None, epoch=None, first=None, whole=False):
        payloads = []
        for _, size, _ in batch:
            self.serial += 1
            payloads.append(None if size is None else str(self.serial).encode().ljust(size, b"."))
        keys, timestamps = [key for key, _, _ in batch], [timestamp for _, _, timestamp in batch]
        return dict(
            self.pack(payloads, timestamps) if log.topic == "packed" else {},
            log_id=log.log_id,
            partition=log.partition,
            count=len(batch),
            payloads=payloads,
            keys=keys if set(keys) != {None} else None,
            timestamps=timestamps if any(timestamps) else None,
            producer=producer,
            idempotent=producer is not None,
            epoch=epoch,
            first=first,
            whole=whole,
        )

    @staticmethod
    def pack(payloads, timestamps):
        """The model never reads packed records in SQL, so any encoding will do. As in a broker, a batch stays in arrays if only some
        records have a timestamp."""
        if any(timestamps) and not all(timestamps):
            return {}
        starts = [n for n, timestamp in enumerate(timestamps) if timestamp and timestamps[n - 1 : n] != [timestamp]]
        return dict(packed=pickle.dumps(payloads), starts=starts or None, runs=[timestamps[n] for n in starts] or None)

    def send(self, arguments):
        listed = PACKED_ARGUMENTS if "packed" in arguments else APPEND_ARGUMENTS
        if "transactional_id" in arguments:
            fields = re.sub(r"_(\w+) =>", r"'\1',", listed).replace("NULL,", "NULL::text,")
            fields += ", 'follows_failure', false, 'transactional_id', %(transactional_id)s::text, 'may_begin', true"
            request = f"jsonb_populate_record(NULL::append_request, jsonb_build_object({fields}))"
            return self.row(f"SELECT * FROM unnest(append_in_transactions(ARRAY[{request}]))", **arguments)
        return self.row(f"SELECT * FROM append({listed})", **arguments)

    def store(self, log, arguments, transaction=None):
        result, count = self.send(arguments), arguments["count"]
        offsets = range(log.end, log.end + count)
        assert (result.status, result.base_offset, result.last_offset) == (APPENDED, offsets[0], offsets[-1])
        for payload, key, timestamp in zip(
            arguments["payloads"], arguments["keys"] or [None] * count, arguments["timestamps"] or [None] * count
        ):
            log.add(
                key=key,
                payload=payload,
                appended_at=result.appended_at,
                transaction=transaction,
                timestamp=EPOCH + timestamp * MILLISECOND if timestamp else result.appended_at,
            )
        if arguments["idempotent"]:
            producer = log.producers[arguments["producer"]]
            producer.next_sequence += count
            producer.batches.append((arguments, offsets))
        self.changed = [log]

    @stateful.rule(name=logs, several=st.lists(batches, min_size=1, max_size=3))
    def append(self, name, several):
        for batch in several:
            self.store(self.logs[name], self.batch_arguments(self.logs[name], batch))

    def imported(self, name):
        """Returns the log, which may have gaps from now on."""
        self.rows(
            "INSERT INTO topic_imports SELECT topic_id, 'source' FROM topic_definitions WHERE name = %s ON CONFLICT DO NOTHING",
            self.logs[name].topic,
        )
        return self.logs[name]

    @stateful.rule(name=logs, batch=batches, gaps=st.lists(gap_sizes, min_size=3, max_size=3))
    def append_at(self, name, batch, gaps):
        """Appends as an import does, with a gap before each record."""
        log = self.imported(name)
        if TOPICS[log.topic][0] == "delete" and not log.records:
            # Without an earlier row, the append time would be in 1970, and any retention would remove the records.
            self.store(log, self.batch_arguments(log, batch))
        arguments = self.batch_arguments(log, batch)
        timestamps = [timestamp or 51 for _, _, timestamp in batch]
        offsets = [log.end + n + sum(gaps[: n + 1]) for n in range(len(batch))]
        appended_at = self.row(
            "SELECT append_at(%(log_id)s, %(partition)s, %(base)s, %(deltas)s::int[],"
            " (SELECT sum(record_size(k, p))::int FROM unnest(%(keys)s::bytea[], %(payloads)s::bytea[]) AS r (k, p)),"
            " %(greatest)s, false, %(payloads)s, %(keys)s,"
            " %(timestamps)s::bigint[])",
            **dict(arguments, timestamps=timestamps),
            base=offsets[0],
            deltas=[offset - offsets[0] for offset in offsets] if any(gaps[1:]) else None,
            greatest=max(timestamps),
        ).append_at
        assert appended_at >= max([EPOCH + max(timestamps) * MILLISECOND] + [r.appended_at for r in log.records])
        for offset, (key, _, _), payload, timestamp in zip(offsets, batch, arguments["payloads"], timestamps):
            log.end = offset
            log.add(key=key, payload=payload, timestamp=EPOCH + timestamp * MILLISECOND, appended_at=appended_at)
        self.changed = [log]

    @stateful.rule(name=logs, gap=gap_sizes, is_log_start=st.booleans())
    def skip_to_offset(self, name, gap, is_log_start):
        log = self.imported(name)
        self.rows("SELECT skip_to_offset(%s, %s, %s, %s)", log.log_id, log.partition, log.end + gap, is_log_start)
        if is_log_start and log.earliest == log.end:
            log.earliest = log.end = log.end + gap
        elif gap:
            log.end += gap - 1
            log.add(is_marker=True)
        self.changed = [log]

    @stateful.rule(batch=batches)
    def append_everywhere_and_rotate(self, batch):
        """Spreads every partition over several storage tables, which single operations would rarely do."""
        for log in list(self.logs.values()) * 2:
            self.store(log, self.batch_arguments(log, batch))
        self.rotate()

    @stateful.rule(
        name=logs,
        several=st.lists(batches, min_size=1, max_size=3),
        whole=st.booleans(),
        new_epoch=st.sampled_from([False, False, False, True]),
    )
    def append_idempotent(self, name, several, whole, new_epoch):
        """Kafka's producers send `whole` batches; those of CRS2 are deduplicated record by record."""
        log, producer_id = self.logs[name], "producer 1" if whole else "billing"
        if new_epoch:
            log.producers[producer_id] = Producer(log.producers[producer_id].epoch + 1)
        producer = log.producers[producer_id]
        for batch in several:
            self.store(
                log, self.batch_arguments(log, batch, producer_id, producer.epoch, producer.next_sequence, whole)
            )

    @stateful.rule(name=logs, batch=batches)
    def append_with_producer_id(self, name, batch):
        """The producer has an ID, but is not idempotent."""
        log = self.logs[name]
        self.store(log, dict(self.batch_arguments(log, batch, "signup", 0), idempotent=False))

    @stateful.rule(name=logs, batch=batches, transactional_id=st.sampled_from(["x", "y"]))
    def append_transactional(self, name, batch, transactional_id):
        if transactional_id not in self.sessions:
            session = self.row("SELECT * FROM init_producer_epoch(%s, NULL, NULL, 600000, 100, 200)", transactional_id)
            self.sessions[transactional_id] = session.producer_id, session.producer_epoch
        log, (producer_id, epoch) = self.logs[name], self.sessions[transactional_id]
        transaction = self.transactions.setdefault(transactional_id, Transaction())
        arguments = self.batch_arguments(log, batch, producer_id, epoch, log.producers[producer_id].next_sequence, True)
        # As in CRS2, the records of one of the producers are not idempotent.
        arguments.update(transactional_id=transactional_id, idempotent=transactional_id == "x")
        self.store(log, arguments, transaction)
        if log not in transaction.logs:
            transaction.logs.append(log)

    @stateful.rule(commits=st.booleans(), choice=choices)
    def end_transaction(self, commits, choice):
        if not self.transactions:
            return
        transactional_id = sorted(self.transactions)[choice % len(self.transactions)]
        producer_id, epoch = self.sessions[transactional_id]
        self.run_to_end(
            "end_producer_transaction(%s, %s, %s, %s, NULL, 200)", transactional_id, int(producer_id), epoch, commits
        )
        transaction = self.transactions.pop(transactional_id)
        transaction.state = "committed" if commits else "aborted"
        for log in transaction.logs:
            log.add(transaction=transaction, is_marker=True)
        self.changed = transaction.logs

    # -- housekeeping

    @stateful.rule()
    def rotate(self):
        self.counts["rotations"] += self.row("SELECT rotate_storage_table(0, _force => true)").rotate_storage_table
        self.changed = list(self.logs.values())

    @stateful.rule(
        deletions=st.lists(st.tuples(logs, trim_points), min_size=1, max_size=4),
        segment_bytes=segment_sizes,
        order=st.lists(choices, min_size=1, max_size=3),
        batch=batches,
    )
    def rotate_completely(self, deletions, segment_bytes, order, batch):
        """A complete storage table rotation, which random single operations would rarely produce."""
        self.append_everywhere_and_rotate(batch)
        for name, choice in deletions:
            self.delete_records(name, choice)
        for choice in order:
            self.advance_rotation(choice, 8, True, segment_bytes)
            self.database_agrees_with_the_model()

    @stateful.rule(
        choice=choices,
        steps=st.sampled_from([8, 1, 2, 8]),
        moves=st.sampled_from([True, True, False]),
        segment_bytes=segment_sizes,
    )
    def advance_rotation(self, choice, steps, moves, segment_bytes):
        """Advances the rotation of one storage table. With `moves`, its records are moved out even if there are many."""
        tables = self.rows(
            "SELECT table_number, state FROM storage_tables WHERE state NOT IN ('empty', 'newest') ORDER BY opened_at DESC"
        )
        if not tables:
            return
        number, state = tables[choice % len(tables)]
        if moves and state == "closed" and not any(table.state == "moving" for table in tables):
            self.run_to_end("retain_logs(168, -1, %s, %s)", segment_bytes, HUGE)  # only measured rows are merged
            self.begin_storage_step(number, "moving", None)
        for _ in range(steps):
            self.rows(
                "UPDATE storage_tables SET due_at = CASE table_number WHEN %s THEN '-infinity' ELSE now() + '1 day' END"
                " WHERE state <> 'empty'",
                number,
            )
            self.rows(
                "SELECT FROM maintain_storage_tables(%s, %s, 168, -1, %s, %s)", HUGE, HUGE >> 10, segment_bytes, HUGE
            )
            if self.row("SELECT state FROM storage_tables WHERE table_number = %s", number).state == "empty":
                self.counts["truncations"] += 1
                break
        self.counts["merges"] += self.row(
            "SELECT count(*) > 0 AS any FROM record_batches WHERE append_delays IS NOT NULL"
        ).any
        self.changed = list(self.logs.values())

    @stateful.rule(choice=choices, segment_bytes=segment_sizes)
    def delete_removed_rows(self, choice, segment_bytes):
        """Deletes the removed rows of one storage table."""
        tables = self.rows(
            "SELECT table_number, state FROM storage_tables WHERE state IN ('newest', 'closed') ORDER BY 1"
        )
        number, state = tables[choice % len(tables)]
        self.run_to_end("retain_logs(168, -1, %s, %s)", segment_bytes, HUGE)
        self.begin_storage_step(number, state, "delete")
        step = """SELECT e.done FROM storage_tables s, delete_removed_batches(s) e
                   WHERE s.table_number = %s AND s.step = 'delete'"""
        while self.rows(step, number):
            pass
        self.changed = list(self.logs.values())

    def begin_storage_step(self, number, state, step):
        """The work waits neither for older snapshots nor for expired tables."""
        self.rows("SELECT begin_storage_step(%s::int, %s, %s)", number, state, step)
        self.rows(
            "UPDATE storage_tables SET (move_until, step_order) = (now() + '1 day', 0) WHERE table_number = %s", number
        )

    @stateful.rule(name=logs, choice=trim_points)
    def delete_records(self, name, choice):
        log = self.logs[name]
        offset = -1 if choice is None else log.earliest + choice % (log.end - log.earliest + 2)
        result = self.row(
            "SELECT * FROM trim_partitions(ARRAY[%s::bigint], ARRAY[%s::int], ARRAY[%s::bigint])",
            log.log_id,
            log.partition,
            offset,
        )
        assert result.is_beyond == (offset > log.end)
        if not result.is_beyond:
            log.trim(min(log.end if offset < 0 else offset, log.stable))
            self.adopt_final_marker(log)
        assert result.earliest_offset == log.earliest
        self.changed = [log]

    @stateful.rule(name=logs, key=st.sampled_from([b"a", b"b", None]), places=st.lists(choices, min_size=1, max_size=4))
    def erase_records(self, name, key, places):
        """Erases a key, or else some records near the end. SQL cannot read the model's packed rows."""
        log = self.logs[name]
        data = [r for r in log.records if not r.is_marker]
        if log.topic == "packed" or not data:
            return
        offsets = [data[-1 - place % len(data)].offset for place in places] if key is None else None
        selected = [r for r in data if (r.key == key if offsets is None else r.offset in offsets)]
        selection = "key => %s::bytea" if offsets is None else "offsets => %s::bigint[]"
        call = f"SELECT records FROM erase(%s, partition => %s, {selection})", log.topic, log.partition, key or offsets
        if any(r.state == "open" for r in selected):
            with pytest.raises(psycopg.Error, match="open transaction"), self.connection.transaction():
                self.row(*call)
            return
        if key and log.topic == "compacted":  # consumers need the tombstones that they can read
            selected = [r for r in selected if r.payload is not None or not r.is_committed]
        assert self.row(*call).records == sum(r.is_committed for r in selected)
        self.counts["erased"] += len(selected)
        log.records = [r for r in log.records if r not in selected]
        if selected:
            self.adopt_final_marker(log)
        self.changed = [log]

    def adopt_final_marker(self, log):
        """A marker replaces a log's last row if that loses all its records."""
        is_marker = "SELECT 1 FROM record_batches WHERE (log_id, partition, base_offset, kind) = (%s, %s, %s, 1)"
        if log.earliest < log.end and not (log.records and log.records[-1].offset == log.end - 1):
            if self.rows(is_marker, log.log_id, log.partition, log.end - 1):
                log.records.append(Record(log.end - 1, is_marker=True))

    @stateful.rule(limit=st.sampled_from(["time", "none", "size"]), segment_bytes=segment_sizes)
    def retain(self, limit, segment_bytes):
        hours, size, roll_ms = {"none": (168, -1, HUGE), "time": (0, -1, 0), "size": (168, 40, HUGE)}[limit]
        self.run_to_end("retain_logs(%s, %s, %s, %s)", hours, size, segment_bytes, roll_ms)
        for log in self.logs.values():
            if limit != "none" and TOPICS[log.topic][1]:
                earliest = self.row("SELECT earliest_offset FROM partition_tail(%s, %s)", log.log_id, log.partition)[0]
                assert log.earliest <= earliest <= log.stable, f"{log}: retention moved the start to {earliest}"
                self.counts["expired"] += earliest - log.earliest
                log.trim(earliest)
        self.changed = list(self.logs.values())

    @stateful.rule(segment_bytes=segment_sizes, roll_ms=st.sampled_from([0, HUGE]))
    def compact(self, segment_bytes, roll_ms):
        self.run_to_end("compact_logs(0, %s, %s)", segment_bytes, roll_ms)
        log = self.logs["compacted", 0]
        remaining = {r.offset for r in self.read(log, 0, "read_uncommitted")}
        self.counts["compacted"] += len(log.records) - len(remaining)
        log.compact(remaining)
        self.changed = list(self.logs.values())

    @stateful.rule(segment_bytes=segment_sizes)
    def compact_completely(self, segment_bytes):
        self.run_to_end("retain_logs(168, -1, %s, %s)", segment_bytes, HUGE)  # compaction waits for trimmed rows to go
        self.compact(segment_bytes, 0)
        self.logs["compacted", 0].check_is_compacted()

    @stateful.rule()
    def clean_transactions(self):
        self.rows("UPDATE transaction_states SET begun_at = begun_at - interval '2 minutes' WHERE state <> 'open'")
        self.run_to_end("clean_transactions()")
        self.changed = list(self.logs.values())

    @stateful.rule(topic=st.sampled_from(list(TOPICS)))
    def truncate_topic(self, topic):
        if any(log.topic == topic for transaction in self.transactions.values() for log in transaction.logs):
            return
        self.rows("SELECT truncate_topic(%s, NULL)", topic)
        log_id = self.row("SELECT log_id FROM topic_definition(%s)", topic).log_id
        self.run_to_end("remove_old_logs()")
        self.logs.update({(t, p): Log(t, p, log_id) for t, p in PARTITIONS if t == topic})
        self.changed = list(self.logs.values())

    # -- what must hold after every operation

    @stateful.invariant()
    def database_agrees_with_the_model(self):
        self.counts["operations"] += 1
        invariants.check(self.connection)
        self.connection.execute("SELECT pgcursus_internal.check_restored_records()")  # a backup would pass
        for log in self.changed:
            self.serial += 1
            chooser = random.Random(self.serial)
            if log.topic == "packed":
                self.check_packed_rows(log)
            else:
                self.check_reads(log, chooser)
            self.check_fetches(log, chooser)
            self.check_times(log, chooser)
            self.check_producers(log, chooser)
            self.check_size(log)
        self.changed = []

    def check_size(self, log):
        counted, stored, position = self.row(
            "SELECT p.local_bytes, (SELECT coalesce(sum(b.byte_count), 0) FROM record_batches b"
            " WHERE (b.log_id, b.partition) = (p.log_id, p.partition) AND b.base_offset >= p.earliest_offset),"
            " p.end_position FROM current_log_ends p WHERE log_id = %s AND partition = %s",
            log.log_id,
            log.partition,
        )
        assert counted == stored and position >= max(stored, log.position), log
        log.position = position

    def read(self, log, offset, isolation):
        return self.rows(
            'SELECT "offset", key, payload, "timestamp", appended_at, transaction_state, is_control'
            " FROM read(%s, %s, %s, 100000, %s)",
            log.topic,
            log.partition,
            offset,
            isolation,
        )

    def check_reads(self, log, chooser):
        found = self.read(log, 0, "read_uncommitted")
        assert [(r.offset, r.transaction_state, r.is_control) for r in found] == [
            (r.offset, r.state, r.is_marker) for r in log.records
        ], log
        for row, record in zip(found, log.records):
            if record.is_marker:
                record.appended_at = record.appended_at or row.appended_at
                assert row.appended_at == record.appended_at, log
            else:
                assert row[1:5] == (record.key, record.payload, record.timestamp, record.appended_at), log
        start, stable = chooser.randint(log.earliest, log.end), log.stable
        assert [r.offset for r in self.read(log, start, "read_committed")] == [
            r.offset for r in log.records if r.is_committed and start <= r.offset < stable
        ], (log, start)

    def check_packed_rows(self, log):
        rows = self.rows(
            "SELECT base_offset, appended_at, packed_skip, batch_is_consistent(b) AS is_consistent FROM record_batches b"
            " WHERE log_id = %s AND base_offset >= %s",
            log.log_id,
            log.earliest,
        )
        assert all(row.is_consistent for row in rows), log
        self.counts["cuts of packed rows"] += any(row.packed_skip for row in rows)
        for record in log.records:
            if record.is_marker:
                record.appended_at = max(
                    (r.base_offset, r.appended_at) for r in rows if r.base_offset <= record.offset
                )[1]

    def check_fetches(self, log, chooser):
        """Fetches from some offset to the end, as a broker does."""
        start = position = chooser.randint(log.earliest, log.end)
        found, max_records = [], chooser.choice([5, 1000])
        while True:
            rows = self.rows(
                "SELECT earliest_offset, end_offset, stable_offset, base_offset, last_offset, offset_deltas, kind,"
                " payloads, packed, packed_skip, transaction_state FROM fetch_batches(%s, %s, %s, %s, 100000)",
                log.log_id,
                log.partition,
                position,
                max_records,
            )
            assert rows[0][:3] == (log.earliest, log.end, log.stable), log
            if rows[0].base_offset is None:
                break
            found += [
                (offset, None if row.kind else payload, row.transaction_state)
                for row in rows
                for n, payload in enumerate(pickle.loads(row.packed)[row.packed_skip :] if row.packed else row.payloads)
                if (offset := row.base_offset + (row.offset_deltas[n] if row.offset_deltas else n)) >= position
            ]
            position = rows[-1].last_offset + 1
        assert found == [(r.offset, r.payload, r.state) for r in log.records if r.offset >= start], (log, start)

    def check_times(self, log, chooser):
        data = [r for r in log.records if not r.is_marker]
        timestamp = chooser.choice([EPOCH + chooser.randint(0, 51) * MILLISECOND] + [r.timestamp for r in data[-3:]])
        appended_at = chooser.choice([EPOCH] + [r.appended_at for r in log.records])
        found = self.row(
            "SELECT offset_at_timestamp(%(log)s, %(n)s, extract(epoch FROM %(timestamp)s) * 1000),"
            " offset_at(%(topic)s, %(n)s, %(appended_at)s),"
            " offset_of_max_timestamp(%(log)s, %(n)s)",
            log=log.log_id,
            n=log.partition,
            topic=log.topic,
            timestamp=timestamp,
            appended_at=appended_at,
        )
        assert found.offset_at_timestamp == next((r.offset for r in data if r.timestamp >= timestamp), None), (
            log,
            timestamp,
        )
        # The offset may be one that compaction has removed; reading from there gives the same records.
        assert log.earliest <= found.offset_at <= log.end, log
        assert [r for r in log.records if r.offset >= found.offset_at] == [
            r for r in log.records if r.appended_at >= appended_at
        ], (log, appended_at)
        latest = {r.offset: (r.timestamp - EPOCH) // MILLISECOND for r in data}
        assert latest.get(found.offset_of_max_timestamp) == max(latest.values(), default=None), log

    def check_producers(self, log, chooser):
        """Sends a retry, a gap or an old epoch. None may append, whatever has been removed."""
        producers = [p for p in log.producers.values() if p.batches and "transactional_id" not in p.batches[0][0]]
        if not producers:
            return
        producer = chooser.choice(producers)
        arguments, offsets = producer.batches[-1]
        result = self.send(arguments)
        assert (result.status, result.last_offset) == (DUPLICATE, offsets[-1]), (log, arguments)
        kind = chooser.choice(["retry", "gap", "epoch"])
        if kind == "gap":
            assert self.send(dict(arguments, first=producer.next_sequence + 1)).status == GAP, log
        elif kind == "epoch" and producer.epoch > 0:
            assert self.send(dict(arguments, epoch=producer.epoch - 1, first=1)).status == STALE_EPOCH, log
        else:
            arguments, offsets = chooser.choice(producer.batches)
            result = self.send(arguments)
            assert result.status != APPENDED, (log, arguments)
            if set(offsets) <= {r.offset for r in log.records}:
                assert (result.status, result.last_offset) == (DUPLICATE, offsets[-1]), (log, arguments)


# ---- the test -------------------------------------------------------------------------------------


@pytest.fixture
def connection(make_cluster):
    dsn = make_cluster(autovacuum="off", jit="off").create_database()
    with psycopg.connect(dsn, row_factory=namedtuple_row) as opened:
        opened.execute((harness.ROOT / "tests" / "sql" / "helpers.sql").read_text())
        opened.commit()
        yield opened


class TimeIsUp(BaseException):
    """Not an Exception, which Hypothesis would report as a failure."""


def test_storage_behaves_like_an_in_memory_log(connection, monkeypatch):
    # Hypothesis also draws constants from all imported modules, so a seed's choices would depend on the other tests.
    monkeypatch.setattr(providers, "_get_local_constants", lambda: providers._EMPTY_CONSTANTS)
    Storage.connection = connection
    phases = [hypothesis.Phase.generate] + [hypothesis.Phase.shrink] * SHRINKS
    settings = hypothesis.settings(
        max_examples=100,
        stateful_step_count=50,
        deadline=None,
        database=None,
        phases=phases,
        suppress_health_check=list(hypothesis.HealthCheck),
        report_multiple_bugs=False,
    )
    deadline = time.monotonic() + SECONDS

    def next_machine():
        # The test runs until it has done some work and every kind of removal has happened.
        if time.monotonic() > deadline and not Storage.has_failed:
            if Storage.counts["operations"] >= 500 and all(
                Storage.counts[kind]
                for kind in ("truncations", "merges", "expired", "compacted", "erased", "cuts of packed rows")
            ):
                raise TimeIsUp
            assert Storage.counts["operations"] < 20000, f"the operations had too little effect: {Storage.counts}"
        return Storage()

    try:
        for seed in itertools.count(harness.SEED):
            print(f"PGCURSUS_TEST_SEED={seed}")
            stateful.run_state_machine_as_test(hypothesis.seed(seed)(next_machine), settings=settings)
    except (TimeIsUp, hypothesis.errors.Flaky) as error:  # Hypothesis may call the interrupted example inconsistent
        if not isinstance(error, TimeIsUp) and not isinstance(error.__context__, TimeIsUp):
            raise
    print(dict(Storage.counts))
