"""A common interface to the Kafka client libraries that the tests use."""

import asyncio

import harness

TIMEOUT_MS = 300000  # for sessions and requests; the largest that librdkafka accepts


class Librdkafka:
    """confluent-kafka, which stands for all clients based on librdkafka."""

    codecs = ("none", "gzip", "snappy", "lz4", "zstd")

    @staticmethod
    def write(address, topic, records, codec="none", partitions=(0,)):
        """Writes each (key, value, headers) record to each of the partitions."""
        from confluent_kafka import Producer

        failures = []
        producer = Producer(
            {
                "bootstrap.servers": address,
                "compression.type": codec,
                "enable.idempotence": codec == "none",  # it takes half a second to initialize
                "request.timeout.ms": TIMEOUT_MS,
                "socket.timeout.ms": TIMEOUT_MS,
            }
        )
        for partition in partitions:
            for key, value, headers in records:
                producer.produce(
                    topic,
                    value,
                    key,
                    partition,
                    headers=headers,
                    on_delivery=lambda error, _: error and failures.append(error),
                )
        assert producer.flush(10 * harness.SLOWNESS) == 0
        assert not failures

    class Member:
        def __init__(self, address, topic, group):
            from confluent_kafka import Consumer

            self.consumer = Consumer(
                {
                    "bootstrap.servers": address,
                    "group.id": group,
                    "auto.offset.reset": "earliest",
                    "enable.auto.commit": False,
                    "heartbeat.interval.ms": 200,
                    "session.timeout.ms": TIMEOUT_MS,
                    "socket.timeout.ms": TIMEOUT_MS,
                }
            )
            self.consumer.subscribe([topic])

        def poll(self):
            """Returns the fetched records as (partition, offset, key, value, headers)."""
            messages = self.consumer.consume(100, 0.1)
            assert not [m.error() for m in messages if m.error()]
            return [(m.partition(), m.offset(), m.key(), m.value(), m.headers() or []) for m in messages]

        def partitions(self):
            return {p.partition for p in self.consumer.assignment()}

        def commit(self):
            self.consumer.commit(asynchronous=False)

        def offset_at(self, topic, milliseconds):
            from confluent_kafka import TopicPartition

            return self.consumer.offsets_for_times([TopicPartition(topic, 0, milliseconds)], 10 * harness.SLOWNESS)[
                0
            ].offset

        def close(self):
            self.consumer.close()


class Aiokafka:
    """aiokafka, which shares no code with librdkafka.

    All its clients use one event loop, so that each keeps sending heartbeats while another one is polled.
    """

    codecs = ("none", "gzip", "snappy", "lz4", "zstd")
    loop = asyncio.new_event_loop()

    @classmethod
    def write(cls, address, topic, records, codec="none", partitions=(0,)):
        from aiokafka import AIOKafkaProducer

        async def write():
            async with AIOKafkaProducer(
                bootstrap_servers=address,
                compression_type=None if codec == "none" else codec,
                enable_idempotence=True,
                request_timeout_ms=TIMEOUT_MS,
            ) as producer:
                sent = [
                    await producer.send(topic, value, key, partition, headers=headers)
                    for partition in partitions
                    for key, value, headers in records
                ]
                await asyncio.gather(*sent)

        cls.loop.run_until_complete(write())

    class Member:
        def __init__(self, address, topic, group):
            from aiokafka import AIOKafkaConsumer

            async def begin():
                self.consumer = AIOKafkaConsumer(
                    topic,
                    bootstrap_servers=address,
                    group_id=group,
                    auto_offset_reset="earliest",
                    enable_auto_commit=False,
                    heartbeat_interval_ms=200,
                    session_timeout_ms=TIMEOUT_MS,
                    request_timeout_ms=TIMEOUT_MS,
                )
                await self.consumer.start()

            self.wait(begin())

        def wait(self, work):
            return Aiokafka.loop.run_until_complete(work)

        def poll(self):
            batches = self.wait(self.consumer.getmany(timeout_ms=100)).values()
            return [(m.partition, m.offset, m.key, m.value, list(m.headers)) for batch in batches for m in batch]

        def partitions(self):
            return {p.partition for p in self.consumer.assignment()}

        def commit(self):
            self.wait(self.consumer.commit())

        def offset_at(self, topic, milliseconds):
            from aiokafka import TopicPartition

            partition = TopicPartition(topic, 0)
            return self.wait(self.consumer.offsets_for_times({partition: milliseconds}))[partition].offset

        def close(self):
            self.wait(self.consumer.stop())
