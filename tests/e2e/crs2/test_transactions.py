"""CRS2 transactions: validation, states, isolation, fencing, timeouts, offsets, events and pipelining."""

import contextlib
import copy
import re
import socket
import struct
import threading
import time

import pytest

import crs2client as crs2
import harness
from crs2_producer import Txn
from crs2_timeouts import EXPIRING_REQUESTS, expire_request
from crs2client import BrokerError
from kafka_requests import Error, Kafka
from parallel import on_connections
from proxy import Proxy
from rejection import Text, check, rejected, rejected_in_order

MARKER = b"__cursus_txn_control_marker__"


@pytest.fixture
def txn(client, new_name):
    return Txn(client, new_name())


def committed(client, topic, partition=0, offset=0, **more):
    return [(r.offset, r.payload) for r in client.consume(topic, partition, offset, **more).records]


def read_uncommitted(client, topic, partition=0):
    return client.consume(topic, partition, isolation="read_uncommitted").records


@pytest.mark.slow
def test_a_long_poll_does_not_read_aborted_records_repeatedly(start_broker, database):
    broker = start_broker(database, wait_poll_interval_ms=10)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        txn = Txn(client, "x")
        txn.begin()
        txn.publish("t", "no")
        txn.end("abort")

        def reads():
            return broker.metric("pgcursus_read_queries_total") + broker.metric("pgcursus_read_cache_hits_total")

        before = reads()
        assert committed(client, "t", wait_ms=500) == []
        assert reads() - before <= 2


# ---- validation ----------------------------------------------------------------------------------


PRODUCER_REJECTIONS = {
    "id_missing": ({"transactional_id": None}, "missing_transactional_id", None),
    "id_with_blank": ({"transactional_id": "a b"}, "invalid_transactional_id", None),
    "producer_missing": ({"producerId": None}, "missing_producer_id", None),
    "producer_with_blank": ({"producerId": "a b"}, "invalid_producer_id", None),
    "epoch_word": ({"epoch": "x"}, "invalid_epoch", {"reason": Text()}),
}
PUBLISH_REJECTIONS = PRODUCER_REJECTIONS | {
    "topic_missing": ({"topic": None}, "missing_topic", None),
    "message_missing": ({"message": ""}, "missing_message", None),
    "partition_word": ({"partition": "x"}, "invalid_partition", {"reason": Text()}),
    "partition_below_minus_1": ({"partition": "-2"}, "invalid_partition", {"reason": Text()}),
    "number_missing": ({"seqNum": None}, "invalid_seq_num", {"command": "TXN_PUBLISH", "reason": Text()}),
    "number_0": ({"seqNum": "0"}, "invalid_seq_num", {"command": "TXN_PUBLISH", "reason": Text()}),
    "number_too_large": ({"seqNum": str(1 << 63)}, "invalid_seq_num", {"command": "TXN_PUBLISH", "reason": Text()}),
    "topic_unknown": ({"topic": "no-such-topic"}, "topic_not_found", {"topic": "no-such-topic"}),
    "topic_internal": (
        {"topic": "__consumer_offsets"},
        "internal_topic_write_forbidden",
        {"topic": "__consumer_offsets"},
    ),
    "partition_at_the_count": ({"partition": "1"}, "partition_not_found", {"partition": "1"}),
    "id_unknown": ({"transactional_id": "never"}, "transaction_not_found", {"reason": Text("never")}),
    "producer_other": (
        {"producerId": "txn-0"},
        "producer_fenced",
        {"transactional_id": Text(), "current_epoch": "0", "requested_epoch": "0"},
    ),
    "epoch_higher": (
        {"epoch": "1"},
        "producer_fenced",
        {"transactional_id": Text(), "current_epoch": "0", "requested_epoch": "1"},
    ),
    "epoch_negative": (
        {"epoch": "-1"},
        "producer_fenced",
        {"transactional_id": Text(), "current_epoch": "0", "requested_epoch": "-1"},
    ),
    "not_begun": ({}, "transaction_publish_failed", {"reason": Text("is aborted")}),
}


def changed(fields, changes):
    return {name: value for name, value in (fields | changes).items() if value is not None}


def rejected_case(client, command, valid_fields, case):
    """A case is (changes to the fields, error code, error fields). Error fields of None mean only `command`."""
    changes, code, fields = case
    rejected(
        client, command, changed(valid_fields, changes), code, **({"command": command} if fields is None else fields)
    )


@pytest.mark.parametrize("case", PUBLISH_REJECTIONS)
def test_a_rejected_txn_publish_stores_nothing(client, topic, txn, case):
    rejected_case(
        client, "TXN_PUBLISH", txn.session | dict(topic=topic, message="x", seqNum="1"), PUBLISH_REJECTIONS[case]
    )
    assert read_uncommitted(client, topic) == []


def test_txn_publish_checks_in_order(client, make_topic, txn, new_name):
    topic = make_topic(auth_policy="deny_write")
    open_topic = make_topic()
    fields = dict(epoch="x", partition="x", seqNum="x")
    steps = [
        ("missing_transactional_id", {"transactional_id": new_name()}),
        ("missing_topic", {"topic": "no-such-topic"}),
        ("missing_message", {"message": "m"}),
        ("missing_producer_id", {"producerId": txn.producer}),
        ("invalid_epoch", {"epoch": "5"}),
        ("invalid_partition", {"partition": "7"}),
        ("invalid_seq_num", {"seqNum": "1"}),
        ("topic_not_found", {"topic": topic}),
        ("NOT_AUTHORIZED_FOR_TOPIC", {"topic": open_topic}),
        ("partition_not_found", {"partition": "-1"}),
        ("transaction_not_found", {"transactional_id": txn.name}),
        ("producer_fenced", {"epoch": "0"}),
        ("transaction_publish_failed", {}),
    ]
    rejected_in_order(client, "TXN_PUBLISH", fields, steps)


