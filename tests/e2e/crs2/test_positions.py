"""CONSUME and STREAM with the field `positions` (docs/reference/crs2.md#reading-many-partitions)."""

import contextlib
import pathlib
import struct
import typing

import pytest

import crs2client as crs2
from harness import sql, wait_until
from library_driver import Failure, Library

BEHIND, AT_END, FAILED = range(3)
HEADER = struct.Struct(">IBqQiI")


class Entry(typing.NamedTuple):
    kind: int
    next_offset: int
    history: str
    body: bytes

    @property
    def payloads(self):
        return [record.payload for record in crs2.decode_batch(self.body).records] if self.body else []

    @property
    def error(self):
        assert self.kind == FAILED
        return crs2.decode_error(self.body)


def entries_of(payload):
    """By the index of the position."""
    entries = {}
    while payload:
        index, kind, next_offset, log, epoch, length = HEADER.unpack_from(payload)
        entries[index] = Entry(kind, next_offset, f"{log}.{epoch}", payload[HEADER.size : HEADER.size + length])
        payload = payload[HEADER.size + length :]
    return entries


def consume(client, topics, positions, **more):
    return entries_of(client.call("CONSUME", standalone="true", topics=topics, positions=positions, **more).payload)


def test_one_request_reads_partitions_of_several_topics(client, make_topic):
    first, second = make_topic(2), make_topic()
    for topic, partition, payload in (first, 1, "a"), (first, 1, "b"), (second, 0, "c"):
        client.publish(topic, payload, partition)
    entries = consume(client, f"{first},{second}", "0:0:0,0:1:1,1:0:0")
    assert [(entry.kind, entry.next_offset, entry.payloads) for entry in entries.values()] == [
        (AT_END, 0, []),
        (AT_END, 2, [b"b"]),
        (AT_END, 1, [b"c"]),
    ]


def test_a_long_poll_returns_the_partition_that_has_news(client, second_client, make_topic):
    topic = make_topic(3)
    known = consume(client, topic, "0:0:0,0:1:0,0:2:0")
    positions = ",".join(f"0:{partition}:0:{entry.history}" for partition, entry in known.items())
    client.send("CONSUME", dict(standalone="true", topics=topic, positions=positions, wait_ms=30000))
    second_client.publish(topic, "a", 2)
    assert {index: entry.payloads for index, entry in entries_of(client.response().payload).items()} == {2: [b"a"]}


def test_a_position_fails_alone(client, topic, new_name):
    client.publish(topic, "a")
    entries = consume(client, f"{topic},{new_name()}", "1:0:0,0:1:0,0:0:7,0:0:1:1.0,0:0:0")
    codes = [entries[index].error.code for index in range(4)]
    assert codes == ["topic_not_found", "partition_not_found", "OFFSET_OUT_OF_RANGE", "OFFSET_OUT_OF_RANGE"]
    assert [entries[index].error.fields.get("lost") for index in (2, 3)] == [None, "1"]
    assert entries[4].payloads == [b"a"]


def test_an_exact_history_rejects_an_earlier_epoch_that_has_lost_nothing(start_broker, database):
    with start_broker(database).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "a")
        position = "0:0:1:" + consume(client, "t", "0:0:0")[0].history
        sql(database, "SELECT pgcursus.after_restore()")
        client.publish("t", "b")
        assert consume(client, "t", position)[0].payloads == [b"b"]
        assert consume(client, "t", position, exact_history="true")[0].error.code == "history_changed"


def test_a_commit_from_an_earlier_epoch_is_rejected(start_broker, database):
    with start_broker(database).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "a")
        joined = client.call("JOIN_GROUP", group="g", topic="t", member="m").ok_fields
        member = dict(group="g", topic="t", member=joined["member"], generation=joined["generation"])

        def log_epoch():
            fields = dict(group="g", topic="t", partition=0)
            assert client.call("FETCH_OFFSET", **fields).ok_fields.keys() == {"offset"}, "the extension is optional"
            return client.call("FETCH_OFFSET", **fields, include_history="true").ok_fields["log_epoch"]

        before = log_epoch()
        sql(database, "SELECT pgcursus.after_restore()")
        for command, fields in ("COMMIT_OFFSET", dict(partition=0, offset=1)), ("BATCH_COMMIT", dict(offsets="P0:1")):
            with pytest.raises(crs2.BrokerError, match="history_changed"):
                client.call(command, **member, **fields, log_epoch=before)
        client.call("BATCH_COMMIT", **member, offsets="P0:1", log_epoch=log_epoch())


