"""The options of a worker, and their flags on the command line."""

import argparse
import dataclasses
import math
from collections.abc import Mapping
from typing import Any


@dataclasses.dataclass(frozen=True)
class WorkerOptions:
    """Times are in seconds. add_worker_arguments() describes the fields."""

    queues: str | None = None
    database: str | None = None
    listen_database: str | None = None
    concurrency: int = 1
    max_jobs_per_process: int | None = None
    lease: float = 30
    poll_interval: float = 1
    shutdown_timeout: float = 25
    stall_timeout: float = 60
    until_empty: bool = False

    @classmethod
    def from_arguments(cls, arguments: Mapping[str, Any]) -> "WorkerOptions":
        return cls(**{field.name: arguments[field.name] for field in dataclasses.fields(cls)})


def positive_count(text: str) -> int:
    try:
        count = int(text)
    except ValueError:
        count = 0
    if count < 1:
        raise argparse.ArgumentTypeError(f'invalid value "{text}": expected a positive int')
    return count


def positive_seconds(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        seconds = 0
    if not 0 < seconds < math.inf:
        raise argparse.ArgumentTypeError(f'invalid value "{text}": expected a positive float')
    return seconds


def add_worker_arguments(parser: argparse.ArgumentParser) -> None:
    """Adds all flags but --database, whose default differs in Django."""
    defaults = WorkerOptions()

    def add_count(flag: str, default: int | None, help: str) -> None:
        help = f"{help} ({default or 'no limit'})"
        parser.add_argument(flag, type=positive_count, default=default, metavar="COUNT", help=help)

    def add_seconds(flag: str, default: float, help: str) -> None:
        parser.add_argument(flag, type=positive_seconds, default=default, metavar="SECONDS", help=f"{help} ({default})")

    parser.add_argument("--queues", metavar="NAME,...", help="queues by descending priority (all, as declared)")
    parser.add_argument("--listen-database", metavar="DSN", help="a connection for LISTEN that bypasses a pooler")
    parser.add_argument("--until-empty", action="store_true", help="exit when no job is available or running")
    add_count(
        "--concurrency",
        defaults.concurrency,
        "jobs that run at once; each function has a process, and coroutines share one",
    )
    add_count("--max-jobs-per-process", defaults.max_jobs_per_process, "jobs after which a process is replaced")
    add_seconds("--lease", defaults.lease, "time until the jobs of a dead worker run again")
    add_seconds("--poll-interval", defaults.poll_interval, "time between checks for jobs without a notification")
    add_seconds("--shutdown-timeout", defaults.shutdown_timeout, "time for running jobs to finish after SIGTERM")
    add_seconds(
        "--stall-timeout", defaults.stall_timeout, "time without progress after which the worker exits with status 1"
    )
