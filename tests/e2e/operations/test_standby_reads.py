"""read_from_standbys with real standbys (docs/operations/high-availability.md#read-replicas).

Most brokers here have no tail cache, so that every read reaches a server. The value of a record names its offset.
"""

import collections
import concurrent.futures
import contextlib
import json
import re
import subprocess
import tempfile
import urllib.request

import pytest

import kafka_wire
import srwv_wire
from api_client import Api
from crs2_stream import Stream
from deployment import Standby, make_synchronous, port_of_dsn
from harness import SqlSession, dsn_with, sql, wait_until
from rest_client import Rest
from share_consumer import ACCEPT, RELEASE, Member, set_start

pytestmark = pytest.mark.gate

NEVER = 600000  # for timeouts that must not expire
OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC = 1, 3
LZ4, TRANSACTIONAL = 3, 16
GATE = 4711  # an advisory lock


class Servers:
    """A primary and asynchronous standbys."""

    def __init__(self, make_cluster, scratch, names=("a", "b"), is_new=False):
        # The standbys inherit the settings. Recovery cancels no query unless a test asks for it.
        self.primary = make_cluster(is_new=is_new, autovacuum="off", max_standby_streaming_delay=-1)
        self.standbys = [Standby(tempfile.mkdtemp(dir=scratch), self.primary, name) for name in names]

    def dsn(self, *standbys):
        hosts = ",".join(address_of(server) for server in (self.primary, *standbys))
        return f"postgresql://postgres@{hosts}/pgcursus?target_session_attrs=read-write"

    def catch_up(self, *standbys):
        [[position]] = sql(self.primary.dsn, "SELECT pg_logical_emit_message(true, 'test', '')")
        for standby in standbys or self.standbys:
            replayed = f"SELECT pg_last_wal_replay_lsn() >= '{position}'"
            wait_until(lambda: sql(standby.dsn, replayed) == [["t"]], what="the standby")

    @contextlib.contextmanager
    def paused(self, standby):
        """The standby has replayed everything so far, and replays nothing more."""
        self.catch_up(standby)
        sql(standby.dsn, "SELECT pg_wal_replay_pause()")
        try:
            wait_until(lambda: sql(standby.dsn, "SELECT pg_get_wal_replay_pause_state()") == [["paused"]])
            yield
        finally:
            sql(standby.dsn, "SELECT pg_wal_replay_resume()")

    @contextlib.contextmanager
    def changed_fetch(self, standby, statement):
        """fetch_batches() runs `statement` first."""
        [[original]] = sql(
            self.primary.dsn, "SELECT to_json(pg_get_functiondef('pgcursus_internal.fetch_batches'::regproc))"
        )
        original = json.loads(original)
        sql(self.primary.dsn, original.replace("\nBEGIN\n", f"\nBEGIN {statement}\n", 1))
        try:
            self.catch_up(standby)
            yield
        finally:
            sql(self.primary.dsn, original)

    @contextlib.contextmanager
    def held_read(self, standby, read):
        """Starts read(), and holds its query on the standby after it has taken its snapshot. Yields a future."""
        wait = f"PERFORM set_config('lock_timeout', '0', true), pg_advisory_xact_lock_shared({GATE});"
        waiting = f"SELECT 1 FROM pg_locks WHERE objid = {GATE} AND NOT granted"
        with self.changed_fetch(standby, wait):
            configure(standby, max_standby_streaming_delay=0)
            try:
                with concurrent.futures.ThreadPoolExecutor() as threads, SqlSession(standby.dsn) as gate:
                    gate.run(f"SELECT pg_advisory_lock({GATE})")
                    future = threads.submit(read)
                    wait_until(lambda: sql(standby.dsn, waiting), what="a read on the standby")
                    yield future
            finally:
                configure(standby, max_standby_streaming_delay=-1)

    def end(self):
        for server in (*self.standbys, self.primary):
            server.crash()


def configure(server, **settings):
    changes = "".join(f"ALTER SYSTEM SET {name} = '{value}';" for name, value in settings.items())
    sql(server.dsn, changes + "SELECT pg_reload_conf()")


def address_of(server):
    return f"127.0.0.1:{port_of_dsn(server.dsn)}"


