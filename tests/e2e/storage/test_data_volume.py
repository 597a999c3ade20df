"""Housekeeping on a nearly full volume that has the data directory, the WAL and an application's table."""

import contextlib
import os
import shutil
import subprocess
import threading
import time

import psycopg
import pytest

import disposable
import invariants
from aging import DAY, MIB, Installation, use_small_wal_segments
from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.slow

MAX_WAL_BYTES = 8 * MIB
# The size of each volume, the command that formats it, and its mount options. XFS would otherwise show space as used
# that it has only preallocated. btrfs needs room for a second copy of the pages that PostgreSQL overwrites.
FILE_SYSTEMS = {
    "ext4": (320 * MIB, ["mkfs.ext4", "-m0", "-b4096"], "loop"),
    "xfs": (320 * MIB, ["mkfs.xfs"], "loop,allocsize=4k"),
    "btrfs": (2048 * MIB, ["mkfs.btrfs", "--mixed"], "loop,compress=zstd:1"),
}
TABLE_RECORDS, LOGS_SHARE = 500, 0.4  # of 64 kB, in each of three storage tables
PHASE = """
    SELECT to_regclass('disk_reserve') IS NULL, EXISTS (SELECT FROM removed_logs),
           ARRAY(SELECT concat_ws(' ', table_number, state, step) FROM storage_tables
                  WHERE state IN ('moving', 'expired', 'released') OR step = 'delete' ORDER BY 1)::text"""
HAS_WORK = """
    SELECT EXISTS (SELECT FROM storage_tables s
                    WHERE state IN ('moving', 'expired', 'released') OR state = 'closed' AND is_sparse(s) IS NOT FALSE)"""
STATE = """
    SET search_path = pgcursus_internal;
    SELECT to_json(b) FROM disk_budget b;
    SELECT table_number, state, step, storage_table_size(table_number), row_bytes, needed_bytes, reusable_bytes(s), move_failures
      FROM storage_tables s WHERE state <> 'empty' ORDER BY 1"""


def succeeds(*command):
    return shutil.which(command[0]) and subprocess.run(command, capture_output=True).returncode == 0


class Volume:
    """A file system on a loop device. The test is skipped if it cannot be mounted."""

    def __init__(self, directory, file_system):
        self.path, self._image = directory / "volume", directory / "volume.img"
        self.path.mkdir()
        self.copies_on_write = file_system == "btrfs"
        size, mkfs, options = FILE_SYSTEMS[file_system]
        with open(self._image, "wb") as image:
            image.truncate(size)
        if not (succeeds(*mkfs, self._image) and succeeds("mount", "-o", options, self._image, self.path)):
            pytest.skip(f"{file_system} cannot be mounted here")

    def close(self):
        subprocess.run(["umount", "--lazy", self.path], check=True)
        self._image.unlink()

    def free(self):
        return shutil.disk_usage(self.path).free

    def fill(self, percent):
        """Root may use the blocks that the file system reserves, so it stops at what PostgreSQL can use."""
        subprocess.run(["sync", "--file-system", self.path], check=True)
        size = self.free() - shutil.disk_usage(self.path).total * (100 - percent) // 100
        assert size > 0
        with open(self.path / "other data", "ab", 0) as file, contextlib.suppress(OSError):
            if percent < 100:
                os.posix_fallocate(file.fileno(), 0, size)
            else:
                file.write(bytes(size))
        subprocess.run(["sync", "--file-system", self.path], check=True)

    @contextlib.contextmanager
    def watched(self):
        """Yields the free space at the start, followed by that of every millisecond."""
        samples, stopping = [self.free()], threading.Event()

        def watch():
            while not stopping.wait(0.001):
                samples.append(self.free())

        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            yield samples
        finally:
            stopping.set()
            watcher.join()


