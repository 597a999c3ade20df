"""The web application. After the set-up that tasks.py describes, start it with `uvicorn app:app`."""

from fastapi import FastAPI
from pydantic import BaseModel

from tasks import clients, lifespan, ship, shipments

app = FastAPI(lifespan=lifespan)


class Order(BaseModel):
    address: str


@app.post("/orders", status_code=202)
async def create_order(order: Order):
    async with clients.pool.acquire() as db, db.transaction():
        order_id = await db.fetchval("INSERT INTO orders (address) VALUES ($1) RETURNING id", order.address)
        job = await ship.enqueue_async(db, order_id, order.address)  # commits with the order
    return {"order": order_id, "job": job.id}


@app.get("/jobs/{job_id}")
async def get_job(job_id: int):
    async with clients.pool.acquire() as db:
        status = await shipments.job(job_id).status_async(db)
    return {"state": status.state, "attempts": status.attempts}
