"""The adapter through which PyPI's cursus-client reaches a broker."""

import sys

import harness
from deployment import Process

EXAMPLE = harness.ROOT / "examples/cursus"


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
