"""Requests that a frozen broker reads after their client has retried them on another broker."""

import contextlib

import pytest

import deployment
import kafka_wire
import srwv_wire
import streams_member
from group_member import MINUTES, ClassicMember, Member, set_generous_timeouts
from harness import sql, wait_until


@pytest.fixture
def frozen(broker):
    return broker


@pytest.fixture
def other(second_kafka):
    """A client of another broker than `frozen`."""
    return second_kafka


@pytest.fixture
def name(other, new_name):
    """The name of a topic with two partitions, of a group, and of a transactional ID."""
    name = new_name()
    other.create_topics(name, partitions=2)
    set_generous_timeouts(other, name)
    return name


def committed_values(broker, topic):
    return sql(broker.dsn, f"SELECT pgcursus.text_of(payload) FROM pgcursus.read('{topic}', 0, 0)")


def is_in_transaction(client, name):
    [described] = client.call("describe_transactions", 0, transactional_ids=[name])["transaction_states"]
    assert described["error_code"] == 0
    return described["transaction_state"] == "Ongoing"


@contextlib.contextmanager
def send_late(broker, client, send):
    """Freezes the broker, sends a request and disconnects. The broker reads the request when the block ends."""
    with contextlib.closing(client):
        finished = broker.metric("pgcursus_requests_total")
        deployment.freeze(broker)
        send()
    try:
        yield
    finally:
        deployment.thaw(broker)
    wait_until(lambda: broker.metric("pgcursus_requests_total") > finished, what="the end of the late request")


def late_request(broker, api, version, fields):
    client = kafka_wire.Client(broker.listen)
    client.call("metadata", 9, topics=[])
    return send_late(broker, client, lambda: client.begin(api, version, fields))


@pytest.mark.parametrize("committed", [True, False])
def test_a_late_end_txn_does_not_end_the_next_transaction(frozen, other, name, committed):
    """KAFKA-17754"""
    producer = other.init_producer(name)
    end = dict(transactional_id=name, committed=committed, **producer)

    def produce(sequence):
        batch = dict(records=[("k", "v")], attributes=16, base_sequence=sequence, **producer)
        assert other.produce_batch(name, batch, 12, transactional_id=name)["error_code"] == 0

    produce(0)
    with late_request(frozen, "end_txn", 3, end):  # this version keeps the epoch
        assert other.call("end_txn", 3, **end)["error_code"] == 0
        produce(1)

    assert is_in_transaction(other, name)
    produce(2)
    assert other.call("end_txn", 3, **end | {"committed": True})["error_code"] == 0


def test_a_late_batch_of_an_aborted_transaction_does_not_join_the_next(frozen, other, name):
    producer = other.init_producer(name)
    session = dict(transactional_id=name, **producer)

    def begin():
        fields = {"v3_and_below_" + key: value for key, value in session.items()}
        other.call("add_partitions_to_txn", 3, v3_and_below_topics=[{"name": name, "partitions": [0]}], **fields)

    def produce(value):
        """After an abort, librdkafka 2.0 reuses the sequence number of a batch that has timed out."""
        batch = dict(records=[("k", value)], attributes=16, base_sequence=0, **producer)
        data = [{"name": name, "partition_data": [{"index": 0, "records": batch}]}]
        return dict(transactional_id=name, acks=-1, timeout_ms=MINUTES, topic_data=data)

    begin()
    with late_request(frozen, "produce", 9, produce("aborted")):
        assert other.call("end_txn", 3, committed=False, **session)["error_code"] == 0
        begin()
    other.call("produce", 9, **produce("committed"))
    assert other.call("end_txn", 3, committed=True, **session)["error_code"] == 0
    assert committed_values(frozen, name) == [["committed"]]


def test_a_late_srwv_record_of_an_aborted_transaction_does_not_join_the_next(frozen, second_broker, name):
    first_attempt = srwv_wire.Client(frozen.listen)
    producer = first_attempt.call(
        "init_producer_id", transactional_id=name, timeout_ms=MINUTES, producer_id=-1, producer_epoch=-1
    )
    session = dict(transactional_id=name, **{key: producer[key] for key in ("producer_id", "producer_epoch")})

    def record(value):
        return dict(topic=name, partition=0, records=[(None, value)])

    first_attempt.call("produce", **record(b"aborted"))
    with srwv_wire.Client(second_broker.listen) as client:
        with send_late(frozen, first_attempt, lambda: first_attempt.begin("produce", **record(b"late"))):
            client.call("end_txn", commit=False, **session)
            client.call("add_partitions_to_txn", topics=[{"topic": name, "partitions": [0]}], **session)
        client.call("produce", **record(b"committed"))
        client.call("end_txn", commit=True, **session)
    assert committed_values(frozen, name) == [["committed"]]


