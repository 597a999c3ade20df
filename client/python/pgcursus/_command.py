"""The command line: `python -m pgcursus` with `setup`, `worker` and `queue`."""

import asyncio
import faulthandler
import importlib.metadata
import logging
import multiprocessing
import os
import sys
from collections.abc import Callable
from typing import Any, NoReturn

import psycopg

from . import _runner
from ._connection import Connector, Unavailable, connector, redacted, without_passwords
from ._declaration import store_all
from ._job import log
from ._modules import import_declarations
from ._options import WorkerOptions, add_worker_arguments
from ._output import Output, printable_lines
from ._process_list import hide_connection_strings
from ._queue import Queue, distinct_queues
from ._queue_command import EXIT_UNUSABLE, run_queue_command
from ._queue_options import Parser, QueueOptions, add_queue_commands
from ._schema import install_schema, setup_transaction
from ._slot import EXIT_SECONDS, SLOT_VARIABLE
from ._worker import Worker

DATABASE_HELP = "a connection string, a URL, or MODULE:FUNCTION (DATABASE_URL, or else libpq's variables)"
DATABASE_HINT = "Hint: Set DATABASE_URL or pass --database, for example postgresql://localhost/shop."


class LogFormatter(logging.Formatter):
    """Errors and the names of tasks come from jobs, and must not control the terminal."""

    def format(self, record: logging.LogRecord) -> str:
        return printable_lines(super().format(record))


def connector_or_exit(source: str, origin: str) -> Connector:
    """`origin` names the option or variable for the error message."""
    try:
        return connector(source)
    except (ValueError, ImportError, AttributeError) as error:
        sys.exit(f"{origin}: {error}")


def connector_of_option(flag: str, value: str) -> Connector:
    if value == "":  # usually an unset shell variable, which would select libpq's default database
        sys.exit(f"{flag}: the value must not be empty")
    return connector_or_exit(value, flag)


def database_connector(option: str | None, default: Connector | None = None) -> Connector:
    """`option` is --database. Call it after the import of the application, which may have set DATABASE_URL."""
    if option is not None:
        return connector_of_option("--database", option)
    if default is not None:
        return default
    return connector_or_exit(os.environ.get("DATABASE_URL", ""), "DATABASE_URL")


def select_queues(queues: list[Queue], option: str | None) -> list[Queue]:
    """`option` is --queues."""
    declared = {queue.name: queue for queue in queues}
    if option is None:
        return list(declared.values())
    names = dict.fromkeys(option.split(","))  # without duplicates
    for name in names:
        if name not in declared:
            sys.exit(f'unknown queue "{name}": the declared queues are {", ".join(declared)}')
    return [declared[name] for name in names]


def run_worker(load: Callable[[], list[Queue]], options: WorkerOptions, connect: Connector | None) -> NoReturn:
    """`connect` replaces DATABASE_URL. The worker's processes come here too; see _slot.py."""
    hide_connection_strings()
    queues = select_queues(load(), options.queues)
    handler = logging.StreamHandler()
    handler.setFormatter(LogFormatter("%(asctime)s %(levelname)s %(name)s: %(message)s"))
    # This has no effect if the application has configured the root logger.
    logging.basicConfig(level=logging.INFO, handlers=[handler])
    log.disabled = False  # dictConfig() disables the loggers that precede it
    descriptors = os.environ.pop(SLOT_VARIABLE, None)
    if descriptors:
        _runner.serve(queues, descriptors)
        sys.exit(0)
    if multiprocessing.parent_process():
        sys.exit("the worker must be the main process of its command, because its processes repeat that command")
    database = database_connector(options.database, connect)
    listen = None
    if options.listen_database is not None:
        listen = connector_of_option("--listen-database", options.listen_database)

    async def work() -> int:
        return await Worker(queues, options, database, listen).run()

    status = asyncio.run(work())
    faulthandler.dump_traceback_later(EXIT_SECONDS, file=2, exit=True)  # if a thread keeps the process alive
    sys.exit(status)


