"""Shared fixtures: one private PostgreSQL cluster per session, brokers, clients and unique topic names.

Most tests share one broker and are isolated by topic name. A test that needs special settings or an empty
database uses `start_broker`. Teardown stops every broker and checks that it exited cleanly.
"""

import itertools
import re
import shutil
import signal
import tempfile
import threading

import pytest

import deployment
import harness
import srwv_wire
from fleet import Fleet

pytest_plugins = ["balanced_brokers", "cli_fixture", "cli_process"]


def pytest_configure(config):
    # Handle SIGTERM like Ctrl-C, so that teardown runs.
    def interrupt(*_):
        raise KeyboardInterrupt

    if threading.current_thread() is threading.main_thread():  # xdist may run a worker on another thread
        signal.signal(signal.SIGTERM, interrupt)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Adds the shared brokers' recent warnings to a failure, because their logs are deleted at the end."""
    report = (yield).get_result()
    shared = (item.funcargs or {}).get("shared")
    if report.failed and shared:
        for broker in shared.fleet.brokers:
            warnings = [str(event) for event in broker.events() if event["level"] != "info"]
            report.sections.append((f"warnings of broker {broker.listen}", "\n".join(warnings[-10:])))


@pytest.fixture(scope="session")
def scratch():
    directory = tempfile.mkdtemp(prefix="e2e-pgcursus-")
    # PostgreSQL may run as another user, which needs search permission.
    harness.os.chmod(directory, 0o755)
    yield harness.pathlib.Path(directory)
    shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(scope="session")
def make_cluster(scratch):
    clusters = []

    def make():
        directory = scratch / f"postgres-{len(clusters)}"
        try:
            clusters.append(harness.Cluster(directory))
        except BaseException:
            harness.subprocess.run([harness.Cluster.tool, "stop", directory], capture_output=True)
            raise
        return clusters[-1]

    yield make
    for cluster in clusters:
        cluster.crash()  # skips the shutdown checkpoint


@pytest.fixture(scope="session")
def cluster(make_cluster):
    return make_cluster()


@pytest.fixture
def database(cluster):
    """The connection string of a new, empty database."""
    return cluster.create_database()


@pytest.fixture
def pair(make_cluster, scratch):
    """A primary and a synchronous standby that the test may break."""
    pair = deployment.Pair(make_cluster, tempfile.mkdtemp(prefix="standby-", dir=scratch))
    yield pair
    pair.end()


@pytest.fixture(scope="module")
def shared_pair(make_cluster, scratch):
    """A primary and a synchronous standby for tests that do not fail over."""
    pair = deployment.Pair(make_cluster, tempfile.mkdtemp(prefix="standby-", dir=scratch))
    yield pair
    pair.end()


@pytest.fixture
def replicated(shared_pair):
    yield shared_pair
    shared_pair.standby.start()
    harness.wait_until(shared_pair.standby.is_synchronous, 20 * harness.SLOWNESS, what="synchronous standby")


@pytest.fixture
def start_broker(scratch, request):
    """start_broker(dsn, setting=value, ...) starts a broker for this test only."""
    fleet = Fleet(scratch)
    yield fleet.start
    fleet.stop()


class SharedBrokers:
    """Two brokers on one database. A broker that fails its check is replaced."""

    def __init__(self, cluster, directory):
        self.fleet, self.dsn, self.brokers = Fleet(directory), cluster.create_database(), {}

    def broker(self, name):
        if name not in self.brokers:
            self.brokers[name] = self.fleet.start(self.dsn)
        return self.brokers[name]

    def check(self):
        for name, broker in list(self.brokers.items()):
            try:
                broker.check()
            except harness.BrokerFault:
                self.fleet.brokers.remove(broker)
                del self.brokers[name]
                broker.kill()
                raise


@pytest.fixture(scope="session")
def shared(cluster, scratch):
    brokers = SharedBrokers(cluster, scratch)
    yield brokers
    brokers.fleet.stop()


@pytest.fixture
def broker(shared):
    yield shared.broker("first")
    shared.check()


@pytest.fixture
def second_broker(shared):
    yield shared.broker("second")
    shared.check()


@pytest.fixture
def client(broker):
    with broker.client() as connection:
        yield connection


@pytest.fixture
def second_client(second_broker):
    with second_broker.client() as connection:
        yield connection


@pytest.fixture
def first(broker):
    """An SRWV client of `broker`. The fixture `second` is one of `second_broker`."""
    with srwv_wire.Client(broker.listen) as connection:
        yield connection


@pytest.fixture
def second(second_broker):
    with srwv_wire.Client(second_broker.listen) as connection:
        yield connection


_serial = itertools.count()


@pytest.fixture
def new_name(request):
    """Returns a function that generates unique names."""
    stem = re.sub(r"[^A-Za-z0-9]+", "-", request.node.name)[:80]
    return lambda: f"{stem}.{next(_serial)}"


@pytest.fixture
def make_topic(client, new_name):
    """make_topic(partitions=1, ...): creates a topic on the shared broker and returns its name."""

    def make(partitions=1, **fields):
        name = new_name()
        client.call("CREATE", topic=name, partitions=partitions, **fields)
        return name

    return make


@pytest.fixture
def topic(make_topic):
    return make_topic()
