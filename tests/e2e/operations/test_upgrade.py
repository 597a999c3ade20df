"""Schema upgrades: from earlier releases, and to a later one while brokers of this one are running.

Each earlier release is a dump in tests/vectors (see populated.py). The later release is this one with two more migrations,
a changed function body and an added overload. A table named public.blocker makes its last file fail.
"""

import lzma
import os
import re
import shutil
import socket
import subprocess

import pytest

import populated
from crs2client import Batch, Record
from harness import BROKER, ROOT, SANITIZED, SANITIZER_REPORT, SLOWNESS, Load, dsn_with, sql, wait_until
from proxy import Proxy

pytestmark = pytest.mark.slow

RELEASE_DUMPS = sorted(ROOT.glob("tests/vectors/schema-*.sql.xz"))

ADDED = {
    "migrations/9000_nothing.sql": "-- Only a later number.\n",
    "migrations/9001_column.sql": "ALTER TABLE pgcursus_internal.record_batches ADD COLUMN later int;\n",
    "functions/zz_last.sql": "DO $$ BEGIN ASSERT to_regclass('public.blocker') IS NULL; END $$;\n",
    "functions/partition_ends_later.sql": "CREATE OR REPLACE FUNCTION pgcursus_internal.partition_ends(_log_ids bigint[], _partitions int[], _later int)"
    " RETURNS int LANGUAGE sql SECURITY DEFINER SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp"
    " AS 'SELECT _later';\n",
}


@pytest.fixture(scope="module")
def later_release(scratch):
    folder = scratch / "later"
    shutil.copytree(ROOT / "sql", folder)
    for name, text in ADDED.items():
        (folder / name).write_text(text)
    body = next(folder.rglob("list_topics.sql"))
    body.write_text(body.read_text().replace("AS $$", "AS $$ -- later"))
    daemon = scratch / "pgcursusd-later"
    subprocess.run(
        [
            "make",
            "-s",
            "-C",
            ROOT,
            f"SANITIZE={int(SANITIZED)}",
            "next-release",
            f"FOLDER={folder}",
            f"OUTPUT={daemon}",
        ],
        check=True,
        timeout=600,
    )
    return daemon


def start(daemon, database, *options):
    return subprocess.Popen([daemon, "migrate", "--database", database, *options], stderr=subprocess.PIPE, text=True)


def migrate(daemon, database, *options):
    process = start(daemon, database, *options)
    output = process.communicate(timeout=15 * SLOWNESS)[1]
    assert not SANITIZER_REPORT.search(output), output[:4000]
    return process.returncode, output


def test_an_upgrade_is_atomic_and_old_brokers_keep_serving(start_broker, database, later_release):
    brokers = [start_broker(database) for _ in range(2)]
    with brokers[0].client() as client:
        client.call("CREATE", topic="t", partitions=2)
    history = "SELECT * FROM pgcursus_internal.schema_migrations ORDER BY version"
    before = sql(database, history)
    with Load(brokers, "t", 2) as load:
        load.wait_for_acks(20)
        sql(database, "CREATE TABLE public.blocker ()")
        status, output = migrate(later_release, database)
        assert status != 0 and "functions/zz_last.sql" in output
        assert sql(database, history) == before
        assert migrate(BROKER, database)[0] == 0, "the failed upgrade left a schema that this release rejects"
        sql(database, "DROP TABLE public.blocker")
        status, output = migrate(later_release, database)
        assert status == 0, output
        load.wait_for_acks(20)
    assert not load.rejections
    load.verify(brokers[1])
    assert sql(
        database,
        "SELECT count(*), bool_and(has_function_privilege('pgcursus_broker', oid, 'EXECUTE'))"
        " FROM pg_proc WHERE proname = 'partition_ends'",
    ) == [["2", "t"]]
    assert sql(database, "SELECT prosrc LIKE '%-- later%' FROM pg_proc WHERE proname = 'list_topics'") == [["t"]]
    status, output = migrate(BROKER, database)
    assert status != 0 and "newer than this pgcursusd" in output


