"""The workloads of combined.py that use a real Kafka client, confluent-kafka (librdkafka). Its logs go to kafka.log."""

import collections
import contextlib
import json
import logging
import queue
import threading
import time

import confluent_kafka as kafka
import psycopg
from combined_cluster import TIMEOUT
from combined_rules import COMMITTED, INPUT, OUTPUT, PACKED, UNCOMMITTED
from combined_tiering import TIERED, Replayer
from combined_workloads import Unavailable, Workload, partitions_of, value_of

LOGGER = logging.getLogger("kafka")
LOGGER.setLevel(logging.DEBUG)
# Quick reconnects and retries keep the recovery from a fault short.
COMMON = {
    "socket.timeout.ms": 4000,
    "socket.connection.setup.timeout.ms": 3000,
    "reconnect.backoff.max.ms": 300,
    "retry.backoff.max.ms": 300,
    "topic.metadata.refresh.interval.ms": 2000,
    "logger": LOGGER,
}
CONSUMER = {
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "isolation.level": "read_committed",
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 300,
    "fetch.wait.max.ms": 200,
    "fetch.error.backoff.ms": 200,
}
HANG_SECONDS = TIMEOUT / 8  # see send_offsets()
RETRY_SECONDS = 1  # librdkafka may have retried a commit that took longer


class Kafka(Workload):
    def configuration(self, *more):
        settings = {"bootstrap.servers": self.cluster.bootstrap_servers, "client.id": self.name, **COMMON}
        for part in more:
            settings.update(part)
        return settings

    def compression(self):
        """librdkafka applies the codec only if it makes the batch smaller."""
        codec = self.random.choice(("none", "gzip", "snappy", "lz4", "zstd"))
        return {"compression.type": codec, "batch.size": 16384}

    def padding(self):
        """During slow commits, a record fills a batch that the broker decompresses on a worker thread."""
        return self.random.randbytes(5000) * 2 if self.cluster.has_slow_commits else self.random.randbytes(20) * 5


class KafkaProducer(Kafka):
    """acks=all: idempotent, and it retries without a limit. acks=1: retries are off, but librdkafka still resends a
    batch in some cases, so its records may repeat."""

    MAX_PENDING = 200

    def __init__(self, round, name, acks, target=INPUT):
        super().__init__(round, name)
        self.acks, self.target = acks, target

    def connect(self):
        if self.acks == "all":
            settings = {"enable.idempotence": True, "message.timeout.ms": 0}
        else:
            settings = {"acks": 1, "retries": 0, "max.in.flight": 1, "message.timeout.ms": 5000}
        self.producer = kafka.Producer(self.configuration(settings, self.compression()))
        return self

    def close(self):
        with contextlib.suppress(kafka.KafkaException):
            self.producer.poll(0)  # logs the cause of a fatal error
        self.producer = None

    def step(self):
        count = self.random.randint(1, 16 if self.cluster.has_slow_commits else 4)
        for _ in range(count if len(self.producer) < self.MAX_PENDING else 0):
            write, payload = self.new_write(
                self.random.choice(partitions_of(self.target)), self.padding(), acks=self.acks
            )
            write.may_repeat = self.acks == "1"
            self.producer.produce(
                self.target,
                payload,
                partition=write.partition[1],
                on_delivery=lambda error, message, write=write: self.delivered(write, error, message),
            )

    def rest(self, seconds):
        """Serves delivery reports meanwhile, so that the history has the time of each acknowledgement."""
        deadline = time.monotonic() + seconds
        while self.connection and (remaining := deadline - time.monotonic()) > 0:
            self.producer.poll(remaining)
        return self.stopping.is_set()

    def delivered(self, write, error, message):
        if error:
            self.record(write, None, trouble=str(error))
        else:
            self.record(write, offset=message.offset() if (message.offset() or 0) >= 0 else None)

    def finish(self):
        assert not self.connection or self.producer.flush(TIMEOUT) == 0, "records are still waiting for delivery"