def values(first, end, prefix="r"):
    return [(offset, f"{prefix}{offset}") for offset in range(first, end)]


class Site:
    """A broker that reads from standbys, and a topic with one partition."""

    def __init__(self, servers, broker, topic):
        self.servers, self.broker, self.topic = servers, broker, topic
        self.kafka = kafka_wire.Client(broker.listen, timeout=NEVER / 1000)

    def sql(self, text):
        return sql(self.servers.primary.dsn, text)

    def create(self, **configs):
        self.sql(f"SELECT pgcursus.create_topic('{self.topic}', 1, '{json.dumps(configs)}')")

    def alter(self, **configs):
        self.sql(f"SELECT pgcursus.alter_topic('{self.topic}', settings => '{json.dumps(configs)}')")

    def write(self, first, end, prefix="r", transactional_id=None, **header):
        """In batches of ten records, all with the same key."""
        for base in range(first, end, 10):
            records = [("key", value) for _, value in values(base, min(base + 10, end), prefix)]
            response = self.kafka.produce_batch(
                self.topic, dict(records=records, **header), version=12, transactional_id=transactional_id
            )
            assert (response["error_code"], response["base_offset"]) == (0, base)

    def begin_transaction(self, first, end):
        """Returns a function that commits or aborts it."""
        response = self.kafka.call("init_producer_id", 4, transactional_id=self.topic, transaction_timeout_ms=NEVER)
        producer = {name: response[name] for name in ("producer_id", "producer_epoch")}
        self.write(first, end, transactional_id=self.topic, attributes=TRANSACTIONAL, base_sequence=0, **producer)

        def finish(commits):
            response = self.kafka.call("end_txn", 5, transactional_id=self.topic, committed=commits, **producer)
            assert response["error_code"] == 0

        return finish

    def delete_records(self, offset):
        topics = [dict(name=self.topic, partitions=[dict(offset=offset)])]
        with contextlib.closing(kafka_wire.Client(self.broker.listen)) as client:
            response = client.call("delete_records", 2, timeout_ms=NEVER, topics=topics)
        assert response["topics"][0]["partitions"][0]["low_watermark"] == offset

    def fetch(self, offset, max_bytes=1 << 20, **fields):
        topics = [dict(topic=self.topic, partitions=[dict(fetch_offset=offset, partition_max_bytes=max_bytes)])]
        return self.kafka.call("fetch", 11, topics=topics, **fields)["responses"][0]["partitions"][0]

    def read(self, offset=0, **fields):
        """The (offset, value) pairs of one Kafka fetch, or its error code."""
        response = self.fetch(offset, **fields)
        records = [record for batch in response["records"] or [] for record in batch["records"]]
        return response["error_code"] or [(r["offset"], bytes.fromhex(r["value"]).decode()) for r in records]

    def read_committed(self, offset=0):
        with self.broker.client() as client:
            records = client.consume_all(self.topic, 0, offset, isolation="read_committed")
        return [(record.offset, record.payload.decode()) for record in records]

    def status(self):
        return Api(self.broker).get("/overview")["standby_reads"]

    def host(self, server):
        return next(host for host in self.status()["hosts"] if host["address"] == address_of(server))

    def wait_until_ready(self, *standbys, connections=2):
        def is_ready(host):
            return (host["state"], host["connections"]) == ("ready", connections)

        wait_until(lambda: all(is_ready(self.host(standby)) for standby in standbys), what="usable standbys")

    def results(self):
        """pgcursus_standby_reads_total by result."""
        with urllib.request.urlopen(f"http://{self.broker.http}/metrics") as response:
            series = re.findall(
                r'^pgcursus_standby_reads_total{.*result="(\w+)"} (\d+)', response.read().decode(), re.M
            )
        totals = collections.Counter()
        for result, count in series:
            totals[result] += int(count)
        return totals

    @contextlib.contextmanager
    def expecting(self, *results, perhaps=()):
        """The block's reads have exactly these results. After a failure, the standby may also be found resting."""
        before = self.results()
        yield
        allowed = {*perhaps, *(["unavailable"] if set(results) - {"served"} else [])} - set(results)
        assert set(self.results() - before) - allowed == set(results)


@pytest.fixture(scope="module")
def servers(make_shared_cluster, scratch):
    servers = Servers(make_shared_cluster, scratch)
    yield servers
    servers.end()


