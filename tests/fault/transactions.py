#!/usr/bin/env -S PATH=${PWD}/build/python/bin:${PATH} python3
"""Fault checker for consume-transform-produce pipelines on several brokers.

Brokers, connections, PostgreSQL sessions and PostgreSQL itself are killed at random, and responses are lost.
Readers at both isolation levels and observers record what they see. Every input must then be in the output
exactly once, and the T invariants are checked on the history and the log. Some workers are Kafka clients, with
their own input and the same output. Two more clients save batches of events.

    tests/fault/transactions.py [--seconds N] [--seed N] [--workers N] [--kafka-workers N] [--brokers N]
"""

import collections
import threading
import time

import transactions_events
import transactions_kafka
from history import Operation
from transaction_rules import COMMITTED, UNCOMMITTED, Entry, Final, rules
from world import LOST, WAIT_SECONDS, Client, crs2, harness, run_checker

INPUTS, OUTPUTS = 3, 2
GROUP = "pipeline"
TIMEOUT = 3.0  # transaction timeout, in seconds
MAX_LAG = 200  # maximum lag per input partition, so that the workers can catch up at the end
SETTINGS = dict(
    client_request_timeout_ms=5000,
    transaction_timeout_ms=int(TIMEOUT * 1000),
    transaction_check_interval_ms=300,
    consumer_session_timeout_ms=3000,
    consumer_heartbeat_check_ms=500,
)


class Pipeline:
    """State that the clients share."""

    def __init__(self, world):
        self.world, self.sent, self.entries = world, set(), {}
        # The group's offset in each partition, as last seen by a worker. The Kafka workers' partitions come last.
        self.reached = [0] * (INPUTS + world.options.kafka_workers)
        self.calm = threading.Event()  # faults and input have stopped
        self.done = threading.Event()  # all writes have stopped

    def entry(self, record):
        """Returns a shared Entry for equal records, to save memory."""
        found = Entry(
            record.offset,
            record.payload,
            record.transactional_id.decode(),
            record.epoch,
            record.seq_num,
            record.transaction_marker.decode(),
        )
        return self.entries.setdefault(found, found)


class Rejected(Exception):
    def __init__(self, operation):
        super().__init__(operation.trouble)
        self.code, self.current = operation.trouble, operation.current


class Unknown(Rejected):
    """The outcome is unknown, or the error is retriable."""


class PipelineClient(Client):
    def __init__(self, pipeline, name):
        super().__init__(pipeline.world, name)
        self.pipeline = pipeline

    def call(self, command, fields, facts=None, read=None, loses_reply=False):
        """Returns the operation if it succeeded, and raises otherwise."""
        done = self.send(command.removesuffix("_INPUT"), fields, facts, read, command, loses_reply)
        if done.outcome != "OK":
            raise (Unknown if done.outcome is None else Rejected)(done)
        return done

    def retry(self, *arguments):
        while True:
            try:
                return self.call(*arguments)
            except Unknown:
                time.sleep(0.05)


# ---- producers ------------------------------------------------------------------------------------------


class Publisher(PipelineClient):
    """Publishes numbered records outside transactions, retrying each idempotently until it is acknowledged."""

    def __init__(self, pipeline, topic, partitions, pause, inputs=None):
        """`inputs`: the partitions' numbers in the history, if the topic is an input."""
        super().__init__(pipeline, f"publisher of {topic}")
        self.topic, self.partitions, self.pause, self.inputs = topic, partitions, pause, inputs

    def run(self):
        number = 0
        while not self.pipeline.calm.is_set():
            if self.inputs and number > min(self.pipeline.reached[index] for index in self.inputs) + MAX_LAG:
                time.sleep(self.pause)
                continue
            number += 1
            for partition in range(self.partitions):
                name = f"{self.topic}-{partition}-{number}"
                fields = dict(
                    topic=self.topic,
                    partition=partition,
                    producerId="publisher",
                    seqNum=number,
                    acks="all",
                    isIdempotent="true",
                    message=name,
                )
                if self.inputs:
                    self.retry("PUBLISH_INPUT", fields)
                    self.pipeline.sent.add(name)
                else:
                    self.retry(
                        "PUBLISH",
                        fields,
                        dict(partition=partition, payload=name.encode()),
                        lambda response: dict(offset=response.json["last_offset"]),
                    )
            time.sleep(self.pause)
        self.drop()


