"""Every alert can fire at any size.

Each shipped rule has a provocation, which brings a real broker into the faulty state beside more objects than
metrics_max_series (support/crowd.py). promtool then evaluates the rule on the broker's metrics
(support/alert_evaluation.py).
"""

import collections.abc
import contextlib
import dataclasses
import random
import shutil
import signal
import struct
import subprocess
import tempfile
import time

import pytest

import crowd
import tiering
from alert_evaluation import SCRAPE_INTERVAL_SECONDS, Evaluation, scrape
from api_client import Api
from certificates import CertificateAuthority
from credentials import log_in
from crs2client import HEADER, BrokerError
from deployment import Standby
from harness import SEED, SqlSession, metric_of, run_transactions, sql, wait_until
from kafka_requests import Kafka, batch, produce_request
from monitoring import RULES

pytestmark = pytest.mark.platform

MINUTE, HOUR = 60, 3600
MIB = 1 << 20
FIRST = {"instance": "first"}

# These thresholds are too expensive to reach. The provocation reaches a fraction, and the factor scales its metric.
EVENT_LOOP_FACTOR = 20  # 5 % of a scrape interval stand for all of it
NOTIFICATION_QUEUE_FACTOR = 200  # 8 MB stand for a fifth of the queue's 8 GB
COMPACTION_BACKLOG_FACTOR = 1_000_000  # 2 kB stand for 2 GB, because the topic must be smaller than the busy ones
HELD_BYTES_FACTOR = 2e9  # a byte stands for 2 GB
REPLICATION_SLOT_FACTOR = 1000  # 16 MiB of WAL stand for 17 GB


@dataclasses.dataclass
class Provocation:
    provoke: collections.abc.Callable
    labels: dict  # of the one alert that must fire
    prepare: collections.abc.Callable | None
    factor: float
    settings: dict


PROVOCATIONS = {}


def provokes(alert, labels=None, prepare=None, factor=1, **settings):
    """Registers a function that breaks a healthy Site. `prepare(site)` runs before the broker starts."""

    def register(provoke):
        PROVOCATIONS[alert] = Provocation(provoke, labels or {}, prepare, factor, settings)
        return provoke

    return register


class Site:
    """A monitored installation. `cleanup` undoes a provocation before the brokers stop."""

    def __init__(self, request, server, bucket, cleanup):
        self.fixture, self.bucket, self.cleanup = request.getfixturevalue, bucket, cleanup
        self.settings = dict(metrics_max_series=crowd.MAX_SERIES, **bucket.settings)
        self.brokers, self.broker = {}, None
        self.use_server(server)

    def use_server(self, server):
        self.server, self.dsn = server, server.create_database()
        self.database_name = self.dsn.rpartition("dbname=")[2]
        self.cleanup.callback(server.discard_database, self.dsn)

    def start(self, settings):
        self.broker = self.brokers["first"] = self.fixture("start_broker")(self.dsn, **self.settings | settings)
        crowd.create(self.dsn)
        self.collect_statistics()
        wait_until(lambda: metric_of(self.broker, "pgcursus_housekeeping_active"), what="a housekeeping leader")
        wait_until(lambda: metric_of(self.broker, "pgcursus_metrics_omitted_series"), what="omitted series")

    def hold(self, statements):
        """Runs SQL in a session that stays open."""
        session = self.cleanup.enter_context(SqlSession(self.dsn))
        output = "\n".join(session.run(statements))
        assert "ERROR" not in output, output
        return session

    def begin_produce(self):
        """Sends a record with acks=all, and returns the client without waiting for the response."""
        client = self.cleanup.enter_context(contextlib.closing(Kafka(self.broker.listen)))
        client.begin("produce", 9, produce_request({crowd.GROUP_TOPIC: {0: batch("order")}}))
        return client

    def let_time_pass(self, seconds):
        crowd.let_time_pass(self.dsn, self.server.clock, seconds)

    def collect_statistics(self):
        """Saves the wait for the broker's next collection."""
        Api(self.broker).request("GET", "/api/v1/checks")

    def break_function(self, name):
        sql(
            self.dsn,
            rf"""SELECT format('CREATE OR REPLACE FUNCTION %s(%s) RETURNS %s LANGUAGE plpgsql AS %L', f,
                               pg_get_function_arguments(f), pg_get_function_result(f), 'BEGIN PERFORM 1 / 0; END')
                   FROM to_regproc('pgcursus_internal.{name}') f \gexec""",
        )

    def fail_topic_creation(self, condition):
        """Makes PostgreSQL raise an error with this condition name."""
        sql(
            self.dsn,
            f"""CREATE FUNCTION public.fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE {condition}; END';
                CREATE TRIGGER fail BEFORE INSERT ON pgcursus_internal.topic_definitions
                  EXECUTE FUNCTION public.fail()""",
        )
        self.cleanup.callback(sql, self.dsn, "DROP FUNCTION public.fail CASCADE")


