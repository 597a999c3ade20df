"""The pytest plugin for a run as a whole: its directory, its tiers, the order of its files, and its last line."""

import collections
import contextlib
import fcntl
import os
import signal
import subprocess
import tempfile

import pytest
from xdist.scheduler import LoadFileScheduling

import disposable
import harness

TIERS = ("quick", "gate", "slow", "platform")
EXIT_STATUS = pytest.StashKey()
totals = collections.Counter(passed=0, failed=0)


def pytest_addoption(parser):
    parser.addoption("--tier", action="append", choices=TIERS, help="the default is all but platform")


def tier_of(item):
    """A test's own marker overrides that of its file."""
    return next((marker.name for marker in item.iter_markers() if marker.name in TIERS), "quick")


def is_worker(config):
    return hasattr(config, "workerinput")


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    """All temporary files are below the run's directory, which the workers inherit."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # like Ctrl-C, so that teardown runs
    if not is_worker(config):
        directory = tempfile.mkdtemp(prefix="pgcursus-test-")
        os.chmod(directory, 0o755)  # PostgreSQL may run as another user
        os.environ["PGCURSUS_TEST_RUN"] = os.environ["TMPDIR"] = tempfile.tempdir = directory
        config.option.basetemp = f"{directory}/pytest"


def pytest_sessionfinish(session, exitstatus):
    session.config.stash[EXIT_STATUS] = exitstatus


def pytest_unconfigure(config):
    if is_worker(config):
        return
    directory = disposable.run_directory()
    disposable.stop_clusters(directory)
    if totals["failed"]:
        subprocess.run(["rm", "-rf", *directory.glob("template-*"), *directory.glob("cluster-*")])
        print(f"The logs of the failed tests are in {directory}")
    else:
        subprocess.run(["rm", "-rf", directory], stderr=subprocess.DEVNULL)
    status = config.stash.get(EXIT_STATUS, None)
    if status == pytest.ExitCode.NO_TESTS_COLLECTED:
        print("No test has run. Check the path and the name. If the test is in a slower tier, use `make test-full`.")
    if status in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED) or totals["failed"]:  # not after Ctrl-C
        print("{passed} passed, {failed} failed".format_map(totals))


def pytest_runtest_logreport(report):
    """A program counts with the number of its tests; see collectors.judge()."""
    passed, failed = dict(report.user_properties).get("tests", (report.passed, 0)) if report.when == "call" else (0, 0)
    totals.update(passed=passed, failed=max(failed, report.failed))


def pytest_collectreport(report):
    totals.update(failed=report.failed)


def runs_alone(item):
    return item.get_closest_marker("alone") or tier_of(item) == "platform"


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """The files that run alone come first, and then the large ones, so that no long file begins when all others are done."""
    yield
    tiers = config.option.tier or TIERS[:-1]
    items[:] = [item for item in items if tier_of(item) in tiers]
    for item in items:
        if tier_of(item) == "platform":
            item.add_marker(pytest.mark.timeout(900 * harness.SLOWNESS))
    if os.environ.get("PGCURSUS_TEST_ORDER") == "reversed":
        items.reverse()
    # The last file of tests/differential checks the totals of the others.
    items.sort(
        key=lambda item: (0, item.path.name == "test_totals.py") if runs_alone(item) else (1, -item.path.stat().st_size)
    )


class Scheduling(LoadFileScheduling):
    """A file stays in one worker, and so does tests/differential, whose files share an Apache Kafka server."""

    def _split_scope(self, nodeid):
        return "differential" if nodeid.startswith("differential/") else super()._split_scope(nodeid)


def pytest_xdist_make_scheduler(config, log):
    return Scheduling(config, log)


running_file = contextlib.ExitStack()
running_path = None


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    """A file holds a lock while it runs, which is exclusive if it runs alone. The wait is not part of its timeout."""
    global running_path
    if running_path != item.path:
        running_path = item.path
        with open(disposable.run_directory() / "queue.lock", "w") as queue:  # keeps later files from overtaking
            fcntl.flock(queue, fcntl.LOCK_EX)
            lock = running_file.enter_context(open(disposable.run_directory() / "running.lock", "w"))
            fcntl.flock(lock, fcntl.LOCK_EX if runs_alone(item) else fcntl.LOCK_SH)
        running_file.callback(fcntl.flock, lock, fcntl.LOCK_UN)  # a forked process may still have the file open
    try:
        return (yield)
    finally:
        if not nextitem or nextitem.path != item.path:
            running_file.close()
            harness.release_ports()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.skipped and tier_of(item) == "platform":
        report.outcome, report.longrepr = "failed", f"a platform test must not be skipped: {report.longrepr}"
    return report
