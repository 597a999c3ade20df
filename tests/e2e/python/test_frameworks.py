"""The Python library as pip installs it: its README and guide, the examples, and applications with real frameworks."""

import concurrent.futures
import http.server
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import threading
import urllib.parse
import urllib.request
import uuid

import psycopg
import pytest

import populated
from harness import BUILD, DUE_TIMES_CHANGED, ROOT, SLOWNESS, dsn_with, free_port, sql, wait_until
from python_project import Project

pytestmark = pytest.mark.slow

CASES = pathlib.Path(__file__).with_name("frameworks")
GUIDE = ROOT / "docs/guides/python.md"
README = ROOT / "client/python/README.md"
MAIN_README = ROOT / "README.md"
JOBS = 20


NOTE = """

def note(*words):
    with open("notes", "a") as file:
        file.write(" ".join(map(str, words)) + "\\n")
"""


def stop(process):
    process.terminate()
    assert process.wait(10 * SLOWNESS) == 0


@pytest.fixture(scope="module")
def sdist(tmp_path_factory):
    tree = tmp_path_factory.mktemp("tree")
    source = shutil.copytree(ROOT / "client/python", tree / "client/python")
    for name in "LICENSE", "broker", "sql", "tools":
        (tree / name).symlink_to(ROOT / name)
    Project(source).run("-c", "from setuptools import build_meta; build_meta.build_sdist('dist')")
    return next(source.glob("dist/*.tar.gz"))


@pytest.fixture(scope="module")
def installed(sdist, tmp_path_factory):
    """A folder into which pip has installed the package."""
    folder = tmp_path_factory.mktemp("installed")
    options = ["--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir", "--target", folder]
    Project(sdist.parent).run("-m", "pip", "install", *options, sdist)
    return folder


@pytest.fixture
def project(installed, tmp_path):
    project = Project(tmp_path)
    project.environment["PYTHONPATH"] = str(installed)
    yield project
    project.close()


# ---- the package and its documentation ---------------------------------------------------------------


def test_the_package_has_the_schema_and_its_other_data_files(project):
    package = pathlib.Path(project.environment.pop("PYTHONPATH")) / "pgcursus"
    assert (package / "schema.sql").read_text() == (BUILD / "pgcursus.sql").read_text()
    assert (package / "py.typed").exists()
    assert (package / "django/static/pgcursus/admin.css").exists()
    assert (package / "django/static/pgcursus/admin.js").exists()


def write_files_of(document, project):
    for name, code in re.findall(r"(?ms)^```python\n# (\w+\.py)\n(.*?)^```", document.read_text()):
        project.append(name, code)


@pytest.mark.parametrize("readme", [README, MAIN_README], ids=["package", "main"])
def test_the_three_commands_of_the_readme_lead_to_the_first_job(project, sdist, make_cluster, readme):
    cluster = make_cluster(is_new=True)
    sql(cluster.dsn, "CREATE ROLE shop LOGIN; CREATE DATABASE shop OWNER shop")
    project.connect_to(dsn_with(cluster.dsn, user="shop", dbname="shop"))
    project.run("-m", "venv", "new")
    project.python = project.directory / "new/bin/python"
    project.environment |= {"PYTHONPATH": "", "PIP_CONSTRAINT": str(ROOT / "requirements.lock")}
    write_files_of(readme, project)
    if readme == MAIN_README:  # it has the call in its text, instead of a file
        [call] = re.findall(r"`(send_mail\.enqueue\(.*?\))`", readme.read_text())
        project.append("shop.py", "import os, psycopg\nfrom tasks import send_mail\n")
        project.append("shop.py", f"with psycopg.connect(os.environ['DATABASE_URL']) as db:\n    {call}\n")
    commands = re.findall(r"(?m)^    ((?:pip install|python -m pgcursus) .*)", readme.read_text())
    install, setup, worker = (shlex.split(command, comments=True) for command in commands[:3])
    assert (setup[3], worker[3]) == ("setup", "worker")

    project.run("-m", *install[:-1], sdist)
    project.run(*setup[1:])
    process = project.start(*worker[1:])
    project.run("shop.py")
    wait_until(lambda: "attempt 1 of 12) succeeded" in project.log(), what="the first job")
    stop(process)


def test_the_guide_quotes_the_examples():
    quoted = re.findall(r"(?ms)\]\(\.\./\.\./(examples/\S+)\):\n\n```\w+\n(.*?)^```", GUIDE.read_text())
    assert len(quoted) >= 2
    for path, code in quoted:
        assert code in (ROOT / path).read_text(), path