# ---- brokers -------------------------------------------------------------------------------------


def start_second_broker(site):
    site.brokers["second"] = site.fixture("start_broker")(site.dsn, **site.settings)


@provokes("PgcursusDown", {"instance": "second"})
def kill_one_of_two_brokers(site):
    start_second_broker(site)
    site.brokers["second"].kill()


@provokes("PgcursusAllDown")
def kill_the_only_broker(site):
    site.broker.kill()


@provokes("PgcursusInstallationsMixed")
def scrape_a_broker_of_another_database(site):
    site.brokers["other"] = site.fixture("start_broker")(site.server.create_database())


@provokes("PgcursusErrors", FIRST)
def fail_requests_in_the_database(site):
    site.fail_topic_creation("data_corrupted")
    with site.broker.client() as client:
        for _ in range(5):
            with pytest.raises(BrokerError):
                client.call("CREATE", topic="new", partitions=1)


@provokes("PgcursusConflicts")
def make_transactions_conflict(site):
    site.fail_topic_creation("serialization_failure")
    for number in range(100):
        client = site.cleanup.enter_context(site.broker.client())
        client.send("CREATE", {"topic": f"new-{number}", "partitions": "1"})


@provokes("PgcursusLoopFull", FIRST, factor=EVENT_LOOP_FACTOR)
def flood_the_event_loop(site):
    def busy_seconds():
        return site.broker.metric("pgcursus_event_loop_iteration_seconds_sum")

    api_versions_request = struct.pack(">ihhih", 10, 18, 0, 1, -1)
    connection = site.cleanup.enter_context(contextlib.closing(Kafka(site.broker.listen))).socket
    goal = busy_seconds() + SCRAPE_INTERVAL_SECONDS / EVENT_LOOP_FACTOR
    with connection.makefile("rb") as responses:
        while busy_seconds() < goal:
            connection.sendall(api_versions_request * 1000)
            for _ in range(1000):
                responses.read(int.from_bytes(responses.read(4), "big"))


@provokes("PgcursusSlowPublish", FIRST)
def delay_a_publish_behind_a_lock(site):
    holder = site.hold(f"BEGIN; SELECT pgcursus.publish_now('{crowd.GROUP_TOPIC}', 'k', 'v')")
    client = site.begin_produce()
    wait_until(lambda: metric_of(site.broker, "pgcursus_appends_pending"), what="a waiting publish")
    time.sleep(1)
    holder.run("COMMIT")
    client.finish()


@provokes("PgcursusConnections", FIRST, max_client_connections=20)
def open_client_connections(site):
    for _ in range(19):
        site.cleanup.enter_context(site.broker.client())


@provokes("PgcursusMemory", FIRST, request_memory_bytes=16 * MIB)
def send_unfinished_requests(site):
    for _ in range(64):
        connection = site.cleanup.enter_context(site.broker.client()).sock
        connection.setblocking(False)  # the broker stops reading once its memory is used up
        connection.send(HEADER.pack(b"CRS2", 2, 3, 1, 10, 0, 1, MIB, MIB, 0) + bytes(MIB - 1))


@provokes("PgcursusFailedLogins", FIRST, enable_sasl=True)
def guess_passwords(site):
    for number in range(110):
        assert log_in(site.broker, "PLAIN", f"user-{number}", "guess") is None


def use_tls(site):
    site.authority = CertificateAuthority(site.fixture("tmp_path"))
    certificate, key = site.authority.issue("broker", days=60)
    site.settings |= dict(use_tls=True, tls_cert_path=certificate, tls_key_path=key)


@provokes("PgcursusCertificate", FIRST, prepare=use_tls)
def load_a_certificate_that_expires_soon(site):
    site.authority.issue("broker", days=13)
    site.broker.process.send_signal(signal.SIGHUP)


