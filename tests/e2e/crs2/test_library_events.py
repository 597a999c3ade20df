"""libpgcursus: the identity of an aggregate's events, the records of transactions, and the actions of errors."""

import contextlib
import struct
import subprocess

import pytest

import crs2_proxy
from crs2_producer import Txn
from crs2client import sized
from harness import BUILD, free_port, sql, wait_until
from kafka_requests import Kafka
from library_driver import Failure, Library

pytestmark = pytest.mark.slow

STREAMS = dict(event_sourcing=True)
REPLAY = dict(event_sourcing=True, idempotent=True, aggregate_replay=True)
VALIDATION, CONFLICT = 1, 5  # error classes


@pytest.fixture
def start():
    with contextlib.ExitStack() as libraries:

        def start_one(brokers, **config):
            library = libraries.enter_context(contextlib.closing(Library()))
            library.call("open_session", brokers=brokers, **config)
            return library

        yield start_one


@pytest.fixture
def proxy(broker):
    with contextlib.closing(crs2_proxy.Crs2Proxy(broker.listen)) as proxy:
        yield proxy


def loaded(library, topic, **options):
    library.call("open_aggregate", topic=topic, **options)
    library.call("load")
    return library


def failure_of(library, command, **arguments):
    with pytest.raises(Failure) as caught:
        library.call(command, **arguments)
    return caught.value


def outcome_of(library, command, **arguments):
    failure = failure_of(library, command, **arguments)
    return failure.result, failure.action


def version_of(client, topic):
    return int(client.call("STREAM_VERSION", topic=topic, key="key").ok_fields["version"])


def withdrawal(writer):
    """Only a topic with aggregate replay uses the other fields."""
    return dict(payload=b"-80", event_id=writer, producer_id=writer, sequence=1)


# ---- the identity of an append


@pytest.mark.parametrize("kind", [STREAMS, REPLAY], ids=["streams", "replay"])
@pytest.mark.parametrize("fault", ["none", "lost", "rejected", "repeated"])
def test_an_equal_event_of_another_writer_is_a_lost_race(start, proxy, broker, client, make_topic, kind, fault):
    topic = make_topic(**kind)
    slower = loaded(start(proxy.address, retry_ms=-1 if fault == "repeated" else 0), topic)
    loaded(start(broker.listen), topic).call("append", **withdrawal(b"faster"))
    if fault == "rejected":
        proxy.reject("APPEND_STREAM", "cluster_metadata_unavailable", crs2_proxy.AVAILABILITY)
    elif fault != "none":
        proxy.lose_request("APPEND_STREAM")
    if fault == "repeated":
        assert outcome_of(slower, "append", **withdrawal(b"slower")) == ("BROKEN", "RETRY")
    assert outcome_of(slower, "append", **withdrawal(b"slower")) == ("ABORTED", "START_OVER")
    assert (slower.state, version_of(client, topic)) == ([], 1)


@pytest.mark.parametrize("kind", [STREAMS, REPLAY], ids=["streams", "replay"])
def test_a_repeated_append_finds_its_event_behind_later_ones(start, proxy, broker, make_topic, kind):
    topic = make_topic(**kind)
    library = loaded(start(proxy.address, retry_ms=-1), topic)
    proxy.lose_response("APPEND_STREAM")
    failure_of(library, "append", **withdrawal(b"first"))
    loaded(start(broker.listen), topic).call("append", **withdrawal(b"second"))
    library.call("append", **withdrawal(b"first"))
    library.call("load")
    assert library.state == [b"-80", b"-80"]


def test_a_replayed_event_of_another_process_can_be_continued(start, broker, make_topic):
    topic = make_topic(**REPLAY)
    writers = [loaded(start(broker.listen), topic) for _ in range(2)]
    for writer in writers:
        writer.call("append", **withdrawal(b"same"))
    writers[1].call("append", **withdrawal(b"next"))


def test_only_the_same_call_in_the_same_process_repeats_an_append(start, proxy, broker, client, make_topic):
    topic = make_topic(**STREAMS)
    library = loaded(start(proxy.address, retry_ms=-1), topic)
    proxy.lose_response("APPEND_STREAM")
    failure_of(library, "append", payload=b"-80")
    assert failure_of(library, "append_in_child", brokers=broker.listen, payload=b"-80").result == "ABORTED"
    assert failure_of(library, "append", payload=b"-30").result == "ABORTED"
    library.call("append", payload=b"-80")
    assert (library.state, version_of(client, topic)) == ([b"-80"], 1)