@pytest.mark.parametrize("command", ["BEGIN_TXN", "END_TXN"])
@pytest.mark.parametrize("case", PRODUCER_REJECTIONS)
def test_begin_and_end_validate_the_producer_fields(client, txn, command, case):
    rejected_case(client, command, txn.session | {"result": "abort"}, PRODUCER_REJECTIONS[case])


def test_begin_rejects_a_fenced_or_already_used_epoch(client, txn):
    fenced = dict(transactional_id=txn.name, current_epoch="1")
    rejected(
        client,
        "BEGIN_TXN",
        txn.session | {"transactional_id": "never"},
        "transaction_begin_failed",
        reason=Text("never"),
    )
    txn.init()
    rejected(client, "BEGIN_TXN", txn.session | {"epoch": "0"}, "producer_fenced", requested_epoch="0", **fenced)
    rejected(client, "BEGIN_TXN", txn.session | {"producerId": "p"}, "producer_fenced", requested_epoch="1", **fenced)
    rejected(client, "BEGIN_TXN", txn.session | {"epoch": "2"}, "transaction_begin_failed", reason=Text("2"))
    txn.begin()
    rejected(
        client, "BEGIN_TXN", txn.session, "producer_reinitialization_required", transactional_id=txn.name, epoch="1"
    )


@pytest.mark.parametrize("result", [None, "", "x", "committed"])
def test_end_txn_rejects_an_invalid_result(client, txn, result):
    txn.begin()
    rejected(
        client, "END_TXN", changed(txn.session, {"result": result}), "invalid_transaction_result", value=result or ""
    )
    assert txn.status()[0] == "open"


@pytest.mark.parametrize("name", ["result", "action", "state"])
def test_end_txn_accepts_every_alias_of_result_in_any_case(client, txn, name):
    txn.begin()
    assert client.call("END_TXN", **txn.session, **{name: "Commit"}).text == (
        f"OK transactional_id={txn.name} state=committed messages=0 offsets=0"
    )


def test_status_and_init_reject_invalid_requests(client):
    rejected(client, "TXN_STATUS", {}, "missing_transactional_id", command="TXN_STATUS")
    rejected(client, "TXN_STATUS", {"transactional_id": "never"}, "transaction_not_found", reason=Text("never"))
    rejected(client, "INIT_PRODUCER_ID", {}, "missing_transactional_id", command="INIT_PRODUCER_ID")
    rejected(
        client,
        "INIT_PRODUCER_ID",
        {"transactional_id": "a\x7f"},
        "invalid_transactional_id",
        command="INIT_PRODUCER_ID",
    )


# ---- states --------------------------------------------------------------------------------------


def test_a_transaction_runs_from_init_to_commit(client, topic, new_name):
    txn = Txn(client, new_name()).begin()
    assert txn.epoch == 0 and txn.producer.startswith("txn-") and len(txn.producer) == 20
    assert txn.publish(topic, "a") == 0
    assert txn.publish(topic, "a", number=1) == 0
    client.publish(topic, "b")
    assert committed(client, topic) == []
    assert txn.end() == ("committed", 1, 0)
    assert committed(client, topic) == [(0, b"a"), (1, b"b")]
    assert txn.end() == ("committed", 1, 0)
    rejected(
        client, "END_TXN", txn.session | {"result": "abort"}, "transaction_already_committed", transactional_id=txn.name
    )
    rejected(
        client, "BEGIN_TXN", txn.session, "producer_reinitialization_required", transactional_id=txn.name, epoch="0"
    )
    old = txn.session
    assert txn.init().epoch == 1
    rejected(
        client,
        "TXN_PUBLISH",
        old | dict(topic=topic, message="x", seqNum="2"),
        "producer_fenced",
        transactional_id=txn.name,
        current_epoch="1",
        requested_epoch="0",
    )


def test_end_txn_follows_the_transaction_state_machine(client, topic, txn):
    aborted = ("transaction_aborted", {"transactional_id": txn.name})
    rejected(client, "END_TXN", txn.session | {"result": "commit"}, aborted[0], **aborted[1])
    assert txn.status() == ("aborted", 0, 0, 0)
    assert txn.end("abort") == ("aborted", 0, 0)
    txn.begin()
    assert txn.status() == ("open", 0, 0, 0)
    txn.publish(topic, "x")
    assert txn.status() == ("open", 1, 1, 0)
    assert txn.end("abort") == ("aborted", 1, 0)
    assert txn.end("abort") == ("aborted", 1, 0)
    rejected(client, "END_TXN", txn.session | {"result": "commit"}, aborted[0], **aborted[1])
    rejected(
        client,
        "TXN_PUBLISH",
        txn.session | dict(topic=topic, message="x", seqNum="2"),
        "transaction_publish_failed",
        reason=f"transaction {txn.name} is aborted",
    )
    assert txn.status() == ("aborted", 1, 1, 0)


def test_a_retried_txn_publish_is_appended_once_on_any_broker(client, second_client, make_topic, txn):
    topic = make_topic(partitions=4)
    txn.begin()
    partitions = [txn.publish(topic, f"m{n}", number=n, partition="-1") for n in range(1, 9)]
    assert sorted(partitions) == [0, 0, 1, 1, 2, 2, 3, 3], "keyless records are assigned round-robin"
    keyed = txn.publish(topic, "k", number=9, key="user-1")
    assert keyed == 0
    again = copy.copy(txn)
    again.client = second_client
    assert [again.publish(topic, f"m{n}", number=n) for n in range(1, 9)] == partitions
    assert again.publish(topic, "other", number=1, partition="2") == 2, "another requested partition"
    rejected(
        second_client,
        "TXN_PUBLISH",
        txn.session | dict(topic=topic, message="other", seqNum="1"),
        "transaction_publish_failed",
        reason=Text("conflicts with existing client sequence"),
    )
    assert again.end() == ("committed", 10, 0)
    assert sum(len(committed(client, topic, p)) for p in range(4)) == 10


