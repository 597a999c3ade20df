"""Runs pgcursus to completion."""

import os
import subprocess

from harness import CLI, SLOWNESS, wait_until

BENCH = CLI.with_name("pgcursus-bench")
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("PGCURSUS_")}
# No response arrives too late for the CLI.
GENEROUS_TIMEOUT = ("--timeout-ms", "600000")
EXIT_TIMEOUT = 20 * SLOWNESS  # seconds; ends a command that hangs


def command_line(address, *arguments, program=CLI):
    """`address` is None for a command that connects to no broker. `arguments` may replace it, and the timeout."""
    broker = ("-b", address) if address and "-b" not in arguments else ()
    timeout = () if "--timeout-ms" in arguments else GENEROUS_TIMEOUT
    return [program, *broker, *timeout, *map(str, arguments)]


def run(broker, *arguments, data=b""):
    done = subprocess.run(
        command_line(broker.listen, *arguments), input=data, capture_output=True, timeout=EXIT_TIMEOUT, env=ENVIRONMENT
    )
    return done.returncode, done.stdout.decode(), done.stderr.decode(errors="replace")


def completions(broker, *words):
    """The candidates for the last word. Completion offers none if the broker takes over a second, so this waits."""
    return wait_until(lambda: run(broker, "completion", "--words", *words)[1].splitlines(), what="a completion")
