"""Two environments for the tests of the Python library: the oldest and the newest supported Python and frameworks."""

import contextlib
import fcntl
import pathlib
import shutil
import subprocess
import sys

import harness
import python_environment

PYTHON_VERSIONS = {"oldest": "3.10", "newest": "3.15"}
WHEELS = harness.BUILD / "python-frameworks-newest/wheels"  # all that `pip install` needs for the package


class Unavailable(Exception):
    """An interpreter or a package cannot be downloaded."""


def interpreter(version):
    """Returns the `pythonX.Y` on the path. Without one, micromamba installs it below build/."""
    with contextlib.suppress(FileNotFoundError):
        if subprocess.run([f"python{version}", "-c", "import ensurepip"], capture_output=True).returncode == 0:
            return shutil.which(f"python{version}")
    try:
        return harness.conda_programs(f"python={version}") / "python"
    except subprocess.CalledProcessError:
        raise Unavailable(f"python{version} is not on the path, and micromamba is missing or cannot install it")


def python(name):
    """Returns the interpreter of the environment "oldest" or "newest", after creating it if necessary."""
    folder = harness.BUILD / f"python-frameworks-{name}"
    requirements = pathlib.Path(__file__).with_name(f"python-frameworks-{name}.txt")
    harness.BUILD.mkdir(exist_ok=True)
    with open(harness.BUILD / "python-frameworks.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not python_environment.create(folder, requirements, interpreter(PYTHON_VERSIONS[name])):
            raise Unavailable("the package index is unreachable")
        if WHEELS.parent == folder and not WHEELS.exists():
            pip = [folder / "bin/pip", "download", "--quiet", "--disable-pip-version-check", "--dest", WHEELS]
            if subprocess.run([*pip, "--constraint", requirements, "psycopg[binary]", "setuptools"]).returncode:
                shutil.rmtree(WHEELS, ignore_errors=True)
                raise Unavailable("the package index is unreachable")
    return folder / "bin/python"


def download():
    for name in PYTHON_VERSIONS:
        try:
            python(name)
        except Unavailable as reason:
            print(f"could not install the {name} Python frameworks: {reason}", file=sys.stderr)
