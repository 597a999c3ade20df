"""A model without a table, which gives the queues a place in the admin, permissions and a history."""

from typing import Any

from django.db import models


class EmptyManager(models.Manager["Queue"]):
    """Keeps the commands that read every model, such as dumpdata, from querying the table."""

    def get_queryset(self) -> Any:
        return super().get_queryset().none()


class Queue(models.Model):
    name = models.CharField(primary_key=True, max_length=255)

    objects = EmptyManager()

    class Meta:
        managed = False
        base_manager_name = "objects"
        default_permissions = ("view", "change")

    def __str__(self) -> str:
        return str(self.name)
