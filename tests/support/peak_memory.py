"""A ceiling on a broker's memory."""

import contextlib
import pathlib
import re

from harness import SANITIZED


@contextlib.contextmanager
def growth_below(broker, limit, what=""):
    """Asserts that the broker's peak resident memory grows by less than `limit` bytes."""
    process = pathlib.Path(f"/proc/{broker.pid}")
    (process / "clear_refs").write_text("5")  # resets the peak
    before = broker.resident_bytes()
    yield
    grown = (int(re.search(r"VmHWM:\s+(\d+)", (process / "status").read_text())[1]) << 10) - before
    assert SANITIZED or grown < limit, f"{what} grew by {grown >> 20} MiB"
