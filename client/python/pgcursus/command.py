"""The command line: `python -m pgcursus worker` and `python -m pgcursus setup`."""

import argparse
import dataclasses
import functools
import importlib
import math
import os
import sys
from collections.abc import Mapping
from typing import Any

import psycopg

from .database import install_schema
from .queue import Queue
from .slot import Loader, configure_logging
from .worker import Options, Worker


def count(text: str) -> int:
    if int(text) < 1:
        raise ValueError
    return int(text)


def seconds(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise ValueError
    return float(text)


def add_worker_arguments(parser: argparse.ArgumentParser) -> None:
    def add(flag: str, type: Any, default: float, help: str) -> None:
        parser.add_argument(flag, type=type, default=default, metavar=type.__name__.upper(), help=f"{help} ({default})")

    parser.add_argument("--queues", metavar="NAME,...", help="queues by descending priority (all, as declared)")
    parser.add_argument("--listen-database", metavar="DSN", help="a connection for LISTEN that bypasses a pooler")
    add("--concurrency", count, 1, "jobs that run at once, each in a process of its own")
    add("--lease", seconds, 30, "time until the jobs of a dead worker run again")
    add("--poll-interval", seconds, 1, "time between checks for jobs without a notification")
    add("--shutdown-timeout", seconds, 25, "time for running jobs to finish after SIGTERM")


def run_worker(load: Loader, arguments: Mapping[str, Any]) -> None:
    declared = {queue.name: queue for queue in load()}
    names = arguments["queues"].split(",") if arguments["queues"] else list(declared)
    for name in names:
        if name not in declared:
            sys.exit(f'unknown queue "{name}": the declared queues are {", ".join(declared)}')
    configure_logging()
    options = Options(**{field.name: arguments[field.name] for field in dataclasses.fields(Options)})
    Worker(load, [declared[name] for name in names], options).run()


def load_queues(modules: list[str]) -> list[Queue]:
    """Imports the modules, and returns the queues among their global variables."""
    queues: dict[str, Queue] = {}
    for module in modules:
        if module.endswith(".py") and os.path.isfile(module):
            sys.exit(f'"{module}" is a file: specify the module, "{module[:-3].replace("/", ".")}"')
        for value in vars(importlib.import_module(module)).values():
            if isinstance(value, Queue) and queues.setdefault(value.name, value) is not value:
                sys.exit(f'queue "{value.name}" is declared twice')
    if not queues:
        sys.exit(f"no pgcursus.Queue found in {', '.join(modules)}")
    return list(queues.values())


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m pgcursus")
    commands = parser.add_subparsers(dest="command", required=True)
    setup = commands.add_parser("setup", help="install the schema if it is missing, and create or update the queues")
    worker = commands.add_parser("worker", help="run jobs until SIGTERM or SIGINT")
    for command in setup, worker:
        command.add_argument("modules", nargs="+", metavar="MODULE", help="a module that declares queues or tasks")
        command.add_argument(
            "--database",
            metavar="DSN",
            default=os.environ.get("DATABASE_URL", ""),
            help="a connection string or URI (DATABASE_URL, or else libpq's variables)",
        )
    add_worker_arguments(worker)
    arguments = parser.parse_args()
    load = functools.partial(load_queues, arguments.modules)
    if arguments.command == "worker":
        return run_worker(load, vars(arguments))
    queues = load()
    try:
        with psycopg.connect(arguments.database, prepare_threshold=None) as db:
            install_schema(db)
            for queue in queues:
                queue.create(db)
    except psycopg.Error as error:
        sys.exit(f"setup failed: {error}")
