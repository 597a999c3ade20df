"""Takes and restores physical and logical backups. See docs/operations/backup.md."""

import os
import subprocess

import pytest
from psycopg.conninfo import conninfo_to_dict

import disposable
import populated
from harness import BUILD, ROOT, SLOWNESS, Load, SqlSession, dsn_with, migrate, sql, wait_until, wait_until_blocking
from manual import indented
from programs import output_of

pytestmark = pytest.mark.slow


@pytest.fixture
def start_cluster(scratch):
    """start_cluster(name, setting=value, ...) starts a cluster, on existing data if there is any."""
    clusters = []

    def start(name, **settings):
        clusters.append(disposable.Cluster(scratch / name, **settings))
        return clusters[-1]

    yield start
    for cluster in clusters:
        cluster.crash()


def test_clients_resume_on_a_backup_taken_under_load(start_cluster, start_broker, scratch):
    archive, data, dump = scratch / "archive", scratch / "new" / "data", scratch / "dump"
    archive.mkdir()
    archive.chmod(0o777)
    old = start_cluster(
        "old", archive_mode="on", archive_command=f"cp %p {archive}/part && mv {archive}/part {archive}/%f"
    )
    database = old.create_database()
    broker = start_broker(database, **populated.SETTINGS)  # either broker may be the housekeeping leader
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=2)
    with Load([broker], "t", 2, pause=0.005) as load:
        data.parent.mkdir()
        copying = subprocess.Popen(
            ["pg_basebackup", "-D", data, "-X", "none", "--no-manifest", "-c", "fast", "-d", old.dsn],
            stderr=subprocess.DEVNULL,
        )
        populated.populate(start_broker(database, **populated.SETTINGS))
        output_of("pg_dump", "-Fd", "-j", 2, "-Z", 1, "-f", dump, database)
        assert copying.wait(60 * SLOWNESS) == 0
        load.wait_for_acks(20)
    broker.stop()
    last = sql(database, "SELECT pg_walfile_name(pg_switch_wal())")[0][0]
    wait_until(lambda: (archive / last).exists(), 30 * SLOWNESS, what="the last segment in the archive")
    old.crash()

    (data / "recovery.signal").touch()
    if os.getuid() == 0:
        output_of("chown", "-R", "postgres:", data)
    new = start_cluster("new", restore_command=f"cp {archive}/%f %p", archive_mode="off")
    wait_until(lambda: sql(new.dsn, "SELECT pg_is_in_recovery()") == [["f"]], 60 * SLOWNESS, what="the end of recovery")
    restored = new.dsn.rpartition("/")[0] + "/" + database.rpartition("dbname=")[2]
    assert int(sql(restored, "SELECT pgcursus.after_restore()")[0][0]) >= 9
    assert int(sql(restored, "SELECT min(leader_epoch) FROM pgcursus.partitions")[0][0]) >= 1000
    broker = start_broker(restored, **populated.NO_EXPIRY)
    load.verify(broker)
    populated.resume_clients(broker)

    new.names = old.names  # the restored cluster has the same databases
    from_dump = new.create_database(template=None)
    output_of("pg_restore", "-j", 2, "-d", from_dump, dump)
    broker = start_broker(from_dump, **populated.NO_EXPIRY)
    with broker.client() as client:
        for partition in range(2):
            there = client.consume_all("t", partition)
            assert [record.offset for record in there] == list(range(len(there)))
            assert {(r.payload, r.offset) for r in there} >= {
                (name, offset)
                for name, (acked_partition, offset) in load.acked.items()
                if acked_partition == partition and offset < len(there)
            }
    populated.resume_clients(broker)


