"""The broker, the migrator and the CLI work with any database defaults, or fail with a clear message."""

import json
import subprocess

import pytest

from harness import BROKER, CLI, SLOWNESS, dsn_with, sql, wait_until

pytestmark = pytest.mark.gate

UNUSUAL = {
    "synchronous_commit": "off",
    "DateStyle": "SQL, DMY",
    "TimeZone": "Asia/Shanghai",
    "IntervalStyle": "sql_standard",
    "bytea_output": "escape",
    "extra_float_digits": "-10",
    "standard_conforming_strings": "off",
    "array_nulls": "off",
    "transform_null_equals": "on",
    "quote_all_identifiers": "on",
    "exit_on_error": "on",
    "client_encoding": "LATIN1",
    "search_path": "nowhere",
    "idle_session_timeout": "1h",
    "idle_in_transaction_session_timeout": "1h",
    "lock_timeout": "1h",
    "default_transaction_isolation": "serializable",
    "default_transaction_deferrable": "on",
    "session_replication_role": "replica",
    "plpgsql.extra_errors": "all",
    "client_min_messages": "error",
    "track_activities": "off",
}


def set_defaults(database, settings):
    [[name, version]] = sql(database, "SELECT current_database(), current_setting('server_version_num')")
    if int(version) >= 190000:
        settings = settings | {"standard_conforming_strings": "on"}  # the only value that it accepts
    sql(database, "".join(f"ALTER DATABASE {name} SET {setting} = '{value}';" for setting, value in settings.items()))


def migrate(dsn):
    return subprocess.run([BROKER, "migrate", "--database", dsn], capture_output=True, text=True)


def settings_at_writes(database, names):
    """Installs triggers that record the settings of the sessions that create a topic, append or add a user."""
    values = ", ".join(f"'{name}', current_setting('{name}')" for name in names)
    sql(
        database,
        f"""
        CREATE TABLE public.seen (settings json);
        GRANT INSERT ON public.seen TO PUBLIC;
        CREATE FUNCTION public.see() RETURNS trigger LANGUAGE plpgsql AS
          $$ BEGIN INSERT INTO public.seen VALUES (json_build_object({values})); RETURN NULL; END $$;
        CREATE TRIGGER see AFTER INSERT ON pgcursus_internal.topic_definitions FOR EACH ROW EXECUTE FUNCTION public.see();
        CREATE TRIGGER see AFTER INSERT ON pgcursus_internal.record_batches_1 FOR EACH ROW EXECUTE FUNCTION public.see();
        CREATE TRIGGER see AFTER INSERT ON pgcursus_internal.users FOR EACH ROW EXECUTE FUNCTION public.see()""",
    )
    return lambda: [json.loads(row[0]) for row in sql(database, "SELECT settings FROM public.seen")]


@pytest.mark.parametrize(
    "default, used", [("off", "on"), pytest.param("remote_apply", "remote_apply", marks=pytest.mark.slow)]
)
def test_sessions_do_not_inherit_the_defaults_of_the_database(empty_database, start_broker, default, used):
    database = empty_database
    set_defaults(database, UNUSUAL | {"synchronous_commit": default})
    assert migrate(database).returncode == 0
    expected = {
        "synchronous_commit": used,
        "DateStyle": "ISO, MDY",
        "TimeZone": "UTC",
        "idle_session_timeout": "0",
        "client_encoding": "UTF8",
        "client_min_messages": "warning",
        "tcp_user_timeout": "8000",
        "tcp_keepalives_idle": "4",
    }
    seen = settings_at_writes(database, expected)
    broker = start_broker(database, no_migrate=True)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "5 €", acks="all")
        assert [record.payload.decode() for record in client.consume("t").records] == ["5 €"]
    subprocess.run(
        [CLI, "--database", database, "user", "add", "ann", "--permissions", "admin"], check=True, capture_output=True
    )
    assert seen() == [expected] * 3


@pytest.mark.slow
def test_member_expiry_does_not_depend_on_datestyle(database, start_broker):
    set_defaults(database, UNUSUAL)
    broker = start_broker(database, consumer_session_timeout_ms=300, consumer_heartbeat_check_ms=100)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.call("JOIN_GROUP", topic="t", group="g", member="m")
    wait_until(
        lambda: sql(database, "SELECT count(*) FROM pgcursus_internal.group_members") == [["0"]],
        every=0.2,
        what="the expiry",
    )
    assert "date/time" not in broker.log_text()