def test_the_first_example_of_the_guide_works(project, empty_database):
    write_files_of(GUIDE, project.connect_to(empty_database))
    project.run("-m", "pgcursus", "setup", "tasks")
    project.run("-m", "pytest")
    project.run("shop.py")
    project.start("-m", "pgcursus", "worker", "tasks")
    wait_until(lambda: "attempt 1 of 10) succeeded" in project.log(), what="the first job")
    assert "WARNING" not in project.log()

    tasks = project.directory / "tasks.py"
    tasks.write_text(tasks.read_text().replace("max_attempts=10", "ordered=True"))
    project.start("-m", "pgcursus", "worker", "tasks")
    wait_until(lambda: "ordered is True in the code, but False in the database" in project.log())
    printed = re.findall(r'(?m)^    (queue "mails": .*)', GUIDE.read_text())
    output = project.run("-m", "pgcursus", "setup", "tasks")
    assert len(printed) == 2 and set(printed) < set(output.splitlines())


def test_setup_names_the_next_step_if_it_cannot_create_roles(project, make_cluster):
    cluster = make_cluster()
    sql(cluster.dsn, "CREATE ROLE guest LOGIN; CREATE DATABASE hosted OWNER guest")
    write_files_of(GUIDE, project.connect_to(dsn_with(cluster.dsn, dbname="hosted", user="guest")))
    assert "create pgcursus_hosted_reader" in project.run("-m", "pgcursus", "setup", "tasks")


def test_the_guide_leads_from_a_failed_job_to_its_retry(project, database):
    write_files_of(GUIDE, project.connect_to(database))
    assert project.run("-m", "pgcursus", "--version").split() == ["pgcursus", (ROOT / "VERSION").read_text().strip()]
    project.run("-m", "pgcursus", "setup", "tasks")
    job = project.publish("tasks.send_mail", queue="mails", to="ann@example.com", subject="confirmation")
    project.append("broken.py", "import tasks\ntasks.print = None\nmails = tasks.mails\n")
    sql(database, "SELECT pgcursus.configure_queue('mails', max_attempts => 1)")
    assert "is dead" in project.run("-m", "pgcursus", "worker", "broken", "--until-empty")

    examples = re.findall(r"(?m)^    \$ python (-m pgcursus queue .*)\n((?:    [^$].*\n)*)", GUIDE.read_text())
    assert len(examples) >= 5
    for command, printed in examples:
        output = project.run(*shlex.split(command.replace(" 7", f" {job}")))
        for title in re.findall(r"\b[A-Z]{2,}\b", printed):
            assert title in output, command
    assert "sending confirmation" in project.run("-m", "pgcursus", "worker", "tasks", "--until-empty")


# ---- upgrades ----------------------------------------------------------------------------------------

VERSION = "SELECT max(version) FROM pgcursus_internal.schema_migrations"


@pytest.fixture(params=["setup", "migrate"])
def set_up(request, project):
    """set_up(dsn, status=0) runs the command that installs the schema and the queue "default"."""
    project.copy_example("django").append("tasks.py", "import pgcursus; queue = pgcursus.Queue('default')")
    command = ["manage.py", "migrate"] if request.param == "migrate" else ["-m", "pgcursus", "setup", "tasks"]
    return lambda dsn, status=0: project.connect_to(dsn).run(*command, status=status)


def test_setup_stops_before_a_topic_would_reject_writes(set_up, project, empty_database):
    sql(empty_database, populated.read_dump())
    sql(empty_database, """SELECT pgcursus.create_topic('two', 1, '{"min.insync.replicas": 2}')""")
    error = set_up(empty_database, status=1)
    assert '"two" (2)' in error and "PGOPTIONS" in error
    project.environment["PGOPTIONS"] = "-c pgcursus.storage_copies=2"
    set_up(empty_database)
    sql(empty_database, "SELECT pgcursus.publish('two', payload => 'x')")


def test_an_older_schema_is_upgraded_by_its_owner_once_its_brokers_have_stopped(
    set_up, request, database, empty_database
):
    old = empty_database
    sql(old, populated.read_dump())
    version = sql(old, VERSION)
    assert version != sql(database, VERSION)

    sql(old, "DROP ROLE IF EXISTS outsider; CREATE ROLE outsider LOGIN IN ROLE pgcursus_reader, pgcursus_writer")
    assert 'role "outsider" may not install or upgrade pgcursus' in set_up(dsn_with(old, user="outsider"), status=1)
    with psycopg.connect(old, autocommit=True) as broker:  # the dump has its registration
        broker.execute("SELECT pg_advisory_lock(1885823844, lock_key) FROM pgcursus_internal.broker_registrations")
        assert "while brokers of an older version are running" in set_up(old, status=1)
        broker.execute("SELECT pg_advisory_unlock_all()")
    assert sql(old, VERSION) == version

    at_once = 1 if "[migrate" in request.node.name else 4  # Django's own migrations cannot run concurrently
    with concurrent.futures.ThreadPoolExecutor(at_once) as replicas:
        assert "".join(replicas.map(set_up, [old] * at_once)).count("upgraded the schema from migration") == 1
    sql(old, "DROP FUNCTION pgcursus.take")
    assert "replaced function pgcursus.take(" in set_up(old)
    assert sql(old, VERSION) == sql(database, VERSION)
    assert sql(old, "SELECT count(*) FROM pgcursus.topics WHERE topic = 'default'") == [["1"]]