@pytest.mark.slow
def test_txn_sequence_numbers_are_arbitrary_even_on_an_idempotent_topic(client, make_topic, txn):
    topic = make_topic(partitions=1, idempotent=True)
    txn.begin()
    txn.publish(topic, "a", number=7)
    txn.publish(topic, "b", number=3)
    assert txn.end() == ("committed", 2, 0)
    assert [payload for _, payload in committed(client, topic)] == [b"a", b"b"]


def test_transactional_records_and_markers_have_the_specified_fields(client, make_topic, txn):
    topic = make_topic(partitions=2)
    for _ in range(258):
        txn.init()
    txn.begin()
    txn.publish(topic, "a", number=77, partition="0", key="k")
    txn.publish(topic, "b", number=70, partition="0")
    txn.publish(topic, "c", number=1, partition="1")
    txn.end("abort")
    first, second, marker = read_uncommitted(client, topic, 0)
    for record, payload, number in ((first, b"a", 1), (second, b"b", 2)):
        assert (record.payload, record.producer_id, record.epoch, record.seq_num) == (
            payload,
            txn.producer.encode(),
            258,
            number,
        )
        assert (record.transactional_id, record.transaction_state) == (txn.name.encode(), b"open")
        assert record.control_batch_key is None
    assert first.key == b"k"
    assert marker.payload == MARKER and marker.key == b"" and marker.offset == 2
    assert marker.producer_id == f"txn-marker:{txn.name}:258:abort".encode()
    assert (marker.seq_num, marker.epoch, marker.transactional_id) == (1, 258, txn.name.encode())
    assert (marker.transaction_state, marker.transaction_marker) == (b"aborted", b"abort")
    assert (marker.control_batch_type, marker.control_batch_version) == (b"transaction", 2)
    assert marker.control_batch_coordinator_epoch == 258
    assert marker.control_batch_key == struct.pack(">hh", 0, 1)
    assert marker.control_batch_value == bytes.fromhex("0000 0000 0102")
    assert [r.payload for r in read_uncommitted(client, topic, 1)] == [b"c", MARKER]
    txn.init().begin().publish(topic, "d", number=1, partition="1")
    txn.end()
    marker = read_uncommitted(client, topic, 1)[-1]
    assert (marker.transaction_state, marker.transaction_marker) == (b"committed", b"commit")
    assert marker.producer_id.endswith(b":259:commit")
    assert marker.control_batch_key == bytes(4)


# ---- isolation -----------------------------------------------------------------------------------


@pytest.mark.parametrize("result, seen", [("commit", 8), ("abort", 3)])
def test_an_open_transaction_hides_later_records_from_read_committed(client, second_client, topic, txn, result, seen):
    txn.begin()
    for n in range(5):
        txn.publish(topic, f"t{n}")
    for n in range(3):
        client.publish(topic, f"p{n}")
    for reader in (client, second_client):
        assert committed(reader, topic) == []
        assert committed(reader, topic, offset=6) == []
        assert len(read_uncommitted(reader, topic)) == 8
    txn.end(result)
    for reader in (client, second_client):
        assert len(committed(reader, topic)) == seen
        assert len(committed(reader, topic)) == seen, "and again, from the cache"
        assert [o for o, _ in committed(reader, topic, offset=2)] == ([2, 3, 4] if seen == 8 else []) + [5, 6, 7]
        assert [r.transaction_marker for r in read_uncommitted(reader, topic)][8:] == [result.encode()]


def test_a_long_poll_waits_for_the_end_of_a_transaction(broker, second_broker, client, second_client, topic, txn):
    txn.begin()
    txn.publish(topic, "a")
    for reader in (client, second_client):
        start = time.monotonic()
        assert reader.consume(topic, wait_ms="300").records == []
        assert time.monotonic() - start > 0.29
    got = {}

    def wait(name, target):
        with target.client() as reader:
            got[name] = committed(reader, topic, wait_ms="30000")

    threads = [threading.Thread(target=wait, args=pair) for pair in enumerate((broker, second_broker))]
    for thread in threads:
        thread.start()
    time.sleep(0.3)
    assert not got
    txn.end()
    for thread in threads:
        thread.join(120)
    assert list(got.values()) == [[(0, b"a")]] * 2


def test_consumers_skip_markers_and_aborted_records_up_to_the_log_end(client, topic, new_name):
    for result in ("commit", "commit", "abort", "abort"):
        txn = Txn(client, new_name()).begin()
        txn.publish(topic, result)
        txn.end(result)
    assert "latest=8:" in client.call("LIST_OFFSETS", topic=topic).text
    assert [offset for offset, _ in committed(client, topic)] == [0, 2]
    assert client.consume(topic, 0, 3, wait_ms="200").records == []
    client.publish(topic, "after")
    assert committed(client, topic, offset=3) == [(8, b"after")]
    assert committed(client, topic, offset=8) == [(8, b"after")]


@pytest.mark.slow
def test_many_aborted_records_are_skipped_in_one_response(client, topic, txn):
    """The aborted ranges span several batches. The second read starts inside one of them."""
    for n in range(3):
        txn.begin()
        for m in range(40):
            txn.publish(topic, f"x{n}-{m}")
        client.publish(topic, f"p{n}")
        txn.end("abort")
        txn.init()
    assert [p for _, p in committed(client, topic)] == [b"p0", b"p1", b"p2"]
    assert [p for _, p in committed(client, topic, offset=50, batch="1")] == [b"p1"]


