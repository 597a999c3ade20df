"""The application of test_job_history.py. Its tasks record their starts as those of worker_tasks.py do."""

import os

import psycopg
from worker_tasks import block, fail, note, wait_for_async

import pgcursus

queue = pgcursus.Queue(os.environ["QUEUE"])

VALUES = {
    "small": {"total": 7},
    "none": None,
    "largest": "é" * (2**19 - 1),
    "set": {1},
    "expanding": [1e300] * 4000,  # jsonb writes out all digits
}


@queue.task(name="give", store_result=True)
def give(name):
    block.function(name)
    return VALUES[name]


@queue.task(name="give_async", store_result=True)
async def give_async(name):
    note.function(name)
    await wait_for_async("continue")
    return VALUES[name]


queue.task(name="discard_async")(give_async.function)


@queue.task(name="store", store_result=True)
def store(name):
    note.function(name)
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        db.execute("INSERT INTO results VALUES (%s, %s)", [queue.name, pgcursus.current_job().attempt])
        pgcursus.current_job().acknowledge(db, result=VALUES[name])


queue.task(name="block")(block.function)
queue.task(name="block_briefly", timeout=0.2, max_attempts=2)(block.function)
queue.task(name="fail", max_attempts=2)(fail.function)