def test_a_role_with_the_documented_rights_can_set_up_its_queues(set_up, database):
    grants = re.findall(r"(?m)^    (GRANT .*) TO shop;", (ROOT / "docs/guides/python.md").read_text())
    sql(database, "DROP ROLE IF EXISTS deployer; CREATE ROLE deployer LOGIN; GRANT CREATE ON SCHEMA public TO deployer")
    sql(database, "".join(f"{grant} TO deployer;" for grant in grants))
    assert "created the topic" in set_up(dsn_with(database, user="deployer"))
    sql(database, "DROP OWNED BY deployer; DROP ROLE deployer")


def test_a_newer_schema_is_left_alone(set_up, database, tmp_path):
    later = shutil.copytree(ROOT / "sql", tmp_path / "sql")
    (later / "migrations/9000_nothing.sql").write_text("-- Only a later number.\n")
    sql(database, subprocess.check_output([ROOT / "tools/schema-script", later], text=True))
    assert "kept the schema, whose migration 9000 is newer" in set_up(database)
    assert sql(database, VERSION) == [["9000"]]
    assert sql(database, "SELECT topic FROM pgcursus.topics WHERE topic = 'default'") == [["default"]]


# ---- drivers -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("file", ["driver_cases.py", "sqlalchemy_cases.py", "url_cases.py"])
def test_connections_and_sessions(project, empty_database, file):
    shutil.copy(CASES / file, project.directory)
    project.connect_to(empty_database).run("-m", "pytest", file)


def start_worker(project, dsn, tasks, *options):
    """Runs the tasks of `queue`, whose jobs have one attempt."""
    project.append("tasks.py", "import pgcursus\nqueue = pgcursus.Queue('default', max_attempts=1)" + NOTE)
    project.append("tasks.py", tasks)
    project.connect_to(dsn).run("-m", "pgcursus", "setup", "tasks")
    return project.start("-m", "pgcursus", "worker", "tasks", *options)


def test_coroutine_tasks_can_share_an_engine_on_asyncpg(project, database):
    tasks = """
        import os, sqlalchemy.ext.asyncio
        os.environ["DATABASE_URL"] = os.environ["DATABASE_URL"].replace("postgresql:", "postgresql+asyncpg:")
        engine = sqlalchemy.ext.asyncio.create_async_engine(os.environ["DATABASE_URL"])

        @queue.task
        async def query():
            async with engine.begin() as db:
                note(await db.scalar(sqlalchemy.text("SELECT pg_backend_pid()")))
                await pgcursus.current_job().acknowledge_async(db)

        @queue.task
        async def fail():
            async with engine.begin() as db:
                await db.execute(sqlalchemy.text("INSERT INTO missing VALUES (:id)"), {"id": 7})
        """
    start_worker(project, database, tasks)
    project.wait_for(project.publish("tasks.query", count=10), "completed")
    assert len(set(project.notes(10))) == 1
    error = project.wait_for(project.publish("tasks.fail"), "dead")
    assert "await db.execute(sqlalchemy.text(" in error and "UndefinedTableError" in error


def test_a_thread_of_anyio_ends_with_its_job(project, database):
    tasks = """
        import os, time, anyio.to_thread

        @queue.task
        async def fail():
            await anyio.to_thread.run_sync(note, os.getpid())
            raise ValueError

        @queue.task(timeout=0.5)
        async def hang():
            await anyio.to_thread.run_sync(time.sleep, 3600)
        """
    start_worker(project, database, tasks)
    assert "ValueError" in project.wait_for(project.publish("tasks.fail"), "dead")  # an idle thread does not count
    assert "timed out" in project.wait_for(project.publish("tasks.hang"), "dead")
    assert not os.path.exists(f"/proc/{project.notes()[0]}")


def test_a_worker_runs_under_gevent(project, database):
    tasks = """
        from gevent import monkey
        monkey.patch_all()
        import time

        @queue.task(timeout=1)
        def sleep(seconds):
            time.sleep(seconds)
        """
    worker = start_worker(project, database, tasks)
    project.wait_for(project.publish("tasks.sleep", seconds=3600), "dead")
    project.wait_for(project.publish("tasks.sleep", seconds=0.01, count=3), "completed")
    stop(worker)


