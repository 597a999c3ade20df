"""Transactions (KIP-98): atomicity, isolation, fencing, and the offsets that commit with them (KIP-447)."""

import hashlib
import json

import pytest

import cli_command
import kafka_wire
from crs2client import Batch, BrokerError, Record
from group_member import ClassicMember
from harness import sql, wait_until
from kafka_requests import CONTROL, LATEST, READ_COMMITTED, TRANSACTIONAL, Error, batch
from kafka_requests import commit_topics, partition_errors, values_of
from kafka_wire import MINUTES

pytestmark = pytest.mark.smoke

ABORT_MARKER, COMMIT_MARKER = "00000000", "00000001"  # the keys of control records


class Producer:
    """A transactional producer that keeps its epoch, as in version 1 of the transaction protocol."""

    def __init__(self, client, name):
        self.client, self.name, self.ids, self.sequences = client, name, client.init_producer(name), {}

    def call(self, api, version, **fields):
        return self.client.call(api, version, transactional_id=self.name, **self.ids, **fields)

    def add(self, topic, *partitions, version=3):
        fields = dict(transactional_id=self.name, topics=[{"name": topic, "partitions": partitions}], **self.ids)
        request = {f"v3_and_below_{name}": value for name, value in fields.items()}
        [result] = self.client.call("add_partitions_to_txn", version, **request)["results_by_topic_v3_and_below"]
        return {row["partition_index"]: row["partition_error_code"] for row in result["results_by_partition"]}

    def produce(self, topic, value, sequence, partition=0, **header):
        """Returns (error code, base offset)."""
        records = batch(value, attributes=TRANSACTIONAL, base_sequence=sequence, **self.ids, **header)
        response = self.client.produce_batch(topic, records, 9, partition, transactional_id=self.name)
        return response["error_code"], response["base_offset"]

    def write(self, topic, value, partition=0, **header):
        sequence = self.sequences[topic, partition] = self.sequences.get((topic, partition), -1) + 1
        assert self.add(topic, partition) == {partition: 0}
        assert self.produce(topic, value, sequence, partition, **header)[0] == 0

    def commit_offsets(self, group, topic, offsets, **member):
        assert self.call("add_offsets_to_txn", 3, group_id=group)["error_code"] == 0
        topics = commit_topics(topic, offsets)
        return partition_errors(self.call("txn_offset_commit", 3, group_id=group, topics=topics, **member))

    def end(self, committed):
        assert self.call("end_txn", 3, committed=committed)["error_code"] == 0

    def state(self):
        described = self.client.call("describe_transactions", 0, transactional_ids=[self.name])
        return described["transaction_states"][0]["transaction_state"]


@pytest.fixture
def producer(kafka, new_name):
    return Producer(kafka, new_name())


@pytest.fixture
def other_producer(kafka, new_name):
    return Producer(kafka, new_name())


def committed_values(partition):
    """The values that a read_committed consumer returns from a Fetch response, by the algorithm of KIP-98."""
    assert partition["error_code"] == 0
    aborted = {(row["producer_id"], row["first_offset"]) for row in partition["aborted_transactions"] or []}
    skipped, values = set(), []
    for found in partition["records"] or []:
        begun = {row for row in aborted if row[1] <= found["base_offset"] + found["last_offset_delta"]}
        aborted, skipped = aborted - begun, skipped | {producer_id for producer_id, _ in begun}
        if found["attributes"] & CONTROL:
            skipped.discard(found["producer_id"])
        elif not (found["attributes"] & TRANSACTIONAL and found["producer_id"] in skipped):
            values += values_of({"records": [found]}).values()
    return values


def read_committed(client, topic, offset=0, partition=0):
    return committed_values(client.fetch(topic, offset, partition, isolation_level=READ_COMMITTED))


# ---- atomicity and isolation ---------------------------------------------------------------------


@pytest.mark.parametrize("committed", [True, False])
def test_a_transaction_has_the_same_outcome_in_all_its_partitions(kafka, producer, create_topic, committed):
    wide, narrow = create_topic(2), create_topic()
    partitions = (wide, 0), (wide, 1), (narrow, 0)
    for topic, partition in partitions:
        producer.write(topic, "a", partition)
    assert [read_committed(kafka, topic, 0, partition) for topic, partition in partitions] == [[]] * 3
    producer.end(committed)
    assert [read_committed(kafka, topic, 0, partition) for topic, partition in partitions] == [["a"] * committed] * 3


