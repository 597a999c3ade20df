"""The rows of the comparison. Each measures one system and returns {phase: {metric: value}}."""

import time

from clients import TIMEOUT_SECONDS

# The base case. Each row changes one thing.
PARTITIONS = 4
PRODUCER = {"acks": "all", "compression.type": "lz4", "batch.size": 131072, "linger.ms": 10}
DEFAULT_BATCHES = {"batch.size": 16384, "linger.ms": 5}
ZSTD = {"compression.type": "zstd"}
BULK_RECORDS = 600_000
FIXED_RATE = 20_000  # records per second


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

    def bulk(self, system, settings=None, records=BULK_RECORDS):
        """One producer at full speed, and then one consumer that catches up."""
        topic, records = system.create_topic(PARTITIONS), self._scaled(records)
        system.server.write_buffers()
        with system.measure(records) as produce:
            produce |= self._produce(system, topic, records, PRODUCER | (settings or {}))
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

    def latency(self, system):
        """500 single records per second, and nothing else."""
        topic = system.create_topic(1)
        with system.measure(1):
            probe = self.clients.probe(system.server.address, topic, 500)
            system.wait_for_offset(topic, 1, 2)  # the first measured record
            time.sleep(max(4 * self.scale, 1))
            self.clients.stop_probe()
            return {"singles": probe.result(TIMEOUT_SECONDS)}


ROWS = {
    "small_batches": lambda self, system: self.bulk(system, DEFAULT_BATCHES, records=300_000),
    "lz4": Workloads.bulk,
    "zstd": lambda self, system: self.bulk(system, ZSTD),
    "tail": Workloads.tail,
    "latency": Workloads.latency,
}
