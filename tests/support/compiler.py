"""The C compiler of the build, for tests that compile something themselves."""

import functools
import pathlib
import subprocess

FIND_COMPILER = pathlib.Path(__file__).resolve().parents[2] / "tools/find-compiler"


@functools.cache
def command() -> str:
    """Returns the value for CC: a program, which may be followed by arguments."""
    return subprocess.check_output([FIND_COMPILER], text=True).strip()


def run(*arguments: str | pathlib.Path) -> None:
    """Runs the compiler. Raises CalledProcessError if it fails."""
    subprocess.run([*command().split(), *arguments], check=True)