@pytest.mark.slow
def test_an_open_transaction_blocks_only_its_own_partitions(client, make_topic, txn):
    topic = make_topic(partitions=2)
    txn.begin()
    txn.publish(topic, "x", partition="0")
    client.publish(topic, "y", partition=1)
    assert committed(client, topic, 1) == [(0, b"y")]
    assert committed(client, topic, 0) == []
    txn.end("abort")


# ---- fencing and timeouts ------------------------------------------------------------------------


def test_a_new_epoch_aborts_and_fences_the_previous_one(client, second_client, topic, txn):
    """A delayed END_TXN of the old epoch does not affect the new transaction."""
    txn.begin()
    txn.publish(topic, "old")
    new = Txn(second_client, txn.name).begin()
    assert new.epoch == txn.epoch + 1
    new.publish(topic, "new")
    fence = dict(transactional_id=txn.name, current_epoch=str(new.epoch), requested_epoch=str(txn.epoch))
    for result in ("commit", "abort"):
        rejected(client, "END_TXN", txn.session | {"result": result}, "producer_fenced", **fence)
    rejected(
        client, "TXN_PUBLISH", txn.session | dict(topic=topic, message="x", seqNum="9"), "producer_fenced", **fence
    )
    assert new.status() == ("open", 1, 1, 0)
    assert new.end() == ("committed", 1, 0)
    assert [p for _, p in committed(client, topic)] == [b"new"]


@pytest.mark.slow
def test_fencing_holds_against_publishes_in_flight(broker, client, second_client, topic, new_name):
    """No record of the old epoch is appended after INIT_PRODUCER_ID has returned."""
    txn = Txn(client, new_name()).begin()
    stop = threading.Event()

    def publish():
        number = 0
        with broker.client() as producer:
            while not stop.is_set():
                number += 1
                try:
                    producer.call("TXN_PUBLISH", topic=topic, message="x", seqNum=str(number), **txn.session)
                except BrokerError as error:
                    assert error.code == "producer_fenced"
                    return

    thread = threading.Thread(target=publish)
    thread.start()
    harness.wait_until(lambda: len(read_uncommitted(second_client, topic)) > 1, what="records of the old epoch")
    second_client.call("INIT_PRODUCER_ID", transactional_id=txn.name)
    count = len(read_uncommitted(second_client, topic))
    thread.join(120)
    stop.set()
    records = read_uncommitted(second_client, topic)
    assert len(records) == count > 1
    assert records[-1].transaction_marker == b"abort"


@pytest.mark.slow
def test_transactions_time_out_on_access_and_by_housekeeping(database, start_broker):
    broker = start_broker(database, transaction_timeout_ms=600000, transaction_check_interval_ms=200)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions="1")
        touched, left = Txn(client, "touched").begin(), Txn(client, "left").begin()
        touched.publish("t", "x")
        left.publish("t", "y")
        harness.sql(database, "UPDATE pgcursus_internal.transaction_states SET deadline = deadline - interval '600 s'")
        rejected(
            client,
            "TXN_PUBLISH",
            touched.session | dict(topic="t", message="z", seqNum="2"),
            "transaction_publish_failed",
            reason="transaction touched is aborted",
        )
        rejected(
            client, "END_TXN", touched.session | {"result": "commit"}, "transaction_aborted", transactional_id="touched"
        )
        assert touched.end("abort") == ("aborted", 1, 0)
        client.publish("t", "after")
        harness.wait_until(lambda: committed(client, "t"), 10 * harness.SLOWNESS, what="the abort by housekeeping")
        assert [p for _, p in committed(client, "t")] == [b"after"]
        assert left.status() == ("aborted", 1, 1, 0)


@pytest.mark.slow
def test_a_transaction_survives_a_broker_kill(database, start_broker):
    first, second = start_broker(database), start_broker(database)
    with first.client() as client:
        client.call("CREATE", topic="t", partitions="2")
        txn = Txn(client, "tx").begin()
        txn.publish("t", "a", partition="0")
        txn.publish("t", "b", partition="1")
    first.kill()
    with second.client() as client:
        txn.client = client
        assert txn.status() == ("open", 2, 2, 0)
        assert txn.publish("t", "a", number=1, partition="0") == 0
        assert txn.end() == ("committed", 2, 0)
        assert [committed(client, "t", p) for p in (0, 1)] == [[(0, b"a")], [(0, b"b")]]


def test_unfinished_transactions_are_listed(client, topic, txn):
    txn.begin()
    txn.publish(topic, "x")
    row = next(r for r in client.call("TXN_STATUS", list="true").json if r["transactional_id"] == txn.name)
    assert row.pop("age_ms") >= 0
    assert row == dict(
        transactional_id=txn.name,
        producer_id=txn.producer,
        epoch=0,
        state="open",
        messages=1,
        offsets=0,
        blocked_records=1,
        partitions=[f"{topic}/0"],
    )
    txn.end("abort")
    assert txn.name not in [r["transactional_id"] for r in client.call("TXN_STATUS", list="true").json]


# ---- offsets -------------------------------------------------------------------------------------