@pytest.mark.parametrize("code, error_class", [("version_conflict", CONFLICT), ("invalid_key", VALIDATION)])
def test_a_rejection_that_ignores_an_earlier_attempt_leaves_the_outcome_unknown(
    start, proxy, make_topic, code, error_class
):
    library = loaded(start(proxy.address), make_topic(**STREAMS))
    proxy.lose_response("APPEND_STREAM")
    proxy.reject("APPEND_STREAM", code, error_class, is_retryable=False)
    failure = failure_of(library, "append", payload=b"-80")
    assert (failure.result, failure.action) == ("TIMEOUT", "GIVE_UP") and "may have been stored" in failure.text


def test_an_event_of_an_open_transaction_wins_the_race(start, broker, client, make_topic):
    topic = make_topic(**STREAMS)
    library, txn = loaded(start(broker.listen), topic), Txn(client, topic).begin()
    client.call("TXN_APPEND_STREAM", topic=topic, key="key", version=1, message="x", seqNum=1, **txn.session)
    assert failure_of(library, "append", payload=b"y").result == "ABORTED"
    txn.end()
    library.call("load")
    library.call("append", payload=b"y")


def test_the_cli_repeats_an_append_whose_response_was_lost(proxy, client, make_topic):
    topic = make_topic(**STREAMS)
    proxy.lose_response("APPEND_STREAM")
    command = [BUILD / "pgcursus", "--broker", proxy.address, "stream", "append", topic, "key", "x"]
    subprocess.run([*command, "--retry-ms", "60000"], check=True)
    assert (proxy.requests["APPEND_STREAM"], version_of(client, topic)) == (2, 1)
    proxy.lose_response("APPEND_STREAM")
    assert "may have been stored as version 2" in subprocess.run(command, capture_output=True, text=True).stderr


# ---- lost events


def replace_history(client, topic, count):
    client.call("DELETE", topic=topic)
    client.call("CREATE", topic=topic, partitions=1, **STREAMS)
    for version in range(1, count + 1):
        client.call("APPEND_STREAM", topic=topic, key="key", version=version, message="new")


@pytest.mark.parametrize("count", [1, 2, 3], ids=["shorter", "as_long", "longer"])
def test_a_state_with_lost_events_is_reset_or_rejected(start, broker, client, make_topic, count):
    topic = make_topic(**STREAMS)
    writer = loaded(start(broker.listen), topic, snapshot_interval=100)
    for _ in range(2):
        writer.call("append", payload=b"lost")
    resetting = loaded(start(broker.listen), topic, resets=1)
    replace_history(client, topic, count)

    for command in "append", "load", "save_snapshot":
        failure = failure_of(writer, command, payload=b"x")
        assert (failure.code, failure.action) == ("history_changed", "GIVE_UP"), command
    assert outcome_of(resetting, "append", payload=b"x") == ("ABORTED", "START_OVER")
    resetting.call("load")
    resetting.call("append", payload=b"x")
    assert resetting.state == [b"new"] * count + [b"x"]


def test_a_stream_whose_events_are_all_removed_is_not_loaded_as_empty(start, broker, make_topic):
    topic = make_topic(**STREAMS)
    loaded(start(broker.listen), topic).call("append", payload=b"x")
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.delete_records(topic, 1)
    with pytest.raises(Failure, match="has been removed"):
        loaded(start(broker.listen), topic)


# ---- the records of a transaction


def in_transaction(library, topic, records):
    library.call("open_producer", transactional_id=topic)
    library.call("begin_transaction")
    for record in records:
        library.produce(topic, partition=0, **record)
    library.call("commit_transaction")


def test_a_transaction_stores_the_same_records_as_a_plain_producer(start, broker, shared, make_topic):
    headers = struct.pack(">I", 1) + sized("a") + sized("b")
    fields = dict(timestamp_ms=1234, event_type=b"tasks.mail", schema_version=3, aggregate_version=7, metadata=b"m")
    records = [
        dict(key=b"k", payload=b"all", headers=headers, **fields),
        dict(payload=b"", timestamp_ms=5),
        dict(key=b"k", payload=b"", is_tombstone=1, timestamp_ms=6),
    ]
    plain, atomic = make_topic(**STREAMS), make_topic(**STREAMS)
    library = start(broker.listen)
    library.call("open_producer")
    for record in records:
        library.produce(plain, partition=0, **record)
    library.call("flush")
    in_transaction(start(broker.listen), atomic, records)

    columns = '"offset", key, payload IS NULL, payload, "timestamp", event_type, schema_version, aggregate_version, metadata, headers'
    stored = [sql(shared.dsn, f"SELECT {columns} FROM pgcursus.records('{topic}')") for topic in (plain, atomic)]
    assert stored[0] == stored[1] and "tasks.mail" in str(stored[1])
    assert sql(shared.dsn, f"SELECT count(*) FROM pgcursus.streams WHERE topic = '{atomic}'") == [["0"]]


