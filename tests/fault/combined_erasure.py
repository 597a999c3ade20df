"""The workloads of combined.py that erase customers from a compacted topic, which is also a queue and is replayed."""

import contextlib

import psycopg
import srwv_wire
from combined_workloads import SOCKET_TIMEOUT, Sql, Srwv

CUSTOMERS = "customers"  # the topic and its queue
REQUIRED_COVERAGE = ["records erased", "dead letters erased"]
STORED = """
    SELECT key_text, "offset" FROM pgcursus.raw_records WHERE topic IN (%s, %s) AND NOT is_control
     UNION ALL
    SELECT pgcursus.text_of(key), NULL FROM pgcursus_internal.queue_deliveries
     UNION ALL
    SELECT pgcursus.text_of(record_key), NULL FROM pgcursus_internal.latest_keys"""
DISCARD_ALL = "SELECT pgcursus.discard(%s, %s, ARRAY(SELECT id FROM pgcursus.dead_letters WHERE topic = %s))"


def create(cluster):
    settings = '{"cleanup.policy": "delete,compact", "retention.ms": 20000}'
    cluster.query("SELECT pgcursus.create_topic(%s, 1, settings => %s::jsonb)", [CUSTOMERS, settings])
    cluster.query("SELECT pgcursus.configure_queue(%s, 10000, '1 s', topic => %s)", [CUSTOMERS, CUSTOMERS])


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
    """Rejects the jobs of the customers who will be erased, so that they have dead letters."""

    role = None
    pause = 0.1

    def step(self):
        def request():
            jobs = self.execute(
                "SELECT pgcursus.text_of(key), receipt FROM pgcursus.take(%s, %s, 20)", CUSTOMERS, CUSTOMERS
            )
            for key, receipt in jobs:
                self.execute(
                    f"SELECT pgcursus.{'reject' if key.startswith('erased') else 'acknowledge'}(%s::text)", receipt
                )
            if self.random.random() < 0.1:  # the round ends only without dead jobs
                self.execute(DISCARD_ALL, CUSTOMERS, CUSTOMERS, CUSTOMERS)
            return dict(keys=[key for key, _ in jobs])

        self.perform(self.begin("SEE_CUSTOMERS", is_cached=False), request)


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