class Worker(PipelineClient):
    """A group member that transforms inputs in transactions. It sometimes aborts, stalls, ends a transaction twice,
    leaves the group, or abandons a transaction to a zombie.
    """

    allowed = (
        "member_not_found",
        "GEN_MISMATCH",
        "NOT_OWNER",
        "offset_regression",
        "producer_fenced",
        "producer_reinitialization_required",
        "transaction_publish_failed",
        "transaction_offsets_failed",
        "transaction_aborted",
        "transaction_already_committed",
    )

    def __init__(self, pipeline, name):
        super().__init__(pipeline, name)
        self.member, self.mine, self.position, self.lost_replies = None, [], {}, 0.03

    # A member of the group

    def read_assignment(self, response):
        found = response.ok_fields
        own = dict(member=found["member"], generation=int(found["generation"])) if "member" in found else {}
        return dict(own, assigned=response.partitions)

    def join(self):
        done = self.retry("JOIN_GROUP", dict(topic="in", group=GROUP, member=self.name), {}, self.read_assignment)
        self.member = dict(group=GROUP, topic="in", member=done.member, generation=done.generation)
        self.mine, self.position = done.assigned, {}

    def handle_error(self, problem):
        """After an error, refreshes the membership and the committed offsets."""
        self.position = {}
        if problem.code == "member_not_found":
            self.member = None
        elif problem.code == "GEN_MISMATCH" and self.member:
            self.member["generation"], self.mine = problem.current, []
            done = self.send("SYNC_GROUP", self.member, self.facts_of_member(), self.read_assignment)
            if done.outcome == "OK":
                self.mine = done.assigned  # otherwise the next heartbeat reports the mismatch again

    def facts_of_member(self):
        return {name: self.member[name] for name in ("group", "member", "generation")}

    def read(self, partition):
        if partition not in self.position:
            self.init()  # fence this worker's zombies before fetching the offset
            fetched = self.call(
                "FETCH_OFFSET",
                dict(topic="in", partition=partition, group=GROUP),
                dict(partition=partition),
                lambda response: dict(offset=int(response.ok_fields["offset"])),
            )
            self.position[partition] = self.pipeline.reached[partition] = fetched.offset
        fields = dict(
            topic="in",
            partition=partition,
            offset=self.position[partition],
            member=self.name,
            batch=self.random.randrange(1, 8),
        )
        return self.call("CONSUME_INPUT", fields, {}, lambda response: dict(records=response.batch.records)).records

    # The producer and its transaction

    def step(self, command, facts=None, read=None, **fields):
        return self.call(
            command,
            dict(fields, **self.session),
            dict(facts or {}, id=self.name, epoch=self.epoch),
            read,
            self.random.random() < self.lost_replies,
        )

    def init(self):
        done = self.retry(
            "INIT_PRODUCER_ID",
            dict(transactional_id=self.name),
            dict(id=self.name),
            lambda response: dict(epoch=int(response.ok_fields["epoch"]), session=response.ok_fields),
        )
        self.session, self.epoch = done.session, done.epoch

    def publish(self, records):
        requests = []
        for number, record in enumerate(records, 1):
            body = f"{record.payload.decode()} {self.name} {self.epoch} {number}"
            fields = dict(topic="out", message=body, seqNum=number)
            if self.random.random() < 0.5:
                fields["partition"] = number % OUTPUTS
            requests += [fields] * (2 if self.random.random() < 0.1 else 1)  # sometimes sent twice
        if self.random.random() < 0.5:
            requests = self.publish_pipelined(requests)
        for fields in requests:
            self.publish_with_retries(fields)

    def publish_pipelined(self, requests):
        """Pipelines the requests. Returns those whose outcome is unknown."""
        done = self.send_pipelined(
            "TXN_PUBLISH",
            [
                (
                    dict(fields, **self.session),
                    dict(payload=fields["message"].encode(), id=self.name, epoch=self.epoch),
                    self.read_partition,
                )
                for fields in requests
            ],
        )
        for operation in done:
            if operation.outcome not in ("OK", None):
                raise Rejected(operation)
        return [fields for fields, operation in zip(requests, done) if operation.outcome is None]

    def read_partition(self, response):
        return dict(partition=int(response.ok_fields["partition"]))

    def publish_with_retries(self, fields):
        for attempt in range(20):
            try:
                return self.step("TXN_PUBLISH", dict(payload=fields["message"].encode()), self.read_partition, **fields)
            except Unknown:
                if attempt == 19:
                    raise
                time.sleep(0.03)

    def end(self, result):
        """Retries END_TXN until it gets a response. Sometimes repeats it, with the same or the opposite result."""

        def read(response):
            return dict(state=response.ok_fields["state"], text=response.text)

        while True:
            try:
                self.step("END_TXN", dict(result=result), read, result=result)
                break
            except Unknown as problem:
                if problem.code == "transaction_commit_failed":
                    raise
                time.sleep(0.03)
        for again, likelihood in ((result, 0.1), ("abort" if result == "commit" else "commit", 0.05)):
            if self.random.random() < likelihood:
                try:
                    self.step("END_TXN", dict(result=again), read, result=again)
                except Rejected:
                    pass

    def transaction(self):
        partition = self.random.choice(self.mine)
        self.call("HEARTBEAT", self.member)
        records = self.read(partition)
        if not records:
            return time.sleep(0.02)
        self.init()
        self.step("BEGIN_TXN", dict(timeout=TIMEOUT))
        self.publish(records)
        is_calm = self.pipeline.calm.is_set()
        chance = 1 if is_calm else self.random.random()
        if chance < 0.05:
            return self.abandon("abort")  # a commit without the offsets would be a client bug
        after = records[-1].offset + 1
        self.step(
            "SEND_OFFSETS_TO_TXN",
            dict(self.facts_of_member(), offsets={partition: after}),
            None,
            offsets=f"P{partition}:{after}",
            **self.member,
        )
        if chance < 0.1:
            return self.abandon("commit")
        if not is_calm and self.random.random() < 0.1:
            # Meanwhile the group may rebalance, or the transaction time out.
            time.sleep(self.random.choice([0.2, 0.5, 1.0, TIMEOUT]))
        if chance < 0.2:
            return self.end("abort")
        self.position.pop(partition)
        self.end("commit")
        self.position[partition] = self.pipeline.reached[partition] = after

    def abandon(self, result):
        self.position = {}
        if self.random.random() < 0.5:
            zombie = Zombie(self.pipeline, self, result)
            self.world.start([zombie.run])

    def run(self):
        while not self.pipeline.done.is_set():
            try:
                if self.member is None:
                    self.join()
                if self.mine:
                    self.transaction()
                else:
                    time.sleep(0.05)
                    self.call("HEARTBEAT", self.member)
            except Rejected as problem:
                self.handle_error(problem)
                time.sleep(0.02)
            if self.random.random() < 0.02:
                self.drop()
            if self.member and self.random.random() < 0.05 and not self.pipeline.calm.is_set():
                self.send("LEAVE_GROUP", self.member, self.facts_of_member())
                self.member = None
        self.drop()


