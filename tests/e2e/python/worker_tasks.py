"""The application of test_worker.py. Its tasks record their starts in the current directory."""

import os
import pathlib
import signal
import subprocess
import time

import psycopg

import pgcursus.worker

pgcursus.worker.ERROR_PAUSE_SECONDS = 0.2


class Queue(pgcursus.Queue):
    def take(self, *arguments):
        jobs = super().take(*arguments)
        if jobs and os.path.exists("stop-while-taking"):
            signal.raise_signal(signal.SIGTERM)
        return jobs


urgent = Queue(os.environ["QUEUE"] + ".urgent")
main = Queue(os.environ["QUEUE"])

if os.path.exists("broken-deployment"):
    pathlib.Path("import-failed").touch()
    raise ImportError("broken deployment")


@main.task(name="note")
def note(name):
    with open("started", "a") as file:
        print(name, pgcursus.current_job().attempt, os.getpid(), file=file)


urgent.task(name="note")(note.function)


def wait_for(file):
    while not os.path.exists(file):
        time.sleep(0.01)


@main.task(name="block")
def block(name):
    note(name)
    wait_for("continue")


@main.task(name="store")
def store(name, error=None, commit_after="."):
    block(name)
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        db.execute("INSERT INTO results VALUES (%s, %s)", [main.name, pgcursus.current_job().attempt])
        pgcursus.current_job().acknowledge(db)
        wait_for(commit_after)
        if error:
            raise ValueError(error)


@main.task(name="fail")
def fail(how):
    note(how)
    if how == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    raise {
        "error": ConnectionError("mail server is down"),
        "unprintable": ValueError("a\0b\udc80c"),
        "exit": SystemExit(3),
        "permanent": pgcursus.PermanentError("no such address"),
        "later": pgcursus.RetryError("rate limit", delay=86400),
    }[how]


@main.task(name="hang", timeout=0.2)
def hang():
    subprocess.run(["flock", "--shared", "lock", "sleep", "3600"])


@main.task(name="coroutine")
async def coroutine():
    note("coroutine")
