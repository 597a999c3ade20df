"""Runs pgcursus in the background."""

import os
import subprocess

import pytest

from harness import CLI, SLOWNESS

ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("PGCURSUS_")}


class BackgroundCommand:
    """A running command whose output goes to files."""

    def __init__(self, folder, address, *arguments, **more):
        self.out, self.errors = folder / f"out-{id(self)}", folder / f"errors-{id(self)}"
        with open(self.out, "wb") as out, open(self.errors, "wb") as errors:
            self.process = subprocess.Popen(
                [CLI, "-b", address, *map(str, arguments)], stdout=out, stderr=errors, env=ENVIRONMENT, **more
            )

    def numbers(self):
        return [int(line) for line in self.out.read_text().splitlines()]

    def end(self, terminate=True):
        if terminate:
            self.process.terminate()
        status = self.process.wait(60 * SLOWNESS)
        return status, self.errors.read_text()


@pytest.fixture
def start(tmp_path):
    started = []

    def run(*arguments, **more):
        started.append(BackgroundCommand(tmp_path, *arguments, **more))
        return started[-1]

    yield run
    for each in started:
        each.process.kill()
        each.process.wait(60)


def feed(producer, numbers):
    producer.process.stdin.write(b"".join(b"%d\n" % number for number in numbers))
    producer.process.stdin.flush()