@pytest.fixture
def own_servers(make_cluster, scratch):
    servers = Servers(make_cluster, scratch)
    yield servers
    servers.end()


@pytest.fixture
def standby(servers):
    return servers.standbys[0]


@pytest.fixture
def open_site(start_broker, new_name):
    """open_site(servers, standbys, setting=value, ...). The topic does not exist yet."""
    sites = []

    def open_one(servers, standbys, **settings):
        defaults = dict(read_from_standbys=True, tail_cache_bytes=0, auto_create_topics=False)
        dsn = servers.dsn() if "standby_database" in settings else servers.dsn(*standbys)
        sites.append(Site(servers, start_broker(dsn, **defaults | settings), new_name()))
        sites[-1].wait_until_ready(*standbys, connections=settings.get("standby_read_connections", 2))
        return sites[-1]

    yield open_one
    for site in sites:
        site.kafka.close()


@pytest.fixture
def site(open_site, servers, standby):
    """Records 0 to 29 are on the standby."""
    site = open_site(servers, [standby])
    site.create()
    site.write(0, 30)
    servers.catch_up()
    return site


# ---- reads that standbys serve -------------------------------------------------------------------


def read_with_crs2_consume(site):
    with site.broker.client() as client:
        return [record.payload.decode() for record in client.consume_all(site.topic, batch=7)]


def read_with_crs2_stream(site):
    with Stream(site.broker, site.topic, group=site.topic, offset=0, member="m", batch=7) as stream:
        return [payload.decode() for payload in stream.payloads(30)]


def read_with_srwv(site):
    with srwv_wire.Client(site.broker.listen) as client:
        return [record["value"].decode() for record in client.fetch(site.topic, max_bytes=1 << 20)["records"]]


def read_with_srwv_subscription(site):
    with srwv_wire.Client(site.broker.listen) as client:
        partitions = [dict(partition=0, start_offset=0)]
        client.call("subscribe", subscription_id="s", topic=site.topic, partitions=partitions, max_bytes_per_push=99999)
        return [record["value"].decode() for record in client.push()["records"]]


def read_with_rest(site):
    return [record["value_text"] for record in Rest(site.broker).read(site.topic, offset=0, format="text").records]


def read_with_kafka(site):
    """Batch by batch. Only the first fetch needs the primary, because the connection keeps its fetcher."""
    found, queries = [], site.broker.metric("pgcursus_read_queries_total")
    while len(found) < 30:
        found += site.read(len(found), max_bytes=1, min_bytes=1, max_wait_ms=NEVER)
    assert site.broker.metric("pgcursus_read_queries_total") == queries + 1
    return [value for _, value in found]


@pytest.mark.parametrize(
    "storage, codec", [("rows", 0), pytest.param("rows", LZ4, marks=pytest.mark.slow), ("packed", LZ4)]
)
def test_every_protocol_reads_from_a_standby(open_site, servers, standby, storage, codec):
    site = open_site(servers, [standby])
    site.create(**({"pgcursus.storage.format": storage} if storage == "packed" else {}))
    site.write(0, 30, codec=codec)
    servers.catch_up()
    for read in (
        read_with_kafka,
        read_with_crs2_consume,
        read_with_crs2_stream,
        read_with_srwv,
        read_with_srwv_subscription,
        read_with_rest,
    ):
        with site.expecting("served"):
            assert read(site) == [value for _, value in values(0, 30)], read.__name__
    assert {batch["attributes"] & 7 for batch in site.fetch(0)["records"]} == {codec}


@pytest.mark.slow
def test_a_replay_with_read_ahead_queries_the_primary_once(open_site, servers, standby):
    site = open_site(servers, [standby], tail_cache_bytes=8 << 20)
    site.create()
    rows = "ARRAY(SELECT convert_to(rpad((100 * b + n)::text, 1000), 'UTF8') FROM generate_series(0, 99) n)"
    site.sql(
        f"SELECT count(*) FROM generate_series(0, 149) b,"
        f" pgcursus.publish_batch_now('{site.topic}', NULL::bytea[], {rows}, 0)"
    )
    servers.catch_up()
    with site.expecting("served"), Stream(site.broker, site.topic, site.topic, offset=0, member="m") as stream:
        assert [int(payload) for payload in stream.payloads(15000)] == list(range(15000))
    assert site.results()["served"] >= 5
    assert site.broker.metric("pgcursus_read_queries_total") <= 3  # the first read, and those at the end


