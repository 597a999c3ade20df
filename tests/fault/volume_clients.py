"""The clients of volume.py. Each runs in a thread of its own, and reports what it sees to a ledger of volume_rules.py."""

import collections
import syslog
import threading
import time

import confluent_kafka
import psycopg

import harness
import volume_rules as rules

QUEUE = "workers"
MEMBERS = 2
WORKERS = 2
JOBS_PER_TAKE = 20
PAUSE = 0.1  # seconds, after a poll that did not fill its batch


def common_settings(address):
    return {"bootstrap.servers": address, "log_level": syslog.LOG_NOTICE}


def new_consumer(address, group, **settings):
    return confluent_kafka.Consumer(
        {**common_settings(address), "group.id": group, "auto.offset.reset": "earliest", **settings}
    )


def replay(address, topic, partition):
    """Returns the (offset, key, value) of all records of a partition."""
    consumer = new_consumer(address, "replay", **{"enable.partition.eof": True, "enable.auto.commit": False})
    consumer.assign([confluent_kafka.TopicPartition(topic, partition, confluent_kafka.OFFSET_BEGINNING)])
    records = []
    try:
        while True:
            message = consumer.poll(10 * harness.SLOWNESS)
            if message is None:
                raise TimeoutError(f"could not read {topic}/{partition} to its end")
            if not message.error():
                records.append((message.offset(), message.key(), message.value()))
            elif message.error().code() == confluent_kafka.KafkaError._PARTITION_EOF:
                return records
            else:
                raise confluent_kafka.KafkaException(message.error())
    finally:
        consumer.close()


class Clients:
    """An idempotent producer, a consumer group, a session that publishes jobs, and the queue's workers."""

    def __init__(self, run, address, dsn):
        self.run = run
        self.records = rules.RecordLedger()
        self.jobs = rules.JobLedger(run.ticks * rules.JOBS.per_tick)
        self.errors = rules.Violations()
        self.sent = collections.Counter()  # by topic and partition
        self.began = None
        self._settled = [0] * WORKERS
        self._is_stopping = threading.Event()
        self._threads = []
        self._producer = confluent_kafka.Producer(
            {
                **common_settings(address),
                "enable.idempotence": True,
                "linger.ms": 50,  # a tick's records for a partition form one batch
                "queue.buffering.max.messages": 1_000_000,
                "on_delivery": self._on_delivery,
            }
        )
        self._members = [new_consumer(address, "readers") for _ in range(MEMBERS)]
        self._publisher = psycopg.connect(dsn, autocommit=True)
        self._workers = [psycopg.connect(dsn, autocommit=True) for _ in range(WORKERS)]

    def start(self):
        """Waits for the group's assignment first, so that the run has no rebalance."""
        for member in self._members:
            member.subscribe([topic.name for topic in rules.KAFKA_TOPICS])
        harness.wait_until(self._is_group_stable, what="the group's assignment")
        for topic in rules.KAFKA_TOPICS:
            self._producer.list_topics(topic.name, 10 * harness.SLOWNESS)
        self.began = time.monotonic()
        self._start_thread(self._produce)
        self._start_thread(self._repeat, self._consume)
        self._start_thread(self._on_each_tick, self._publish_jobs)
        for number in range(WORKERS):
            self._start_thread(self._repeat, self._work, number)

    def stop(self):
        self._is_stopping.set()
        for thread in self._threads:
            thread.join(10 * harness.SLOWNESS)
        self._producer.purge()
        for client in self._producer, *self._members, self._publisher, *self._workers:
            client.close()

    def consumed_records(self):
        return sum(list(self.records.consumed.values()))  # the copy is atomic

    def settled_jobs(self):
        return sum(self._settled)

    def have_finished(self):
        has_all_records = self.consumed_records() >= self.run.ticks * rules.RECORDS_PER_TICK
        return has_all_records and self.settled_jobs() >= self.run.ticks * rules.JOBS.per_tick

    def _is_group_stable(self):
        for member in self._members:
            member.poll(0)
        counts = [len(member.assignment()) for member in self._members]
        return all(counts) and sum(counts) == sum(topic.partitions for topic in rules.KAFKA_TOPICS)

    def _start_thread(self, target, *arguments):
        self._threads.append(threading.Thread(target=target, args=arguments, daemon=True))
        self._threads[-1].start()

    def _attempt(self, step, *arguments):
        """An error fails the run, but the client continues, so that the levels are still measured."""
        try:
            step(*arguments)
        except Exception as error:
            self.errors.add(f"{step.__name__} at {time.monotonic() - self.began:.0f} s: {error!r}")
            time.sleep(PAUSE)

    def _repeat(self, step, *arguments):
        while not self._is_stopping.is_set():
            self._attempt(step, *arguments)

    def _on_each_tick(self, step):
        """The schedule is fixed, so a client that was held up catches up."""
        for tick in range(self.run.ticks):
            if self._is_stopping.wait(self.began + tick / self.run.ticks_per_second - time.monotonic()):
                return
            self._attempt(step, tick)

    # ---- records

    def _produce(self):
        self._on_each_tick(self._send_records)
        while len(self._producer) > 0 and not self._is_stopping.is_set():
            self._producer.poll(PAUSE)

    def _send_records(self, tick):
        self._producer.poll(0)
        for topic in rules.KAFKA_TOPICS:
            count = topic.per_tick // topic.partitions
            for partition in range(topic.partitions):
                for offset in range(tick * count, (tick + 1) * count):
                    value = rules.value_of(topic.name, partition, offset)
                    self._producer.produce(topic.name, value, rules.key_of(offset), partition)
                self.sent[topic.name, partition] += count

    def _on_delivery(self, error, message):
        if error:
            self.errors.add(f"could not produce to {message.topic()}: {error}")
        else:
            self.records.acknowledge(message.topic(), message.partition(), message.offset())

    def _consume(self):
        for member in self._members:
            for message in member.consume(20_000, 0):
                if message.error():
                    self.errors.add(f"could not consume: {message.error()}")
                else:
                    place = message.topic(), message.partition(), message.offset()
                    self.records.consume(*place, message.key(), message.value())
        time.sleep(PAUSE)

    # ---- jobs

    def _publish_jobs(self, tick):
        numbers = range(tick * rules.JOBS.per_tick, (tick + 1) * rules.JOBS.per_tick)
        self._publisher.execute(
            "SELECT pgcursus.publish(%s, key => NULL::text, payload => job) FROM unnest(%s::bytea[]) AS job",
            [rules.JOBS.name, [rules.payload_of(number) for number in numbers]],
        )

    def _work(self, worker):
        session = self._workers[worker]
        jobs = session.execute(
            "SELECT receipt, payload, delivery FROM pgcursus.take(%s, %s, %s)", [QUEUE, rules.JOBS.name, JOBS_PER_TAKE]
        ).fetchall()
        succeeded = {}  # the numbers of the jobs, by receipt
        for receipt, payload, delivery in jobs:
            number = self.jobs.deliver(payload, delivery)
            if rules.always_fails(number) or delivery < rules.attempts_of(number):
                session.execute("SELECT pgcursus.retry(%s, error => 'failed')", [receipt])
                if delivery == rules.MAX_ATTEMPTS:
                    self._settled[worker] += 1
            else:
                succeeded[receipt] = number
        if succeeded:
            session.execute("SELECT pgcursus.acknowledge(VARIADIC %s::text[])", [list(succeeded)])
            for number in succeeded.values():
                self.jobs.complete(number)
            self._settled[worker] += len(succeeded)
        if len(jobs) < JOBS_PER_TAKE:
            time.sleep(PAUSE * self.run.slowdown)