@pytest.mark.slow
def test_the_printed_schema_does_not_depend_on_the_defaults_of_the_database(empty_database, start_broker):
    set_defaults(empty_database, UNUSUAL)
    script = subprocess.run([BROKER, "migrate", "--print"], capture_output=True, text=True, check=True).stdout
    sql(empty_database, f"BEGIN;\n{script}\nCOMMIT;")
    start_broker(empty_database, no_migrate=True)


@pytest.mark.parametrize("encoding", ["LATIN1", "SQL_ASCII"])
def test_a_database_whose_encoding_is_not_utf8_is_rejected(cluster, encoding):
    name = f"encoded_{encoding.lower()}"
    sql(cluster.dsn, f"CREATE DATABASE {name} TEMPLATE template0 ENCODING '{encoding}' LOCALE 'C'")
    dsn = dsn_with(cluster.dsn, dbname=name)
    for command in [BROKER, "migrate"], [BROKER], [BROKER, "--no-migrate"], [CLI, "user", "list"]:
        done = subprocess.run([*command, "--database", dsn], capture_output=True, text=True, timeout=30 * SLOWNESS)
        assert done.returncode != 0 and f"encoding {encoding}" in done.stderr, command
    with pytest.raises(RuntimeError, match=f"encoding {encoding}"):
        sql(dsn, subprocess.check_output([BROKER, "migrate", "--print"], text=True))
    assert sql(dsn, "SELECT to_regnamespace('pgcursus')") == [[""]]


@pytest.mark.slow
def test_keywords_in_upper_case_work_in_a_turkish_database(cluster):
    if not sql(cluster.dsn, "SELECT 1 FROM pg_collation WHERE collname = 'tr-x-icu'"):
        pytest.skip("the server was built without ICU")
    sql(cluster.dsn, "CREATE DATABASE turkish TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'tr-TR'")
    dsn = dsn_with(cluster.dsn, dbname="turkish")
    assert migrate(dsn).returncode == 0
    sql(dsn, "SELECT pgcursus.create_topic('t'); SELECT pgcursus.read('t', 0, isolation => 'READ_COMMITTED')")
    add = [CLI, "user", "add", "u", "--permissions", "ADMIN", "--database", dsn]
    subprocess.run(add, input=b"a long enough password\n", check=True, capture_output=True)
    configure = """SELECT pgcursus_internal.set_group_configs('q', '{"share.isolation.level": "READ_UNCOMMITTED"}',
                                                              false, false);
                   SET search_path = pgcursus_internal; SELECT reads_uncommitted FROM queue_policy('q')"""
    assert sql(dsn, configure) == [[""], ["t"]]
    hidden = """SELECT pgcursus_internal.changed_fields('{}', '{"CREDENTIAL": "secret"}')"""
    assert "secret" not in str(sql(dsn, hidden))


@pytest.mark.parametrize(
    "setting, value", [("session_replication_role", "replica"), ("default_transaction_read_only", "on")]
)
def test_a_default_that_cannot_be_overridden_is_rejected_by_name(empty_database, setting, value):
    role = f"under_{setting}"
    sql(empty_database, f"CREATE ROLE {role} LOGIN; ALTER ROLE {role} SET {setting} = {value}")
    done = migrate(dsn_with(empty_database, user=role))
    assert done.returncode != 0 and setting in done.stderr


@pytest.mark.slow
def test_a_server_that_is_not_crash_safe_is_reported(make_cluster):
    cluster = make_cluster()
    dsn = cluster.create_database()
    for value in ("off", "on"):
        sql(
            cluster.dsn,
            f"ALTER SYSTEM SET fsync = {value}; ALTER SYSTEM SET full_page_writes = {value};" "SELECT pg_reload_conf()",
        )
        wait_until(lambda: sql(cluster.dsn, "SHOW fsync") == [[value]], what="the reload")
        log = migrate(dsn).stderr
        assert ("fsync is off" in log) == ("full_page_writes is off" in log) == (value == "off")