class Zombie(Worker):
    """Sends delayed requests with an old epoch, as a slow network would, possibly after the next epoch has begun."""

    def __init__(self, pipeline, worker, result):
        super().__init__(pipeline, worker.name)
        self.random.seed(f"zombie {worker.name} {worker.epoch}")
        self.session, self.epoch, self.result = worker.session, worker.epoch, result

    def run(self):
        time.sleep(self.random.uniform(0.0, 1.0))
        body = f"zombie {self.name} {self.epoch}"
        try:
            self.publish_with_retries(dict(topic="out", message=body, seqNum=1000))
        except Rejected:
            pass
        try:
            self.step(
                "END_TXN",
                dict(result=self.result),
                lambda response: dict(state=response.ok_fields["state"], text=response.text),
                result=self.result,
            )
        except Rejected:
            pass
        self.drop()


# ---- observers ------------------------------------------------------------------------------------------


class Reader(PipelineClient):
    """Repeatedly reads the output from a random offset to its end, at both isolation levels."""

    def bounds(self, partition):
        def read(response):
            words = response.ok_fields["offsets"].split(":")
            return {name: int(value) for name, value in (word.split("=") for word in words[1:])}

        return self.call("LIST_OFFSETS", dict(topic="out", partition=partition), dict(partition=partition), read)

    def consume(self, partition, start, isolation, **more):
        return self.call(
            "CONSUME",
            dict(topic="out", partition=partition, offset=start, member="m", isolation=isolation, **more),
            dict(partition=partition, start=start, isolation=isolation),
            lambda response: dict(seen=[self.pipeline.entry(r) for r in response.batch.records]),
        ).seen

    def all(self, partition, start, isolation, **more):
        found = []
        while seen := self.consume(partition, start, isolation, **more):
            found += seen
            start = seen[-1].offset + 1
        return found

    def read_all(self, isolation):
        """Returns all records of each output partition."""

        def everything():
            try:
                return {partition: self.all(partition, 0, isolation) for partition in range(OUTPUTS)}
            except Unknown:
                return None

        return harness.wait_until(everything, WAIT_SECONDS, 0.1, "reading it all")

    def run(self):
        while not self.pipeline.done.is_set():
            try:
                partition = self.random.randrange(OUTPUTS)
                end = self.bounds(partition).latest
                isolation = self.random.choice([COMMITTED, UNCOMMITTED])
                back = self.random.randrange(1000 if isolation == COMMITTED else 200)
                start = 0 if self.random.random() < 0.05 else max(end - back, 0)
                more = self.random.choice([{}, {}, {"batch": self.random.randrange(1, 20)}, {"wait_ms": 100}])
                self.all(partition, start, isolation, **more)
                self.bounds(partition)
                time.sleep(self.random.random() * 0.1)
            except Unknown:
                time.sleep(0.05)
            if self.random.random() < 0.1:
                self.drop()
        self.drop()


