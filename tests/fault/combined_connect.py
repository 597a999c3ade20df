"""The connectors of combined.py: a source moves rows of a table into a topic, and a sink stores that topic in a table."""

import json

from combined_rules import CONNECTED
from combined_workloads import Producer, Sql, value_of

CONFIGS = {
    "source": {
        "connector.class": "pgcursus.OutboxSource",
        "table": "source_rows",
        "topic": CONNECTED,
        "payload.column": "payload",
    },
    "sink": {"connector.class": "pgcursus.FunctionSink", "function": "store_records", "topics": CONNECTED},
}
BACKLOG = """SELECT 'source rows', count(*) FROM source_rows HAVING count(*) > 0
              UNION ALL SELECT 'outbox records', 1 FROM pgcursus_internal.outbox_records
              UNION ALL SELECT 'sink lag', lag FROM pgcursus.group_lag WHERE "group" = 'connect-sink' AND lag > 0"""

LOG_START = f"SELECT earliest_offset FROM pgcursus.partitions WHERE topic = '{CONNECTED}'"


class RowInserter(Sql, Producer):
    """Commits some rows late, so that rows with greater keys overtake them."""

    role = None

    def send(self, write, payload):
        seconds = self.random.choice([0, 0, 0.3])
        self.execute(
            "WITH i AS (INSERT INTO source_rows (payload) VALUES (%s::bytea) RETURNING 1) SELECT pg_sleep(%s) FROM i",
            payload,
            seconds,
        )


def create(cluster):
    with cluster.connect() as session:
        session.execute(
            """CREATE TABLE source_rows (id bigserial PRIMARY KEY, payload bytea);
               CREATE TABLE sink_rows (id bigserial, "offset" bigint, payload bytea);
               CREATE FUNCTION store_records(pgcursus.log_record[]) RETURNS void LANGUAGE sql
               AS 'INSERT INTO sink_rows ("offset", payload) SELECT "offset", payload FROM unnest($1)';
               SELECT pgcursus.grant_connector_source('source_rows'), pgcursus.grant_connector_sink('store_records')"""
        )
    for name, config in CONFIGS.items():
        config = json.dumps(config | {"poll.interval.ms": 200, "batch.size": 5})
        cluster.query("SELECT pgcursus.create_connector(%s, %s::jsonb)", [name, config])


def sink_rows(session):
    """(offset, value) in the order in which the sink stored them, for the records that are still in the log."""
    rows = session.execute(f'SELECT "offset", payload FROM sink_rows WHERE "offset" >= ({LOG_START}) ORDER BY id')
    return [(offset, value_of(payload)) for offset, payload in rows]


def delete_old_sink_rows(cluster):
    cluster.query(f'DELETE FROM sink_rows WHERE "offset" < ({LOG_START}) RETURNING 1')


def producers(round):
    return [RowInserter(round, f"source-rows-{number}", CONNECTED) for number in (1, 2)]


def consumers(round):
    return []
