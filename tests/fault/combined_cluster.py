"""The system under test of combined.py: a PostgreSQL primary, its synchronous standby, and brokers behind proxies.

It may also have remote storage. It owns these processes and offers the operations that faults are made of.
It knows no workload and no invariant.
"""

import os
import shutil
import signal
import time

from world import Proxy, harness  # first: it makes the modules of tests/support importable

import deployment
import disposable
import psycopg
from programs import output_of
from api_client import Api
from combined_store import KEYS, Copy, Store

DATABASE = "pgcursus"
TIMEOUT = 15 * harness.SLOWNESS  # seconds for anything that must happen eventually
STORAGE_TABLE_BYTES = 1 << 20
REQUEST_TIMEOUT = 2  # seconds; short, so that brokers abandon waits for the standby and clients retry
OFFSET_RETENTION = 2  # seconds

# Tiny storage tables, quick housekeeping and early expiry: a run covers what takes days with the default settings.
SETTINGS = dict(
    client_request_timeout_ms=REQUEST_TIMEOUT * 1000,
    auto_create_topics=False,
    append_connections=2,
    storage_table_bytes=STORAGE_TABLE_BYTES,
    max_erasure_delay_ms=10000,
    log_segment_roll_ms=1000,
    log_min_cleanable_dirty_ratio=0.1,
    removal_check_interval_ms=200,
    log_retention_check_interval_ms=500,
    log_compaction_check_interval_ms=1000,
    transaction_check_interval_ms=1000,
    transaction_cleanup_interval_ms=2000,
    offset_trim_interval_ms=1000,
    offset_retention_ms=OFFSET_RETENTION * 1000,
    idempotency_key_ttl_ms=2000,
    transaction_timeout_ms=5000,
    transactional_id_expiration_ms=5000,
    broker_expiration_ms=5000,
    consumer_session_timeout_ms=6000,
    consumer_heartbeat_check_ms=500,
    read_from_standbys=True,
    standby_read_timeout_ms=500,
)
# The first broker has the smallest pool, and keeps closing and opening connections.
FEW_CONNECTIONS = dict(max_database_connections=8, database_idle_timeout_ms=500)


