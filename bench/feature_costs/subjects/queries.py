"""Queries on a whole topic. The reference scans a table that has the same records as jsonb, and no index."""

import functools
import json
import random

from record_senders import Record

from ..inputs import ARRAYS, append, arrays
from ..installation import Installation
from ..table import Pair, row

SMALL, LARGE = 1000, 100_000
PARTITIONS, RECORDS_PER_APPEND = 4, 4000
VIEW = "pgcursus.records WHERE topic = '{topic}'"
ONE_FIELD = "SELECT count(*) FROM {table} WHERE payload ->> 'customer' = 'c7'"
ONE_FIELD_OF_VIEW = f"SELECT count(*) FROM {VIEW} AND payload_json ->> 'customer' = 'c7'"
TOTALS = "SELECT {0} ->> 'country', sum(({0} ->> 'total')::numeric) FROM {1} WHERE {0} ->> 'status' <> 'new' GROUP BY 1 ORDER BY 1"


def shipment(number: int, chance: random.Random) -> Record:
    """Four records share a key. Every other key, and most payloads, have letters outside ASCII."""
    fields = {
        "order": number // 4,
        "customer": f"c{number * 7 % 500}",
        "status": chance.choice(["new", "paid", "shipped"]),
        "country": chance.choice(["GR", "JP", "NO", "US"]),
        "total": chance.randrange(100, 100_000) / 100,
        "trace": chance.randbytes(8).hex(),
        "note": chance.choice(["by the front door", "til Bjørn", "大阪へ発送"]),
    }
    key = f"{'заказ' if number // 4 % 2 else 'order'}-{number // 4}"
    return Record(key.encode(), json.dumps(fields, ensure_ascii=False).encode())


@functools.cache
def sources(site: Installation, size: int) -> dict[str, str]:
    """The names of a topic and a table, which all queries share."""
    chance = random.Random(0)
    records = [shipment(number, chance) for number in range(size)]
    topic, table = site.create_topic(PARTITIONS), site.create_table("key text, payload jsonb")
    for start in range(0, size, RECORDS_PER_APPEND):
        append(site, records[start : start + RECORDS_PER_APPEND], topic).call(0)
    copy = f"INSERT INTO {table} SELECT convert_from(k, 'UTF8'), convert_from(p, 'UTF8')::jsonb FROM unnest({ARRAYS}) r (k, p)"
    site.execute(copy, **arrays(records))
    site.session.execute("VACUUM ANALYZE")
    return {"topic": topic, "table": table}


def query(
    feature: str,
    ours: str,
    on_table: str,
    target: float | None = None,
    reference: tuple[str, str] = ("a scan of a jsonb table", ONE_FIELD),
) -> None:
    """`on_table` gives the expected result. `reference` is the name and the text of the query that is timed."""

    @row(feature, "SQL", (SMALL, LARGE), targets={LARGE: target} if target else None)
    def setup(site: Installation, size: int) -> Pair:
        names = sources(site, size)
        expected = lambda: site.execute(on_table.format(**names)) * site.total_calls
        name, text = reference
        return site.sql(ours.format(**names)), site.sql(text.format(**names), name=name, outcome=expected)


query("count(*) of the view", f"SELECT count(*) FROM {VIEW}", "SELECT count(*) FROM {table}", target=3)
query(
    "WHERE key_text = ...",
    f"SELECT count(*) FROM {VIEW} AND key_text = 'order-124'",
    "SELECT count(*) FROM {table} WHERE key = 'order-124'",
    target=4,
)
query(
    "WHERE key_text = ..., in Cyrillic",
    f"SELECT count(*) FROM {VIEW} AND key_text = 'заказ-125'",
    "SELECT count(*) FROM {table} WHERE key = 'заказ-125'",
    target=4,
)
query(
    "SELECT * WHERE key_text = ...",
    "SELECT to_jsonb(r) -> 'payload_json' FROM pgcursus.records r WHERE topic = '{topic}' AND key_text = 'order-124' ORDER BY 1",
    "SELECT payload FROM {table} WHERE key = 'order-124' ORDER BY 1",
)
query(
    "records(key => ...)",
    "SELECT payload_json FROM pgcursus.records('{topic}', key => 'заказ-125') ORDER BY 1",
    "SELECT payload FROM {table} WHERE key = 'заказ-125' ORDER BY 1",
)
query(
    "WHERE payload_text LIKE ...",
    f"SELECT count(*) FROM {VIEW} AND payload_text LIKE '%%Bjørn%%'",
    "SELECT count(*) FROM {table} WHERE payload ->> 'note' LIKE '%%Bjørn%%'",
    target=9,
)
query(
    "WHERE payload_text LIKE ..., in Japanese",
    f"SELECT count(*) FROM {VIEW} AND payload_text LIKE '%%大阪%%'",
    "SELECT count(*) FROM {table} WHERE payload ->> 'note' LIKE '%%大阪%%'",
    target=9,
)
query("WHERE payload_json ->> ... = ...", ONE_FIELD_OF_VIEW, ONE_FIELD)
query(
    "records(contains => ...)",
    """SELECT count(*) FROM pgcursus.records('{topic}', contains => '{{"customer": "c7"}}')""",
    ONE_FIELD,
    target=4,
)
query(
    "records(contains => ...) that a third matches, in Japanese",
    """SELECT count(*) FROM pgcursus.records('{topic}', contains => '{{"note": "大阪へ発送"}}')""",
    "SELECT count(*) FROM {table} WHERE payload ->> 'note' = '大阪へ発送'",
)
query(
    "three JSON fields of records()",
    TOTALS.format("payload_json", "pgcursus.records('{topic}')"),
    TOTALS.format("payload", "{table}"),
    target=1.5,
    reference=("one field of the view", ONE_FIELD_OF_VIEW),
)