class KafkaConsumer(Kafka):
    """A member of a consumer group, which commits its positions."""

    def __init__(self, round, name, group, topic):
        super().__init__(round, name)
        self.group, self.topic = group, topic
        self.positions, self.batch = {}, []

    def connect(self):
        consumer = kafka.Consumer(self.configuration(CONSUMER, {"group.id": self.group}))
        consumer.subscribe([self.topic], on_revoke=self.on_revoke)
        return consumer

    def on_revoke(self, *_):
        self.positions, self.batch = {}, []

    def poll(self):
        """Records and returns the messages that have arrived since the last rebalance."""
        began, self.batch = time.monotonic(), []
        while len(self.batch) < 1000 and (message := self.connection.poll(0)) is not None:
            if not message.error():
                self.batch.append(message)
            elif message.error().fatal():
                raise kafka.KafkaException(message.error())
            else:
                LOGGER.warning("%s: %s", self.name, message.error())
        records = collections.defaultdict(list)
        for message in self.batch:
            records[self.topic, message.partition()].append((message.offset(), message.value()))
        for partition, own in records.items():
            read = self.begin(
                "READ", group=self.group, partition=partition, start=self.positions.get(partition), began=began
            )
            self.record_read(read, own)
            self.positions[partition] = own[-1][0] + 1
        return self.batch

    def step(self):
        if self.poll() and self.random.random() < 0.1:
            self.commit()

    def finish(self):
        if self.positions:
            self.commit()

    def offsets(self):
        return [kafka.TopicPartition(*partition, offset) for partition, offset in self.positions.items()]

    def commit(self):
        """Returns whether an offset was accepted."""
        commits = {partition: self.new_commit(partition, offset) for partition, offset in self.positions.items()}
        try:
            accepted = {
                (row.topic, row.partition)
                for row in self.connection.commit(offsets=self.offsets(), asynchronous=False)
                if not row.error
            }
        except kafka.KafkaException:
            accepted = set()
        for partition, commit in commits.items():
            self.record(
                commit,
                "OK" if partition in accepted else None,
                may_repeat=time.monotonic() - commit.began > RETRY_SECONDS,
            )
        return bool(accepted)


class KafkaIncrementalConsumer(KafkaConsumer):
    """A member that uses the consumer protocol (KIP-848), and sometimes restarts to cause a rebalance."""

    def __init__(self, round, name):
        super().__init__(round, name, "kafka-incremental", INPUT)
        self.owned = {}  # (group, partition number) -> when it was assigned
        self.confirmed = set()  # items of `owned`; see confirm()

    def connect(self):
        configs = json.dumps({"consumer.session.timeout.ms": "6000", "consumer.heartbeat.interval.ms": "300"})
        self.cluster.query(
            "SELECT pgcursus_internal.set_group_configs(%s, %s::jsonb, true, false)", [self.group, configs]
        )
        settings = self.configuration(CONSUMER, {"group.id": self.group, "group.protocol": "consumer"})
        del settings["session.timeout.ms"], settings["heartbeat.interval.ms"]
        consumer = kafka.Consumer(settings)
        consumer.subscribe([self.topic], on_assign=self.on_assign, on_revoke=self.on_revoke)
        return consumer

    def is_expected(self, error):
        return isinstance(error, psycopg.OperationalError) or super().is_expected(error)

    def on_assign(self, _, partitions):
        self.owned.update({(self.group, row.partition): time.monotonic() for row in partitions})

    def on_revoke(self, _, partitions):
        revoked = {row.partition for row in partitions}
        self.owned = {key: since for key, since in self.owned.items() if key[1] not in revoked}
        self.positions = {key: offset for key, offset in self.positions.items() if key[1] not in revoked}
        self.batch = [message for message in self.batch if message.partition() not in revoked]

    def step(self):
        super().step()
        if self.positions and self.random.random() < 0.005:
            self.commit()
            self.disconnect()
            self.positions, self.owned = {}, {}

    def commit(self):
        """An accepted commit shows that the member has not been fenced."""
        claim = self.begin("OWN", member=self.name, tasks=dict(self.owned))
        if super().commit():
            self.confirm(set(claim.tasks.items()))
            self.record(claim, tasks=dict(self.confirmed))

    def confirm(self, owned):
        """Until librdkafka has applied an assignment, a heartbeat may still report the previous one. A coordinator then
        takes the new partitions for revoked, in Kafka too (docs/guides/topics.md#consume-in-a-group). So a partition counts as owned once
        the coordinator has been seen to agree, after a commit that followed all such heartbeats."""
        self.confirmed &= owned
        if self.confirmed != owned:
            query = "SELECT assignment -> %s::text FROM pgcursus.members WHERE member = %s"
            with contextlib.suppress(psycopg.OperationalError):
                for [numbers] in self.cluster.query(query, [self.topic, self.connection.memberid()]):
                    self.confirmed |= {(task, since) for task, since in owned if task[1] in (numbers or [])}


