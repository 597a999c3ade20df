"""Runs the jobs that the worker holds, and ends them in time. Nothing here waits for the database or for a process.

Times are on the monotonic clock.
"""

import dataclasses
import math
import os
import subprocess
import sys
import time
from argparse import Namespace
from collections.abc import Callable

from . import _watchdog
from ._database import seconds
from ._job import Outcome, RunningJob, log
from ._queue import Queue
from ._slot import Slot

CANCEL_SECONDS = 5  # for a coroutine to end after a timeout, before its process is killed
SHUTDOWN_CANCEL_SECONDS = 1  # likewise, after the shutdown timeout
START_PAUSE_SECONDS = 5  # after a process has failed to start


class Delivery:
    """A job from take() until it is settled."""

    def __init__(self, queue: Queue, job: RunningJob, is_worker_shared: bool) -> None:
        task = queue.find_task(job.task)
        self.queue, self.job = queue, job
        self.timeout = seconds(queue.policy_of(job.task).timeout or queue.timeout)
        self.is_coroutine = task is not None and task.is_coroutine
        # A crash dead-letters only a job that ran alone. A job whose last attempt was shared therefore gets another.
        self.runs_alone = job.attempt >= job.max_attempts + is_worker_shared
        self.is_isolated = False  # the database knows that it runs alone
        self.acknowledged_at = 0.0  # by the task, in a transaction that may still be open; 0: not yet
        self.lease_ends_at = self.extend_at = self.started_at = self.settle_at = 0.0
        self.timeout_at = self.kill_at = math.inf
        self.interruption: Outcome | None = None  # the outcome of a job that the worker is ending
        self.outcome = Outcome("release")


