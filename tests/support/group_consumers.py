"""Runs librdkafka consumers of one group, each in a thread.

usage: group_consumers.py BOOTSTRAP_SERVERS GROUP TOPIC

A line of input is "NAME classic" or "NAME consumer", which starts a member with that group.protocol, or "NAME stop".
A line of output is "NAME assigned|revoked|lost PARTITION" or "NAME read VALUE".
"""

import os
import sys
import threading

import confluent_kafka

CLASSIC = {
    "partition.assignment.strategy": "cooperative-sticky",
    "heartbeat.interval.ms": 200,
    "session.timeout.ms": 300000,
}


def consume(name, protocol, stopping):
    def report(event, detail):
        os.write(1, f"{name} {event} {detail}\n".encode())

    def listener(event):
        return lambda _, partitions: [report(event, row.partition) for row in partitions]

    servers, group, topic = sys.argv[1:]
    config = {"bootstrap.servers": servers, "group.id": group, "group.protocol": protocol}
    config |= {"auto.offset.reset": "earliest", "topic.metadata.refresh.interval.ms": 1000}
    consumer = confluent_kafka.Consumer(config | (CLASSIC if protocol == "classic" else {}))
    consumer.subscribe([topic], on_assign=listener("assigned"), on_revoke=listener("revoked"), on_lost=listener("lost"))
    while not stopping.is_set():
        if (message := consumer.poll(0.1)) is not None and not message.error():
            report("read", message.value().decode())
    consumer.close()


def main():
    members = {}
    for name, command in map(str.split, sys.stdin):
        if command == "stop":
            thread, stopping = members[name]
            stopping.set()
            thread.join()
        else:
            stopping = threading.Event()
            members[name] = threading.Thread(target=consume, args=(name, command, stopping)), stopping
            members[name][0].start()


if __name__ == "__main__":
    main()