@pytest.mark.parametrize("command", ["CONSUME", "STREAM"])
@pytest.mark.parametrize(
    "positions", ["0", "0:0", "1:0:0", "0:-1:0", "0:0:-1", "0:0:0:7", "0:0:0:0.0", "0:0:0,,", "0:0:0:1.0:2", "many"]
)
def test_malformed_positions_are_rejected(client, topic, command, positions):
    positions = ",".join(["0:0:0"] * 100001) if positions == "many" else positions
    with pytest.raises(crs2.BrokerError, match="invalid_positions"):
        client.call(command, standalone="true", topics=topic, positions=positions)


def test_positions_need_a_standalone_reader(client, topic):
    with pytest.raises(crs2.BrokerError, match="invalid_positions"):
        client.call("CONSUME", group="g", topics=topic, positions="0:0:0")


# ---- the library's consumer, which reads in this way


@pytest.fixture
def library(broker):
    with contextlib.closing(Library()) as library:
        library.call("open_session", brokers=broker.listen)
        yield library


def count_sockets(process):
    descriptors = f"/proc/{process.pid}/fd"
    return sum(path.readlink().name.startswith("socket:") for path in pathlib.Path(descriptors).iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("streams", [0, 1], ids=["polling", "streaming"])
def test_a_member_reads_1024_partitions_on_seven_connections(library, broker, make_topic, new_name, streams):
    topic, group = make_topic(1024), new_name()
    library.call("open_consumer", group=group, topics=topic, streams=streams, heartbeat_interval_ms=100)
    for offset in range(2):
        sql(
            broker.dsn,
            f"SELECT pgcursus.publish_now('{topic}', 'k', 'x'::text, partition => n) FROM generate_series(0, 1023) n",
        )
        records = []
        wait_until(lambda: records.extend(library.poll()) or len(records) >= 1024, 60, every=0, what="the records")
        assert sorted((record.partition, record.offset) for record in records) == [(n, offset) for n in range(1024)]
        library.call("commit_async")
        library.call("commit")
    assert sql(broker.dsn, f"SELECT sum(committed) FROM pgcursus.group_lag WHERE topic = '{topic}'") == [["2048"]]
    assert count_sockets(library.process) <= 7


@pytest.mark.slow
def test_a_long_partition_does_not_starve_the_others_of_its_connection(library, broker, make_topic):
    topic = make_topic(8)
    large = (
        f"SELECT pgcursus.publish_now('{topic}', 'k', repeat('x', 500000), partition => 0) FROM generate_series(1, 40)"
    )
    sql(broker.dsn, large)
    sql(
        broker.dsn,
        f"SELECT pgcursus.publish_now('{topic}', 'k', 'x'::text, partition => n) FROM generate_series(1, 7) n",
    )
    library.call("open_consumer")
    for partition in range(8):
        library.call("assign", topic=topic, partition=partition, offset=0)
    partitions = []
    wait_until(lambda: partitions.extend(r.partition for r in library.poll()) or len(set(partitions)) == 8, every=0)
    assert partitions.count(0) < 30


@pytest.mark.slow
def test_a_failing_partition_does_not_stop_the_others_of_its_connection(library, client, make_topic, new_name):
    topic = make_topic(8)
    library.call("open_consumer")
    library.call("assign", topic=new_name(), partition=0, offset=0)
    for partition in range(8):
        client.publish(topic, "a", partition)
        library.call("assign", topic=topic, partition=partition, offset=0)
    partitions, codes = set(), set()

    def has_all():
        try:
            partitions.update(record.partition for record in library.poll())
        except Failure as failure:
            codes.add(failure.code)
        return len(partitions) == 8 and codes

    wait_until(has_all, every=0)
    assert codes == {"topic_not_found"}
