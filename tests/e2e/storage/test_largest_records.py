"""The largest record or batch in each dimension costs every reader a bounded amount of memory and CPU time.

The ceilings are linear in the size, so most dimensions use a topic that accepts 8 MiB. PGCURSUS_TEST_RECORD_MIB raises
that to at most 64. test_largest_old_records.py has the rows of earlier releases.
"""

import os
import random

import pytest

from harness import SEED, sql
from record_readers import COPIES, HEADER_COPIES, MIB
from record_senders import Record, Senders
from tiering import create_topic

RECORD_OVERHEAD = 24  # bytes, as in the limit of a Produce request


def text(size):
    return random.Random(SEED).randbytes(size // 2).hex().encode()


def empty_headers(count):
    return [(b"%x" % n, b"") for n in range(count)]


# Each function returns the sender and the records, given the number of bytes that they may have.
DIMENSIONS = {
    "key": lambda size: ("crs2_batch", [Record(key=text(size))]),
    "binary_value": lambda size: ("crs2_batch", [Record(value=random.Random(SEED).randbytes(size))]),
    "utf8_value": lambda size: ("crs2_batch", [Record(value="\x01€".encode() * (size // 4))]),
    "json_value": lambda size: ("crs2_batch", [Record(value=b"[" + b"[]," * (size // 3) + b"0]")]),
    "header_value": lambda size: ("crs2_batch", [Record(headers=[(b"h", text(size))])]),
    "header_name": lambda size: ("crs2_batch", [Record(headers=[(text(size), b"")])]),
    "header_count": lambda size: ("kafka_plain", [Record(headers=empty_headers(1024))]),
    "batch_headers": lambda size: ("kafka_plain", [Record(headers=empty_headers(1024)) for _ in range(128)]),
    "metadata": lambda size: ("crs2_batch", [Record(metadata=b'{"a":[' + b"[]," * (size // 3) + b"0]}")]),
    "event_type": lambda size: ("crs2_batch", [Record(event_type=text(size))]),
    "producer_id": lambda size: ("crs2_batch", [Record(producer_id=text(size))]),
    "record_count": lambda size: ("kafka_plain", [Record() for _ in range(50000)]),
    "empty_records": lambda size: ("kafka_plain", [Record(None, b"")] * 50000),
}


@pytest.fixture
def store_and_read(start_broker, database, read_everything):
    def run(dimension, storage_format, size):
        sender, records = DIMENSIONS[dimension](size - 1024)
        create_topic(database, "t", configs={"max.message.bytes": size, "pgcursus.storage.format": storage_format})
        writer = start_broker(database)
        with Senders(writer) as senders:
            getattr(senders, sender)("t", records)
        writer.stop()
        is_packed = storage_format == "packed"
        packed_rows = sql(database, "SELECT count(packed) FROM pgcursus_internal.record_batches")
        assert (packed_rows != [["0"]]) == is_packed
        total = sum(record.size + RECORD_OVERHEAD for record in records)
        if is_packed and dimension in ("metadata", "event_type"):
            total *= 2  # the unpacked record has the text both as a header and as a field
        read_everything(total, total, is_packed, HEADER_COPIES if dimension.startswith("header_") else COPIES)

    return run


@pytest.mark.slow
@pytest.mark.parametrize("dimension", DIMENSIONS)
def test_every_reader_is_bounded_for_arrays(store_and_read, dimension):
    store_and_read(dimension, "arrays", int(os.environ.get("PGCURSUS_TEST_RECORD_MIB", 8)) * MIB)


@pytest.mark.slow
@pytest.mark.parametrize("dimension", [name for name in DIMENSIONS if name not in ("producer_id", "empty_records")])
def test_every_reader_is_bounded_for_packed_rows(store_and_read, dimension):
    """A larger batch is stored in arrays, and so is a batch without content."""
    store_and_read(dimension, "packed", 8 * MIB)


@pytest.mark.slow
def test_every_reader_is_bounded_for_the_largest_record(store_and_read):
    store_and_read("binary_value", "arrays", 64 * MIB)
