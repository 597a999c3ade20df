"""SRWV transactions: those bound to a connection, and cross-topic transactions, which buffer writes in the database."""

import os
import signal

import pytest

import kafka_wire
from harness import SqlSession, metric_of, sql, wait_until
from srwv_wire import Client

FENCED, UNKNOWN, NOT_OPEN, TIMED_OUT = 30, 31, 32, 35


def begin(client, name, **last):
    """Sends InitProducerId and returns the fields that identify the producer in later requests."""
    response = client.call(
        "init_producer_id", transactional_id=name, **{"producer_id": -1, "producer_epoch": -1, **last}
    )
    return dict(transactional_id=name, producer_id=response["producer_id"], producer_epoch=response["producer_epoch"])


def put(client, topic, *values, partition=0):
    return client.call("produce", topic=topic, partition=partition, records=[(None, value) for value in values])


def seen(client, topic, partition=0):
    return [record["value"] for record in client.fetch(topic, partition=partition)["records"]]


def offsets(offset, topic, group):
    return dict(
        group_id=group, topics=[{"topic": topic, "partitions": [{"partition": 0, "offset": offset, "metadata": "m"}]}]
    )


def errors(response):
    return [[partition["error_code"] for partition in topic["partitions"]] for topic in response["topics"]]


# ---- transactions bound to a connection ----------------------------------------------------------


def test_a_connection_carries_one_transaction_after_another(first, second, make_topic, new_name):
    """InitProducerId, AddPartitionsToTxn and AddOffsetsToTxn each bind the transaction. Requests are pipelined."""
    topic, group, producer = make_topic(2), new_name(), begin(first, new_name())
    for number, commit in enumerate((True, False, True)):
        if number == 1:
            first.begin("add_partitions_to_txn", **producer, topics=[{"topic": topic, "partitions": [0]}])
        elif number == 2:
            first.begin("add_offsets_to_txn", **producer, group_id=group)
        sent = [
            first.begin("produce", topic=topic, partition=p, records=[(None, b"%d%d" % (number, p))]) for p in (0, 1, 0)
        ]
        sent += [first.begin("txn_offset_commit", **producer, **offsets(number + 1, topic, group))]
        assert [first.finish(request) for request in sent][3]["topics"][0]["partitions"] == [
            {"partition": 0, "error_code": 0}
        ]
        assert b"%d0" % number not in seen(second, topic), "the transaction is still open"
        last = first.begin("produce_batch", topic=topic, partition=1, records=[(None, b"%d" % number)])
        end = first.begin("end_txn", commit=commit, **producer)
        after = first.begin("ping")
        assert errors(first.finish(last)) == [[0]]
        assert first.finish(end) == {"error_code": 0} and first.finish(after)
        assert second.call("fetch_offset", group_id=group, topic=topic, partition=0)["offset"] == (
            3 if number == 2 else 1
        )
    assert [seen(second, topic, p) for p in (0, 1)] == [[b"00", b"00", b"20", b"20"], [b"01", b"0", b"21", b"2"]]
    begin(first, new_name())
    first.call("init_producer_id", producer_id=-1, producer_epoch=-1)
    put(first, topic, b"alone")
    assert seen(second, topic)[-1] == b"alone", "without a transactional id there is no transaction"


@pytest.mark.parametrize("commit", [True, False])
def test_records_sent_after_end_txn_are_not_transactional(first, second, topic, new_name, commit):
    producer = begin(first, new_name())
    put(first, topic, b"in")
    ends = [first.begin("end_txn", commit=commit, **producer) for _ in range(2)]
    plain = first.begin("produce", topic=topic, records=[(None, b"plain")])
    assert [first.finish(end) for end in ends] == [{"error_code": 0}] * 2, "the second EndTxn is a retry"
    first.finish(plain)
    assert seen(second, topic) == [b"in"] * commit + [b"plain"]
    assert [first.error_code("end_txn", commit=again, **producer) for again in (True, False)] == [
        NOT_OPEN
    ] * 2, "no transaction is open"
    producer = begin(first, producer["transactional_id"])
    put(first, topic, b"next")
    first.call("end_txn", commit=True, **producer)
    assert seen(second, topic) == [b"in"] * commit + [b"plain", b"next"]


