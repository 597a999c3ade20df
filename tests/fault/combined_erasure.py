"""The workloads of combined.py that erase customers from a compacted topic, which is also a queue and is replayed."""

import contextlib

import psycopg
import srwv_wire
from combined_workloads import SOCKET_TIMEOUT, Sql, Srwv

CUSTOMERS = "customers"  # the topic and its queue
REQUIRED_COVERAGE = ["records erased", "dead letters erased", "leases extended during an erasure"]
STORED = """
    SELECT key_text, "offset" FROM pgcursus.raw_records WHERE topic IN (%s, %s) AND NOT is_control
     UNION ALL
    SELECT pgcursus.text_of(key), NULL FROM pgcursus_internal.queue_deliveries
     UNION ALL
    SELECT pgcursus.text_of(key), NULL FROM pgcursus_internal.job_history
     UNION ALL
    SELECT pgcursus.text_of(record_key), NULL FROM pgcursus_internal.latest_keys"""
TAKE = "SELECT pgcursus.text_of(key), receipt, clock_timestamp() FROM pgcursus.take(%s, %s, 20)"
DISCARD_ALL = "SELECT pgcursus.discard(%s, %s, ARRAY(SELECT id FROM pgcursus.dead_letters WHERE topic = %s))"


def create(cluster):
    settings = '{"cleanup.policy": "delete,compact", "retention.ms": 20000}'
    cluster.query("SELECT pgcursus.create_topic(%s, 1, settings => %s::jsonb)", [CUSTOMERS, settings])
    cluster.query("SELECT pgcursus.configure_queue(%s, 10000, '1 s', topic => %s, history => '1 day')", [CUSTOMERS] * 2)


class Eraser(Sql):
    """Writes a customer's records around those of another, and erases them a few steps later."""

    role = None
    pause = 0.25
    RETRIABLE = Srwv.RETRIABLE

    def __init__(self, round, name):
        super().__init__(round, name)
        self.customers = []  # (key, the offset of its neighbour), if every write was acknowledged

    def is_expected(self, error):
        return error.code in self.RETRIABLE if isinstance(error, srwv_wire.Rejected) else super().is_expected(error)

    def step(self):
        key = "erased-" + self.new_label()
        with contextlib.closing(srwv_wire.Client(self.any_broker(), timeout=SOCKET_TIMEOUT)) as client:
            records = [(name.encode(), b"value") for name in (key, "kept-" + key, "superseded", key)]
            base = client.call("produce", topic=CUSTOMERS, partition=0, records=records)["base_offset"]
            client.fetch(CUSTOMERS, base)
        self.execute("SELECT pgcursus.publish(%s, %s::text, 'value'::text)", CUSTOMERS, key)
        self.customers.append((key, base + 1))
        while len(self.customers) > self.random.choice([0, 0, 3, 3, 3, 3]):
            self.erase(*self.customers.pop(0))

    def erase(self, key, neighbour):
        def request():
            query = "SELECT records, dead_letters FROM pgcursus.erase(%s, %s::text)"
            [[records, letters]] = self.execute(query, CUSTOMERS, key)
            stored = self.execute(STORED, CUSTOMERS, CUSTOMERS + ".dlq")
            [[start]] = self.execute("SELECT earliest_offset FROM pgcursus.partitions WHERE topic = %s", CUSTOMERS)
            self.round.coverage["records erased"] += records
            self.round.coverage["dead letters erased"] += letters
            is_kept = neighbour < start or ("kept-" + key, neighbour) in stored
            return dict(traces=[row for row in stored if row[0] == key], keeps_neighbour=is_kept)

        self.perform(self.begin("ERASE", record_key=key), request)


class Worker(Sql):
    """Rejects the jobs of the customers who will be erased, so that they have dead letters. It abandons a few others."""

    role = None
    pause = 0.1

    def step(self):
        def request():
            jobs = self.execute(TAKE, CUSTOMERS, CUSTOMERS)
            for key, receipt, _ in jobs:
                if key.startswith("erased"):
                    self.execute("SELECT pgcursus.reject(%s::text)", receipt)
                elif key.startswith("kept") and self.random.random() < 0.3:
                    self.extend_during_erasure(key, receipt)
                else:
                    self.execute("SELECT pgcursus.acknowledge(%s::text)", receipt)
            if self.random.random() < 0.1:  # the round ends only without dead jobs
                self.execute(DISCARD_ALL, CUSTOMERS, CUSTOMERS, CUSTOMERS)
            return dict(keys=[key for key, _, _ in jobs], taken_at={key: moment for key, _, moment in jobs})

        self.perform(self.begin("SEE_CUSTOMERS", is_cached=False), request)

    def extend_during_erasure(self, key, receipt):
        """The lease is first shortened, so that only the extension keeps the job from being delivered again."""
        self.execute("SELECT pgcursus.extend('0.3 s', %s::text)", receipt)
        with self.connect() as administrator, administrator.transaction():
            administrator.execute("SELECT pgcursus.erase(%s, 'nobody'::text)", [CUSTOMERS])
            self.execute("SET lock_timeout = '1 s'")  # the erasure does not end before the extension
            extension = self.begin("EXTEND", record_key=key)
            [[lease_end, _]] = self.execute("SELECT now() + '3 s', pgcursus.extend('3 s', %s::text)", receipt)
            self.record(extension, lease_end=lease_end)
            self.execute("RESET lock_timeout")
        self.round.coverage["leases extended during an erasure"] += 1


class Replayer(Srwv):
    """Reads the topic's last records again and again."""

    pause = 0.3

    def is_expected(self, error):
        return isinstance(error, psycopg.OperationalError) or super().is_expected(error)

    def step(self):
        def request():
            [[start, end]] = self.cluster.query(
                "SELECT earliest_offset, end_offset FROM pgcursus.partitions WHERE topic = %s", [CUSTOMERS]
            )
            records = self.connection.fetch(CUSTOMERS, max(start, end - 500), max_bytes=1 << 20)["records"]
            return dict(keys=[record["key"].decode() for record in records])

        self.perform(self.begin("SEE_CUSTOMERS", is_cached=True), request)


def producers(round):
    return [Eraser(round, "eraser")]


def consumers(round):
    return [Worker(round, "customer-worker"), Replayer(round, "customer-replayer")]
