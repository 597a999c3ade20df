"""SQL returns the same rows for a packed topic as for a topic in arrays that has received the same batches."""

import contextlib
import ctypes
import random
import struct
import subprocess

import psycopg
import pytest

import kafka_wire
from harness import SEED
from kafka_codecs import GZIP, LZ4, NONE
from kafka_wire import sized, varint

TRANSACTIONAL = 16
COLUMNS = """"offset", key, payload, producer_epoch, sequence, transaction_state, is_control, event_type,
             schema_version, aggregate_version, metadata, headers, CASE WHEN "timestamp" <> appended_at THEN "timestamp" END"""
HEADERS = [
    [],
    [(b"a", b"1"), (b"a", None), (b"", b""), (b"\xff", b"\0" * 200)],
    [(b"cursus-event-type", b"paid"), (b"cursus-metadata", "é".encode()), (b"cursus-schema-version", b"007")],
    [],
    [(b"cursus-event-type", value) for value in (b"first", b"second", b"", None, b"\xff", b"\0")],
    [(b"cursus-schema-version", value) for value in (b"4294967295", b"4294967296", b"0", b"1\n", b"-1")],
    [(b"cursus-aggregate-version", value) for value in (b"9223372036854775807", b"9223372036854775808", b"1e3")],
]
TIMES = [1_700_000_000_000, 1_700_000_000_000, 5, -1, 2**62]
# The fields of LZ4F_frameInfo_t: block size, independent blocks, content checksum, content size, block checksums.
FRAMES = [(4, 1, 0, 0, 0), (4, 1, 1, 1, 1), (7, 1, 0, 1, 0), (4, 0, 0, 0, 1)]


def lz4_frame(data, block_size, is_independent, content_checksum, content_size, block_checksums):
    compress = ctypes.CDLL("liblz4.so.1").LZ4F_compressFrame
    info = struct.pack("=4iQ2i24x", block_size, is_independent, content_checksum, 0, content_size, 0, block_checksums)
    out = ctypes.create_string_buffer(len(data) + 1000)
    size = compress(out, ctypes.c_size_t(len(out)), data, ctypes.c_size_t(len(data)), info)
    assert size > 0
    return out.raw[:size]


def values(chance):
    """They give literals and matches of all lengths, matches that overlap, and a block that stays uncompressed."""
    words = [chance.randbytes(chance.choice([1, 4, 15, 19, 270, 700])) for _ in range(40)]
    yield from (None, b"", b"x" * 70000, b"abc" * 3000, chance.randbytes(140000))
    for _ in range(60):
        yield b"".join(chance.choices(words, k=chance.randrange(12)))


def batch(codec, frame=FRAMES[0], attributes=0, **header):
    body, payloads = b"", list(values(random.Random(SEED)))
    for n, value in enumerate(payloads):
        key, headers = [None, b"", b"k", b"k" * 100][n % 4], HEADERS[n % len(HEADERS)]
        record = b"\0" + varint(TIMES[n % len(TIMES)]) + varint(n) + sized(key) + sized(value) + varint(len(headers))
        record += b"".join(sized(name) + sized(text) for name, text in headers)
        body += varint(len(record)) + record
    header.update(records=[], record_count=len(payloads), last_offset_delta=len(payloads) - 1, base_timestamp=0)
    if codec == LZ4:
        return dict(header, body=lz4_frame(body, *frame), attributes=LZ4 | attributes)
    return dict(header, body=body, codec=codec, attributes=attributes)


@pytest.fixture
def session(broker):
    with psycopg.connect(broker.dsn, autocommit=True) as connection:
        yield connection


@pytest.fixture
def kafka(broker):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        yield client


@pytest.fixture
def twins(session, new_name):
    """A packed topic, and one in arrays."""
    names = new_name(), new_name()
    for name, storage in zip(names, ("packed", "arrays")):
        settings = f'{{"pgcursus.storage.format": "{storage}", "message.timestamp.after.max.ms": "{2**63 - 1}"}}'
        session.execute("SELECT pgcursus.create_topic(%s, 1, %s)", [name, settings])
    return names


