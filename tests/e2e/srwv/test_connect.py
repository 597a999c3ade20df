"""Connectors: the table source and the function sink, through SRWV, SQL and the CLI."""

import functools
import json

import pytest

import harness
import srwv_wire
from cli_command import completions
from connectors import SINK, SOURCE, Application, create, pairs, status, wait_for_failure
from harness import SLOWNESS, SqlSession, sql

pytestmark = pytest.mark.gate

# Most conditions here start a PostgreSQL backend.
wait_until = functools.partial(harness.wait_until, every=0.2)


@pytest.fixture
def app(broker):
    with Application(broker) as application:
        yield application


def test_a_source_moves_rows_in_order_even_if_they_commit_late(app, first, topic):
    app.source(first, topic, {"key.column": "id", "payload.column": "body", "batch.size": 2})
    with SqlSession(app.dsn) as late:
        late.run(f"BEGIN; INSERT INTO {app.name}.mails (body) VALUES ('late')")
        app.run("INSERT INTO mails (body) VALUES ('a'), ('b'), (NULL), ('d'), ('e')")
        wait_until(lambda: app.payloads(topic) == ["a", "b", "", "d", "e"])
        late.run("COMMIT")
    wait_until(lambda: len(app.payloads(topic)) == 6)
    keys = f"SELECT pgcursus.text_of(key), payload IS NULL FROM pgcursus.read('{topic}', 0, 2)"
    assert sql(app.dsn, keys) == [["4", "t"], ["5", "f"], ["6", "f"], ["1", "f"]]
    assert app.run("SELECT count(*) FROM mails") == [["0"]]
    assert app.view("records") == "6"


@pytest.mark.slow
def test_idle_connectors_write_nothing_until_a_row_arrives(app, first, topic):
    app.run(
        """DROP TABLE mails;
           CREATE TABLE mails (id serial PRIMARY KEY, body text) PARTITION BY RANGE (id);
           CREATE TABLE all_mails PARTITION OF mails DEFAULT"""
    )
    app.source(first, topic, {"payload.column": "body"})
    app.sink(first, topic, name=f"{app.name}-sink")
    table, own = "pgcursus_internal.connector_definitions", f"name ^@ '{app.name}'"
    wait_until(lambda: sql(app.dsn, f"SELECT 1 FROM {table} WHERE {own} AND idle_since IS NOT NULL"))
    wait_until(lambda: sql(app.dsn, f"SELECT 1 FROM pgcursus.group_lag WHERE \"group\" ^@ 'connect-{app.name}'"))

    def stays_unchanged():
        """Every step updates its connector's row."""
        before = sql(app.dsn, versions := f"SELECT name, xmin FROM {table} WHERE {own} ORDER BY 1")
        return sql(app.dsn, f"DO 'BEGIN PERFORM pg_sleep(1); END'; {versions}") == before

    def set_back(column):
        sql(
            app.dsn,
            f"""SELECT pg_advisory_xact_lock(1885823846, hashtext('{app.name}'));
                UPDATE {table} SET {column} = {column} - interval '1 day' WHERE name = '{app.name}'""",
        )

    set_back("idle_since")
    wait_until(stays_unchanged)
    sql(app.dsn, f"SET track_counts = off; INSERT INTO {app.name}.mails (body) VALUES ('uncounted')")
    set_back("last_step_at")
    wait_until(lambda: app.received() == ["uncounted"])

    wait_until(lambda: sql(app.dsn, f"SELECT 1 FROM {table} WHERE {own} AND idle_since IS NOT NULL"))
    set_back("idle_since")
    app.run("INSERT INTO mails (body) VALUES ('counted')")
    wait_until(lambda: app.received() == ["uncounted", "counted"])


