"""SQL and CRS2 see the same records, and publish_now() takes effect at commit."""

import json
import time

import pytest

from crs2client import Batch, Record
from harness import SqlSession, sql, wait_until

EVERY_BYTE = bytes(range(256))
COLUMNS = (
    "topic,partition,offset,key,payload,timestamp,appended_at,producer_id,producer_epoch,sequence,transaction_state,"
    "is_control,event_type,schema_version,aggregate_version,metadata,headers"
)


@pytest.fixture
def filled(client, topic):
    client.publish_batch(
        Batch(
            topic,
            records=[
                Record(
                    EVERY_BYTE,
                    key=EVERY_BYTE,
                    timestamp=1_700_000_000_123,
                    producer_id=b"p",
                    seq_num=4,
                    epoch=2,
                    event_type=b"E",
                    schema_version=3,
                    aggregate_version=9,
                    metadata=b"m",
                ),
                Record(b""),
            ],
        )
    )
    client.publish(topic, "third", key="k")
    return topic


@pytest.mark.parametrize("source", ["view", "function"])
@pytest.mark.smoke
def test_records_published_over_the_wire_are_seen_in_sql(shared, filled, source):
    where = {
        "view": f"pgcursus.records WHERE topic = '{filled}' AND partition = 0 ORDER BY \"offset\"",
        "function": f"pgcursus.read('{filled}', 0, 0, 100)",
    }[source]
    rows = sql(
        shared.dsn,
        (
            "SELECT \"offset\", encode(key, 'hex'), encode(payload, 'hex'), extract(epoch from timestamp), producer_id, "
            f"producer_epoch, sequence, event_type, schema_version, aggregate_version, metadata, is_control FROM {where}"
        ),
    )
    assert rows[0] == [
        "0",
        EVERY_BYTE.hex(),
        EVERY_BYTE.hex(),
        "1700000000.123000",
        "p",
        "2",
        "4",
        "E",
        "3",
        "9",
        "m",
        "f",
    ]
    assert rows[1][:3] == ["1", "", ""]
    assert rows[2][:3] == ["2", b"k".hex(), b"third".hex()]
    assert len(rows) == 3


@pytest.mark.parametrize(
    "source, more",
    [("pgcursus.records", ",payload_text,payload_json,batch_offset,key_text"), ("pgcursus.read('{}', 0, 0, 10)", "")],
)
def test_view_and_function_have_the_documented_columns(shared, filled, source, more):
    rows = sql(
        shared.dsn,
        f"SELECT * FROM {source.format(filled)} LIMIT 0;"
        f"CREATE TEMP TABLE t AS SELECT * FROM {source.format(filled)} LIMIT 0;"
        "SELECT string_agg(column_name, ',' ORDER BY ordinal_position) "
        "FROM information_schema.columns WHERE table_name = 't' AND table_schema LIKE 'pg_temp%'",
    )
    assert rows == [[COLUMNS + more]]


def test_read_obeys_start_offset_and_limit(shared, filled):
    rows = sql(shared.dsn, f"SELECT \"offset\" FROM pgcursus.read('{filled}', 0, 1, 1)")
    assert rows == [["1"]]
    assert len(sql(shared.dsn, f"SELECT * FROM pgcursus.read('{filled}', 0, 3, 10)")) == 0


def test_topics_and_partitions_are_views(shared, client, make_topic):
    topic = make_topic(partitions=2, retention_hours=7)
    client.publish(topic, "x", partition=1)
    assert sql(shared.dsn, f"SELECT partitions, retention_hours FROM pgcursus.topics WHERE topic = '{topic}'") == [
        ["2", "7"]
    ]
    assert sql(
        shared.dsn,
        "SELECT partition, earliest_offset, end_offset FROM pgcursus.partitions " f"WHERE topic = '{topic}' ORDER BY 1",
    ) == [["0", "0", "0"], ["1", "0", "1"]]


def test_headers_and_null_payloads_published_in_sql_reach_clients(shared, client, topic):
    headers = {"trace": "4f1", "raw": {"base64": "AP8="}, "none": None}
    literal = json.dumps(headers)
    sql(
        shared.dsn,
        f"SELECT pgcursus.publish_now('{topic}', 'k', NULL, 0, headers => '{literal}');"
        f"SELECT pgcursus.publish_now('{topic}', '', 'x', 0, metadata => 'own', headers => '{literal}')",
    )
    first, second = client.consume_all(topic, 0)
    assert (first.payload, first.key, json.loads(first.metadata)) == (b"", b"k", headers)
    assert (second.payload, second.key, second.metadata) == (b"x", b"", b"own")


