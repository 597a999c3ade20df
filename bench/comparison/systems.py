"""The servers under comparison, and their resource counters."""

import contextlib
import dataclasses
import itertools
import os
import pathlib
import time

import apache_kafka
import harness
import kafka_wire
import psutil
import yaml

# Those of kafka-server-start.sh, and a fixed set of compiler threads, so that their CPU time can be subtracted.
KAFKA_JVM = (
    "-Xms1g",
    "-Xmx1g",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:MaxInlineLevel=15",
    "-XX:-UseDynamicNumberOfCompilerThreads",
)
TOPIC_NUMBERS = itertools.count(1)


def cpu_seconds(pid):
    """The CPU time of all threads of a process, including those that have ended. See clock_getcpuclockid(3)."""
    return time.clock_gettime(~pid << 3 | 2)


def shipped_postgres_settings():
    """The NAME=VALUE settings that compose.yaml starts PostgreSQL with."""
    command = yaml.safe_load((harness.ROOT / "compose.yaml").read_text())["services"]["postgres"]["command"]
    return [word.removeprefix("--") for word in command if "=" in word]


class Postgres(harness.Cluster):
    settings = [word for setting in shipped_postgres_settings() for word in ("--conf", setting)]

    def number(self, query):
        return int(harness.sql(self.dsn, query)[0][0])

    def preallocate_wal(self):
        """Creates min_wal_size of WAL segments, which a server that has run for long would recycle."""
        segments = "SELECT setting::int / 16 FROM pg_settings WHERE name = 'min_wal_size'"
        switch = "SELECT pg_logical_emit_message(false, 'bench', ''), pg_switch_wal()"
        harness.sql(self.dsn, f"{switch} FROM generate_series(1, ({segments})); CHECKPOINT")

    def cpu_seconds(self):
        postmaster, *children = self.processes()
        times = psutil.Process(postmaster).cpu_times()
        total = cpu_seconds(postmaster) + times.children_user + times.children_system
        for child in children:
            with contextlib.suppress(OSError):  # it has exited
                total += cpu_seconds(child)
        return total


class Pgcursus:
    """One broker with its default settings."""

    def __init__(self, postgres, directory):
        self.postgres, self.dsn, self.log_path = postgres, postgres.dsn, directory / "broker.log"

    def __enter__(self):
        self.broker = harness.Broker(self.dsn, self.log_path)
        self.address = self.broker.listen
        return self

    def __exit__(self, *_):
        self.broker.stop()

    def drop_cache(self):
        """Restarts the broker, so that a consumer's records come from PostgreSQL."""
        self.__exit__()
        self.__enter__()

    def write_buffers(self):
        """Makes PostgreSQL pay now for the writes that it would leave to its next checkpoint."""
        harness.sql(self.postgres.dsn, "CHECKPOINT")

    def cpu(self):
        return {"broker_cpu": cpu_seconds(self.broker.pid), "postgres_cpu": self.postgres.cpu_seconds()}

    def storage(self):
        tables = "SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relname ~ '^record_batches(_[0-9]+)?$'"
        return {
            "disk_bytes": self.postgres.number(tables),
            "wal_bytes": self.postgres.number("SELECT pg_current_wal_lsn() - '0/0'"),
        }


class Kafka(apache_kafka.ApacheKafka):
    def __init__(self, directory):
        super().__init__(directory, {"group.initial.rebalance.delay.ms": 0}, KAFKA_JVM)

    def drop_cache(self):
        """Kafka has only the kernel's page cache, which both systems keep."""

    def write_buffers(self):
        """Kafka has no write buffers of its own."""

    def cpu(self):
        """Leaves out the JIT compiler, which is idle in a server that has run for long."""
        threads = pathlib.Path(f"/proc/{self.process.pid}/task").iterdir()
        compiling = 0
        for thread in threads:
            with contextlib.suppress(OSError):  # it has exited
                if "CompilerThre" in (thread / "comm").read_text():
                    compiling += int((thread / "schedstat").read_text().split()[0]) / 1e9
        return {"broker_cpu": cpu_seconds(self.process.pid) - compiling, "postgres_cpu": 0}

    def storage(self):
        segments = (self.directory / "data").glob("bench-*/*.log")
        return {"disk_bytes": sum(segment.stat().st_size for segment in segments), "wal_bytes": 0}


@dataclasses.dataclass
class System:
    """A server, and the configs that its topics get."""

    server: Pgcursus | Kafka
    topic_configs: dict

    def _call(self, api, version, **fields):
        with contextlib.closing(kafka_wire.Client(self.server.address)) as client:
            return client.call(api, version, **fields)

    def create_topic(self, partitions):
        """Returns the name of a new topic, once all its partitions can be read."""
        name = f"bench-{next(TOPIC_NUMBERS)}"
        configs = [{"name": config, "value": value} for config, value in self.topic_configs.items()]
        wanted = {"name": name, "num_partitions": partitions, "replication_factor": 1, "configs": configs}
        result = self._call("create_topics", 7, timeout_ms=60000, topics=[wanted])["topics"][0]
        if result["error_code"]:
            raise RuntimeError(f"could not create a topic with {self.topic_configs}: {result['error_message']}")
        self.wait_for_offset(name, partitions, 0)
        return name

    def wait_for_offset(self, topic, partitions, offset):
        """Waits until the log end offset of each partition is at least `offset`."""
        ends = [{"name": topic, "partitions": [{"partition_index": p, "timestamp": -1} for p in range(partitions)]}]

        def is_reached():
            found = self._call("list_offsets", 2, replica_id=-1, topics=ends)["topics"][0]["partitions"]
            return all(not end["error_code"] and end["offset"] >= offset for end in found)

        harness.wait_until(is_reached, what=f"offset {offset} of topic {topic}")

    def wait_for_groups(self, groups):
        def are_stable():
            described = self._call("describe_groups", 5, groups=groups)["groups"]
            return all(group["group_state"] == "Stable" for group in described)

        harness.wait_until(are_stable, every=0.1, what="consumer groups")

    @contextlib.contextmanager
    def measure(self, records):
        """Yields a dict that afterwards has the block's cost per record, in microseconds of CPU time and in bytes."""
        os.sync()  # the previous measurement's writes must not slow this one down
        cost, storage, cpu = {}, self.server.storage(), self.server.cpu()
        yield cost
        cost |= {name: (value - cpu[name]) * 1e6 / records for name, value in self.server.cpu().items()}
        cost["cpu"] = cost["broker_cpu"] + cost["postgres_cpu"]
        cost |= {name: (value - storage[name]) / records for name, value in self.server.storage().items()}
