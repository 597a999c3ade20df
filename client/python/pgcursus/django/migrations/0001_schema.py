from django.db import migrations


class Migration(migrations.Migration):
    """Other migrations may depend on this one. The schema is installed before all migrations; see apps.py."""