def test_a_connection_has_one_open_transaction(broker, first, second, topic, new_name):
    other = begin(second, new_name())
    producer = begin(first, new_name())
    put(first, topic, b"one")
    assert first.error_code("init_producer_id", **other) == NOT_OPEN
    assert first.error_code("add_offsets_to_txn", group_id="g", **other) == NOT_OPEN
    put(first, topic, b"two")
    first.call("end_txn", commit=True, **producer)
    assert seen(second, topic) == [b"one", b"two"]

    replaced, latest = begin(first, new_name()), begin(first, new_name())
    put(first, topic, b"three")
    assert first.error_code("end_txn", commit=True, **replaced) == NOT_OPEN, "the record belongs to the latest id"
    second.call("end_txn", commit=False, **latest)
    assert (
        first.error_code("produce", topic=topic, records=[(None, b"rest")]) == NOT_OPEN
    ), "it was aborted from another connection"
    assert errors(first.call("txn_offset_commit", **latest, **offsets(1, topic, "g"))) == [[NOT_OPEN]]
    begin(first, new_name())


@pytest.mark.slow
def test_aborts_that_discard_records_are_logged_and_counted(database, start_broker):
    broker = start_broker(database, transaction_check_interval_ms=50)

    def counts():
        return [
            metric_of(broker, f'pgcursus_transactions_force_aborted_total{{reason="{reason}"}}')
            for reason in ("init_producer_id", "timeout")
        ]

    assert counts() == [0, 0]
    with Client(broker.listen) as client:
        client.call("add_offsets_to_txn", group_id="g", **begin(client, "replaced"))
        producer = begin(client, "replaced")  # without records
        put(client, "t", b"aborted")
        client.call("end_txn", commit=False, **producer)
        begin(client, "replaced")
        put(client, "t", b"discarded")
        client.call("end_txn", commit=True, **begin(client, "replaced"))
        begin(client, "late")
        put(client, "t", b"discarded")
    sql(database, "UPDATE pgcursus_internal.transaction_states SET deadline = now() WHERE state = 'open'")
    wait_until(lambda: counts()[1], what="the timeout")
    assert counts() == [1, 1]
    assert [
        (event["transactional_id"], event["reason"]) for event in broker.events() if "transactional_id" in event
    ] == [("replaced", "init_producer_id"), ("late", "timeout")]


def test_init_producer_id_fences_the_previous_epoch(broker, first, second, topic, new_name):
    name = new_name()
    old = begin(first, name)
    put(first, topic, b"old")
    new = begin(second, name, **{key: old[key] for key in ("producer_id", "producer_epoch")})
    assert new == dict(old, producer_epoch=1)
    assert first.error_code("produce", topic=topic, records=[(None, b"late")]) == FENCED
    assert first.error_code("end_txn", commit=True, **old) == FENCED
    put(second, topic, b"new")
    assert first.call("end_txn", commit=True, **new) == {
        "error_code": 0
    }, "any connection with the producer id and epoch may end it"
    assert seen(first, topic) == [b"new"]
    kafka = kafka_wire.Client(broker.listen)
    kafka.call("init_producer_id", 4, transactional_id=name, transaction_timeout_ms=60000)
    kafka.close()
    assert (
        second.error_code("produce", topic=topic, records=[(None, b"late")]) == FENCED
    ), "fencing works across protocols"