class Supervisor:
    """A job moves from `waiting` to a slot in `running`, and then to `ended`, which the worker empties."""

    def __init__(self, options: Namespace, on_event: Callable[[], None]) -> None:
        self.options, self.on_event = options, on_event
        # A coroutine is cancelled three margins before its lease ends, and any job is killed two margins before. The
        # watchdog acts one margin before.
        self.margin = min(float(options.lease) / 10, 1)
        command = [sys.executable, "-I", "-S", _watchdog.__file__]
        self.watchdog = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, start_new_session=True)
        self.waiting: list[Delivery] = []
        self.running: dict[Slot, dict[str, Delivery]] = {}  # by receipt
        self.ended: list[Delivery] = []
        self.start_at, self.stop_at = (0.0, math.inf)  # when a process may start, and when running jobs are interrupted

    @property
    def is_stopping(self) -> bool:
        return self.stop_at < math.inf

    def running_jobs(self) -> list[Delivery]:
        return [delivery for deliveries in self.running.values() for delivery in deliveries.values()]

    def is_open(self, slot: Slot) -> bool:
        """Whether the process will accept more jobs."""
        is_ending = slot.is_closed or slot.has_send_failed
        return not is_ending and slot.job_count < (self.options.max_jobs_per_process or math.inf)

    def can_run_jobs(self) -> bool:
        may_start = time.monotonic() >= self.start_at
        return any(s.is_ready and self.is_open(s) and (may_start or not jobs) for s, jobs in self.running.items())

    def step(self) -> None:
        """Derives the next actions from the state alone, so it is safe to call at any time."""
        now = time.monotonic()
        for slot in list(self.running):
            self.check(slot, now)
        self.release([each for each in self.waiting if self.is_stopping or now >= each.lease_ends_at - 3 * self.margin])
        self.start_jobs(now)

    def release(self, deliveries: list[Delivery]) -> None:
        self.waiting = [delivery for delivery in self.waiting if delivery not in deliveries]
        self.ended += deliveries

    # ---- starting

    def start_jobs(self, now: float) -> None:
        startable = [delivery for delivery in self.waiting if delivery.is_isolated or not delivery.runs_alone]
        for delivery in startable[:]:
            if (slot := self.choose_slot(delivery)) and self.try_start(delivery, slot, now):
                startable.remove(delivery)
                self.waiting.remove(delivery)
        if self.is_stopping or now < self.start_at:
            return self.release(startable)
        # Each function needs a process, and the coroutines share one. Starting one keeps a core busy.
        kinds = [delivery.is_coroutine for delivery in startable]
        needed = max(kinds.count(False) + any(kinds), not any(map(self.is_open, self.running)))
        starting = sum(not slot.is_ready for slot in self.running)
        try:
            for _ in range(min(needed, os.cpu_count() or 1) - starting):
                self.running[Slot(self.watchdog, self.on_event, self.options.stall_timeout)] = {}
        except OSError as error:
            log.error("could not start a process: %s", error)
            self.start_at = now + START_PAUSE_SECONDS

    def choose_slot(self, delivery: Delivery) -> Slot | None:
        def fits(slot: Slot) -> bool:
            other = next(iter(self.running[slot].values()), None)
            is_free = other is None or (other.is_coroutine and delivery.is_coroutine and not other.interruption)
            return slot.is_ready and self.is_open(slot) and is_free

        # Coroutines join the others, and functions avoid pausing a loop that has open connections.
        rank = lambda slot: (len(self.running[slot]), slot.has_run_coroutines == delivery.is_coroutine)
        return max(filter(fits, self.running), key=rank, default=None)

    def try_start(self, delivery: Delivery, slot: Slot, now: float) -> bool:
        """False if the process is ending and has not received the job."""
        slot.set_deadline(min(slot.deadline or math.inf, delivery.lease_ends_at - self.margin))
        slot.send("run", delivery.job, delivery.is_coroutine)
        if slot.has_send_failed:
            return False
        delivery.started_at, delivery.timeout_at = now, now + delivery.timeout
        self.running[slot][delivery.job.receipt] = delivery
        slot.job_count += 1
        slot.has_run_coroutines |= delivery.is_coroutine
        return True

    # ---- ending

    def check(self, slot: Slot, now: float) -> None:
        has_ended = slot.has_ended()  # first, so that its last messages count
        self.receive(slot, now)
        deliveries, lease_ends_at = self.running[slot], math.inf
        for delivery in deliveries.values():
            # After an acknowledgement, no other worker can take the job unless that is rolled back.
            ends_at = math.inf if delivery.acknowledged_at else delivery.lease_ends_at
            lease_ends_at = min(lease_ends_at, ends_at)
            if not delivery.interruption:
                self.check_limits(slot, delivery, ends_at, now)
            if now >= min(delivery.kill_at, ends_at - 2 * self.margin):
                slot.kill()
        slot.set_deadline(lease_ends_at - self.margin)
        if has_ended:
            self.remove(slot, now)
        elif not deliveries and (self.is_stopping or not self.is_open(slot)):
            slot.close()

    def receive(self, slot: Slot, now: float) -> None:
        for kind, receipt, value in slot.receive():
            if kind == "ready":
                slot.is_ready, slot.kill_at = (True, slot.kill_at if slot.is_closed else math.inf)
            elif kind == "acknowledged" and receipt in self.running[slot]:  # a thread may outlive its job
                self.running[slot][receipt].acknowledged_at = time.monotonic() if value else 0
            elif kind == "done":
                delivery = self.running[slot].pop(receipt)
                delivery.outcome = value
                self.ended.append(delivery)
                if value.action in ("acknowledge", None):
                    log.info("%s succeeded in %.3f s", delivery.job, now - delivery.started_at)
                elif value.action == "postpone":
                    log.info("%s was postponed by %s", delivery.job, value.delay)

    def check_limits(self, slot: Slot, delivery: Delivery, lease_ends_at: float, now: float) -> None:
        if now >= delivery.timeout_at:
            error = f"timed out after {delivery.timeout:g} s"
            log.error("%s %s", delivery.job, error)
            delivery.interruption, grace = Outcome("retry", error), CANCEL_SECONDS
        elif now >= lease_ends_at - (3 if delivery.is_coroutine else 2) * self.margin:
            log.error("%s was interrupted, because its lease was lost or could not be extended", delivery.job)
            delivery.interruption, grace = Outcome("release"), CANCEL_SECONDS
        elif now >= self.stop_at:
            log.warning("%s was interrupted by the shutdown", delivery.job)
            delivery.interruption, grace = Outcome("release"), SHUTDOWN_CANCEL_SECONDS
        else:
            return
        delivery.kill_at = now + grace * delivery.is_coroutine
        if delivery.is_coroutine:
            slot.send("cancel", delivery.job.receipt, delivery.interruption)

    def remove(self, slot: Slot, now: float) -> None:
        slot.remove()
        deliveries = self.running.pop(slot).values()
        error = f"the process ended with exit code {slot.process.returncode}"
        if not slot.is_closed:
            log.error("%s: %s", ", ".join(str(delivery.job) for delivery in deliveries) or "no job was running", error)
        elif slot.is_killed and any(delivery.is_coroutine for delivery in deliveries):
            log.error("killed a process with %d coroutines, because one did not end when cancelled", len(deliveries))
        if not slot.is_ready:  # the application cannot be imported at present
            self.start_at = now + START_PAUSE_SECONDS
        is_innocent = slot.is_killed or (len(deliveries) == 1 and slot.receiver.was_reset)  # or not started
        for delivery in deliveries:
            outcome = delivery.interruption or (Outcome("release") if is_innocent else Outcome("retry", error))
            # Any of the coroutines may have crashed the process or blocked its loop.
            delivery.outcome = dataclasses.replace(outcome, may_be_last=len(deliveries) == 1)
            self.ended.append(delivery)

    def reap_orphans(self) -> None:
        """As the first process of a container, the worker inherits the processes that killed tasks have started."""
        known = {self.watchdog.pid, *(slot.process.pid for slot in self.running)}
        while (child := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)) and child.si_pid not in known:
            os.waitpid(child.si_pid, 0)
