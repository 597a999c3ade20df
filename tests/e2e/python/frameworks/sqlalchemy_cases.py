"""Run by test_frameworks.py, in an empty database."""

import pytest
import sqlalchemy
from sqlalchemy.orm import Session, scoped_session, sessionmaker

import pgcursus

engine = sqlalchemy.create_engine("postgresql+psycopg://")
queue = pgcursus.Queue("numbers")
sessions = []


@queue.task
def count_down(number):
    with sessions[-1].begin_nested():
        if number:
            count_down.enqueue(sessions[-1], number - 1)
        pgcursus.current_job().acknowledge(sessions[-1])


@pytest.fixture(scope="session", autouse=True)
def schema():
    with engine.begin() as db:
        pgcursus.install_schema(db)
        db.exec_driver_sql("SELECT pgcursus.set_test_database()")
        queue.create(db)


@pytest.fixture(params=[engine.connect, lambda: Session(engine), lambda: scoped_session(sessionmaker(engine))])
def pgcursus_db(request):
    sessions.append(request.param())
    yield sessions[-1]
    sessions[-1].close()


@pytest.fixture
def pgcursus_queues():
    return [queue]


def test_jobs_and_the_jobs_that_they_enqueue_run_in_the_transaction(pgcursus_db, run_jobs):
    job = count_down.enqueue(pgcursus_db, 2)
    assert len(run_jobs()) == 3
    assert job.status(pgcursus_db).state == "completed"


def test_a_rollback_removes_the_job(pgcursus_db, run_jobs):
    count_down.using(delay=60).enqueue(pgcursus_db, 0)
    pgcursus_db.rollback()
    assert run_jobs(after=60) == []
