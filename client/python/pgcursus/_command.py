"""The command line: `python -m pgcursus worker` and `python -m pgcursus setup`."""

import argparse
import asyncio
import contextlib
import faulthandler
import importlib
import logging
import math
import multiprocessing
import os
import sys
from collections.abc import Callable, Mapping
from typing import Any, NoReturn

from . import _runner
from ._connection import Connector, connector, redacted
from ._database import install_schema
from ._job import log
from ._queue import Queue
from ._slot import EXIT_SECONDS, SLOT_VARIABLE
from ._worker import Worker


def positive(kind: type, text: str) -> Any:
    with contextlib.suppress(ValueError):
        if 0 < kind(text) < math.inf:
            return kind(text)
    raise argparse.ArgumentTypeError(f'invalid value "{text}": expected a positive {kind.__name__}')


def add_worker_arguments(parser: argparse.ArgumentParser) -> None:
    def add(flag: str, kind: type, default: float | None, help: str) -> None:
        help, metavar = (f"{help} ({default or 'no limit'})", "COUNT" if kind is int else "SECONDS")
        parser.add_argument(flag, type=lambda text: positive(kind, text), default=default, metavar=metavar, help=help)

    parser.add_argument("--queues", metavar="NAME,...", help="queues by descending priority (all, as declared)")
    parser.add_argument("--listen-database", metavar="DSN", help="a connection for LISTEN that bypasses a pooler")
    add("--concurrency", int, 1, "jobs that run at once; each function has a process, and coroutines share one")
    add("--max-jobs-per-process", int, None, "jobs after which a process is replaced")
    add("--lease", float, 30, "time until the jobs of a dead worker run again")
    add("--poll-interval", float, 1, "time between checks for jobs without a notification")
    add("--shutdown-timeout", float, 25, "time for running jobs to finish after SIGTERM")
    add("--stall-timeout", float, 60, "time without progress after which the worker exits with status 1")


def connector_of(arguments: Mapping[str, Any], name: str, default: Connector | None = None) -> Connector:
    """Call it after the import of the application, which may have set DATABASE_URL."""
    source = arguments[name]
    try:
        if source == "":  # usually an unset shell variable, which would select libpq's default database
            raise ValueError("the value must not be empty")
        return connector(source) if source is not None else default or connector(os.environ.get("DATABASE_URL", ""))
    except (ValueError, ImportError, AttributeError) as error:
        sys.exit(f"{'DATABASE_URL' if source is None else '--' + name.replace('_', '-')}: {error}")


def run_worker(load: Callable[[], list[Queue]], arguments: Mapping[str, Any], connect: Connector | None) -> NoReturn:
    """`connect` replaces DATABASE_URL. The worker's processes come here too; see _slot.py."""
    declared = {queue.name: queue for queue in load()}
    names = dict.fromkeys(arguments["queues"].split(",") if arguments["queues"] is not None else declared)
    for name in names:
        if name not in declared:
            sys.exit(f'unknown queue "{name}": the declared queues are {", ".join(declared)}')
    queues = [declared[name] for name in names]
    # This has no effect if the application has configured the root logger.
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    log.disabled = False  # dictConfig() disables the loggers that precede it
    if descriptors := os.environ.pop(SLOT_VARIABLE, None):
        _runner.serve(queues, descriptors)
        sys.exit(0)
    if multiprocessing.parent_process():
        sys.exit("the worker must be the main process of its command, because its processes repeat that command")
    database = connector_of(arguments, "database", connect)
    listen = connector_of(arguments, "listen_database") if arguments["listen_database"] is not None else None

    async def work() -> int:
        return await Worker(queues, argparse.Namespace(**arguments), database, listen).run()

    status = asyncio.run(work())
    faulthandler.dump_traceback_later(EXIT_SECONDS, file=2, exit=True)  # if a thread keeps the process alive
    sys.exit(status)


def load_queues(modules: list[str]) -> list[Queue]:
    """Imports the modules, and returns the queues among their global variables."""
    queues: dict[str, Queue] = {}
    for module in modules:
        if module.endswith(".py") and os.path.isfile(module):
            sys.exit(f'"{module}" is a file: specify the module, "{module[:-3].replace("/", ".")}"')
        for value in vars(importlib.import_module(module)).values():
            if issubclass(type(value), Queue) and queues.setdefault(value.name, value) is not value:
                sys.exit(f'queue "{value.name}" is declared twice')
    if not queues:
        sys.exit(f"no pgcursus.Queue found in {', '.join(modules)}")
    return list(queues.values())


def set_up(queues: list[Queue], connect: Connector) -> None:
    try:
        with connect() as db, db.transaction():
            install_schema(db)
            for queue in queues:
                queue.create(db)
    except Exception as error:
        sys.exit("setup failed: " + redacted(error).partition("\nCONTEXT:")[0])
    print(f"queues are set up: {', '.join(queue.name for queue in queues)}", file=sys.stderr)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m pgcursus")
    commands = parser.add_subparsers(dest="command", required=True)
    setup = commands.add_parser("setup", help="install or upgrade the schema, and create or update the queues")
    worker = commands.add_parser("worker", help="run jobs until SIGTERM or SIGINT")
    for command in setup, worker:
        command.add_argument("modules", nargs="+", metavar="MODULE", help="a module that declares queues or tasks")
        help = "a connection string, a URL, or MODULE:FUNCTION (DATABASE_URL, or else libpq's variables)"
        command.add_argument("--database", metavar="DSN", help=help)
    add_worker_arguments(worker)
    arguments = parser.parse_args()
    if arguments.command == "worker":
        run_worker(lambda: load_queues(arguments.modules), vars(arguments), None)
    queues = load_queues(arguments.modules)
    set_up(queues, connector_of(vars(arguments), "database"))
