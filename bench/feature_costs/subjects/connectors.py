"""The built-in connectors. Each call writes their input, and a round ends when they have moved it."""

import json

from connectors import SINK, SOURCE

from ..inputs import LOG_COLUMNS, append, copy_page, insert, orders
from ..installation import Installation, in_sequence
from ..table import Pair, row

SIZES = (10, 10_000)


def create_connector(site: Installation, name: str, size: int, config: dict[str, str]) -> None:
    """As in the references, one transaction moves the records of a call."""
    config = config | {"batch.size": str(size), "poll.interval.ms": "50"}
    site.session.execute("SELECT pgcursus.create_connector(%s, %s)", [name, json.dumps(config)])
    site.row_cleanup.callback(site.session.execute, "SELECT pgcursus.drop_connector(%s)", [name])


@row("source connector", "broker", SIZES)
def source(site: Installation, size: int) -> Pair:
    topic, records = site.create_topic(), orders(size)
    table, staging, log = (site.create_table(LOG_COLUMNS) for _ in range(3))
    site.execute(f"SELECT pgcursus.grant_connector_source('{table}')")
    columns = {"key.column": "key", "payload.column": "payload"}
    create_connector(site, topic, size, {"connector.class": SOURCE, "table": table, "topic": topic} | columns)
    ours = site.through_broker(
        insert(site, records, table).call, outcome=site.topic_contents(topic), finish=site.wait_for_records(topic, size)
    )
    move = f"""WITH moved AS (DELETE FROM {staging} RETURNING *)
               INSERT INTO {log} (key, payload) SELECT key, payload FROM moved ORDER BY id"""
    moved = site.sql(move, name="DELETE ... RETURNING into a table", outcome=site.contents(log))
    return ours, in_sequence(insert(site, records, staging), moved)


@row("sink connector", "broker", SIZES)
def sink(site: Installation, size: int) -> Pair:
    topic, records = site.create_topic(), orders(size)
    table, log = site.create_table(LOG_COLUMNS), site.create_table(LOG_COLUMNS)
    site.application.execute(
        f"""CREATE FUNCTION {table}(records pgcursus.log_record[]) RETURNS void LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO public.{table} (key, payload) SELECT key, payload FROM unnest(records); END $$;
            SELECT pgcursus.grant_connector_sink('{table}')"""
    )
    create_connector(site, topic, size, {"connector.class": SINK, "function": table, "topics": topic})
    arrival = site.wait_for_count(f"SELECT coalesce(max(id), 0) FROM {table}", size)
    ours = site.through_broker(append(site, records, topic).call, outcome=site.contents(table), finish=arrival)
    return ours, in_sequence(insert(site, records, log), copy_page(site, log, size))
