"""The messages between the worker and one of its processes. Each is pickled, and follows its length."""

import dataclasses
import pickle
import select
import socket
from typing import TypeAlias

from ._job import RunningJob
from ._outcome import Outcome

LENGTH_BYTES = 8
READ_BYTES = 65536


# ---- to the process


@dataclasses.dataclass(frozen=True)
class Run:
    job: RunningJob
    is_coroutine: bool


@dataclasses.dataclass(frozen=True)
class Cancel:
    """Cancels a coroutine, which then ends with `outcome`."""

    receipt: str
    outcome: Outcome


# ---- from the process


@dataclasses.dataclass(frozen=True)
class Ready:
    """The process has loaded the application and entered its lifespan."""


@dataclasses.dataclass(frozen=True)
class Acknowledged:
    """The task is acknowledging its job, or has failed to."""

    receipt: str
    is_acknowledged: bool


@dataclasses.dataclass(frozen=True)
class Done:
    receipt: str
    outcome: Outcome


Message: TypeAlias = Run | Cancel | Ready | Acknowledged | Done


def encode(message: Message) -> bytes:
    data = pickle.dumps(message)
    return len(data).to_bytes(LENGTH_BYTES, "big") + data


class Receiver:
    def __init__(self, source: socket.socket) -> None:
        self.is_closed = False
        self.was_reset = False  # the other end has closed without reading all of our messages
        self._source = source
        self._buffer = bytearray()
        self._poller = select.poll()
        self._poller.register(source, select.POLLIN)

    def receive(self) -> list[Message]:
        """Returns the messages that have arrived, without waiting."""
        self._fill_buffer()
        messages: list[Message] = []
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
            self.was_reset = True