# ---- background work -----------------------------------------------------------------------------


@provokes("PgcursusOutboxWaits", FIRST)
def block_the_relay(site):
    site.hold(f"BEGIN; SELECT pgcursus.publish_now('{crowd.GROUP_TOPIC}', 'k', 'v')")
    sql(site.dsn, f"SELECT pgcursus.publish('{crowd.GROUP_TOPIC}', 'k', 'v')")
    site.let_time_pass(2 * MINUTE)


@provokes("PgcursusNoHousekeeping")
def take_the_lock_of_the_leader(site):
    site.hold(
        """SELECT pg_terminate_backend(pid), pg_advisory_lock(classid::int, objid::int)
             FROM pg_locks
            WHERE locktype = 'advisory' AND classid::int = pgcursus_internal.lock_class('task')
              AND objid::int = pgcursus_internal.task_lock_key('housekeeping')"""
    )


@provokes("PgcursusHousekeepingFails", {"task": "compaction"}, log_compaction_check_interval_ms=1000)
def break_compaction(site):
    """A task is retried at its interval, which the test shortens. alerts_test.yaml has a case with the default."""
    site.break_function("compact_logs")


@provokes("PgcursusStatisticsStale", {"statistic": "lag"}, movable_clock=True)
def break_one_statistic(site):
    site.break_function("group_lag_stats")
    site.broker.advance_clock(6 * MINUTE)


# ---- groups, queues and topics -------------------------------------------------------------------


@provokes("PgcursusGroupLags", {"group": crowd.GROUP, "topic": crowd.GROUP_TOPIC})
def stall_a_group_on_one_record(site):
    crowd.publish(site.dsn, crowd.GROUP_TOPIC)
    site.let_time_pass(16 * MINUTE)
    site.collect_statistics()


@provokes("PgcursusQueueHoldsRetention", {"group": crowd.QUEUE, "topic": crowd.QUEUE_TOPIC}, **tiering.PROMPT)
def leave_an_expired_job_unsettled(site):
    tiering.configure(site.dsn, crowd.QUEUE_TOPIC, {"retention.ms": "1"})
    crowd.publish(site.dsn, crowd.QUEUE_TOPIC)
    wait_until(lambda: sql(site.dsn, "SELECT 1 FROM pgcursus_internal.queue_holds"), what="a hold")
    site.let_time_pass(HOUR + MINUTE)
    site.collect_statistics()


@provokes("PgcursusQueueHoldsSpace", {"group": crowd.QUEUE}, factor=HELD_BYTES_FACTOR, **tiering.PROMPT)
def leave_an_expired_job_for_its_space(site):
    leave_an_expired_job_unsettled(site)


@provokes("PgcursusQueueDeadLetters", {"group": crowd.QUEUE})
def reject_a_job(site):
    crowd.add_dead_letter(site.dsn)
    site.collect_statistics()


@provokes("PgcursusCompactionBacklog", {"topic": crowd.COMPACTED_TOPIC}, factor=COMPACTION_BACKLOG_FACTOR)
def block_compaction(site):
    site.hold("BEGIN; SELECT FROM pgcursus_internal.housekeeping_progress WHERE task = 'compaction' FOR UPDATE")
    tiering.configure(site.dsn, crowd.COMPACTED_TOPIC, {"segment.ms": "1000"})
    sql(site.dsn, f"SELECT pgcursus.publish_now('{crowd.COMPACTED_TOPIC}', 'k', repeat('x', 2000))")
    site.let_time_pass(2)
    crowd.publish(site.dsn, crowd.COMPACTED_TOPIC)
    site.collect_statistics()


# ---- PostgreSQL ----------------------------------------------------------------------------------


@provokes("PgcursusDatabaseUnavailable", FIRST)
def disconnect_the_broker(site):
    sql(
        site.server.dsn,
        f"""ALTER DATABASE {site.database_name} ALLOW_CONNECTIONS false;
            SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{site.database_name}'""",
    )
    site.cleanup.callback(sql, site.server.dsn, f"ALTER DATABASE {site.database_name} ALLOW_CONNECTIONS true")


