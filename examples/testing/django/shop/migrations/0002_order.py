from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_pgcursus")]
    operations = [
        migrations.CreateModel("Order", [("id", models.BigAutoField(primary_key=True)), ("email", models.TextField())])
    ]
