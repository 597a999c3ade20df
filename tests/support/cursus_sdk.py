"""An environment with cursus-client, and the adapter through which it reaches a broker."""

import sys

import pytest

import harness
import python_environment
from deployment import Process

EXAMPLE = harness.ROOT / "examples/cursus"
FOLDER = harness.BUILD / f"cursus-client-{python_environment.PYTHON}"
PYTHON = FOLDER / "bin/python"


def download():
    """Downloads the packages, unless FOLDER has them. Returns False if the package index is unreachable."""
    return python_environment.create(FOLDER, EXAMPLE / "requirements.txt")


def install():
    """Makes `cursus` importable, or skips the test."""
    if not download():
        pytest.skip("cannot install cursus-client: the package index is unreachable")
    sys.path.insert(0, str(FOLDER / "lib" / python_environment.PYTHON / "site-packages"))


class Adapter(Process):
    def __init__(self, broker_address, directory, *options, **more):
        port = harness.free_port()
        self.address = f"127.0.0.1:{port}"
        # With -S, only the standard library can be imported.
        command = [sys.executable, "-S", EXAMPLE / "adapter.py", f"--broker={broker_address}", f"--port={port}"]
        super().__init__([*command, *options], directory / f"adapter-{port}.log", **more)
        harness.wait_until(lambda: "listening" in self.log_text(), 60 * harness.SLOWNESS, what="the adapter")

    def __exit__(self, *_):
        super().__exit__()
        print(self.log_text())
        assert "Traceback" not in self.log_text()
