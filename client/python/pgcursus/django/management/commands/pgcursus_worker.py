import importlib
from argparse import ArgumentParser
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.db import DEFAULT_DB_ALIAS, connections
from django.urls import get_resolver

from pgcursus import Queue
from pgcursus._command import run_worker
from pgcursus._connection import DEFAULTS
from pgcursus._options import WorkerOptions, add_worker_arguments
from pgcursus.django import load_queues


def connect() -> Any:
    """Lets the database backend connect, so that its credentials and the application's signal receivers apply."""
    wrapper = connections.create_connection(DEFAULT_DB_ALIAS)
    options = {name: value for name, value in wrapper.settings_dict["OPTIONS"].items() if name != "pool"}
    wrapper.settings_dict = wrapper.settings_dict | {"OPTIONS": DEFAULTS | options}
    wrapper.connect()
    return wrapper.connection


class Command(BaseCommand):
    help = "Runs the tasks of the pgcursus backends until SIGTERM or SIGINT."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("modules", nargs="*", metavar="MODULE", help="a further module that declares tasks")
        parser.add_argument("--database", metavar="DSN", help="a connection string or URL (the default database)")
        add_worker_arguments(parser)

    def handle(self, *_: Any, **arguments: Any) -> None:
        def load() -> list[Queue]:
            if getattr(settings, "ROOT_URLCONF", None):
                get_resolver().url_patterns  # imports the views, and so the tasks that they enqueue
            for module in arguments["modules"]:
                importlib.import_module(module)
            queues = load_queues()
            if not queues:
                raise CommandError('the setting TASKS has no queue with the backend "pgcursus.django.backend.Backend"')
            vendor = connections[DEFAULT_DB_ALIAS].vendor
            if vendor != "postgresql" and arguments["database"] is None:
                raise CommandError(f'jobs need PostgreSQL, but database "{DEFAULT_DB_ALIAS}" uses {vendor}')
            connections.close_all()
            return queues

        run_worker(load, WorkerOptions.from_arguments(arguments), connect)
