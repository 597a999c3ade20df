"""The pytest plugin for tests that are programs: cmocka's in tests/unit, and those in tests/sql, which print TAP.

Each file is one item. Its markers are in a comment, such as `-- pytest: slow gate`.
"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import pytest

import disposable
from harness import BUILD, ROOT, sql

TESTS = ROOT / "tests"


def pytest_collect_file(file_path, parent):
    if file_path.match("test_*.c") or is_sql_test(file_path) and file_path.suffix == ".sql":
        return ProgramFile.from_parent(parent, path=file_path)


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makemodule(module_path, parent):
    if is_sql_test(module_path):
        return ProgramFile.from_parent(parent, path=module_path)


def is_sql_test(path):
    """The files directly in tests/sql are helpers."""
    return path.parent.parent == TESTS / "sql"


class ProgramFile(pytest.File):
    def collect(self):
        function = run_sql_file if is_sql_test(self.path) else run_unit_program
        item = ProgramItem.from_parent(self, name=self.path.stem, callobj=function)
        for names in re.findall(r"(?m)^(?:--|#|//) pytest: (.*)", self.path.read_text()):
            for name in names.split():
                item.add_marker(name)
        yield item


class ProgramItem(pytest.Function):
    def reportinfo(self):
        return self.path, 0, self.nodeid


def execute(command, **options):
    """Returns a command's output and exit status. After a timeout or Ctrl-C, the command has a minute to clean up."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=ROOT, **options)
        try:
            process.wait()
        except BaseException:
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(60)
            process.kill()
            output.seek(0)
            print(output.read()[-5000:])
            raise
        output.seek(0)
        return output.read(), process.returncode


def judge(request, passed, failed, status, output):
    """Reports the tests of a program for the run's last line. It fails if it has crashed, or has run no test."""
    request.node.user_properties.append(("tests", (passed, failed)))
    if failed or status or not passed:
        pytest.fail(output, pytrace=False)


def run_unit_program(request):
    output, status = execute([BUILD / "tests" / request.path.relative_to(TESTS / "unit").with_suffix("")])
    passed = sum(map(int, re.findall(r"(?m)^\[  PASSED  \] (\d+) test", output)))
    failed = sum(map(int, re.findall(r"(?m)^\[  FAILED  \] (?:.*: )?(\d+) test", output)))
    judge(request, passed, failed, status, re.sub(r"\[ RUN      \] .*\n\[       OK \] .*\n", "", output))


def add_pgtap_database(cluster):
    """pgTAP is plain SQL, and can be loaded from another server version. plpgsql_check cannot, so its test is skipped."""
    dsn = cluster.create_database(template=None)
    sql(dsn, (TESTS / "sql/clock.sql").read_text())
    available = {name for [name] in sql(dsn, "SELECT name FROM pg_available_extensions")}
    extensions = "".join(f"CREATE EXTENSION {name};" for name in ("pgtap", "plpgsql_check") if name in available)
    if "pgtap" not in available:
        files = sorted(pathlib.Path("/usr/share/postgresql").glob("*/extension/pgtap.sql"))
        assert files, "pgTAP is missing: run `make deps`"
        extensions += files[-1].read_text()
    cluster.install_template(dsn, "template_pgtap", extensions)


def run_sql_file(request):
    """The file has a database and a cluster to itself. JIT is off, as on the broker's connections."""
    template = disposable.template_data("pgtap", add_pgtap_database)
    with disposable.reused_cluster(disposable.run_directory(), template, autovacuum="off", jit="off") as cluster:
        database = cluster.create_database("template_pgtap", "SELECT stop_clock();").rpartition("dbname=")[2]
        uri = f"{cluster.dsn.rpartition('/')[0]}/{database}"
        command = [sys.executable, "-P", request.path]
        if request.path.suffix == ".sql":
            command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-P", "pager=off", "-f", request.path, uri]
        variables = {
            "PYTHONPATH": f"{TESTS / 'sql'}{os.pathsep}{TESTS / 'support'}",
            "PGCURSUS_TEST_URI": uri,
            "PGOPTIONS": "-c client_min_messages=warning",
        }
        output, status = execute(command, env=os.environ | variables)
    passed, failed = (len(re.findall(rf"(?m)^{word} \d+", output)) for word in ("ok", "not ok"))
    plan = re.search(r"(?m)^1\.\.(\d+)(?: # SKIP (.*))?$", output)
    if plan and plan[2] and status == 0:
        pytest.skip(plan[2])
    is_complete = plan and int(plan[1]) == passed + failed
    judge(request, passed, failed, status or not is_complete, re.sub(r"(?m)^ok \d+.*\n", "", output))
