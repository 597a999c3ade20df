"""The packed topics of combined.py: an audit that decodes their rows, and their clients except those of Kafka."""

import combined_workloads as workloads
import kafka_codecs
import kafka_wire
from combined_rules import PACKED

ROWS = """
    SELECT t.name, b.partition, b.base_offset, b.record_count, b.payloads, b.offset_deltas, b.packed, b.compression,
           coalesce(b.packed_skip, 0)
      FROM pgcursus_internal.topic_definitions t
      JOIN pgcursus_internal.partition_states p USING (log_id)
      JOIN pgcursus_internal.record_batches b USING (log_id, partition)
     WHERE t.is_packed AND b.base_offset >= p.earliest_offset AND b.kind = 0"""


def stored_records(session):
    """Yields the topic, partition, offset and payload of each record. No transaction writes to these topics."""
    for topic, partition, base, count, payloads, deltas, packed, codec, skip in session.execute(ROWS, binary=True):
        if packed is not None:
            reader = kafka_wire.Reader(kafka_codecs.decompress(codec, bytes(packed)) if codec else bytes(packed))
            header = dict(base_offset=0, base_timestamp=0, attributes=0)
            payloads = [bytes.fromhex(kafka_wire.decode_record(reader, header)["value"]) for _ in range(skip + count)][
                skip:
            ]
        for delta, payload in zip(deltas or range(count), payloads):
            yield topic, partition, base + delta, payload


def last_offsets(session):
    """The last offset of each partition of PACKED that has records."""
    query = "SELECT partition, end_offset - 1 FROM pgcursus.partitions WHERE topic = %s AND end_offset > 0"
    return {(PACKED, partition): offset for partition, offset in session.execute(query, [PACKED])}


class LargeCrs2Producer(workloads.IdempotentCrs2Producer):
    """Its records are large enough for the broker to pack them."""

    pause = 0.3

    def step(self):
        self.produce(self.random.choice(self.partitions), 5000)


class SlowSqlProducer(workloads.SqlProducer):
    pause = 0.3


def producers(round):
    return [LargeCrs2Producer(round, "crs2-packed", PACKED), SlowSqlProducer(round, "publish-packed", PACKED)]


def consumers(round):
    return [workloads.SrwvConsumer(round, "srwv-packed-readers", PACKED)]