def test_each_transaction_ends_with_a_marker_that_takes_one_offset(kafka, producer, topic):
    for committed in True, False:
        producer.write(topic, "a")
        producer.end(committed)
    markers = [found["records"][0] for found in kafka.fetch(topic)["records"] if found["attributes"] & CONTROL]
    assert [(marker["offset"], marker["key"]) for marker in markers] == [(1, COMMIT_MARKER), (3, ABORT_MARKER)]
    assert kafka.produce(topic, "b") == (0, 4)


def test_an_open_transaction_holds_back_later_records_of_other_producers(kafka, producer, other_producer, topic):
    kafka.produce(topic, "before")
    producer.write(topic, "open")
    kafka.produce(topic, "plain")
    other_producer.write(topic, "committed")
    other_producer.end(True)
    response = kafka.fetch(topic, isolation_level=READ_COMMITTED)
    assert (committed_values(response), response["last_stable_offset"], response["high_watermark"]) == (
        ["before"],
        1,
        5,
    )
    producer.end(False)
    assert read_committed(kafka, topic) == ["before", "plain", "committed"]


def test_the_last_stable_offset_moves_to_the_next_open_transaction(kafka, producer, other_producer, topic):
    producer.write(topic, "a")
    other_producer.write(topic, "b")
    offsets = [kafka.offset(topic, LATEST, isolation_level=READ_COMMITTED)]
    for ending in producer, other_producer:
        ending.end(True)
        offsets.append(kafka.offset(topic, LATEST, isolation_level=READ_COMMITTED))
    assert offsets == [0, 1, 4]


def test_an_abort_hides_only_its_own_records_among_interleaved_ones(second_kafka, producer, other_producer, topic):
    for number in "12":
        producer.write(topic, "aborted " + number)
        other_producer.write(topic, "other " + number)
    producer.end(False)
    producer.write(topic, "next")
    other_producer.end(True)
    producer.end(True)
    assert read_committed(second_kafka, topic) == ["other 1", "other 2", "next"]


def test_a_fetch_from_the_middle_of_an_aborted_transaction_learns_of_the_abort(kafka, second_kafka, producer, topic):
    for value in "abc":
        producer.write(topic, value)
    producer.end(False)
    kafka.produce(topic, "plain")
    assert read_committed(kafka, topic, 2) == read_committed(second_kafka, topic, 2) == ["plain"]


def test_a_negative_offset_commits_with_its_transaction(kafka, producer, topic, new_name):
    group = new_name()
    for offset in -1, -2:
        assert kafka.commit(group, topic, {0: 5}) == producer.commit_offsets(group, topic, {0: offset}) == [0]
        assert kafka.committed(group) == {(topic, 0): 5}
        producer.end(True)
        assert kafka.committed(group) == {(topic, 0): offset}


def test_the_last_stable_offset_of_a_cached_fetch_is_that_of_the_log(kafka, producer, topic):
    for value in "abc":
        kafka.produce(topic, value)
    producer.write(topic, "open")
    kafka.produce(topic, "d")
    for isolation_level in 0, READ_COMMITTED:
        response = kafka.fetch(topic, max_bytes=1, isolation_level=isolation_level)
        assert (response["last_stable_offset"], response["high_watermark"]) == (3, 5)


def test_read_uncommitted_returns_aborted_records_without_a_list_of_aborts(kafka, producer, topic):
    producer.write(topic, "a")
    producer.end(False)
    response = kafka.fetch(topic)
    assert values_of(response) == {0: "a"} and not response["aborted_transactions"]


def test_a_commit_completes_a_delayed_fetch_on_another_broker(second_kafka, producer, topic):
    producer.write(topic, "a")
    assert read_committed(second_kafka, topic) == []
    second_kafka.begin_fetch(topic, {0: 0}, isolation_level=READ_COMMITTED, min_bytes=1, max_wait_ms=MINUTES)
    producer.end(True)
    assert committed_values(second_kafka.finish_fetch()[0]) == ["a"]


def test_a_read_committed_lookup_by_timestamp_does_not_find_an_open_transaction(kafka, producer, topic):
    producer.write(topic, "a", timestamp=1000)
    assert [kafka.offset(topic, 1000, isolation_level=level) for level in (0, READ_COMMITTED)] == [0, -1]
    producer.end(True)
    assert kafka.offset(topic, 1000, isolation_level=READ_COMMITTED) == 0


