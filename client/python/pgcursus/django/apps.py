from typing import Any

from django.apps import AppConfig
from django.db import DEFAULT_DB_ALIAS, connection
from django.db.models.signals import post_migrate, pre_migrate

from .._schema import has_schema, install_schema
from . import load_queues


class PgcursusConfig(AppConfig):
    name = "pgcursus.django"
    label = "pgcursus"

    def ready(self) -> None:
        pre_migrate.connect(upgrade_schema, sender=self)
        post_migrate.connect(create_queues, sender=self)


def upgrade_schema(using: str, **_: Any) -> None:
    """Not a migration: it must also run for each new version of the package, and where migrations are disabled."""
    if using == DEFAULT_DB_ALIAS:
        install_schema(connection)


def create_queues(using: str, **_: Any) -> None:
    """Applies the setting TASKS after each `migrate`, so that a new queue needs no migration."""
    if using == DEFAULT_DB_ALIAS and has_schema(connection):
        for queue in load_queues():
            queue.create(connection)