class Cluster:
    has_slow_commits = False  # Kafka producers then send bursts of large records
    slowdown = 1  # multiplies a workload's pause after a successful step
    spares_last_broker = False  # from the faults that restart brokers, so that a leak has time to show
    settings = SETTINGS  # of the brokers
    has_store = False  # whether start() starts an S3 server

    def __init__(self, folder, broker_count):
        self.folder = folder
        self.primary = self.standby = None
        self.brokers, self.brokers_started = [None] * broker_count, 0
        # A broker keeps its address when it is restarted, and advertises that of its proxy.
        self.addresses = [f"127.0.0.1:{harness.free_port()}" for _ in self.brokers]
        self.proxies = []
        self.standby_reads = {}  # by broker process, as last counted
        self.store, self.copies = None, {}
        self.own_settings = {}  # by index, for the brokers that differ from the others

    @property
    def bootstrap_servers(self):
        return ",".join(proxy.address for proxy in self.proxies)

    def start(self):
        self.proxies = [Proxy(lambda address=address: address) for address in self.addresses]
        self.primary = disposable.Cluster(self.folder / "postgres-a")
        self.build_standby(self.folder / "postgres-b")
        self.start_store()
        self.start_brokers()

    def start_store(self):
        self.store = Store(self.folder / "s3") if self.has_store else None

    def close(self):
        for proxy in self.proxies:
            proxy.close()
        for broker in filter(None, self.brokers):
            broker.kill()
        for server in filter(None, (self.standby, self.primary)):
            server.crash()
        for copy in self.copies.values():
            copy.stop()
        if self.store:
            self.store.stop()

    def observe(self, history):
        """Adds the operations that no workload or fault has recorded to the history."""
        if self.store:
            self.store.observe(history)

    def summary(self):
        """Lines with measurements, for the end of the run."""
        return []

    # ---- brokers

    def broker_dsn(self):
        return deployment.dsn_of_both(self.primary, self.standby, DATABASE)

    def broker_addresses(self, index):
        return dict(advertise=self.proxies[index].address)

    def start_broker(self, index, **settings):
        """The settings last until its next start."""
        self.brokers_started += 1
        self.brokers[index] = harness.Broker(
            self.broker_dsn(),
            self.folder / f"broker-{index}.{self.brokers_started}.log",
            listen=self.addresses[index],
            broker_id=f"broker-{index}",
            **self.broker_addresses(index),
            **self.settings,
            **(self.store.settings if self.store else {}) | self.own_settings.get(index, {}) | settings,
            **(FEW_CONNECTIONS if index == 0 else {}),
        )

    def start_brokers(self):
        for index in range(len(self.brokers)):
            self.start_broker(index)

    def kill_broker(self, index):
        self.brokers[index].check()
        self.brokers[index].kill()

    def count_standby_reads(self):
        """The reads that standbys have served, without those of a killed broker since the previous count."""
        for broker in self.brokers:
            self.standby_reads[broker] = Api(broker).get("/overview")["standby_reads"]["results"]["served"]
        return sum(self.standby_reads.values())

    def check_brokers(self):
        """Raises BrokerFault if a broker has crashed or tripped a sanitizer."""
        for broker in self.brokers:
            broker.check()

    def broker_faults(self):
        """The crashes and sanitizer reports of the current brokers, except those that were killed."""
        brokers = [broker for broker in self.brokers if broker and broker.process.returncode != -signal.SIGKILL]
        return [fault for broker in brokers if (fault := broker.faults())]

    # ---- PostgreSQL

    def admin_dsn(self):
        return self.primary.dsn

    def connect(self):
        """A session with the current primary, in autocommit mode. Its commits are durable whatever the default is."""
        options = "-c jit=off -c synchronous_commit=on -c default_transaction_read_only=off"
        return psycopg.connect(self.admin_dsn(), autocommit=True, application_name="checker", options=options)

    def query(self, text, parameters=None):
        with self.connect() as session:
            return session.execute(text, parameters).fetchall()

    def build_standby(self, directory):
        """In the directory of a former server it gets that server's port, which the brokers know."""
        self._discard_data(directory)
        # Before the copy, so that the standby also waits for a standby from the moment of its promotion.
        harness.sql(self.primary.dsn, "ALTER SYSTEM SET synchronous_standby_names = 'standby'")
        self.standby = deployment.Standby(directory, self.primary)
        deployment.make_synchronous(self.primary, self.standby)

    def _discard_data(self, directory):
        data = directory / "data"
        if data.exists():
            with open(self.folder / f"{directory.name}.log", "ab") as log:
                log.write((data / "server.log").read_bytes())
            disposable.remove_directory(data)

    def wait_for_standby(self):
        """Waits until the standby has flushed everything that the primary has flushed by now."""
        [(position,)] = self.query("SELECT pg_current_wal_flush_lsn()::text")
        caught_up = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync' AND flush_lsn >= %s::pg_lsn"
        harness.wait_until(lambda: self.query(caught_up, [position]), TIMEOUT, 0.1, "the standby catching up")

    def disconnect_standby(self):
        """While its WAL receiver is stopped, the standby cannot connect again."""
        self.query("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")

    def crash_primary_for_failover(self):
        """Call it while the WAL receiver is stopped: the WAL that waits in the receiver's socket is lost too."""
        self.primary.crash()
        [[receiver]] = harness.sql(self.standby.dsn, "SELECT pid FROM pg_stat_wal_receiver")
        os.kill(int(receiver), signal.SIGTERM)

    def replace_primary(self):
        """After the standby's promotion: clients use it, and a new standby takes the place of the former primary."""
        former, self.primary, self.standby = self.primary, self.standby, None
        self.build_standby(former.directory)

    # ---- dump and restore, as docs/operations/backup.md describes them

    def copy(self, name):
        self.copies[name] = Copy(self, name)
        return self.copies[name]

    def dump(self):
        if self.store:
            self.store.backups["dump"] = time.time()
        shutil.rmtree(self.folder / "dump", ignore_errors=True)
        output_of("pg_dumpall", "--roles-only", "-f", self.folder / "roles.sql", "-d", self.primary.dsn)
        output_of("pg_dump", "-Fd", "-Z", "0", "--no-sync", "-f", self.folder / "dump", self.primary.dsn)

    def restore(self):
        """Replaces both servers with a new PostgreSQL cluster that has the contents of the dump."""
        for index in range(len(self.brokers)):
            self.kill_broker(index)
        keys = self.query(KEYS)
        self.standby.crash()
        self.primary.crash()
        self._discard_data(self.primary.directory)
        self.primary = disposable.Cluster(self.primary.directory, is_new=True)
        output_of("psql", "-X", "-f", self.folder / "roles.sql", self.primary.dsn)
        output_of("pg_restore", "--single-transaction", "-d", self.primary.dsn, self.folder / "dump")
        output_of(harness.BROKER, "migrate", "--database", self.primary.dsn)
        self.query("SELECT pgcursus.after_restore()")
        if self.store:
            self.store.note_restore({key for [key] in set(keys) - set(self.query(KEYS))})
        self.build_standby(self.standby.directory)
        self.start_brokers()
