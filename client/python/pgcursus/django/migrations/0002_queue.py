from django.db import migrations, models


class Migration(migrations.Migration):
    """The model is not managed, so this creates no table."""

    dependencies = [("pgcursus", "0001_schema")]
    operations = [
        migrations.CreateModel(
            name="Queue",
            fields=[("name", models.CharField(primary_key=True, max_length=255, serialize=False))],
            options={"managed": False, "base_manager_name": "objects", "default_permissions": ("view", "change")},
        )
    ]
