"""The environment in which tests use the Python library as pip installs it, with real frameworks."""

import fcntl
import pathlib
import shutil
import subprocess
import sys

import harness
import python_environment

FOLDER = harness.BUILD / "python-frameworks"
REQUIREMENTS = pathlib.Path(__file__).with_name("python-frameworks.txt")
WHEELS = FOLDER / "wheels"  # all that `pip install` needs for the package


class Unavailable(Exception):
    """The interpreter or a package cannot be downloaded."""


def interpreter():
    """Returns the Python of the version that the library requires."""
    done = subprocess.run([harness.ROOT / "tools/find-python"], capture_output=True, text=True)
    if done.returncode:
        raise Unavailable(done.stderr.strip())
    return done.stdout.strip()


def python():
    """Returns the environment's interpreter, after creating it if necessary."""
    harness.BUILD.mkdir(exist_ok=True)
    with open(harness.BUILD / "python-wheels.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not python_environment.create(FOLDER, REQUIREMENTS, interpreter()):
            raise Unavailable("the package index is unreachable")
        if not WHEELS.exists():
            pip = [FOLDER / "bin/pip", "download", "--quiet", "--disable-pip-version-check", "--dest", WHEELS]
            if subprocess.run([*pip, "--constraint", REQUIREMENTS, "psycopg[binary]", "setuptools"]).returncode:
                shutil.rmtree(WHEELS, ignore_errors=True)
                raise Unavailable("the package index is unreachable")
    return FOLDER / "bin/python"


def download():
    try:
        python()
    except Unavailable as reason:
        print(f"could not install the Python frameworks: {reason}", file=sys.stderr)