class Member:
    """The only member of a group on a topic."""

    def __init__(self, client, group, topic):
        self.client, self.group, self.topic = client, group, topic
        response = client.call("JOIN_GROUP", topic=topic, group=group, member="w").ok_fields
        self.member, self.generation = response["member"], response["generation"]

    @property
    def membership(self):
        return dict(topic=self.topic, group=self.group, member=self.member, generation=self.generation)

    def send_offsets(self, txn, offsets):
        text = self.client.call("SEND_OFFSETS_TO_TXN", offsets=offsets, **txn.session, **self.membership).text
        assert text == f"OK transactional_id={txn.name} staged_offsets={offsets.count(':')}"

    def commit(self, offset, partition=0):
        self.client.call("COMMIT_OFFSET", partition=str(partition), offset=str(offset), **self.membership)

    def committed(self, client=None, partition=0):
        response = (
            (client or self.client)
            .call("FETCH_OFFSET", topic=self.topic, partition=str(partition), group=self.group)
            .ok_fields
        )
        return int(response["offset"])


@pytest.fixture
def member(client, make_topic, new_name):
    topic = make_topic(partitions=2)
    for partition in range(2):
        client.publish_batch(crs2.Batch(topic, partition, records=[crs2.Record(b"in")] * 20))
    return Member(client, new_name(), topic)


def test_transactional_offsets_take_effect_at_commit(client, second_client, member, topic, txn):
    txn.begin()
    txn.publish(topic, "out")
    member.send_offsets(txn, "P0:5,P1:7")
    member.send_offsets(txn, "P0:5")
    member.send_offsets(txn, "P0:6")
    assert txn.status() == ("open", 1, 1, 2)
    assert member.committed() == 0, "the offset changes only at commit"
    assert txn.end() == ("committed", 1, 2)
    for reader in (client, second_client):
        assert (member.committed(reader), member.committed(reader, 1)) == (6, 7)
    assert txn.end() == ("committed", 1, 2)


def test_a_transactional_offset_beyond_the_log_end_is_rejected(client, member, txn):
    txn.begin()
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        txn.session | member.membership | {"offsets": "P0:20,P1:21"},
        "OFFSET_OUT_OF_RANGE",
        partition="1",
        requested="21",
        earliest="0",
        latest="20",
    )


@pytest.mark.slow
def test_transactional_offsets_are_discarded_on_abort(member, txn):
    member.commit(3)
    txn.begin()
    member.send_offsets(txn, "P0:5")
    assert txn.end("abort") == ("aborted", 0, 1)
    assert member.committed() == 3


def test_a_transaction_cannot_lower_an_offset_committed_meanwhile(client, member, txn):
    """The transaction's offsets are validated again at commit."""
    txn.begin()
    member.send_offsets(txn, "P0:10")
    member.commit(12)
    rejected(
        client,
        "END_TXN",
        txn.session | {"result": "commit"},
        "transaction_commit_failed",
        state="open",
        reason=Text("offset_regression", "12", "10"),
    )
    assert txn.status()[0] == "open"
    assert member.committed() == 12
    txn.end("abort")
    assert member.committed() == 12


def test_a_rebalance_after_send_offsets_fails_the_commit(client, member, topic, txn):
    txn.begin()
    txn.publish(topic, "out")
    member.send_offsets(txn, "P0:5")
    client.call("JOIN_GROUP", topic=member.topic, group=member.group, member="other")
    rejected(
        client,
        "END_TXN",
        txn.session | {"result": "commit"},
        "transaction_commit_failed",
        state="open",
        reason=Text("GEN_MISMATCH"),
    )
    assert txn.end("abort") == ("aborted", 1, 1)
    assert member.committed() == 0
    assert committed(client, topic) == []


OFFSET_REJECTIONS = PRODUCER_REJECTIONS | {
    "topic_missing": ({"topic": ""}, "missing_topic", None),
    "group_missing": ({"group": None}, "missing_group", None),
    "group_with_blank": ({"group": "a b"}, "invalid_group", None),
    "member_missing": ({"member": None}, "missing_member", None),
    "generation_missing": ({"generation": None}, "missing_generation", None),
    "generation_negative": ({"generation": "-1"}, "invalid_generation", None),
    "offsets_missing": ({"offsets": None}, "invalid_txn_offsets", {"reason": Text('"offsets"')}),
    "offsets_malformed": ({"offsets": "0:1"}, "invalid_txn_offsets", {"reason": Text()}),
    "offsets_repeated": ({"offsets": "P0:1,P0:2"}, "invalid_txn_offsets", {"reason": Text()}),
    "id_unknown": ({"transactional_id": "never"}, "transaction_not_found", {"reason": Text("never")}),
    "epoch_other": (
        {"epoch": "1"},
        "producer_fenced",
        {"transactional_id": Text(), "current_epoch": "0", "requested_epoch": "1"},
    ),
    "not_begun": ({}, "transaction_offsets_failed", {"reason": Text("is aborted")}),
}


@pytest.mark.parametrize("case", OFFSET_REJECTIONS)
def test_send_offsets_rejects_invalid_requests(client, member, txn, case):
    rejected_case(
        client, "SEND_OFFSETS_TO_TXN", txn.session | member.membership | {"offsets": "P0:1"}, OFFSET_REJECTIONS[case]
    )


