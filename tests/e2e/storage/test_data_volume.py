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
from aging import DAY, MIB, Installation
from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.slow

VOLUME_BYTES = 300 * MIB
TABLE_RECORDS, LOGS_SHARE = 500, 0.4  # of 64 kB, in each of three storage tables
PHASE = """
    SELECT to_regclass('disk_reserve') IS NULL, EXISTS (SELECT FROM removed_logs),
           ARRAY(SELECT concat_ws(' ', table_number, state, step) FROM storage_tables
                  WHERE state IN ('moving', 'expired', 'released') OR step = 'erase' ORDER BY 1)::text"""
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
    """ext4 on a loop device, or else a tmpfs. PGCURSUS_TEST_VOLUME=ext4 allows no substitute."""

    def __init__(self, directory):
        self.path, self._image = directory / "volume", directory / "volume.img"
        self.path.mkdir()
        with open(self._image, "wb") as image:
            image.truncate(VOLUME_BYTES)
        if succeeds("mkfs.ext4", "-m0", "-b4096", self._image) and succeeds("mount", "-oloop", self._image, self.path):
            return
        assert os.environ.get("PGCURSUS_TEST_VOLUME") != "ext4", "could not mount an ext4 file system"
        if not succeeds("mount", "-t", "tmpfs", f"-osize={VOLUME_BYTES},mode=0755", "tmpfs", self.path):
            pytest.skip("mounting a file system is not permitted here")

    def close(self):
        subprocess.run(["umount", "--lazy", self.path], check=True)
        self._image.unlink()

    def free(self):
        return shutil.disk_usage(self.path).free

    def fill(self, percent):
        """Root may use the blocks that the file system reserves, so it stops at what PostgreSQL can use."""
        os.sync()
        with open(self.path / "other data", "ab", 0) as file, contextlib.suppress(OSError):
            file.write(bytes(max(self.free() - shutil.disk_usage(self.path).total * (100 - percent) // 100, 0)))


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
        settings = dict(autovacuum_naptime=2, shared_buffers="16MB")
        self.cluster = disposable.Cluster(volume.path / "postgres", movable_clock=True, **settings)
        self._shrink_wal()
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

    def _shrink_wal(self):
        """Segments of 1 MB are in proportion to the volume."""
        cluster = self.cluster
        cluster.stop()
        programs = subprocess.check_output([cluster.tool, "programs", cluster.directory], text=True).strip()
        data = cluster.directory / "data"
        subprocess.run(
            [cluster.tool, "exec", f"{programs}/pg_resetwal", "--wal-segsize=1", data], check=True, capture_output=True
        )
        with open(data / "postgresql.conf", "a") as settings:
            settings.write("min_wal_size = 16MB\nmax_wal_size = 16MB\n")
        cluster.start()

    def crash(self):
        self.session.close()
        self.cluster.crash()
        self.cluster.start()
        self.session = psycopg.connect(self.dsn, autocommit=True, prepare_threshold=None)
        self.run("SET search_path = pgcursus, pgcursus_internal")

    def configure(self, **settings):
        for name, value in settings.items():
            self.run(f"ALTER SYSTEM SET {name} = '{value}'")
        self.crash()

    def step(self):
        """One call of maintain(), and its pause. If the clock ran faster, autovacuum's workers would time out."""
        with contextlib.suppress(psycopg.errors.DiskFull):
            pause = min(self.value("SELECT wait FROM maintain('test')").total_seconds(), 0.5)
            time.sleep(pause / 50)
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
            wait_until(condition, 24 * SLOWNESS, every=0.001, what="the space of the topic")
        except AssertionError as error:
            raise AssertionError(f"{error}; {self.volume.free()} bytes are free: {sql(self.dsn, STATE)}") from None

    def server_log(self):
        return (self.cluster.directory / "data" / "server.log").read_text()


@pytest.fixture
def site(scratch):
    directory = scratch / f"volume-{len(os.listdir(scratch))}"
    directory.mkdir()
    with contextlib.closing(Volume(directory)) as volume, Site(volume) as site:
        try:
            yield site
        finally:
            site.cluster.save_log(scratch)
            site.cluster.crash()


@pytest.mark.parametrize("percent", [80, 90, 95, 100])
def test_a_deleted_topic_returns_its_space_without_taking_the_applications(site, percent):
    """PostgreSQL crashes once in each phase of the work, which also resets the statistics that autovacuum uses."""
    site.volume.fill(percent)
    least_free, phases = [site.volume.free()], set()

    def has_returned():
        try:
            site.step()
            least_free.append(site.volume.free())
            if (phase := site.run(PHASE).fetchone()) not in phases:
                phases.add(phase)
                site.crash()
            return site.has_returned_space()
        except psycopg.OperationalError:
            assert percent == 100, "only a disk that was full at the start may crash PostgreSQL"
            site.crash()
            return False

    with Application(site.dsn) as application:
        site.run("SELECT drop_topic('logs')")
        site.wait_for(has_returned)
        inserts = application.inserts
        wait_until(lambda: application.inserts > inserts + 50, what="the application")
    site.assert_retained_records_are_present("orders")
    if percent < 100:
        assert application.errors == [] and "PANIC" not in site.server_log()
        assert min(least_free) > least_free[0] * 0.4


@pytest.mark.parametrize("min_wal_size", ["80MB", "1GB"])
def test_with_a_large_max_wal_size_housekeeping_waits_for_checkpoints(site, min_wal_size):
    """PostgreSQL would otherwise add segments until it crashes. It does not create those of min_wal_size in advance."""
    site.volume.fill(90)
    least_free = [site.volume.free()]
    site.configure(min_wal_size=min_wal_size, max_wal_size="1GB")
    site.run("SELECT drop_topic('logs')")

    def is_erased():
        site.step()
        least_free.append(site.volume.free())
        if site.value("SELECT is_wal_exhausted(pg_current_wal_insert_lsn())"):
            site.run("CHECKPOINT")  # as after checkpoint_timeout
        return site.value("SELECT count(DISTINCT log_id) FROM record_batches") == 1

    site.wait_for(is_erased)
    site.wait_for(lambda: is_erased() and site.value("SELECT count(*) FROM pg_stat_progress_vacuum"))
    for _ in range(300):
        is_erased()

    site.configure(min_wal_size="16MB", max_wal_size="16MB")  # the runbook's advice, in proportion
    site.run("SET vacuum_cost_delay = 20")
    site.run("VACUUM")
    site.wait_for(lambda: is_erased() and site.has_returned_space())
    site.assert_retained_records_are_present("orders")
    assert min(least_free) > least_free[0] * 0.25 and "housekeeping leaves half" in site.server_log()


def test_housekeeping_stops_writing_wal_that_a_slot_keeps(site):
    site.run("SELECT pg_create_physical_replication_slot('forgotten', true)")
    site.volume.fill(90)
    free = site.volume.free()
    site.run("SELECT drop_topic('logs')")
    site.wait_for(lambda: site.step() or site.value("SELECT is_wal_exhausted(pg_current_wal_insert_lsn())"))
    for _ in range(3):
        site.run("CHECKPOINT")
        for _ in range(100):
            site.step()
    assert site.volume.free() > free / 2
    assert site.value("""SELECT count(*) FROM check_installation(1) WHERE "check" = 'disk_space_low'""") == 1

    site.run("SELECT pg_drop_replication_slot('forgotten')")
    site.wait_for(lambda: site.step() or site.has_returned_space())


def test_space_that_cannot_be_measured_does_not_count_as_free(site):
    site.volume.fill(92)
    least_free = [site.volume.free()]
    site.configure(temp_file_limit="10MB")
    site.run("SELECT drop_topic('logs')")
    site.wait_for(lambda: site.step() or least_free.append(site.volume.free()) or site.has_returned_space())
    assert min(least_free) > least_free[0] * 0.4 and "could be measured" in site.server_log()


def test_a_move_that_is_too_large_for_one_measurement_is_measured_before_it_begins(site, start_broker):
    """Otherwise it would only stop when less than one measurement is left, and keep the rest."""
    probe = 4 * MIB
    site.run(f"CREATE OR REPLACE FUNCTION pgcursus_internal.max_probe_bytes() RETURNS bigint RETURN {probe}")
    site.run("ALTER SYSTEM SET autovacuum = off")
    site.run("SELECT pg_reload_conf()")
    site.volume.fill(93)
    free = site.volume.free()
    start_broker(site.dsn, no_migrate=True, removal_check_interval_ms=50)
    site.run("SELECT drop_topic('logs')")
    wait_until(lambda: site.value("SELECT is_disk_short()"), what="the measurement")
    assert abs(site.value("SELECT free_bytes FROM disk_budget") - free) < probe
    assert site.value("SELECT sum(copied_bytes) FROM storage_tables") == 0
    wait_until(lambda: site.volume.free() > free - probe, what="the removal of the measurement's files")

    site.run("ALTER SYSTEM RESET autovacuum")
    site.run("SELECT pg_reload_conf()")
    wait_until(lambda: site.clock.advance(1) or site.has_returned_space(), 10 * SLOWNESS, every=0.1, what="the space")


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


def test_a_table_is_shrunk_only_if_its_copy_leaves_a_margin(site):
    site.run(
        "SELECT create_bucket('b'); SELECT kv_put('b', n::text, repeat(md5(n::text), 30)) FROM generate_series(1, 5000) n"
    )
    site.volume.fill(97)
    with pytest.raises(psycopg.errors.DiskFull, match="needs .* of free disk space"):
        site.run("SELECT shrink_table('kv_entries')")