def test_transaction_errors_have_the_specified_codes(broker, first, topic, new_name):
    name, group = new_name(), new_name()
    producer = begin(first, name)
    rows = [{"topic": topic, "partitions": [0, 7]}, {"topic": "im/possible", "partitions": [0]}]
    assert errors(first.call("add_partitions_to_txn", **producer, topics=rows)) == [[0, 4], [2]]
    for change, code in (
        ({"transactional_id": ""}, NOT_OPEN),
        ({"transactional_id": new_name()}, UNKNOWN),
        ({"producer_id": 1}, UNKNOWN),
        ({"producer_epoch": 9}, FENCED),
    ):
        fields = producer | change
        assert first.error_code("end_txn", commit=True, **fields) == code
        assert first.error_code("add_offsets_to_txn", group_id=group, **fields) == code
        assert errors(first.call("add_partitions_to_txn", **fields, topics=rows[:1])) == [
            [code, code if code == NOT_OPEN else 4]
        ]
        assert errors(first.call("txn_offset_commit", **fields, **offsets(1, topic, group))) == [[code]]
    assert first.error_code("init_producer_id", **producer | {"producer_epoch": 9}) == FENCED
    assert errors(first.call("txn_offset_commit", **producer, **offsets(-1, topic, group))) == [[8]]

    put(first, topic, b"late")
    sql(
        broker.dsn,
        f"UPDATE pgcursus_internal.transaction_states SET deadline = now() WHERE transactional_id = '{name}'",
    )
    assert first.error_code("produce", topic=topic, records=[(None, b"later")]) == TIMED_OUT
    assert first.error_code("end_txn", commit=True, **producer) == TIMED_OUT
    assert first.call("end_txn", commit=False, **producer) == {
        "error_code": 0
    }, "the producer may abort after the timeout"
    assert first.error_code("end_txn", commit=True, **producer) == NOT_OPEN, "it was aborted"
    first.call("add_offsets_to_txn", group_id=group, **producer)
    put(first, topic, b"next")
    assert first.call("end_txn", commit=True, **producer) == {"error_code": 0}
    assert seen(first, topic) == [b"next"]
    assert first.call("end_txn", commit=True, **begin(first, name)) == {"error_code": 0}, "there was nothing to commit"


def test_transactions_are_listed_and_described(first, second, make_topic, new_name):
    topic, name = make_topic(2), new_name()
    producer = begin(first, name)

    def listed():
        return [row for row in second.call("list_transactions")["transactions"] if row["transactional_id"] == name]

    assert listed() == [producer | {"state": "Empty"}]
    put(first, topic, b"x", partition=1)
    assert listed() == [producer | {"state": "Ongoing"}]
    known, unknown, again = second.call("describe_transactions", transactional_ids=[name, "unknown_id", name])[
        "transactions"
    ]
    assert known == producer | {"error_code": 0, "state": "Ongoing", "partitions": [{"topic": topic, "partition": 1}]}
    assert unknown == {
        "transactional_id": "unknown_id",
        "error_code": UNKNOWN,
        "state": "Unknown",
        "producer_id": -1,
        "producer_epoch": -1,
        "partitions": [],
    }
    assert again == known | {"partitions": []}, "a repeated id lists its partitions once"
    first.call("end_txn", commit=False, **producer)
    assert listed() == [producer | {"state": "CompleteAbort"}]


# ---- cross-topic transactions --------------------------------------------------------------------


def begin_cross_topic(client, **fields):
    return client.call("cross_topic_txn_begin", timeout_seconds=900, **fields)["transaction_id"]


def write(client, transaction, topic, value, partition=0, key=None):
    return client.call(
        "cross_topic_txn_add_write", transaction_id=transaction, topic=topic, partition=partition, key=key, value=value
    )["pending_writes"]


def test_writes_to_several_topics_appear_together(first, second, make_topic, new_name):
    """The transaction begins on one broker and commits on another. A missing topic is created, as for Produce."""
    topics = make_topic(2), new_name()
    transaction = begin_cross_topic(first, producer_id="me")
    sent = [
        first.begin(
            "cross_topic_txn_add_write",
            transaction_id=transaction,
            topic=topics[n % 2],
            partition=0,
            key=b"k",
            value=b"%d" % n,
        )
        for n in range(60)
    ]
    assert [first.finish(request)["pending_writes"] for request in sent] == list(
        range(1, 61)
    ), "the writes keep their order"
    waiting = [first.begin("fetch", topic=topic, max_wait_ms=600000) for topic in topics]
    assert write(second, transaction, topics[0], b"last", partition=1) == 61
    response = second.call("cross_topic_txn_commit", transaction_id=transaction)
    assert (response["topics_written"], response["messages_written"], response["error"]) == (2, 61, None)
    assert [len(first.finish(request)["records"]) for request in waiting] == [
        30,
        30,
    ], "the commit wakes delayed fetches"
    assert second.call("cross_topic_txn_commit", transaction_id=transaction) == response, "the commit is idempotent"
    assert first.error_code("cross_topic_txn_add_write", transaction_id=transaction, topic=topics[0], value=b"") == 101
    assert [seen(first, topics[n]) for n in (0, 1)] == [[b"%d" % m for m in range(n, 60, 2)] for n in (0, 1)]
    assert seen(first, topics[0], 1) == [b"last"]


