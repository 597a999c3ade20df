"""Runs the startup of the Compose files and of the standalone image as local processes. tests/containers uses Docker."""

import os
import pathlib
import re
import shutil
import subprocess

import object_store
import populated
import pytest
import tiering
import yaml
from deployment import Process
from harness import BROKER, CLI, ROOT, SLOWNESS, dsn_with, free_port, sql, wait_until
from programs import output_of
from psycopg.conninfo import conninfo_to_dict

pytestmark = pytest.mark.slow

LOGIN = ROOT / "deploy/postgres/broker-login.sql"


class ComposeLoader(yaml.SafeLoader):
    pass


ComposeLoader.add_constructor("!override", ComposeLoader.construct_mapping)


def service(file, name):
    found = yaml.load(file.read_text(), ComposeLoader)["services"][name]
    base = service(file.parent / found["extends"]["file"], name) if "extends" in found else {}
    return base | found | {"environment": base.get("environment", {}) | found.get("environment", {})}


def assert_serves_without_privileges(process, address, dsn):
    wait_until(
        lambda: process.check() or re.search("INFO +ready", process.log_text()), 60 * SLOWNESS, what="the broker"
    )
    sql(dsn, "SELECT pgcursus.create_topic('hello', 1, if_not_exists => true)")
    output_of(CLI, "-b", address, "produce", "hello", input="one\n")
    assert output_of(CLI, "-b", address, "consume", "hello", "-e").endswith("one\n")
    users = """SELECT DISTINCT usename, rolcreaterole, pg_has_role(usesysid, 'pgcursus_owner', 'MEMBER')
                 FROM pg_stat_activity JOIN pg_roles r ON r.oid = usesysid
                WHERE datname = 'pgcursus' AND application_name <> 'psql'"""
    wait_until(lambda: sql(dsn, users) == [["pgcursusd", "f", "f"]], what="only the broker's sessions")
    assert "pgcursus_internal.record_batches" in output_of("pg_dump", "--schema=pgcursus_internal", dsn)


@pytest.mark.parametrize(
    "file, attribute, is_upgrade",
    [
        ("compose.yaml", "SUPERUSER", False),
        ("compose.yaml", "SUPERUSER", True),
        ("deploy/patroni/compose.yaml", "CREATEROLE", False),
    ],
)
def test_the_brokers_of_compose_have_only_the_broker_role(make_cluster, tmp_path, file, attribute, is_upgrade):
    cluster = make_cluster(is_new=True)
    server = conninfo_to_dict(cluster.dsn)
    sql(
        cluster.dsn,
        f"CREATE ROLE pgcursus LOGIN {attribute} PASSWORD 'pgcursus'; ALTER DATABASE pgcursus OWNER TO pgcursus",
    )
    owner = dsn_with(cluster.dsn, user="pgcursus", password="pgcursus")
    if is_upgrade:
        sql(owner, "".join(f"CREATE ROLE pgcursus_{kind};" for kind in ("owner", "broker", "reader", "writer")))
        sql(owner, populated.read_dump())
        sql(owner, "SELECT pgcursus.waive_authentication(); CREATE ROLE pgcursusd LOGIN PASSWORD 'pgcursus'")
    rules = cluster.directory / "data/pg_hba.conf"
    rules.write_text("host all pgcursus,pgcursusd all scram-sha-256\n" + rules.read_text())
    sql(cluster.dsn, "SELECT pg_reload_conf()")

    def localize(text):
        while "${" in text:
            text = re.sub(r"\$\{\w+:-([^${}]*)\}", r"\1", text)
        text = re.sub(r"host=\S+", "host=127.0.0.1", re.sub(r" ssl\w+=\S+", "", text))
        return text.replace("/broker-login.sql", str(LOGIN)).replace("/etc/pgcursus/login", str(tmp_path))

    def start_of(name):
        found = service(ROOT / file, name)
        environment = {variable: localize(value) for variable, value in found["environment"].items()}
        local = {"PATH": os.environ["PATH"], "PGHOST": "127.0.0.1", "PGPORT": server["port"]}
        return [*map(localize, found.get("entrypoint", []) + found.get("command", []))], environment | local

    passwords = set()
    for _ in range(2):
        arguments, environment = start_of("migrate")
        output_of(BROKER, *arguments, env=environment)
        command, environment = start_of("broker-login")
        output_of(*command, env=environment)
        with pytest.raises(RuntimeError, match="password authentication failed"):
            sql(dsn_with(owner, user="pgcursusd"), "SELECT")
        passwords.add(re.search("password=(.*)", (tmp_path / "pg_service.conf").read_text())[1])
    assert len(passwords) == 1, "running brokers keep their password"
    address = f"127.0.0.1:{free_port()}"
    environment = start_of("broker")[1]
    assert "PGCURSUS_DB_PASSWORD" not in str(service(ROOT / file, "broker"))
    del environment["PGCURSUS_LISTENERS"]
    with Process([BROKER, "--listen", address, "--http", "off"], tmp_path / "log", env=environment) as broker:
        assert_serves_without_privileges(broker, address, owner)