class KafkaFollower(KafkaConsumer):
    """A consumer that stays open for the whole run and keeps its positions itself. A restore leaves it ahead of the log,
    and only leader epochs can tell it where to continue (KIP-320)."""

    consumer = None

    def connect(self):
        if not KafkaFollower.consumer:
            KafkaFollower.consumer = kafka.Consumer(self.configuration(CONSUMER, {"group.id": self.group}))
            self.consumer.assign([kafka.TopicPartition(*p, kafka.OFFSET_BEGINNING) for p in partitions_of(self.topic)])
        return self.consumer

    def disconnect(self):
        pass

    def commit(self):
        pass


class KafkaReplayer(Kafka, Replayer):
    topics = TIERED

    def connect(self):
        self.attempts = 0
        settings = {"group.id": self.name, "isolation.level": self.isolation, "auto.offset.reset": "error"}
        small = {"queued.min.messages": 500, "queued.max.messages.kbytes": 500, "max.partition.fetch.bytes": 50000}
        return kafka.Consumer(self.configuration(CONSUMER, settings, small))

    def restart(self):
        """Asks for the log start offset itself, instead of assigning OFFSET_BEGINNING.

        If that answer arrives after the next assign(), librdkafka 2.16 fetches the partition although it is no longer
        assigned. When it is assigned again, those records can be delivered, and then again from the start."""
        super().restart()
        self.position = 0
        try:
            start, _ = self.connection.get_watermark_offsets(kafka.TopicPartition(*self.partition), HANG_SECONDS)
        except kafka.KafkaException as error:
            raise Unavailable(error) from error
        self.connection.assign([kafka.TopicPartition(*self.partition, start)])

    def read(self, replay):
        messages = self.connection.consume(200, 0.3)
        for error in filter(None, (message.error() for message in messages)):
            LOGGER.warning("%s: %s", self.name, error)
            self.attempts = 0
        return [(message.offset(), message.value()) for message in messages if not message.error()]