SLEEPING = "SELECT pid FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(3600)' AND datname = current_database()"


def check_statement_ends(project, task):
    """The task must be killed, which the second SIGTERM does as a timeout would, but at a known moment."""
    [worker] = project.processes
    project.publish(task)
    wait_until(lambda: sql(project.dsn, SLEEPING), what="the task's statement")
    worker.terminate()
    wait_until(lambda: "worker is stopping" in project.log())
    stop(worker)
    wait_until(lambda: not sql(project.dsn, SLEEPING), what="the end of the statement")


@pytest.mark.parametrize("task", ["tasks.on_psycopg2", "tasks.on_asyncpg"])
def test_a_killed_task_leaves_no_statement_running(project, database, task):
    tasks = """
        import asyncio, time, asyncpg, psycopg2

        @queue.task
        def on_psycopg2():
            psycopg2.connect("").cursor().execute("SELECT pg_sleep(3600)")

        @queue.task
        async def on_asyncpg():
            db = await asyncpg.connect()
            statement = asyncio.create_task(db.execute("SELECT pg_sleep(3600)"))
            await asyncio.sleep(0)  # sends it
            time.sleep(3600)  # blocks the loop, so that the task cannot be cancelled
        """
    start_worker(project, database, tasks)
    check_statement_ends(project, task)


# ---- examples/fastapi --------------------------------------------------------------------------------


