"""An environment with Django, SQLAlchemy and a current psycopg, for the tests of the Python library."""

import pathlib

import harness
import python_environment

REQUIREMENTS = pathlib.Path(__file__).with_name("python-frameworks.txt")
FOLDER = harness.BUILD / f"python-frameworks-{python_environment.PYTHON}"


def download():
    """Downloads the packages, unless FOLDER has them. Returns False if the package index is unreachable."""
    return python_environment.create(FOLDER, REQUIREMENTS)
