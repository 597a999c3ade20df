"""Restores physical and logical backups taken under load. See docs/operations/backup.md."""

import os
import subprocess

import pytest

import disposable
import populated
from harness import SLOWNESS, Load, sql, wait_until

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


def run(*command):
    done = subprocess.run([*map(str, command)], capture_output=True, text=True, timeout=60 * SLOWNESS)
    assert done.returncode == 0, done.stderr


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
        run("pg_dump", "-Fd", "-j", 2, "-Z", 1, "-f", dump, database)
        assert copying.wait(60 * SLOWNESS) == 0
        load.wait_for_acks(20)
    broker.stop()
    last = sql(database, "SELECT pg_walfile_name(pg_switch_wal())")[0][0]
    wait_until(lambda: (archive / last).exists(), 30 * SLOWNESS, what="the last segment in the archive")
    old.crash()

    (data / "recovery.signal").touch()
    if os.getuid() == 0:
        run("chown", "-R", "postgres:", data)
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
    run("pg_restore", "-j", 2, "-d", from_dump, dump)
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