class Carrier(http.server.BaseHTTPRequestHandler):
    """Keeps connections open. A parcel's ID is the client's port."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        body = json.dumps({"id": str(self.client_address[1])})
        self.wfile.write(f"HTTP/1.1 201 Created\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


@pytest.fixture
def carrier_url():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Carrier) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def serve(project, *command):
    """Starts uvicorn. Returns a function that sends it a request and returns the body of the response."""
    port = free_port()
    project.start(*command, "--port", str(port))
    wait_until(lambda: "Uvicorn running" in project.log(), 30 * SLOWNESS, what="uvicorn")

    def request(path, body=None, **headers):
        message = urllib.request.Request(f"http://127.0.0.1:{port}{path}", body and body.encode(), headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(message, timeout=10 * SLOWNESS) as reply:
            return reply.read()

    return request


def test_the_tests_of_the_fastapi_example(project, empty_database):
    assert "2 passed" in project.copy_example("fastapi").connect_to(empty_database).run("-m", "pytest")


def test_the_fastapi_example_runs_each_job_once_and_in_the_trace_of_its_request(project, database, carrier_url):
    project.copy_example("fastapi").connect_to(database)
    project.environment |= {"CARRIER_URL": carrier_url, "OTEL_TRACES_EXPORTER": "console"}
    project.environment |= {"OTEL_METRICS_EXPORTER": "none", "OTEL_LOGS_EXPORTER": "none"}
    sql(database, (project.directory / "orders.sql").read_text())
    project.run("-m", "pgcursus", "setup", "tasks")
    traced = [project.python.with_name("opentelemetry-instrument"), project.python, "-m"]
    worker = project.start(*traced, "pgcursus", "worker", "tasks", "--concurrency=4")
    request = serve(project, *traced, "uvicorn", "app:app")

    traces, jobs = [f"{number + 1:032x}" for number in range(JOBS)], []
    for trace in traces:
        headers = {"Content-Type": "application/json", "traceparent": f"00-{trace}-{1:016x}-01"}
        jobs.append(json.loads(request("/orders", '{"address": "1 Main Street"}', **headers))["job"])
    for job in jobs:
        wait_until(lambda: json.loads(request(f"/jobs/{job}"))["state"] == "completed", every=0.2)
    stop(worker)  # which exports the spans

    assert len(re.findall(r"attempt 1 of \d+\) succeeded", project.log())) == JOBS
    [[shipped, connections]] = sql(database, "SELECT count(parcel), count(DISTINCT parcel) FROM orders")
    assert int(connections) < int(shipped) == JOBS
    assert sorted(re.findall(r'"name": "tasks.ship",\s+"context": {\s+"trace_id": "0x(\w+)"', project.log())) == traces


# ---- examples/django ---------------------------------------------------------------------------------


def test_the_django_backend_and_the_tests_of_the_example(project, cluster):
    sql(cluster.dsn, "CREATE ROLE developer LOGIN CREATEDB; ALTER ROLE developer SET TimeZone = 'Asia/Tokyo'")
    shutil.copy(CASES / "django_cases.py", project.directory / "test_backend.py")
    project.copy_example("django").connect_to(dsn_with(cluster.dsn, user="developer"))
    try:
        assert re.search(r" \d+ passed in ", project.run("-m", "pytest", "-n", "2"))
    finally:
        sql(cluster.dsn, "DROP ROLE developer")


@pytest.mark.parametrize("options", [[], ["--no-migrations"]], ids=["migrations", "no-migrations"])
def test_run_jobs_alone_makes_pytest_django_create_a_test_database(project, empty_database, options):
    # No test of the example requests the fixture db, and the application's database has no tables.
    assert "2 passed" in project.copy_example("django").connect_to(empty_database).run("-m", "pytest", *options)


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


@pytest.fixture
def mail_server(project):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(10 * SLOWNESS)
        project.environment["EMAIL_PORT"] = str(server.getsockname()[1])
        yield server


def sign_up(project, database, count):
    """Runs the example under uvicorn, and makes the jobs of `count` requests due. Returns their IDs."""
    project.copy_example("django").run("manage.py", "migrate")
    project.environment["DJANGO_SETTINGS_MODULE"] = "settings"
    request = serve(project, "-m", "uvicorn", "--factory", "django.core.asgi:get_asgi_application")
    for number in range(count):
        request("/sign-up", urllib.parse.urlencode({"name": f"ann{number}", "email": "ann@example.com"}))
    jobs = sql(database, "SELECT id FROM pgcursus.delayed WHERE deliver_at > now() + interval '5 minutes'")
    sql(database, f"UPDATE pgcursus_internal.delayed_records SET deliver_at = now(); {DUE_TIMES_CHANGED}")
    return [job for [job] in jobs]


def test_the_django_example_runs_each_job_once(project, database, mail_server):
    jobs = sign_up(project.connect_to(database), database, JOBS)
    worker = project.start("manage.py", "pgcursus_worker")
    for _ in range(JOBS):
        receive_mail(mail_server, b"250 accepted\r\n221 bye\r\n")[0].close()
    for job in jobs:
        project.wait_for(job, "completed")
    stop(worker)
    assert len(re.findall(r"attempt 1 of \d+\) succeeded", project.log())) == JOBS


def test_the_example_sends_its_mail_despite_a_killed_worker_and_a_failure(project, database, start_broker, mail_server):
    # The administrator has installed the schema, and the application has a role of its own.
    sql(
        database,
        """CREATE ROLE shop LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
           GRANT CREATE ON SCHEMA public TO shop;
           GRANT EXECUTE ON FUNCTION pgcursus.create_topic TO shop""",
    )
    [job] = sign_up(project.connect_to(dsn_with(database, user="shop")), database, 1)
    start_broker(database)

    first = project.start("manage.py", "pgcursus_worker", "--lease=2")
    with mail_server.accept()[0] as connection:  # the job waits for the server's greeting
        first.kill()
        connection.settimeout(10 * SLOWNESS)
        assert connection.recv(1) == b""

    second = project.start("manage.py", "pgcursus_worker")
    receive_mail(mail_server, b"451 try again later\r\n250 reset\r\n221 bye\r\n")[0].close()
    connection, message = receive_mail(mail_server, b"250 accepted\r\n221 bye\r\n")
    with connection:
        project.wait_for(job, "completed")
    assert b"To: ann@example.com" in message and b"Hello, ann0!" in message
    stop(second)


# ---- Django's worker ---------------------------------------------------------------------------------


@pytest.fixture
def shop(project, database):
    """examples/django, to whose settings and tasks a test appends. Jobs have one attempt."""
    project.copy_example("django").connect_to(database)
    project.append("settings.py", 'TASKS["default"]["OPTIONS"]["max_attempts"] = 1\n')
    project.append("shop/tasks.py", f"from django.db import connection\n{NOTE}\n")
    project.append("shop/tasks.py", "@task\ndef echo(text):\n    note(text)\n")
    return project


def start_django_worker(shop, *options):
    shop.run("manage.py", "migrate")
    return shop.start("manage.py", "pgcursus_worker", *options)


def test_the_admin_and_the_queue_command_of_django(shop):
    shutil.copy(CASES / "admin_cases.py", shop.directory)
    shop.run("-m", "pytest", "--ds=admin_settings", "admin_cases.py")


def test_another_process_gets_the_results_of_a_django_worker_in_a_queue_of_any_history(shop):
    shop.append("shop/tasks.py", "@task\ndef double(n):\n    return 2 * n if n else object()\n")
    show = """if True:
        from django.tasks import default_task_backend
        result = default_task_backend.get_result("{}")
        print(result.status, result.errors[0].exception_class_path if result.errors else result.return_value)"""
    start_django_worker(shop)
    good, bad = shop.publish("shop.tasks.double", 21), shop.publish("shop.tasks.double", 0)
    shop.wait_for(good, "completed")
    shop.wait_for(bad, "dead")
    assert "SUCCESSFUL 42" in shop.run("manage.py", "shell", "-c", show.format(good))
    assert "FAILED builtins.TypeError" in shop.run("manage.py", "shell", "-c", show.format(bad))

    sql(shop.dsn, "SELECT pgcursus.configure_queue('default', history => '0')")
    for n in 21, 22, 0:
        shop.wait_for(shop.publish("shop.tasks.double", n), "completed")
    assert shop.log().count("could not acknowledge") == 1  # after which the worker knows


def test_a_django_worker_completes_its_jobs_before_the_schema_is_upgraded(shop, empty_database):
    sql(empty_database, populated.read_dump())
    sql(
        empty_database,
        "SELECT pgcursus.create_topic('default'), pgcursus.configure_queue('default', topic => 'default')",
    )
    shop.connect_to(empty_database).append(
        "shop/tasks.py", "@task\ndef double(n):\n    return 2 * n if n else object()\n"
    )
    shop.start("manage.py", "pgcursus_worker")
    for n in 21, 0:
        shop.wait_for(shop.publish("shop.tasks.double", n), "completed")


def test_two_backends_cannot_share_a_queue(shop):
    shop.append("settings.py", 'TASKS["slow"] = TASKS["default"] | {"OPTIONS": {"timeout": 7200}}')
    for command in "migrate", "pgcursus_worker":
        assert 'queue "default" is declared twice in the setting TASKS' in shop.run("manage.py", command, status=1)


def test_a_project_needs_neither_the_admin_nor_users(shop):
    shop.append("bare.py", 'from settings import DATABASES, TASKS\nINSTALLED_APPS = ["pgcursus.django"]\n')
    shop.run("manage.py", "migrate", "--settings=bare")
    [command] = re.findall(r"(?m)^    python (manage.py pgcursus_queue .*)", GUIDE.read_text())
    assert "FAILED AT" in shop.run(*command.split(), "--settings=bare")
    assert "usage:" in shop.run("manage.py", "pgcursus_queue", "retry", status=2)


def test_the_guide_works_in_a_new_django_project(project, empty_database):
    section = GUIDE.read_text().partition("## Background tasks in Django")[2].partition("\n## ")[0]
    commands = [shlex.split(line) for line in re.findall(r"(?m)^    (\S.*)", section)]
    settings, tasks, views = re.findall(r"(?ms)^```python\n(.*?)^```", section)
    database = f"guide_{uuid.uuid4().hex[:8]}"
    project.connect_to(empty_database)
    del project.environment["PGDATABASE"], project.environment["DATABASE_URL"]

    def run(*start):
        [command] = [words for words in commands if words[: len(start)] == list(start)]
        return project.run(*(["-m", "django"] if command[0] == "django-admin" else []), *command[1:])

    run("django-admin", "startproject")
    run("python", "manage.py", "startapp")
    assert ["createdb", "shop"] in commands and '"NAME": "shop"' in settings
    sql(empty_database, f"CREATE DATABASE {database}")
    try:
        project.append("mysite/settings.py", settings.replace('"NAME": "shop"', f'"NAME": "{database}"'))
        project.append("shop/tasks.py", tasks)
        (project.directory / "shop/views.py").write_text(views)
        assert "WARNING" not in run("python", "manage.py", "migrate")
        sign_up = """if True:
            from django.contrib.auth.models import User
            from django.test import Client, RequestFactory
            from shop.views import sign_up
            sign_up(RequestFactory().post("/", {"name": "ann", "email": "ann@example.com"}))
            client = Client(SERVER_NAME="localhost")
            client.force_login(User.objects.create_superuser("root"))
            print(client.get("/admin/pgcursus/queue/default/?state=scheduled").text)"""
        assert "shop.tasks.send_welcome" in project.run("manage.py", "shell", "-c", sign_up)
        sql(
            dsn_with(empty_database, dbname=database), "UPDATE pgcursus_internal.delayed_records SET deliver_at = now()"
        )
        assert "Hello, ann!" in project.run("manage.py", "pgcursus_worker", "--until-empty")
        assert "FAILED AT" in run("python", "manage.py", "pgcursus_queue")
    finally:
        sql(empty_database, f"DROP DATABASE {database} WITH (FORCE)")


def test_a_project_on_sqlite_can_migrate_and_run_its_tests(shop):
    shop.append("settings.py", 'DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}}\n')
    assert "pgcursus.W001" in shop.run("manage.py", "migrate")
    enqueue = ["manage.py", "shell", "-c", "from shop.tasks import echo; echo.enqueue('a')"]
    for command in enqueue, ["manage.py", "pgcursus_worker"]:
        assert 'jobs need PostgreSQL, but database "default" uses sqlite' in shop.run(*command, status=1)
    assert "jobs need PostgreSQL" in shop.run("manage.py", "pgcursus_queue", "list", status=2)

    shop.append("settings.py", 'TASKS = {"default": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"}}')
    shop.append(
        "shop/tests.py",
        """
        from django.contrib.auth.models import User
        from django.test import TransactionTestCase
        from shop.tasks import echo

        class Tests(TransactionTestCase):
            def test_echo(self):
                echo.enqueue("immediately")

            def test_admin(self):
                self.client.force_login(User.objects.create_superuser("ann"))
                self.assertContains(self.client.get("/admin/pgcursus/queue/"), "Jobs need PostgreSQL")
        """,
    )
    shop.run("manage.py", "test", "shop", "--settings=admin_settings")
    assert shop.notes() == ["immediately"]


def test_a_django_task_can_use_a_process_pool(shop):
    shop.append(
        "shop/tasks.py",
        """
        import django, multiprocessing

        def square(number):
            return number * number

        @task
        def squares():
            with multiprocessing.Pool(1, initializer=django.setup) as pool:
                note(pool.map(square, [1, 2, 3]))
        """,
    )
    start_django_worker(shop)
    shop.wait_for(shop.publish("shop.tasks.squares"), "completed")
    assert shop.notes() == ["[1, 4, 9]"]


def test_the_django_worker_reconnects_with_a_new_password(shop, make_cluster):
    cluster = make_cluster()
    rules = cluster.directory / "data/pg_hba.conf"
    rules.write_text("host all shop 127.0.0.1/32 scram-sha-256\n" + rules.read_text())
    sql(cluster.dsn, "CREATE ROLE shop LOGIN SUPERUSER PASSWORD 'token'; SELECT pg_reload_conf()")
    shop.connect_to(cluster.dsn).append("settings.py", 'DATABASES["default"].update(ENGINE="tokens", USER="shop")')
    shop.append("password", "token")
    shop.append(
        "tokens/base.py",
        """
        from django.db.backends.postgresql import base

        class DatabaseWrapper(base.DatabaseWrapper):
            def get_connection_params(self):
                return super().get_connection_params() | {"password": open("password").read()}
        """,
    )
    worker = start_django_worker(shop)
    shop.wait_for(shop.publish("shop.tasks.echo", "before"), "completed")
    shop.append("password", "-renewed")
    sql(cluster.dsn, "ALTER ROLE shop PASSWORD 'token-renewed'")
    sql(cluster.dsn, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'")
    shop.wait_for(shop.publish("shop.tasks.echo", "after"), "completed")
    stop(worker)
    assert "token-renewed" not in shop.log()


@pytest.mark.parametrize("task", ["shop.tasks.function", "shop.tasks.coroutine"])
def test_a_killed_django_task_leaves_no_statement_running(shop, task):
    shop.append(
        "shop/tasks.py",
        """
        from asgiref.sync import sync_to_async

        @task
        def function():
            connection.cursor().execute("SELECT pg_sleep(3600)")

        @task
        async def coroutine():
            await sync_to_async(function.func)()
        """,
    )
    start_django_worker(shop)
    check_statement_ends(shop, task)


def test_concurrent_django_coroutines_share_a_loop_and_leave_no_connections(shop):
    shop.append("settings.py", 'DATABASES["default"]["CONN_MAX_AGE"] = None')
    shop.append(
        "shop/tasks.py",
        """
        import asyncio
        from asgiref.sync import sync_to_async

        started, all_started = [], asyncio.Event()  # which works on one loop only

        @task
        async def count():
            users = await User.objects.acount()
            started.append(users)
            if len(started) == 5:
                all_started.set()
            await all_started.wait()
            note(await sync_to_async(lambda: connection.connection.info.backend_pid)())
        """,
    )
    start_django_worker(shop, "--concurrency=5")
    shop.publish("shop.tasks.count", count=JOBS)
    backends = shop.notes(JOBS)
    assert len(set(backends[:5])) == 5
    wait_until(lambda: not sql(shop.dsn, f"SELECT 1 FROM pg_stat_activity WHERE pid IN ({','.join(backends)})"))


def test_django_tasks_return_their_connections_to_the_pool(shop):
    shop.append("settings.py", 'DATABASES["default"]["OPTIONS"] = {"pool": {"min_size": 1, "max_size": 1}}')
    shop.append(
        "shop/tasks.py",
        """
        @task
        def function():
            note(User.objects.count())

        @task
        async def coroutine():
            note(await User.objects.acount())
        """,
    )
    worker = start_django_worker(shop)
    for task in 2 * ["shop.tasks.function", "shop.tasks.coroutine"]:
        shop.publish(task, count=2)
    assert shop.notes(8) == 8 * ["0"]
    stop(worker)


MANAGE = """
    import os, sys, settings
    from django.conf import settings as django_settings
    from django.core.management import execute_from_command_line

    if __name__ == "__main__":
        os.environ["ORIGIN"] = os.environ.get("ORIGIN", "") + "manage.py"
        os.chdir("shop")
        django_settings.configure(**{name: value for name, value in vars(settings).items() if name.isupper()})
        execute_from_command_line()
    """


@pytest.mark.parametrize(
    "command, options, origin",
    [(["configure.py"], [], "manage.py"), (["-m", "django"], ["--settings", "settings"], "None")],
    ids=["configure", "settings-option"],
)
def test_a_django_task_has_the_start_up_of_the_workers_command(shop, command, options, origin):
    shop.append("configure.py", MANAGE)
    shop.append("shop/tasks.py", "@task\ndef origin():\n    import os\n    print('origin:', os.environ.get('ORIGIN'))")
    shop.run(*command, "migrate", *options)
    shop.start(*command, "pgcursus_worker", *options)
    shop.wait_for(shop.publish("shop.tasks.origin"), "completed")
    assert f"origin: {origin}\n" in shop.log()


def test_a_django_task_is_completed_only_if_it_has_run_and_committed(shop):
    tasks = """
        import functools
        from django.db import transaction

        def plain(function):
            return functools.wraps(function)(lambda: function())

        @task
        @plain
        async def wrapped():
            note("wrapped")

        @task
        def generator():
            yield

        @task
        def leave_open():
            transaction.atomic().__enter__()

        @task
        def write():
            connection.cursor().execute("CREATE TABLE written ()")
        """
    shop.append("shop/tasks.py", tasks)
    start_django_worker(shop)
    assert "is a generator" in shop.wait_for(shop.publish("shop.tasks.generator"), "dead")
    assert "atomic block" in shop.wait_for(shop.publish("shop.tasks.leave_open"), "dead")
    for name in "wrapped", "write":
        shop.wait_for(shop.publish(f"shop.tasks.{name}"), "completed")
    assert shop.notes() == ["wrapped"] and sql(shop.dsn, "SELECT count(*) FROM written") == [["0"]]


def test_a_record_runs_no_task_of_another_queue_and_imports_no_module(shop):
    shop.append("settings.py", 'TASKS["default"]["QUEUES"] = ["default", "staff"]')
    shop.append("shop/tasks.py", '@task(queue_name="staff")\ndef refund():\n    note("refund")')
    shop.append("shop/reset_demo_data.py", 'from .tasks import note; note("script")')
    start_django_worker(shop)
    for name in "shop.tasks.refund", "shop.reset_demo_data.anything":
        shop.wait_for(shop.publish(name), "scheduled")
    assert shop.notes() == []
    shop.wait_for(shop.publish("shop.tasks.refund", queue="staff"), "completed", queue="staff")


def test_the_hooks_schedules_and_options_of_django_tasks(shop):
    hooks = {name: f"shop.tasks.{name}" for name in ("lifespan", "around_enqueue", "around_job")}
    shop.append("settings.py", f'TASKS["default"]["OPTIONS"] |= {hooks}')
    shop.append(
        "shop/tasks.py",
        """
        import asyncio
        from contextlib import asynccontextmanager, contextmanager
        from pgcursus.django import options, schedule

        @asynccontextmanager
        async def lifespan():
            note("start")
            yield
            note("end")

        @contextmanager
        def around_enqueue(jobs):
            jobs[0].headers["user"] = "ann"
            yield

        @contextmanager
        def around_job(job):
            note(job.task, job.headers.get("user"))
            yield

        @schedule("@yearly", arguments={"to": "staff"})
        @task
        async def digest(to="everyone"):
            await echo.aenqueue(to)

        @options(timeout=0.1)
        @task
        async def hang():
            await asyncio.sleep(3600)
        """,
    )
    shop.run("manage.py", "migrate")
    last_run = "(date_trunc('year', now() AT TIME ZONE 'UTC') AT TIME ZONE 'UTC', now())"
    sql(shop.dsn, f"UPDATE pgcursus_internal.schedule_definitions SET (next_run_at, due_at) = {last_run}")
    sql(shop.dsn, DUE_TIMES_CHANGED)
    worker = shop.start("manage.py", "pgcursus_worker")
    assert shop.notes(4) == ["start", "shop.tasks.digest None", "shop.tasks.echo ann", "staff"]
    assert "timed out after 0.1 s" in shop.wait_for(shop.publish("shop.tasks.hang"), "dead")
    stop(worker)
    assert shop.notes()[-1] == "end"