@pytest.mark.skipif(not object_store.is_available(), reason="no S3 server: see tools/private-s3")
def test_the_brokers_of_compose_offload_to_its_garage(cluster, tmp_path):
    """The tests' Garage is older than the image's, so commands replace --single-node and --default-bucket."""
    file, port, rpc_port = ROOT / "deploy/garage/compose.yaml", free_port(), free_port()

    def localize(text):
        text = re.sub(r"(garage|0.0.0.0):3900", f"127.0.0.1:{port}", text).replace(":3901", f":{rpc_port}")
        return text.replace("/var/lib/garage", str(tmp_path))

    (tmp_path / "garage.toml").write_text(localize(file.with_name("garage.toml").read_text()))
    garage = [output_of(object_store.TOOL, "install").strip(), "--config", tmp_path / "garage.toml"]
    store, dsn, address = service(file, "garage"), cluster.create_database(), f"127.0.0.1:{free_port()}"
    bucket, *key = (store["environment"][f"GARAGE_DEFAULT_{name}"] for name in ("BUCKET", "ACCESS_KEY", "SECRET_KEY"))
    environment = {name: localize(value) for name, value in service(file, "broker")["environment"].items()}
    with Process([*garage, "server"], tmp_path / "garage.log") as server:
        wait_until(lambda: server.check() or subprocess.run([*garage, "status"], capture_output=True).returncode == 0)
        output_of(
            *garage, "layout", "assign", "--zone=a", "--capacity=1G", output_of(*garage, "node", "id", "--quiet")[:16]
        )
        output_of(*garage, "layout", "apply", "--version=1")
        output_of(*garage, "bucket", "create", bucket)
        output_of(*garage, "key", "import", "--yes", *key)
        output_of(*garage, "bucket", "allow", "--read", "--write", bucket, "--key", key[0])
        output_of(*garage, *store["healthcheck"]["test"][2:])
        command = [BROKER, "--database", dsn, "--listen", address, "--http", "off"]
        with Process(command, tmp_path / "broker.log", env=environment) as broker:
            wait_until(lambda: broker.check() or re.search("INFO +ready", broker.log_text()), 60 * SLOWNESS)
            output_of(CLI, "-b", address, "topic", "create", "hello", *map("=".join, tiering.OFFLOAD_ALL.items()))
            output_of(CLI, "-b", address, "produce", "hello", input="one\n")
            tiering.wait_offloaded(dsn, "hello")
            assert output_of(CLI, "-b", address, "consume", "hello", "-e") == "one\n"


@pytest.mark.parametrize("is_upgrade", [False, True])
def test_the_standalone_image_admits_no_superuser_over_tcp(cluster, scratch, is_upgrade):
    [[programs]] = sql(cluster.dsn, "SELECT setting FROM pg_config WHERE name = 'BINDIR'")
    root, user = scratch / f"standalone-{is_upgrade}", pathlib.Path(cluster.directory / "data").stat()
    (root / "bin").mkdir(parents=True)
    for source in ROOT / "deploy/standalone/pgcursus-standalone", BROKER:
        shutil.copy(source, root / "bin")
    os.chown(root, user.st_uid, user.st_gid)
    port, address = free_port(), f"127.0.0.1:{free_port()}"
    environment = {
        "PATH": f"{root}/bin:{programs}:{os.environ['PATH']}",
        "PGDATA": f"{root}/data",
        "PGHOST": str(root),
        "PGPORT": str(port),
        "PGUSER": "pgcursus",
        "PGDATABASE": "pgcursus",
        "POSTGRES_OPTIONS": "--listen_addresses=127.0.0.1 --fsync=off",
    }
    as_user = []
    if os.getuid() == 0:  # PostgreSQL does not run as root
        as_user = ["setpriv", f"--reuid={user.st_uid}", f"--regid={user.st_gid}", "--clear-groups", "--pdeathsig=TERM"]
    password = "chosen" if is_upgrade else "pgcursus"
    if is_upgrade:
        earlier_release = f"""
            initdb -U pgcursus --pwfile=<(echo {password}) --auth-local=trust --auth-host=scram-sha-256 -E UTF8 -N
            pg_ctl start -l log -o "-k $PGHOST $POSTGRES_OPTIONS"
            trap 'pg_ctl stop' EXIT
            createdb
            for role in postgres pgcursus_{{owner,broker,reader,writer}}; do createuser --no-login $role; done
            psql -v ON_ERROR_STOP=1 -f - -c 'SELECT pgcursus.waive_authentication()'"""
        output_of(*as_user, "bash", "-ec", earlier_release, env=environment, cwd=root, input=populated.read_dump())
    dsn = f"host=127.0.0.1 port={port} dbname=pgcursus user=pgcursus password={password}"
    command = [*as_user, root / "bin/pgcursus-standalone", "--listen", address, "--http", "off"]
    for start in range(2):
        with Process(command, root / f"{start}.log", env=environment) as container:
            try:
                assert_serves_without_privileges(container, address, dsn)
                sql(dsn, f"CREATE TABLE orders_{start} (id int)")
                privileged = "SELECT rolname, rolpassword FROM pg_authid WHERE rolsuper OR rolcreaterole"
                assert sql(dsn_with(dsn, host=str(root), user="superuser"), privileged) == [["superuser", ""]]
                for name in "superuser", "pgcursusd":
                    with pytest.raises(RuntimeError, match="password authentication failed"):
                        sql(dsn_with(dsn, user=name), "SELECT 1")
                with pytest.raises(RuntimeError, match="pg_execute_server_program"):
                    sql(dsn, "COPY (SELECT 1) TO PROGRAM 'cat'")
            finally:
                container.process.terminate()
                container.process.wait(60 * SLOWNESS)
