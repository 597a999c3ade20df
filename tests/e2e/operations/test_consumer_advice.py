"""Provokes each problem of a consumer that the documentation explains, and follows its advice, with librdkafka.

The problems are in "A consumer is stuck" (docs/operations/runbook.md) and "Avoid frequent rebalances"
(docs/guides/topics.md#consume-in-a-group).
"""

import json

import pytest

from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.slow

TIMEOUT = 30 * SLOWNESS
FROM_THE_START = {"auto.offset.reset": "earliest"}


class Group:
    """A consumer group and its topic, which have the same name."""

    def __init__(self, broker, cli, name):
        self.broker, self.cli, self.name = broker, cli, name
        self.consumers, self.received = [], []

    def run(self, *arguments, data=b""):
        status, output, errors = self.cli(*arguments, data=data)
        assert status == 0, errors
        return output.decode()

    def produce(self, value):
        self.run("produce", self.name, data=value)

    def describe(self):
        return json.loads(self.run("group", "describe", self.name, "--json"))

    def partition(self):
        [details] = self.describe()["partition_details"]
        return details

    def start_consumer(self, settings=None):
        from confluent_kafka import Consumer

        common = {"bootstrap.servers": self.broker.listen, "group.id": self.name, "heartbeat.interval.ms": 200}
        consumer = Consumer(common | (settings or {}))
        consumer.subscribe([self.name])
        self.consumers.append(consumer)
        return consumer

    def stop_consumers(self):
        while self.consumers:
            self.consumers.pop().close()

    def poll_until(self, condition, what):
        def poll():
            for consumer in self.consumers:
                self.received += [record.value() for record in consumer.consume(10, 0.05) if not record.error()]
            return condition()

        wait_until(poll, TIMEOUT, what=what)

    def poll_until_assigned(self, *counts):
        """`counts` are the numbers of the consumers' partitions, in ascending order."""

        def is_assigned():
            if sorted(len(consumer.assignment()) for consumer in self.consumers) != list(counts):
                return False
            group = self.describe()
            return group["state"] == "Stable" and len(group["member_list"]) == len(counts)

        self.poll_until(is_assigned, f"the assignment {counts}")


@pytest.fixture
def group(broker, cli, make_topic):
    group = Group(broker, cli, make_topic())
    yield group
    group.stop_consumers()


# ---- a consumer is stuck -------------------------------------------------------------------------


def test_a_group_that_no_consumer_has_joined_does_not_exist(group):
    status, _, errors = group.cli("group", "describe", group.name)
    assert status == 1 and "does not exist" in errors


def test_a_member_without_partitions_gets_one_that_is_added(group):
    for _ in range(2):
        group.start_consumer({"topic.metadata.refresh.interval.ms": 500})
    group.poll_until_assigned(0, 1)
    members = group.run("group", "describe", group.name).splitlines()[-2:]
    assert sorted(line.split()[-1] == "-" for line in members) == [False, True]
    group.run("topic", "alter", group.name, "-p", "2")
    group.poll_until_assigned(1, 1)


def test_a_new_group_skips_the_existing_records_until_it_reads_from_the_start(group):
    group.produce(b"old")
    consumer = group.start_consumer({"enable.partition.eof": True})
    end_of_partition = wait_until(lambda: consumer.poll(0.1) is not None, TIMEOUT, what="the end of the partition")
    assert end_of_partition and group.partition()["committed"] is None
    group.stop_consumers()
    group.start_consumer(FROM_THE_START)
    group.poll_until(lambda: group.received == [b"old"], "the existing record")


def test_aborting_a_hanging_transaction_ends_the_lag_of_its_partition(group):
    from confluent_kafka import Producer

    group.produce(b"before")
    producer = Producer(
        {"bootstrap.servers": group.broker.listen, "transactional.id": group.name, "transaction.timeout.ms": 900_000}
    )
    producer.init_transactions(TIMEOUT)
    producer.begin_transaction()
    producer.produce(group.name, b"never committed")
    assert producer.flush(TIMEOUT) == 0
    group.produce(b"after")
    consumer = group.start_consumer(FROM_THE_START)
    group.poll_until(lambda: group.received, "the record before the transaction")
    consumer.commit(asynchronous=False)
    assert group.received == [b"before"] and group.partition()["lag"] == 2
    assert group.name in group.run("txn", "list")
    group.run("txn", "abort", group.name)
    group.poll_until(lambda: group.received == [b"before", b"after"], "the record after the transaction")


def test_a_seek_skips_the_record_on_which_a_consumer_fails(group):
    group.produce(b"good\npoison\nlater\n")
    sql(group.broker.dsn, f"SELECT pgcursus.commit_offset('{group.name}', '{group.name}', 0, 1)")
    assert group.partition()["lag"] == 2
    group.run("group", "seek", group.name, group.name, "-p", "0", "--to", "2")
    group.start_consumer()
    group.poll_until(lambda: group.received == [b"later"], "the record after the skipped one")


# ---- frequent rebalances -------------------------------------------------------------------------


def test_the_generation_rises_when_a_consumer_exceeds_its_poll_interval(group):
    group.start_consumer({"max.poll.interval.ms": 6000, "session.timeout.ms": 6000})
    group.poll_until_assigned(1)
    generation = group.describe()["generation"]
    wait_until(lambda: group.describe()["state"] == "Empty", TIMEOUT, what="the consumer's departure")
    group.poll_until_assigned(1)
    assert group.describe()["generation"] > generation


@pytest.mark.parametrize("settings, rebalances", [({}, True), ({"group.instance.id": "a"}, False)])
def test_a_restart_causes_a_rebalance_unless_the_consumer_has_an_instance_id(group, settings, rebalances):
    generations = []
    for _ in range(2):
        group.start_consumer(settings)
        group.poll_until_assigned(1)
        generations.append(group.describe()["generation"])
        group.stop_consumers()
    assert (generations[1] > generations[0]) == rebalances
