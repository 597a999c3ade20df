"""A record that was acknowledged or read survives a loss of power, even if commits are asynchronous by default.

Each test writes one record to an idle database, because any later synchronous commit would flush it too.
"""

import contextlib

import pytest

import power
from harness import SqlSession, sql, wait_until
from kafka_requests import Kafka, batch, produce_outcomes, produce_request

pytestmark = pytest.mark.slow

READ = "SELECT convert_from(payload, 'UTF8') FROM pgcursus.read('t', 0, 0)"


@pytest.fixture(scope="module")
def server(make_shared_cluster):
    return make_shared_cluster(autovacuum="off")


@pytest.fixture
def dsn(server):
    """A broker's sessions have the asynchronous default from their start."""
    dsn = server.create_database()
    sql(dsn, "SELECT pgcursus.create_topic('t', 1)")
    sql(dsn, r"SELECT format('ALTER DATABASE %I SET synchronous_commit = off', current_database()) \gexec")
    return dsn


@pytest.mark.parametrize("acks", [1, -1])
def test_an_acknowledged_record_survives(server, dsn, start_broker, acks):
    broker = start_broker(dsn)
    with contextlib.closing(Kafka(broker.listen)) as client, power.lost_afterwards(server):
        response = client.call("produce", 9, **produce_request({"t": {0: batch("kept")}}, acks))
        assert produce_outcomes(response) == [(0, 0)]
    assert sql(dsn, READ) == [["kept"]]


@pytest.mark.parametrize("delay", ["0 s", "0.5 s"])
@pytest.mark.parametrize("relay", ["broker", "maintain"])
def test_a_published_record_that_was_read_survives(server, dsn, start_broker, relay, delay):
    if relay == "broker":
        start_broker(dsn)

    def read():
        if relay == "maintain":
            session.run("SELECT pgcursus.maintain('worker')")
        return session.run("SELECT appended_at FROM pgcursus.read('t', 0, 0)")

    with SqlSession(dsn) as session, power.lost_afterwards(server):
        session.run(f"SELECT pgcursus.publish('t', payload => 'kept'::text, deliver_at => now() + interval '{delay}')")
        [appended_at] = wait_until(read, what="the record")
    # A record that the relay has appended again would have a later time.
    assert sql(dsn, f"{READ} WHERE appended_at = '{appended_at}'") == [["kept"]]
