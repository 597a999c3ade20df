"""Runs the fault checkers of README.md. The last line of each is `N passed, N failed`."""

import contextlib
import os
import pathlib
import re
import sys

import pytest

import collectors
from harness import SLOWNESS

pytestmark = [pytest.mark.slow, pytest.mark.alone, pytest.mark.timeout(300 * SLOWNESS)]


def take_a_larger_share_of_the_cpu():
    """Linux may share the CPU equally among sessions; see "The autogroup feature" in sched(7). Each of PostgreSQL's
    processes has its own, so all clients and proxies together would get as much as one backend.
    """
    os.setsid()
    with contextlib.suppress(OSError):  # it needs root
        pathlib.Path("/proc/self/autogroup").write_text("-10")


@pytest.fixture
def check(request):
    def run(file, *arguments):
        command = [sys.executable, request.path.with_name(file), *arguments]
        output, status = collectors.execute(command, preexec_fn=take_a_larger_share_of_the_cpu)
        totals = re.findall(r"(?m)^(\d+) passed, (\d+) failed", output)
        if status == 0 and (missing := re.findall(r"(?m)^SKIPPED (.*)", output)):
            pytest.skip("; ".join(missing))
        passed, failed = map(int, totals[-1]) if totals else (0, 0)
        collectors.judge(request, passed, failed, status, output)

    return run


@pytest.mark.gate
def test_all_workloads_survive_a_killed_broker_and_a_failover(check):
    check("combined.py", "--faults", "kill,failover", "--slowdown", "6", "--no-acls")


def test_all_workloads_survive_all_faults(check):
    omitted = "crash,damaged_objects,stale_bucket,wrong_prefix,loop_blocked"  # power_loss includes a crash
    check("combined.py", "--slowdown", "4", "--python-workers", "--without", omitted)


def test_all_workloads_survive_the_faults_of_a_patroni_cluster(check):
    check("combined.py", "--patroni")


@pytest.mark.parametrize("subject", ["groups", "transactions"])
def test_one_subject_survives_its_faults(check, subject):
    check(f"{subject}.py")