@pytest.mark.slow
def test_reads_are_spread_over_the_hosts_of_standby_database(open_site, servers):
    site = open_site(servers, servers.standbys, standby_database=servers.dsn(*servers.standbys))
    site.create()
    site.write(0, 10)
    servers.catch_up()
    for _ in range(10):
        assert site.read() == values(0, 10)
    hosts = [(host["address"], host["state"], host["served"]) for host in site.status()["hosts"]]
    assert hosts == [(address_of(servers.primary), "primary", 0)] + [
        (address_of(standby), "ready", 5) for standby in servers.standbys
    ]
    assert site.status()["results"]["served"] == 10


@pytest.mark.slow
def test_concurrent_readers_share_the_configured_connections(open_site, servers, standby):
    site = open_site(servers, [standby], standby_read_connections=1, max_database_connections=8, broker_id="few")
    site.create()
    site.write(0, 30)
    servers.catch_up()
    with site.expecting("served"), concurrent.futures.ThreadPoolExecutor(12) as threads:
        for found in threads.map(read_with_crs2_consume, [site] * 24):
            assert found == [value for _, value in values(0, 30)]
    sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgcursus few'"
    assert sql(standby.dsn, sessions) == [["1"]]
    assert int(site.sql(sessions)[0][0]) <= 8


@pytest.mark.slow
def test_standbys_are_not_used_by_default(start_broker, servers, standby):
    broker = start_broker(servers.dsn(standby), broker_id="plain")
    assert Api(broker).get("/overview")["standby_reads"] is None
    assert sql(standby.dsn, "SELECT 1 FROM pg_stat_activity WHERE application_name = 'pgcursus plain'") == []


@pytest.mark.slow
def test_read_committed_gets_decided_transactions_from_a_standby(site, servers):
    site.begin_transaction(30, 35)(True)
    site.begin_transaction(36, 40)(False)
    finish = site.begin_transaction(41, 45)
    servers.catch_up()
    with site.expecting("served"):
        assert site.read_committed() == values(0, 35)
        response = site.fetch(0, isolation_level=1)
    assert (response["last_stable_offset"], response["high_watermark"]) == (41, 45)
    assert [aborted["first_offset"] for aborted in response["aborted_transactions"]] == [36]
    with site.expecting():
        assert site.read(41) == values(41, 45)
    finish(True)


@pytest.mark.slow
def test_share_groups_and_queues_read_from_a_standby_unless_it_is_late(site, servers, standby):
    site.begin_transaction(30, 35)(False)
    site.begin_transaction(36, 40)(True)
    servers.catch_up()
    committed = values(0, 30) + values(36, 40)
    assert set_start(site.kafka, site.topic, "earliest") == 0
    member = Member(site.broker, site.topic, site.topic).heartbeat()
    with contextlib.closing(member.connection):
        with site.expecting("served"):
            assert member.fetch() == [(0, offset, 1, value) for offset, value in committed]
            assert member.acknowledge((0, 0, 28, [ACCEPT]), (0, 29, 29, [RELEASE]), (0, 36, 39, [ACCEPT])) == [0]
            assert member.fetch() == [(0, 29, 2, "r29")]
            assert member.acknowledge((0, 29, 29, [ACCEPT])) == [0]
        with site.expecting("served"):
            taken = Rest(site.broker).take(site.topic, site.topic + ".rest", max_records=100).records
            assert [record["offset"] for record in taken] == [offset for offset, _ in committed]
        with servers.paused(standby):
            site.write(41, 50)
            assert site.fetch(50)["high_watermark"] == 50
            with site.expecting("behind"):
                assert member.fetch() == [(0, offset, 1, value) for offset, value in values(41, 50)]


