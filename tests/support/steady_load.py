"""A light load that verifies its records while brokers are replaced. `SteadyLoad` runs this file as a program.

Its clients are an idempotent Kafka producer and a consumer group of two. With a database, there are also a CRS2 producer
and consumer, SQL sessions that publish, listen and take with prepared statements, and a Python worker.

For each line of input, the program waits until every consumer has a new record, and prints the longest pauses since the
previous line. At the end of the input, it prints the errors, and the records that were lost, repeated or reordered.
"""

import contextlib
import json
import os
import select
import shlex
import subprocess
import sys
import threading
import time
import traceback

import psycopg
from harness import ROOT, SLOWNESS, die_with_parent, wait_until

PARTITIONS = 6
INTERVAL = 0.1  # seconds between the records of a sequence
TIMEOUT = 30 * SLOWNESS  # seconds; longer than any outage in the tests


def start_locally(command, environment, **options):
    environment = os.environ | environment
    return subprocess.Popen(command, shell=True, env=environment, text=True, preexec_fn=die_with_parent, **options)


class SteadyLoad:
    """Runs the load during a `with` block, and then verifies it.

    `kafka` has librdkafka's settings, `cli` is the command `pgcursus` with its connection options, and `start` starts a
    shell command.
    """

    def __init__(self, topic, kafka, cli=None, dsn=None, start=start_locally):
        command = shlex.join([sys.executable, "-B", __file__, json.dumps([topic, kafka, cli, dsn])])
        path = os.pathsep.join(map(str, [ROOT / "tests/support", ROOT / "client/python"]))
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.process = start(f"exec {command}", environment={"PYTHONPATH": path}, **pipes)

    def wait_for_progress(self):
        """Returns each kind of client's longest pause of writes since the previous call, in seconds."""
        print(file=self.process.stdin, flush=True)
        return self._read()

    def _read(self):
        line = self.process.stdout.readline()
        assert line, "the load has stopped; see its standard error"
        return json.loads(line)

    def __enter__(self):
        self.wait_for_progress()
        return self

    def __exit__(self, error, *_):
        with self.process:
            if error:
                self.process.kill()
                return
            self.wait_for_progress()
            self.process.stdin.close()
            problems = self._read()
            assert not problems, problems
        assert self.process.returncode == 0


# ---- the program ---------------------------------------------------------------------------------

errors, threads = [], []
stop_writing, stop_reading = threading.Event(), threading.Event()


def in_thread(function):
    """Starts a client. Its exception ends the program."""

    def run():
        try:
            function()
        except BaseException:
            traceback.print_exc()
            os._exit(1)

    threads.append(threading.Thread(target=run, daemon=True))
    threads[-1].start()


class Sequence:
    """The numbers from 0, which a client writes to one partition."""

    def __init__(self, client, is_ordered=True):
        self.client, self.is_ordered = client, is_ordered
        self.sent, self.received = 0, []
        self.written_at, self.longest_pause = time.monotonic(), 0

    def write_with(self, write):
        @in_thread
        def _():
            while not stop_writing.wait(INTERVAL):
                self.sent += 1
                write(self.sent - 1)

    def note_write(self):
        now = time.monotonic()
        self.longest_pause = max(self.longest_pause, now - self.written_at)
        self.written_at = now

    def problems(self):
        numbers = self.received if self.is_ordered else sorted(self.received)
        if lost := sorted(set(range(self.sent)) - set(numbers)):
            yield f"{self.client}: lost {lost[:20]}"
        if repeated := [b for a, b in zip(numbers, numbers[1:]) if b <= a]:
            yield f"{self.client}: repeated or reordered {repeated[:20]}"


