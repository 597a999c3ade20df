"""The first commands of a new user: `make`, `make run` and `make run-tiered`."""

import contextlib
import os
import re
import signal
import subprocess

import harness
import object_store
import pytest
import tiering
from api_client import Api
from harness import BUILD, ROOT

pytestmark = pytest.mark.gate

VERSION = (ROOT / "VERSION").read_text().strip()


def test_all_parts_report_the_same_version(broker):
    for program in ("pgcursusd", "pgcursus"):
        assert subprocess.check_output([BUILD / program, "--version"], text=True) == f"{program} {VERSION}\n"
    assert harness.sql(broker.dsn, "SELECT pgcursus.version()") == [[VERSION]]
    assert Api(broker).get("/session")["version"] == VERSION
    assert broker.metric(f'pgcursus_build_info{{version="{VERSION}"}}') == 1


@pytest.mark.slow
def test_make_names_a_missing_library_before_it_compiles(tmp_path):
    environment = {name: value for name, value in os.environ.items() if name != "MAKEFLAGS"}
    command = ["make", "-C", ROOT, f"BUILD={tmp_path}", "CPPFLAGS=-nostdinc"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    assert done.returncode != 0
    assert "missing: the library libev (<ev.h>)" in done.stderr and "apt-get install libev-dev" in done.stderr
    assert not list(tmp_path.rglob("*.o")) and "fatal error" not in done.stderr


@contextlib.contextmanager
def make_run(directory, moment, number, *options):
    """Yields the output once it contains `moment`. Then sends the signal, and checks that all servers stop."""
    log = directory.with_suffix(".log")
    environment = os.environ | {
        "RUN_DIRECTORY": str(directory),
        "PGCURSUS_LISTEN": f"127.0.0.1:{harness.free_port()}",
        "PGCURSUS_HTTP": f"127.0.0.1:{harness.free_port()}",
    }
    with open(log, "w") as output:
        # A test run in the background, or under nohup, would pass on ignored signals, which a shell cannot trap.
        command = ["env", "--default-signal", ROOT / "tools" / "run", *options]
        run = subprocess.Popen(command, env=environment, stderr=output, start_new_session=True)
    try:
        harness.wait_until(lambda: moment in log.read_text() or run.poll() is not None, what=repr(moment))
        assert run.poll() is None, log.read_text()
        yield log.read_text()
    finally:
        os.killpg(run.pid, number)
        run.wait(30 * harness.SLOWNESS)
    harness.wait_until(lambda: not harness.processes_with(f"RUN_DIRECTORY={directory}"), what="the servers' exit")
    assert not list(directory.rglob("postmaster.pid"))


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["starting a private PostgreSQL", "Ctrl-C stops it"])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGHUP, signal.SIGKILL], ids=lambda number: number.name)
def test_no_server_outlives_make_run(scratch, number, moment):
    with make_run(scratch / "run", moment, number):
        pass


def run_printed_commands(output, pattern):
    """Runs the commands in the output of `make run` that match the pattern, and returns what they print."""
    commands = re.findall(rf"^    (export .*|.*(?:{pattern}).*)$", output, re.MULTILINE)
    script = "\n".join(commands).replace("build/", f"{BUILD}/")
    return subprocess.check_output(["sh", "-ec", script], text=True, timeout=60 * harness.SLOWNESS)


@pytest.mark.slow
def test_the_commands_of_make_run_tiered_offload_records_that_survive_a_restart(scratch):
    if not object_store.is_available():
        pytest.skip("no S3 server: see tools/private-s3")
    directory = scratch / "run-tiered"
    with make_run(directory, "starting a private S3 server", signal.SIGKILL, "--tiered"):
        pass
    for expected in "1\n2\n3\n", "1\n2\n3\n" * 2:
        with make_run(directory, "Ctrl-C stops it", signal.SIGINT, "--tiered") as output:
            run_printed_commands(output, "topic create|produce")
            tiering.wait_offloaded(re.search("psql '(.*?)'", output)[1], "hello")
            assert ".parquet" in run_printed_commands(output, "psql")
            assert run_printed_commands(output, "consume") == expected


def log_in_as_superuser(host, port, *prefix):
    """Returns psql's error message, which is empty after a successful login."""
    command = [*prefix, "psql", "-Xw", f"host={host} port={port} user=postgres dbname=pgcursus", "-c", "SELECT"]
    return subprocess.run(command, cwd="/", capture_output=True, text=True).stderr


@pytest.mark.slow
@pytest.mark.parametrize("name, is_upgrade", [("new", False), ("old", True), ("a b&c", True)])
def test_only_the_account_of_make_run_logs_in_to_its_postgresql(scratch, name, is_upgrade):
    postgres = scratch / name / "postgres"
    if is_upgrade:
        harness.Cluster(postgres).stop()  # trusts every connection
    with make_run(postgres.parent, "Ctrl-C stops it", signal.SIGINT) as output:
        run_printed_commands(output, "topic create|produce")
        assert "(3 rows)" in run_printed_commands(output, "psql")
        dsn = subprocess.check_output([harness.POSTGRES_TOOL, "dsn", postgres], text=True).strip()
        assert harness.sql(dsn, "SELECT count(*) FROM pgcursus.records") == [["3"]]

        [settings] = re.findall(r"export PATH=.*PGHOST.*", (ROOT / "docs/quickstart.md").read_text())
        script = settings.replace(".run", '"$0"') + "; psql -XAtc 'SHOW is_superuser'"
        assert subprocess.check_output(["bash", "-c", script, postgres.parent], text=True) == "on\n"

        sockets, port = ((postgres / file).read_text().strip() for file in ("sockets", "port"))
        assert "no password supplied" in log_in_as_superuser("127.0.0.1", port)
        harness.sql(dsn, "CREATE ROLE shop LOGIN PASSWORD 'secret'")
        assert harness.sql(f"postgresql://shop:secret@127.0.0.1:{port}/pgcursus", "SELECT user") == [["shop"]]
        if os.getuid() == 0:
            other_account = "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"
            assert "Permission denied" in log_in_as_superuser(sockets, port, *other_account)
