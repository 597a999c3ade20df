"""The messages between the worker and one of its processes. Each is pickled, and follows its length.

A process whose event loop is blocked or has ended cannot begin a job. The worker must then give the job to another
process, without any risk that both run it:

1. The worker sends Offer with a deadline, and then Run with the job.
2. The process reads the offer, sends Begun, and only then reads the clock. After the deadline, it sends Declined.
3. The worker reads the clock, and only then its messages. Without Begun after the deadline, it releases the job.

The timeout starts at Begun. That message precedes the payload, so a job that is too large for its process is charged
for the crash. A process reads one offer per turn of its loop, so the jobs behind a blocking coroutine have not begun.
"""

import dataclasses
import pickle
import select
import socket
from typing import TypeAlias

from ._job import RunningJob
from ._outcome import Outcome
from ._traceback import Frame

LENGTH_BYTES = 8
READ_BYTES = 65536


# ---- to the process


@dataclasses.dataclass(frozen=True)
class Offer:
    """Precedes Run, so that receiving a job is a part of its attempt."""

    receipt: str
    begin_by: float  # on the monotonic clock. After that, the worker may have released the job


@dataclasses.dataclass(frozen=True)
class Run:
    job: RunningJob
    is_coroutine: bool


@dataclasses.dataclass(frozen=True)
class Cancel:
    """Cancels a coroutine."""

    receipt: str


# ---- from the process


@dataclasses.dataclass(frozen=True)
class Ready:
    """The process has loaded the application and entered its lifespan."""


@dataclasses.dataclass(frozen=True)
class Draining:
    """The process wants no more jobs."""


@dataclasses.dataclass(frozen=True)
class Heartbeat:
    """The event loop is running. It is sent only while there are coroutines."""


@dataclasses.dataclass(frozen=True)
class Begun:
    receipt: str


@dataclasses.dataclass(frozen=True)
class Declined:
    """The process does not run the job. It may have sent Begun."""

    receipt: str


@dataclasses.dataclass(frozen=True)
class Acknowledged:
    """The task is acknowledging its job, or has failed to."""

    receipt: str
    is_acknowledged: bool


@dataclasses.dataclass(frozen=True)
class Cancelling:
    """The response to Cancel. Cancelled follows when the coroutine and its work have ended."""

    receipt: str
    frames: list[Frame]  # where the coroutine was waiting


@dataclasses.dataclass(frozen=True)
class Cancelled:
    receipt: str
    was_blocked: bool  # whether the event loop was blocked for most of the attempt


@dataclasses.dataclass(frozen=True)
class Done:
    receipt: str
    outcome: Outcome


Request: TypeAlias = Offer | Run | Cancel
Report: TypeAlias = Ready | Draining | Heartbeat | Begun | Declined | Acknowledged | Cancelling | Cancelled | Done


def encode(message: Request | Report) -> bytes:
    data = pickle.dumps(message)
    return len(data).to_bytes(LENGTH_BYTES, "big") + data


def read_request(source: socket.socket) -> Request | None:
    """For the process. Waits for one whole message, and returns None if the worker has closed the channel."""
    try:
        length = int.from_bytes(read_exactly(source, LENGTH_BYTES), "big")
        request: Request = pickle.loads(read_exactly(source, length))
    except (ConnectionError, EOFError):
        return None
    return request


def read_exactly(source: socket.socket, length: int) -> bytearray:
    data = bytearray()
    while len(data) < length:
        more = source.recv(min(length - len(data), READ_BYTES))
        if not more:
            raise EOFError
        data += more
    return data


class Receiver:
    """For the worker, which must not wait for a process."""

    def __init__(self, source: socket.socket) -> None:
        self.is_closed = False
        self._source = source
        self._buffer = bytearray()
        self._poller = select.poll()
        self._poller.register(source, select.POLLIN)

    def receive(self) -> list[Report]:
        """Returns the messages that have arrived, without waiting."""
        self._fill_buffer()
        messages: list[Report] = []
        while True:
            end = LENGTH_BYTES + int.from_bytes(self._buffer[:LENGTH_BYTES], "big")
            if len(self._buffer) < end:
                return messages
            messages.append(pickle.loads(self._buffer[LENGTH_BYTES:end]))
            del self._buffer[:end]

    def _fill_buffer(self) -> None:
        try:
            while not self.is_closed and self._poller.poll(0):
                data = self._source.recv(READ_BYTES)
                self._buffer += data
                self.is_closed = not data
        except ConnectionError:
            self.is_closed = True
