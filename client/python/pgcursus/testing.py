"""A pytest plugin that runs jobs inside the test's transaction, without a broker or a worker."""

import contextlib
import dataclasses
from collections.abc import Iterator
from typing import Any

import pytest

from ._database import AsyncDatabase, Call, Database, Duration, Row, interval, query, query_async
from ._job import RunningJob, storing_result
from ._outcome import Outcome
from ._queue import Queue
from ._result import Result

_RELAY = "SELECT pgcursus.relay_outbox(clock_timestamp() + %s::interval)"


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
            await self._query(Call(_RELAY, [interval(after)]))
            job = await self._run_next_job()
            if job is None:
                return done
            done.append(job)

    async def _run_next_job(self) -> RunningJob | None:
        for queue in self.queues:
            rows = await self._query(queue._take(1))
            if rows:
                job = queue._running_job(rows[0])
                await self._run_and_settle(queue, job)
                return job
        return None

    async def _run_and_settle(self, queue: Queue, job: RunningJob) -> None:
        try:
            result = await self._run(queue, job)
            if not job.is_acknowledged:
                with storing_result(result):
                    await self._query(job._acknowledgement(result))
        except Exception as error:
            without_backoff = dataclasses.replace(Outcome.of_error(error), delay=0)
            with contextlib.suppress(Exception):  # the task's error may have aborted the transaction
                await self._query(queue._settle(job, without_backoff))
            raise

    async def _query(self, call: Call) -> list[Row]:
        return await query_async(self.db, call.statement, *call.parameters)

    async def _run(self, queue: Queue, job: RunningJob) -> Result | None:
        return await queue._run_async(job)


class JobRunner(AsyncJobRunner):
    """The value of the fixture run_jobs. Its coroutines never suspend, so tasks find no running event loop."""

    def __call__(self, *, after: Duration = 0) -> Any:
        try:
            super().__call__(after=after).send(None)
        except StopIteration as end:
            return end.value

    async def _query(self, call: Call) -> list[Row]:
        return query(self.db, call.statement, *call.parameters)

    async def _run(self, queue: Queue, job: RunningJob) -> Result | None:
        return queue._run(job)


@pytest.fixture
def run_jobs(pgcursus_db: Database, pgcursus_queues: list[Queue]) -> JobRunner:
    """run_jobs(after=0) runs the enqueued jobs in this process and in the test's transaction."""
    return JobRunner(pgcursus_db, pgcursus_queues)


@pytest.fixture
def run_jobs_async(pgcursus_db: AsyncDatabase, pgcursus_queues: list[Queue]) -> AsyncJobRunner:
    """`await run_jobs_async(after=0)` is run_jobs for a test with an asynchronous connection."""
    return AsyncJobRunner(pgcursus_db, pgcursus_queues)


class _DjangoFixtures:
    @pytest.fixture
    def pgcursus_db(self, db: None) -> Iterator[Database]:
        """Django's connection. pytest-django creates a test database only if `db` is among a test's arguments."""
        from django.db import connection

        query(connection, "SELECT pgcursus.set_test_database()")
        yield connection
        if not connection.in_atomic_block:  # the test has committed, and Django empties only its own tables
            query(connection, "SELECT pgcursus.reset_topics()")


class _OtherFixtures:
    @pytest.fixture
    def pgcursus_db(self) -> Database:
        """The test's connection to a test database. Override it."""
        pytest.fail("run_jobs needs pytest-django, or your own fixtures pgcursus_db and pgcursus_queues")


def pytest_configure(config: pytest.Config) -> None:
    has_django = config.pluginmanager.hasplugin("django")
    config.pluginmanager.register(_DjangoFixtures() if has_django else _OtherFixtures())


@pytest.fixture
def pgcursus_queues() -> list[Queue]:
    """The queues that run_jobs works on, by descending priority. Override it unless you use Django."""
    from .django import load_queues

    return load_queues()