@pytest.mark.slow
def test_packed_transactions_that_delete_records_has_cut_are_read_from_a_standby(open_site, servers, standby):
    site = open_site(servers, [standby])
    site.create(**{"pgcursus.storage.format": "packed", "compression.type": "lz4"})
    site.begin_transaction(0, 10)(False)
    site.begin_transaction(11, 20)(True)
    for start, aborted in (5, [5]), (15, []):
        with servers.paused(standby):
            site.delete_records(start)
            with site.expecting("changed", perhaps=["served"]):
                assert site.read_committed(start) == values(max(start, 11), 20)
        servers.catch_up()
        with site.expecting("served"):
            assert site.read_committed(start) == values(max(start, 11), 20)
            response = site.fetch(start, isolation_level=1)
        assert (response["records"][0]["base_offset"], response["records"][0]["attributes"]) == (
            start,
            LZ4 | TRANSACTIONAL,
        )
        assert [transaction["first_offset"] for transaction in response["aborted_transactions"]] == aborted


@pytest.mark.slow
def test_a_cascading_standby_serves_reads(open_site, own_servers, scratch):
    """The primary does not know this standby, which also has the primary's synchronous_standby_names."""
    make_synchronous(own_servers.primary, own_servers.standbys[0])
    last = Standby(tempfile.mkdtemp(dir=scratch), own_servers.standbys[1], "c")
    own_servers.standbys.append(last)
    configure(last, synchronous_standby_names="a")
    site = open_site(own_servers, [last])
    site.create()
    site.write(0, 30)
    site.begin_transaction(30, 35)(True)
    wait_until(lambda: site.fetch(0)["last_stable_offset"] == 36, what="the high watermark")
    own_servers.catch_up()
    site.wait_until_ready(last)
    with site.expecting("served"):
        assert site.read_committed() == values(0, 35)
    with own_servers.paused(last):
        site.write(36, 40)
        with site.expecting("served", "behind"):
            assert site.read_committed() == values(0, 35) + values(36, 40)


# ---- a standby that is late ----------------------------------------------------------------------


def test_the_primary_serves_the_records_and_bounds_that_a_standby_lacks(site, servers, standby):
    with servers.paused(standby):
        site.write(30, 50)
        with site.expecting("served"):
            assert site.fetch(0, max_bytes=1)["high_watermark"] == 50
        with site.expecting("served", "behind"):
            assert site.read() == values(0, 50)
        assert site.host(standby)["lag_records"] == site.broker.metric("pgcursus_standby_lag_records") == 20
    servers.catch_up()
    site.wait_until_ready(standby)
    with site.expecting("served"):
        assert site.read(30) == values(30, 50)
    assert site.host(standby)["lag_records"] == 0


@pytest.mark.slow
@pytest.mark.parametrize("commits", [True, False])
def test_a_transaction_that_is_still_open_on_the_standby_has_the_outcome_of_the_primary(
    site, servers, standby, commits
):
    finish = site.begin_transaction(30, 35)
    with servers.paused(standby):
        finish(commits)
        site.write(36, 40)
        with site.expecting("served", "behind"):
            assert site.read_committed() == values(0, 35 if commits else 30) + values(36, 40)


@pytest.mark.slow
def test_deleted_records_do_not_come_back_from_a_late_standby(site, servers, standby):
    with servers.paused(standby):
        assert site.read() == values(0, 30)
        site.delete_records(15)
        assert site.read(0) == site.read(14) == OFFSET_OUT_OF_RANGE
        with site.expecting("changed"):  # on the standby, this batch still begins at 10
            assert site.read(15) == values(15, 30)
        with site.expecting("served"):
            assert site.read(20) == values(20, 30)


@pytest.mark.slow
def test_erased_records_do_not_come_back_from_a_late_standby(site, open_site, servers, standby):
    remaining = values(0, 5) + values(6, 30)
    with servers.paused(standby):
        assert site.read() == values(0, 30)
        with notifications_handled(site):
            site.sql(f"SELECT pgcursus.erase('{site.topic}', offsets => '{{5}}')")
        assert site.read() == remaining
        later = open_site(servers, [standby])  # its broker has not had the notification
        later.topic = site.topic
        assert [later.read() for _ in range(3)] == [remaining] * 3
        assert not later.results()["served"]
    servers.catch_up()
    wait_until(lambda: later.read() == remaining and later.results()["served"], what="a read on the standby")


