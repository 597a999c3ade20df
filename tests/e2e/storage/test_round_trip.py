"""Writes seeded random records with every protocol and reads them back with every protocol.

A record must be unchanged as far as the reading protocol can represent it. PGCURSUS_TEST_SEED sets the seed.
"""

import base64
import contextlib
import dataclasses
import datetime
import json
import os
import random
import struct

import pytest

import crs2client
import crs2compress
import kafka_wire
import srwv_wire
import tiering
from api_client import Api
from harness import SEED, SLOWNESS, sql, wait_until
from kafka_wire import sized, varint
from share_consumer import REJECT, Member, set_start

pytestmark = pytest.mark.gate

INT64_MIN, INT64_MAX = -1 << 63, (1 << 63) - 1
YEAR_1, YEAR_10000 = -62135596800000, 253402300800000
TIMESTAMPS = [
    -1,
    -1,
    0,
    1,
    -86400000,
    1000,
    1700000000123,
    YEAR_1 - 1,
    YEAR_1,
    YEAR_10000 - 1,
    YEAR_10000 - 999,
    YEAR_10000,
    1700000000000000001,
    INT64_MIN,
    INT64_MAX - 1,
    INT64_MAX,
]
BYTES = [None, b"", b"a", b"b", b"\0", b"\xff\xfe", "größe".encode()]
HEADER_NAMES = [
    "",
    "a",
    "a",
    "größe",
    "\0",
    "\udcff",
    "cursus-",
    "cursus-event-type",
    "cursus-event-type",
    "cursus-metadata",
    "cursus-schema-version",
    "cursus-schema-version",
    "cursus-aggregate-version",
    "cursus-event-id",
]
HEADER_VALUES = BYTES + [b"0", b"7", b"007", b"-7", b"4294967295", b"4294967296", b"9223372036854775808"]
FIELDS = ("event_type", "schema_version", "aggregate_version", "metadata", "event_id", "payload_digest")


def zstd_encode(data):
    """One frame with one raw block (RFC 8878)."""
    return struct.pack("<IBI", 0xFD2FB528, 0xA0, len(data)) + (len(data) << 3 | 1).to_bytes(3, "little") + data


CODECS = [
    (0, bytes),
    (1, crs2compress.gzip_encode),
    (2, crs2compress.snappy_encode),
    (2, crs2compress.xerial_encode),
    (3, crs2compress.lz4_encode),
    (4, zstd_encode),
]


# ---- the model -----------------------------------------------------------------------------------


@dataclasses.dataclass
class Sent:
    key: bytes
    value: bytes
    timestamp: int = None  # None means the append time
    headers: list = dataclasses.field(default_factory=list)
    fields: dict = dataclasses.field(default_factory=dict)  # CRS2 and SQL fields, named as in FIELDS
    appended_ms: int = None

    @property
    def time(self):
        return self.appended_ms if self.timestamp is None else self.timestamp

    @property
    def shown_time(self):
        """Only Kafka's protocol shows -1, its value for no timestamp."""
        return self.appended_ms if self.time == -1 else self.time

    @property
    def all_headers(self):
        """The headers that Kafka and SRWV return: the record's own, then one for each field that they do not cover."""
        own = fields_of(self.headers)
        return self.headers + [
            ("cursus-" + name.replace("_", "-"), str(self.fields[name]).encode())
            for name in FIELDS
            if self.fields.get(name) != own.get(name) and name in self.fields
        ]

    @property
    def header_object(self):
        """The headers that SQL and CRS2 return: the last of each name, except those that duplicate a field."""

        def encoded(data):
            return base64.b64encode(data).decode()

        shown = {}
        for name, value in dict(self.headers).items():
            if any(self.fields.get(field) == found for field, found in fields_of([(name, value)]).items()):
                continue
            raw = name.encode(errors="surrogateescape")
            shown[encoded(raw) if text_of(raw) is None else name] = (
                None if value is None else {"base64": encoded(value)} if text_of(value) is None else text_of(value)
            )
        return shown or None


def text_of(data):
    with contextlib.suppress(UnicodeDecodeError):
        return None if data is None or b"\0" in data else data.decode()


