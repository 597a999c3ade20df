"""`make cluster`, used as its instructions say. The combined fault checker tests the same topology under load."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

import harness
from programs import output_of
import pytest
import yaml

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not shutil.which("etcd"), reason="run `make deps-test-full`")]

TOOL = harness.ROOT / "tools" / "cluster"
TIMEOUT = 40 * harness.SLOWNESS  # seconds


@pytest.fixture
def directory():
    with tempfile.TemporaryDirectory(prefix="pgcursus-cluster-") as name:
        os.chmod(name, 0o755)  # PostgreSQL may run as another user
        yield pathlib.Path(name)


def assert_closed_to_other_accounts(directory):
    password = json.loads((directory / "state.json").read_text())["environment"]["PATRONI_SUPERUSER_PASSWORD"]
    for file in [*pathlib.Path("/proc").glob("*/cmdline"), *directory.glob("*"), *directory.glob("db?/*")]:
        with contextlib.suppress(OSError):  # a directory, or a process that has exited
            assert password.encode() not in file.read_bytes() or not file.stat().st_mode & 0o044, file
    etcd = yaml.safe_load((directory / "db1/patroni.yml").read_text())["etcd3"]
    url = f"{etcd.get('protocol', 'http')}://{etcd['hosts'].split(',')[0]}/version"
    assert subprocess.run(["curl", "--silent", "--insecure", url], capture_output=True).stdout == b""


def test_a_producer_loses_nothing_when_the_primary_is_killed(directory):
    address, log = f"127.0.0.1:{harness.free_port()}", directory / "output"
    environment = os.environ | {
        "RUN_DIRECTORY": str(directory),
        "PGCURSUS_LISTEN": address,
        "PGCURSUS_HTTP": f"127.0.0.1:{harness.free_port()}",
        "PGCURSUS_BROKER": address,
    }

    def run(*command, lines=None):
        return output_of(*command, env=environment, input=lines)

    def cli(*arguments, lines=None):
        return run(harness.BUILD / "pgcursus", "--retry-ms", str(int(TIMEOUT * 1000)), *arguments, lines=lines)

    def wait_for_output(text):
        harness.wait_until(lambda: text in log.read_text() or cluster.poll() is not None, TIMEOUT, 0.2, repr(text))
        assert cluster.poll() is None, log.read_text()

    with open(log, "w") as output:
        cluster = subprocess.Popen([TOOL], env=environment, stdout=output, stderr=output)
    try:
        wait_for_output("Ctrl-C stops the cluster")
        assert_closed_to_other_accounts(directory / "cluster")
        run("sh", "-c", re.search('psql ".*"', log.read_text())[0] + " -c 'TABLE pgcursus.brokers'")
        cli("topic", "create", "hello", "--partitions", "1")
        cli("produce", "hello", lines="1\n2\n")
        assert run(TOOL, "ctl", "list").count("Sync Standby") == 2
        run(TOOL, "kill-primary")
        wait_for_output("there is no primary")
        cli("produce", "hello", lines="3\n4\n")
        assert cli("consume", "hello", "-n", "4", "-f", "%s\n") == "1\n2\n3\n4\n"
        wait_for_output("restarting db")
    finally:
        cluster.send_signal(signal.SIGINT)
        cluster.wait(TIMEOUT)
    variable = f"RUN_DIRECTORY={directory}"
    harness.wait_until(lambda: not harness.processes_with(variable), what="the end of the cluster's processes")
