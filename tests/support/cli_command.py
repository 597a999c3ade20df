"""Runs pgcursus to completion."""

import os
import subprocess

from harness import CLI

ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("PGCURSUS_")}


def run(broker, *arguments, data=b""):
    done = subprocess.run(
        [CLI, "-b", broker.listen, *map(str, arguments)], input=data, capture_output=True, timeout=180, env=ENVIRONMENT
    )
    return done.returncode, done.stdout.decode(), done.stderr.decode(errors="replace")
