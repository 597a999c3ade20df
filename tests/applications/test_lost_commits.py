"""Applications of libpgcursus keep running through a restore and an asynchronous failover, which lose commits.

Their results must match the input that has survived. The tests have no docstring, because the guide's table lists only
events that lose nothing.
"""

import contextlib
import os
import subprocess

import pytest

import lost_history
from fleet import Fleet
from harness import BUILD, SLOWNESS, die_with_parent, sql, wait_until
from library_driver import Failure, Library

pytestmark = [pytest.mark.slow, pytest.mark.alone]

PARTITIONS = 2
TIMEOUT = 60 * SLOWNESS  # seconds; a member that the restore has brought back must expire first
WITHDRAWAL = b"-10"


@pytest.fixture(params=[lost_history.AsynchronousFailover, lost_history.Restore], ids=["failover", "restore"])
def event(request, make_cluster, scratch):
    fleet = Fleet(scratch, defaults={})
    with contextlib.closing(request.param(make_cluster, fleet.start, scratch)) as event:
        yield event
    fleet.stop()


def publish(dsn, word, count):
    arguments = f"'orders', 'k', '{word}' || n, partition => n % {PARTITIONS}"
    sql(dsn, f"SELECT pgcursus.publish_now({arguments}) FROM generate_series(1, {count}) n")


def records(dsn, topic):
    return sql(dsn, f"SELECT partition, upper(payload_text) FROM pgcursus.records('{topic}') r ORDER BY 1, r.offset")


@contextlib.contextmanager
def running_processor(broker):
    command = BUILD / "observed-example", "copier", "copier", "orders", "copies"
    environment = os.environ | {"PGCURSUS_BROKER": broker.listen}
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, preexec_fn=die_with_parent) as process:
        try:
            yield process
        finally:
            process.kill()


class Teller(Library):
    """Withdraws equal amounts from one account, whose state stays in memory."""

    def __init__(self, broker):
        super().__init__()
        self.call("open_session", brokers=broker.listen)
        self.call("open_aggregate", topic="ledgers", resets=1)

    def withdraw(self):
        """Decides on the state that it has, and loads only after a conflict. Returns the number of attempts."""
        for attempt in range(1, 10):
            try:
                self.call("append", payload=WITHDRAWAL)
                return attempt
            except Failure as failure:
                assert failure.result == "ABORTED", failure
            self.call("load")
        raise AssertionError("the withdrawal is never stored")


def test_a_processor_and_an_aggregate_end_with_the_right_result(event):
    dsn = event.dsn
    sql(dsn, f"SELECT pgcursus.create_topic(name, {PARTITIONS}) FROM unnest('{{orders,copies}}'::text[]) name")
    with event.broker.client() as client:
        client.call("CREATE", topic="ledgers", partitions=1, event_sourcing="true")

    def wait_for_copies():
        def is_copied():
            assert processor.poll() is None, "the processor has exited"
            return records(dsn, "copies") == records(dsn, "orders")

        wait_until(is_copied, TIMEOUT, what="a copy that is equal to the input")

    with (
        running_processor(event.broker) as processor,
        contextlib.closing(Teller(event.broker)) as ahead,
        contextlib.closing(Teller(event.broker)) as other,
    ):
        publish(dsn, "old", 20)
        ahead.withdraw()
        wait_for_copies()
        event.mark()
        publish(dsn, "lost", 10)
        ahead.withdraw()
        wait_for_copies()

        with event.recovery():
            publish(dsn, "new", 30)  # the log grows past the processor's positions
        other.withdraw()  # an equal event at the version of the lost one
        assert ahead.withdraw() > 1, "a state with a lost event has been accepted"
        other.withdraw()
        wait_for_copies()
        for teller in ahead, other:
            teller.call("load")
            assert teller.state == [WITHDRAWAL] * 4
    assert len(records(dsn, "copies")) == 50