@pytest.mark.slow
def test_a_batch_of_large_rows_ends_at_16_mib_and_the_next_follows_at_once(app, first, topic):
    app.run(
        """CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
           AS 'BEGIN INSERT INTO received (payload) SELECT max(id) FROM taken; RETURN NULL; END';
           CREATE TRIGGER note AFTER DELETE ON mails REFERENCING OLD TABLE AS taken EXECUTE FUNCTION note();
           INSERT INTO mails (body) SELECT repeat('x', 512 * 1024) FROM generate_series(1, 35)"""
    )
    app.source(first, topic, {"payload.column": "body", "poll.interval.ms": 3600000})
    wait_until(lambda: app.view("records") == "35", 30 * SLOWNESS)
    assert app.received() == ["32", "35"]


@pytest.mark.slow
def test_two_brokers_move_each_row_from_table_to_table_once(app, first, second, make_topic):
    topic = make_topic(partitions=3)
    app.source(first, topic, {"batch.size": 50})
    app.sink(second, topic, {"batch.size": 50}, name=f"{app.name}-sink")
    app.run("INSERT INTO mails (body) SELECT 'm' FROM generate_series(1, 500)")
    wait_until(lambda: len(app.received()) >= 500, 30 * SLOWNESS)
    assert sorted(json.loads(row)["id"] for row in app.received()) == list(range(1, 501))


def test_a_sink_gets_only_committed_records(app, first, client, topic):
    app.sink(first, topic)
    for result in "abort", "commit":
        with srwv_wire.Client(app.broker.listen) as producer:
            session = producer.call(
                "init_producer_id", transactional_id=topic, timeout_ms=600000, producer_id=-1, producer_epoch=-1
            )
            session = dict(transactional_id=topic, **{k: v for k, v in session.items() if k != "error_code"})
            producer.call("add_partitions_to_txn", topics=[dict(topic=topic, partitions=[0])], **session)
            producer.call("produce", topic=topic, records=[(None, result.encode())])
            producer.call("end_txn", commit=result == "commit", **session)
    wait_until(app.received)
    assert app.received() == ["commit"]


def test_a_failing_sink_stops_with_its_error_and_continues_after_a_restart(app, first, second_broker, topic):
    app.run("ALTER TABLE received ADD CONSTRAINT picky CHECK (payload <> 'b')")
    app.publish(topic, "a", "b", "c")
    app.sink(first, topic, {"batch.size": 1})
    assert "picky" in wait_for_failure(first, app.name)
    wait_until(lambda: any("partition 0, offset 1: " in b.log_text() for b in (app.broker, second_broker)))
    assert (app.received(), app.view("failures")) == (["a"], "5")
    app.run("ALTER TABLE received DROP CONSTRAINT picky")
    assert first.error_code("restart_connector_task", name=app.name, task_id=1) == 82
    first.call("restart_connector_task", name=app.name, task_id=0)
    wait_until(lambda: app.received() == ["a", "b", "c"])
    assert status(first, app.name) == ("Running", None)


@pytest.mark.slow
def test_a_sink_outlasts_a_lock_on_its_table(app, first, topic):
    app.publish(topic, "a")
    with SqlSession(app.dsn) as migration:
        migration.run(f"BEGIN; CREATE INDEX ON {app.name}.received (payload)")
        app.sink(first, topic, {"timeout.ms": 300})
        wait_until(lambda: int(app.view("failures")) > 5, 30 * SLOWNESS)
        assert (app.view("state"), "57014" in app.view("error")) == ("running", True)
        migration.run("COMMIT")
    wait_until(lambda: app.received() == ["a"], 30 * SLOWNESS)


def test_a_grant_and_a_batch_do_not_wait_for_each_other(app, first, topic):
    waiting = f"SELECT 1 FROM pg_locks WHERE relation = '{app.name}.received'::regclass AND NOT granted"
    grant = f"GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA {app.name} TO pgcursus_reader"
    app.publish(topic, "a", "b")
    with SqlSession(app.dsn) as session:
        session.run(f"BEGIN; LOCK {app.name}.received")
        app.sink(first, topic, {"batch.size": 1})
        wait_until(lambda: sql(app.dsn, waiting))
        app.run(grant)
        session.run("ROLLBACK; BEGIN; " + grant)
        app.publish(topic, "c")
        wait_until(lambda: app.received() == ["a", "b", "c"])


