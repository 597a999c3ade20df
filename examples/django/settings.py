"""The server and the user come from PGHOST, PGPORT and PGUSER."""

import os

SECRET_KEY = "example"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "shop.views"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ.get("PGDATABASE", "shop")}}
MAILERS = {"default": {"OPTIONS": {"host": "127.0.0.1", "port": int(os.environ.get("EMAIL_PORT", 25))}}}

INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "pgcursus.django", "shop"]
TASKS = {"default": {"BACKEND": "pgcursus.django.backend.Backend", "OPTIONS": {"max_attempts": 10}}}