def test_the_records_of_a_transaction_share_rows_that_every_reader_can_read(start, broker, shared, client, topic):
    payloads = [b"%d" % number for number in range(1000)]
    in_transaction(start(broker.listen), topic, [dict(payload=payload, event_type=b"task") for payload in payloads])
    rows = f"pgcursus_internal.record_batches JOIN pgcursus.topics USING (log_id) WHERE topic = '{topic}'"
    assert int(sql(shared.dsn, f"SELECT count(*) FROM {rows}")[0][0]) <= 100
    requests = rows.replace("record_batches", "transaction_requests")
    assert int(sql(shared.dsn, f"SELECT count(*) FROM {requests}")[0][0]) <= 100

    records = client.consume_all(topic)
    assert [(r.offset, r.seq_num, r.payload) for r in records] == [(n, n + 1, payloads[n]) for n in range(1000)]
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        assert kafka.read(topic, isolation_level=1) == {n: str(n) for n in range(1000)}
    jobs = (
        f"SELECT string_agg(event_type || encode(payload, 'escape'), ',') FROM pgcursus.take('{topic}', '{topic}', 2)"
    )
    assert sql(shared.dsn, jobs) == [["task0,task1"]]


def test_compaction_removes_records_from_the_shared_row_of_a_transaction(start, start_broker, database):
    broker = start_broker(database, log_compaction_check_interval_ms=100, log_segment_bytes=100)
    settings = '{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.ms": 100}'
    sql(database, f"SELECT pgcursus.create_topic('t', 1, '{settings}')")
    records = [dict(key=key, payload=b"%d" % number) for number in range(20) for key in (b"ann", b"bob")]
    in_transaction(start(broker.listen), "t", records + [dict(key=b"ann", payload=b"", is_tombstone=1)])

    def is_compacted():
        sql(database, "SELECT pgcursus.publish_now('t', 'clock', repeat('x', 200))")
        values = "SELECT string_agg(key_text || payload_text, ',') FROM pgcursus.records('t') WHERE key_text <> 'clock'"
        return sql(database, values) == [["bob19"]]

    wait_until(is_compacted, every=0.2, what="compaction")


# ---- actions


def test_an_error_says_whether_to_retry(start, broker):
    unreachable = start(f"127.0.0.1:{free_port()}", retry_ms=-1)
    for library, outcome in (unreachable, ("BROKEN", "RETRY")), (start(broker.listen), ("REJECTED", "GIVE_UP")):
        library.call("open_aggregate", topic="no-such-topic")
        assert outcome_of(library, "load") == outcome


def test_a_failed_flush_is_not_to_be_repeated(start, proxy, topic):
    library = start(proxy.address, retry_ms=-1)
    library.call("open_producer")
    library.produce(topic, b"x", partition=0)
    proxy.lose_request("PUBLISH")
    assert outcome_of(library, "flush") == ("BROKEN", "GIVE_UP")


@pytest.mark.parametrize(
    "command, call, outcome",
    [
        ("BEGIN_TXN", "begin_transaction", ("BROKEN", "START_OVER")),
        ("TXN_PUBLISH", "flush", ("BROKEN", "START_OVER")),
        ("TXN_PUBLISH", "commit_transaction", ("ABORTED", "START_OVER")),
        ("END_TXN", "commit_transaction", ("TIMEOUT", "GIVE_UP")),  # it has no consumer
    ],
)
def test_no_call_of_a_transaction_is_to_be_repeated(start, proxy, topic, command, call, outcome):
    library = start(proxy.address, retry_ms=-1)
    library.call("open_producer", transactional_id=topic)
    proxy.lose_response(command)
    if call != "begin_transaction":
        library.call("begin_transaction")
        library.produce(topic, b"x", partition=0)
    assert outcome_of(library, call) == outcome


def test_a_transaction_that_would_fail_again_is_given_up(start, broker, topic):
    library = start(broker.listen)
    library.call("open_producer", transactional_id=topic)
    library.call("begin_transaction")
    library.produce(topic, b"x", partition=9)
    assert outcome_of(library, "flush") == outcome_of(library, "commit_transaction") == ("REJECTED", "GIVE_UP")
