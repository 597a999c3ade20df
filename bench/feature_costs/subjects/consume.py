"""Reading a backlog, one stored batch per call. In a group, each call also commits its offset."""

import functools
from collections.abc import Callable

from crs2_consumer import Consumer

from ..inputs import append, batch_bytes, filled_table, filled_topic, next_page, orders
from ..installation import Installation, Rows, Work
from ..table import Pair, row

SIZES = (10, 1000)
Fetch = Callable[[str, int], Rows]  # returns the keys and payloads of a topic from an offset
Reader = Callable[[int], Rows]  # likewise, for one topic
Commit = Callable[[int], object]


def select(site: Installation, size: int) -> Work:
    table = filled_table(site, size, site.total_calls)
    query = f"SELECT key, payload FROM {table} WHERE id > %(n)s::int * {size} ORDER BY id LIMIT {size}"
    return site.sql(query, name="SELECT by ID")


def select_with_cursor(site: Installation, size: int) -> Work:
    page = next_page(site, filled_table(site, size, site.total_calls), size)
    return site.sql(f"{page} SELECT key, payload FROM page", name="SELECT with a cursor row")


def read_backlogs(site: Installation, size: int, open_topic: Callable[[str], Reader]) -> Work:
    """A broker reads ahead. Each round therefore has its own topic, or one round would pay for the others."""
    calls = site.calls_per_round
    readers = [open_topic(filled_topic(site, size, calls)) for _ in range(site.total_calls // calls)]
    return site.through_broker(lambda n: readers[n // calls](n % calls * size))


def plain(site: Installation, size: int, fetch: Fetch) -> Pair:
    return read_backlogs(site, size, lambda topic: functools.partial(fetch, topic)), select(site, size)


def in_group(site: Installation, size: int, join: Callable[[str], tuple[Fetch, Commit]]) -> Pair:
    """`join` gets the name of a topic, which is also that of its group."""

    def check_lag(group: str) -> None:
        found = site.session.execute('SELECT lag FROM pgcursus.group_lag WHERE "group" = %s', [group]).fetchall()
        assert found == [(0,)], f"the lag is {found}"

    def open_topic(topic: str) -> Reader:
        fetch, commit = join(topic)
        commit(0)  # registers the group
        site.row_cleanup.callback(check_lag, topic)

        def read(offset: int) -> Rows:
            records = fetch(topic, offset)
            commit(offset + size)
            return records

        return read

    return read_backlogs(site, size, open_topic), select_with_cursor(site, size)


def fetch_kafka(site: Installation, size: int) -> Fetch:
    limit = batch_bytes(size)

    def fetch(topic: str, offset: int) -> Rows:
        batches = site.clients.kafka.fetch(topic, offset, max_bytes=limit)["records"]
        records = [record for batch in batches for record in batch["records"]]
        return [(bytes.fromhex(record["key"]), bytes.fromhex(record["value"])) for record in records[:size]]

    return fetch


def fetch_srwv(site: Installation, size: int) -> Fetch:
    limit = batch_bytes(size)

    def fetch(topic: str, offset: int) -> Rows:
        records = site.clients.srwv.fetch(topic, offset, max_bytes=limit)["records"]
        return [(record["key"], record["value"]) for record in records[:size]]

    return fetch


def fetch_crs2(site: Installation, size: int, **fields: object) -> Fetch:
    def fetch(topic: str, offset: int) -> Rows:
        records = site.clients.crs2.consume(topic, 0, offset, batch=size, **fields).records
        return [(record.key, record.payload) for record in records]

    return fetch


@row("read()", "SQL", SIZES)
def read(site: Installation, size: int) -> Pair:
    topic = filled_topic(site, size, site.total_calls)
    query = f"SELECT key, payload FROM pgcursus.read('{topic}', 0, %(n)s::int * {size}, {size})"
    return site.sql(query), select(site, size)


@row("consume", "CRS2", SIZES)
def crs2(site: Installation, size: int) -> Pair:
    return plain(site, size, fetch_crs2(site, size, standalone="true"))


@row("consume", "Kafka", SIZES)
def kafka(site: Installation, size: int) -> Pair:
    return plain(site, size, fetch_kafka(site, size))


@row("consume", "SRWV", SIZES)
def srwv(site: Installation, size: int) -> Pair:
    return plain(site, size, fetch_srwv(site, size))


@row("consume", "REST", SIZES)
def rest(site: Installation, size: int) -> Pair:
    def fetch(topic: str, offset: int) -> Rows:
        page = site.http.get(f"/topics/{topic}/partitions/0/records", offset=offset, max_records=size, format="text")
        return [(record["key"].encode(), record["value_text"].encode()) for record in page["records"]]

    return plain(site, size, fetch)


@row("consume in a group", "SQL", SIZES)
def sql_group(site: Installation, size: int) -> Pair:
    topic = filled_topic(site, size, site.total_calls)
    query = f"SELECT key, payload FROM pgcursus.consume('{topic}', '{topic}', {size})"
    return site.sql(query), select_with_cursor(site, size)


@row("consume() from batches of 1,000", "SQL", sizes=(10,), targets={10: 1.4})
def sql_group_from_large_batches(site: Installation, size: int) -> Pair:
    records = orders(size * site.total_calls)

    def consume(batch_size: int) -> Work:
        topic = site.create_topic()
        for start in range(0, len(records), batch_size):
            append(site, records[start : start + batch_size], topic).call(0)
        query = f"SELECT key, payload FROM pgcursus.consume('{topic}', '{topic}', {size})"
        return site.sql(query, name=f"from batches of {batch_size}")

    return consume(1000), consume(size)


@row("consume in a group", "CRS2", SIZES)
def crs2_group(site: Installation, size: int) -> Pair:
    def join(topic: str) -> tuple[Fetch, Commit]:
        member = Consumer(site.clients.crs2, topic, topic)
        fetch = fetch_crs2(site, size, member=member.member, group=topic, generation=member.generation)
        return fetch, lambda offset: member.commit(0, offset)

    return in_group(site, size, join)


@row("consume in a group", "Kafka", SIZES)
def kafka_group(site: Installation, size: int) -> Pair:
    def join(topic: str) -> tuple[Fetch, Commit]:
        return fetch_kafka(site, size), lambda offset: site.clients.kafka.commit(topic, topic, {0: offset})

    return in_group(site, size, join)


@row("consume in a group", "SRWV", SIZES)
def srwv_group(site: Installation, size: int) -> Pair:
    def join(topic: str) -> tuple[Fetch, Commit]:
        commit = lambda offset: site.clients.srwv.call("commit_offset", group_id=topic, topic=topic, offset=offset)
        return fetch_srwv(site, size), commit

    return in_group(site, size, join)
