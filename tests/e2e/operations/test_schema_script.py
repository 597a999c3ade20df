"""pgcursus.sql in a database that already has the schema (docs/operations/installing.md#schema-ownership)."""

import concurrent.futures
import re
import subprocess

import psycopg
import pytest

import cli_command
import populated
from harness import BUILD, dsn_with, migrate, sql, wait_for_database, wait_until

pytestmark = pytest.mark.slow

SCRIPT = BUILD / "pgcursus.sql"
STATE = """SELECT max(xmin::text::bigint) FROM pg_proc UNION ALL SELECT max(xmin::text::bigint) FROM pg_rewrite
           UNION ALL SELECT count(*) FROM pg_auth_members"""


@pytest.fixture
def shop(make_cluster):
    """The administrator's connection string for an empty database that the role shop owns."""
    server = make_cluster(is_new=True)
    sql(server.dsn, "CREATE ROLE shop LOGIN; CREATE DATABASE shop OWNER shop")
    return dsn_with(server.dsn, dbname="shop")


def run_script(dsn, user):
    with psycopg.connect(dsn_with(dsn, user=user)) as connection:
        settings = "SELECT current_user, current_setting('search_path'), current_setting('lock_timeout')"
        before = connection.execute(settings).fetchall()
        connection.execute(SCRIPT.read_text())
        assert connection.execute(settings).fetchall() == before


def test_a_current_schema_is_left_alone(shop):
    migrate(shop)
    sql(shop, "CREATE ROLE creator LOGIN CREATEROLE; CREATE ROLE broker LOGIN IN ROLE pgcursus_broker")
    before = sql(shop, STATE)
    for user in "shop", "creator", "broker", "postgres":
        run_script(shop, user)
        assert sql(shop, STATE) == before, user


def test_an_installation_without_roles_keeps_the_secret_that_running_calls_use(shop):
    secret = "SELECT signing_secret FROM pgcursus_internal.cluster_settings"
    run_script(shop, "shop")
    before = sql(shop, secret)
    run_script(shop, "shop")
    assert sql(shop, secret) == before


def test_a_changed_function_is_replaced(shop):
    run_script(shop, "shop")
    sql(
        shop,
        "DROP FUNCTION pgcursus.version; DELETE FROM pgcursus_internal.schema_files WHERE name ~ 'api/administration.sql'",
    )
    run_script(shop, "shop")
    assert sql(shop, "SELECT pgcursus.version() IS NOT NULL") == [["t"]]


DAMAGES = {
    "DROP FUNCTION pgcursus.take": "function pgcursus.take(",
    "DROP FUNCTION pgcursus_internal.key_floor CASCADE": "function pgcursus_internal.key_floor(",
    "ALTER FUNCTION pgcursus_internal.listen_as RESET search_path": "function pgcursus_internal.listen_as(",
    "CREATE OR REPLACE FUNCTION pgcursus.relay_status() RETURNS text RETURN 'x'": "function pgcursus.relay_status()",
    "DROP VIEW pgcursus.queues": "view pgcursus.queues is missing",
    "ALTER VIEW pgcursus.kv RESET (security_barrier)": "view pgcursus.kv is changed",
}


def definitions(dsn):
    dump = subprocess.check_output(["pg_dump", "--schema-only", dsn], text=True)
    return sorted(line for line in dump.splitlines() if "restrict " not in line)  # \restrict has a random key


@pytest.mark.parametrize("repair", [migrate, lambda dsn: run_script(dsn, "postgres")], ids=["migrate", "script"])
def test_damaged_functions_and_views_are_reported_and_restored_beside_a_broker(database, start_broker, repair):
    broker = start_broker(database)
    before = definitions(database)
    sql(database, ";".join(DAMAGES))
    report = cli_command.run(broker, "doctor", "--json")[1]
    assert [finding for finding in DAMAGES.values() if finding not in report] == []
    repair(database)
    assert definitions(database) == before
    sql(database, "ALTER FUNCTION pgcursus_internal.damaged_objects RESET ALL")
    repair(database)
    wait_for_database(broker)
    report = cli_command.run(broker, "doctor", "--json")[1]
    assert "fsync" in report and "schema_damaged" not in report and "incomplete" not in report


