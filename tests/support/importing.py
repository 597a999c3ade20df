"""Runs `pgcursus import`, and reads and writes the clusters on both sides of it with librdkafka."""

import contextlib
import json
import subprocess

import harness
import kafka_wire
from cli_command import ENVIRONMENT, command_line

WAIT = 60 * harness.SLOWNESS


def run_import(source, target, *options):
    """Returns the exit status, the rows of the printed table by topic, and stderr."""
    command = command_line(None, "import", "--json", "--from", source, "--database", target.dsn, *options)
    done = subprocess.run(command, capture_output=True, text=True, timeout=3 * WAIT, env=ENVIRONMENT)
    assert not harness.SANITIZER_REPORT.search(done.stderr), done.stderr
    return done.returncode, {row["topic"]: row for row in map(json.loads, done.stdout.splitlines())}, done.stderr


class Side:
    """The source or the target."""

    def __init__(self, address):
        import confluent_kafka.admin

        self.kafka, self.address = confluent_kafka, address
        self.settings = {"bootstrap.servers": address, "log_level": 0, "socket.timeout.ms": 300000}
        self.admin = confluent_kafka.admin.AdminClient(self.settings)

    def create(self, topic, partitions=1, **configs):
        configs = {name.replace("_", "."): str(value) for name, value in configs.items()}
        self.admin.create_topics([self.kafka.admin.NewTopic(topic, partitions, 1, config=configs)])[topic].result()
        harness.wait_until(lambda: topic in self.admin.list_topics(timeout=WAIT).topics, WAIT, what="the topic")

    def delete(self, topic):
        self.admin.delete_topics([topic])[topic].result()

    def trim(self, topic, offset, partition=0):
        for result in self.admin.delete_records([self.kafka.TopicPartition(topic, partition, offset)]).values():
            result.result()

    def producer(self, transactional_id=None, **settings):
        named = {"transactional.id": transactional_id, "transaction.timeout.ms": 600000} if transactional_id else {}
        producer = self.kafka.Producer(self.settings | named | settings)
        if transactional_id:
            producer.init_transactions(WAIT)
        return producer

    def write(self, topic, records, producer=None, partition=0):
        """`records` are values, or keyword arguments of produce(). Returns the offset or the error of each."""
        producer, results = self.producer() if producer is None else producer, []
        producer.list_topics(topic, timeout=WAIT)

        def note(error, message):
            results.append(error or message.offset())

        for record in records:
            fields = record if isinstance(record, dict) else {"value": str(record)}
            producer.produce(topic, partition=partition, on_delivery=note, **fields)
        assert producer.flush(WAIT) == 0
        return results

    def write_transaction(self, producer, topic, records, commits):
        producer.begin_transaction()
        self.write(topic, records, producer)
        (producer.commit_transaction if commits else producer.abort_transaction)(WAIT)

    def bounds(self, topic, partition=0):
        """The log start offset and the last stable offset."""
        specs, where = self.kafka.admin.OffsetSpec, self.kafka.TopicPartition(topic, partition)
        level = self.kafka.IsolationLevel.READ_COMMITTED
        return tuple(
            self.admin.list_offsets({where: spec}, isolation_level=level)[where].result().offset
            for spec in (specs.earliest(), specs.latest())
        )

    def read(self, topic, partition=0, group=None):
        """Reads to the end from the start, or from the offset of `group`, which then commits its position."""
        consumer = self.kafka.Consumer(
            self.settings
            | {"group.id": group or "unused", "enable.partition.eof": True, "enable.auto.commit": bool(group)}
            | {"auto.offset.reset": "error", "fetch.wait.max.ms": 10}
        )
        start = self.kafka.OFFSET_STORED if group else self.kafka.OFFSET_BEGINNING
        consumer.assign([self.kafka.TopicPartition(topic, partition, start)])
        records = []
        while not (message := consumer.poll(WAIT)).error():
            records.append((message.offset(), message.key(), message.value(), message.timestamp(), message.headers()))
        assert message.error().code() == self.kafka.KafkaError._PARTITION_EOF, message.error()
        consumer.close()
        return records

    def commit(self, group, topic, offset, metadata=""):
        offsets = [self.kafka.TopicPartition(topic, 0, offset, metadata)]
        self.admin.alter_consumer_group_offsets([self.kafka.ConsumerGroupTopicPartitions(group, offsets)])[
            group
        ].result()

    def committed(self, group):
        """The offset and metadata of partition 0, by topic. confluent-kafka's admin client reads past the metadata."""
        with contextlib.closing(kafka_wire.Client(self.address)) as client:
            topics = client.call("offset_fetch", 5, group_id=group, topics=None)["topics"]
        return {t["name"]: (t["partitions"][0]["committed_offset"], t["partitions"][0]["metadata"]) for t in topics}

    def configs(self, topic):
        [found] = self.admin.describe_configs([self.kafka.admin.ConfigResource("topic", topic)]).values()
        return {name: entry.value for name, entry in found.result().items()}