class KafkaTransformer(KafkaConsumer):
    """Consume-transform-produce: a transaction writes one output for each input and commits the inputs' offsets."""

    def __init__(self, round, name, outputs):
        """`outputs` are partitions of its own, so that its commit never queues behind another transformer's append."""
        super().__init__(round, name, "transformers", INPUT)
        self.outputs, self.producer = outputs, None

    def connect(self):
        """A new producer settles the last transaction, so that the new consumer can start from the committed offsets.

        It is not kept, because joining the group may take so long that the transactional ID expires."""
        self.new_producer()
        return super().connect()

    def new_producer(self):
        settings = {"transactional.id": self.name, "transaction.timeout.ms": 30000}
        producer = kafka.Producer(self.configuration(settings, self.compression()))
        try:
            self.retry(producer.init_transactions)
        except kafka.KafkaException as error:
            self.on_revoke()
            raise Unavailable(error) from error
        return producer

    def commit(self):
        pass

    def retry(self, call, *arguments):
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                return call(*arguments, TIMEOUT)
            except kafka.KafkaException as error:
                if not error.args[0].retriable() or time.monotonic() > deadline:
                    raise

    def step(self):
        messages = self.poll()
        if not messages:
            return
        self.producer = self.producer or self.new_producer()
        values = [f"{self.new_label()}<{value_of(message.value())}@{message.offset()}" for message in messages]
        transaction, outcome = self.begin("TRANSACTION", values=values, change=values[0]), "failed"
        try:
            self.write(values)
            if self.random.random() < 0.15:
                self.retry(self.producer.abort_transaction)
                self.rewind(messages)
            else:
                transaction.began, outcome = time.monotonic(), None
                self.retry(self.producer.commit_transaction)
                outcome = "OK"
        except kafka.KafkaException as error:
            LOGGER.warning("%s: %s", self.name, error)
            transaction.trouble, self.producer = str(error), None
            self.on_revoke()
            raise Unavailable(error) from error
        finally:
            self.record(transaction, outcome)

    def write(self, values):
        self.producer.begin_transaction()
        for value in values:
            self.producer.produce(OUTPUT, value, key=self.padding(), partition=self.random.choice(self.outputs))
        self.send_offsets()
        self.producer.flush(TIMEOUT)
        time.sleep(self.random.uniform(0.2, 0.8))  # so that most faults find a transaction that has only its end left

    def send_offsets(self):
        """librdkafka ignores this call's timeout, and never returns if the group's coordinator has left the metadata
        (librdkafka issues 5456 and 5511). So a thread makes the call, and a producer that hangs is abandoned."""
        errors = queue.SimpleQueue()

        def send(*arguments):
            try:
                self.retry(*arguments)
                errors.put(None)
            except kafka.KafkaException as error:
                errors.put(error)

        arguments = self.producer.send_offsets_to_transaction, self.offsets(), self.connection.consumer_group_metadata()
        threading.Thread(target=send, args=arguments, daemon=True).start()
        try:
            error = errors.get(timeout=HANG_SECONDS)
        except queue.Empty:
            error = kafka.KafkaException(
                kafka.KafkaError(kafka.KafkaError._TIMED_OUT, "send_offsets_to_transaction() hangs")
            )
        if error:
            raise error

    def rewind(self, messages):
        for number, offset in {message.partition(): message.offset() for message in reversed(messages)}.items():
            self.connection.seek(kafka.TopicPartition(self.topic, number, offset))
            self.positions[self.topic, number] = offset


def producers(round):
    return [
        KafkaProducer(round, "kafka-idempotent", "all"),
        KafkaProducer(round, "kafka-acks1", "1"),
        KafkaProducer(round, "kafka-packed", "all", PACKED),
    ]


def consumers(round):
    isolations = (COMMITTED, UNCOMMITTED) if round.cluster.store else ()
    return [
        *(KafkaReplayer(round, f"kafka-replayer-{isolation}", isolation) for isolation in isolations),
        KafkaConsumer(round, "kafka-reader-1", "kafka-readers", INPUT),
        KafkaConsumer(round, "kafka-reader-2", "kafka-readers", INPUT),
        KafkaIncrementalConsumer(round, "kafka-incremental-1"),
        KafkaIncrementalConsumer(round, "kafka-incremental-2"),
        KafkaConsumer(round, "kafka-auditor", "kafka-auditors", OUTPUT),
        KafkaConsumer(round, "kafka-packed-reader", "kafka-packed-readers", PACKED),
        KafkaFollower(round, "kafka-follower", "kafka-follower", INPUT),
        KafkaTransformer(round, "kafka-transformer-1", outputs=[0, 1]),
        KafkaTransformer(round, "kafka-transformer-2", outputs=[2, 3]),
    ]
