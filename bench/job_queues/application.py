"""The same tasks for pgcursus and for Procrastinate, whichever LIBRARY names. See bench/jobs.

As a script, it reads lines of JSON with a task, a number of jobs and their arguments, and enqueues each line's jobs in
one statement. It sets the argument `sent` of the timed tasks.
"""

import asyncio
import json
import os
import sys
import time


def note(value):
    with open(os.environ["NOTES"], "a") as file:
        file.write(f"{value}\n")


def function():
    pass


async def coroutine():
    pass


def timed_function(sent, seconds=0):
    note(time.monotonic() - sent)
    time.sleep(seconds)


async def timed_coroutine(sent, seconds=0):
    note(time.monotonic() - sent)
    await asyncio.sleep(seconds)


FUNCTIONS = function, coroutine, timed_function, timed_coroutine

if os.environ["LIBRARY"] == "procrastinate":
    import procrastinate

    app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=os.environ["DATABASE_URL"]))
    tasks = {each.__name__: app.task(name=each.__name__)(each) for each in FUNCTIONS}
    connect = app.open

    def enqueue(_, task, jobs):
        task.batch_defer(*jobs)

else:
    import psycopg

    import pgcursus

    queue = pgcursus.Queue("jobs")
    tasks = {each.__name__: queue.task(name=each.__name__)(each) for each in FUNCTIONS}

    def connect():
        return psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)

    def enqueue(db, task, jobs):
        queue.enqueue_many(db, [task.prepare(**arguments) for arguments in jobs])


if __name__ == "__main__":
    with connect() as db:
        for line in sys.stdin:
            name, count, arguments = json.loads(line)
            if name.startswith("timed_"):
                arguments["sent"] = time.monotonic()
            enqueue(db, tasks[name], [arguments] * count)
