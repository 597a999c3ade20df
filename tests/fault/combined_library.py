"""The workloads of combined.py that use libpgcursus. Each has one session for the whole round, and retries nothing itself."""

import contextlib
import time

from combined_rules import INPUT, LIBRARY_TRANSFORMERS, OUTPUT
from combined_workloads import SOCKET_TIMEOUT, TOPICS, Workload, partitions_of, value_of
from library_driver import Failure, Library, build

# Shorter than some faults, so that the library also gives up, and has to continue afterwards.
RETRY_MS = 4000
MALFORMED_HEADERS = bytes([0, 0, 0, 1])  # a count, and no header
OWN_OUTPUT = TOPICS[OUTPUT].partitions - 1  # see KafkaTransformer


class LibraryClient(Workload):
    pause = 0.1

    def connect(self):
        self.library = Library()
        brokers = ",".join(
            proxy.address for proxy in self.random.sample(self.cluster.proxies, len(self.cluster.proxies))
        )
        settings = dict(timeout_ms=SOCKET_TIMEOUT * 1000, retry_ms=RETRY_MS, compression=self.random.randrange(4))
        self.library.call("open_session", brokers=brokers, **settings)
        self.open()
        return self.library

    def open(self):
        raise NotImplementedError

    def disconnect(self):
        """The handles stay usable after any failure."""

    def finish(self):
        if self.connection:
            self.library.close()

    def is_expected(self, error):
        return isinstance(error, Failure) and (error.is_retryable or error.result in ("ABORTED", "TIMEOUT"))


class LibraryProducer(LibraryClient):
    """Has several batches of each partition in flight. Some records are invalid, and some children close its handles."""

    pause = 0.3

    def open(self):
        self.library.call("open_producer", batch_records=2)

    def step(self):
        writes = {}
        try:
            for _ in range(self.random.randint(1, 12)):
                write, payload = self.new_write(self.random.choice(partitions_of(INPUT)), self.random.randbytes(100))
                headers = MALFORMED_HEADERS if self.random.random() < 0.02 else b""
                self.library.produce(INPUT, payload, write.partition[1], headers=headers)
                writes[payload] = write
            if self.random.random() < 0.05:
                self.library.call("start_child")
                self.library.call("end_child")
        finally:
            self.flush(writes)

    def is_expected(self, error):
        return super().is_expected(error) or isinstance(error, Failure) and "headers" in error.text

    def flush(self, writes):
        try:
            self.library.call("flush")
        finally:
            while self.library.deliveries:
                delivery = self.library.deliveries.pop(0)
                outcome = {"STORED": "OK", "FAILED": "failed", "UNKNOWN": None}[delivery.outcome]
                self.record(writes.pop(delivery.payload), outcome, offset=delivery.offset if outcome == "OK" else None)
            assert not writes, f"no outcome was reported for {writes}"


class LibraryConsumer(LibraryClient):
    group, topic = "library-readers", INPUT

    def __init__(self, round, name, streams=False):
        super().__init__(round, name)
        self.streams = streams

    def open(self):
        options = dict(streams=int(self.streams), heartbeat_interval_ms=1000)
        self.library.call("open_consumer", group=self.group, topics=self.topic, **options)

    def poll(self):
        read = self.begin("READ", group=self.group)
        records = self.library.poll(max_records=self.random.choice((5, 500, 500)), timeout_ms=500)
        if records:
            read.partition = self.topic, records[0].partition
            self.record_read(read, [(record.offset, record.payload) for record in records])
        return records

    def step(self):
        if self.poll() and self.random.random() < 0.3:
            self.library.call(self.random.choice(("commit", "commit_async")))

    def finish(self):
        if self.connection:
            with contextlib.suppress(Failure):
                self.library.call("commit")
        super().finish()


class LibraryTransformer(LibraryConsumer):
    """Consume-transform-produce, beside the Kafka transformers."""

    group, pause = LIBRARY_TRANSFORMERS, 0.05

    def open(self):
        super().open()
        self.library.call("open_producer", transactional_id=self.name)

    def step(self):
        records = self.poll()
        if not records:
            return
        values = [f"{self.new_label()}<{value_of(r.payload)}@{r.offset}/{self.group}" for r in records]
        transaction, outcome = self.begin("TRANSACTION", values=values, change=values[0]), "failed"
        try:
            self.write(values)
            if self.random.random() > 0.15:
                transaction.began = time.monotonic()
                self.library.call("commit_transaction")
                outcome = "OK"
            else:
                self.library.call("abort_transaction")
        except Failure as failure:
            transaction.trouble, outcome = str(failure), None if failure.result == "TIMEOUT" else "failed"
            raise
        finally:
            self.library.deliveries.clear()
            self.record(transaction, outcome)

    def write(self, values):
        self.library.call("begin_transaction")
        with contextlib.suppress(Failure):  # the commit reports it
            for value in values:
                self.library.produce(OUTPUT, value.encode(), OWN_OUTPUT)
        time.sleep(self.random.uniform(0, 0.3))  # so that faults find an open transaction

    def finish(self):
        LibraryClient.finish(self)


def producers(round):
    build()  # before the threads start
    return [LibraryProducer(round, "library")]


def consumers(round):
    return [
        LibraryConsumer(round, "library-polls"),
        LibraryConsumer(round, "library-streams", streams=True),
        LibraryTransformer(round, "library-transformer-1"),
        LibraryTransformer(round, "library-transformer-2"),
    ]