def fields_of(headers):
    """The last valid value of each cursus-* header that sets a field."""
    fields = {}
    for name, value in headers:
        text, field = text_of(value), name.removeprefix("cursus-").replace("-", "_")
        limit = {"schema_version": 1 << 32, "aggregate_version": 1 << 63}.get(field)
        if text and field in ("event_type", "metadata"):
            fields[field] = text
        elif text and limit and text.isdigit() and 0 < int(text) < limit:
            fields[field] = int(text)
    return fields


# ---- writers and readers -------------------------------------------------------------------------


class Log:
    """A topic with one partition, and the records that it should contain, by offset."""

    def __init__(self, broker, topic, cleanup_policy="delete", storage_format="arrays", compression="producer"):
        self.broker, self.topic, self.random, self.records = broker, topic, random.Random(SEED), {}
        self.needs_keys = cleanup_policy == "compact"
        # The broker packs an uncompressed batch only if it is large enough.
        self.values = BYTES + [b"large" * 1000] * 2 * (storage_format == "packed")
        self.kafka = kafka_wire.Client(broker.listen)
        configs = {
            "cleanup.policy": cleanup_policy,
            "pgcursus.storage.format": storage_format,
            "compression.type": compression,
            "retention.ms": "-1",
            "message.timestamp.after.max.ms": str(INT64_MAX),
        }
        response = self.kafka.call(
            "create_topics",
            5,
            timeout_ms=600000,
            topics=[
                dict(
                    name=topic,
                    num_partitions=1,
                    replication_factor=1,
                    configs=[dict(name=k, value=v) for k, v in configs.items()],
                )
            ],
        )
        assert response["topics"][0]["error_code"] == 0
        self.producer, self.sequence, self.batches = self.new_producer(None), 0, 0

    def new_producer(self, transactional_id):
        response = self.kafka.call(
            "init_producer_id", 4, transactional_id=transactional_id, transaction_timeout_ms=600000
        )
        return {name: response[name] for name in ("producer_id", "producer_epoch")}

    def fill(self, rounds=2):
        """Each round uses every Kafka codec, and every writer."""
        writers = (
            [self.kafka_plain] * 3
            + [self.kafka_idempotent] * 2
            + [self.kafka_transactional, self.srwv, self.crs2, self.publish]
        )
        for writer in self.random.sample(writers * rounds, len(writers) * rounds):
            records = [self.random_record() for _ in range(self.random.randint(1, 8))]
            self.records.update(enumerate(records, writer(records)))
        for offset, appended_ms in sql(
            self.broker.dsn,
            f"""SELECT "offset", floor(extract(epoch FROM appended_at) * 1000) FROM pgcursus_internal.record_rows
                  JOIN pgcursus_internal.topic_definition('{self.topic}') USING (log_id) WHERE NOT is_control""",
        ):
            self.records[int(offset)].appended_ms = int(appended_ms)
        self.kafka.close()
        return self

    def random_record(self):
        choice = self.random.choice
        headers = [(choice(HEADER_NAMES), choice(HEADER_VALUES)) for _ in range(choice([0, 1, 3, 8]))]
        return Sent(
            choice(BYTES[self.needs_keys :]), choice(self.values), choice(TIMESTAMPS), headers, fields_of(headers)
        )

    # A writer first reduces the records to what it can express. It returns the first offset.

    def kafka_plain(self, records, transactional_id=None, attributes=0, **header):
        base, body = records[0].timestamp, b""
        for index, record in enumerate(records):
            delta = (record.timestamp - base - INT64_MIN) % (1 << 64) + INT64_MIN  # wraps around, as in Java
            inner = (
                b"\0"
                + varint(delta)
                + varint(index)
                + sized(record.key)
                + sized(record.value)
                + varint(len(record.headers))
            )
            inner += b"".join(
                sized(name.encode(errors="surrogateescape")) + sized(value) for name, value in record.headers
            )
            body += varint(len(inner)) + inner
        codec, compress = CODECS[self.batches % len(CODECS)]
        self.batches += 1
        batch = dict(
            records=[],
            body=compress(body),
            record_count=len(records),
            last_offset_delta=len(records) - 1,
            attributes=attributes | codec,
            base_timestamp=base,
            max_timestamp=max(r.timestamp for r in records),
            **header,
        )
        response = self.kafka.produce_batch(self.topic, batch, version=12, transactional_id=transactional_id)
        assert response["error_code"] == 0, response
        return response["base_offset"]

    def kafka_idempotent(self, records):
        self.sequence += len(records)
        return self.kafka_plain(records, base_sequence=self.sequence - len(records), **self.producer)

    def kafka_transactional(self, records):
        producer = self.new_producer(self.topic)
        first = self.kafka_plain(records, self.topic, attributes=16, base_sequence=0, **producer)
        assert self.kafka.call("end_txn", 5, transactional_id=self.topic, committed=True, **producer)["error_code"] == 0
        return first

    def srwv(self, records):
        for record in records:
            record.timestamp = None
        with srwv_wire.Client(self.broker.listen) as client:
            return client.call("produce", topic=self.topic, records=[(r.key, r.value, r.headers) for r in records])[
                "base_offset"
            ]

    def crs2(self, records):
        samples = dict(zip(FIELDS, ("Paid", (1 << 32) - 1, INT64_MAX, '{"m": 1}', "id-1", "digest")))
        for record in records:
            record.key, record.value = record.key or (b"a" if self.needs_keys else None), record.value or b""
            record.timestamp, record.headers = record.timestamp or None, []
            record.fields = {name: value for name, value in samples.items() if self.random.random() < 0.6}
        batch = crs2client.Batch(
            self.topic,
            records=[
                crs2client.Record(
                    r.value,
                    key=r.key or b"",
                    timestamp=r.timestamp or 0,
                    **{k: v.encode() if isinstance(v, str) else v for k, v in r.fields.items()},
                )
                for r in records
            ],
        )
        with self.broker.client((self.random.randrange(4),)) as client:
            return client.publish_batch(batch)["last_offset"] - len(records) + 1

    def publish(self, records):
        def literal(value, kind):
            return (
                f"NULL::{kind}"
                if value is None
                else f"'\\x{value.hex()}'::bytea"
                if kind == "bytea"
                else f"'{value}'::{kind}"
            )

        calls = []
        for record in records:
            # jsonb has one value for a name, and orders names by length. Headers do not set fields here.
            named = {
                name: value
                for name, value in record.headers
                if text_of(name.encode(errors="surrogateescape")) is not None
            }
            record.headers = sorted(named.items(), key=lambda header: (len(header[0].encode()), header[0].encode()))
            headers = {
                name: value if value is None else {"base64": base64.b64encode(value).decode()}
                for name, value in named.items()
            }
            record.fields = {name: "a" for name in ("event_type", "metadata") if self.random.random() < 0.5}
            time = None
            if YEAR_1 <= record.timestamp < YEAR_10000:
                time = (
                    datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=record.timestamp)
                ).isoformat() + "Z"
            else:
                record.timestamp = None
            calls.append(
                f"""SELECT pgcursus.publish('{self.topic}', {literal(record.key, 'bytea')}, {literal(record.value, 'bytea')},
                               event_type => {literal(record.fields.get('event_type'), 'text')},
                               metadata => {literal(record.fields.get('metadata'), 'text')},
                               created_at => {literal(time, 'timestamptz')}, headers => {literal(json.dumps(headers), 'jsonb')});"""
            )
        first = list_offset(self.kafka, self.topic, -1)[0]
        sql(self.broker.dsn, "BEGIN;" + "".join(calls) + "COMMIT;")
        wait_until(
            lambda: list_offset(self.kafka, self.topic, -1)[0] == first + len(records), what="the published records"
        )
        return first


