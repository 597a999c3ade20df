"""The `cli` fixture, which runs pgcursus against the shared broker."""

import subprocess

import pytest

from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line
from harness import CLI, SANITIZER_REPORT


@pytest.fixture
def cli(broker):
    def run(*arguments, data=b"", address=None, program="pgcursus"):
        done = subprocess.run(
            command_line(address or broker.listen, *arguments, program=CLI.with_name(program)),
            input=data,
            capture_output=True,
            timeout=EXIT_TIMEOUT,
            env=ENVIRONMENT,
        )
        errors = done.stderr.decode(errors="replace")
        assert not SANITIZER_REPORT.search(errors), errors[:4000]
        return done.returncode, done.stdout, errors

    return run
