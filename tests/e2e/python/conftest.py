"""The application of the worker's tests. Its role may only read and write."""

import psycopg
import pytest
from worker_app import Application, compile_package

from harness import sql


@pytest.fixture(scope="module")
def worker_role(cluster, shared):
    sql(shared.dsn, "CREATE ROLE worker LOGIN IN ROLE pgcursus_reader, pgcursus_writer")


@pytest.fixture(scope="module")
def package_directory(tmp_path_factory):
    return compile_package(tmp_path_factory.mktemp("package"))


@pytest.fixture
def make_app(worker_role, package_directory, new_name, tmp_path):
    """make_app(dsn) returns an Application, whose workers end with the test."""
    apps = []

    def make(dsn):
        sql(dsn, "CREATE TABLE IF NOT EXISTS results (queue text, attempt int); GRANT ALL ON results TO worker")
        apps.append(Application(dsn, psycopg.connect(dsn, autocommit=True), new_name(), tmp_path, package_directory))
        return apps[-1]

    yield make
    for app in apps:
        for worker in app.workers:
            worker.kill()
            worker.wait()
        app.db.close()
        print(app.log())


@pytest.fixture
def app(make_app, shared, broker):
    return make_app(shared.dsn)