def allow_few_connections(site):
    """The metric's maximum is 17. The broker is a superuser here, so the reserved connections remain open to it."""
    site.use_server(site.fixture("make_cluster")(max_connections=60, superuser_reserved_connections=43))


@provokes("PgcursusPostgresqlConnections", prepare=allow_few_connections, max_database_connections=8)
def open_database_connections(site):
    for _ in range(16):
        site.hold("SELECT 1")
    site.collect_statistics()


@provokes("PgcursusNotificationQueue", factor=NOTIFICATION_QUEUE_FACTOR)
def stall_a_listening_session(site):
    site.hold("LISTEN elsewhere; BEGIN; SELECT 1")
    sql(site.dsn, "SELECT count(pg_notify('elsewhere', n || repeat('x', 7900))) FROM generate_series(1, 1000) n")


@provokes("PgcursusOldSnapshot", {"kind": "session", "name": "postgres"})
def keep_a_snapshot(site):
    site.hold("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    run_transactions(site.dsn, 100_000)
    site.let_time_pass(HOUR + MINUTE)
    site.collect_statistics()


@provokes("PgcursusReplicationSlot", factor=REPLICATION_SLOT_FACTOR)
def abandon_a_replication_slot(site):
    site.hold("SELECT pg_create_physical_replication_slot('abandoned', immediately_reserve => true, temporary => true)")
    sql(site.dsn, f"SELECT pg_logical_emit_message(true, 'filler', repeat('x', {16 * MIB}))")
    site.collect_statistics()


def use_a_synchronous_standby(site):
    site.use_server(site.fixture("pair").primary)


@provokes("PgcursusStandbyMissing", FIRST, prepare=use_a_synchronous_standby)
def stop_the_standby(site):
    standby = site.fixture("pair").standby
    standby.stop()
    site.cleanup.callback(standby.start)
    site.begin_produce()


def use_an_asynchronous_standby(site):
    """The primary would disconnect the standby when its clock moves beyond wal_sender_timeout."""
    site.use_server(site.fixture("make_cluster")(movable_clock=True, wal_sender_timeout=0))
    site.standby = Standby(tempfile.mkdtemp(prefix="standby-", dir=site.fixture("scratch")), site.server)
    site.cleanup.callback(site.standby.crash)


@provokes("PgcursusStandbyDelay", prepare=use_an_asynchronous_standby)
def pause_the_replay(site):
    sql(site.standby.dsn, "SELECT pg_wal_replay_pause()")
    crowd.publish(site.dsn, crowd.GROUP_TOPIC)
    site.let_time_pass(5 * MINUTE)
    site.collect_statistics()


# ---- disk space ----------------------------------------------------------------------------------

STORAGE_LIMIT = 16 * MIB


def fill_storage(site, share):
    """Fills this share of the limit with records that do not compress. It is one append, so all are accepted."""
    used = "SELECT used_bytes FROM pgcursus_internal.storage_status()"
    missing = int(share * STORAGE_LIMIT) - int(sql(site.dsn, used)[0][0])
    sql(
        site.dsn,
        f"""SELECT pgcursus.publish_batch_now('busy-orders-1', NULL::bytea[], array_agg(payload), partition => 0)
              FROM (SELECT string_agg(sha256(int4send(n)), '') AS payload
                      FROM generate_series(1, {missing // 32}) n GROUP BY n / 10000) p""",
    )
    wait_until(lambda: int(sql(site.dsn, used)[0][0]) > share * STORAGE_LIMIT, what="the measurement")
    site.collect_statistics()


@provokes("PgcursusStorageNearLimit", max_storage_bytes=STORAGE_LIMIT, removal_check_interval_ms=100)
def approach_the_storage_limit(site):
    fill_storage(site, 0.81)


@provokes("PgcursusStorageLimit", max_storage_bytes=STORAGE_LIMIT, removal_check_interval_ms=100)
def exceed_the_storage_limit(site):
    fill_storage(site, 1.01)


def use_a_small_disk(site):
    site.use_server(site.fixture("make_cluster")())
    site.disk = tempfile.mkdtemp(prefix="disk-", dir=site.fixture("scratch"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=48m,mode=0700", "tmpfs", site.disk], check=True)
    site.cleanup.callback(subprocess.run, ["umount", "--lazy", site.disk], check=True)
    shutil.chown(site.disk, (site.server.directory / "data").owner())
    sql(
        site.server.dsn,
        f"CREATE TABLESPACE small LOCATION '{site.disk}'; ALTER DATABASE {site.database_name} SET TABLESPACE small",
    )


@provokes("PgcursusDiskFull", prepare=use_a_small_disk)
def fill_the_disk(site):
    """Only a failed write shows that the disk is full."""
    site.cleanup.callback(site.broker.kill)
    with pytest.raises(OSError, match="No space left on device"), open(f"{site.disk}/other data", "wb") as file:
        file.write(bytes(shutil.disk_usage(site.disk).total))
    with site.broker.client() as client, pytest.raises(BrokerError):
        client.publish(crowd.GROUP_TOPIC, random.Random(SEED).randbytes(MIB // 4).hex())
    site.collect_statistics()


# ---- tiered storage ------------------------------------------------------------------------------


def offload_a_record(site):
    """Returns the key of its object."""
    crowd.publish(site.dsn, crowd.TIERED_TOPIC)
    tiering.wait_offloaded(site.dsn, crowd.TIERED_TOPIC)
    [key] = tiering.object_keys(site.dsn, "stored")
    return key


@provokes("PgcursusUploadErrors", FIRST, **tiering.PROMPT)
def fail_an_upload(site):
    site.bucket.fault = lambda method, key: "error" if key.endswith(".parquet") else None
    crowd.publish(site.dsn, crowd.TIERED_TOPIC)
    wait_until(lambda: metric_of(site.broker, 'pgcursus_remote_uploads_total{outcome="failed"}'), what="a failure")


@provokes("PgcursusUploadLag", {"topic": crowd.TIERED_TOPIC}, **tiering.PROMPT)
def fail_an_upload_for_long(site):
    fail_an_upload(site)
    site.let_time_pass(16 * MINUTE)
    site.collect_statistics()


@provokes("PgcursusRemoteObjectDamaged", **tiering.PROMPT)
def read_a_missing_object(site):
    site.bucket.delete(offload_a_record(site))
    with contextlib.closing(Kafka(site.broker.listen)) as client:
        client.fetch(crowd.TIERED_TOPIC)


@provokes("PgcursusRemoteStoreForeign", FIRST, **tiering.PROMPT)
def give_the_store_another_owner(site):
    [[cluster_id]] = sql(site.dsn, "SELECT pgcursus_internal.cluster_id()")

    def is_foreign():
        site.bucket.put(f"{cluster_id}/owner", b"another token")
        return tiering.store_state(site.dsn) == "foreign"

    wait_until(lambda: tiering.store_state(site.dsn) == "owner", what="ownership")
    wait_until(is_foreign, what="a foreign store")


@provokes("PgcursusRemoteDeletionsOverdue", remote_delete_delay_ms=0, **tiering.PROMPT)
def fail_a_deletion(site):
    offload_a_record(site)
    site.bucket.fault = lambda method, key: "error" if method == "DELETE" and key.endswith(".parquet") else None
    sql(site.dsn, f"SELECT pgcursus.drop_topic('{crowd.TIERED_TOPIC}')")
    wait_until(lambda: tiering.object_keys(site.dsn, "retired", "deleting"), what="a retired object")
    site.collect_statistics()


# ---- tests ---------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def server(make_shared_cluster):
    return make_shared_cluster(movable_clock=True)


def test_every_provocation_has_a_rule():
    assert PROVOCATIONS.keys() - {rule["alert"] for rule in RULES} == set()


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule["alert"])
def test_an_alert_fires_beside_more_objects_than_the_limit_on_series(rule, request, server, bucket):
    assert rule["alert"] in PROVOCATIONS, "add a provocation for this alert"
    provocation = PROVOCATIONS[rule["alert"]]
    with contextlib.ExitStack() as cleanup:
        site = Site(request, server, bucket, cleanup)
        if provocation.prepare:
            provocation.prepare(site)
        site.start(provocation.settings)
        evaluation = Evaluation(rule, scrape(site.brokers), scrape(site.brokers), provocation.factor)
        provocation.provoke(site)

        def mismatch():
            return evaluation.mismatch(scrape(site.brokers), provocation.labels)

        try:
            wait_until(lambda: mismatch() is None, every=0.5, what="the alert")
        except AssertionError as timeout:
            raise AssertionError(f"{timeout}:\n{mismatch()}") from None
