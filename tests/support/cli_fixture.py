"""The `cli` fixture, which runs pgcursus against the shared broker."""

import os
import subprocess

import pytest

from harness import CLI, SANITIZER_REPORT


@pytest.fixture
def cli(broker):
    def run(*arguments, data=b"", address=None, program="pgcursus"):
        done = subprocess.run(
            [os.path.join(os.path.dirname(CLI), program), "-b", address or broker.listen, *map(str, arguments)],
            input=data,
            capture_output=True,
            timeout=180,
            env={k: v for k, v in os.environ.items() if not k.startswith("PGCURSUS_")},
        )
        errors = done.stderr.decode(errors="replace")
        assert not SANITIZER_REPORT.search(errors), errors[:4000]
        return done.returncode, done.stdout, errors

    return run