def test_a_scan_starts_again_in_a_restored_table_that_has_its_old_file_number(make_cluster, database, scratch):
    """New clusters assign the same file numbers when they restore the same schema."""

    def restore_on_new_cluster(source):
        target = make_cluster(is_new=True).create_database()
        output_of("pg_dump", "-Fc", "-f", scratch / "scan.dump", source)
        output_of("pg_restore", "--no-owner", "--no-privileges", "-d", target, scratch / "scan.dump")
        migrate(target)
        return target

    newest = "FROM pgcursus_internal.storage_tables s WHERE s.state = 'newest'"
    release_step = f"SELECT pgcursus_internal.release_storage_table(s) {newest}"
    producers = "SELECT producer_id FROM pgcursus_internal.producer_states"
    first = restore_on_new_cluster(database)
    [[table]] = sql(first, f"SELECT pgcursus_internal.storage_table(s.table_number) {newest}")
    # Each row has a page of its own, so the producer's is beyond the first step. The restore packs them densely.
    sql(
        first,
        f"""\\i {ROOT}/tests/sql/helpers.sql
            SELECT pgcursus.create_topic('t', 1);
            ALTER TABLE {table} SET (fillfactor = 10);
            SELECT pg_temp.append('t', ARRAY[repeat('a', 500)]) FROM generate_series(1, 300);
            SELECT pg_temp.append('t', ARRAY[repeat('a', 500)], _producer => 'p', _epoch => 0, _first => 1);
            ALTER TABLE {table} RESET (fillfactor);
            UPDATE partition_states SET earliest_offset = 301, end_offset = 301;
            {release_step}""",
    )
    assert sql(first, producers) == []

    second = restore_on_new_cluster(first)
    file_number = f"SELECT pg_relation_filenode('{table}')"
    assert sql(second, file_number) == sql(first, file_number)
    sql(second, release_step)
    assert sql(second, producers) == [["p"]]


RESERVE_MIB = "SELECT pg_relation_size('pgcursus_internal.disk_reserve') >> 20"


def test_a_dump_survives_the_growth_of_the_reserve(database, empty_database, tmp_path):
    sql(database, "CREATE TABLE slow_to_lock ()")
    with SqlSession(database) as holder:
        holder.run("BEGIN; LOCK slow_to_lock")
        with subprocess.Popen(["pg_dump", "-Fc", "-f", tmp_path / "dump", database]) as dump:
            try:
                wait_until_blocking(holder)
                sql(database, "SELECT pgcursus_internal.create_disk_reserve(4 << 20)")
            finally:
                holder.run("COMMIT")
    assert dump.returncode == 0 and sql(database, RESERVE_MIB) == [["4"]]
    output_of("pg_restore", "-j", 2, "-d", empty_database, tmp_path / "dump")
    assert sql(empty_database, RESERVE_MIB) == [["2"]]


def test_a_schema_dump_does_not_depend_on_the_history_of_the_reserve(database):
    def schema():
        lines = output_of("pg_dump", "--schema-only", "--no-comments", database).splitlines()
        return [line for line in lines if "restrict " not in line]  # \restrict has a random key

    installed = schema()
    sql(database, "SELECT pgcursus_internal.create_disk_reserve(4 << 20)")
    assert schema() == installed
    sql(
        database,
        """SET ROLE pgcursus_owner;
           SELECT pgcursus_internal.release_disk_reserve(), pgcursus_internal.create_disk_reserve(8 << 20)""",
    )
    assert schema() == installed and sql(database, RESERVE_MIB) == [["8"]]


@pytest.fixture
def shop(make_cluster):
    """A database `shop` with an outbox, and with a finished, a running, a waiting, a pending and a delayed job."""
    cluster = make_cluster()
    sql(cluster.dsn, "CREATE DATABASE shop")
    dsn = dsn_with(cluster.dsn, dbname="shop")
    migrate(dsn)
    sql(
        dsn,
        """CREATE TABLE orders (id int PRIMARY KEY);
           SELECT pgcursus.create_topic('orders'), pgcursus.outbox('orders', 'orders');
           INSERT INTO orders VALUES (1), (2), (3);
           CALL pgcursus.drain_outbox();
           SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('shipping', 'orders');
           SELECT pgcursus.take('shipping', 'orders');
           INSERT INTO orders VALUES (4);
           SELECT pgcursus.publish('orders', payload => 'later', deliver_at => now() + interval '1 day')""",
    )
    return dsn


def follow_guide(heading, dsn, directory):
    """Runs the commands of a section on the server of `dsn`."""
    server = {f"PG{name.upper()}": value for name, value in conninfo_to_dict(dsn).items() if name != "dbname"}
    environment = os.environ | server | {"PATH": f"{BUILD}:{os.environ['PATH']}"}
    script = "\n".join(indented("docs/operations/backup.md", heading))
    assert script
    return subprocess.run(["sh", "-ec", script], env=environment, cwd=directory, capture_output=True, text=True)


