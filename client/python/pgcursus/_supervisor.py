"""Runs the jobs that the worker holds, and ends them in time. Nothing here waits for the database or for a process.

Times are on the monotonic clock. docs/internals/python-worker.md lists the deadlines.
"""

import dataclasses
import os
import time
from collections.abc import Callable

from . import _channel
from ._delivery import Delivery, Interruption, Isolation, Settlement
from ._job import log
from ._options import WorkerOptions
from ._outcome import Action, Outcome
from ._slot import Slot, SlotState
from ._watchdog import Watchdog

CANCEL_SECONDS = 5  # for a coroutine to end after a timeout, before its process is killed
SHUTDOWN_CANCEL_SECONDS = 1  # likewise, after the shutdown timeout
START_PAUSE_SECONDS = 5  # after a process has failed to start


@dataclasses.dataclass(frozen=True)
class LeaseMargins:
    """How many seconds before the end of its lease a job is ended, so that it never runs in two places."""

    cancel: float  # a coroutine is cancelled, and a job that has not started is released
    kill: float  # the worker kills the process
    watchdog: float  # the watchdog kills it

    @classmethod
    def of(cls, lease: float) -> "LeaseMargins":
        step = min(lease / 10, 1)
        return cls(cancel=3 * step, kill=2 * step, watchdog=step)


