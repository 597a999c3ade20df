"""The application of the worker's tests. Its tasks record their starts in the current directory."""

import asyncio
import atexit
import contextlib
import ctypes
import dataclasses
import gc
import multiprocessing
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess
import threading
import time

import psycopg

import pgcursus._listener
import pgcursus._runner
import pgcursus._supervisor
import pgcursus._worker

pgcursus._worker.ERROR_PAUSE_SECONDS = pgcursus._supervisor.START_PAUSE_SECONDS = 0.2
pgcursus._supervisor.CANCEL_SECONDS = 2
pgcursus._supervisor.BLOCKED_SECONDS = 3
if os.path.exists("check-often"):
    pgcursus._worker.DECLARATION_CHECK_SECONDS = 1
if os.path.exists("patient-followers"):
    pgcursus._listener.FOLLOWER_SECONDS = pgcursus._listener.RETRY_SECONDS = 3600


class Queue(pgcursus.Queue):
    def _take(self, *arguments, **options):
        if self is main and os.path.exists("stop-while-taking"):
            signal.raise_signal(signal.SIGTERM)
            os.unlink("stop-while-taking")
        return super()._take(*arguments, **options)


def limit_memory(spare_mib):
    used = int(pathlib.Path("/proc/self/statm").read_text().split()[5]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_DATA, (used + spare_mib * 2**20, resource.RLIM_INFINITY))


async def fail_on_request():
    await wait_for_async("fail")
    os.unlink("failing-lifespan")
    raise OSError("the token service is down")


@contextlib.asynccontextmanager
async def lifespan():
    assert not os.path.exists("broken-lifespan")
    lifespan.loop = asyncio.get_running_loop()
    if os.path.exists("small-processes"):
        limit_memory(spare_mib=4)
    async with asyncio.TaskGroup() as group:
        if os.path.exists("failing-lifespan"):
            threading.Thread(target=time.sleep, args=[3600]).start()
            group.create_task(fail_on_request())
        yield
    print(f"lifespan of {os.getpid()} has ended")


@contextlib.contextmanager
def around_job(job):
    try:
        yield
    except Exception as error:
        print("hook:", job.headers.get("trace"), job.headers.get("raw"), job.scheduled_at, type(error).__name__)
        raise


if os.path.exists("thread"):
    threading.Thread(target=time.sleep, args=[3600]).start()
if os.path.exists("hanging-start") and "PGCURSUS_SLOT" in os.environ:
    os.unlink("hanging-start")
    time.sleep(3600)


def current_dsn():
    return pathlib.Path("dsn").read_text()


urgent = Queue(os.environ["QUEUE"] + ".urgent")
main = Queue(os.environ["QUEUE"], lifespan=lifespan, around_job=around_job)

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
    print(name, "is waiting")
    note(name)
    wait_for("continue")


@main.task(name="store")
def store(name, error=None, commit_after=".", isolation=None):
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        if isolation:
            db.execute(f"SET TRANSACTION ISOLATION LEVEL {isolation}; SELECT")
        block(name)
        db.execute("INSERT INTO results VALUES (%s, %s)", [main.name, pgcursus.current_job().attempt])
        pgcursus.current_job().acknowledge(db)
        wait_for(commit_after)
        if error:
            raise ValueError(error)


@dataclasses.dataclass(frozen=True)
class UnknownAddress(pgcursus.PermanentError):
    reason: str


@main.task(name="fail")
def fail(how):
    note(how)
    if how == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    raise {
        "error": ConnectionError("mail server is down"),
        "unprintable": ValueError("a\0b\udc80c€"),
        "exit": SystemExit(3),
        "permanent": pgcursus.PermanentError("no such address"),
        "frozen": UnknownAddress("no such address"),
        "later": pgcursus.RetryError("rate limit", delay=86400),
        "overdue": pgcursus.RetryError("rate limit", delay=-0.2),
    }[how]


@main.task(name="hang", timeout=0.2)
def hang():
    subprocess.run(["timeout", "3600", "flock", "--shared", "lock", "sleep", "3600"])


main.task(name="block_with_timeout", timeout=3)(block.function)
main.task(name="once", max_attempts=1)(lambda: 1 / 0)
main.task(name="often", max_attempts=6)(lambda: 1 / 0)
main.task(name="slowly", backoff=3600, max_backoff=7200)(lambda: 1 / 0)


@main.task(name="postpone")
def postpone():
    note("postpone")
    raise pgcursus.Postpone(3600 if os.path.exists("continue") else 0.01)


@main.task(name="acknowledge_first")
def acknowledge_first(name):
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
        pgcursus.current_job().acknowledge(db)
    block(name)


@main.task(name="roll_back")
def roll_back(name):
    with psycopg.connect(os.environ["DATABASE_URL"]) as db, db.transaction(force_rollback=True):
        pgcursus.current_job().acknowledge(db)
    block(name)


@main.task(name="forget_commit")
def forget_commit(closes, error=None):
    db = psycopg.connect(os.environ["DATABASE_URL"])
    pgcursus.current_job().acknowledge(db)
    if closes:
        db.close()
    else:
        atexit.register(db.close)
    if error:
        raise ValueError(error)


@main.task(name="until_attempt")
def until_attempt(attempt):
    note("healthy")
    if pgcursus.current_job().attempt < attempt:
        time.sleep(3600)


@main.task(name="kill_worker")
def kill_worker(beside):
    """In its first `beside` attempts, it waits until two other jobs have started as often."""
    attempt = pgcursus.current_job().attempt
    while attempt <= beside and pathlib.Path("started").read_text().count(f"healthy {attempt} ") < 2:
        time.sleep(0.01)
    os.kill(os.getppid(), signal.SIGKILL)
    time.sleep(3600)


