"""The queue and its task. DATABASE_URL names the database, and CARRIER_URL the HTTP API that ships orders.

    psql "$DATABASE_URL" -f orders.sql
    python -m pgcursus setup tasks
    python -m pgcursus worker tasks --concurrency 20
"""

import os
from contextlib import asynccontextmanager
from types import SimpleNamespace

import asyncpg
import httpx
import pgcursus

from tracing import around_enqueue, around_job

clients = SimpleNamespace()


@asynccontextmanager
async def lifespan(app=None):
    """Opens the clients once for each process, of the web application or of a worker."""
    async with (
        asyncpg.create_pool(os.environ["DATABASE_URL"], min_size=1) as clients.pool,
        httpx.AsyncClient(base_url=os.environ["CARRIER_URL"], timeout=30) as clients.carrier,
    ):
        yield


shipments = pgcursus.Queue("shipments", lifespan=lifespan, around_enqueue=around_enqueue, around_job=around_job)


@shipments.task(timeout=60)
async def ship(order_id: int, address: str) -> None:
    # A job can run again after this request, so the carrier needs a key to recognize it.
    response = await clients.carrier.post("/parcels", json={"to": address}, headers={"Idempotency-Key": str(order_id)})
    parcel = response.raise_for_status().json()["id"]
    async with clients.pool.acquire() as db, db.transaction():
        await db.execute("UPDATE orders SET parcel = $1 WHERE id = $2", parcel, order_id)
        await pgcursus.current_job().acknowledge_async(db)  # commits with the update
