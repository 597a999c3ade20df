"""Drives every reader of records over the topic "t", with ceilings on memory and CPU time.

A reader must return at least the first record. One that has no limit in bytes is asked for only that record.
"""

import contextlib
import http.client
import math
import struct
from unittest import mock

import pytest

import kafka_wire
import share_consumer
import srwv_wire
import tiering
from connectors import Application
from harness import COST, SANITIZED, SLOWNESS, SqlSession, sql, wait_until
from kafka_requests import Kafka
from resource_usage import Usage, measured

MIB = 1 << 20
SETTINGS = tiering.PROMPT | dict(
    log_compaction_check_interval_ms=100,
    log_min_cleanable_dirty_ratio=0.01,
    log_segment_bytes=300,
    remote_cache_bytes=16 * MIB,  # prefetching can fill half of it, whatever the reader has asked for
)
# The copies of a record in a PostgreSQL session. The conversion of a large header to jsonb needs more.
COPIES, HEADER_COPIES = 8, 13
QUEUE_PATH = "/api/v1/queues/jobs/topics/t"


class Readers:
    """Each public method is a reader. Later ones depend on the effects of earlier ones.

    `limit` is the number of records for the readers without a limit in bytes.
    """

    def __init__(self, broker, session, limit=1):
        self.broker, self.session, self.limit = broker, session, limit
        self.take = f"pgcursus.take('jobs', 't', {max(limit, 10)}, '1 hour')"

    def _query(self, text):
        lines = self.session.run(text)
        assert not any("ERROR" in line for line in lines), lines
        return lines

    def _count(self, source):
        """Computes every column of every row."""
        return int(self._query(f"SELECT count(pg_column_size(r)) FROM (SELECT * FROM {source} OFFSET 0) r")[0])

    def _request(self, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(self.broker.http, timeout=30 * SLOWNESS)) as connection:
            headers = {"Host": "localhost", "Content-Type": "application/json"}
            connection.request("POST" if body else "GET", path, body, headers)
            response = connection.getresponse()
            text = response.read()
        assert response.status == 200, text[:300]
        return text

    def kafka_fetch(self):
        with contextlib.closing(Kafka(self.broker.listen)) as client, mock.patch("kafka_wire.decode_batches", bytes):
            response = client.fetch("t", max_wait_ms=kafka_wire.MINUTES, min_bytes=1, max_bytes=MIB)
        assert response["error_code"] == 0 and response["records"], response["error_code"]

    def srwv_fetch(self):
        with srwv_wire.Client(self.broker.listen) as client, mock.patch("srwv_wire.decode_records", lambda r, _: r):
            assert client.fetch("t", wait_ms=kafka_wire.MINUTES, max_bytes=MIB)["record_count"] > 0

    def crs2_consume(self, **fields):
        with self.broker.client() as client:
            payload = client.call("CONSUME", topic="t", partition=0, offset=0, member="m", **fields).payload
        (acks_length,) = struct.unpack_from(">I", payload, 17)
        assert struct.unpack_from(">I", payload, 21 + acks_length + 16) > (0,)

    def crs2_consume_with_headers(self):
        self.crs2_consume(headers="true")

    def rest_read(self):
        assert b'"offset":0' in self._request("/api/v1/topics/t/partitions/0/records?offset=0")

    def console_records(self):
        assert b'"offset"' in self._request("/api/v1/topics/t/records?backwards=false&at=earliest")

    def console_search(self):
        self._request("/api/v1/topics/t/records?contains=absent")

    def metrics(self):
        wait_until(lambda: b'topic="t"' in self._request("/metrics"), every=0.1, what="the topic's metrics")

    def sql_read(self):
        assert self._count(f"pgcursus.read('t', 0, 0, {self.limit})")

    def sql_records(self):
        assert self._count(f"(SELECT * FROM pgcursus.records WHERE topic = 't' LIMIT {self.limit}) r")

    def sql_consume(self):
        assert self._count("pgcursus.consume('consumers', 't')")

    def sink_connector(self):
        with Application(self.broker) as application, srwv_wire.Client(self.broker.listen) as client:
            application.sink(client, "t", body="INSERT INTO received (payload) VALUES (cardinality(records))")
            wait_until(lambda: self._count(f"{application.name}.received"), 5 * SLOWNESS, 0.1, "the connector")

    def compaction(self):
        """The cleaner has to pass the stored records to reach one that it can remove."""
        [offset] = self._query("SELECT pgcursus.publish_now('t', 'superseded', 'old')")
        self._query("SELECT pgcursus.publish_now('t', 'superseded', repeat('v', 300)) FROM generate_series(1, 3)")
        self._query("""SELECT pgcursus.alter_topic('t', settings => '{"cleanup.policy": "compact"}')""")
        rows = f"""(SELECT FROM pgcursus_internal.record_batches JOIN pgcursus.topics USING (log_id)
                     WHERE topic = 't' AND base_offset = {offset} AND record_count > 0) b"""
        wait_until(lambda: not self._count(rows), 5 * SLOWNESS, 0.1, "compaction")
        self._query("""SELECT pgcursus.alter_topic('t', settings => '{"cleanup.policy": "delete"}')""")

    def share_fetch(self):
        member = share_consumer.Member(self.broker, "sharers", "t")
        with contextlib.closing(member.connection), mock.patch("kafka_wire.decode_batches", bytes):
            assert share_consumer.set_start(member.connection, "sharers", "earliest") == 0
            member.heartbeat().begin(wait_ms=kafka_wire.MINUTES, min_bytes=1, max_bytes=MIB)
            [partition] = member.connection.finish()["responses"][0]["partitions"]
            assert partition["error_code"] == 0 and partition["records"], partition["error_code"]
            member.heartbeat(leaves=True)

    def rest_take(self):
        assert b'"receipt"' in self._request("/api/v1/topics/t/queues/web/take", "{}")

    def sql_take(self):
        """A job whose headers cannot be decoded is rejected instead of returned."""
        self._query(f"CREATE TEMP TABLE taken AS SELECT id, receipt FROM {self.take}")

    def console_jobs(self):
        self._request(f"{QUEUE_PATH}/jobs?limit={self.limit}")

    def console_job(self):
        self._request(f"{QUEUE_PATH}/jobs/-1")

    def sql_reject(self):
        self._query("SELECT pgcursus.reject(receipt, reason => 'too large') FROM taken")
        wait_until(lambda: not self._count("(SELECT FROM pgcursus_internal.outbox_records) o"), every=0.1)

    def sql_dead_letters(self):
        assert self._count("pgcursus.dead_letters")

    def console_dead_letters(self):
        assert b'"attempts"' in self._request(f"{QUEUE_PATH}/dead-letters")

    def sql_redrive(self):
        assert self._query("SELECT pgcursus.redrive('jobs', 't') > 0") == ["t"]

    def sql_take_redriven(self):
        self._query(f"SELECT pgcursus.acknowledge(receipt) FROM {self.take}")

    def upload(self):
        for group in self._query('SELECT DISTINCT "group" FROM pgcursus.groups'):  # their jobs would stay in PostgreSQL
            sql(self.broker.dsn, f"SELECT pgcursus_internal.delete_group('{group}', _force => true)")
        tiering.configure(self.broker.dsn, "t", tiering.OFFLOAD_ALL)
        rows = "pgcursus.partitions WHERE topic = 't' AND local_start_offset = end_offset"
        wait_until(lambda: self._count(rows), 5 * SLOWNESS, 0.1, "the upload")

    def remote_fetch(self):
        self.kafka_fetch()


