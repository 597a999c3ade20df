"""The records that the rows use, and the table that stands in for a topic in their references."""

import json
import random
from typing import Any

from record_senders import Record

from .installation import Installation, Parameters, Work

SRWV_FRAMING_BYTES = 28  # a record's offset, timestamp and three lengths
LOG_COLUMNS = "id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, key bytea, payload bytea"
LARGE_BYTEA = "bytea COMPRESSION lz4"  # the default, pglz, would make a reference several times slower
ARRAYS = "%(keys)b::bytea[], %(payloads)b::bytea[]"  # takes the result of arrays()


def order(number: int) -> dict[str, Any]:
    """Ten fields, which are about 240 bytes of JSON. No field has the default value of its Protobuf type."""
    return {
        "id": 1_000_000 + number,
        "customer": f"customer-{number * 7919 % 5000:04}",
        "status": "PAID",
        "total": 100.25 + number % 800,
        "quantity": 1 + number % 9,
        "paid": True,
        "created": 1_750_000_000_000 + number,
        "note": "ring twice, then wait",
        "city": "Antwerp",
        "items": [{"sku": f"sku-{number % 89:02}", "count": 3}, {"sku": "sku-99", "count": 1}],
    }


def orders(count: int) -> list[Record]:
    """All have the same size."""
    return [Record(f"order-{number:06}".encode(), json.dumps(order(number)).encode()) for number in range(count)]


def batch_bytes(count: int) -> int:
    """The size of `count` orders in an SRWV fetch. Kafka's framing is smaller."""
    return (int(orders(1)[0].size) + SRWV_FRAMING_BYTES) * count


def text(size: int) -> bytes:
    """Random hexadecimal digits, which PostgreSQL does not compress."""
    return random.Random(size).randbytes(size // 2).hex().encode()


def arrays(records: list[Record]) -> Parameters:
    return {"keys": [record.key for record in records], "payloads": [record.value for record in records]}


def lines(records: list[Record]) -> bytes:
    """The input of `pgcursus produce -K '\\t'`."""
    return b"".join(b"%s\t%s\n" % (record.key, record.value) for record in records)


def insert(site: Installation, records: list[Record], table: str | None = None) -> Work:
    """The reference for writing: one INSERT into a table with LOG_COLUMNS, by default a new one."""
    table = table or site.create_table(LOG_COLUMNS)
    query = f"INSERT INTO {table} (key, payload) SELECT * FROM unnest({ARRAYS})"
    return site.sql(query, arrays(records), name="INSERT", outcome=site.contents(table))


def append(site: Installation, records: list[Record], topic: str) -> Work:
    query = f"SELECT count(*) FROM pgcursus.publish_batch_now('{topic}', {ARRAYS})"
    return site.sql(query, arrays(records), outcome=site.topic_contents(topic))


def filled_topic(site: Installation, batch_size: int, batches: int) -> str:
    topic = site.create_topic()
    work = append(site, orders(batch_size), topic)
    for number in range(batches):
        work.call(number)
    return topic


def filled_table(site: Installation, batch_size: int, batches: int, columns: str = LOG_COLUMNS) -> str:
    """Has the records of filled_topic(), with IDs from 1."""
    table = site.create_table(columns)
    work = insert(site, orders(batch_size), table)
    for number in range(batches):
        work.call(number)
    site.session.execute(f"VACUUM ANALYZE {table}")
    return table


def next_page(site: Installation, table: str, size: int) -> str:
    """A WITH clause whose `page` has the next rows of a table. Its position is in a new table of one row."""
    cursor = site.create_table("last_id bigint")
    site.execute(f"INSERT INTO {cursor} VALUES (0)")
    return f"""
        WITH page AS (SELECT * FROM {table} WHERE id > (SELECT last_id FROM {cursor} FOR UPDATE) ORDER BY id LIMIT {size}),
             moved AS (UPDATE {cursor} SET last_id = (SELECT max(id) FROM page))"""


def copy_page(site: Installation, source: str, size: int) -> Work:
    """The reference for processing: copies the next rows of a table to a new one."""
    table = site.create_table(LOG_COLUMNS)
    query = f"{next_page(site, source, size)} INSERT INTO {table} (key, payload) SELECT key, payload FROM page"
    return site.sql(query, name="INSERT ... SELECT with a cursor row", outcome=site.contents(table))