def list_offset(kafka, topic, timestamp):
    response = kafka.call("list_offsets", 7, topics=[dict(name=topic, partitions=[dict(timestamp=timestamp)])])
    found = response["topics"][0]["partitions"][0]
    assert found["error_code"] == 0
    return found["offset"], found["timestamp"]


def from_kafka(batches):
    def data(text):
        return None if text is None else bytes.fromhex(text)

    batches = [batch for batch in batches if not batch["attributes"] & 32 and batch["records"]]
    for batch in batches:  # Kafka reports at least -1
        assert max(batch["max_timestamp"], -1) == max(-1, *(r["timestamp"] for r in batch["records"]))
    return {
        r["offset"]: (data(r["key"]), data(r["value"]), r["timestamp"], [(k, data(v)) for k, v in r.get("headers", [])])
        for batch in batches
        for r in batch["records"]
    }


def for_kafka(records):
    return {offset: (r.key, r.value, r.time, r.all_headers) for offset, r in records.items()}


def check_kafka_and_srwv(broker, topic, records):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as kafka, srwv_wire.Client(broker.listen) as srwv:
        response = kafka.call(
            "fetch",
            11,
            max_wait_ms=30000,
            min_bytes=1,
            topics=[dict(topic=topic, partitions=[dict(fetch_offset=min(records), partition_max_bytes=1 << 20)])],
        )
        assert from_kafka(response["responses"][0]["partitions"][0]["records"]) == for_kafka(records)
        assert {
            r["offset"]: (r["key"], r["value"], r["timestamp"], r["headers"])
            for r in srwv.fetch(topic, min(records))["records"]
        } == {offset: (r.key, r.value, r.shown_time, r.all_headers) for offset, r in records.items()}

        times = [(offset, records[offset].time) for offset in sorted(records)]
        assert list_offset(kafka, topic, -3) == max(times, key=lambda pair: pair[1]), "MAX_TIMESTAMP"
        for wanted in {min(max(time + step, 0), INT64_MAX) for time in TIMESTAMPS for step in (0, 1)}:
            first = next((pair for pair in times if pair[1] >= wanted), (-1, -1))
            assert list_offset(kafka, topic, wanted) == first, wanted
            found = srwv.call("list_offsets", topic=topic, timestamp=wanted)["offset"]
            assert found == first[0] if first[0] >= 0 else found > max(records), wanted


