"""Builds programs from pinned Go modules into build/go-programs. Requires Go."""

import fcntl
import json
import shutil

import pytest

import harness
from programs import output_of

PROGRAMS = harness.BUILD / "go-programs"


def _build(command, module, version, package, name):
    program = PROGRAMS / f"{module}@{version}" / name
    program.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{program}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # test files run in parallel
        if not program.exists():
            if not shutil.which("go"):
                pytest.skip("a current Go toolchain is required; the one in Debian 12 is too old")
            # Inside the module, its own go.mod and go.sum pin the dependencies.
            source = json.loads(output_of("go", "mod", "download", "-json", f"{module}@{version}", cwd=PROGRAMS))["Dir"]
            unfinished = program.with_name(f"{name}.partial")
            output_of("go", *command, "-o", unfinished, f"./{package}", cwd=source)
            unfinished.rename(program)
    return program


def install(module, version, package=""):
    """Returns the path of the program in `package`, a folder of the module. It is built only once."""
    return _build(["build"], module, version, package, (package or module).rpartition("/")[2])


def install_tests(module, version, package):
    """Like install(), for the program that runs the package's tests."""
    return _build(["test", "-c"], module, version, package, f"{package.rpartition('/')[2]}.test")