@main.task(name="hold_interpreter_lock")
def hold_interpreter_lock(name):
    signal.alarm(600)  # in case the test is interrupted
    note(name)
    re.match("(a+)+$", "a" * 60 + "b")


@main.task(name="statement")
def statement(dsn):
    with psycopg.connect(dsn, autocommit=True) as db:
        note("statement")
        with contextlib.suppress(psycopg.Error):
            db.execute("SELECT pg_sleep(3600)")
        note("continued")


main.task(name="statement_with_timeout", timeout=3, max_attempts=1)(statement.function)


@main.task(name="like_a_script")
def like_a_script(name):
    asyncio.run(asyncio.sleep(0))
    signal.signal(signal.SIGALRM, signal.SIG_DFL)  # works only in the main thread
    assert multiprocessing.get_start_method() == multiprocessing.get_all_start_methods()[0]  # Python's default
    child = multiprocessing.get_context("fork").Process(target=lambda: None)
    child.start()
    child.join()
    with multiprocessing.Pool(1) as pool:
        assert pool.map(abs, [-1]) == [1] and child.exitcode == 0
    note(name)


@main.task(name="leave_alarm", max_attempts=1)
def leave_alarm():
    note("alarm")
    assert signal.alarm(3600) == 0, "the alarm of an earlier job is pending"


# ---- coroutines


async def wait_for_async(file):
    while not os.path.exists(file):
        await asyncio.sleep(0.05)


@main.task(name="wait")
async def wait(name="coroutine"):
    assert asyncio.get_running_loop() is lifespan.loop
    note(name)
    try:
        await wait_for_async("continue")
    except asyncio.CancelledError:
        note("cancelled")
        raise


@main.task(name="wait_in_thread")
async def wait_in_thread(name):
    note(name)
    await asyncio.to_thread(time.sleep, 3600)


@main.task(name="ignore_cancellation")
async def ignore_cancellation(name):
    note(name)
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(3600)


@main.task(name="swallow_cancellation")
async def swallow_cancellation(name):
    note(name)
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(3600)


@main.task(name="block_loop")
async def block_loop(name):
    note(name)
    time.sleep(3600)


@main.task(name="wait_for_subprocess")
async def wait_for_subprocess(name):
    note(name)
    await (await asyncio.create_subprocess_exec("sleep", "3600")).wait()


@main.task(name="leave_task")
async def leave_task(name):
    note(name)
    await asyncio.wait([asyncio.create_task(asyncio.sleep(3600))])


@main.task(name="abandon_thread", max_attempts=1)
async def abandon_thread(name):
    await asyncio.wait_for(asyncio.to_thread(block, name), 0.5)


@main.task(name="abandon_thread_and_postpone")
async def abandon_thread_and_postpone(name):
    with contextlib.suppress(asyncio.TimeoutError):
        await abandon_thread(name)
    raise pgcursus.Postpone(3600)


@main.task(name="postpone_in_group", max_attempts=1)
async def postpone_in_group():
    async with asyncio.TaskGroup():
        raise pgcursus.Postpone(3600)


@main.task(name="frozen_in_group")
async def frozen_in_group():
    async with asyncio.TaskGroup():
        with contextlib.contextmanager(lambda: (yield))():
            raise UnknownAddress("no such address")


@main.task(name="close_loop")
def close_loop():
    asyncio.get_event_loop().close()


@main.task(name="close_loop_and_channel")
def close_loop_and_channel():
    """The worker's next message cannot be sent, but the process is still there for a while."""
    close_loop.function()
    for runner in filter(lambda value: type(value) is pgcursus._runner.Runner, gc.get_objects()):
        runner._worker.shutdown(socket.SHUT_RD)
    atexit.register(time.sleep, 1)


main.task(name="note_once", max_attempts=1)(note.function)
main.task(name="wait_once", max_attempts=1)(wait.function)
for task in (
    wait,
    wait_in_thread,
    wait_for_subprocess,
    leave_task,
    ignore_cancellation,
    swallow_cancellation,
    block_loop,
):
    main.task(name=f"{task.name}_briefly", timeout=0.5, max_attempts=1)(task.function)


@main.task(name="fail_async")
async def fail_async(how):
    await wait_for_async("fail")
    if how == "cancelled":
        raise asyncio.CancelledError
    fail(how)


@main.task(name="store_async")
async def store_async():
    async with await psycopg.AsyncConnection.connect(os.environ["DATABASE_URL"]) as db:
        await db.execute("INSERT INTO results VALUES (%s, %s)", [main.name, pgcursus.current_job().attempt])
        await pgcursus.current_job().acknowledge_async(db)


# ---- faults of processes, and their victims


@main.task(name="block_loop_until", max_attempts=1)
async def block_loop_until(name, file):
    note(name)
    wait_for(file)


@main.task(name="nap", timeout=2, max_attempts=1)
async def nap(name, file):
    note(name)
    await wait_for_async(file)
    await asyncio.sleep(0.2)


@main.task(name="segfault", max_attempts=1)
def segfault():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    ctypes.string_at(0)


main.task(name="abandon_thread_briefly", timeout=1, max_attempts=1)(abandon_thread.function)
main.task(name="wait_briefly_in_decorator", timeout=0.5, max_attempts=1)(lambda name: wait.function(name))
main.task(name="block_loop_in_decorator", timeout=1, max_attempts=1)(lambda name: block_loop.function(name))
main.task(name="block_once", max_attempts=1)(block.function)
main.task(name="hold_interpreter_lock_briefly", timeout=1, max_attempts=1)(hold_interpreter_lock.function)

if os.path.exists("recurring"):
    main.schedule("@yearly", arguments={"name": "recurring"})(note)
