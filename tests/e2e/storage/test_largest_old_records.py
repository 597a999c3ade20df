"""Rows that release 0.2.0 could write cost every reader a bounded amount of memory and CPU time.

That release counted only keys and values in byte_count, and accepted any number of headers.
"""

import pytest

from harness import sql
from kafka_wire import sized, varint
from record_readers import COPIES, HEADER_COPIES, MIB
from record_senders import Record, Senders
from tiering import create_topic

pytestmark = pytest.mark.slow


def empty_headers(count):
    return f"int4send({count}) || decode(repeat('00', 8 * {count}), 'hex')"


def large_header(size):
    return f"pgcursus_internal.header_block(jsonb_build_object('trace', repeat('x', {size})))"


# The number of rows of one record, a further argument of append(), its element, and the bytes of that element.
ROWS = {
    "decodable_headers": (3, "_headers", empty_headers(16384), 8 * 16384),
    "many_headers": (1, "_headers", empty_headers(524288), 4 * MIB),
    "most_headers": (1, "_headers", empty_headers(8900000), 8 * 8900000),
    "many_rows_with_a_large_header": (300, "_headers", large_header(500000), 500000),
    "rows_with_a_huge_header": (8, "_headers", large_header(10 * MIB), 10 * MIB),
    "rows_with_large_metadata": (300, "_metadata", "repeat('x', 500000)", 500000),
    "rows_with_a_large_producer_id": (300, "_producer_ids", "repeat('x', 500000)", 500000),
}


def make_old(database):
    sql(database, "UPDATE pgcursus_internal.record_batches SET counts_all_columns = false")


@pytest.mark.parametrize("name", ROWS)
def test_every_reader_is_bounded_for_old_rows(database, read_everything, name):
    rows, argument, element, size = ROWS[name]
    create_topic(database, "t", configs={})
    sql(
        database,
        f"""WITH element AS MATERIALIZED (SELECT ARRAY[{element}] AS elements)
            SELECT count(pgcursus_internal.append(log_id, NULL, 0, 1, 1, {argument} => elements, _payloads => '{{v}}'))
              FROM pgcursus.topics, element, generate_series(1, {rows})""",
    )
    make_old(database)
    read_everything(size, rows * size, postgres_copies=HEADER_COPIES if argument == "_headers" else COPIES)


@pytest.mark.parametrize("records, headers", [(1, 4000000), (2, 16000)])
def test_every_reader_is_bounded_for_old_packed_rows(start_broker, database, read_everything, records, headers):
    create_topic(database, "t", configs={"pgcursus.storage.format": "packed"})
    writer = start_broker(database)
    with Senders(writer) as senders:
        senders.kafka_plain("t", [Record(value=bytes(10000 // records))] * records)
    writer.stop()
    fields = sized(None) + sized(b"v") + varint(headers) + bytes(2 * headers)
    packed = b"".join(sized(b"\0\0" + varint(index) + fields) for index in range(records))
    changed = sql(
        database,
        f"""UPDATE pgcursus_internal.record_batches SET packed = '\\x{packed.hex()}', byte_count = {len(packed)}
             WHERE packed IS NOT NULL RETURNING record_count""",
    )
    assert changed == [[str(records)]]
    make_old(database)
    read_everything(8 * headers, 8 * headers * records, is_packed=True)