def write(kafka, topic, records, **fields):
    response = kafka.produce_batch(topic, records, version=12, **fields)
    assert response["error_code"] == 0, response


def assert_same_rows(session, twins, codecs, columns=COLUMNS):
    stored = """SELECT DISTINCT compression FROM pgcursus_internal.record_batches JOIN pgcursus.topics USING (log_id)
                 WHERE topic = %s AND packed IS NOT NULL"""
    assert {codec for [codec] in session.execute(stored, twins[:1])} == codecs
    for source in (
        "records WHERE topic = '{0}' ORDER BY 1",
        "records('{0}')",
        "records('{0}', raw => true)",
        "records('{0}', key => 'k', last => 20)",
        "read('{0}', 0)",
        "consume('{0}', '{0}', 1000)",
    ):
        packed, arrays = (
            session.execute(f"SELECT {columns} FROM pgcursus.{source.format(topic)}", binary=True).fetchall()
            for topic in twins
        )
        assert packed == arrays != [], source


def test_sql_decodes_uncompressed_and_lz4_batches(session, kafka, twins):
    for topic in twins:
        write(kafka, topic, batch(LZ4))
        write(kafka, topic, batch(NONE))
        kafka.call("delete_records", 2, timeout_ms=600000, topics=[dict(name=topic, partitions=[dict(offset=3)])])
    assert_same_rows(session, twins, {NONE, LZ4})


@pytest.mark.parametrize("frame", FRAMES, ids=str)
def test_sql_decompresses_every_kind_of_lz4_frame(session, frame):
    data = b"".join(filter(None, values(random.Random(SEED))))
    session.execute("SET search_path = pgcursus_internal")
    assert session.execute("SELECT decompress_lz4(%s)", [lz4_frame(data, *frame)], binary=True).fetchone() == (data,)


@pytest.mark.slow
def test_sql_decodes_transactions(session, kafka, twins):
    for topic in twins:
        for frame, outcome in zip(FRAMES, (True, False, True, None)):
            producer = kafka.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=600000)
            producer = {name: producer[name] for name in ("producer_id", "producer_epoch")}
            write(kafka, topic, batch(LZ4, frame, TRANSACTIONAL, base_sequence=0, **producer), transactional_id=topic)
            if outcome is not None:
                assert not kafka.call("end_txn", 5, transactional_id=topic, committed=outcome, **producer)["error_code"]
    assert_same_rows(session, twins, {LZ4}, COLUMNS.replace("payload", "CASE WHEN NOT is_control THEN payload END"))


@pytest.mark.slow
def test_sql_decodes_the_batches_of_librdkafka(broker, session, twins):
    lines = "".join(f'k:{{"order": {n}, "note": "{"n" * (n % 300)}"}}\n' for n in range(1000))
    for topic in twins:
        kcat = [
            "kcat",
            "-b",
            broker.listen,
            "-P",
            "-t",
            topic,
            "-K:",
            "-z",
            "lz4",
            "-H",
            "cursus-event-type=e",
            "-Ha=b",
        ]
        subprocess.run([*kcat, "-X", "linger.ms=200"], input=lines.encode(), check=True)
    assert_same_rows(session, twins, {LZ4}, '"offset", key, payload, event_type, headers')


def test_the_hinted_config_makes_batches_of_another_codec_readable(session, kafka, twins):
    topic = twins[0]
    write(kafka, topic, batch(GZIP))
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="(?s)compressed with gzip.*compression.type=lz4"):
        session.execute("SELECT count(*) FROM pgcursus.raw_records WHERE topic = %s", [topic])
    configs = [dict(name="compression.type", value="lz4")]
    kafka.call("incremental_alter_configs", 1, resources=[dict(resource_type=2, resource_name=topic, configs=configs)])
    write(kafka, topic, batch(GZIP))
    query = 'SELECT count(payload) FROM pgcursus.raw_records WHERE topic = %s AND "offset" >= 65'
    assert session.execute(query, [topic]).fetchone() == (64,)
