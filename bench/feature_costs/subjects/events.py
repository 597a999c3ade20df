"""Event streams. The references are an events table with a unique version per aggregate, and a table of snapshots."""

import json

from ..inputs import LARGE_BYTEA, arrays, orders, text
from ..installation import Installation, Rows, Work, in_sequence
from ..table import Pair, row

EVENT_COLUMNS = f"""id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, key bytea, aggregate_version bigint,
                    event_type text, payload {LARGE_BYTEA}, UNIQUE (key, aggregate_version)"""
COMPARED = "key, aggregate_version, event_type, payload"
EVENTS = "unnest(%(payloads)b::bytea[]) WITH ORDINALITY e (payload, i)"
VERSION = "%(n)s::bigint * cardinality(%(payloads)b::bytea[]) + i"
PAYLOAD_SIZES = (200, 100_000)


def create_topic(site: Installation) -> str:
    return site.create_topic(settings={"event_sourcing": True})


def insert_events(site: Installation, payloads: list[bytes], table: str | None = None) -> Work:
    table = table or site.create_table(EVENT_COLUMNS)
    query = f"INSERT INTO {table} ({COMPARED}) SELECT 'cart', {VERSION}, 'Added', payload FROM {EVENTS}"
    return site.sql(query, {"payloads": payloads}, name="an events table", outcome=site.contents(table, COMPARED))


def append_events(site: Installation, payloads: list[bytes], topic: str) -> Work:
    query = f"SELECT count(pgcursus.append_stream('{topic}', 'cart', {VERSION}, 'Added', payload)) FROM {EVENTS}"
    return site.sql(query, {"payloads": payloads}, outcome=site.topic_contents(topic, COMPARED))


@row("append_stream()", "SQL", (1, 100), "events", calls_per_round=5)
def append_sql(site: Installation, size: int) -> Pair:
    payloads = arrays(orders(size))["payloads"]
    return append_events(site, payloads, create_topic(site)), insert_events(site, payloads)


@row("append_stream_batch()", "SQL", (10, 10_000), "events", targets={10_000: 38})
def append_batch_sql(site: Installation, size: int) -> Pair:
    topic, payloads = create_topic(site), arrays(orders(size))["payloads"]
    query = f"""SELECT pgcursus.append_stream_batch('{topic}', 'cart', %(n)s::bigint * {size} + 1,
                                                    array_fill('Added'::text, ARRAY[{size}]), %(payloads)b::bytea[])"""
    ours = site.sql(query, {"payloads": payloads}, outcome=site.topic_contents(topic, COMPARED))
    return ours, insert_events(site, payloads)


@row("append an event", "CRS2", PAYLOAD_SIZES, "bytes")
def append_crs2(site: Installation, size: int) -> Pair:
    topic, payload = create_topic(site), text(size)
    fields = dict(topic=topic, key="cart", event_type="Added", message=payload, producerId="bench")
    call = lambda n: site.clients.crs2.call("APPEND_STREAM", version=n + 1, **fields)
    return site.through_broker(call, outcome=site.topic_contents(topic, COMPARED)), insert_events(site, [payload])


def stream(site: Installation, size: int) -> tuple[str, Work]:
    """Returns a topic whose events were appended one by one, and the reference for reading them."""
    topic, table, payloads = create_topic(site), site.create_table(EVENT_COLUMNS), arrays(orders(size))["payloads"]
    append_events(site, payloads, topic).call(0)
    insert_events(site, payloads, table).call(0)
    query = f"SELECT aggregate_version, payload FROM {table} WHERE key = 'cart' ORDER BY 1"
    return topic, site.sql(query, name="an events table")


@row("read a stream", "SQL", (10, 1000), "events")
def read_sql(site: Installation, size: int) -> Pair:
    topic, reference = stream(site, size)
    return site.sql(f"SELECT version, payload FROM pgcursus.read_stream('{topic}', 'cart')"), reference


@row("read a stream", "CRS2", (10, 1000), "events")
def read_crs2(site: Installation, size: int) -> Pair:
    topic, reference = stream(site, size)

    def call(n: int) -> Rows:
        site.clients.crs2.call("READ_STREAM", topic=topic, key="cart", max_events=size)
        return [(event.aggregate_version, event.payload) for event in site.clients.crs2.response().batch.records]

    return site.through_broker(call), reference


def snapshots(site: Installation, payload: bytes) -> tuple[str, Work]:
    """Returns a topic with an event for each call, and the reference, which saves a snapshot and then reads it."""
    topic, table = create_topic(site), site.create_table(f"key text PRIMARY KEY, version bigint, payload {LARGE_BYTEA}")
    append_events(site, [b"{}"] * site.total_calls, topic).call(0)
    save = f"""INSERT INTO {table} AS s VALUES ('cart', %(n)s::int + 1, %(payload)b) ON CONFLICT (key)
               DO UPDATE SET version = excluded.version, payload = excluded.payload WHERE s.version <= excluded.version"""
    read = f"SELECT version, payload FROM {table} WHERE key = 'cart'"
    return topic, in_sequence(site.sql(save, {"payload": payload}), site.sql(read), name="a table of snapshots")


@row("save and read a snapshot", "SQL", PAYLOAD_SIZES, "bytes")
def snapshot_sql(site: Installation, size: int) -> Pair:
    payload = text(size)
    topic, reference = snapshots(site, payload)
    save = f"SELECT FROM pgcursus.save_snapshot('{topic}', 'cart', %(n)s::int + 1, %(payload)b::bytea)"
    read = f"SELECT version, payload FROM pgcursus.read_snapshot('{topic}', 'cart')"
    return in_sequence(site.sql(save, {"payload": payload}), site.sql(read)), reference


@row("save and read a snapshot", "CRS2", PAYLOAD_SIZES, "bytes")
def snapshot_crs2(site: Installation, size: int) -> Pair:
    payload = text(size)
    topic, reference = snapshots(site, payload)

    def call(n: int) -> Rows:
        site.clients.crs2.call("SAVE_SNAPSHOT", topic=topic, key="cart", version=n + 1, message=payload)
        response = site.clients.crs2.call("READ_SNAPSHOT", topic=topic, key="cart").text
        snapshot = json.loads(response.removeprefix("OK snapshot="))
        return [(snapshot["version"], snapshot["payload"].encode())]

    return site.through_broker(call), reference