def test_a_member_of_the_owner_role_can_restore_a_function(database):
    """The doctor and the migrator's hint name this role. It cannot grant itself pgcursus_broker."""
    sql(database, "CREATE ROLE operator LOGIN IN ROLE pgcursus_owner; DROP FUNCTION pgcursus.take")
    try:
        migrate(dsn_with(database, user="operator"))
    finally:
        sql(database, "DROP ROLE operator")
    assert sql(database, "SELECT * FROM pgcursus_internal.damaged_objects(true)") == []


def test_the_view_of_the_newest_storage_table_is_restored(database):
    sql(database, "SELECT pgcursus.create_topic('t'); DROP VIEW pgcursus_internal.newest_batches CASCADE")
    migrate(database)
    assert sql(database, "SELECT pgcursus.publish_now('t', 'k', 'v')") == [["0"]]


def test_a_script_that_pauses_calls_needs_read_committed_and_cannot_stay_idle(database):
    sql(database, "DROP VIEW pgcursus.help")
    with psycopg.connect(database) as connection:
        with pytest.raises(psycopg.Error, match="READ COMMITTED"), connection.transaction():
            connection.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            connection.execute(SCRIPT.read_text())
        connection.execute(SCRIPT.read_text())
        assert connection.execute("SHOW idle_in_transaction_session_timeout").fetchone() == ("10s",)


def test_a_restored_dump_is_not_damaged(database, empty_database):
    sql(empty_database, subprocess.check_output(["pg_dump", database], text=True))
    assert sql(empty_database, "SELECT * FROM pgcursus_internal.damaged_objects(true)") == []


def test_a_rewritten_script_changes_nothing(empty_database):
    rewrites = [(r" \? ", " $1 "), ("%", "%%"), ("\n", "\r\n"), (r"(?m)^--.*\n", ""), (r"\\\\", r"\\")]
    for pattern, replacement in rewrites:
        with psycopg.connect(empty_database) as connection, pytest.raises(psycopg.Error, match="changed on its way"):
            connection.execute(re.sub(pattern, replacement, SCRIPT.read_text()))


def test_a_script_waits_for_another_that_has_not_committed(empty_database):
    has_waited = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND waitstart < now() - interval '1.5 s'"
    with concurrent.futures.ThreadPoolExecutor() as pool, psycopg.connect(empty_database) as first:
        first.execute(SCRIPT.read_text())
        second = pool.submit(run_script, empty_database, "postgres")
        wait_until(lambda: second.done() or sql(empty_database, has_waited), what="the second script")
    second.result()


def test_an_outbox_trigger_in_a_schema_only_dump_says_what_to_do(database, empty_database):
    sql(database, "CREATE TABLE orders (id int PRIMARY KEY); SELECT pgcursus.create_topic('t')")
    sql(database, "SELECT pgcursus.outbox('orders', 't')")
    sql(empty_database, subprocess.check_output(["pg_dump", "-sxO", database], text=True))
    with pytest.raises(RuntimeError, match="schema-only dump"):
        sql(empty_database, "INSERT INTO orders VALUES (1)")


def test_an_outdated_schema_names_the_role_that_can_upgrade_it(shop):
    sql(shop, "".join(f"CREATE ROLE pgcursus_{kind};" for kind in ("owner", "broker", "reader", "writer")))
    sql(shop, populated.read_dump())
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="has version 56 instead of") as raised:
        run_script(shop, "shop")
    assert '"pgcursus_owner"' in raised.value.diag.message_detail
    assert "pgcursusd migrate" in raised.value.diag.message_hint
    run_script(shop, "postgres")
    run_script(shop, "shop")


def test_a_copy_is_not_current(shop):
    migrate(shop)
    sql(dsn_with(shop, dbname="postgres"), "CREATE DATABASE copy OWNER shop TEMPLATE shop")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="a copy that has not been migrated"):
        run_script(dsn_with(shop, dbname="copy"), "shop")