@pytest.mark.slow
def test_a_sink_that_ignores_its_timeout_is_terminated_and_blocks_no_other(database, start_broker):
    broker = start_broker(database)
    with Application(broker) as app, Application(broker) as other, srwv_wire.Client(broker.listen) as client:
        sql(database, "SELECT pgcursus.create_topic('t')")
        app.publish("t", "a")
        endless = "LOOP BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN NULL; END; END LOOP"
        app.sink(client, "t", {"timeout.ms": 5000}, body=endless)
        sleeping = """SELECT pid FROM pg_stat_activity
                       WHERE datname = current_database() AND query ~ 'run_connector_step' AND wait_event = 'PgSleep'"""
        wait_until(lambda: sql(database, sleeping) or status(client, app.name)[0] == "Failed")
        sql(database, "UPDATE pgcursus_internal.connector_definitions SET permanent_failure_count = 4")
        other.sink(client, "t")
        wait_until(lambda: other.received() == ["a"])
        assert "terminated" in wait_for_failure(client, app.name)
        wait_until(lambda: not sql(database, sleeping))


@pytest.mark.slow
def test_a_sink_stops_at_records_that_were_removed(database, start_broker):
    broker = start_broker(database, max_database_connections=8)
    with Application(broker) as app, srwv_wire.Client(broker.listen) as client:
        sql(database, "SELECT pgcursus.create_topic('t', 1)")
        app.publish("t", "a")
        app.sink(client, "t")
        wait_until(app.received)
        client.call("pause_connector", name=app.name)
        client.call("restart_connector", name=app.name)
        assert status(client, app.name) == ("Paused", None)
        app.wait_for_step()
        app.publish("t", "b", "c", "d")
        client.call("delete_records", topic="t", partition=0, before_offset=3)
        client.call("resume_connector", name=app.name)
        wait_until(lambda: status(client, app.name)[0] == "Failed")
        assert "has lost 2 offsets" in status(client, app.name)[1] and app.received() == ["a"]
        client.call("restart_connector", name=app.name)
        wait_until(lambda: app.received() == ["a", "d"])
        assert app.view("skipped") == "2"
        wait_until(lambda: broker.metric("pgcursus_connector_skipped_offsets_total") == 2)
        assert "records were removed before a sink connector received them" in broker.log_text()


@pytest.mark.slow
def test_deleting_a_topic_fails_a_sink_but_keeps_its_other_offsets(app, first, client, make_topic):
    kept, deleted = make_topic(), make_topic()
    app.publish(kept, "kept")
    app.publish(deleted, "old")
    app.sink(first, f"{kept}, {deleted}")
    wait_until(lambda: len(app.received()) == 2)
    client.call("DELETE", topic=deleted)
    assert f'topic "{deleted}" does not exist' in wait_for_failure(first, app.name)
    client.call("CREATE", topic=deleted, partitions=1)
    app.publish(deleted, "new")
    first.call("restart_connector", name=app.name)
    wait_until(lambda: "new" in app.received())
    assert sorted(app.received()) == ["kept", "new", "old"]


def test_configs_are_read_back_and_changes_are_audited(app, first, second, topic):
    config = app.source(first, topic)
    assert second.call("get_connector_config", name=app.name)["config"] == pairs(config)
    assert first.error_code("create_connector", name=app.name, config=pairs(config)) == 81
    config["batch.size"] = "7"
    first.call("update_connector_config", name=app.name, config=pairs(config))
    found = second.call("get_connector", name=app.name)
    assert (found["type"], found["state"], found["config"]) == ("source", "Running", pairs(config))
    assert second.call("get_connector_tasks", name=app.name)["tasks"] == [dict(name=app.name, task_id=0)]
    assert app.name in second.call("list_connectors")["names"]
    first.call("delete_connector", name=app.name)
    for request in "get_connector", "delete_connector", "pause_connector", "update_connector_config":
        assert first.error_code(request, name=app.name) == 80
    audited = f"SELECT operation, protocol FROM pgcursus.audit_log WHERE object_name ~ '^{app.name}($|[.])' AND outcome = 'ok'"
    assert sql(app.dsn, audited + " ORDER BY event_id") == [
        ["grant_connector", "sql"],
        *([f"{action}_connector", "srwv"] for action in ("create", "alter", "delete")),
    ]