@pytest.mark.slow
def test_a_waiting_consumer_is_told_of_a_deletion_that_the_standby_lacks(site, servers, standby):
    """Its fetches do not query the primary, so the broker depends on the notification."""
    waiting = dict(max_bytes=1, min_bytes=1, max_wait_ms=NEVER)
    with servers.paused(standby):
        assert site.read(0, **waiting) == values(0, 10)
        with notifications_handled(site):
            site.delete_records(20)
        assert site.read(10, **waiting) == OFFSET_OUT_OF_RANGE


@contextlib.contextmanager
def notifications_handled(site):
    """Waits until the broker has handled the block's notifications: a later one ends a stream of another topic."""
    other = Site(site.servers, site.broker, site.topic + ".marker")
    other.create()
    other.write(0, 1)
    with contextlib.closing(other.kafka), Stream(site.broker, other.topic, other.topic, offset=0, member="m") as stream:
        stream.records(1)
        yield
        site.sql(f"SELECT pgcursus.drop_topic('{other.topic}')")
        stream.end()


@pytest.mark.slow
def test_expired_records_do_not_come_back_from_a_late_standby(open_site, servers, standby):
    site = open_site(servers, [standby], log_retention_check_interval_ms=100, removal_check_interval_ms=100)
    site.create(**{"retention.bytes": 5000, "segment.bytes": 1000})
    site.write(0, 30)
    with servers.paused(standby):
        with site.expecting("served"):
            assert site.read() == values(0, 30)
        for base in range(30, 90, 10):
            site.write(base, base + 10, prefix="x" * 200)
        earliest = f"SELECT earliest_offset >= 30 FROM pgcursus.partitions WHERE topic = '{site.topic}'"
        wait_until(lambda: site.sql(earliest) == [["t"]], what="retention")
        with site.expecting():
            assert site.read() == OFFSET_OUT_OF_RANGE


@pytest.mark.slow
def test_a_recreated_topic_does_not_return_the_records_of_its_predecessor(site, servers, standby):
    with servers.paused(standby):
        assert site.read() == values(0, 30)
        site.sql(f"SELECT pgcursus.drop_topic('{site.topic}')")
        assert site.read() == UNKNOWN_TOPIC
        site.create()
        site.write(0, 10, prefix="new")
        with site.expecting("behind"):
            assert site.read() == values(0, 10, "new")


def compact(site):
    site.alter(**{"cleanup.policy": "compact"})
    with srwv_wire.Client(site.broker.listen) as client:
        client.call("trigger_log_compaction")
    assert site.sql(f"SELECT \"offset\" FROM pgcursus.read('{site.topic}', 0)") == [["29"]]


@pytest.mark.slow
def test_a_topic_that_becomes_compacted_stays_on_the_primary(site, servers, standby):
    with servers.paused(standby):
        assert site.read() == values(0, 30)
        compact(site)
        site.write(30, 31, prefix="other")
        with site.expecting():
            assert site.read()[0] == (29, "r29")
    servers.catch_up()
    with site.expecting():
        assert site.read(30) == values(30, 31, "other")


@pytest.mark.slow
def test_a_standby_that_missed_a_period_of_compaction_is_not_used(site, open_site, servers, standby):
    """The topic has its old policy again, and a new broker has had no notification of the compaction."""
    with servers.paused(standby):
        compact(site)
        site.alter(**{"cleanup.policy": "delete"})
        later = open_site(servers, [standby])
        later.topic = site.topic
        with later.expecting("behind"):
            assert later.read() == values(29, 30)


@pytest.mark.slow
def test_a_standby_of_a_cloned_database_is_not_used(start_broker, servers, standby):
    """CREATE DATABASE copies the log epoch and the topics, and both databases then reuse the same offsets."""
    original = servers.primary.create_database()
    broker = start_broker(original)
    [[name]] = sql(original, "SELECT current_database() FROM pgcursus.create_topic('t', 1)")
    broker.stop()
    sql(servers.primary.dsn, f"CREATE DATABASE clone TEMPLATE {name}")
    sql(dsn_with(original, dbname="clone"), "SELECT pgcursus.publish_now('t', 'key', 'of the clone')")
    sql(original, "SELECT pgcursus.publish_now('t', 'key', 'r0')")
    servers.catch_up()
    settings = dict(read_from_standbys=True, tail_cache_bytes=0)
    site = Site(
        servers, start_broker(original, standby_database=dsn_with(standby.dsn, dbname="clone"), **settings), "t"
    )
    with contextlib.closing(site.kafka):
        site.wait_until_ready(standby)
        with site.expecting("other_epoch"):
            assert site.read() == values(0, 1)


