import pathlib

from django.db import migrations

SCHEMA = pathlib.Path(__file__).with_name("pgcursus.sql").read_text()


class Migration(migrations.Migration):
    operations = [
        migrations.RunSQL([SCHEMA]),  # in a list, Django does not split it into statements
        migrations.RunSQL("SELECT pgcursus.create_topic('mails', if_not_exists => true)"),
    ]
