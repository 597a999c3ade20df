"""pgcursus.sql in a database that already has the schema (docs/operations/deployment.md#schema-ownership)."""

import psycopg
import pytest

import populated
from harness import BUILD, dsn_with, migrate, sql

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


def test_a_changed_function_is_replaced(shop):
    run_script(shop, "shop")
    sql(shop, "DROP FUNCTION pgcursus.version; DELETE FROM pgcursus_internal.schema_files WHERE name ~ '/version.sql'")
    run_script(shop, "shop")
    assert sql(shop, "SELECT pgcursus.version() IS NOT NULL") == [["t"]]


def test_an_outdated_schema_names_the_role_that_can_upgrade_it(shop):
    sql(shop, "".join(f"CREATE ROLE pgcursus_{kind};" for kind in ("owner", "broker", "reader", "writer")))
    sql(shop, populated.read_dump())
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="has version 9 instead of") as raised:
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
