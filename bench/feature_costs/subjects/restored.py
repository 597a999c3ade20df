"""Reading from a database that has been restored. Like every subject, this one has a database of its own."""

from ..inputs import ARRAYS, arrays, orders
from ..installation import Installation, Rows
from ..table import Pair, row
from .consume import fetch_kafka, select


@row("replay of single records after a restore", "Kafka", sizes=(1000,), calls_per_round=1)
def replay(site: Installation, size: int) -> Pair:
    """Each call reads its own topic, which the broker has not cached. Its records are from two earlier epochs."""
    topics, records = [site.create_topic() for _ in range(site.total_calls)], orders(size)
    for half in records[: size // 2], records[size // 2 :]:
        for topic in topics:
            query = f"SELECT count(pgcursus.publish_now('{topic}', k, p)) FROM unnest({ARRAYS}) r (k, p)"
            site.execute(query, **arrays(half))
        site.session.execute("SELECT pgcursus.after_restore()")
    fetch = fetch_kafka(site, size)

    def read(number: int) -> Rows:
        found: Rows = []
        while len(found) < size:
            found += fetch(topics[number], len(found))
        return found

    return site.through_broker(read), select(site, size)
