"""These tests need no worker. DATABASE_URL names a database for tests."""

import os
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import asyncpg
import httpx
import pgcursus
import psycopg
import pytest

from app import app
from tasks import clients, shipments

pytestmark = pytest.mark.anyio


@pytest.fixture
def anyio_backend():
    """Otherwise the tests would also run on Trio, if it is installed."""
    return "asyncio"


@pytest.fixture(scope="session", autouse=True)
def schema():
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        db.execute(Path(__file__).with_name("orders.sql").read_text())
        pgcursus.install_schema(db)
        db.execute("SELECT pgcursus.set_test_database()")
        shipments.create(db)


@pytest.fixture
async def pgcursus_db():
    """The application, its task and run_jobs_async share one transaction, which is rolled back."""
    db = await asyncpg.connect(os.environ["DATABASE_URL"])
    await db.transaction().start()
    clients.pool = SimpleNamespace(acquire=lambda: nullcontext(db))
    yield db
    await db.close()


@pytest.fixture
def pgcursus_queues():
    return [shipments]


@pytest.fixture
def carrier():
    """Responds to the requests of the task."""
    respond = mock.Mock(return_value=httpx.Response(201, json={"id": "P1"}))
    clients.carrier = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="http://carrier")
    return respond


@pytest.fixture
def client(pgcursus_db):
    return httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop")


async def test_an_order_is_shipped(client, carrier, run_jobs_async, pgcursus_db):
    job = (await client.post("/orders", json={"address": "1 Main Street"})).json()["job"]
    await run_jobs_async()
    assert (await client.get(f"/jobs/{job}")).json()["state"] == "completed"
    assert await pgcursus_db.fetchval("SELECT parcel FROM orders") == "P1"


async def test_a_failure_of_the_carrier_is_retried(client, carrier, run_jobs_async):
    carrier.side_effect = [httpx.Response(503), carrier.return_value]
    await client.post("/orders", json={"address": "1 Main Street"})
    with pytest.raises(httpx.HTTPStatusError):
        await run_jobs_async()
    assert [job.attempt for job in await run_jobs_async()] == [2]
