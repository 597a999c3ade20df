"""Runs the images and the Compose files. `make test-containers` builds the images first.

The Compose files publish fixed ports, which must be free.
"""

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import urllib.request

import pytest
import tiering
from deployment import Process
from harness import CLI, ROOT, SLOWNESS, conda_programs, dsn_with, free_port, sql, wait_until
from later_release import build_later_release
from programs import output_of
from steady_load import SteadyLoad
from upgrade_scenario import upgrade_with_faults

pytestmark = pytest.mark.platform

TIMEOUT = 60 * SLOWNESS  # seconds
PROJECT = f"test-{os.getpid()}"  # keeps the tests apart from a user's volumes
IN_PROJECT = "env", f"COMPOSE_PROJECT_NAME={PROJECT}", f"COMPOSE_FILE={ROOT}/compose.yaml", "sh", "-c"


def kcat(address, *arguments, data=""):
    return output_of("kcat", "-b", address, "-t", "hello", *arguments, input=data)


def status_of(url):
    with contextlib.suppress(OSError), urllib.request.urlopen(url, timeout=TIMEOUT) as response:
        return response.status


def wait_until_ready(port):
    wait_until(lambda: status_of(f"http://localhost:{port}/ready") == 200, TIMEOUT, 0.1, "a ready broker")


def payloads(dsn):
    return sql(dsn, "SELECT payload_text FROM pgcursus.records WHERE topic = 'hello' ORDER BY \"offset\"")


def pg_dump_for(dsn):
    """pg_dump refuses a server that is newer than itself."""
    [[number]] = sql(dsn, "SHOW server_version_num")
    return conda_programs(f"postgresql={number[:2]}") / "pg_dump"


def assert_unprivileged_brokers(dsn):
    users = """SELECT DISTINCT usename, rolsuper, rolcreaterole, pg_has_role(usesysid, 'pgcursus_owner', 'MEMBER')
                 FROM pg_stat_activity JOIN pg_roles r ON r.oid = usesysid
                WHERE datname = 'pgcursus' AND application_name <> 'psql'"""
    assert sql(dsn, users) == [["pgcursusd", "f", "f", "f"]]
    assert "pgcursus_internal.record_batches" in output_of(pg_dump_for(dsn), dsn)
    with pytest.raises(RuntimeError, match="password authentication failed"):
        sql(dsn_with(dsn, user="pgcursusd"), "SELECT")  # with the owner's password


# ---- the standalone image ------------------------------------------------------------------------


class Standalone:
    def __init__(self, *options, arguments=()):
        port, self.http_port, sql_port = free_port(), free_port(), free_port()
        self.address = f"127.0.0.1:{port}"
        self.dsn = f"postgresql://pgcursus:pgcursus@127.0.0.1:{sql_port}/pgcursus"
        options += (f"--publish={self.address}:9000", f"--env=PGCURSUS_ADVERTISE={self.address}")
        options += (f"--publish=127.0.0.1:{self.http_port}:9080", f"--publish=127.0.0.1:{sql_port}:5432")
        options += (f"--env=PGCURSUS_CONSOLE_URL=http://localhost:{self.http_port}",)
        options += ("--env=PGCURSUS_ALLOW_UNAUTHENTICATED=true",)
        self.id = output_of("docker", "run", "--detach", *options, "pgcursus-standalone", *arguments).strip()

    def log_text(self):
        return output_of("sh", "-c", f"docker logs {self.id} 2>&1")

    def exit_status(self):
        return int(output_of("docker", "wait", self.id))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        print(self.log_text())
        output_of("docker", "rm", "--force", "--volumes", self.id)


def test_the_standalone_image_serves_kafka_sql_and_the_console():
    with Standalone("--env=POSTGRES_OPTIONS=--fsync=off --max_connections=77") as container:
        wait_until_ready(container.http_port)
        kcat(container.address, "-P", data="one\n")
        assert kcat(container.address, "-C", "-e") == "one\n"
        assert payloads(container.dsn) == [["one"]]
        assert_unprivileged_brokers(container.dsn)
        assert sql(container.dsn, "SHOW max_connections") == [["77"]]
        assert status_of(f"http://localhost:{container.http_port}/console/") == 200
        assert output_of("docker", "exec", container.id, "pgcursus", "consume", "hello", "-e") == "one\n"
        assert (
            output_of("docker", "exec", container.id, "psql", "-Atc", "SELECT count(*) FROM pgcursus.records") == "1\n"
        )
        assert sql(container.dsn, "SHOW is_superuser") == [["off"]]
        assert output_of("docker", "exec", container.id, "psql", "-Usuperuser", "-Atc", "SHOW is_superuser") == "on\n"
        for login in "pgcursus:wrong", "superuser:pgcursus", "pgcursusd:pgcursus":
            with pytest.raises(RuntimeError, match="password authentication failed"):
                payloads(container.dsn.replace("pgcursus:pgcursus", login))


