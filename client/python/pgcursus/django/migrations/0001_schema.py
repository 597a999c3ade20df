from typing import Any

from django.db import DEFAULT_DB_ALIAS, migrations

from pgcursus import install_schema


def install(_: Any, schema_editor: Any) -> None:
    if schema_editor.connection.alias == DEFAULT_DB_ALIAS:
        install_schema(schema_editor.connection)


class Migration(migrations.Migration):
    # Reversing it keeps the schema, which may hold the topics of other applications.
    operations = [migrations.RunPython(install, migrations.RunPython.noop)]