@pytest.mark.slow
def test_a_standby_of_the_cluster_from_before_a_restore_is_not_used(site, open_site, standby, make_cluster, scratch):
    """The restored cluster has the same logs, revisions and database OID, and reuses the offsets from 30 on."""
    pg_dump = ["pg_dump", "--no-acl", "--no-owner", site.servers.primary.dsn]
    dump = subprocess.run(pg_dump, check=True, capture_output=True).stdout
    site.write(30, 40, prefix="lost")
    site.servers.catch_up()
    other = Servers(make_cluster, scratch, names=(), is_new=True)
    oid = "SELECT oid FROM pg_database WHERE datname = current_database()"
    assert sql(other.primary.dsn, oid) == sql(standby.dsn, oid)
    subprocess.run(
        ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", other.primary.dsn], input=dump, check=True, stdout=subprocess.DEVNULL
    )
    restored = open_site(other, [standby], standby_database=standby.dsn)
    restored.topic = site.topic
    restored.write(30, 40, prefix="new")
    with restored.expecting("other_epoch"):
        assert restored.read() == values(0, 30) + values(30, 40, "new")


# ---- a read that is interrupted ------------------------------------------------------------------


@pytest.mark.slow
def test_a_read_that_recovery_cancels_goes_to_the_primary(site, servers, standby):
    site.sql("CREATE TABLE dead_rows AS SELECT 1 AS n")
    with site.expecting("conflict"), servers.held_read(standby, site.read) as found:
        site.sql("DELETE FROM dead_rows")

        def vacuum():
            site.sql("VACUUM dead_rows; SELECT pg_logical_emit_message(true, 'test', '')")
            return found.done()

        wait_until(vacuum, what="a conflict with recovery")
        assert found.result() == values(0, 30)


@pytest.mark.slow
def test_a_query_that_fails_on_the_standby_goes_to_the_primary(site, servers, standby):
    with servers.changed_fetch(standby, "IF pg_is_in_recovery() THEN RAISE 'broken'; END IF;"), site.expecting("error"):
        assert site.read() == values(0, 30)


@pytest.mark.slow
def test_a_lock_that_a_paused_standby_keeps_sends_reads_to_the_primary(site, servers, standby):
    with SqlSession(servers.primary.dsn) as session:
        session.run("BEGIN; LOCK pgcursus_internal.batch_storage_guard")
        with servers.paused(standby):
            session.run("COMMIT")
            with site.expecting("conflict"):
                assert site.read() == values(0, 30)


@pytest.mark.slow
def test_a_storage_table_that_is_truncated_during_a_read_is_noticed(open_site, own_servers):
    servers, standby = own_servers, own_servers.standbys[0]
    site = open_site(servers, [standby], removal_check_interval_ms=200)
    site.create()
    site.write(0, 30)
    state = "SELECT state FROM pgcursus_internal.storage_tables WHERE table_number = %s"
    [[number]] = site.sql("SELECT table_number FROM pgcursus_internal.storage_tables WHERE state = 'newest'")

    def take_step(statements):
        """The lock keeps the broker's housekeeping from taking a step at the same time."""
        site.sql(
            f"""BEGIN;
                SET LOCAL search_path = pgcursus_internal, pgcursus;
                SELECT FROM housekeeping_progress WHERE task = 'storage_tables' FOR UPDATE;
                {statements};
                COMMIT"""
        )

    def empty_the_table():
        take_step(
            f"""SELECT begin_storage_step({number}, 'moving') FROM storage_tables s
                 WHERE s.table_number = {number} AND s.state = 'closed' AND s.move_ended_at IS NULL;
                UPDATE storage_tables SET due_at = '-infinity' WHERE table_number = {number} AND state <> 'empty';
                SELECT FROM maintain_storage_tables(1e9::bigint, 0, 168, -1, 1e9::bigint, 1e9::bigint)"""
        )
        return site.sql(state % number) == [["empty"]]

    # The open transaction prevents pruning, whose replay would cancel the read for another reason.
    with SqlSession(servers.primary.dsn) as writer, site.expecting("conflict"):
        writer.run("BEGIN; SELECT pg_current_xact_id()")
        with servers.held_read(standby, site.read) as found:
            take_step("SELECT rotate_storage_table(0)")
            wait_until(empty_the_table, what="the truncation")
            servers.catch_up()
        assert found.result() == values(0, 30)
    assert "snapshot too old" in (standby.directory / "data" / "server.log").read_text()