def load_queues(modules: list[str]) -> list[Queue]:
    """Imports the modules, and returns the queues among their global variables."""
    queues = []
    for module in modules:
        if module.endswith(".py") and os.path.isfile(module):
            sys.exit(f'"{module}" is a file: specify the module, "{module[:-3].replace("/", ".")}"')
        try:
            variables = vars(import_declarations(module))
        except ModuleNotFoundError as error:
            if not f"{module}.".startswith(f"{error.name}."):
                raise  # the module exists, and the traceback shows which of its imports has failed
            name = without_passwords(module)
            sys.exit(f'module "{name}" not found: run the command in the directory of the application')
        for value in variables.values():
            if issubclass(type(value), Queue):  # isinstance() would evaluate lazy objects
                queues.append(value)
    if not queues:
        sys.exit(f"no pgcursus.Queue found in {', '.join(modules)}")
    try:
        return distinct_queues(queues)
    except ValueError as error:
        sys.exit(str(error))


def open_database(option: str | None) -> psycopg.Connection[Any]:
    """Connects once, in autocommit mode. `option` is --database. Raises Unavailable."""
    try:
        db = database_connector(option)()
        db.commit()  # the application may have prepared the session
        db.autocommit = True
    except SystemExit as invalid:
        raise Unavailable(invalid.code) from None
    except Exception as error:
        message = redacted(error)
        if option is None and not os.environ.get("DATABASE_URL"):
            message += "\n" + DATABASE_HINT
        raise Unavailable(message) from None
    return db


def print_warning(notice: psycopg.errors.Diagnostic) -> None:
    if notice.severity_nonlocalized == "WARNING":
        print(printable_lines(notice.message_primary or ""), file=sys.stderr)
        if notice.message_hint:
            print(printable_lines(f"HINT: {notice.message_hint}"), file=sys.stderr)


def set_up(queues: list[Queue], database: str | None) -> None:
    try:
        with open_database(database) as db, setup_transaction(db):
            db.add_notice_handler(print_warning)
            changes = install_schema(db)
            changes += store_all(db, queues)
    except Exception as error:
        sys.exit("setup failed: " + printable_lines(redacted(error).partition("\nCONTEXT:")[0]))
    for change in changes:
        print(printable_lines(change), file=sys.stderr)
    print(f"queues are set up: {', '.join(queue.name for queue in queues)}", file=sys.stderr)


def connect_and_run_queue_command(options: QueueOptions, output: Output) -> int:
    """Returns the exit status."""
    try:
        db = open_database(options.database)
    except Unavailable as error:
        output.notice(str(error))
        return EXIT_UNUSABLE
    with db:
        return run_queue_command(db, options, output)


def version() -> str:
    try:
        return importlib.metadata.version("pgcursus")
    except importlib.metadata.PackageNotFoundError:
        return "(not installed with pip)"


def main() -> None:
    hide_connection_strings()
    parser = Parser(prog="python -m pgcursus")
    parser.add_argument("--version", action="version", version=f"pgcursus {version()}")
    commands = parser.add_subparsers(dest="command", required=True)
    setup = commands.add_parser("setup", help="install or upgrade the schema, and create or update the queues")
    worker = commands.add_parser("worker", help="run jobs until SIGTERM or SIGINT")
    for command in setup, worker:
        command.add_argument("modules", nargs="+", metavar="MODULE", help="a module that declares queues or tasks")
        command.add_argument("--database", metavar="DSN", help=DATABASE_HELP)
    add_worker_arguments(worker)
    queue = commands.add_parser("queue", help="show the queues, and list, retry, cancel and discard their jobs")
    add_queue_commands(queue, DATABASE_HELP)
    arguments = parser.parse_args()
    if arguments.command == "queue":
        options = QueueOptions.from_arguments(vars(arguments))
        sys.exit(connect_and_run_queue_command(options, Output(sys.stdout, sys.stderr, options.json)))
    if arguments.command == "worker":
        run_worker(lambda: load_queues(arguments.modules), WorkerOptions.from_arguments(vars(arguments)), None)
    queues = load_queues(arguments.modules)
    set_up(queues, arguments.database)
