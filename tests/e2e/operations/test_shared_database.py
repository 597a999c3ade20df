"""pgcursus in an application's database, without a superuser: installing, dumping and uninstalling.

The commands are those of installing.md and backup.md in docs/operations.
"""

import subprocess

import pytest

from harness import BROKER, SLOWNESS, dsn_with, sql, wait_until

pytestmark = pytest.mark.slow


def run(*command):
    return subprocess.run([*map(str, command)], capture_output=True, text=True, timeout=60 * SLOWNESS)


def succeed(*command):
    done = run(*command)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def create_shop(cluster, name):
    sql(cluster.dsn, f"CREATE DATABASE {name} OWNER shop")
    return dsn_with(cluster.dsn, dbname=name), dsn_with(cluster.dsn, dbname=name, user="shop")


def relayed(dsn, topic):
    return sql(dsn, f"SELECT count(*) FROM pgcursus.records WHERE topic = '{topic}'") == [["1"]]


def test_the_application_role_dumps_and_restores_its_own_data(make_cluster, start_broker, scratch):
    cluster = make_cluster(is_new=True)
    sql(cluster.dsn, "CREATE ROLE shop LOGIN")
    administrator, shop = create_shop(cluster, "shop")
    migration = run(BROKER, "migrate", "--database", administrator)
    assert migration.returncode == 0 and "--exclude-schema" in migration.stderr
    sql(
        administrator,
        "GRANT pgcursus_writer TO shop; SELECT pgcursus.create_topic('orders'), pgcursus.create_topic('payroll');"
        "SELECT pgcursus.publish_now('payroll', payload => 'secret')",
    )
    sql(shop, "CREATE TABLE orders (id int PRIMARY KEY); SELECT pgcursus.outbox('orders', 'orders')")
    sql(shop, "INSERT INTO orders VALUES (1)")
    assert "permission denied" in run("pg_dump", shop).stderr
    dump = scratch / "shop.dump"
    succeed("pg_dump", "-Fc", "--exclude-schema=pgcursus*", "-f", dump, shop)
    assert " pgcursus_internal " not in succeed("pg_restore", "-l", dump)
    succeed("pg_dumpall", "--roles-only", "--no-role-passwords", "-d", shop)

    sql(administrator, "GRANT pg_read_all_data TO shop")
    succeed("pg_dump", "-f", scratch / "complete.sql", shop)
    sql(administrator, "REVOKE pg_read_all_data FROM shop")

    administrator, shop = create_shop(cluster, "with_pgcursus")
    start_broker(administrator)
    sql(administrator, "GRANT pgcursus_with_pgcursus_writer TO shop; SELECT pgcursus.create_topic('orders')")
    succeed("pg_restore", "-d", shop, dump)
    sql(shop, "INSERT INTO orders VALUES (2)")
    wait_until(lambda: relayed(administrator, "orders"), what="only the new row")

    _, shop = create_shop(cluster, "without_pgcursus")
    entries = succeed("pg_restore", "-l", dump).splitlines(keepends=True)
    (scratch / "shop.list").write_text("".join(e for e in entries if " pgcursus_outbox_" not in e))
    succeed("pg_restore", "-L", scratch / "shop.list", "-d", shop, dump)
    assert sql(shop, "INSERT INTO orders VALUES (2); SELECT count(*) FROM orders") == [["2"]]


@pytest.mark.parametrize("attribute", ["CREATEROLE", "NOCREATEROLE"])
def test_the_database_owner_installs_uses_dumps_and_uninstalls(make_cluster, start_broker, scratch, attribute):
    cluster = make_cluster(is_new=True)
    sql(cluster.dsn, f"CREATE ROLE shop LOGIN {attribute}")
    _, shop = create_shop(cluster, "shop")
    sql(shop, "CREATE TABLE orders (id int PRIMARY KEY)")
    before = schema_of(shop)
    broker = start_broker(shop, max_storage_bytes=1 << 30)
    sql(shop, "SELECT pgcursus.create_topic('orders'); SELECT pgcursus.outbox('orders', 'orders')")
    sql(shop, "INSERT INTO orders VALUES (1)")
    wait_until(lambda: relayed(shop, "orders"), what="the relay")
    with broker.client() as client:
        client.publish("orders", "x", acks="all")
        assert "max_storage_bytes is 1024 MB" in client.call("CLUSTER_STATUS").text
    succeed("pg_dump", "-f", scratch / "all.sql", shop)
    broker.stop()

    sql(shop, "DROP SCHEMA pgcursus, pgcursus_internal CASCADE")
    if attribute == "CREATEROLE":
        sql(shop, "DROP ROLE pgcursus_owner, pgcursus_broker, pgcursus_reader, pgcursus_writer")
    assert schema_of(shop) == before
    assert sql(shop, "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'pgcursus%'") == [["0"]]
    assert sql(shop, "INSERT INTO orders VALUES (2); SELECT count(*) FROM orders") == [["2"]]


def test_a_superuser_uninstalls(make_cluster):
    database = make_cluster(is_new=True).create_database()
    assert run(BROKER, "migrate", "--database", database).returncode == 0
    sql(
        database,
        "DROP SCHEMA pgcursus, pgcursus_internal CASCADE;"
        "REVOKE SET ON PARAMETER log_parameter_max_length FROM pgcursus_broker;"
        "DROP ROLE pgcursus_owner, pgcursus_broker, pgcursus_reader, pgcursus_writer",
    )


def schema_of(dsn):
    """The schema's dump, without the random key of the psql command restrict."""
    return [line for line in succeed("pg_dump", "-s", dsn).splitlines() if not line.startswith("\\")]