def test_the_standalone_image_keeps_its_records_when_it_is_reloaded_stopped_or_killed():
    with Standalone() as container:
        wait_until_ready(container.http_port)
        output_of("docker", "kill", "--signal=HUP", container.id)
        wait_until(lambda: "reloaded" in container.log_text())
        for command, status in (["stop", f"-t={TIMEOUT}"], 0), (["kill"], 137):
            kcat(container.address, "-P", data=command[0])
            output_of("docker", *command, container.id)
            assert container.exit_status() == status
            output_of("docker", "start", container.id)
            wait_until_ready(container.http_port)
        assert payloads(container.dsn) == [["stop"], ["kill"]]
        assert container.log_text().count("database system is shut down") == 1


def test_the_standalone_image_exits_when_one_of_its_servers_does():
    with Standalone(arguments=["--no-such-flag"]) as container:
        assert container.exit_status() == 2 and "database system" not in container.log_text()
    with Standalone(arguments=["--listen=*:5432"]) as container:  # PostgreSQL has that port
        assert container.exit_status() == 1 and "database system is shut down" in container.log_text()
    with Standalone("--env=POSTGRES_OPTIONS=--no_such_parameter=1") as container:
        assert container.exit_status() == 1
    with Standalone() as container:
        wait_until_ready(container.http_port)
        output_of("docker", "exec", "--detach", container.id, "pg_ctl", "stop", "--mode=immediate")
        assert container.exit_status() == 1


def test_the_testcontainers_example_passes():
    example = ROOT / "examples/testing/testcontainers"
    # The example removes its container, so the image of Testcontainers' cleanup service need not be pulled.
    python = ["env", "TESTCONTAINERS_RYUK_DISABLED=true", sys.executable, "-B"]
    assert "1 passed" in output_of(*python, "-m", "pytest", "-p", "no:cacheprovider", example)


# ---- Compose -------------------------------------------------------------------------------------


@contextlib.contextmanager
def project(*files, starts=True):
    """Yields a function that runs `docker compose`."""

    options = [f"--project-name={PROJECT}", *(f"--file={ROOT / file}" for file in files)]

    def compose(*arguments):
        return output_of("docker", "compose", *options, *arguments)

    try:
        if starts:
            compose("up", "--no-build", "--wait")
            wait_until_ready(9080)
        yield compose
    finally:
        print(compose("logs", "--tail=60"))
        compose("down", "--volumes")


def test_compose_serves_the_host_and_other_containers():
    dsn = "postgresql://pgcursus:pgcursus@127.0.0.1:15432/pgcursus"
    with project("compose.yaml") as compose:
        kcat("localhost:9000", "-P", data="one\n")
        assert kcat("localhost:9000", "-C", "-e") == "one\n"
        assert compose("exec", "broker", "pgcursus", "--broker=broker:9001", "consume", "hello", "-e") == "one\n"
        assert payloads(dsn) == [["one"]]
        assert sql(dsn, "SELECT count(*) FROM pgcursus.brokers WHERE alive") == [["2"]]
        assert_unprivileged_brokers(dsn)
        assert sql(dsn, "SHOW backend_flush_after") == [["2MB"]]
        assert status_of("http://localhost:9080/console/") == status_of("http://127.0.0.1:9080/console/") == 200

        compose("down")
        compose("up", "--no-build", "--wait")
        wait_until_ready(9080)
        assert kcat("localhost:9000", "-C", "-e") == "one\n"
        assert_unprivileged_brokers(dsn)


def commands_of(page, pattern):
    return [
        line for line in (ROOT / page).read_text().splitlines() if line.startswith("    ") and re.search(pattern, line)
    ]


@pytest.fixture
def shell(tmp_path):
    """Runs a documented command on the test's Compose project."""
    return lambda command: output_of("env", f"--chdir={tmp_path}", *IN_PROJECT, command)


