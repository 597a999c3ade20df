"""An installation with a year of records gets a standby and remote storage, and fails over, under a light and steady load."""

import hashlib
import tempfile

import pytest

import deployment
import tiering
from aging import DAY, Installation
from api_client import Api
from harness import sql, wait_until
from steady_load import SteadyLoad

pytestmark = pytest.mark.slow


def write_a_year(dsn, clock):
    """The year ends now, because the standby has the real clock. Returns the MD5 of each record of "history"."""
    clock.advance(-360 * DAY)
    with Installation(dsn, clock) as site:
        site.create_topic("history", {"retention.ms": -1})
        site.create_topic("clicks", {"retention.ms": DAY * 1000})
        for _ in range(12):
            site.publish("history", 4)
            site.publish("clicks", 16)
            site.let_pass(30 * DAY)
        return [digest for _, _, digest in site.published["history"]]


def read_history(broker):
    with broker.client() as client:
        return [hashlib.md5(record.payload).hexdigest() for record in client.consume_all("history", 0, 0)]


def test_old_records_are_read_from_a_standby_offloaded_and_survive_a_failover(
    make_cluster, start_broker, bucket, scratch
):
    primary = make_cluster(movable_clock=True)
    history = write_a_year(primary.create_database(), primary.clock)
    standby = deployment.Standby(tempfile.mkdtemp(dir=scratch), primary)
    try:
        deployment.make_synchronous(primary, standby)
        dsn = deployment.dsn_of_both(primary, standby, f"e2e_{primary.names}")
        broker = start_broker(dsn, read_from_standbys=True, log_retention_check_interval_ms=1000, **bucket.settings)

        def is_read_from_the_standby():
            assert read_history(broker) == history
            return Api(broker).get("/overview")["standby_reads"]["results"]["served"]

        with SteadyLoad("live", {"bootstrap.servers": broker.listen}) as load:
            wait_until(is_read_from_the_standby, every=0.5)
            tiering.configure(dsn, "history", {"remote.storage.enable": "true", "local.retention.ms": DAY * 1000})
            tiering.wait_offloaded(dsn, "history")
            load.wait_for_progress()

            primary.crash()
            standby.promote()
            load.wait_for_progress()
            assert read_history(broker) == history
            assert sql(dsn, "SELECT count(*) FROM pgcursus.raw_records WHERE topic IN ('history', 'clicks')") == [["0"]]
        broker.stop()
    finally:
        standby.crash()