NAMES = [name for name in vars(Readers) if not name.startswith("_")]
# A packed topic has no queues, and is not compacted.
ARRAYS_ONLY = NAMES[NAMES.index("compaction") : NAMES.index("upload")]


def reader_names(is_packed):
    return [name for name in NAMES if not (is_packed and name in ARRAYS_ONLY)]


# The bytes that a reader may load after its first record. The others are asked for, or fixed at, at most 4 MiB.
READ_LIMITS = dict.fromkeys(["crs2_consume", "crs2_consume_with_headers"], 64 * MIB) | dict.fromkeys(
    ["sql_consume", "sink_connector", "compaction", *NAMES[NAMES.index("sql_take") : NAMES.index("upload")]], 16 * MIB
)


def ceilings(size, postgres_copies):
    """For a reader that loads `size` bytes. A superlinear reader exceeds them many times over."""
    seconds = (5 + 0.25 * size / MIB) * COST
    return Usage(math.inf if SANITIZED else 32 * MIB + 5 * size, seconds, 32 * MIB + postgres_copies * size, seconds)


@pytest.fixture
def read_everything(start_broker, database, cluster, bucket):
    """read_everything(largest, total, ...) runs the readers on a new broker, which has nothing in its cache.

    The sizes are those of the largest record and of all records. `postgres_copies` is the number of copies of its
    records that a reader may hold in PostgreSQL.
    """

    def run(largest, total, is_packed=False, postgres_copies=COPIES):
        broker, exceeded = start_broker(database, **bucket.settings, **SETTINGS), []
        with SqlSession(database) as session:
            session.run(f"SET statement_timeout = '{5 * SLOWNESS}s'")
            readers = Readers(broker, session)
            for name in reader_names(is_packed):
                with measured(broker, cluster) as usage:
                    getattr(readers, name)()
                print(name, usage)
                allowed = vars(ceilings(min(total, largest + READ_LIMITS.get(name, 4 * MIB)), postgres_copies))
                exceeded += [
                    f"{name}: {measure} is {value:,.0f}, above {allowed[measure]:,.0f}"
                    for measure, value in vars(usage).items()
                    if value > allowed[measure]
                ]
        assert not exceeded, "\n".join(exceeded)

    return run
