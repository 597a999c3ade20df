"""Adds the settings that Django's admin needs. Its pages for jobs need none of their own."""

from settings import *  # noqa: F401, F403
from settings import INSTALLED_APPS

DEBUG = True
STATIC_URL = "static/"
ROOT_URLCONF = "shop.admin_urls"
INSTALLED_APPS = INSTALLED_APPS + [
    "django.contrib.admin",
    "django.contrib.messages",
    "django.contrib.sessions",
    "django.contrib.staticfiles",
]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ]
        },
    }
]
