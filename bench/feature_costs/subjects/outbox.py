"""The cost of outbox() to the application's statement, against a hand-written trigger. Neither includes a relay."""

from ..installation import Installation, Work
from ..table import Pair, row

COLUMNS = "id int PRIMARY KEY, customer text, status text, total numeric, created date"
NEW_ROWS = """SELECT id, 'customer-' || id, 'PAID', id * 1.25, '2026-01-01'
                FROM generate_series(%(n)s::int * {size}, %(n)s::int * {size} + {size} - 1) id"""
INSERT = "INSERT INTO {table} " + NEW_ROWS
UPDATE = "UPDATE {table} SET total = %(n)s::int"


def create_trigger(site: Installation, table: str, statement: str) -> None:
    site.application.execute(
        f"""CREATE FUNCTION {table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {statement}; RETURN NULL; END $$;
            CREATE TRIGGER publishes AFTER INSERT OR UPDATE ON {table} FOR EACH ROW EXECUTE FUNCTION {table}()"""
    )


def create_table(site: Installation, statement: str, size: int) -> str:
    """A table for UPDATE has rows."""
    table = site.create_table(COLUMNS)
    if statement == UPDATE:
        site.execute(INSERT.format(table=table, size=size), n=0)
    return table


def published(site: Installation, query: str, size: int, topic: str, name: str = "") -> Work:
    outcome = site.topic_contents(topic, "key_text, payload_json")
    return site.sql(query, name=name, finish=site.wait_for_records(topic, size), outcome=outcome)


def outbox(site: Installation, statement: str, size: int, events: str) -> Work:
    table, topic = create_table(site, statement, size), site.create_topic(4)
    site.execute(f"SELECT pgcursus.outbox('{table}', '{topic}', events => '{events}')")
    return published(site, statement.format(table=table, size=size), size, topic)


def trigger_that_publishes(site: Installation, statement: str, size: int) -> Work:
    table, topic = create_table(site, statement, size), site.create_topic(4)
    create_trigger(site, table, f"PERFORM pgcursus.publish('{topic}', NEW.id::text, to_jsonb(NEW))")
    return published(site, statement.format(table=table, size=size), size, topic, "a trigger that calls publish()")


@row("outbox(), INSERT", "SQL", sizes=(1, 400, 10_000), unit="rows", targets={400: 8, 10_000: 8})
def inserts(site: Installation, size: int) -> Pair:
    table = site.create_table(COLUMNS)
    events = site.create_table("id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, key text, payload text")
    create_trigger(site, table, f"INSERT INTO {events} (key, payload) VALUES (NEW.id, to_jsonb(NEW))")
    reference = site.sql(
        INSERT.format(table=table, size=size),
        name="a trigger that fills an outbox table",
        outcome=site.contents(events, "key, payload::jsonb"),
    )
    return outbox(site, INSERT, size, "{insert}"), reference


@row("outbox(), INSERT, against publish()", "SQL", sizes=(1,), unit="rows", targets={1: 2.8})
def single_inserts(site: Installation, size: int) -> Pair:
    return outbox(site, INSERT, size, "{insert}"), trigger_that_publishes(site, INSERT, size)


@row("outbox() as a mirror, UPDATE", "SQL", sizes=(1, 200), unit="rows", targets={200: 4.5}, calls_per_round=3)
def mirror(site: Installation, size: int) -> Pair:
    return outbox(site, UPDATE, size, "{insert,update,delete}"), trigger_that_publishes(site, UPDATE, size)
