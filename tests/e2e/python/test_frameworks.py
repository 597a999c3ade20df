"""The Python library as pip installs it, with Django, SQLAlchemy and pytest; examples/django; and the guide."""

import os
import pathlib
import re
import shutil
import socket
import subprocess

import pytest
from psycopg.conninfo import conninfo_to_dict

import python_frameworks
from harness import BUILD, ROOT, SLOWNESS, die_with_parent, sql, wait_until

pytestmark = pytest.mark.slow

CASES = pathlib.Path(__file__).with_name("frameworks")
PYTHON = python_frameworks.FOLDER / "bin/python"
GUIDE = ROOT / "docs/guides/python.md"


def run(directory, environment, *arguments):
    done = subprocess.run(
        [PYTHON, *arguments], cwd=directory, env=environment, capture_output=True, text=True, timeout=120 * SLOWNESS
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """An environment with the package, installed from a source distribution that was built from the source tree."""
    if not python_frameworks.download():
        pytest.skip("cannot install Django and SQLAlchemy: the package index is unreachable")
    tree = tmp_path_factory.mktemp("tree")
    source = shutil.copytree(ROOT / "client/python", tree / "client/python")
    for name in "LICENSE", "broker", "sql", "tools":
        (tree / name).symlink_to(ROOT / name)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    run(source, environment, "-c", "from setuptools import build_meta; build_meta.build_sdist('dist')")
    options = ["--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir", "--target", tree / "installed"]
    run(tree, environment, "-m", "pip", "install", *options, *source.glob("dist/*.tar.gz"))
    return environment | {"PYTHONPATH": str(tree / "installed")}


def on(dsn, environment):
    names = {"host": "PGHOST", "port": "PGPORT", "user": "PGUSER", "dbname": "PGDATABASE"}
    return environment | {names[name]: value for name, value in conninfo_to_dict(dsn).items() if name in names}


@pytest.fixture
def project(tmp_path):
    return shutil.copytree(ROOT / "examples/django", tmp_path / "project")


@pytest.fixture
def start():
    """start(directory, environment, argument, ...) runs Python until the test ends."""
    processes = []

    def start(directory, environment, *arguments, **options):
        options |= {"cwd": directory, "env": environment, "preexec_fn": die_with_parent}
        processes.append(subprocess.Popen([PYTHON, *arguments], **options))
        return processes[-1]

    yield start
    for process in processes:
        process.kill()
        process.wait()


def test_the_package_has_the_schema_and_correct_type_hints(installed, tmp_path):
    package = pathlib.Path(installed["PYTHONPATH"]) / "pgcursus"
    assert (package / "schema.sql").read_text() == (BUILD / "pgcursus.sql").read_text()
    (tmp_path / "wrong.py").write_text(
        "import pgcursus.command\n"
        "@pgcursus.Queue('q').task(timeout=1)\n"
        "def send(to: str) -> None: ...\n"
        "send.using(delay=1).enqueue(None, to='ann')\n"
        "send.enqueue(None, to=7)  # type: ignore[arg-type]\n"  # --strict reports it if it is not needed
    )
    assert (package / "py.typed").exists()
    # mypy reports errors in the package only if it is in the current directory.
    run(package.parent, installed | {"PYTHONPATH": ""}, "-m", "mypy", "--strict", tmp_path / "wrong.py")


def test_sqlalchemy(installed, empty_database, tmp_path):
    shutil.copy(CASES / "sqlalchemy_cases.py", tmp_path)
    assert "6 passed" in run(tmp_path, on(empty_database, installed), "-m", "pytest", "sqlalchemy_cases.py")


def test_the_django_backend_and_the_tests_of_the_example(installed, cluster, project):
    sql(cluster.dsn, "CREATE ROLE developer LOGIN CREATEDB; ALTER ROLE developer SET TimeZone = 'Asia/Tokyo'")
    shutil.copy(CASES / "django_cases.py", project / "test_backend.py")
    environment = on(cluster.dsn, installed) | {"PGUSER": "developer"}
    assert "11 passed" in run(project, environment, "-m", "pytest", "-n", "2")


def test_run_jobs_alone_makes_pytest_django_create_a_test_database(installed, empty_database, project):
    # No test of the example requests the fixture db, and the application's database has no tables.
    assert "2 passed" in run(project, on(empty_database, installed), "-m", "pytest")


def receive_mail(server, final_reply):
    """Acts as an SMTP server (RFC 5321) up to the end of the message. Returns the connection and the message."""
    connection = server.accept()[0]
    connection.settimeout(10 * SLOWNESS)
    with connection.makefile("rb") as lines:
        connection.sendall(b"220 ready\r\n")
        while lines.readline().upper() != b"DATA\r\n":
            connection.sendall(b"250 ok\r\n")
        connection.sendall(b"354 continue\r\n")
        message = b"".join(iter(lines.readline, b".\r\n"))
    connection.sendall(final_reply)
    return connection, message


def test_the_example_sends_its_mail_despite_a_killed_worker_and_a_failure(
    installed, database, start_broker, project, start
):
    # The administrator has installed the schema, and the application has a role of its own.
    sql(
        database,
        """CREATE ROLE shop LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
           GRANT CREATE ON SCHEMA public TO shop;
           GRANT EXECUTE ON FUNCTION pgcursus.create_topic TO shop""",
    )
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(10 * SLOWNESS)
        environment = on(database, installed) | {"PGUSER": "shop", "EMAIL_PORT": str(server.getsockname()[1])}
        run(project, environment, "manage.py", "migrate")
        request = "Client().post('/sign-up', {'name': 'ann', 'email': 'ann@example.com'}, SERVER_NAME='127.0.0.1')"
        run(project, environment, "manage.py", "shell", "-c", f"from django.test import Client; {request}")
        [[job]] = sql(database, "SELECT id FROM pgcursus.delayed WHERE deliver_at > now() + interval '5 minutes'")
        sql(database, "UPDATE pgcursus_internal.delayed_records SET deliver_at = now()")
        start_broker(database)

        first = start(project, environment, "manage.py", "pgcursus_worker", "--lease=2")
        with server.accept()[0] as connection:  # the job waits for the server's greeting
            first.kill()
            connection.settimeout(10 * SLOWNESS)
            assert connection.recv(1) == b""

        second = start(project, environment, "manage.py", "pgcursus_worker")
        receive_mail(server, b"451 try again later\r\n250 reset\r\n221 bye\r\n")[0].close()
        connection, message = receive_mail(server, b"250 accepted\r\n221 bye\r\n")
        with connection:
            status = f"SELECT state FROM pgcursus.job_status('default', 'default', {job})"
            wait_until(lambda: sql(database, status) == [["completed"]])
    assert b"To: ann@example.com" in message and b"Hello, ann!" in message
    second.terminate()
    assert second.wait(10 * SLOWNESS) == 0


def test_the_guide_quotes_the_example():
    quoted = re.findall(r"(?ms)\]\(\.\./\.\./(examples/\S+)\):\n\n```\w+\n(.*?)^```", GUIDE.read_text())
    assert len(quoted) == 4
    for path, code in quoted:
        assert code in (ROOT / path).read_text(), path


def test_the_first_example_of_the_guide_works(installed, empty_database, start_broker, tmp_path, start):
    files = dict(re.findall(r"(?ms)^```python\n# (\w+\.py)\n(.*?)^```", GUIDE.read_text()))
    for name, code in files.items():
        (tmp_path / name).write_text(code)
    environment = installed | {"DATABASE_URL": empty_database}
    run(tmp_path, environment, "-m", "pgcursus", "setup", "tasks")
    assert "1 passed" in run(tmp_path, environment, "-m", "pytest")
    start_broker(empty_database)
    assert run(tmp_path, environment, "shop.py") == "scheduled\n"
    worker = start(tmp_path, environment, "-u", "-m", "pgcursus", "worker", "tasks", stdout=subprocess.PIPE)
    assert worker.stdout.readline() == b"sending confirmation to ann@example.com\n"
