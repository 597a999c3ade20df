"""Runs pgcursus in the background."""

import subprocess

import pytest

from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line
from harness import CLI, SLOWNESS


class BackgroundCommand:
    """A running command whose output goes to files."""

    def __init__(self, folder, address, *arguments, program=CLI, **more):
        self.out, self.errors = folder / f"out-{id(self)}", folder / f"errors-{id(self)}"
        with open(self.out, "wb") as out, open(self.errors, "wb") as errors:
            self.process = subprocess.Popen(
                command_line(address, *arguments, program=program), stdout=out, stderr=errors, env=ENVIRONMENT, **more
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
        each.process.wait(EXIT_TIMEOUT)


def feed(producer, numbers):
    producer.process.stdin.write(b"".join(b"%d\n" % number for number in numbers))
    producer.process.stdin.flush()
