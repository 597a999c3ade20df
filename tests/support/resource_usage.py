"""The peak memory and the CPU time that an operation takes in a broker and in PostgreSQL, from /proc."""

import contextlib
import dataclasses
import pathlib
import re
import threading


@dataclasses.dataclass
class Usage:
    """The bytes are the growth of the peak private memory; in PostgreSQL, of the process in which it grew most."""

    broker_bytes: int = 0
    broker_seconds: float = 0
    postgres_bytes: int = 0
    postgres_seconds: float = 0


def memory_of(pid):
    text = pathlib.Path(f"/proc/{pid}/status").read_text()
    return {name: int(size) << 10 for name, size in re.findall(r"\n(VmHWM|Rss\w+):\s+(\d+) kB", text)}


def reset_peaks(pids):
    """Returns the private memory of each process."""
    private = {}
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, KeyError):  # the process has exited
            pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
            private[pid] = memory_of(pid)["RssAnon"]
    return private


def largest_growth(pids, before):
    growths = [0]
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, KeyError):
            memory = memory_of(pid)
            growths.append(memory["VmHWM"] - memory["RssShmem"] - memory["RssFile"] - before.get(pid, 0))
    return max(growths)


@contextlib.contextmanager
def measured(broker, cluster):
    """Yields a Usage, which is complete at the end."""
    usage, before, is_over = Usage(), reset_peaks([broker.pid, *cluster.processes()]), threading.Event()

    def sample():
        usage.postgres_bytes = max(usage.postgres_bytes, largest_growth(cluster.processes(), before))

    def keep_sampling():  # the peak of a session is lost when it ends
        while not is_over.wait(0.05):
            sample()

    broker_seconds, postgres_seconds = broker.cpu_seconds(), cluster.cpu_seconds()
    sampler = threading.Thread(target=keep_sampling)
    sampler.start()
    try:
        yield usage
    finally:
        is_over.set()
        sampler.join()
    sample()
    usage.broker_bytes = largest_growth([broker.pid], before)
    usage.broker_seconds = broker.cpu_seconds() - broker_seconds
    usage.postgres_seconds = cluster.cpu_seconds() - postgres_seconds
