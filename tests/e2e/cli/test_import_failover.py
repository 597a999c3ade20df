"""An import that follows its source while the target runs retention and compaction, and fails over."""

import tempfile
import time

import pytest

from cli_process import start  # noqa: F401
from deployment import Standby, dsn_of_both
from harness import sql, wait_until
from importing import WAIT, Side, run_import

pytestmark = pytest.mark.slow

DAY_MS = 86400000
HOUSEKEEPING = dict(log_retention_check_interval_ms=100, log_compaction_check_interval_ms=100)


def write_round(source, producer, age_days):
    timestamp = int(time.time() * 1000) - age_days * DAY_MS
    for topic in ("expiring", "compacted"):
        for commits in (True, False):
            records = [dict(key=str(n % 3), value=f"{age_days} {n} " * 50, timestamp=timestamp) for n in range(10)]
            source.write_transaction(producer, topic, records, commits)


def test_a_follower_repairs_a_lost_tail(make_cluster, start_broker, database, scratch, start):  # noqa: F811
    source, primary = Side(start_broker(database).listen), make_cluster()
    source.create("expiring", retention_ms=7 * DAY_MS)
    source.create("compacted", cleanup_policy="compact", segment_ms=1000, min_cleanable_dirty_ratio=0)
    producer = source.producer("writer")
    write_round(source, producer, 30)
    start_broker(primary.dsn).stop()
    standby = Standby(tempfile.mkdtemp(prefix="standby-", dir=scratch), primary)
    try:
        [[name]] = sql(primary.dsn, "SELECT current_database()")
        target = start_broker(dsn_of_both(primary, standby, name), **HOUSEKEEPING)
        here = Side(target.listen)
        options = ("--from", source.address, "--database", target.dsn, "--no-acls", "--packed", "--retry-ms", 600000)
        follower = start(None, "import", "--follow", *options)

        def wait_for_end(cluster, end):
            query = f"SELECT count(*) FROM pgcursus.partitions WHERE end_offset = {end}"
            wait_until(lambda: sql(cluster.dsn, query) == [["2"]], WAIT, every=0.3, what=f"offset {end}")

        wait_for_end(standby, 22)
        standby.crash()
        write_round(source, producer, 20)
        source.commit("readers", "compacted", 30)
        wait_for_end(primary, 44)
        primary.crash()
        write_round(source, producer, 1)
        standby.start()
        standby.promote()
        wait_for_end(standby, 66)
        expired = "SELECT 1 FROM pgcursus.partitions WHERE topic = 'expiring' AND earliest_offset > 22"
        wait_until(lambda: sql(standby.dsn, expired), WAIT, every=0.3, what="retention")
        wait_until(lambda: len(here.read("compacted")) == 3, WAIT, every=0.3, what="compaction")

        status, rows, errors = run_import(source.address, target, "--no-acls", "--cut-over", "--verify")
        assert status == 0 and [row["removed"] for row in rows.values()] == [27, 20], errors
        assert follower.end(terminate=False)[0] == 0
        assert here.read("expiring") == source.read("expiring")[-10:]
        assert here.read("compacted") == source.read("compacted")[-3:]
        assert here.committed("readers") == {"compacted": (30, "")}
        assert here.write("expiring", ["new"]) == [66]
        target.stop()
    finally:
        standby.crash()