def test_an_upgrade_waiting_for_pg_dump_does_not_block_producers(start_broker, database, later_release):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=2)
        client.call("CREATE", topic="large", partitions=1)
        for _ in range(8):
            client.publish_batch(Batch("large", records=[Record(os.urandom(1 << 17))]))
    # pg_dump blocks, holding its locks, until its output is read.
    with subprocess.Popen(["pg_dump", database], stdout=subprocess.PIPE) as dump, Load([broker], "t", 2) as load:
        dump.stdout.read(1)
        status, output = migrate(later_release, database, "--migration-wait-ms", "0")
        assert status != 0 and "lock timeout" in output, "the dump outlasts --migration-wait-ms"
        upgrade = start(later_release, database)
        assert any(
            "pg_dump" in line and "pid=" in line for line in upgrade.stderr
        ), "the upgrade did not name the blocking dump"
        load.wait_for_acks(100)
        assert upgrade.poll() is None, "the records were acknowledged while the upgrade was waiting"
        dump.stdout.read()
        assert dump.wait(60 * SLOWNESS) == 0
        output = upgrade.communicate(timeout=15 * SLOWNESS)[1]
        assert upgrade.returncode == 0, output
        load.wait_for_acks(20)
    load.verify(broker)


@pytest.mark.parametrize("way", ["migrate", "script"])
def test_an_upgrade_holds_its_locks_for_few_round_trips(database, later_release, way):
    """Producers wait for these locks, and each round trip may take milliseconds."""
    sql(
        database, "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA pgcursus, pgcursus_internal FROM pgcursus_broker"
    )  # as if they were new
    port = int(re.search(r":(\d+)/", database).group(1))
    with Proxy(lambda: socket.create_connection(("127.0.0.1", port))) as proxy:
        distant = dsn_with(database, host="127.0.0.1", port=proxy.port, sslmode="disable")
        if way == "migrate":
            assert migrate(later_release, distant)[0] == 0
            expected = len(list(ROOT.glob("sql/views/*.sql")))
        else:
            script = subprocess.run([later_release, "migrate", "--print"], check=True, capture_output=True).stdout
            subprocess.run(["psql", "-Xq1", "-v", "ON_ERROR_STOP=1", "-f", "-", distant], input=script, check=True)
            expected = len(list(ROOT.glob("sql/migrations/*.sql")))  # skipped migrations, before any lock
    assert 0 < proxy.round_trips < expected + 25


def restore(cluster, dump):
    database = cluster.create_database(template=None)
    sql(database, lzma.decompress(dump.read_bytes()).decode())
    return database


@pytest.mark.parametrize("dump", RELEASE_DUMPS, ids=str)
def test_an_upgrade_from_an_earlier_release_keeps_data_and_broker_functions(start_broker, cluster, dump):
    database = restore(cluster, dump)
    columns, functions = populated.public_columns(database), populated.broker_functions(database)
    # The one intended change: event streams without a retention time are now kept.
    kept = "CASE WHEN event_sourcing AND retention_hours = 0 THEN coalesce(retention_ms, -1) ELSE retention_ms END"
    before = populated.shown(database, columns | {"topics": columns["topics"].replace("retention_ms", kept)})
    status, output = migrate(BROKER, database)
    assert status == 0, output
    after = populated.shown(database, columns)
    for view, rows in before.items():
        assert after[view] == rows, f"the rows of {view} changed"
    lost = [
        old for old in functions if not any(populated.serves(new, old) for new in populated.broker_functions(database))
    ]
    assert not lost, "brokers of the previous release call these"
    populated.resume_clients(start_broker(database, **populated.NO_EXPIRY))
    sql(database, "INSERT INTO public.mails DEFAULT VALUES; SELECT pgcursus.resume_connector('mails')")
    wait_until(lambda: not sql(database, "TABLE public.mails"), what="the connector to use its old gateway")