def check_crs2(broker, topic, records):
    with broker.client() as client:
        found = [r for r in client.consume_all(topic, 0, min(records)) if not r.transaction_marker]
    assert [r.offset for r in found] == sorted(records)
    for got in found:
        want = records[got.offset]
        assert (got.key, got.payload, got.timestamp) == (want.key or b"", want.value or b"", want.shown_time)
        fields = {
            name: value.decode() if isinstance(value, bytes) else value
            for name in FIELDS
            if (value := getattr(got, name))
        }
        if "metadata" not in want.fields:
            assert json.loads(fields.pop("metadata", "null")) == want.header_object
        assert fields == want.fields


def check_sql(broker, topic, records):
    rows = sql(
        broker.dsn,
        f"""
        SELECT json_build_array("offset", encode(key, 'hex'), encode(payload, 'hex'), extract(epoch FROM "timestamp") * 1000,
                                headers, event_type, schema_version, aggregate_version, metadata)
          FROM pgcursus.raw_records WHERE topic = '{topic}' AND NOT is_control ORDER BY "offset" """,
    )
    want = []
    for offset, r in sorted(records.items()):
        is_shown = YEAR_1 <= r.time < YEAR_10000 and r.time != -1
        version = r.fields.get("schema_version", 0)
        want.append(
            [
                offset,
                *(None if data is None else data.hex() for data in (r.key, r.value)),
                r.time if is_shown else r.appended_ms,
                r.header_object,
                r.fields.get("event_type"),
                version if 0 < version < 1 << 31 else None,
                r.fields.get("aggregate_version"),
                r.fields.get("metadata"),
            ]
        )
    # The append time has microsecond precision.
    assert [[*row[:3], int(row[3] // 1), *row[4:]] for row in (json.loads(text) for [text] in rows)] == want


def check_console(broker, topic, records):
    def shown(data):
        return (
            None
            if data is None
            else {"base64": base64.b64encode(data).decode()}
            if text_of(data) is None
            else text_of(data)
        )

    page = Api(broker).full_page(f"/topics/{topic}/records", limit=500, characters=10000)["records"]
    assert [r["offset"] for r in page] == sorted(records, reverse=True)
    for got in page:
        want = records[got["offset"]]
        time = datetime.datetime.fromisoformat(got["timestamp"].removesuffix("Z")) - datetime.datetime(1970, 1, 1)
        is_shown = YEAR_1 <= want.time < YEAR_10000 and want.time != -1
        assert time // datetime.timedelta(milliseconds=1) == (want.time if is_shown else want.appended_ms)
        assert (got["key"], got["payload"], got["headers"]) == (shown(want.key), shown(want.value), want.header_object)
        assert [got[name] for name in FIELDS[:4]] == [want.fields.get(name) for name in FIELDS[:4]]


def check(broker, topic, records, is_packed=False):
    for reader in check_kafka_and_srwv, check_crs2, check_console:
        reader(broker, topic, records)
    if not is_packed:
        check_sql(broker, topic, records)


def offsets_in(broker, topic):
    return [
        int(offset)
        for [offset] in sql(
            broker.dsn,
            f"""SELECT "offset" FROM pgcursus.raw_records WHERE topic = '{topic}' AND NOT is_control ORDER BY 1""",
        )
    ]


def delete_records(broker, log, offset=None):
    """Trims the log, by default in the middle of a stored row, and returns the remaining records."""
    [[offset]] = (
        [[offset]]
        if offset
        else sql(
            broker.dsn,
            f"""SELECT min(b.base_offset) + 1 FROM pgcursus_internal.record_batches b
                                       JOIN pgcursus_internal.topic_definition('{log.topic}') USING (log_id) WHERE b.record_count > 2""",
        )
    )
    with contextlib.closing(kafka_wire.Client(broker.listen)) as kafka:
        response = kafka.call(
            "delete_records", 2, timeout_ms=600000, topics=[dict(name=log.topic, partitions=[dict(offset=int(offset))])]
        )
        assert response["topics"][0]["partitions"][0]["error_code"] == 0
    return {at: record for at, record in log.records.items() if at >= int(offset)}


# ---- tests ---------------------------------------------------------------------------------------


def test_records_round_trip_through_the_tail_cache_and_the_database(broker, second_broker, new_name):
    log = Log(broker, new_name()).fill(rounds=4)
    check(broker, log.topic, log.records)
    check(second_broker, log.topic, log.records)
    check(broker, log.topic, delete_records(broker, log))


def test_records_round_trip_through_a_packed_topic(broker, second_broker, new_name):
    log = Log(broker, new_name(), storage_format="packed").fill(rounds=4)
    check(broker, log.topic, log.records, is_packed=True)
    check(second_broker, log.topic, log.records, is_packed=True)


@pytest.mark.parametrize("compression", ["lz4", pytest.param("uncompressed", marks=pytest.mark.slow)])
def test_records_round_trip_from_a_packed_topic_to_sql(broker, new_name, compression):
    log = Log(broker, new_name(), storage_format="packed", compression=compression).fill()
    check_sql(broker, log.topic, log.records)
    check_sql(broker, log.topic, delete_records(broker, log))


@pytest.mark.parametrize("storage_format", ["arrays", pytest.param("packed", marks=pytest.mark.slow)])
def test_records_round_trip_after_rows_are_moved_merged_and_trimmed(database, start_broker, storage_format):
    sql(database, "SELECT format('ALTER DATABASE %I SET TimeZone = ''Europe/Berlin''', current_database()) \\gexec")
    broker = start_broker(
        database,
        storage_table_bytes=1 << 20,
        removal_check_interval_ms=50,
        log_retention_check_interval_ms=50,
        tail_cache_bytes=0,
    )
    log = Log(broker, "kept", storage_format=storage_format).fill()
    wait_until(
        lambda: sql(
            database, "SELECT max(measured_offset) > %d FROM pgcursus_internal.cleaner_states" % max(log.records)
        )
        == [["t"]],
        every=0.2,
        what="the segment, within which rows are merged",
    )
    with broker.client() as client:
        client.call("CREATE", topic="passing", partitions=1)
        client.publish_batch(
            crs2client.Batch("passing", records=[crs2client.Record(os.urandom(1 << 18)) for _ in range(5)])
        )
        wait_until(
            lambda: sql(database, "SELECT pgcursus_internal.newest_batches_table()") == [["2"]],
            every=0.2,
            what="the rotation",
        )
        client.call("DELETE", topic="passing")
    wait_until(
        lambda: sql(
            database,
            "SELECT 1 FROM ONLY pgcursus_internal.record_batches WHERE append_delays IS NOT NULL OR packed IS NOT NULL",
        ),
        30 * SLOWNESS,
        every=0.2,
        what="moved or merged rows",
    )
    check(broker, log.topic, log.records, storage_format == "packed")
    check(broker, log.topic, delete_records(broker, log), storage_format == "packed")


@pytest.mark.parametrize("storage_format", ["arrays", pytest.param("packed", marks=pytest.mark.slow)])
def test_records_round_trip_through_remote_storage(database, start_broker, bucket, storage_format):
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT)
    log = Log(broker, "history", storage_format=storage_format).fill(rounds=4)
    # Timestamps in the future would count as young.
    tiering.configure(database, log.topic, tiering.OFFLOAD_ALL | {"local.retention.bytes": 0})
    tiering.wait_offloaded(database, log.topic)
    check(broker, log.topic, log.records, is_packed=True)
    inside = next(offset for offset in log.records if offset > 20 and {offset - 1, offset + 1} <= set(log.records))
    check(broker, log.topic, delete_records(broker, log, inside), is_packed=True)


@pytest.mark.slow
def test_records_round_trip_after_compaction(database, start_broker):
    broker = start_broker(
        database,
        log_segment_bytes=1,
        log_compaction_check_interval_ms=3600000,
        log_retention_check_interval_ms=3600000,
        tail_cache_bytes=0,
    )
    log = Log(broker, "latest", "compact").fill(rounds=3)
    one_pass = (
        "DO $$ BEGIN WHILE (pgcursus_internal.compact_logs(0.001, 1, 604800000)).more LOOP COMMIT; END LOOP; END $$;"
    )

    def is_compacted():  # a pass does nothing while the broker's housekeeping holds its locks
        sql(database, one_pass * 2)
        return len(offsets_in(broker, log.topic)) < len(log.records) / 2

    wait_until(is_compacted, what="compaction")
    left = offsets_in(broker, log.topic)
    newest = {record.key: offset for offset, record in sorted(log.records.items())}
    assert set(newest.values()) <= set(left)
    check(broker, log.topic, {offset: log.records[offset] for offset in left})


@pytest.mark.slow
@pytest.mark.parametrize("rejecter", ["kafka", "sql"])
def test_records_round_trip_through_share_fetches_and_dead_letters(broker, second_broker, new_name, rejecter):
    """A broker appends dead letters directly. Those of SQL workers pass through the outbox."""
    log, group = Log(broker, new_name()).fill(), new_name()
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{group}', lease => '1 hour')")
    if rejecter == "sql":
        sql(
            broker.dsn,
            f"SELECT pgcursus.reject(VARIADIC array_agg(receipt)) FROM pgcursus.take('{group}', '{log.topic}', 1000)",
        )
    else:
        member, found = Member(second_broker, group, log.topic), {}
        assert set_start(member.connection, group, "earliest") == 0
        member.heartbeat()
        while len(found) < len(log.records):
            member.begin(wait_ms=30000, max_records=7)  # ends within batches
            [part] = member.connection.finish()["responses"][0]["partitions"]
            found.update(from_kafka(part["records"]))
            ranges = [
                (0, acquired["first_offset"], acquired["last_offset"], [REJECT])
                for acquired in part["acquired_records"]
            ]
            assert member.acknowledge(*ranges) == [0]
        member.connection.close()
        assert found == for_kafka(log.records)
    topic = log.topic + ".dlq"
    wait_until(lambda: len(offsets_in(broker, topic)) == len(log.records), every=0.2, what="the dead letters")
    appended = sql(
        broker.dsn,
        f"""SELECT floor(extract(epoch FROM appended_at) * 1000), headers ->> '__dlq.job.id', headers ->> '__dlq.signature'
              FROM pgcursus.raw_records WHERE topic = '{topic}' ORDER BY "offset" """,
    )
    failure = dict(group=group, topic=log.topic, message="rejected by the worker", partition=0, **{"delivery.count": 1})
    letters = [
        dataclasses.replace(
            r,
            timestamp=r.time,
            headers=r.headers
            + [(f"__dlq.errors.{k}", str(v).encode()) for k, v in failure.items()]
            + [("__dlq.job.id", job.encode()), ("__dlq.errors.offset", str(offset).encode())]
            + [("__dlq.signature", signature.encode())],
            appended_ms=int(appended_ms),
        )
        for (offset, r), [appended_ms, job, signature] in zip(sorted(log.records.items()), appended)
    ]
    check(broker, topic, dict(enumerate(letters)))

    sql(broker.dsn, f"SELECT pgcursus.redrive('{group}', '{log.topic}')")
    member = Member(second_broker, group, log.topic).heartbeat()
    member.begin(wait_ms=30000, max_records=1000)
    [part] = member.connection.finish()["responses"][0]["partitions"]
    member.connection.close()
    assert dict(from_kafka(part["records"])) == for_kafka(log.records)
