"""The kinds of test files, and how tests/run executes each. A job's run() is called in a process of its own."""

import contextlib
import dataclasses
import math
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import pytest

import disposable
from harness import BUILD, ROOT, SLOWNESS, sql

TESTS = ROOT / "tests"


@dataclasses.dataclass
class Result:
    passed: int = 0
    failed: int = 0
    skips: list = dataclasses.field(default_factory=list)  # the reason for each skipped test
    # (the argument of tests/run that repeats it, its output or None for all that the job has printed)
    failures: list = dataclasses.field(default_factory=list)
    test_seconds: dict = dataclasses.field(default_factory=dict)  # by test, where a file has several
    figures: list = dataclasses.field(default_factory=list)  # (name, value) from pytest's record_property


def count(pattern, text):
    return sum(int(number) for number in re.findall(pattern, text, re.MULTILINE))


def execute(command, **environment):
    """Returns a command's output and exit status. If this process is interrupted, the command has a minute to clean up."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        process = subprocess.Popen(
            command, env=os.environ | environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        try:
            process.wait()
        except KeyboardInterrupt as reason:
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(60)
            process.kill()
            process.wait()
            print(reason, file=output)
        output.seek(0)
        return output.read(), process.returncode


class Job:
    """`name` is the argument of tests/run that selects the job. Jobs with a greater `weight` start earlier.

    At most `max_other_jobs` jobs run beside it.
    """

    max_other_jobs = math.inf
    timeout = 250 * SLOWNESS  # seconds; ends a job that hangs

    def __init__(self, path):
        self.path, self.name, self.weight = path, str(path.relative_to(ROOT)), path.stat().st_size

    def result(self, passed, failed, status, output):
        """A program that crashed or ran no test counts as one failure."""
        failed = failed or int(status != 0 or passed == 0)
        return Result(passed, failed, failures=[(self.name, output)] if failed else [])


class UnitProgram(Job):
    """The cmocka program of a file in tests/unit."""

    def run(self):
        program = BUILD / self.path.relative_to(ROOT).with_suffix("").as_posix().replace("tests/unit/", "tests/")
        if not program.exists():
            return self.result(0, 0, 1, f"{program} is missing: run `make unit`")
        output, status = execute([program])
        passed = count(r"^\[  PASSED  \] (\d+) test", output)
        failed = count(r"^\[  FAILED  \] (?:.*: )?(\d+) test", output)
        return self.result(passed, failed, status, re.sub(r"\[ RUN      \] .*\n\[       OK \] .*\n", "", output))


class SqlFile(Job):
    """A pgTAP file, or a script with several sessions that prints TAP. It has a database and a cluster to itself."""

    template = "template_pgtap"

    def run(self):
        # JIT is off as on the broker's connections: compiling takes longer than the tests.
        directory = f"{os.environ['PGCURSUS_TEST_CLUSTER']}-sql"
        cluster = disposable.ReusedCluster(directory, autovacuum="off", jit="off")
        try:
            self.create_template(cluster)
            database = cluster.create_database(self.template).rpartition("dbname=")[2]
            return self.run_in(f"{cluster.dsn.rpartition('/')[0]}/{database}")
        finally:
            cluster.release(tempfile.gettempdir())

    def create_template(self, cluster):
        """pgTAP is plain SQL and can be loaded from another server version. plpgsql_check cannot, so its test is skipped."""
        marker = cluster.directory / self.template
        if marker.exists():
            return
        available = {name for [name] in sql(cluster.dsn, "SELECT name FROM pg_available_extensions")}
        script = "".join(f"CREATE EXTENSION {name};" for name in ("pgtap", "plpgsql_check") if name in available)
        if "pgtap" not in available:
            files = sorted(pathlib.Path("/usr/share/postgresql").glob("*/extension/pgtap.sql"))
            assert files, "pgTAP is missing: run `make deps`"
            script += files[-1].read_text()
        copy = f"CREATE DATABASE {self.template} TEMPLATE {disposable.MIGRATED} STRATEGY file_copy IS_TEMPLATE true"
        sql(cluster.dsn, f"{copy};\n\\c {self.template}\n{script}")
        marker.touch()

    def run_in(self, uri):
        command = [sys.executable, "-B", self.path]
        if self.path.suffix == ".sql":
            command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-P", "pager=off", "-f", self.path, uri]
        output, status = execute(
            command,
            PYTHONPATH=f"{TESTS / 'sql'}{os.pathsep}{TESTS / 'support'}",
            PGCURSUS_TEST_URI=uri,
            PGOPTIONS="-c client_min_messages=warning",
        )
        passed = len(re.findall(r"^ok \d+", output, re.MULTILINE))
        failed = len(re.findall(r"^not ok \d+", output, re.MULTILINE))
        plan = re.search(r"^1\.\.(\d+)(?: # SKIP (.*))?$", output, re.MULTILINE)
        if plan and plan[2] and status == 0:
            return Result(skips=[plan[2]])
        is_complete = plan and int(plan[1]) == passed + failed
        return self.result(passed, failed, status or not is_complete, re.sub(r"(?m)^ok \d+.*\n", "", output))


class Checker(Job):
    """A fault checker, whose last line is `N passed, N failed`. A line `SKIPPED ...` names a part that cannot run."""

    def __init__(self, suite, file, *arguments, max_other_jobs=math.inf):
        super().__init__(TESTS / "fault" / file)
        self.name, self.weight, self.arguments, self.max_other_jobs = suite, math.inf, arguments, max_other_jobs

    def run(self):
        # Linux may share the CPU equally among sessions; see "The autogroup feature" in sched(7). Each of PostgreSQL's
        # processes has its own, so all clients and proxies together would get as much as one backend.
        with contextlib.suppress(OSError):  # it needs root
            pathlib.Path("/proc/self/autogroup").write_text("-10")
        output, status = execute([sys.executable, "-B", self.path, *self.arguments])
        totals = re.findall(r"^(\d+) passed, (\d+) failed", output, re.MULTILINE)
        skips = re.findall(r"^SKIPPED (.*)", output, re.MULTILINE)
        if skips and not totals and status == 0:
            return Result(skips=skips)
        passed, failed = map(int, totals[-1]) if totals else (0, 0)
        return dataclasses.replace(self.result(passed, failed, status, output), skips=skips)


class PytestFile(Job):
    """A pytest file, or a folder whose files share a process. `test` is `::NAME`, and `marker` an expression for -m."""

    def __init__(self, path, test="", marker=""):
        super().__init__(path)
        self.name, self.marker = self.name + test, marker
        if path.is_dir():
            self.weight = math.inf

    def run(self):
        self.outcome, self.has_left_out_tests = Result(), False
        os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # installed plugins are slow to load, and differ by machine
        options = ["-q", "--color=no", "-m", self.marker, "--basetemp", os.path.join(tempfile.gettempdir(), "pytest")]
        status = pytest.main([self.name, *options], plugins=[self])
        expected = [pytest.ExitCode.OK] + [pytest.ExitCode.TESTS_FAILED] * bool(self.outcome.failed)
        if status not in expected + [pytest.ExitCode.NO_TESTS_COLLECTED] * self.has_left_out_tests:
            self.outcome.failures.append((self.name, None))
            self.outcome.failed += 1
        return self.outcome

    def pytest_configure(self):
        del os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"]  # some tests run pytest on the examples

    def pytest_sessionstart(self, session):
        """A timeout fails the running test, because pytest discards the traceback, output and logs of an interrupted one."""

        def time_out(*_):
            signal.signal(signal.SIGALRM, interrupt)
            signal.alarm(60)  # in case the cleanup hangs too
            session.shouldfail = f"{self.name} timed out after {self.timeout} s"
            self.outcome.failures.append((self.name, "its remaining tests have not run"))
            pytest.fail(session.shouldfail)

        interrupt = signal.signal(signal.SIGALRM, time_out)

    def pytest_deselected(self):
        self.has_left_out_tests = True

    def pytest_collectreport(self, report):
        if report.skipped:
            self.has_left_out_tests = True
            self.add_skip(report)

    def add_skip(self, report):
        reason = f"expected failure {report.wasxfail}" if hasattr(report, "wasxfail") else report.longrepr[2]
        self.outcome.skips.append(reason.removeprefix("Skipped: "))

    def pytest_runtest_logreport(self, report):
        name, outcome = f"tests/{report.nodeid}", self.outcome
        outcome.test_seconds[name] = outcome.test_seconds.get(name, 0) + report.duration
        if report.failed:
            sections = [f"---- {title}\n{text}" for title, text in report.sections if text]
            outcome.failures.append((name, "\n".join([report.longreprtext, *sections])))
            outcome.failed += 1
        elif report.skipped:
            self.add_skip(report)
        elif report.when == "call":
            outcome.passed += 1
            outcome.figures += report.user_properties


class ApplicationsFile(PytestFile):
    """A file in tests/applications. It runs alone, because its clients and brokers have their default timeouts."""

    max_other_jobs = 0


class PlatformFile(PytestFile):
    """A file in tests/platforms. It runs alone, and a test that would be skipped fails."""

    max_other_jobs = 0
    timeout = 900 * SLOWNESS

    def add_skip(self, report):
        self.outcome.failures.append(
            (f"tests/{report.nodeid}", f"a platform test must not be skipped: {report.longrepr}")
        )
        self.outcome.failed += 1