def test_send_offsets_checks_owner_scope_and_order(client, make_topic, member, txn, new_name):
    txn.begin()
    request = txn.session | member.membership | {"offsets": "P0:4,P1:4"}
    other = make_topic()
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        request | {"topic": other, "offsets": "x"},
        "topic_not_assigned_to_group",
        expected=member.topic,
        actual=other,
    )
    rejected(client, "SEND_OFFSETS_TO_TXN", request | {"group": "no-such"}, "group_not_found", group="no-such")
    rejected(
        client, "SEND_OFFSETS_TO_TXN", request | {"member": "no"}, "member_not_found", member="no", group=member.group
    )
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        request | {"generation": "9"},
        "GEN_MISMATCH",
        current=member.generation,
        requested="9",
        group=member.group,
        member=member.member,
    )
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        request | {"offsets": "P0:4,P9:1"},
        "NOT_OWNER",
        partition="9",
        member=member.member,
        group=member.group,
        generation=member.generation,
    )
    member.commit(3, partition=1)
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        request | {"offsets": "P0:4,P1:2"},
        "offset_regression",
        reason=Text("current=3", "got=2"),
    )
    assert txn.status()[3] == 0, "a rejected request adds no offsets"
    member.send_offsets(txn, "P0:4,P1:4")
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        request | {"offsets": "P0:5,P1:3"},
        "transaction_offsets_failed",
        reason=Text("decrease from 4 to 3"),
    )
    second = Member(client, new_name(), member.topic)
    rejected(
        client,
        "SEND_OFFSETS_TO_TXN",
        request | second.membership,
        "transaction_offsets_failed",
        reason=Text(member.group),
    )
    assert txn.end() == ("committed", 0, 2)
    assert (member.committed(), member.committed(partition=1)) == (4, 4)


# ---- events --------------------------------------------------------------------------------------


@pytest.fixture
def events(make_topic):
    return make_topic(partitions=2, event_sourcing=True)


def append_event(client, txn, topic, key, version, number, **more):
    fields = (
        txn.session | dict(topic=topic, key=key, expected_version=str(version), seqNum=str(number), message="e") | more
    )
    return client.call("TXN_APPEND_STREAM", **{k: v for k, v in fields.items() if v is not None})


def version_of(client, topic, key):
    return client.call("STREAM_VERSION", topic=topic, key=key).text


def test_a_transactional_event_takes_effect_at_commit(client, second_client, events, txn):
    before = version_of(client, events, "k")
    txn.begin()
    response = append_event(client, txn, events, "k", 1, 1, event_type="made", metadata="m").ok_fields
    assert response == dict(
        transactional_id=txn.name,
        appended="true",
        topic=events,
        partition=response["partition"],
        version="1",
        state="open",
    )
    assert append_event(second_client, txn, events, "k", 1, 1, event_type="made", metadata="m").ok_fields == response
    rejected(
        second_client,
        "APPEND_STREAM",
        dict(topic=events, key="k", version="1", message="x", producerId="p"),
        "stream_version_reserved",
        topic=events,
        key="k",
        transactional_id=txn.name,
    )
    assert version_of(client, events, "k") == before
    assert txn.end() == ("committed", 1, 0)
    assert version_of(second_client, events, "k") != before
    client.call("APPEND_STREAM", topic=events, key="k", version="2", message="x", producerId="p")
    records = client.consume(events, int(response["partition"])).records
    assert [(r.aggregate_version, r.event_type, r.metadata, r.schema_version) for r in records] == [
        (1, b"made", b"m", 1),
        (2, b"", b"", 1),
    ]


@pytest.mark.slow
def test_an_aborted_event_releases_its_version(client, events, txn):
    txn.begin()
    append_event(client, txn, events, "k", 1, 1)
    txn.end("abort")
    client.call("APPEND_STREAM", topic=events, key="k", version="1", message="x", producerId="p")


EVENT_REJECTIONS = {
    "id_missing": ({"transactional_id": None}, "missing_transactional_id", None),
    "topic_missing": ({"topic": None}, "missing_topic", None),
    "key_missing": ({"key": None}, "missing_key", None),
    "message_missing": ({"message": None}, "missing_message", None),
    "version_missing": ({"expected_version": None}, "invalid_expected_version", {"command": Text(), "reason": Text()}),
    "version_0": ({"expected_version": "0"}, "invalid_expected_version", {"command": Text(), "reason": Text()}),
    "producer_missing": ({"producerId": None}, "missing_producer_id", None),
    "epoch_word": ({"epoch": "x"}, "invalid_epoch", {"reason": Text()}),
    "number_0": ({"seqNum": "0"}, "invalid_seq_num", {"command": Text(), "reason": Text()}),
    "topic_unknown": ({"topic": "no-such-topic"}, "topic_not_found", {"topic": "no-such-topic"}),
    "topic_internal": ({"topic": "__consumer_offsets"}, "internal_topic_write_forbidden", {"topic": Text()}),
    "schema_version_word": ({"schema_version": "x"}, "invalid_schema_version", {}),
    "id_unknown": ({"transactional_id": "never"}, "transaction_not_found", {"reason": Text()}),
    "not_begun": ({}, "transaction_stream_failed", {"reason": Text("is aborted")}),
}


@pytest.mark.parametrize("case", EVENT_REJECTIONS)
def test_txn_append_stream_rejects_invalid_requests(client, events, txn, case):
    rejected_case(
        client,
        "TXN_APPEND_STREAM",
        txn.session | dict(topic=events, key="k", expected_version="1", seqNum="1", message="e"),
        EVENT_REJECTIONS[case],
    )
    assert all(client.consume(events, p, isolation="read_uncommitted").records == [] for p in (0, 1))


def test_txn_append_stream_checks_the_topic_and_the_version(client, make_topic, topic, events, txn):
    txn.begin()
    request = txn.session | dict(topic=events, key="k", expected_version="1", seqNum="1", message="e")
    replay = make_topic(event_sourcing=True, idempotent=True, aggregate_replay=True)
    denied = make_topic(event_sourcing=True, auth_policy="deny_write")
    rejected(client, "TXN_APPEND_STREAM", request | {"topic": topic}, "event_sourcing_not_enabled", topic=topic)
    rejected(
        client,
        "TXN_APPEND_STREAM",
        request | {"topic": replay},
        "aggregate_publish_requires_append_stream",
        topic=replay,
    )
    rejected(
        client,
        "TXN_APPEND_STREAM",
        request | {"topic": denied},
        "NOT_AUTHORIZED_FOR_TOPIC",
        operation="write",
        topic=denied,
    )
    rejected(
        client,
        "TXN_APPEND_STREAM",
        request | {"expected_version": "2"},
        "stream_version_conflict",
        expected="2",
        current="0",
        next="1",
    )
    append_event(client, txn, events, "k", 1, 1)
    rejected(
        client,
        "TXN_APPEND_STREAM",
        request | {"message": "other"},
        "transaction_stream_failed",
        reason=Text("conflicts with existing client sequence"),
    )
    numbers = dict(current="0", expected="1", next="2")
    rejected(client, "TXN_APPEND_STREAM", request | {"seqNum": "2"}, "stream_version_conflict", **numbers)
    txn.end("abort")