class Application(threading.Thread):
    """Inserts 50 rows a second into a table of its own, and reconnects after a crash."""

    def __init__(self, dsn):
        super().__init__(daemon=True)
        self.dsn, self.stopping, self.inserts, self.errors = dsn, threading.Event(), 0, []

    def run(self):
        while not self.stopping.wait(0.02):
            with contextlib.suppress(psycopg.OperationalError), psycopg.connect(self.dsn, autocommit=True) as db:
                while not self.stopping.wait(0.02):
                    try:
                        db.execute("INSERT INTO sales VALUES (repeat('x', 200))")
                        self.inserts += 1
                    except psycopg.errors.DiskFull as error:
                        self.errors.append(str(error))

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()


class Site(Installation):
    """The permanent topics orders and logs share three storage tables, as after some weeks of appends."""

    def __init__(self, volume):
        self.volume = volume
        # Checkpoints and vacuums are as fast in relation to max_wal_size as with the defaults.
        settings = dict(checkpoint_completion_target=0, autovacuum_vacuum_cost_delay=8)
        settings |= dict(autovacuum_naptime=2, shared_buffers="16MB")
        self.cluster = disposable.Cluster(volume.path / "postgres", movable_clock=True, **settings)
        use_small_wal_segments(self.cluster)
        for name in "min_wal_size", "max_wal_size":
            sql(self.cluster.dsn, f"ALTER SYSTEM SET {name} = {MAX_WAL_BYTES // MIB}; SELECT pg_reload_conf()")
        super().__init__(self.cluster.create_database(), self.cluster.clock, table_bytes=256 * MIB)
        self.run("CREATE TABLE public.sales (note text)")
        for topic in "orders", "logs":
            self.create_topic(topic, {"retention.ms": -1})
        for _ in range(3):
            for number in range(TABLE_RECORDS // 10):
                self.publish("logs", round(10 * LOGS_SHARE))
                self.publish("orders", round(10 * (1 - LOGS_SHARE)))
            self.run("SELECT rotate_storage_table(0, true)")
        for _ in range(2):
            self.let_pass(DAY)
        self.run("CHECKPOINT")
        self._initial_bytes = self.file_bytes()

    def crash(self):
        self.session.close()
        self.cluster.crash()
        self.cluster.start()
        self.session = psycopg.connect(self.dsn, autocommit=True, prepare_threshold=None)
        self.run("SET search_path = pgcursus, pgcursus_internal")

    def step(self):
        """One call of maintain(), and its pause. If the clock ran faster, autovacuum's workers would time out."""
        with contextlib.suppress(psycopg.errors.DiskFull):
            pause = min(self.value("SELECT wait FROM maintain('test')").total_seconds(), 0.5)
            time.sleep(pause if pause < 0.2 else 0.01)
            self.clock.advance(pause)

    def has_returned_space(self):
        """Whether the files have lost most of the size of the topic logs.

        A move begins as soon as it fits. If autovacuum has freed only some pages by then, the move fills those and takes
        new ones for the rest. No table may be sparse afterwards, so the pages that are freed later stay in the files.
        """
        returned = (1 - self.file_bytes() / self._initial_bytes) / LOGS_SHARE
        return returned > 0.8 or returned > 0.5 and not self.value(HAS_WORK)

    def wait_for(self, condition):
        try:
            wait_until(condition, 12 * SLOWNESS, every=0.001, what="the space of the topic")
        except AssertionError as error:
            raise AssertionError(f"{error}; {self.volume.free()} bytes are free: {sql(self.dsn, STATE)}") from None

    def server_log(self):
        return (self.cluster.directory / "data" / "server.log").read_text()


@pytest.fixture
def file_system():
    return "ext4"


@pytest.fixture
def site(scratch, file_system):
    directory = scratch / f"volume-{len(os.listdir(scratch))}"
    directory.mkdir()
    with contextlib.closing(Volume(directory, file_system)) as volume, Site(volume) as site:
        try:
            yield site
        finally:
            site.cluster.save_log(scratch)
            site.cluster.crash()


def delete_topic_beside_application(site, percent, has_crashes=False):
    """With `has_crashes`, PostgreSQL crashes once in each phase of the work, which also resets autovacuum's statistics."""
    site.volume.fill(percent)
    sizes, phases = [site.file_bytes()], set()

    def has_returned():
        site.step()
        sizes.append(site.file_bytes())
        if (phase := site.run(PHASE).fetchone()) not in phases:
            phases.add(phase)
            invariants.check(site.session)
            if has_crashes:
                site.crash()
        return site.has_returned_space()

    with Application(site.dsn) as application, site.volume.watched() as free:
        site.run("SELECT drop_topic('logs')")
        site.wait_for(has_returned)
    site.assert_retained_records_are_present("orders")
    allowance = sizes[0] // 64
    assert application.inserts > 0 and application.errors == []
    assert "No space left on device" not in site.server_log()
    assert max(sizes) - sizes[0] <= allowance
    assert free[0] - min(free) <= allowance + MAX_WAL_BYTES + (sizes[0] if site.volume.copies_on_write else 0)


@pytest.mark.parametrize("percent", [80, 90, 95])
@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
def test_a_deleted_topic_returns_its_space_without_taking_the_applications(site, file_system, percent):
    delete_topic_beside_application(site, percent, has_crashes=(file_system, percent) == ("ext4", 90))


def test_room_for_temporary_files_is_not_taken_for_room_for_the_tables(site, scratch):
    directory = scratch / "temporary"
    directory.mkdir()
    shutil.chown(directory, (site.cluster.directory / "data").owner())
    site.run(f"CREATE TABLESPACE roomy LOCATION '{directory}'")
    site.run("ALTER SYSTEM SET temp_tablespaces = roomy")
    site.run("SELECT pg_reload_conf()")
    delete_topic_beside_application(site, 95)


def test_with_a_storage_limit_space_returns_without_an_erasure(site):
    site.run("UPDATE broker_limits SET max_storage_bytes = %s", 128 * MIB)
    site.run("SELECT drop_topic('logs')")
    site.wait_for(lambda: site.step() or not site.value(HAS_WORK) and site.has_returned_space())
    assert site.value("SELECT sum(deleted_bytes) FROM storage_tables") == 0
    invariants.check(site.session)


@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
def test_a_broker_serves_reads_and_frees_the_disk_after_a_crash(site, start_broker):
    """Others have taken the space that recovery has freed."""
    site.crash()
    sql(site.dsn, "SELECT")  # writes the catalog cache, as the application's first connection would
    site.volume.fill(100)
    broker = start_broker(site.dsn, removal_check_interval_ms=200)
    with broker.client() as client:
        assert client.consume("orders", 0, 0, batch=1).records
        for topic in "logs", "orders":
            client.call("DELETE", topic=topic)
    wait_until(lambda: site.volume.free() > 80 * MIB, what="free space")
    broker.kill()


def test_maintain_frees_a_full_disk_through_crashes(site):
    """The WAL has its space on another volume."""
    site.session.close()
    site.cluster.crash()
    wal = site.cluster.directory / "data/pg_wal"
    subprocess.run(["mv", wal, site.volume.path.parent], check=True)
    wal.symlink_to(site.volume.path.parent / "pg_wal")
    site.cluster.start()
    site.crash()
    sql(site.dsn, "SELECT")
    site.volume.fill(100)
    site.run("SELECT drop_topic('logs')")

    def has_returned():
        try:
            return site.step() or site.has_returned_space()
        except psycopg.OperationalError:
            site.crash()
            return False

    site.wait_for(has_returned)
    assert "releasing the reserve" in site.server_log()
    site.wait_for(lambda: site.step() or not site.value("SELECT is_reserve_released()"))
    site.publish("orders", 10)
    site.assert_retained_records_are_present("orders")


@pytest.mark.parametrize("file_system", ["btrfs"])
def test_the_reserve_takes_its_size_on_a_file_system_that_compresses(site):
    def free():
        site.run("CHECKPOINT")
        subprocess.run(["sync", "--file-system", site.volume.path], check=True)
        return site.volume.free()

    site.run("SELECT create_disk_reserve(%s)", 32 * MIB)
    before = free()
    site.run("SELECT release_disk_reserve()")
    wait_until(lambda: free() > before + 28 * MIB, what="the space of the reserve")
