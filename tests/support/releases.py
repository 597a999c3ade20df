"""Builds the earlier releases that RELEASES lists, from the repository's history."""

import fcntl
import os
import pathlib
import subprocess

import pytest

import compiler
from harness import ROOT

COMMITS = dict(line.split() for line in (ROOT / "RELEASES").read_text().splitlines() if not line.startswith("#"))


def extract(version: str, folder: pathlib.Path, path: str = "") -> None:
    """Writes the release's files below `path` into `folder`. Skips the test if the commit is missing."""
    archive = subprocess.run(["git", "archive", f"{COMMITS[version]}:{path}"], cwd=ROOT, capture_output=True)
    if archive.returncode:
        pytest.skip(f"the history of the repository lacks release {version}")
    subprocess.run(["tar", "--extract", "--directory", folder], input=archive.stdout, check=True)


def build(version: str) -> pathlib.Path:
    """Returns the folder with the release's pgcursusd and pgcursus. They are built once, without optimization."""
    folder = ROOT / "build/releases" / COMMITS[version]
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "built").exists():
            extract(version, folder)
            # The variables of an enclosing make, such as SANITIZE and WERROR, must not reach this one.
            command = ["make", f"CC={compiler.command()}", "OPTIMIZE=-O0", "build/pgcursusd", "build/pgcursus"]
            subprocess.run(command, cwd=folder, env={"PATH": os.environ["PATH"]}, stdout=subprocess.DEVNULL, check=True)
            (folder / "built").touch()
    return folder / "build"
