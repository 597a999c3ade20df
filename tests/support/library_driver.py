"""Calls libpgcursus in a process of library_driver.c, which always runs under AddressSanitizer."""

import dataclasses
import fcntl
import functools
import subprocess
import typing

from harness import ROOT, die_with_parent, make

PROGRAM = "build-asan/library-driver"
# In the order of the library's enumerations.
RESULTS = "OK REJECTED INVALID AGAIN TIMEOUT BROKEN NO_MEMORY ABORTED INTERRUPTED END".split()
ACTIONS = "GIVE_UP", "RETRY", "START_OVER"
OUTCOMES = "STORED", "FAILED", "UNKNOWN"
RESET_EARLIEST, RESET_LATEST, RESET_ERROR = range(3)
ANY_PARTITION = -1


class Delivery(typing.NamedTuple):
    outcome: str
    partition: int
    offset: int
    payload: bytes


class Record(typing.NamedTuple):
    topic: str
    partition: int
    offset: int
    payload: bytes


@dataclasses.dataclass
class Failure(Exception):
    """A result other than PGCURSUS_OK."""

    result: str
    is_retryable: bool
    code: str
    text: str
    action: str

    def __str__(self):
        return f"{self.result}: {self.text}"


@functools.cache
def build():
    with open(ROOT / "Makefile") as lock:  # test files run at the same time
        fcntl.flock(lock, fcntl.LOCK_EX)
        make(PROGRAM, SANITIZE=1, COVERAGE=0)


class Library:
    """One session. The attributes collect what the callbacks have reported."""

    def __init__(self):
        build()
        self.deliveries = []
        self.assignment = None  # {(topic, partition)}
        self.state = []  # of the aggregate: the restored snapshot, if any, and the payloads of the later events
        self.has_failed_allocation = False
        self.measured = None  # by the last command that measures something
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, errors="replace")
        self.process = subprocess.Popen([ROOT / PROGRAM], preexec_fn=die_with_parent, **pipes)

    def call(self, command, **arguments):
        """Returns the records that were polled, or raises Failure."""
        words = [f"{name}={value.hex() if isinstance(value, bytes) else value}" for name, value in arguments.items()]
        print(command, *words, file=self.process.stdin, flush=True)
        records = []
        for line in self.process.stdout:
            kind, _, rest = line.rstrip("\n").partition(" ")
            if kind == "done":
                self._finish(*rest.split(" ", 5))
                return records
            if kind == "record":
                topic, partition, offset, payload = rest.split(" ")
                records.append(Record(topic, int(partition), int(offset), bytes.fromhex(payload)))
            else:
                self._note_callback(kind, rest)
        raise AssertionError(f"the driver has exited with status {self.process.wait()} during {command}")

    def _finish(self, result, has_failed_allocation, is_retryable, action, code, text):
        self.has_failed_allocation |= has_failed_allocation == "1"
        if RESULTS[int(result)] != "OK":
            raise Failure(RESULTS[int(result)], is_retryable == "1", code, text, ACTIONS[int(action)])

    def _note_callback(self, kind, text):
        if kind == "delivery":
            outcome, partition, offset, payload = text.split(" ")
            self.deliveries.append(
                Delivery(OUTCOMES[int(outcome)], int(partition), int(offset), bytes.fromhex(payload))
            )
        elif kind == "assignment":
            self.assignment = {(topic, int(number)) for topic, number in (word.split(":") for word in text.split())}
        elif kind == "reset":
            self.state = []
        elif kind == "measured":
            self.measured = int(text)
        elif kind == "restored":
            self.state = [bytes.fromhex(text)]
        else:
            self.state.append(bytes.fromhex(text))

    def produce(self, topic, payload, partition=ANY_PARTITION, **arguments):
        self.call("produce", topic=topic, partition=partition, payload=payload, **arguments)

    def poll(self, max_records=500, timeout_ms=100, **arguments):
        return self.call("poll_consumer", max_records=max_records, timeout_ms=timeout_ms, **arguments)

    def close(self):
        """Fails if the process has leaked memory."""
        self.process.communicate()
        assert self.process.returncode == 0, f"the driver has exited with status {self.process.returncode}"