def test_a_sql_publish_is_consumed_after_commit_and_not_before(shared, client, topic):
    with SqlSession(shared.dsn) as session:
        session.run("BEGIN")
        payload = "'\\x00ff27'::bytea"
        assert session.run(f"SELECT pgcursus.publish_now('{topic}', '\\x6b00'::bytea, {payload}, partition => 0)") == [
            "0"
        ]
        assert client.consume(topic, wait_ms=300).records == []
        assert client.call("LIST_OFFSETS", topic=topic).ok_fields["offsets"].endswith("leo=0:hwm=0")
        request_id = client.send("CONSUME", dict(topic=topic, partition=0, offset=0, member="m", wait_ms=25000))
        time.sleep(0.1)
        session.run("COMMIT")
        records = client.response(request_id).batch.records
    assert [(r.offset, r.key, r.payload) for r in records] == [(0, b"k\0", b"\x00\xff'")]


def test_a_listening_session_is_notified_of_new_records(shared, client, topic):
    with SqlSession(shared.dsn) as session:
        session.run(f"SELECT pgcursus.listen('{topic}')")
        client.publish(topic, "x")
        wait_until(lambda: f'with payload "{topic}"' in "".join(session.run("SELECT 1")), what="the notification")


@pytest.mark.parametrize("create, listen", [("create_topic", "listen"), ("create_bucket", "kv_listen")])
def test_every_new_listener_is_notified_at_the_start(database, create, listen):
    """A restarted worker must find its backlog although nothing has changed since the last notification."""
    sql(database, f"SELECT pgcursus.{create}('work')")
    for _ in range(2):
        with SqlSession(database) as session:
            assert 'with payload "work"' in "".join(session.run(f"SELECT pgcursus.{listen}('work')"))


def test_a_rolled_back_sql_publish_leaves_no_trace(shared, client, topic):
    with SqlSession(shared.dsn) as session:
        session.run("BEGIN")
        session.run(f"SELECT pgcursus.publish_now('{topic}', NULL, 'gone'::bytea, partition => 0)")
        session.run("ROLLBACK")
    assert client.publish(topic, "kept")["last_offset"] == 0
    assert [r.payload for r in client.consume(topic).records] == [b"kept"]


def test_sql_and_wire_publishes_share_one_sequence_of_offsets(shared, client, topic):
    offsets = []
    for number in range(6):
        if number % 2:
            offsets.append(client.publish(topic, "w")["last_offset"])
        else:
            rows = sql(shared.dsn, f"SELECT pgcursus.publish_now('{topic}', NULL, 's'::bytea, partition => 0)")
            offsets.append(int(rows[0][0]))
    assert offsets == list(range(6))
    assert [r.payload for r in client.consume(topic).records] == [b"s", b"w"] * 3


@pytest.mark.parametrize("key", ["a", "user-1", "order-123", "naïve"])
def test_sql_and_wire_put_a_key_into_the_same_partition(shared, client, make_topic, key):
    topic = make_topic(partitions=4)
    client.publish(topic, "w", partition=None, key=key)
    sql(shared.dsn, f"SELECT pgcursus.publish_now('{topic}', convert_to('{key}', 'UTF8'), 's'::bytea)")
    text = client.call("LIST_OFFSETS", topic=topic).ok_fields["offsets"]
    assert sorted(int(entry.rpartition("=")[2]) for entry in text.split(",")) == [0, 0, 0, 2]


def test_reader_and_writer_roles_have_only_their_own_privileges(shared, topic, client):
    sql(shared.dsn, f"SET ROLE pgcursus_writer; SELECT pgcursus.publish_now('{topic}', NULL, 'x'::bytea)")
    assert len(sql(shared.dsn, f"SET ROLE pgcursus_reader; SELECT * FROM pgcursus.read('{topic}', 0, 0)")) == 1
    assert sql(
        shared.dsn, f"SET ROLE pgcursus_reader; SELECT count(*) FROM pgcursus.records WHERE topic = '{topic}'"
    ) == [["1"]]
    for role, text in (
        ("reader", f"SELECT pgcursus.publish_now('{topic}', NULL, 'x'::bytea)"),
        ("reader", "DELETE FROM pgcursus_internal.record_batches"),
        ("writer", "INSERT INTO pgcursus_internal.schema_files VALUES ('x', 'y')"),
    ):
        with pytest.raises(RuntimeError, match="permission denied"):
            sql(shared.dsn, f"SET ROLE pgcursus_{role}; {text}")
