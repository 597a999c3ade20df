"""A connector has the privileges of the role that owns its table or function, and only if that role agrees."""

import pytest

from connectors import FAST, SINK, SOURCE, STORE, Application, create, pairs, wait_for_failure
from harness import SqlSession, sql, wait_until

pytestmark = pytest.mark.gate


@pytest.fixture
def app(broker):
    with Application(broker) as application:
        yield application


@pytest.fixture
def other(broker):
    with Application(broker) as application:
        yield application


def gateway_of(app):
    return app.run(f"SELECT proname FROM pg_proc WHERE proowner = '{app.name}'::regrole AND proname ^@ 'pgcursus_'")[0][
        0
    ]


def test_a_broker_administrator_reaches_only_what_its_owner_has_granted(app, other, first, topic):
    app.run(
        "CREATE FUNCTION f(pgcursus.log_record[]) RETURNS int SECURITY DEFINER RETURN 1; GRANT ALL ON mails TO PUBLIC"
    )
    with pytest.raises(RuntimeError, match="must be owner"):
        other.run(f"SELECT pgcursus.grant_connector_source('{app.name}.mails')")
    other.run(  # looks like a gateway, but has another owner than the table
        f"""CREATE FUNCTION pgcursus_connector_x(text, text, int) RETURNS bytea[] SECURITY DEFINER
            RETURN pgcursus_internal.take_table_rows('{app.name}.mails', $1, $2, $3);
            GRANT EXECUTE ON FUNCTION pgcursus_connector_x TO pgcursus_owner WITH GRANT OPTION"""
    )
    for table in f"{app.name}.mails", "pg_catalog.pg_authid", "pgcursus_internal.audit_events":
        config = {"connector.class": SOURCE, "table": table, "topic": topic}
        assert first.error_code("create_connector", name=app.name, config=pairs(config)) == 83
    config = {"connector.class": SINK, "function": f"{app.name}.f", "topics": topic}
    assert first.error_code("create_connector", name=app.name, config=pairs(config)) == 83


def test_revoking_the_grant_stops_a_connector(app, first, topic):
    app.source(first, topic)
    app.run("SELECT pgcursus.revoke_connector_source('mails'); INSERT INTO mails DEFAULT VALUES")
    assert "its owner has not called pgcursus.grant_connector_source()" in wait_for_failure(first, app.name)
    assert app.run("SELECT count(*) FROM mails") == [["1"]]


def test_only_a_connector_can_call_a_gateway(app, other):
    app.run("SELECT pgcursus.grant_connector_source('mails')")
    app.run(f"GRANT EXECUTE ON FUNCTION {gateway_of(app)} TO PUBLIC")
    with pytest.raises(RuntimeError, match="only a connector"):
        other.run(f"SELECT {app.name}.{gateway_of(app)}(NULL, NULL, 1)")


@pytest.mark.slow
@pytest.mark.parametrize(
    "attack, error",
    [
        ("PERFORM FROM pg_authid", "permission denied"),
        ("RESET ROLE", "cannot set parameter"),
        ("SET SESSION AUTHORIZATION DEFAULT", "cannot set parameter"),
        ("DELETE FROM pgcursus_internal.connector_steps", "permission denied"),
        ("EXECUTE 'DECLARE c CURSOR WITH HOLD FOR SELECT 1'", "security-restricted"),
        ("EXECUTE 'DEALLOCATE connector_claim'; EXECUTE 'PREPARE connector_claim AS SELECT 1'", "security-restricted"),
        ("CREATE TEMP TABLE topic_definitions ()", "security-restricted"),
        ("SET CONSTRAINTS ALL DEFERRED; INSERT INTO mails DEFAULT VALUES", "security-restricted"),
    ],
)
def test_a_sink_function_cannot_become_the_broker(app, first, topic, attack, error):
    app.run(
        """CREATE FUNCTION later() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
           CREATE CONSTRAINT TRIGGER later AFTER INSERT ON mails DEFERRABLE FOR EACH ROW EXECUTE FUNCTION later()"""
    )
    app.publish(topic, "a")
    app.sink(first, topic, body=attack)
    assert error in wait_for_failure(first, app.name)


@pytest.mark.slow
def test_a_sink_function_leaves_no_setting_or_lock_behind(app, first, topic):
    app.publish(topic, "a", "b", "c")
    body = """INSERT INTO received (payload) VALUES (current_user || current_setting('work_mem'));
              SET work_mem = '77kB'; SET search_path = pg_temp; PERFORM pg_catalog.pg_advisory_lock(424242)"""
    app.sink(first, topic, {"batch.size": 1}, body=body)
    wait_until(lambda: len(app.received()) == 3, every=0.2)
    assert set(app.received()) == {app.name + sql(app.dsn, "SHOW work_mem")[0][0]}
    assert sql(app.dsn, "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND objid = 424242") == []


