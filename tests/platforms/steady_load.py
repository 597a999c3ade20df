"""An idempotent producer and a consumer group of two: `steady_load.py TOPIC SETTINGS`, with librdkafka's settings as JSON.

For each line of input, prints the number of records so far, once a new record of every partition has been consumed. At the
end of the input, prints as JSON the records that failed, or were lost, repeated or reordered.
"""

import collections
import json
import select
import sys
import threading
import time

import confluent_kafka as kafka
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS = 6
TIMEOUT = 300  # seconds; longer than any outage in the tests
topic, settings = sys.argv[1], json.loads(sys.argv[2]) | {"reconnect.backoff.max.ms": 1000}
consumed, failures, is_done = collections.defaultdict(list), [], threading.Event()


def consume():
    group = {"group.id": topic, "auto.offset.reset": "earliest", "partition.assignment.strategy": "cooperative-sticky"}
    # An expired session would repeat records, as it does with Kafka.
    consumer = kafka.Consumer(settings | group | {"session.timeout.ms": TIMEOUT * 1000, "heartbeat.interval.ms": 500})
    consumer.subscribe([topic])
    while not is_done.is_set():
        assigned[consumer] = len(consumer.assignment())
        for message in consumer.consume(500, 0.2):
            if not message.error():
                consumed[message.partition()].append(int(message.value()))


def has_consumed(count):
    return all(consumed[partition][-1:] >= [count - 1] for partition in range(PARTITIONS))


def wait_for(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.1)
    return condition()


def note_failure(error, _):
    if error:
        failures.append(str(error))


admin, assigned = AdminClient(settings), {}
admin.create_topics([NewTopic(topic, PARTITIONS)])[topic].result(TIMEOUT)
del admin
for _ in range(2):
    threading.Thread(target=consume, daemon=True).start()
assert wait_for(lambda: list(assigned.values()) == [PARTITIONS // 2] * 2), "the group does not finish rebalancing"

producer = kafka.Producer(settings | {"enable.idempotence": True, "message.timeout.ms": TIMEOUT * 1000})
count, awaited, deadline = 0, None, None  # each partition gets the numbers below `count`
while True:
    for partition in range(PARTITIONS):
        producer.produce(topic, str(count), partition=partition, on_delivery=note_failure)
    count += 1
    producer.poll(0)
    if select.select([sys.stdin], [], [], 0.1)[0]:
        if not sys.stdin.readline():
            break
        awaited, deadline = count + 1, time.monotonic() + TIMEOUT
    if awaited and has_consumed(awaited):
        print(count * PARTITIONS, flush=True)
        awaited = None
    assert not awaited or time.monotonic() < deadline, "no records are consumed"

producer.flush(TIMEOUT)
wait_for(lambda: has_consumed(count))
is_done.set()
problems = {"failed": failures}
for partition in range(PARTITIONS):
    numbers = consumed[partition]
    problems[f"lost in {partition}"] = sorted(set(range(count)) - set(numbers))
    problems[f"repeated or reordered in {partition}"] = [b for a, b in zip(numbers, numbers[1:]) if b <= a]
print(json.dumps({name: records[:20] for name, records in problems.items() if records}), flush=True)
for thread in threading.enumerate():
    if thread.daemon:
        thread.join()
