"""The rows of the comparison. Each measures one system and returns {phase: {metric: value}}."""

import subprocess
import time

from clients import TIMEOUT_SECONDS, find_number

# The base case. Each row changes one thing.
PARTITIONS = 4
PRODUCER = {"acks": "all", "compression.type": "lz4", "batch.size": 131072, "linger.ms": 10}
DEFAULT_BATCHES = {"batch.size": 16384, "linger.ms": 5}
ZSTD = {"compression.type": "zstd"}
BULK_RECORDS = 600_000
FIXED_RATE = 20_000  # records per second
BULK_RATE = 50_000  # likewise; a rate that every system sustains


class Workloads:
    """`scale` multiplies all record counts and durations."""

    def __init__(self, clients, postgres, scale):
        self.clients, self.postgres, self.scale = clients, postgres, scale

    def _scaled(self, records):
        return max(int(records * self.scale), 1000)

    def _produce(self, system, topic, records, settings=PRODUCER, **options):
        return self.clients.produce(system.server.address, topic, records, settings, **options).result(TIMEOUT_SECONDS)

    def _open_connections(self, system):
        """Keeps the cost of a restarted broker's first requests out of the next measurement."""
        topic = system.create_topic(PARTITIONS)
        self._produce(system, topic, 2000, PRODUCER | ZSTD)
        self.clients.consume(system.server.address, topic, 2000, topic).result(TIMEOUT_SECONDS)

    def distant(self, system, partitions):
        """A default producer, with slow commits and a distant database. Kafka has no equivalent."""
        if not hasattr(system.server, "distant_database"):
            return {}
        with system.server.distant_database():
            self._open_connections(system)
            topic, records = system.create_topic(partitions), self._scaled(40_000 if partitions == 1 else 150_000)
            with system.measure(records) as produce:
                produce |= self._produce(system, topic, records, PRODUCER | DEFAULT_BATCHES)
        return {"produce": produce}

    def bulk(self, system, settings=None, partitions=PARTITIONS, records=BULK_RECORDS, transaction_ms=None):
        """One producer at full speed, and then one consumer that catches up."""
        topic, records = system.create_topic(partitions), self._scaled(records)
        system.server.write_buffers()
        with system.measure(records) as produce:
            produce |= self._produce(system, topic, records, PRODUCER | (settings or {}), transaction_ms=transaction_ms)
            system.server.write_buffers()
        system.server.drop_cache()
        self._open_connections(system)
        with system.measure(records) as consume:
            consume |= self.clients.consume(system.server.address, topic, records, topic).result(TIMEOUT_SECONDS)
        return {"produce": produce, "consume": consume}

    def _produce_with_groups(self, system, group_count):
        topic, records = system.create_topic(PARTITIONS), self._scaled(3 * FIXED_RATE)
        groups = [f"{topic}-{number}" for number in range(group_count)]
        consumers = [self.clients.consume(system.server.address, topic, records, group) for group in groups]
        if groups:
            system.wait_for_groups(groups)
        with system.measure(records) as cost:
            cost |= self._produce(system, topic, records, rate=FIXED_RATE)
            for consumer in consumers:
                cost["client_bytes"] = consumer.result(TIMEOUT_SECONDS)["client_bytes"]
        return cost

    def tail(self, system):
        """A producer at a fixed rate, alone and with consumers. One consumer adds less than the noise, so the costs
        are totals and not differences."""
        phases = {"produce": 0, "groups_1": 1, "groups_20": 20}
        return {phase: self._produce_with_groups(system, count) for phase, count in phases.items()}

    def _probe(self, system, rate, meanwhile):
        topic = system.create_topic(1)
        with system.measure(1):
            probe = self.clients.probe(system.server.address, topic, rate)
            system.wait_for_offset(topic, 1, 2)  # the first measured record
            other = meanwhile() or {}
            self.clients.stop_probe()
            return {"singles": probe.result(TIMEOUT_SECONDS) | other}

    def latency(self, system):
        """500 single records per second, and nothing else."""
        return self._probe(system, 500, lambda: time.sleep(max(4 * self.scale, 1)))

    def beside_bulk(self, system):
        """200 single records per second, while an uncompressed producer writes to another topic at BULK_RATE."""
        topic, settings = system.create_topic(PARTITIONS), PRODUCER | {"compression.type": "none"}
        records = self._scaled(10 * BULK_RATE)
        return self._probe(system, 200, lambda: self._produce(system, topic, records, settings, rate=BULK_RATE))

    def _start_pgbench(self, seconds):
        command = [
            "pgbench",
            "--client=4",
            "--protocol=prepared",
            "--no-vacuum",
            f"--time={seconds}",
            self.postgres.dsn,
        ]
        return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)

    def pgbench(self, system):
        """pgbench in pgcursus's database, alone and then beside a producer at a fixed rate."""
        topic, seconds = system.create_topic(PARTITIONS), max(round(3 * self.scale), 1)
        subprocess.run(["pgbench", "--initialize", "--scale=4", self.postgres.dsn], check=True, capture_output=True)
        with system.measure(1):
            alone = find_number(r"tps = (\S+)", self._start_pgbench(seconds).communicate()[0])
            pgbench = self._start_pgbench(seconds)
            ingest = self._produce(system, topic, seconds * FIXED_RATE, rate=FIXED_RATE)
            beside = find_number(r"tps = (\S+)", pgbench.communicate()[0])
        return {"pgbench": {"tps_alone": alone, "tps": beside, "tps_percent": 100 * beside / alone} | ingest}


ROWS = {
    "lz4": Workloads.bulk,
    "zstd": lambda self, system: self.bulk(system, ZSTD),
    "uncompressed": lambda self, system: self.bulk(system, {"compression.type": "none"}),
    "small_batches": lambda self, system: self.bulk(system, DEFAULT_BATCHES, records=300_000),
    "small_batches_12": lambda self, system: self.bulk(system, DEFAULT_BATCHES, partitions=12, records=300_000),
    "small_batches_zstd": lambda self, system: self.bulk(system, DEFAULT_BATCHES | ZSTD, records=300_000),
    "distant_1": lambda self, system: self.distant(system, 1),
    "distant_12": lambda self, system: self.distant(system, 12),
    "partitions_96": lambda self, system: self.bulk(system, partitions=96),
    "transactions": lambda self, system: self.bulk(system, transaction_ms=100),
    "tail": Workloads.tail,
    "latency": Workloads.latency,
    "beside_bulk": Workloads.beside_bulk,
    "pgbench": Workloads.pgbench,
}
