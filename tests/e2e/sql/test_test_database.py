"""The schema file, the mark of a test database, and relay_outbox() next to other sessions and a broker."""

import concurrent.futures
import random
import subprocess

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict
from psycopg.errors import ObjectInUse, ObjectNotInPrerequisiteState

from harness import BUILD, dsn_with, sql, wait_until

SCHEMA = BUILD / "pgcursus.sql"


def connect(dsn):
    return psycopg.connect(dsn, autocommit=True)


def values(db, statement, *parameters):
    return [row[0] for row in db.execute(statement, parameters or None)]


def publish(db, topic, payload):
    db.execute("SELECT pgcursus.publish(%s, 'k', %s::text)", [topic, payload])


def contents(db, topic):
    return values(db, 'SELECT payload_text FROM pgcursus.records WHERE topic = %s ORDER BY "offset"', topic)


@pytest.fixture
def marked(database):
    sql(database, "SELECT pgcursus.set_test_database()")
    return database


@pytest.fixture
def db(marked):
    with connect(marked) as connection:
        yield connection


@pytest.fixture
def topic(db, new_name):
    name = new_name()
    db.execute("SELECT pgcursus.create_topic(%s, 1)", [name])
    return name


def test_uncommitted_records_of_another_transaction_are_neither_pending_nor_relayed(marked, db, topic):
    publish(db, topic, "committed")
    db.execute("SELECT pgcursus.publish(%s, payload => 'later', deliver_at => now() + '1 day')", [topic])
    with connect(marked) as other, other.transaction():
        publish(other, topic, "other")
        with db.transaction(force_rollback=True):
            publish(db, topic, "own")
            assert values(db, "SELECT payload_text FROM pgcursus.pending_records()") == ["own"]
            db.execute("SELECT pgcursus.relay_outbox()")
            assert contents(db, topic) == ["committed", "own"]
    db.execute("CALL pgcursus.drain_outbox()")
    assert contents(db, topic) == ["committed", "other"]


def test_a_record_that_the_relay_holds_meanwhile_is_not_overtaken(marked, db, topic):
    with connect(marked) as relay, concurrent.futures.ThreadPoolExecutor() as pool:
        db.execute("BEGIN")
        db.execute("SELECT pgcursus.publish_now(%s, 'k', 'locks the partition')", [topic])
        publish(relay, topic, "first")
        with relay.transaction():
            assert True in values(relay, "SELECT is_held FROM pgcursus_internal.relay_outbox_records()")
            publish(db, topic, "second")
            relayed = pool.submit(db.execute, "SELECT pgcursus.relay_outbox()")
            waiting = "SELECT pid FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"
            wait_until(lambda: values(relay, waiting))
        relayed.result()
    assert contents(db, topic) == ["locks the partition", "first", "second"]


@pytest.mark.slow
def test_relaying_next_to_a_broker_appends_each_record_once_and_in_order(marked, db, topic, start_broker):
    start_broker(marked, no_migrate=True)

    def run(name):
        choices, committed = random.Random(name), []
        with connect(marked) as session:
            for number in range(300):
                payload, is_rolled_back = f"{name}{number}", choices.random() < 0.3
                with session.transaction(force_rollback=is_rolled_back):
                    session.execute(
                        "SELECT pgcursus.publish(%s, 'k', %s::text, idempotency_key => %s)",
                        [topic, payload, choices.choice([payload, None])],
                    )
                    if choices.random() < 0.5:
                        session.execute("SELECT pgcursus.relay_outbox()")
                        assert payload in contents(session, topic)
                committed += [] if is_rolled_back else [payload]
        return committed

    with concurrent.futures.ThreadPoolExecutor() as pool:
        published = dict(zip("abc", pool.map(run, "abc")))
    wait_until(lambda: not values(db, "SELECT id FROM pgcursus_internal.outbox_records"), what="an empty outbox")
    log = contents(db, topic)
    assert {name: [payload for payload in log if payload[0] == name] for name in published} == published


@pytest.mark.slow
def test_a_broker_follows_a_reset_unless_the_topic_has_consumers(marked, db, topic, start_broker):
    with start_broker(marked, no_migrate=True).client() as client:
        client.publish(topic, "old")
        db.execute("SELECT pgcursus.reset_topics(%s)", [topic])
        assert client.publish(topic, "new")["last_offset"] == 0
        client.call("JOIN_GROUP", topic=topic, group="g", member="m")
        with pytest.raises(ObjectInUse, match=f'cannot reset topic "{topic}": .* active members'):
            db.execute("SELECT pgcursus.reset_topics(%s)", [topic])
    assert contents(db, topic) == ["new"]


@pytest.mark.slow
def test_the_mark_passes_to_a_clone_but_not_through_a_dump(cluster, marked, empty_database):
    sql(cluster.dsn, f"CREATE DATABASE test_clone TEMPLATE {conninfo_to_dict(marked)['dbname']}")
    sql(dsn_with(marked, dbname="test_clone"), "SELECT pgcursus.relay_outbox()")
    sql(empty_database, subprocess.check_output(["pg_dump", marked], text=True))
    with connect(empty_database) as restored, pytest.raises(ObjectNotInPrerequisiteState, match="not a test database"):
        restored.execute("SELECT pgcursus.reset_topics()")


@pytest.mark.slow
@pytest.mark.parametrize("attribute", ["NOCREATEROLE", "CREATEROLE", "SUPERUSER"])
def test_an_owner_installs_the_schema_file_in_several_databases_at_once(make_cluster, start_broker, attribute):
    cluster = make_cluster(is_new=True)  # it has no pgcursus roles yet
    sql(cluster.dsn, f"CREATE ROLE app LOGIN {attribute}")
    databases = [dsn_with(cluster.dsn, user="app", dbname=f"test_{number}") for number in range(3)]
    for number in range(3):
        sql(cluster.dsn, f"CREATE DATABASE test_{number} OWNER app")

    def install(dsn):
        with connect(dsn) as db:
            db.execute(SCHEMA.read_text())
            db.execute("SELECT pgcursus.set_test_database(), pgcursus.create_topic('t', 1)")
            publish(db, "t", "x")
            db.execute("SELECT pgcursus.relay_outbox()")
            return contents(db, "t")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert list(pool.map(install, databases)) == [["x"]] * 3
    start_broker(databases[0], no_migrate=True).stop()
    cluster.stop()


@pytest.mark.slow
def test_the_schema_file_preserves_the_settings_of_its_caller(cluster, db):
    sql(cluster.dsn, "CREATE ROLE installer SUPERUSER")
    show = "SELECT current_setting(name) FROM unnest('{TimeZone,search_path,role,lock_timeout}'::text[]) name"
    db.execute("SET TimeZone = 'Asia/Tokyo'; SET search_path = shop, public; SET ROLE installer")
    with db.transaction():
        db.execute("SET LOCAL lock_timeout = '7s'")
        db.execute(SCHEMA.read_text())
        assert values(db, show) == ["Asia/Tokyo", "shop, public", "installer", "7s"]
    assert values(db, show) == ["Asia/Tokyo", "shop, public", "installer", "0"]
