"""Many idempotent Kafka producers whose batches share a commit, with duplicates, gaps and fenced epochs among them."""

import dataclasses

import kafka_wire
from combined_cluster import REQUEST_TIMEOUT
from combined_rules import INPUT
from combined_workloads import SOCKET_TIMEOUT, Unavailable, Workload, partitions_of
from history import Operation

PRODUCERS = 9
OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH = 45, 47
RETRIABLE = 3, 5, 6, 7, 14, 15, 19, 20, 56


@dataclasses.dataclass
class Batch:
    producer: int
    partition: int
    epoch: int
    sequence: int
    payload: bytes
    write: Operation = None  # until it is acknowledged
    offset: int = None

    def request(self):
        numbers = dict(producer_id=self.producer, producer_epoch=self.epoch, base_sequence=self.sequence)
        batch = kafka_wire.encode_batch([(None, self.payload.decode())], **numbers)
        topic = {"name": INPUT, "partition_data": [{"index": self.partition, "records": batch}]}
        return dict(acks=-1, timeout_ms=int(REQUEST_TIMEOUT * 1000), topic_data=[topic])


class Crowd(Workload):
    """Sends the batches of all its producers in one TCP write, and repeats each until it is acknowledged."""

    pause = 0.4

    def __init__(self, round, name):
        super().__init__(round, name)
        self.latest = []  # the last batch of each producer

    def connect(self):
        return kafka_wire.Client(self.any_broker(), timeout=SOCKET_TIMEOUT)

    def new_batch(self, producer, partition, epoch, sequence):
        write, payload = self.new_write((INPUT, partition), b"x")
        write.client = f"{self.name}-{producer}"
        return Batch(producer, partition, epoch, sequence, payload, write)

    def add_producer(self):
        response = self.connection.call("init_producer_id", 4, transactional_id=None)
        if response["error_code"]:
            raise Unavailable(response)
        partition = self.random.choice(partitions_of(INPUT))[1]
        self.latest.append(self.new_batch(response["producer_id"], partition, 1, 0))

    def intruder_after(self, stored):
        """A batch that must not be stored, and its error code. C12 notices the payload if it is."""
        return self.random.choice(
            [
                (stored, 0),
                (
                    dataclasses.replace(stored, sequence=stored.sequence + 10**6, payload=b"<gap>"),
                    OUT_OF_ORDER_SEQUENCE_NUMBER,
                ),
                (dataclasses.replace(stored, epoch=stored.epoch - 1, payload=b"<fenced>"), INVALID_PRODUCER_EPOCH),
            ]
        )

    def step(self):
        while len(self.latest) < PRODUCERS:
            self.add_producer()
        sent = []
        for index, batch in enumerate(self.latest):
            if not batch.write:
                if self.random.random() < 0.2:
                    sent.append(self.intruder_after(batch))
                numbers = (batch.epoch + 1, 0) if self.random.random() < 0.1 else (batch.epoch, batch.sequence + 1)
                self.latest[index] = self.new_batch(batch.producer, batch.partition, *numbers)
            sent.append((self.latest[index], 0))
        frames = [self.connection.frame("produce", 9, batch.request()) for batch, _ in sent]
        self.connection.socket.sendall(b"".join(frames))
        for batch, expected in sent:
            self.settle(batch, expected, self.connection.finish()["responses"][0]["partition_responses"][0])

    def settle(self, batch, expected, response):
        if response["error_code"] in RETRIABLE:
            raise Unavailable(response)
        assert response["error_code"] == expected, (batch, response)
        if batch.write:
            self.record(batch.write, offset=response["base_offset"])
            batch.write, batch.offset = None, response["base_offset"]
        elif expected == 0:
            assert response["base_offset"] == batch.offset, (batch, response)
            self.round.coverage["duplicates in a shared commit"] += 1

    def finish(self):
        for batch in self.latest:
            if batch.write:
                self.record(batch.write, None, trouble="the round has ended")


def producers(round):
    return [Crowd(round, "crowd")]


def consumers(round):
    return []