def test_the_readme_s_commands_produce_stream_scale_query_and_back_up(shell, tmp_path):
    _up, *commands = commands_of("README.md", "docker compose|kcat")
    with project("compose.yaml") as compose:
        _kcat, _publish, streamed, _scale, queried, _dump = map(shell, commands)
        assert sorted(streamed.split()) == ["hello", "world"]
        assert "hello" in queried and "world" in queried
        assert len(compose("ps", "--quiet", "broker").split()) == 4
    assert "record_batches" in output_of("pg_restore", "--list", tmp_path / "pgcursus.dump")


def test_the_documented_commands_enable_authentication_in_compose(shell):
    add_user, enable = commands_of(
        "docs/operations/installing.md", "docker compose.*user add|ENABLE_SASL.*docker compose"
    )
    with project("compose.yaml") as compose:
        password = shell(add_user).strip()
        shell(enable)
        wait_until_ready(9080)
        login = "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-256", "sasl.username=admin"
        kcat("localhost:9000", "-P", *(f"-X{each}" for each in login), f"-Xsasl.password={password}", data="one\n")
        with pytest.raises(RuntimeError, match="(?i)authenticat"):
            output_of(CLI, "-b", "localhost:9000", "topic", "list")
        compose("exec", "-e", f"PGCURSUS_PASSWORD={password}", "broker", "pgcursus", "--user", "admin", "doctor")