# ---- pipelining ----------------------------------------------------------------------------------

TXN_PUBLISH, BEGIN_TXN, END_TXN = (crs2.COMMANDS[name] for name in ("TXN_PUBLISH", "BEGIN_TXN", "END_TXN"))


def request(command, number, fields):
    return crs2.encode_frame(crs2.REQUEST, command, 0, number, crs2.encode_request(fields))


def record(txn, topic, number):
    return txn.session | dict(topic=topic, message=f"m{number}", seqNum=str(number))


def test_a_whole_transaction_can_be_pipelined(client, topic, txn):
    frames = [request(BEGIN_TXN, 1000, txn.session)]
    frames += [request(TXN_PUBLISH, n, record(txn, topic, n)) for n in range(1, 101)]
    frames += [request(END_TXN, 101, txn.session | {"result": "commit"})]
    client.send_raw(b"".join(frames))
    responses = [client.recv() for _ in frames]
    assert [a.request_id for a in responses] == [1000] + list(range(1, 102))
    assert all(a.status == crs2.OK for a in responses)
    assert responses[-1].text.endswith("state=committed messages=100 offsets=0")
    assert committed(client, topic, batch=200) == [(n - 1, f"m{n}".encode()) for n in range(1, 101)]


def test_pipelined_records_share_append_batches(broker, client, topic, txn):
    txn.begin()
    before = broker.metric("pgcursus_append_batch_requests_count")
    client.send_raw(b"".join(request(TXN_PUBLISH, n, record(txn, topic, n)) for n in range(1, 61)))
    assert all(client.recv().status == crs2.OK for _ in range(60))
    assert broker.metric("pgcursus_append_batch_requests_count") - before <= 30