def start_kafka(topic, settings):
    from confluent_kafka import Consumer, Producer
    from confluent_kafka.admin import AdminClient, NewTopic

    sequences, assigned = [Sequence("Kafka") for _ in range(PARTITIONS)], {}

    def consume():
        consumer = Consumer(settings | {"group.id": topic, "auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
        while not stop_reading.is_set():
            assigned[consumer] = len(consumer.assignment())
            for message in consumer.consume(500, 0.2):
                if message.error():
                    errors.append(f"Kafka consumer: {message.error()}")
                else:
                    sequences[message.partition()].received.append(int(message.value()))
        consumer.close()

    def note_delivery(error, message):
        if error:
            errors.append(f"Kafka producer: {error}")
        else:
            sequences[message.partition()].note_write()

    admin = AdminClient(settings)
    admin.create_topics([NewTopic(topic, PARTITIONS)])[topic].result(TIMEOUT)
    for _ in range(2):
        in_thread(consume)
    wait_until(lambda: list(assigned.values()) == [PARTITIONS // 2] * 2, TIMEOUT, what="the end of the rebalance")

    # Idempotence is the default of the Java client, but not of librdkafka.
    producer = Producer(settings | {"enable.idempotence": True, "on_delivery": note_delivery})
    for partition, sequence in enumerate(sequences):
        sequence.write_with(lambda number, partition=partition: producer.produce(topic, str(number), None, partition))

    @in_thread
    def poll():
        while not stop_reading.is_set():
            producer.poll(INTERVAL)
        assert producer.flush(TIMEOUT) == 0

    return sequences


def read_output(command, receive, **environment):
    """Passes each line of a command's output to `receive`, until the load ends."""
    process = start_locally(f"exec {command}", environment, stdout=subprocess.PIPE)

    @in_thread
    def read():
        for line in process.stdout:
            receive(line)
        assert stop_reading.is_set(), f"{command} has exited"

    @in_thread
    def stop():
        stop_reading.wait()
        process.terminate()


def start_crs2(topic, cli):
    """The producer does not print acknowledgements, so a pause lasts until the consumer has the next record."""
    sequence = Sequence("CRS2")

    def receive(line):
        sequence.note_write()
        sequence.received.append(int(line))

    subprocess.run(f"{cli} topic create {topic} --partitions=1", shell=True, check=True, stdout=subprocess.DEVNULL)
    producer = start_locally(f"exec {cli} produce {topic}", {}, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    sequence.write_with(lambda number: print(number, file=producer.stdin, flush=True))
    read_output(f"{cli} consume {topic}", receive)

    @in_thread
    def stop():
        stop_reading.wait()
        producer.stdin.close()
        assert producer.wait() == 0

    return sequence


def connect(dsn):
    return psycopg.connect(dsn, autocommit=True, prepare_threshold=0)


def start_sql(topic, dsn):
    sequence, publisher, listener, worker = Sequence("SQL"), connect(dsn), connect(dsn), connect(dsn)

    def publish(number):
        publisher.execute("SELECT pgcursus.publish(%s, payload => %s::text)", [topic, str(number)])
        sequence.note_write()

    publisher.execute("SELECT pgcursus.create_topic(%s, 1)", [topic])
    listener.execute("SELECT pgcursus.listen(%s)", [topic])
    sequence.write_with(publish)

    @in_thread
    def take_when_notified():
        take = "SELECT receipt, payload, delivery FROM pgcursus.take(%s, %s, 100)"
        while not stop_reading.is_set():
            if not select.select([listener], [], [], INTERVAL)[0]:
                continue
            listener.execute("SELECT")  # reads the notifications
            while jobs := worker.execute(take, [topic, topic]).fetchall():
                for receipt, payload, delivery in jobs:
                    assert delivery == 1, "an SQL job has lost an attempt"
                    assert worker.execute("SELECT pgcursus.acknowledge(%s)", [receipt]).fetchone() == (1,)
                    sequence.received.append(int(payload))

    return sequence


def start_python(dsn):
    import steady_tasks

    sequence, db = Sequence("Python", is_ordered=False), connect(dsn)

    def enqueue(number):
        steady_tasks.report.enqueue(db, number)
        sequence.note_write()

    def receive(line):
        number, attempt = map(int, line.split())
        assert attempt == 1, "a Python job has lost an attempt"
        sequence.received.append(number)

    steady_tasks.queue.create(db)
    read_output(f"{sys.executable} -B -m pgcursus worker steady_tasks --concurrency=4", receive, DATABASE_URL=dsn)
    sequence.write_with(enqueue)
    return sequence


def report(sequences):
    for _ in sys.stdin:
        for sequence, number in [(each, each.sent) for each in sequences]:
            wait_until(lambda: number in sequence.received, TIMEOUT, what=f"a new record of {sequence.client}")
        pauses = {}
        for sequence in sequences:
            pauses[sequence.client] = max(pauses.get(sequence.client, 0), round(sequence.longest_pause, 1))
            sequence.longest_pause = 0
        print(json.dumps(pauses), flush=True)

    stop_writing.set()
    with contextlib.suppress(AssertionError):  # problems() names the missing records
        wait_until(lambda: all(len(set(each.received)) == each.sent for each in sequences), TIMEOUT)
    stop_reading.set()
    for thread in threads:
        thread.join()
    print(json.dumps(errors[:20] + [problem for each in sequences for problem in each.problems()]), flush=True)


def main(topic, kafka, cli, dsn):
    sequences = [start_crs2(f"{topic}-crs2", cli), start_sql(f"{topic}-sql", dsn), start_python(dsn)] if dsn else []
    report(start_kafka(topic, kafka) + sequences)


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
