"""Messages between the worker and one of its processes: pickled tuples, each after its length.

To the process:    ("run", RunningJob, whether the task is a coroutine function)
                   ("cancel", receipt, the Outcome to report)
From the process:  ("ready", None, None)
                   ("acknowledged", receipt, RunningJob.is_acknowledged)
                   ("done", receipt, Outcome)
"""

import pickle
import select
import socket
from typing import Any

LENGTH_BYTES = 8


def encode(*message: object) -> bytes:
    data = pickle.dumps(message)
    return len(data).to_bytes(LENGTH_BYTES, "big") + data


class Receiver:
    def __init__(self, source: socket.socket) -> None:
        self.source, self.buffer, self.is_closed = source, bytearray(), False
        self.poller = select.poll()
        self.poller.register(source, select.POLLIN)
        self.was_reset = False  # the other end has closed without reading all of our messages

    def receive(self) -> list[tuple[Any, ...]]:
        """Returns the messages that have arrived, without waiting."""
        try:
            while not self.is_closed and self.poller.poll(0):
                self.buffer += (data := self.source.recv(65536))
                self.is_closed = not data
        except ConnectionError:
            self.is_closed = self.was_reset = True
        messages = []
        while len(self.buffer) >= (end := LENGTH_BYTES + int.from_bytes(self.buffer[:LENGTH_BYTES], "big")):
            messages.append(pickle.loads(self.buffer[LENGTH_BYTES:end]))
            del self.buffer[:end]
        return messages