def assert_delivers_only_new_jobs(dsn):
    assert sql(dsn, "SELECT count(*) FROM orders") == [["4"]]
    sql(dsn, "INSERT INTO orders VALUES (5); CALL pgcursus.drain_outbox()")
    jobs = "SELECT convert_from(key, 'UTF8') FROM pgcursus.take('shipping', 'orders', 10)"
    assert sql(dsn, jobs) == [["5"]]
    assert sql(dsn, "SELECT count(*) FROM pgcursus.delayed") == [["0"]]
    assert sql(dsn, "SELECT * FROM pgcursus_internal.invariant_violations()") == []


def test_a_dump_without_the_tables_of_records_is_refused(shop, tmp_path):
    copy = dsn_with(shop, dbname="copy")
    sql(shop, "CREATE DATABASE copy")
    output_of("pg_dump", "-Fc", "--exclude-table-data=pgcursus_internal.record_batches*", "-f", tmp_path / "dump", shop)
    output_of("pg_restore", "-d", copy, tmp_path / "dump")
    migrate(copy)
    with pytest.raises(RuntimeError, match=r"""(?s)1 topic: "orders".*--exclude-table-data='pgcursus_internal\.\*'"""):
        sql(copy, "SELECT pgcursus.after_restore()")
    sql(copy, "SELECT pgcursus.drop_outbox('orders'), pgcursus.drop_topic('orders'); SELECT pgcursus.after_restore()")


def test_the_documented_dump_without_the_topics_data(shop, tmp_path):
    done = follow_guide("A dump without the topics' data", shop, tmp_path)
    assert done.returncode == 0, done.stderr
    assert_delivers_only_new_jobs(dsn_with(shop, dbname="shop_copy"))


def restore_as_staging(source, directory):
    staging = dsn_with(source, dbname="staging")
    sql(source, "CREATE DATABASE staging")
    output_of("pg_dump", "-Fc", "-f", directory / "dump", source)
    output_of("pg_restore", "-d", staging, directory / "dump")
    migrate(staging)
    sql(staging, "SELECT pgcursus.after_restore()")
    return staging


def test_the_documented_staging_copy_runs_nothing_of_production(shop, tmp_path):
    sql(
        shop,
        """SELECT pgcursus.create_topic('mails'), pgcursus.configure_queue('mailers', topic => 'mails');
           SELECT pgcursus.schedule('digest', 'mails', '* * * * *');
           SELECT pgcursus.publish_now('mails', 'k', n) FROM generate_series(1, 2) n;
           SELECT pgcursus.reject(receipt) FROM pgcursus.take('mailers', 'mails');
           SELECT pgcursus.alter_topic('mails', settings => '{"auth_policy": "deny_write"}');
           CREATE TABLE changes (id serial PRIMARY KEY);
           SELECT pgcursus.grant_connector_source('changes');
           SELECT pgcursus.create_connector(
             'changes', '{"connector.class": "pgcursus.OutboxSource", "table": "changes", "topic": "orders"}')""",
    )
    staging = restore_as_staging(shop, tmp_path)
    done = follow_guide("A staging copy", shop, tmp_path)
    assert done.returncode == 0, done.stderr
    for view in "records", "schedules", "dead_letters", "take('mailers', 'mails')":
        assert sql(staging, f"SELECT * FROM pgcursus.{view}") == [], view
    assert sql(staging, "SELECT state FROM pgcursus.connectors") == [["paused"]]
    policies = "SELECT topic, auth_policy FROM pgcursus.topics ORDER BY topic"
    assert sql(staging, policies) == sql(shop, policies)
    assert_delivers_only_new_jobs(staging)
    with pytest.raises(RuntimeError, match="not a test database"):
        sql(staging, "SELECT pgcursus.reset_topics()")


def test_the_documented_staging_copy_of_a_database_with_active_clients(shop, start_broker, tmp_path):
    populated.populate(start_broker(shop, **populated.SETTINGS))
    staging = restore_as_staging(shop, tmp_path)
    assert "cannot reset topic" in follow_guide("A staging copy", shop, tmp_path).stderr

    sql(
        staging,
        """UPDATE pgcursus_internal.group_members SET session_timeout_ms = 1;
           UPDATE pgcursus_internal.transaction_states SET deadline = now() WHERE state = 'open'""",
    )
    start_broker(staging)
    wait_until(lambda: follow_guide("A staging copy", shop, tmp_path).returncode == 0, 60 * SLOWNESS, 1, "the reset")
    assert sql(staging, "SELECT count(*) FROM pgcursus.records") == [["0"]]
    assert sql(staging, "SELECT count(*) FROM pgcursus.schedules") == [["0"]]