class Streamer(PipelineClient):
    """Reads an output partition with STREAM, and resumes after a disconnect."""

    def __init__(self, pipeline, partition, isolation):
        super().__init__(pipeline, f"stream {partition} {isolation}")
        self.partition, self.isolation, self.position = partition, isolation, 0

    def run(self):
        while not self.world.stopping.is_set():
            if not self.connect():
                continue
            try:
                self.connection.send(
                    "STREAM",
                    dict(
                        topic="out",
                        partition=self.partition,
                        group=self.name.replace(" ", "-"),
                        offset=self.position,
                        isolation=self.isolation,
                    ),
                )
                self.connection.sock.settimeout(0.5)
                while self.receive_frame():
                    pass
            except LOST:
                pass
            self.drop()
        self.drop()

    def receive_frame(self):
        """Receives one frame. Returns False when the stream has ended."""
        operation = Operation("STREAM", partition=self.partition, isolation=self.isolation, start=self.position)
        try:
            frame = self.connection.recv()
        except TimeoutError:
            return not self.world.stopping.is_set()
        if frame.status == crs2.OK and frame.payload:
            seen = [self.pipeline.entry(r) for r in frame.batch.records]
            self.world.history.end(operation, "OK", seen=seen)
            self.position = seen[-1].offset + 1
        elif frame.status == crs2.ERROR:
            error = crs2.decode_error(frame.payload)
            if not error.retryable:
                self.world.faults.append(f"{operation}: {error}")
        return frame.status == crs2.OK


class Observer(PipelineClient):
    """Polls committed offsets, transaction states and the last stable offset."""

    allowed = ("transaction_not_found", "group_not_found")

    def poll(self):
        operations = [Operation("STABLE", partition=n) for n in range(OUTPUTS)]
        rows = harness.sql(
            self.world.dsn,
            "SELECT stable_offset, end_offset FROM pgcursus.partitions" " WHERE topic = 'out' ORDER BY partition",
        )
        for operation, (stable, end) in zip(operations, rows):
            self.world.history.end(operation, "OK", stable=int(stable), end=int(end))

    def run(self):
        checked_at = 0.0
        while not self.pipeline.done.is_set():
            try:
                if time.monotonic() > checked_at + 0.3:
                    checked_at = time.monotonic()
                    self.poll()
                partition, id = self.random.randrange(INPUTS), f"w{self.random.randrange(self.world.options.workers)}"
                self.send(
                    "FETCH_OFFSET",
                    dict(topic="in", partition=partition, group=GROUP),
                    dict(partition=partition),
                    lambda response: dict(offset=int(response.ok_fields["offset"])),
                )
                self.send(
                    "TXN_STATUS",
                    dict(transactional_id=id),
                    dict(id=id),
                    lambda response: dict(state=response.ok_fields["state"]),
                )
            except RuntimeError:  # PostgreSQL may be down
                pass
            time.sleep(0.02)
        self.drop()


# ---- a run ----------------------------------------------------------------------------------------------


def committed_offsets(world):
    """Input partition -> (committed, lag)."""
    rows = harness.sql(
        world.dsn,
        f"SELECT partition + CASE topic WHEN 'in' THEN 0 ELSE {INPUTS} END, coalesce(committed, 0), lag"
        f" FROM pgcursus.group_lag WHERE \"group\" IN ('{GROUP}', '{transactions_kafka.GROUP}')",
    )
    return {int(row[0]): (int(row[1]), int(row[2])) for row in rows}


def transaction_rows(world):
    """Omits the writers of events, which have their own rule."""
    rows = harness.sql(
        world.dsn,
        "SELECT transactional_id, producer_epoch, state, coalesce(messages, -1), offsets"
        " FROM pgcursus.transactions WHERE begun_at IS NOT NULL AND transactional_id NOT LIKE 'e%'",
    )
    return {(row[0], int(row[1])): (row[2], int(row[3]), int(row[4])) for row in rows}