@pytest.mark.slow
def test_pipelined_records_keep_their_order_while_the_topic_changes(client, second_client, topic, txn):
    txn.begin()
    for n in range(1, 121, 4):
        client.send_raw(b"".join(request(TXN_PUBLISH, n + i, record(txn, topic, n + i)) for i in range(4)))
        second_client.call("ALTER_TOPIC_CONFIG", topic=topic, min_in_sync_replicas=("1", "default")[n // 4 % 2])
    assert all(client.recv().status == crs2.OK for _ in range(120))
    assert txn.end() == ("committed", 120, 0)
    assert committed(client, topic, batch=200) == [(n - 1, f"m{n}".encode()) for n in range(1, 121)]


def test_errors_among_pipelined_records_are_returned_in_order(client, topic, txn):
    txn.begin()
    wrong = {3: {"seqNum": "0"}, 5: {"topic": "no-such-topic"}, 7: {"partition": "9"}, 8: {"message": ""}}
    client.send_raw(b"".join(request(TXN_PUBLISH, n, record(txn, topic, n) | wrong.get(n, {})) for n in range(1, 11)))
    responses = [client.recv() for _ in range(10)]
    assert [a.request_id for a in responses] == list(range(1, 11))
    assert [a.request_id for a in responses if a.status != crs2.OK] == list(wrong)
    assert txn.end() == ("committed", 6, 0)


def test_requests_before_a_corrupt_frame_get_responses(broker, client, topic, txn):
    txn.begin()
    bad = bytearray(request(TXN_PUBLISH, 6, record(txn, topic, 6)))
    bad[-1] ^= 1
    for garbage in (bytes(bad), b"\xff" * 64):
        with broker.client() as other:
            other.send_raw(b"".join(request(TXN_PUBLISH, n, record(txn, topic, n)) for n in range(1, 6)) + garbage)
            assert [other.recv().request_id for _ in range(5)] == [1, 2, 3, 4, 5]
            assert other.is_closed()
    assert txn.end() == ("committed", 5, 0)


def test_other_requests_wait_for_earlier_pipelined_records(client, topic, txn):
    txn.begin()
    frames = [request(TXN_PUBLISH, n, record(txn, topic, n)) for n in range(1, 21)]
    frames.insert(10, request(crs2.COMMANDS["TXN_STATUS"], 99, {"transactional_id": txn.name}))
    client.send_raw(b"".join(frames))
    responses = [client.recv() for _ in frames]
    assert [a.request_id for a in responses] == list(range(1, 11)) + [99] + list(range(11, 21))
    assert "messages=10 " in responses[10].text


def test_a_disconnect_within_pipelined_records_stores_a_prefix(broker, client, topic, txn):
    txn.begin()
    for cut in (7, 300, 2000):
        frames = b"".join(request(TXN_PUBLISH, n, record(txn, topic, n)) for n in range(1, 41))
        with broker.client() as leaving:
            leaving.send_raw(frames[:-cut])
    harness.wait_until(lambda: txn.status()[1] >= 25, 20 * harness.SLOWNESS, what="the complete frames")
    assert txn.end()[0] == "committed"
    payloads = [payload for _, payload in committed(client, topic, batch=200)]
    assert len(payloads) >= 25 and payloads == [f"m{n}".encode() for n in range(1, len(payloads) + 1)]


def test_fragmented_pipelined_records_are_reassembled(client, topic, txn):
    txn.begin()
    frames = b"".join(request(TXN_PUBLISH, n, record(txn, topic, n)) for n in range(1, 11))
    for start in range(0, len(frames), 50):
        client.send_raw(frames[start : start + 50])
        time.sleep(0.002)
    assert [client.recv().request_id for _ in range(10)] == list(range(1, 11))
    assert txn.end() == ("committed", 10, 0)


@pytest.mark.slow
def test_a_full_disk_is_a_retriable_error(start_broker, database):
    with start_broker(database).client() as client:
        txn = Txn(client, "x")
        harness.sql(
            database,
            """
            CREATE FUNCTION pgcursus.full_disk() RETURNS trigger LANGUAGE plpgsql AS
              $$BEGIN RAISE EXCEPTION 'no space left on device' USING ERRCODE = 'disk_full'; END$$""",
        )
        harness.sql(
            database,
            "CREATE TRIGGER full_disk BEFORE INSERT ON pgcursus_internal.transaction_states"
            " EXECUTE FUNCTION pgcursus.full_disk()",
        )
        rejected(client, "BEGIN_TXN", txn.session, "transaction_sync_failed", reason="no space left on device")


@pytest.mark.slow
def test_a_commit_whose_result_is_lost_is_reported_as_unknown(start_broker, database):
    port = int(re.search(r":(\d+)/", database).group(1))
    with Proxy(lambda: socket.create_connection(("127.0.0.1", port))) as proxy:
        broker = start_broker(harness.dsn_with(database, host="127.0.0.1", port=proxy.port), **EXPIRING_REQUESTS)
        with broker.client() as client:
            client.call("CREATE", topic="t", partitions=1)
            txn = Txn(client, "x").begin()
            txn.publish("t", "m")
            proxy.drop_response_to(b"_transaction_end\0\0")  # matches the Bind message, not Parse
            client.send("END_TXN", txn.session | {"result": "commit"})
            assert proxy.triggered.wait(10 * harness.SLOWNESS)
            state = "SELECT state FROM pgcursus_internal.transaction_states"
            harness.wait_until(lambda: harness.sql(database, state) == [["committed"]], what="the commit")
            proxy.cut(mute=True)
            harness.wait_until(lambda: broker.metric("pgcursus_database_ready") == 0, what="the lost connections")
            expire_request(broker, client)
            with pytest.raises(BrokerError) as caught:
                client.response()
            check(caught.value, "transaction_sync_failed", reason=Text("may have been made"))
            proxy.cut()
            harness.wait_until(lambda: broker.metric("pgcursus_database_ready") == 1, what="PostgreSQL")
            assert txn.end() == ("committed", 1, 0)


# ---- max_transactional_ids -----------------------------------------------------------------------


def is_admitted(client, name):
    try:
        Txn(client, name)
    except BrokerError as error:
        check(
            error, "init_producer_failed", reason=Text(name, "max_transactional_ids", "transactional_id_expiration_ms")
        )
        return False
    return True


@pytest.mark.slow
def test_max_transactional_ids_is_exact_on_two_brokers_and_expiry_releases_ids(start_broker, database):
    brokers = [start_broker(database, max_transactional_ids=10, transaction_cleanup_interval_ms=50) for _ in range(2)]
    unexpired = "SELECT transactional_id FROM pgcursus_internal.producers WHERE NOT expired"
    for _ in range(3):  # later rounds have both new and returning ids
        assert sum(on_connections(brokers, 24, lambda client, index: is_admitted(client, f"id{index}"))) == 10
        with brokers[0].client() as client:
            assert [is_admitted(client, name) for [name] in harness.sql(database, unexpired)] == [True] * 10
        harness.sql(database, "UPDATE pgcursus_internal.producers SET changed_at = now() - interval '8 days'")
        harness.wait_until(lambda: not harness.sql(database, unexpired), what="the expiry of the ids")
    assert [broker.exceeded_limits() for broker in brokers] == [{"max_transactional_ids"}] * 2


@pytest.mark.slow
def test_max_transactional_ids_is_shared_with_kafka_producers(start_broker, database):
    broker = start_broker(database, max_transactional_ids=2)
    with broker.client() as client, contextlib.closing(Kafka(broker.listen)) as kafka:
        assert is_admitted(client, "first")
        kafka.init_producer("second")
        response = kafka.call("init_producer_id", 4, transactional_id="third", transaction_timeout_ms=60000)
        assert response["error_code"] == Error.POLICY_VIOLATION
        assert broker.exceeded_limits() == {"max_transactional_ids"}
        assert not is_admitted(client, "third")
        assert kafka.init_producer("second")["producer_epoch"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("limit, expected", [(None, [True, False]), (200000, [True, True]), (0, [True, True])])
def test_max_transactional_ids_can_exceed_its_default(start_broker, database, limit, expected):
    harness.sql(database, "INSERT INTO pgcursus_internal.transactional_id_counts VALUES ('', 0, 1, 99999)")
    with start_broker(database, max_transactional_ids=limit).client() as client:
        assert [is_admitted(client, name) for name in ("first", "second")] == expected


def test_a_new_id_far_below_the_limit_does_not_wait_for_the_commit_of_another(broker, client, new_name):
    Txn(client, new_name())
    init = "SELECT producer_epoch FROM pgcursus_internal.init_producer_id('%s', 100000, 200)"
    with harness.SqlSession(broker.dsn) as first, harness.SqlSession(broker.dsn) as second:
        assert first.run("BEGIN; " + init % new_name()) == ["0"]
        assert second.run("SET lock_timeout = '1s'; " + init % new_name()) == ["0"]
