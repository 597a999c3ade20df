"""An application with a role and a schema of its own, for tests of connectors."""

import uuid

from harness import SLOWNESS, dsn_with, sql, wait_until

SOURCE, SINK = "pgcursus.OutboxSource", "pgcursus.FunctionSink"
FAST = {"poll.interval.ms": "50", "retry.backoff.ms": "0", "timeout.ms": "60000"}
STORE = "INSERT INTO received (payload) SELECT pgcursus.text_of(payload) FROM unnest(records)"


def pairs(config):
    return [dict(key=key, value=str(value)) for key, value in sorted(config.items())]


def create(client, name, config):
    assert client.call("create_connector", name=name, config=pairs(config)) == dict(name=name, task_count=1)
    return config


def status(client, name):
    """The state and the trace."""
    found = client.call("get_connector_status", name=name)
    return found["state"], found["tasks"][0]["trace"]


def wait_for_failure(client, name):
    wait_until(lambda: status(client, name)[0] == "Failed", 40 * SLOWNESS, what="a failed connector")
    return status(client, name)[1]


class Application:
    """`name` is that of its role, its schema and by default its connector."""

    def __init__(self, broker):
        self.broker, self.dsn, self.name = broker, broker.dsn, f"app_{uuid.uuid4().hex[:8]}"
        sql(
            self.dsn,
            f"""CREATE ROLE {self.name} LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
                CREATE SCHEMA AUTHORIZATION {self.name}""",
        )
        self.run(
            f"""GRANT USAGE ON SCHEMA {self.name} TO PUBLIC;
                CREATE TABLE mails (id serial PRIMARY KEY, body text);
                CREATE TABLE received (id serial, payload text)"""
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        sql(self.dsn, f"SELECT pgcursus.drop_connector(name) FROM pgcursus.connectors WHERE name ^@ '{self.name}'")

    def run(self, text):
        return sql(dsn_with(self.dsn, user=self.name), text)

    def source(self, client, topic, config=None):
        self.run("SELECT pgcursus.grant_connector_source('mails')")
        required = {"connector.class": SOURCE, "table": f"{self.name}.mails", "topic": topic}
        return create(client, self.name, required | FAST | (config or {}))

    def define_sink(self, body=STORE):
        self.run(
            f"""CREATE FUNCTION store(records pgcursus.log_record[]) RETURNS void LANGUAGE plpgsql
                AS $body$ BEGIN {body}; END $body$;
                SELECT pgcursus.grant_connector_sink('store')"""
        )

    def sink(self, client, topics, config=None, name=None, body=STORE):
        self.define_sink(body)
        required = {"connector.class": SINK, "function": f"{self.name}.store", "topics": topics}
        return create(client, name or self.name, required | FAST | (config or {}))

    def publish(self, topic, *payloads):
        sql(self.dsn, "".join(f"SELECT pgcursus.publish_now('{topic}', payload => '{p}');" for p in payloads))

    def payloads(self, topic):
        return [
            row[1] for row in sql(self.dsn, f"SELECT 1, pgcursus.text_of(payload) FROM pgcursus.read('{topic}', 0, 0)")
        ]

    def received(self):
        return [payload for [payload] in self.run("SELECT payload FROM received ORDER BY id")]

    def view(self, column):
        return sql(self.dsn, f"SELECT {column} FROM pgcursus.connectors WHERE name = '{self.name}'")[0][0]

    def wait_for_step(self):
        """Waits for the end of a step in progress."""
        sql(self.dsn, f"SELECT pg_advisory_xact_lock(1885823846, hashtext('{self.name}'))")