def is_caught_up(world):
    found = committed_offsets(world)
    return len(found) == INPUTS + world.options.kafka_workers and all(lag == 0 for _, lag in found.values())


def committed(world, prefix=""):
    return sum(o.state == "committed" and o.id.startswith(prefix) for o in world.history.of("END_TXN"))


def work(world):
    pipeline = Pipeline(world)
    with world.brokers[0].client() as client:
        client.call("CREATE", topic="in", partitions=INPUTS)
        client.call("CREATE", topic="out", partitions=OUTPUTS)
        client.call("CREATE", topic=transactions_kafka.INPUT, partitions=world.options.kafka_workers)
        client.call("CREATE", topic=transactions_events.TOPIC, partitions=2, event_sourcing="true")
    kafka_inputs = range(INPUTS, INPUTS + world.options.kafka_workers)
    publishers = [
        Publisher(pipeline, "in", INPUTS, 0.02, range(INPUTS)),
        Publisher(pipeline, "out", OUTPUTS, 0.1),
        Publisher(pipeline, transactions_kafka.INPUT, len(kafka_inputs), 0.02, kafka_inputs),
    ]
    writers = [transactions_events.BatchWriter(world, f"e{n}", pipeline.calm) for n in range(2)]
    publishers += writers
    clients = [Worker(pipeline, f"w{n}") for n in range(world.options.workers)]
    clients += [transactions_kafka.KafkaWorker(pipeline, n, INPUTS, OUTPUTS, TIMEOUT) for n in range(len(kafka_inputs))]
    kafka_reader = transactions_kafka.KafkaReader(pipeline, OUTPUTS)
    clients.append(kafka_reader)
    clients += [Reader(pipeline, f"reader {n}") for n in range(2)] + [Observer(pipeline, "observer")]
    streams = [Streamer(pipeline, n, isolation) for n in range(OUTPUTS) for isolation in (COMMITTED, UNCOMMITTED)]
    publishing, working = world.start([p.run for p in publishers]), world.start([p.run for p in clients])
    streaming = world.start([s.run for s in streams])
    world.inject_faults(
        lambda: committed(world) > 20 and len(world.kills) == 4, ["brokers", "sessions", "connections", "PostgreSQL"]
    )
    pipeline.calm.set()
    world.join(publishing)
    world.expect(lambda: is_caught_up(world), "the end of the input")
    # Abandoned transactions time out.
    world.expect(
        lambda: all(state in ("committed", "aborted") for state, *_ in transaction_rows(world).values()),
        "the end of the last transaction (T10, T11)",
    )
    pipeline.done.set()
    world.join(working)
    reader = Reader(pipeline, "final")
    log, visible = reader.read_all(UNCOMMITTED), reader.read_all(COMMITTED)
    reader.drop()
    ends = {UNCOMMITTED: log, COMMITTED: visible}
    world.expect(
        lambda: all(s.position > ends[s.isolation][s.partition][-1].offset for s in streams), "the end of the streams"
    )
    world.stopping.set()
    world.join(streaming)
    kafka_reader.resolve(log)
    final = Final(
        log, visible, transaction_rows(world), {p: at for p, (at, _) in committed_offsets(world).items()}, pipeline.sent
    )
    counts = collections.Counter(f"{o.kind} {o.isolation or ''}".strip() for o in world.history.of("CONSUME", "STREAM"))
    world.notes.append(
        f"{len(pipeline.sent)} inputs, {sum(map(len, log.values()))} records in the output,"
        f" {committed(world)} commits completed, {committed(world, 'k')} of them over Kafka, {dict(counts)}"
    )
    return rules(world.history, final, slack=2 * harness.SLOWNESS) + [
        ("T12 a stream has whole batches of events", lambda: transactions_events.check_batches(writers)),
        ("the workload was large enough", lambda: check_volume(world)),
    ]


def check_volume(world):
    for prefix in "wk":
        assert committed(world, prefix) > 10, committed(world, prefix)
    assert len(world.kills) == 4, world.kills
    for kind in ("CONSUME", "STREAM"):
        for isolation in (COMMITTED, UNCOMMITTED):
            assert sum(o.isolation == isolation for o in world.history.of(kind)) > 5, f"{kind} {isolation}"
    for kind in ("LIST_OFFSETS", "FETCH_OFFSET", "TXN_STATUS", "STABLE"):
        assert len(world.history.of(kind)) > 5, kind


if __name__ == "__main__":
    run_checker(__doc__, SETTINGS, work, {"--workers": 3, "--kafka-workers": 2})
