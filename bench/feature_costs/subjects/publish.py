"""Records that the relay appends after the caller's commit, at once or after a delay. The cost includes the relay."""

import dataclasses
import time
from collections.abc import Callable

from record_senders import Record

from ..inputs import ARRAYS, LOG_COLUMNS, arrays, insert, orders
from ..installation import Installation, Work
from ..table import Pair, row

# Long enough that a record is not yet due when it arrives. The broker's idle cost during the delay is measured too.
DELAY_MS = 100
EACH_RECORD = f"FROM unnest({ARRAYS}) r (k, p)"


def relayed(site: Installation, size: int, send: Callable[[str], object]) -> Work:
    topic = site.create_topic()
    arrival = site.wait_for_records(topic, size)
    return site.through_broker(lambda n: send(topic), outcome=site.topic_contents(topic), finish=arrival)


def relayed_sql(site: Installation, size: int, query: str) -> Work:
    parameters = arrays(orders(size))
    return relayed(site, size, lambda topic: site.execute(query, topic=topic, **parameters))


@row("publish() and the relay", "SQL")
def publish(site: Installation, size: int) -> Pair:
    ours = relayed_sql(site, size, f"SELECT count(pgcursus.publish(%(topic)s, k, p)) {EACH_RECORD}")
    return ours, insert(site, orders(size))


@row("publish_batch() and the relay", "SQL", sizes=(1, 10_000))
def publish_batch(site: Installation, size: int) -> Pair:
    return relayed_sql(site, size, f"SELECT pgcursus.publish_batch(%(topic)s, {ARRAYS})"), insert(site, orders(size))


@row("publish_batch() to two topics and the relay", "SQL", sizes=(10_000,))
def publish_to_two_topics(site: Installation, size: int) -> Pair:
    """Each topic gets half of the records, in one transaction, so two backlogs take turns."""
    records = orders(size)
    topics = site.create_topic(), site.create_topic()
    halves = arrays(records[: size // 2]), arrays(records[size // 2 :])
    arrivals = [site.wait_for_records(topic, size // 2) for topic in topics]
    both = " UNION ALL ".join(f"SELECT * FROM pgcursus.records('{topic}')" for topic in topics)

    def send(n: int) -> None:
        with site.application.transaction():
            for topic, half in zip(topics, halves, strict=True):
                site.execute(f"SELECT pgcursus.publish_batch(%(topic)s, {ARRAYS})", topic=topic, **half)

    ours = site.through_broker(
        send, outcome=site.contents(f"({both}) r"), finish=lambda calls: [wait(calls) for wait in arrivals]
    )
    return ours, insert(site, records)


def table_of_due_times(site: Installation, size: int) -> Work:
    """Like the relay, it moves the records of a whole round at once."""
    waiting = site.create_table(f"{LOG_COLUMNS}, due_at timestamptz DEFAULT now(), UNIQUE (due_at, id)")
    log = site.create_table(LOG_COLUMNS)
    move = f"""WITH due AS (DELETE FROM {waiting} WHERE due_at <= now() RETURNING *)
               INSERT INTO {log} (key, payload) SELECT key, payload FROM due ORDER BY due_at, id"""
    return dataclasses.replace(
        insert(site, orders(size), waiting),
        name="a table of due times",
        finish=lambda calls: site.execute(move),
        outcome=site.contents(log),
    )


@row("delayed delivery", "SQL")
def delayed_sql(site: Installation, size: int) -> Pair:
    due = f"clock_timestamp() + interval '{DELAY_MS} ms'"
    query = f"SELECT count(pgcursus.publish(%(topic)s, k, p, deliver_at => {due})) {EACH_RECORD}"
    return relayed_sql(site, size, query), table_of_due_times(site, size)


def delayed(site: Installation, size: int, send: Callable[[str, list[Record]], object]) -> Pair:
    records = orders(size)

    def send_delayed(topic: str) -> None:
        # The test clients need up to 0.2 ms to encode a record.
        due = b"%d" % (time.time() * 1000 + DELAY_MS + size / 5)
        for record in records:
            record.headers = [(b"cursus-deliver-at", due)]
        send(topic, records)

    return relayed(site, size, send_delayed), table_of_due_times(site, size)


@row("delayed delivery", "Kafka")
def delayed_kafka(site: Installation, size: int) -> Pair:
    return delayed(site, size, site.clients.kafka_plain)


@row("delayed delivery", "CRS2")
def delayed_crs2(site: Installation, size: int) -> Pair:
    return delayed(site, size, site.clients.crs2_batch)


@row("delayed delivery", "SRWV")
def delayed_srwv(site: Installation, size: int) -> Pair:
    return delayed(site, size, site.clients.srwv_produce)


@row("delayed delivery", "REST")
def delayed_rest(site: Installation, size: int) -> Pair:
    return delayed(site, size, site.produce_rest)
