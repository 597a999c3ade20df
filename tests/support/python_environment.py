"""Virtual environments in the build folder, for the packages that Debian lacks."""

import subprocess
import sys

import harness

PYTHON = f"python{sys.version_info[0]}.{sys.version_info[1]}"


def create(folder, requirements, python=sys.executable):
    """Downloads the packages, unless the folder has them. Returns False if the package index is unreachable."""
    folder.parent.mkdir(exist_ok=True)
    # Test files run in parallel, so the installation is locked.
    done = subprocess.run(
        ["flock", f"{folder}.lock", harness.ROOT / "tools/python-environment", python, folder, requirements],
        stderr=subprocess.PIPE,
        text=True,
    )
    assert done.returncode in (0, 3), done.stderr
    return done.returncode == 0
