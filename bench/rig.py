"""The database, brokers and CPU meter of bench/features and bench/compaction."""

import contextlib
import pathlib
import signal
import statistics
import tempfile
from collections.abc import Callable, Iterator

import harness
import kafka_wire
import psycopg


class Cluster(harness.Cluster):
    settings = (*harness.Cluster.settings, "--conf", "fsync=off")


@contextlib.contextmanager
def private_cluster() -> Iterator[Cluster]:
    """A cluster in a temporary directory. It is also removed after SIGTERM."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="pgcursus-bench-") as folder:
        pathlib.Path(folder).chmod(0o755)
        cluster = Cluster(pathlib.Path(folder) / "postgres")
        try:
            yield cluster
        finally:
            cluster.crash()


def alternate(case: Callable[[], float], reference: Callable[[], float], rounds: int) -> list[float]:
    """Returns the median cost of each. One more round warms up."""
    pairs = [(case(), reference()) for _ in range(rounds + 1)][1:]
    return [statistics.median(side) for side in zip(*pairs)]


def cpu_of(pid):
    """Microseconds. 0 if the process has ended."""
    try:
        return int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1000
    except OSError:
        return 0


class Rig(contextlib.ExitStack):
    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.dsn, self.brokers = cluster, cluster.create_database(), []
        harness.migrate(self.dsn)
        self.observer = self.enter_context(psycopg.connect(cluster.dsn, autocommit=True))
        self.session = self.enter_context(psycopg.connect(self.dsn, autocommit=True))

    def start_broker(self, **settings):
        log = self.cluster.directory.parent / f"broker-{len(self.brokers)}.log"
        self.brokers.append(harness.Broker(self.dsn, log, **settings))
        self.callback(self.brokers[-1].stop)
        return self.brokers[-1]

    def connect(self, broker):
        return self.enter_context(contextlib.closing(kafka_wire.Client(broker.listen, timeout=300)))

    def backend_cpu(self):
        query = "SELECT pid FROM pg_stat_activity WHERE datname = %s AND backend_type <> 'autovacuum worker'"
        return {pid: cpu_of(pid) for [pid] in self.observer.execute(query, [self.session.info.dbname])}

    def cost(self, action, calls=1, units=1, meter=None):
        """Returns a function that calls `action`, and returns the database's CPU microseconds per call and unit.

        `meter` replaces backend_cpu(), to count other processes.
        """
        meter = meter or self.backend_cpu

        def measure():
            before = meter()
            for _ in range(calls):
                action()
            return sum(max(used - before.get(pid, 0), 0) for pid, used in meter().items()) / calls / units

        return measure
