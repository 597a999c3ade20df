"""Writes the smallest and the largest value of each number that a client chooses to the topic "t", in every interface."""

import itertools

import crs2client
import kafka_wire
from harness import wait_until
from kafka_wire import sized, varint
from record_senders import Record, Senders, kafka_batch, unique_name

INT16_MAX, INT32_MAX, UINT32_MAX = 2**15 - 1, 2**31 - 1, 2**32 - 1
INT64_MIN, INT64_MAX = -(2**63), 2**63 - 1
YEAR_1, YEAR_9999 = -62135596800000, 253402300799999  # the first and last Unix millisecond that SQL shows
TIMESTAMPS = [INT64_MIN, INT64_MAX, YEAR_1 - 1, YEAR_1, -1, YEAR_9999, YEAR_9999 + 1]
SQL_TIMES = ["4714-11-24 00:00+00 BC", "294276-12-31 23:59:59.999999+00"]
# A row stores its sequence numbers as a run, as a constant or as an array.
SEQUENCES = [
    [0],
    [INT64_MAX],
    [INT64_MAX - 2, INT64_MAX - 1, INT64_MAX],
    [INT64_MAX, INT64_MAX, INT64_MAX],
    [INT64_MAX, 0, 1],
    [0, INT64_MAX],
]
VERSIONS = [dict(schema_version=1, aggregate_version=1), dict(schema_version=UINT32_MAX, aggregate_version=INT64_MAX)]
NUMERIC_HEADERS = [
    b"cursus-schema-version",
    b"cursus-aggregate-version",
    b"cursus-scheduled-at",
    b"__dlq.errors.partition",
    b"__dlq.errors.offset",
    b"__dlq.errors.delivery.count",
    b"__dlq.job.id",
]
TOPIC_CONFIGS = {"message.timestamp.after.max.ms": str(INT64_MAX)}


class ExtremeSenders(Senders):
    def send_all(self):
        self.send_sequences()
        self.send_crs2_producers()
        self.send_kafka_producers()
        self.send_timestamps()
        self.send_headers()
        self.send_delivery_times()
        outbox = "SELECT 1 FROM pgcursus_internal.outbox_records"
        wait_until(lambda: not self.session.run(outbox), what="the relay")

    def send_sequences(self):
        """The first two records of a batch have the same key, so that compaction rewrites its row."""
        for sequences in SEQUENCES:
            keys = [unique_name().encode()] * 2 + [unique_name().encode()]
            records = [crs2client.Record(b"v", key=key, producer_id=b"p", seq_num=n) for key, n in zip(keys, sequences)]
            self.crs2.publish_batch(crs2client.Batch("t", records=records))

    def send_crs2_producers(self):
        """An idempotent producer has to start at 1. Its batch is sent twice, to pass through deduplication."""
        for epoch, versions in zip([INT64_MIN, INT64_MAX], VERSIONS):
            self.crs2.publish("t", "v", key=unique_name(), seqNum=INT64_MAX, epoch=epoch, **versions)
            fields = dict(key=unique_name().encode(), producer_id=b"idempotent", epoch=epoch, **versions)
            records = [crs2client.Record(b"v", seq_num=n, **fields) for n in (1, 2)]
            batch = crs2client.Batch("t", records=records, acks="all", idempotent=True)
            assert self.crs2.publish_batch(batch)["last_offset"] == self.crs2.publish_batch(batch)["last_offset"]

    def send_kafka_producers(self):
        """The largest sequence number wraps around within its batch."""
        for producer_id, epoch, sequence in [(0, 0, 0), (INT64_MAX, INT16_MAX, INT32_MAX)]:
            producer = dict(producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence)
            batch = kafka_batch([Record(), Record()], **producer)
            self._produce("t", batch)
            self._produce("t", batch)

    def send_timestamps(self):
        self.crs2_batch("t", [Record(timestamp=time) for time in TIMESTAMPS])
        self.rest("t", [Record(timestamp=time) for time in TIMESTAMPS if time > 0])
        for base in INT64_MIN, 0, INT64_MAX:
            body = b""
            for index, delta in enumerate([0, INT64_MIN, INT64_MAX]):
                content = sized(unique_name().encode()) + sized(b"v") + varint(0)
                body += sized(b"\0" + varint(delta) + varint(index) + content)
            header = dict(record_count=3, last_offset_delta=2, base_timestamp=base)
            self._produce("t", kafka_wire.encode_batch([], body=body, **header))
        for time, suffix in itertools.product(SQL_TIMES, ["", "_now"]):
            self._select(f"publish{suffix}('t', '{unique_name()}', 'v', created_at => '{time}')")
            times = f"ARRAY[timestamptz '{time}']"
            self._select(f"publish_batch{suffix}('t', ARRAY['{unique_name()}'], ARRAY['v'], 0, NULL, NULL, {times})")

    def send_headers(self):
        numbers = INT64_MIN, 0, UINT32_MAX, INT64_MAX, INT64_MAX + 1
        for send in self.kafka_plain, self.srwv_produce, self.crs2_batch, self.rest, self.sql_publish_batch:
            send("t", [Record(headers=[(name, b"%d" % n) for name in NUMERIC_HEADERS]) for n in numbers])

    def send_delivery_times(self):
        for send in self.kafka_plain, self.srwv_produce, self.crs2_batch, self.rest:
            for time in 0, YEAR_9999:
                send("t", [Record(headers=[(b"cursus-deliver-at", b"%d" % time)], timestamp=INT64_MAX)])
        for time in SQL_TIMES[0], "9999-12-31 23:59:59.999999+00":
            self._select(f"publish('t', '{unique_name()}', 'v', deliver_at => '{time}')")
