"""Compacting a new topic, against storing its records. Both sides count only PostgreSQL, where compaction runs."""

import random

from record_senders import Record

from ..inputs import lines, orders
from ..installation import Installation, Rows, Work
from ..table import Pair, row

SMALL, LARGE = 3000, 30_000


def compaction(site: Installation, size: int, keys: int) -> Pair:
    chance = random.Random(0)
    records = [Record(b"customer-%d" % chance.randrange(keys), record.value) for record in orders(size)]
    survivors = sorted({record.key: offset for offset, record in enumerate(records)}.values())
    data, topics, plain = lines(records), [], site.create_topic()
    store = lambda topic: site.cli("produce", topic, "-K", "\\t", data=data)

    def fill() -> None:
        topics.append(site.create_topic(settings={"cleanup.policy": "compact"}))
        store(topics[-1])

    def compact(n: int) -> None:
        removed = site.clients.srwv.call("trigger_log_compaction")["records_removed"]
        assert removed == size - len(survivors), f"the measured pass removed {removed} records"

    def offsets() -> Rows:
        query = 'SELECT array_agg("offset" ORDER BY "offset") FROM pgcursus.records(%s)'
        return [site.session.execute(query, [topic]).fetchall()[0][0] for topic in topics]

    return (
        Work(compact, site.database_cpu, offsets, prepare=fill),
        Work(lambda n: store(plain), site.database_cpu, lambda: [survivors] * site.total_calls, "storing the records"),
    )


@row("compaction, 30 records per key", "broker", (SMALL, LARGE), targets={LARGE: 6}, calls_per_round=1)
def few_keys(site: Installation, size: int) -> Pair:
    return compaction(site, size, keys=size // 30)


@row("compaction, mostly distinct keys", "broker", (SMALL, LARGE), targets={LARGE: 9}, calls_per_round=1)
def many_keys(site: Installation, size: int) -> Pair:
    return compaction(site, size, keys=size)
