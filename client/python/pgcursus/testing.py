"""A pytest plugin that runs jobs inside the test's transaction, without a broker or a worker."""

import contextlib
import dataclasses
from collections.abc import Iterator
from typing import Any

import pytest

from ._database import AsyncDatabase, Database, Duration, Row, interval, query, query_async
from ._job import Outcome, RunningJob
from ._queue import Queue


@dataclasses.dataclass
class AsyncJobRunner:
    """The value of the fixture run_jobs_async."""

    db: AsyncDatabase
    queues: list[Queue]

    async def __call__(self, *, after: Duration = 0) -> list[RunningJob]:
        """Runs the jobs that are due within `after`, including those that they enqueue, and returns them.

        The first error of a task is raised. Its job then has a failed attempt, and the next call retries it.
        """
        done: list[RunningJob] = []
        while True:
            await self.query("SELECT pgcursus.relay_outbox(clock_timestamp() + %s::interval)", interval(after))
            for queue in self.queues:
                if rows := await self.query(*queue.take(1)):
                    break
            else:
                return done
            job = queue.running_job(rows[0])
            try:
                await self.run(queue, job)
            except Exception as error:
                with contextlib.suppress(Exception):  # the task's error may have aborted the transaction
                    await self.query(*queue.settle(job, dataclasses.replace(Outcome.of(job, error), delay=0)))
                raise
            if not job.is_acknowledged:
                await self.query(*queue.settle(job, Outcome("acknowledge")))
            done.append(job)

    async def query(self, *call: Any) -> list[Row]:
        return await query_async(self.db, *call)

    async def run(self, queue: Queue, job: RunningJob) -> None:
        await queue.run_async(job)


class JobRunner(AsyncJobRunner):
    """The value of the fixture run_jobs. Its coroutines never suspend, so tasks find no running event loop."""

    def __call__(self, *, after: Duration = 0) -> Any:
        try:
            super().__call__(after=after).send(None)
        except StopIteration as end:
            return end.value

    async def query(self, *call: Any) -> list[Row]:
        return query(self.db, *call)

    async def run(self, queue: Queue, job: RunningJob) -> None:
        queue.run(job)


@pytest.fixture
def run_jobs(pgcursus_db: Database, pgcursus_queues: list[Queue]) -> JobRunner:
    """run_jobs(after=0) runs the enqueued jobs in this process and in the test's transaction."""
    return JobRunner(pgcursus_db, pgcursus_queues)


@pytest.fixture
def run_jobs_async(pgcursus_db: AsyncDatabase, pgcursus_queues: list[Queue]) -> AsyncJobRunner:
    """`await run_jobs_async(after=0)` is run_jobs for a test with an asynchronous connection."""
    return AsyncJobRunner(pgcursus_db, pgcursus_queues)


class DjangoFixtures:
    @pytest.fixture
    def pgcursus_db(self, db: None) -> Iterator[Database]:
        """Django's connection. pytest-django creates a test database only if `db` is among a test's arguments."""
        from django.db import connection

        query(connection, "SELECT pgcursus.set_test_database()")
        yield connection
        if not connection.in_atomic_block:  # the test has committed, and Django empties only its own tables
            query(connection, "SELECT pgcursus.reset_topics()")


class OtherFixtures:
    @pytest.fixture
    def pgcursus_db(self) -> Database:
        """The test's connection to a test database. Override it."""
        pytest.fail("run_jobs needs pytest-django, or your own fixtures pgcursus_db and pgcursus_queues")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(DjangoFixtures() if config.pluginmanager.hasplugin("django") else OtherFixtures())


@pytest.fixture
def pgcursus_queues() -> list[Queue]:
    """The queues that run_jobs works on, by descending priority. Override it unless you use Django."""
    from .django import load_queues

    return load_queues()