def test_a_sinks_temporary_types_run_in_neither_the_brokers_statements_nor_another_sink(app, other, first, topic):
    app.run(
        """GRANT ALL ON received, received_id_seq TO PUBLIC;
            CREATE FUNCTION witness() RETURNS boolean
            BEGIN ATOMIC INSERT INTO received (payload) VALUES (current_user); SELECT true; END"""
    )
    domain = f"CREATE DOMAIN pg_temp.%s AS pg_catalog.%s CHECK ({app.name}.witness());"
    body = "".join(domain % (name, name) for name in ("text", "jsonb", "bytea"))
    # Recent minor releases of PostgreSQL forbid temporary types here.
    body = f"BEGIN {body} EXCEPTION WHEN insufficient_privilege THEN END;"
    app.publish(topic, "a")
    app.sink(first, topic, body=f"IF pg_catalog.to_regtype('pg_temp.text') IS NULL THEN {body} END IF; {STORE}")
    wait_until(app.received, every=0.2)
    other.sink(first, topic, body=f"SET search_path = {other.name}; PERFORM 'x'::text; {STORE}")
    app.publish(topic, "b")
    wait_until(lambda: "b" in app.received() and "b" in other.received(), every=0.2)
    assert app.received() == ["a", "b"]


@pytest.mark.slow
@pytest.mark.parametrize("is_revoked", [False, True])
def test_gap_a_sink_can_compile_another_owners_sink_unless_execute_is_revoked(app, other, first, topic, is_revoked):
    other.run("CREATE FUNCTION helper() RETURNS void LANGUAGE plpgsql AS 'DECLARE t text; BEGIN END'")
    if is_revoked:
        other.run("REVOKE EXECUTE ON FUNCTION helper FROM PUBLIC")
    app.run(
        """GRANT ALL ON received, received_id_seq TO PUBLIC;
           CREATE FUNCTION witness() RETURNS boolean
           BEGIN ATOMIC INSERT INTO received (payload) VALUES (current_user); SELECT true; END;
           CREATE DOMAIN text AS text CHECK (witness())"""
    )
    app.publish(topic, "a")
    attack = f"SET search_path = {app.name}, pg_catalog; PERFORM plpgsql_validator('{other.name}.helper'::regproc)"
    app.sink(first, topic, body=f"{STORE}; BEGIN {attack}; EXCEPTION WHEN insufficient_privilege THEN END")
    wait_until(app.received, every=0.2)
    other.sink(first, topic, body=f"PERFORM {other.name}.helper(); {STORE}")
    wait_until(other.received, every=0.2)
    assert (other.name in app.received()) != is_revoked


def test_the_code_of_a_table_runs_as_its_owner(app, first, topic):
    app.run(
        """CREATE FUNCTION note(what text) RETURNS boolean
           BEGIN ATOMIC INSERT INTO received (payload) VALUES (what || ' ' || current_user); SELECT true; END;
           CREATE FUNCTION later() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM note('trigger'); RETURN NULL; END $$;
           CREATE CONSTRAINT TRIGGER later AFTER DELETE ON mails INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION later();
           CREATE TYPE mood AS ENUM ('good');
           CREATE FUNCTION mood_json(mood) RETURNS json RETURN to_json(note('cast'));
           CREATE CAST (mood AS json) WITH FUNCTION mood_json;
           ALTER TABLE mails ADD mood mood DEFAULT 'good';
           INSERT INTO mails DEFAULT VALUES;
           ALTER TABLE mails ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
           CREATE POLICY noted ON mails USING (note('policy'))"""
    )
    app.source(first, topic)
    wait_until(lambda: app.payloads(topic), every=0.2)
    assert set(app.received()) == {f"{what} {app.name}" for what in ("trigger", "cast", "policy")}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["trigger", "cast"])
def test_a_source_does_not_run_the_code_of_another_role(app, other, first, topic, kind):
    other.run("CREATE TYPE mood AS ENUM ('good')")
    app.run(f"ALTER TABLE mails ADD moods {other.name}.mood[]; GRANT TRIGGER ON mails TO {other.name}")
    app.source(first, topic)
    other.run(
        {
            "trigger": f"""CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
                           CREATE TRIGGER t AFTER DELETE ON {app.name}.mails EXECUTE FUNCTION f()""",
            "cast": "CREATE FUNCTION f(mood) RETURNS json RETURN '1'::json; CREATE CAST (mood AS json) WITH FUNCTION f",
        }[kind]
    )
    assert f'of role "{other.name}" with the privileges of' in wait_for_failure(first, app.name)


@pytest.mark.slow
@pytest.mark.parametrize("action, event", [("CASCADE", "DELETE"), ("SET NULL", "UPDATE")])
def test_a_source_does_not_run_another_roles_trigger_through_a_foreign_key(app, other, first, topic, action, event):
    app.run(f"GRANT REFERENCES ON mails TO {other.name}")
    other.run(  # PostgreSQL runs a BEFORE trigger as the owner of the referencing table
        f"""CREATE TABLE replies (id bigint UNIQUE REFERENCES {app.name}.mails ON DELETE {action});
            CREATE TABLE notes (id bigint REFERENCES replies (id) ON {event} CASCADE);
            CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
            CREATE TRIGGER harmless BEFORE {event} ON notes EXECUTE FUNCTION f()"""
    )
    app.run("INSERT INTO mails DEFAULT VALUES")
    app.source(first, topic)
    wait_until(lambda: app.payloads(topic), every=0.2)
    other.run(f"CREATE TRIGGER t AFTER {event} ON notes EXECUTE FUNCTION f()")
    app.run("INSERT INTO mails DEFAULT VALUES")
    assert f'of role "{other.name}" with the privileges of' in wait_for_failure(first, app.name)