class Supervisor:
    """A job moves from `waiting` to one of the `slots`, and then to `ended`, which the worker empties."""

    def __init__(self, options: WorkerOptions, on_event: Callable[[], None]) -> None:
        self.margins = LeaseMargins.of(options.lease)
        self.watchdog = Watchdog()
        self.waiting: list[Delivery] = []
        self.slots: list[Slot] = []
        self.ended: list[Settlement] = []
        self.stop_at: float | None = None  # during the shutdown: when the running jobs are interrupted
        self._options = options
        self._on_event = on_event
        self._start_failed_at: float | None = None  # when a process last failed to start

    @property
    def is_stopping(self) -> bool:
        return self.stop_at is not None

    def running_jobs(self) -> list[Delivery]:
        return [delivery for slot in self.slots for delivery in slot.deliveries.values()]

    def held_jobs(self) -> list[Delivery]:
        return self.waiting + self.running_jobs()

    def can_run_jobs(self) -> bool:
        ready = [slot for slot in self.slots if slot.state is SlotState.READY]
        if self._may_start_process(time.monotonic()):
            return bool(ready)
        return any(not slot.deliveries for slot in ready)

    def step(self) -> None:
        """Derives the next actions from the state alone, so it is safe to call at any time."""
        now = time.monotonic()
        for slot in list(self.slots):
            self._check_slot(slot, now)
        for delivery in list(self.waiting):
            if self.is_stopping or now >= delivery.lease.ends_at - self.margins.cancel:
                self._release(delivery)
        self._start_jobs(now)

    def note_lost_lease(self, delivery: Delivery) -> None:
        """The next step ends the job, unless its own acknowledgement has ended the lease."""
        margin = self.margins.cancel if delivery in self.waiting else self._interruption_margin(delivery)
        delivery.lease.is_lost = True
        delivery.lease.ends_at = min(delivery.lease.ends_at, time.monotonic() + margin)

    def reap_orphans(self) -> None:
        """As the first process of a container, the worker inherits the processes that killed tasks have started."""
        known = {self.watchdog.process.pid, *(slot.process.pid for slot in self.slots)}
        while True:
            child = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            if child is None or child.si_pid in known:
                return
            os.waitpid(child.si_pid, 0)

    # ---- starting

    def _start_jobs(self, now: float) -> None:
        without_slot = []
        for delivery in list(self.waiting):
            if delivery.isolation is Isolation.WANTED:
                continue
            slot = self._choose_slot(delivery)
            if slot is None or not self._try_start(delivery, slot, now):
                without_slot.append(delivery)
        if not self.is_stopping and self._may_start_process(now):
            self._start_processes(without_slot, now)
        else:
            for delivery in without_slot:
                self._release(delivery)

    def _choose_slot(self, delivery: Delivery) -> Slot | None:
        def rank(slot: Slot) -> tuple[int, bool]:
            """Coroutines join the others, and functions avoid pausing a loop that has open connections."""
            return (len(slot.deliveries), slot.has_run_coroutines == delivery.is_coroutine)

        return max((slot for slot in self.slots if has_room(slot, delivery)), key=rank, default=None)

    def _try_start(self, delivery: Delivery, slot: Slot, now: float) -> bool:
        """Returns False if the process is ending, and has not received the job."""
        slot.deliveries[delivery.job.receipt] = delivery
        self._inform_watchdog(slot)
        if not slot.send(_channel.Run(delivery.job, delivery.is_coroutine)):
            del slot.deliveries[delivery.job.receipt]
            return False
        self.waiting.remove(delivery)
        delivery.started_at = now
        if delivery.is_coroutine:
            slot.has_run_coroutines = True
        slot.job_count += 1
        if slot.job_count == self._options.max_jobs_per_process:
            slot.drain()
        return True

    def _may_start_process(self, now: float) -> bool:
        return self._start_failed_at is None or now >= self._start_failed_at + START_PAUSE_SECONDS

    def _start_processes(self, deliveries: list[Delivery], now: float) -> None:
        """Each function needs a process, and the coroutines share one. One process is kept in advance."""
        needed = len([delivery for delivery in deliveries if not delivery.is_coroutine])
        if any(delivery.is_coroutine for delivery in deliveries):
            needed += 1
        if needed == 0 and not any(slot.is_open for slot in self.slots):
            needed = 1
        if needed == 0:
            return
        at_once = min(needed, os.cpu_count() or 1)  # starting a process keeps a core busy
        starting = len([slot for slot in self.slots if not slot.was_ready])
        try:
            for _ in range(at_once - starting):
                self.slots.append(Slot(self.watchdog, self._on_event, self._options.stall_timeout))
        except OSError as error:
            log.error("could not start a process: %s", error)
            self._start_failed_at = now

    def _release(self, delivery: Delivery) -> None:
        self.waiting.remove(delivery)
        self._end(delivery, Outcome(Action.RELEASE))

    # ---- running

    def _check_slot(self, slot: Slot, now: float) -> None:
        has_ended = slot.has_ended()  # first, so that its last messages count
        for message in slot.receive():
            self._handle(slot, message, now)
        for delivery in slot.deliveries.values():
            if delivery.interruption is None:
                self._check_limits(slot, delivery, now)
            if self._must_kill(delivery, now):
                slot.kill()
        self._inform_watchdog(slot)
        if has_ended:
            self._remove(slot, now)
        elif not slot.deliveries and (self.is_stopping or not slot.is_open):
            slot.close()

    def _handle(self, slot: Slot, message: _channel.Message, now: float) -> None:
        match message:
            case _channel.Ready():
                slot.set_ready()
            case _channel.Acknowledged(receipt, is_acknowledged):
                if receipt in slot.deliveries:  # a thread may outlive its job
                    slot.deliveries[receipt].acknowledged_at = time.monotonic() if is_acknowledged else None
            case _channel.Done(receipt, outcome):
                delivery = slot.deliveries.pop(receipt)
                assert delivery.started_at is not None
                if outcome.action in (Action.ACKNOWLEDGE, Action.NONE):
                    log.info("%s succeeded in %.3f s", delivery.job, now - delivery.started_at)
                elif outcome.action is Action.POSTPONE:
                    log.info("%s was postponed by %s", delivery.job, outcome.delay)
                self._end(delivery, outcome)

    def _inform_watchdog(self, slot: Slot) -> None:
        ends = [delivery.must_end_by for delivery in slot.deliveries.values() if delivery.must_end_by is not None]
        deadline = min(ends) - self.margins.watchdog if ends else None
        self.watchdog.watch(slot.process.pid, deadline)

    # ---- ending

    def _check_limits(self, slot: Slot, delivery: Delivery, now: float) -> None:
        assert delivery.started_at is not None
        if now >= delivery.started_at + delivery.timeout:
            error = f"timed out after {delivery.timeout:g} s"
            log.error("%s %s", delivery.job, error)
            interrupt(slot, delivery, Outcome(Action.RETRY, error), CANCEL_SECONDS)
        elif is_lease_ending(delivery, now + self._interruption_margin(delivery)):
            log.error("%s was interrupted, because its lease was lost or could not be extended", delivery.job)
            interrupt(slot, delivery, Outcome(Action.RELEASE), CANCEL_SECONDS)
        elif self.stop_at is not None and now >= self.stop_at:
            log.warning("%s was interrupted by the shutdown", delivery.job)
            interrupt(slot, delivery, Outcome(Action.RELEASE), SHUTDOWN_CANCEL_SECONDS)

    def _interruption_margin(self, delivery: Delivery) -> float:
        return self.margins.cancel if delivery.is_coroutine else self.margins.kill

    def _must_kill(self, delivery: Delivery, now: float) -> bool:
        if delivery.interruption is not None and now >= delivery.interruption.kill_at:
            return True
        return is_lease_ending(delivery, now + self.margins.kill)

    def _remove(self, slot: Slot, now: float) -> None:
        slot.remove()
        self.slots.remove(slot)
        deliveries = list(slot.deliveries.values())
        error = f"the process ended with exit code {slot.process.returncode}"
        is_killed = slot.state is SlotState.KILLED
        if is_killed and any(delivery.is_coroutine for delivery in deliveries):
            log.error("killed a process with %d coroutines, because one did not end when cancelled", len(deliveries))
        elif slot.state not in (SlotState.EXITING, SlotState.KILLED):
            jobs = ", ".join(str(delivery.job) for delivery in deliveries)
            log.error("%s: %s", jobs or "no job was running", error)
        if not slot.was_ready:  # the application cannot be imported at present
            self._start_failed_at = now

        is_unread = len(deliveries) == 1 and slot.receiver.was_reset
        for delivery in deliveries:
            if delivery.interruption is not None:
                outcome = delivery.interruption.outcome
            elif is_killed or is_unread:
                outcome = Outcome(Action.RELEASE)
            else:
                outcome = Outcome(Action.RETRY, error)
            # Any of the coroutines may have crashed the process or blocked its loop.
            self._end(delivery, dataclasses.replace(outcome, may_be_last=len(deliveries) == 1))

    def _end(self, delivery: Delivery, outcome: Outcome) -> None:
        self.ended.append(Settlement(delivery, outcome, due_at=time.monotonic()))


def has_room(slot: Slot, delivery: Delivery) -> bool:
    if slot.state is not SlotState.READY:
        return False
    if not slot.deliveries:
        return True
    oldest = next(iter(slot.deliveries.values()))
    return delivery.is_coroutine and oldest.is_coroutine and oldest.interruption is None


def is_lease_ending(delivery: Delivery, by: float) -> bool:
    return delivery.must_end_by is not None and delivery.must_end_by <= by


def interrupt(slot: Slot, delivery: Delivery, outcome: Outcome, cancel_seconds: float) -> None:
    """A coroutine has `cancel_seconds` to end. A function can only be killed."""
    if delivery.is_coroutine:
        delivery.interruption = Interruption(outcome, kill_at=time.monotonic() + cancel_seconds)
        slot.send(_channel.Cancel(delivery.job.receipt, outcome))
    else:
        delivery.interruption = Interruption(outcome, kill_at=time.monotonic())
        slot.kill()
