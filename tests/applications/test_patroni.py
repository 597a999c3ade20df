"""Applications with default settings while Patroni changes the primary. The conventions are those of test_operations.py."""

import pytest

import patroni
from harness import wait_until
from installation import Installation, wait_until_not_ready
from workload import Workload

pytestmark = [pytest.mark.slow, pytest.mark.alone]


@pytest.fixture(scope="module")
def postgres(scratch):
    directory = scratch / "patroni"
    directory.mkdir()
    cluster = patroni.PatroniCluster(directory)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture(scope="module")
def installation(scratch, postgres):
    with Installation(scratch, [postgres.dsn()] * 2) as installation:
        for host in installation.hosts:
            installation.start_broker(host)
        yield installation


@pytest.fixture(scope="module")
def workload(scratch, installation, postgres):
    with Workload(scratch, installation, postgres.dsn()) as workload:
        workload.start()
        yield workload


def wait_for_successor(postgres, primary):
    wait_until(lambda: postgres.primary() not in (None, primary), patroni.TIMEOUT, what="a promotion")


def test_a_switchover(postgres, workload):
    """A switchover under Patroni"""
    primary, candidate = postgres.primary(), postgres.synchronous_standbys()[0]
    assert postgres.patronictl("switchover", "--force", "--candidate", candidate.name).wait(patroni.TIMEOUT) == 0
    wait_for_successor(postgres, primary)
    postgres.wait_until_healthy()
    workload.check()


def test_a_failover(postgres, installation, workload):
    """A failover under Patroni

    The promotion follows about 20 s after the failure, and the former primary returns as a standby.
    """
    primary = postgres.primary()
    primary.kill()
    wait_until_not_ready(*installation.brokers())
    workload.wait_for_sends()
    wait_for_successor(postgres, primary)
    workload.wait_for_progress()
    primary.start()
    postgres.wait_until_healthy()
    workload.check()


def test_the_final_results_are_exact(workload):
    workload.check_final_results()