def test_a_late_txn_offset_commit_does_not_replace_the_offsets_of_the_next_transaction(frozen, other, name):
    producer = dict(transactional_id=name, **other.init_producer(name))

    def offsets(offset):
        topics = [{"name": name, "partitions": [{"partition_index": 0, "committed_offset": offset}]}]
        return dict(group_id=name, generation_id_or_member_epoch=-1, topics=topics, **producer)

    def send_offsets(offset):
        assert other.call("add_offsets_to_txn", 3, group_id=name, **producer)["error_code"] == 0
        assert other.call("txn_offset_commit", 3, **offsets(offset))["topics"][0]["partitions"][0]["error_code"] == 0

    other.produce(name, "a", "b")
    with late_request(frozen, "txn_offset_commit", 3, offsets(1)):
        send_offsets(1)
        assert other.call("end_txn", 3, committed=True, **producer)["error_code"] == 0
        send_offsets(2)
    assert other.call("end_txn", 3, committed=True, **producer)["error_code"] == 0
    assert other.committed(name) == {(name, 0): 2}


def test_a_late_request_does_not_begin_a_transaction_whose_timeout_would_fence_the_producer(frozen, other, name):
    producer = dict(transactional_id=name, **other.init_producer(name))
    with late_request(frozen, "add_offsets_to_txn", 3, dict(group_id=name, **producer)):
        assert other.call("add_offsets_to_txn", 3, group_id=name, **producer)["error_code"] == 0
        assert other.call("end_txn", 3, committed=True, **producer)["error_code"] == 0
    assert not is_in_transaction(other, name)


def test_a_late_init_producer_id_does_not_fence_its_own_producer(frozen, other, name):
    with late_request(frozen, "init_producer_id", 4, dict(transactional_id=name, transaction_timeout_ms=MINUTES)):
        producer = other.init_producer(name)
    assert other.call("add_offsets_to_txn", 3, transactional_id=name, group_id=name, **producer)["error_code"] == 0


def test_a_late_crs2_init_producer_id_does_not_fence_its_own_producer(frozen, second_broker, name):
    first_attempt = frozen.client()
    first_attempt.call("LIST")
    with second_broker.client() as client:
        with send_late(
            frozen, first_attempt, lambda: first_attempt.send("INIT_PRODUCER_ID", {"transactional_id": name})
        ):
            session = client.call("INIT_PRODUCER_ID", transactional_id=name).ok_fields
        client.call("BEGIN_TXN", transactional_id=name, producerId=session["producerId"], epoch=session["epoch"])


@pytest.mark.parametrize("is_join", [True, False])
def test_a_late_heartbeat_does_not_release_partitions(frozen, other, name, is_join):
    ann, bob = Member(other, name, "ann", [name]).heartbeat(), Member(other, name, "bob", [name])
    owns_nothing = dict(group_id=name, member_id="ann", member_epoch=0 if is_join else ann.epoch, topic_partitions=[])
    with late_request(frozen, "consumer_group_heartbeat", 1, ann.fields | owns_nothing):
        assert len(ann.step().owned) == 2
        bob.heartbeat()
    assert bob.step().assigned == set()


def test_a_late_heartbeat_does_not_release_tasks(frozen, other, name):
    configs = dict(initial_rebalance_delay_ms=0, assignment_interval_ms=0)
    assert streams_member.configure(other, name, **configs) == 0
    ann, bob = (streams_member.Member(other, name, [dict(subtopology_id="0", source_topics=[name])]) for _ in range(2))
    wait_until(lambda: len(ann.heartbeat().active) == 2)
    owns_nothing = dict(active_tasks=[], standby_tasks=[], warmup_tasks=[])
    heartbeat = dict(group_id=name, member_id=ann.id, member_epoch=ann.epoch)
    with late_request(frozen, "streams_group_heartbeat", 1, heartbeat | owns_nothing):
        bob.heartbeat()
    assert bob.heartbeat().active == set()


def test_a_late_leave_does_not_remove_a_member_that_has_joined_again(frozen, other, name):
    ann, bob = Member(other, name, "ann", [name]).heartbeat(), Member(other, name, "bob", [name])
    with late_request(frozen, "consumer_group_heartbeat", 1, dict(group_id=name, member_id="ann", member_epoch=-1)):
        ann.epoch = 0
        assert len(ann.heartbeat().step().owned) == 2
        bob.heartbeat()
    assert bob.step().assigned == set()


def test_a_late_join_group_does_not_release_partitions_in_a_consumer_group(frozen, other, name):
    Member(other, name, "idle", ["absent"]).heartbeat()
    ann, bob = ClassicMember(other, name, name), Member(other, name, "bob", [name])
    owns_nothing = ann.join_request()
    with late_request(frozen, "join_group", 3, owns_nothing | dict(member_id=ann.rejoin().id)):
        assert ann.rejoin().owned == [0, 1]
        bob.heartbeat()
    assert bob.step().assigned == set()


def test_a_late_join_group_does_not_start_a_generation_without_its_member(frozen, other, name):
    ann = ClassicMember(other, name, name).rejoin([0, 1])
    with late_request(frozen, "join_group", 3, ann.join_request()):
        ann.rejoin([0, 1])
    assert ann.heartbeat() == 0


def test_a_late_join_group_does_not_fence_its_own_static_member(frozen, other, name):
    ann = ClassicMember(other, name, name)
    join = ann.join_request() | dict(group_instance_id="host")
    with late_request(frozen, "join_group", 5, join):
        joined = other.call("join_group", 5, **join)
        ann.id, ann.epoch = joined["member_id"], joined["generation_id"]
        assert ann.call("sync_group", group_instance_id="host", assignments=[])["error_code"] == 0
    assert ann.call("heartbeat", group_instance_id="host")["error_code"] == 0