@contextlib.contextmanager
def running_producer():
    """It sends one record as soon as it can connect. If that were too early, the restore would erase the record."""
    command = ["kcat", "-b", "localhost:9000", "-t", "hello", "-P", "-X", "message.timeout.ms=0", "-E"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as producer:
        try:
            producer.stdin.write("waiting\n")
            producer.stdin.close()
            yield
            assert producer.wait(TIMEOUT) == 0
        finally:
            producer.kill()


@pytest.mark.parametrize("is_new", [True, False], ids=["new", "used"])
def test_the_documented_backup_restores_a_compose_stack_beside_a_running_client(shell, is_new):
    back_up, stop, *restore, start = commands_of("docs/operations/backup.md", "docker compose")
    with project("compose.yaml"):
        kcat("localhost:9000", "-P", data="saved\n")
        shell(back_up)
    with project("compose.yaml", starts=not is_new) as compose:
        if not is_new:
            kcat("localhost:9000", "-P", data="replaced\n")
        shell(stop)
        with running_producer():
            for command in restore:
                shell(command)
                with socket.socket() as sql_client:
                    assert sql_client.connect_ex(("127.0.0.1", 15432)) != 0
            shell(start)
            wait_until_ready(9080)
        assert sorted(kcat("localhost:9000", "-C", "-e").split()) == ["saved", "waiting"]
        brokers = "SELECT count(*), bool_and(alive) FROM pgcursus.brokers"
        assert compose("exec", "postgres", "psql", "-Upgcursus", "-Atc", brokers) == "2|t\n"
        compose("exec", "broker", "pgcursus", "cluster")


class ComposeDeployment(contextlib.ExitStack):
    """The documented commands for upgrade_scenario.py. Instead of a build, the image gets the later release's broker."""

    superuser = "postgresql://pgcursus:pgcursus@127.0.0.1:15432/pgcursus"
    disconnects_frozen_brokers = True

    def __init__(self, shell, directory):
        super().__init__()
        self.shell, self.directory = shell, directory
        commands = commands_of("docs/operations/upgrades.md", "docker compose")
        _build, self.add, self.migrate, self.remove, self.stop_all, self.start_all = commands
        self.old = self._brokers()
        broker = build_later_release(directory)
        (directory / "Dockerfile").write_text(f"FROM pgcursus\nCOPY {broker.name} /usr/local/bin/pgcursusd\n")
        output_of("docker", "tag", "pgcursus", f"pgcursus:{PROJECT}")
        self.callback(shell, f"docker tag pgcursus:{PROJECT} pgcursus && docker rmi pgcursus:{PROJECT}")
        output_of("docker", "build", "--tag=pgcursus", directory)

    def _brokers(self):
        return set(self.shell("docker compose ps --quiet broker").split())

    def start_new_brokers(self):
        self.shell(self.add)
        self.new = self._brokers() - self.old

    def start_migrator(self):
        self.migrator = self.enter_context(Process([*IN_PROJECT, self.migrate], self.directory / "migrator.log"))

    def migrator_log(self):
        return self.migrator.log_text()

    def kill_migrator(self):
        self.shell(f"docker kill $(docker ps --quiet --filter=name={PROJECT}-migrate-run)")

    @contextlib.contextmanager
    def frozen_old_broker(self):
        def connections(container):  # to port 9000
            return output_of("docker", "exec", container, "sh", "-c", "cat /proc/net/tcp*").count(":2328 ")

        busiest = max(self.old, key=connections)
        output_of("docker", "pause", busiest)
        try:
            yield
        finally:
            output_of("docker", "unpause", busiest)

    def remove_old_brokers(self):
        assert self.migrator.process.wait(TIMEOUT) == 0, self.migrator_log()
        self.shell(self.remove)
        assert self._brokers() == self.new


def test_the_documented_commands_upgrade_compose_under_load_and_faults(shell, tmp_path):
    address = "localhost:9000"
    with project("compose.yaml"), ComposeDeployment(shell, tmp_path) as deployment:
        with SteadyLoad("upgrade", {"bootstrap.servers": address}, f"{CLI} -b {address}", deployment.superuser) as load:
            upgrade_with_faults(deployment, load)


def test_the_documented_commands_upgrade_compose_with_all_brokers_stopped(shell, tmp_path):
    dsn = ComposeDeployment.superuser
    with project("compose.yaml"), ComposeDeployment(shell, tmp_path) as deployment:
        kcat("localhost:9000", "-P", data="kept\n")
        [[before]] = sql(dsn, "SELECT max(version) FROM pgcursus_internal.schema_migrations")
        shell(deployment.stop_all)
        shell(deployment.start_all)
        wait_until_ready(9080)
        assert sql(dsn, f"SELECT max(version) > {before} FROM pgcursus_internal.schema_migrations") == [["t"]]
        assert kcat("localhost:9000", "-C", "-e") == "kept\n"


def test_compose_with_garage_offloads_records_and_keeps_them():
    dsn = "postgresql://pgcursus:pgcursus@127.0.0.1:15432/pgcursus"
    with project("compose.yaml", "deploy/garage/compose.yaml") as compose:
        output_of(
            CLI, "--broker=localhost:9000", "topic", "create", "hello", *map("=".join, tiering.OFFLOAD_ALL.items())
        )
        kcat("localhost:9000", "-P", data="one\n")
        tiering.wait_offloaded(dsn, "hello")

        compose("down")
        compose("up", "--no-build", "--wait")
        wait_until_ready(9080)
        assert kcat("localhost:9000", "-C", "-e") == "one\n"


def wait_for_leader_with_two_standbys(compose):
    def leader():
        members = json.loads(compose("exec", "db1", "patronictl", "list", "--format=json"))
        roles = sorted((each["Role"], each["Member"]) for each in members if each["State"] in ("running", "streaming"))
        return [role for role, _ in roles] == ["Leader", "Sync Standby", "Sync Standby"] and roles[0][1]

    return wait_until(leader, TIMEOUT, 1, "a leader with two synchronous standbys")


def test_the_compose_cluster_loses_no_record_when_its_primary_is_killed():
    dsn = (
        "host=127.0.0.1,127.0.0.1,127.0.0.1 port=15431,15432,15433 user=pgcursus password=pgcursus"
        " target_session_attrs=read-write"
    )
    before, after = ("".join(f"{number}\n" for number in range(start, start + 1000)) for start in (0, 1000))
    with project("deploy/patroni/compose.yaml") as compose:
        old = wait_for_leader_with_two_standbys(compose)
        assert sql(dsn, "SELECT count(*) FROM pgcursus.brokers WHERE alive") == [["3"]]
        assert_unprivileged_brokers(dsn)
        output_of(CLI, "--broker=localhost:9000", "topic", "create", "hello", "--partitions=1")
        produce = [CLI, "--broker=localhost:9000", f"--retry-ms={TIMEOUT * 1000}", "produce", "hello"]
        output_of(*produce, input=before)
        compose("kill", old)
        output_of(*produce, input=after)
        assert kcat("localhost:9000", "-C", "-e") == before + after
        compose("start", old)
        assert wait_for_leader_with_two_standbys(compose) != old

        compose("down")
        compose("up", "--no-build", "--wait")
        wait_until_ready(9080)
        assert kcat("localhost:9000", "-C", "-e") == before + after
        assert_unprivileged_brokers(dsn)
