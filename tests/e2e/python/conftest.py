"""The application of the worker's tests. Its role may only read and write."""

import psycopg
import pytest
from worker_app import Application

from harness import sql


@pytest.fixture(scope="session")
def worker_role(cluster, shared):
    sql(shared.dsn, "CREATE ROLE worker LOGIN IN ROLE pgcursus_reader, pgcursus_writer")


@pytest.fixture
def make_app(worker_role, new_name, tmp_path):
    """make_app(dsn) returns an Application, whose workers end with the test."""
    apps = []

    def make(dsn):
        sql(dsn, "CREATE TABLE IF NOT EXISTS results (queue text, attempt int); GRANT ALL ON results TO worker")
        apps.append(Application(dsn, psycopg.connect(dsn, autocommit=True), new_name(), tmp_path))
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