@pytest.mark.slow
def test_a_frozen_standby_times_out_and_is_used_again_when_it_returns(open_site, servers, standby):
    site = open_site(servers, [standby], standby_read_timeout_ms=500)
    site.create()
    site.write(0, 30)
    servers.catch_up()
    standby.freeze()
    try:
        with site.expecting("no_response"):
            assert site.read() == values(0, 30)
            site.write(30, 40)
            assert site.read() == values(0, 40)
    finally:
        standby.thaw()
    wait_until(lambda: site.read() == values(0, 40) and site.results()["served"], what="a read from the standby")


@pytest.mark.slow
def test_a_broker_stops_while_a_standby_is_frozen(open_site, servers, standby):
    site = open_site(servers, [standby], drain_timeout_ms=100)
    site.create()
    site.write(0, 10)
    standby.freeze()
    try:
        topics = [dict(topic=site.topic, partitions=[dict(fetch_offset=0, partition_max_bytes=1000)])]
        site.kafka.begin("fetch", 11, dict(topics=topics))
        wait_until(lambda: site.broker.metric("pgcursus_read_queries_total"), what="the query for the bounds")
        site.broker.stop()
    finally:
        standby.thaw()


@pytest.mark.slow
def test_the_other_standby_takes_over_from_one_that_is_down(open_site, servers):
    first, second = servers.standbys
    site = open_site(servers, servers.standbys)
    site.create()
    site.write(0, 10)
    servers.catch_up()
    second.crash()
    try:
        wait_until(lambda: site.host(second)["state"] == "unavailable", what="the loss of the standby")
        assert site.host(second)["reason"]
        with site.expecting("served"):
            assert site.read() == site.read() == values(0, 10)
    finally:
        second.start()
    site.wait_until_ready(second)


# ---- promotion -----------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_standby_that_was_left_on_the_old_timeline_is_not_used(open_site, own_servers):
    promoted, left = own_servers.standbys
    site = open_site(own_servers, own_servers.standbys, broker_id="survivor")
    site.create()
    site.write(0, 10)
    own_servers.catch_up()
    promoted.stop()
    site.write(10, 30, prefix="lost")
    own_servers.catch_up(left)
    assert site.read(10) == values(10, 30, "lost")
    own_servers.primary.crash()
    promoted.start()
    promoted.promote()
    own_servers.primary = promoted
    wait_until(lambda: site.host(promoted)["state"] == "primary", what="the failover")
    wait_until(lambda: site.broker.metric("pgcursus_database_ready"), what="the failover")
    site.write(10, 20, prefix="new")

    def read_while_the_standby_is_usable():
        assert site.read(10) == values(10, 20, "new")
        return site.results()["other_epoch"]

    wait_until(read_while_the_standby_is_usable, what="a read that is sent to the standby")
    assert site.host(promoted)["connections"] == 0


@pytest.mark.slow
def test_a_standby_that_is_promoted_beside_the_primary_is_not_used(open_site, own_servers):
    standby = own_servers.standbys[0]
    site = open_site(own_servers, [standby])
    site.create()
    site.write(0, 10)
    own_servers.catch_up()
    standby.promote()
    sql(standby.dsn, f"SELECT pgcursus.publish_now('{site.topic}', 'key', 'diverged')")
    site.write(10, 11)
    with site.expecting("promoted"):
        assert site.read(10) == values(10, 11)
    # A standby that follows this server is in recovery, and is recognized by this result.
    version = f"""SELECT v.epoch_began_at IS NULL
                    FROM pgcursus_internal.topic_definition('{site.topic}') t, pgcursus_internal.log_version(t.log_id, 0) v"""
    assert (sql(standby.dsn, version), site.sql(version)) == ([["t"]], [["f"]])