def test_cross_topic_transaction_errors_have_the_specified_codes(broker, first, make_topic):
    topic, gone = make_topic(), make_topic()
    transaction = begin_cross_topic(first)
    for change, code in (
        ({"transaction_id": "0" * 32}, 100),
        ({"transaction_id": "?"}, 100),
        ({"partition": 1}, 4),
        ({"topic": "im/possible"}, 2),
    ):
        fields = {"transaction_id": transaction, "topic": topic, "partition": 0, "value": b"x"} | change
        assert first.error_code("cross_topic_txn_add_write", **fields) == code
    assert first.error_code("cross_topic_txn_commit", transaction_id="0" * 32) == 100
    first.call("cross_topic_txn_abort", transaction_id="0" * 32)

    rejected = begin_cross_topic(first)
    write(first, rejected, topic, b"x")
    write(first, rejected, gone, b"x")
    first.call("delete_topic", name=gone)
    for _ in range(2):
        assert first.error_code("cross_topic_txn_commit", transaction_id=rejected) == 104
    aborted = begin_cross_topic(first)
    write(first, aborted, topic, b"x")
    first.call("cross_topic_txn_abort", transaction_id=aborted)
    assert first.error_code("cross_topic_txn_commit", transaction_id=aborted) == 101
    write(first, transaction, topic, b"x")
    sql(
        broker.dsn,
        f"UPDATE pgcursus_internal.srwv_transactions SET deadline = now() WHERE transaction_id = '{transaction}'",
    )
    assert first.error_code("cross_topic_txn_add_write", transaction_id=transaction, topic=topic, value=b"") == 102
    assert first.error_code("cross_topic_txn_commit", transaction_id=transaction) == 102
    assert seen(first, topic) == []


# ---- broker failure before the response ----------------------------------------------------------


@pytest.mark.slow
def test_a_commit_with_a_lost_response_can_be_retried_on_another_broker(database, start_broker):
    """The first broker is killed after both transactions have committed and before it responds."""
    first, second = start_broker(database), start_broker(database)
    with Client(first.listen) as own, Client(first.listen) as cross, SqlSession(database) as application:
        put(own, "t", b"own")
        producer = begin(own, "tx")
        put(own, "t", b"transaction")
        transaction = begin_cross_topic(cross)
        for topic in ("t", "u"):
            write(cross, transaction, topic, b"cross")
        application.run("BEGIN; SELECT pgcursus.publish_now('t', NULL::text, 'never', 0)")
        own.begin("end_txn", commit=True, **producer)
        cross.begin("cross_topic_txn_commit", transaction_id=transaction)
        wait_until(
            lambda: sql(database, "SELECT count(*) FROM pg_locks WHERE NOT granted") == [["2"]],
            what="both commits at the partition",
        )
        os.kill(first.pid, signal.SIGSTOP)
        application.run("ROLLBACK")
        wait_until(
            lambda: sql(database, "SELECT 1 FROM pgcursus.raw_records WHERE topic = 'u'")
            and sql(database, "SELECT 1 FROM pgcursus.transactions WHERE state = 'committed'"),
            what="both commits",
        )
        first.kill()
    with Client(second.listen) as client:
        for _ in range(2):
            assert client.call("end_txn", commit=True, **producer) == {"error_code": 0}
            response = client.call("cross_topic_txn_commit", transaction_id=transaction)
            assert (response["topics_written"], response["messages_written"]) == (2, 2)
        assert client.error_code("end_txn", commit=False, **producer) == NOT_OPEN
        assert sorted(seen(client, "t")) == [b"cross", b"own", b"transaction"]
        assert seen(client, "u") == [b"cross"]
