"""Shared fixtures: PostgreSQL, brokers, clients and unique topic names.

Files share no database and no broker. Most tests of a file share two brokers and are
isolated by topic name. A test that needs other settings, or that looks at a whole database, uses `start_broker` and
`database`. Teardown stops every broker and checks that it exited cleanly.
"""

import contextlib
import itertools
import os
import pathlib
import re
import tempfile

import pytest

import deployment
import disposable
import harness
import srwv_wire
from fleet import Fleet

pytest_plugins = ["balanced_brokers", "cli_fixture", "cli_process", "object_store", "record_readers"]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Adds the shared brokers' recent warnings to a failure."""
    report = (yield).get_result()
    shared = (item.funcargs or {}).get("shared")
    if report.failed and shared:
        for broker in shared.fleet.brokers:
            warnings = [str(event) for event in broker.events() if event["level"] != "info"]
            report.sections.append((f"warnings of broker {broker.listen}", "\n".join(warnings[-10:])))


@pytest.fixture(scope="module")
def scratch(request):
    """A directory for logs and other files. It is kept if a test fails."""
    directory, failed_before = tempfile.mkdtemp(prefix=f"{request.path.stem}-"), request.session.testsfailed
    # PostgreSQL may run as another user, which needs search permission.
    os.chmod(directory, 0o755)
    yield pathlib.Path(directory)
    if request.session.testsfailed == failed_before:
        disposable.remove_directory(directory)


@contextlib.contextmanager
def clusters_in(scratch):
    """Yields a function like disposable.Cluster without its first argument. The clusters are removed afterwards."""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="postgres-", dir=scratch))
    directory.chmod(0o755)
    clusters, numbers = [], itertools.count()

    def make(**options):
        clusters.append(disposable.Cluster(directory / str(next(numbers)), **options))
        return clusters[-1]

    try:
        yield make
    finally:
        for cluster in clusters:
            cluster.crash()  # skips the shutdown checkpoint
            cluster.save_log(scratch)
        disposable.remove_directory(directory)


@pytest.fixture
def make_cluster(scratch):
    """make_cluster(is_new=False, setting=value, ...) starts a PostgreSQL cluster for this test only."""
    with clusters_in(scratch) as make:
        yield make


@pytest.fixture(scope="module")
def make_shared_cluster(scratch):
    """Like make_cluster, for the fixtures of a whole file."""
    with clusters_in(scratch) as make:
        yield make


@pytest.fixture(scope="module")
def cluster(scratch):
    """The cluster of this file. A test must not stop or reconfigure it."""
    with disposable.reused_cluster(scratch) as cluster:
        yield cluster


@pytest.fixture
def database(cluster):
    """The connection string of a new database with the schema."""
    dsn = cluster.create_database()
    yield dsn
    cluster.discard_database(dsn)


@pytest.fixture
def empty_database(cluster):
    """The connection string of a new database without the schema."""
    dsn = cluster.create_database(template=None)
    yield dsn
    cluster.discard_database(dsn)


@pytest.fixture
def pair(make_cluster, scratch):
    """A primary and a synchronous standby that the test may break."""
    pair = deployment.Pair(make_cluster, tempfile.mkdtemp(prefix="standby-", dir=scratch))
    yield pair
    pair.end()


@pytest.fixture(scope="module")
def shared_pair(make_shared_cluster, scratch):
    """A primary and a synchronous standby for tests that do not fail over."""
    pair = deployment.Pair(make_shared_cluster, tempfile.mkdtemp(prefix="standby-", dir=scratch))
    yield pair
    pair.end()


@pytest.fixture
def replicated(shared_pair):
    yield shared_pair
    shared_pair.standby.start()
    harness.wait_until(shared_pair.standby.is_synchronous, 20 * harness.SLOWNESS, what="synchronous standby")


@pytest.fixture
def start_broker(scratch):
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


@pytest.fixture(scope="module")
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
    """Returns a function that generates unique names, in ascending order."""
    stem = re.sub(r"[^A-Za-z0-9]+", "-", request.node.name)[:80]
    return lambda: f"{stem}.{next(_serial):04}"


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
