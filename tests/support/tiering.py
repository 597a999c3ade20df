"""Tiered topics for tests. The store comes from object_store.py."""

import collections
import json

from harness import SLOWNESS, sql, wait_until

# Broker settings with which uploads and retention follow within a fraction of a second.
PROMPT = dict(log_retention_check_interval_ms=100, remote_storage_check_interval_ms=200, removal_check_interval_ms=100)
# Topic configs with which every record is offloaded as soon as possible.
OFFLOAD_ALL = {"remote.storage.enable": "true", "local.retention.ms": "0", "retention.ms": "-1"}

Offsets = collections.namedtuple("Offsets", "start local_start remote_end end")


def configure(dsn, topic, configs):
    sql(dsn, f"SELECT pgcursus.alter_topic('{topic}', settings => '{json.dumps(configs)}')")


def offsets_of(dsn, topic, partition=0):
    """`remote_end` is None if the partition has no objects."""
    [[row]] = sql(
        dsn,
        f"""SELECT json_build_array(earliest_offset, local_start_offset, remote_end_offset, end_offset)
              FROM pgcursus.partitions WHERE topic = '{topic}' AND partition = {partition}""",
    )
    return Offsets(*json.loads(row))


def wait_offloaded(dsn, topic):
    """Waits until PostgreSQL has no record of the topic."""
    query = f"SELECT bool_and(local_start_offset = end_offset) FROM pgcursus.partitions WHERE topic = '{topic}'"
    wait_until(lambda: sql(dsn, query) == [["t"]], within=30 * SLOWNESS, every=0.1, what=f"{topic} to be offloaded")


def object_keys(dsn, *states):
    """The keys in the table remote_objects, in any of the states or in all."""
    rows = sql(dsn, "SELECT key, state FROM pgcursus_internal.remote_objects ORDER BY key")
    return [key for key, state in rows if state in states or not states]


def store_state(dsn):
    return next((state for [state] in sql(dsn, "SELECT state FROM pgcursus_internal.remote_store")), None)


def create_topic(dsn, topic, partitions=1, configs=OFFLOAD_ALL):
    sql(dsn, f"SELECT pgcursus.create_topic('{topic}', {partitions}, '{json.dumps(configs)}')")


def fill(dsn, topic, count, partition=0, size=10):
    """Appends `count` records in one batch per 100. A value is the record's offset, padded to `size` bytes."""
    first = offsets_of(dsn, topic, partition).end
    sql(
        dsn,
        f"""SELECT count(*)
              FROM (SELECT array_agg(lpad(n::text, {size}, '0')::bytea ORDER BY n) AS payloads
                      FROM generate_series({first}, {first + count - 1}) n GROUP BY n / 100 ORDER BY n / 100) b,
                   pgcursus.publish_batch_now('{topic}', NULL::bytea[], b.payloads, partition => {partition})""",
    )


def values(broker, topic="t"):
    """The numbers that fill() has written, as a consumer receives them."""
    with broker.client() as client:
        start = offsets_of(broker.dsn, topic).start
        return [int(record.payload) for record in client.consume_all(topic, offset=start)]