def test_a_retried_batch_is_part_of_its_transaction_once(kafka, second_kafka, producer, topic):
    producer.write(topic, "a")
    producer.client = second_kafka
    assert producer.produce(topic, "a", 0) == (0, 0)
    producer.end(True)
    assert read_committed(kafka, topic) == ["a"]


def test_sequence_numbers_continue_in_the_next_transaction_of_an_epoch(producer, topic):
    producer.write(topic, "a")
    producer.end(True)
    producer.add(topic, 0)
    assert producer.produce(topic, "c", 2) == (Error.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert producer.produce(topic, "b", 1) == (0, 2)


def test_a_topic_cannot_be_deleted_while_an_open_transaction_has_records_in_it(kafka, producer, topic):
    """Unlike in Kafka; see docs/guides/topics.md."""
    producer.write(topic, "a")
    assert kafka.call("delete_topics", 5, topic_names=[topic])["responses"][0]["error_code"] == Error.POLICY_VIOLATION
    producer.end(True)
    assert read_committed(kafka, topic) == ["a"]
    kafka.delete_topic(topic)


def test_an_unknown_partition_prevents_adding_the_others(producer, topic):
    assert producer.add(topic, 0, 1) == {0: Error.OPERATION_NOT_ATTEMPTED, 1: Error.UNKNOWN_TOPIC_OR_PARTITION}
    assert producer.state() == "Empty"


# ---- fencing and timeouts ------------------------------------------------------------------------


def test_clients_from_before_kip_588_are_fenced_with_invalid_producer_epoch(kafka, producer, topic):
    kafka.init_producer(producer.name)
    for version, error in (1, Error.INVALID_PRODUCER_EPOCH), (2, Error.PRODUCER_FENCED):
        assert producer.add(topic, 0, version=version) == {0: error}
        assert producer.call("add_offsets_to_txn", version, group_id=topic)["error_code"] == error
        assert producer.call("end_txn", version, committed=True)["error_code"] == error


def test_a_transaction_is_aborted_after_its_timeout_and_its_producer_is_fenced(broker, kafka, producer, topic):
    producer.write(topic, "late")
    kafka.produce(topic, "plain")
    overdue = "UPDATE pgcursus_internal.transaction_states SET deadline = now()"
    sql(broker.dsn, f"{overdue} WHERE transactional_id = '{producer.name}'")
    wait_until(lambda: read_committed(kafka, topic) == ["plain"], what="the abort")
    assert producer.state() == "CompleteAbort"
    assert producer.call("end_txn", 3, committed=True)["error_code"] == Error.PRODUCER_FENCED


def test_a_transaction_timeout_above_15_minutes_is_rejected(kafka, new_name):
    """The default of transaction.max.timeout.ms."""
    responses = [
        kafka.call("init_producer_id", 4, transactional_id=new_name(), transaction_timeout_ms=timeout)
        for timeout in (900000, 900001)
    ]
    assert [response["error_code"] for response in responses] == [0, Error.INVALID_TRANSACTION_TIMEOUT]


def test_end_txn_v5_starts_a_new_epoch_even_if_it_aborts_nothing(producer, topic):
    """KIP-890: the new epoch fences a batch that is still on its way."""
    response = producer.call("end_txn", 5, committed=False)
    assert (response["error_code"], response["producer_epoch"]) == (0, producer.ids["producer_epoch"] + 1)
    late = batch("late", attributes=TRANSACTIONAL, base_sequence=0, **producer.ids)
    response = producer.client.produce_batch(topic, late, 12, transactional_id=producer.name)
    assert response["error_code"] == Error.INVALID_PRODUCER_EPOCH


def test_list_transactions_filters_by_producer_id_and_has_the_latest_state(broker, producer, other_producer, topic):
    """KIP-664"""

    def wait_for(state):
        def listed():
            ids = [producer.ids["producer_id"]]
            rows = kafka_wire.collect(
                broker.listen, "list_transactions", 0, "transaction_states", producer_id_filters=ids
            )
            return {(row["transactional_id"], row["transaction_state"]) for row in rows}

        assert wait_until(listed, what="the transactional ID") == {(producer.name, state)}

    wait_for("Empty")
    for committed, state in (True, "CompleteCommit"), (False, "CompleteAbort"):
        producer.write(topic, "a")
        wait_for("Ongoing")
        producer.end(committed)
        wait_for(state)


# ---- offsets in a transaction --------------------------------------------------------------------


def stable_offsets(client, group, topic, *partitions):
    topics = [{"name": topic, "partition_indexes": partitions}]
    rows = client.call("offset_fetch", 7, group_id=group, topics=topics, require_stable=True)["topics"][0]["partitions"]
    return {row["partition_index"]: (row["error_code"], row["committed_offset"]) for row in rows}


def test_only_the_partitions_with_pending_offsets_are_unstable(kafka, producer, create_topic):
    group = topic = create_topic(2)
    kafka.commit(group, topic, {0: 1, 1: 1})
    assert producer.commit_offsets(group, topic, {0: 5}) == [0]
    assert stable_offsets(kafka, group, topic, 0, 1) == {0: (Error.UNSTABLE_OFFSET_COMMIT, -1), 1: (0, 1)}


def test_fencing_discards_the_pending_offsets_and_rejects_further_ones(kafka, second_kafka, producer, topic):
    group = topic
    kafka.commit(group, topic, {0: 1})
    assert producer.commit_offsets(group, topic, {0: 5}) == [0]
    second_kafka.init_producer(producer.name)
    response = producer.call("txn_offset_commit", 3, group_id=group, topics=commit_topics(topic, {0: 6}))
    assert partition_errors(response) == [Error.INVALID_PRODUCER_EPOCH]
    assert stable_offsets(kafka, group, topic, 0) == {0: (0, 1)}


def test_a_transaction_commits_the_last_offset_that_it_sent_for_each_group(kafka, producer, topic, new_name):
    one, other = new_name(), new_name()
    for group, offset in (one, 7), (other, 2), (one, 4):
        assert producer.commit_offsets(group, topic, {0: offset}) == [0]
    producer.end(True)
    assert [kafka.committed(group) for group in (one, other)] == [{(topic, 0): 4}, {(topic, 0): 2}]


def test_a_classic_member_of_an_old_generation_cannot_commit_in_a_transaction(kafka, producer, topic):
    member = ClassicMember(kafka, topic, topic).rejoin([0]).rejoin([0])

    def commit(member_id, generation):
        fields = dict(member_id=member_id, generation_id_or_member_epoch=generation)
        return producer.commit_offsets(member.group, topic, {0: 1}, **fields)

    assert commit(member.id, member.epoch - 1) == [Error.ILLEGAL_GENERATION]
    assert commit("unknown", member.epoch) == [Error.UNKNOWN_MEMBER_ID]
    assert commit(member.id, member.epoch) == [0]


@pytest.mark.parametrize("epoch", [0, 1 << 62], ids=["same epoch", "higher epoch"])
def test_a_crs2_publish_cannot_change_the_sequence_of_a_transactional_producer(client, producer, topic, epoch):
    stored_id = "txn-" + hashlib.sha256(producer.name.encode()).hexdigest()[:16]
    with pytest.raises(BrokerError, match=f"invalid_producer_id.*{stored_id}"):
        client.publish(topic, "forged", producer=stored_id, acks="all", isIdempotent="true", seqNum=1, epoch=epoch)
    records = [Record(b"forged", producer_id=name.encode(), seq_num=1, epoch=epoch) for name in ("a", stored_id, "b")]
    with pytest.raises(BrokerError, match=f"invalid_producer_id.*{stored_id}"):
        client.publish_batch(Batch(topic, 0, records, acks="all", idempotent=True, batch_start=1, batch_end=1))
    producer.write(topic, "real")
    producer.end(committed=True)
    assert [record.payload for record in client.consume(topic).records] == [b"real"]


def test_the_cli_does_not_list_uncounted_records_as_none(broker, producer, topic):
    producer.write(topic, "open")
    listed = map(json.loads, cli_command.run(broker, "txn", "list", "--json")[1].splitlines())
    [row] = [row for row in listed if row["transactional_id"] == producer.name]
    assert (row["records"], row["holds_back"]) == (None, 1)
    status = json.loads(cli_command.run(broker, "txn", "status", producer.name, "--json")[1])
    assert (status["messages"], status["participants"]) == (None, 1)
    producer.end(committed=False)