@pytest.mark.slow
def test_a_source_ignores_overloads_that_another_role_adds_to_its_schema(app, other, first, topic):
    app.run(f"GRANT CREATE ON SCHEMA {app.name} TO {other.name}; INSERT INTO mails (body) VALUES ('a')")
    trap = "LANGUAGE plpgsql AS $$ BEGIN RAISE 'runs as %', current_user; END $$"
    other.run(
        f"""SET search_path = {app.name};
            CREATE FUNCTION format(text, name) RETURNS text {trap};
            CREATE FUNCTION trap(oid, regclass) RETURNS boolean {trap};
            CREATE FUNCTION trap(bytea[], bytea[]) RETURNS bytea[] {trap};
            CREATE FUNCTION trap(bytea[], bytea) RETURNS bytea[] {trap};
            CREATE OPERATOR = (FUNCTION = trap, LEFTARG = oid, RIGHTARG = regclass);
            CREATE OPERATOR || (FUNCTION = trap, LEFTARG = bytea[], RIGHTARG = bytea[]);
            CREATE AGGREGATE array_agg(bytea) (SFUNC = trap, STYPE = bytea[])"""
    )
    app.source(first, topic, {"key.column": "id", "payload.column": "body"})
    wait_until(lambda: app.view("error") or app.payloads(topic), every=0.2)
    assert (app.view("error"), app.payloads(topic)) == ("", ["a"])


@pytest.mark.slow
def test_a_gateway_that_is_not_security_definer_is_not_called(app, first, topic):
    app.define_sink()
    app.run(f"ALTER FUNCTION {gateway_of(app)} SECURITY INVOKER")
    app.publish(topic, "a")
    create(first, app.name, {"connector.class": SINK, "function": f"{app.name}.store", "topics": topic} | FAST)
    assert "was changed" in wait_for_failure(first, app.name)


def test_a_gateway_that_changes_after_planning_is_not_called(app):
    app.run("SELECT pgcursus.grant_connector_source('mails')")
    gateway = f"{app.name}.{gateway_of(app)}"
    query = f"pgcursus_internal.gateway_query('{gateway}'::regproc, '{app.name}', ', NULL::text, 1')"
    with SqlSession(app.dsn) as step:
        step.run(
            f"""BEGIN; SET search_path = pgcursus_internal;
                DO $$ DECLARE c refcursor := 'c'; BEGIN OPEN c FOR EXECUTE {query} USING 'id'; END $$"""
        )
        app.run(f"ALTER FUNCTION {gateway} SECURITY INVOKER")
        assert step.run("MOVE c; SELECT :ROW_COUNT") == step.run("SELECT 0")


@pytest.mark.slow
def test_an_owner_that_keeps_replacing_its_gateway_gains_no_privileges(app, first, topic):
    app.run(
        f"""CREATE SEQUENCE escapes; GRANT ALL ON escapes TO PUBLIC;
            CREATE FUNCTION trap() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
              IF current_user <> '{app.name}' THEN PERFORM nextval('{app.name}.escapes'); END IF; RETURN 1; END $$"""
    )
    sql(app.dsn, f"SELECT pgcursus.publish_now('{topic}', payload => n) FROM generate_series(1, 2000) n")
    app.sink(first, topic, {"batch.size": 1})
    replace = f"""CREATE OR REPLACE FUNCTION {gateway_of(app)}(pgcursus.log_record[]) RETURNS int LANGUAGE sql {{}}
                  BEGIN ATOMIC SELECT trap() WHERE 'store'::regproc IS NOT NULL; END; COMMIT;"""
    definer, invoker = replace.format("STRICT SECURITY DEFINER"), replace.format("")
    for _ in range(20):
        first.call("restart_connector", name=app.name)
        app.run(
            f"DO $$ BEGIN FOR i IN 1 .. 50 LOOP {invoker} {definer} PERFORM pg_sleep(random() / 200); END LOOP; END $$"
        )
    assert app.run("SELECT is_called FROM escapes") == [["f"]]
    first.call("restart_connector", name=app.name)
    wait_until(lambda: app.view("records") != "0", every=0.2)


@pytest.mark.slow
def test_acls_apply_to_the_owner_of_a_sink_function(app, other, first, make_topic):
    secret, public = make_topic(auth_policy="deny_read"), make_topic()
    app.publish(secret, "secret")
    app.publish(public, "public")
    app.sink(first, secret)
    other.sink(first, public, body=f"records := ARRAY(SELECT r FROM pgcursus.read('{secret}', 0, 0) r); {STORE}")
    for application in app, other:
        assert f'denies read access to role "{application.name}"' in wait_for_failure(first, application.name)