def test_invalid_configs_are_rejected_with_the_value(app, first, client, topic):
    sql(app.dsn, f"SELECT pgcursus_internal.import_topic('{topic}-imported', 'cluster', 1, 1, '{{}}')")
    app.run("SELECT pgcursus.grant_connector_source('mails')")
    valid = {"connector.class": SOURCE, "table": f"{app.name}.mails", "topic": topic}
    for change, text in (
        ({"connector.class": "FileStreamSource"}, SINK),
        ({"topic": ""}, 'requires connector config "topic"'),
        ({"topic": "missing"}, '"missing" does not exist'),
        ({"topic": f"{topic}-imported"}, "read-only"),
        ({"table": "a;b"}, '"a;b"'),
        ({"key.column": "nope"}, '"nope"'),
        ({"order.column": "nope"}, '"nope"'),
        ({"batch.size": "0"}, '"0"'),
        ({"timeout.ms": "soon"}, '"soon"'),
        ({"transforms": "x"}, '"transforms"'),
        ({"table": "a\0"}, "UTF-8"),
    ):
        with pytest.raises(srwv_wire.Rejected) as rejected:
            create(first, app.name, valid | change)
        assert (rejected.value.code, text in rejected.value.text) == (83, True), rejected.value
    assert first.error_code("create_connector", name="a b", config=pairs(valid)) == 83
    client.call("DELETE", topic=f"{topic}-imported")


def test_the_plugin_catalogue_has_the_built_in_connectors(first):
    def search(**fields):
        found = first.call("search_plugins", **fields)
        return [plugin["package_id"] for plugin in found["plugins"]], found["total_count"]

    assert [plugin["class_name"] for plugin in first.call("list_connector_plugins")["plugins"]] == [SINK, SOURCE]
    assert [search(), search(skip=1), search(take=1)] == [([SINK, SOURCE], 2), ([SOURCE], 2), ([SINK], 2)]
    assert [search(query="OUTBOX"), search(query="s3")] == [([SOURCE], 1), ([], 0)]
    assert first.call("get_plugin", package_id=SINK)["plugin"] == first.call("list_installed_plugins")["plugins"][0]
    assert first.call("get_plugin_dependencies", package_id=SINK)["root"]["is_installed"]
    assert not first.call("get_plugin", package_id=SINK, version="9")["found"]
    assert [first.error_code(name) for name in ("get_plugin", "install_plugin", "pull_plugin")] == [2, 90, 90]


@pytest.mark.slow
def test_the_command_line_manages_connectors(app, cli, topic):
    def connector(*arguments):
        code, output, errors = cli("connector", *arguments)
        assert code == 0, errors
        return output

    app.run("SELECT pgcursus.grant_connector_source('mails')")
    config = {"connector.class": SOURCE, "table": f"{app.name}.mails", "topic": topic}
    connector("create", app.name, "key.column=id", *(f"{name}={value}" for name, value in config.items()))
    connector("alter", app.name, "key.column=", "batch.size=5")
    connector("pause", app.name)
    state = dict(connector=app.name, type="source", state="paused", error=None)
    assert json.loads(connector("describe", app.name, "--json")) == state | config | {"batch.size": "5"}
    assert any(state.items() <= json.loads(line).items() for line in connector("list", "--json").splitlines())
    assert app.name in completions(app.broker, "connector", "resume", app.name[:-1])
    connector("resume", app.name)
    assert app.view("state") == "running"
    connector("delete", app.name)
    code, _, errors = cli("connector", "restart", app.name)
    assert (code, errors) == (1, f'pgcursus: connector "{app.name}" does not exist\n')
