"""The application of test_random_tasks.py. Each task misbehaves as its argument `how` says."""

import asyncio
import contextlib
import ctypes
import os
import resource
import signal
import sys
import time

from worker_tasks import limit_memory, main, note

MIB = 2**20
leaked = []

if "PGCURSUS_SLOT" in os.environ:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    limit_memory(spare_mib=150)


def leak():
    while True:
        leaked.append(bytearray(10 * MIB))


FAULTS = {
    "raise": lambda: 1 / 0,
    "exit": lambda: sys.exit(1),
    "exit at once": lambda: os._exit(0),
    "segfault": lambda: ctypes.string_at(0),
    "killed": lambda: os.kill(os.getpid(), signal.SIGKILL),
    "frozen": lambda: os.kill(os.getpid(), signal.SIGSTOP),
    "block": lambda: time.sleep(3600),
    "exhaust memory": leak,
    "kill the worker": lambda: (os.kill(os.getppid(), signal.SIGKILL), time.sleep(3600)),
}


@main.task(name="faulty_function", timeout=1, max_attempts=2)
def faulty_function(name, how, seconds):
    note(name)
    time.sleep(seconds)
    FAULTS[how]()


@main.task(name="faulty_coroutine", timeout=1, max_attempts=2)
async def faulty_coroutine(name, how, seconds):
    note(name)
    await asyncio.sleep(seconds)
    if how == "hang":
        await asyncio.sleep(3600)
    while how == "ignore cancellation":
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(3600)
    FAULTS[how]()


@main.task(name="healthy_function", max_attempts=1)
def healthy_function(name, seconds):
    note(name)
    time.sleep(seconds)
    bytearray(20 * MIB)


@main.task(name="healthy_coroutine", timeout=3, max_attempts=1)
async def healthy_coroutine(name, seconds):
    note(name)
    await asyncio.sleep(seconds)
    bytearray(20 * MIB)


@main.task(name="healthy_blocker", max_attempts=1)
async def healthy_blocker(name, seconds):
    note(name)
    time.sleep(10 * seconds)
