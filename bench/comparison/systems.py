"""The servers under comparison, and their resource counters."""

import contextlib
import dataclasses
import itertools
import os
import pathlib
import queue
import socket
import subprocess
import threading
import time
from urllib.parse import quote

import apache_kafka
import deployment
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
SLOW_COMMITS = "-c commit_delay=5000 -c commit_siblings=0"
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


def forward(source, target, delay):
    """Copies one direction of a connection, and lets each piece arrive `delay` seconds later."""
    pieces = queue.SimpleQueue()

    def send():
        with contextlib.suppress(OSError):
            for due, piece in iter(pieces.get, None):
                time.sleep(max(due - time.monotonic(), 0))
                target.sendall(piece)
            target.shutdown(socket.SHUT_WR)

    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    threading.Thread(target=send, daemon=True).start()
    with contextlib.suppress(OSError):
        while piece := source.recv(1 << 20):
            pieces.put((time.monotonic() + delay, piece))
    pieces.put(None)


@contextlib.contextmanager
def distant_port(port, round_trip):
    """Yields a local port that leads to `port`, with a round-trip time in seconds."""

    def accept():
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                for source, target in ends, ends[::-1]:
                    threading.Thread(target=forward, args=(source, target, round_trip / 2), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)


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

    @contextlib.contextmanager
    def distant_database(self):
        """Within the block, each of the broker's commits takes 5 ms longer, and a round trip to PostgreSQL 1 ms."""
        with distant_port(deployment.port_of_dsn(self.postgres.dsn), 0.001) as port:
            self.dsn = harness.dsn_with(self.postgres.dsn, port=port, options=quote(SLOW_COMMITS))
            self.drop_cache()
            yield
            self.dsn = self.postgres.dsn
            self.drop_cache()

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


class Nisshi(Pgcursus):
    """One Nisshi broker with its default settings, in another database of the same PostgreSQL server."""

    def __init__(self, program, postgres, directory):
        super().__init__(postgres, directory)
        self.program, self.log_path, self.address = (
            program,
            directory / "nisshi.log",
            f"127.0.0.1:{harness.free_port()}",
        )
        harness.sql(postgres.dsn, "CREATE DATABASE nisshi")
        self.dsn = f"postgres://{postgres.dsn.partition('://')[2].rpartition('/')[0]}/nisshi"

    def __enter__(self):
        url = f"tcp://{self.address}"
        options = ["--listener-url", url, "--advertised-listener-url", url, "--storage-engine", self.dsn, "--silent"]
        with open(self.log_path, "a") as log:
            self.broker = subprocess.Popen(
                [self.program, "broker", *options, "--group-initial-rebalance-delay", "100ms"],
                stdout=log,
                stderr=log,
                preexec_fn=harness.die_with_parent,
            )
        harness.wait_until(self._is_listening, what=f"Nisshi (see {self.log_path})")
        return self

    def _is_listening(self):
        with contextlib.suppress(OSError), contextlib.closing(kafka_wire.Client(self.address)):
            return True

    def __exit__(self, *_):
        self.broker.kill()
        self.broker.wait()

    def storage(self):
        [[size]] = harness.sql(self.dsn, "SELECT pg_database_size(current_database())")
        return super().storage() | {"disk_bytes": int(size)}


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
        cost, storage, network, cpu = {}, self.server.storage(), loopback_bytes(), self.server.cpu()
        yield cost
        cost |= {name: (value - cpu[name]) * 1e6 / records for name, value in self.server.cpu().items()}
        cost["cpu"] = cost["broker_cpu"] + cost["postgres_cpu"]
        cost["network_bytes"] = (loopback_bytes() - network) / records
        cost |= {name: (value - storage[name]) / records for name, value in self.server.storage().items()}


def loopback_bytes():
    return psutil.net_io_counters(pernic=True)["lo"].bytes_sent
