"""make chooses GCC 16, and looks for it only when it compiles."""

import pathlib
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]


class Machine:
    """A checkout without sources, and a path that has neither a compiler nor micromamba."""

    def __init__(self, folder):
        self.folder, self.programs = folder, folder / "bin"
        (folder / "tools").mkdir()
        for file in "Makefile", "VERSION", "tools/find-compiler", "tools/conda-environment":
            shutil.copy(ROOT / file, folder / file)
        self.programs.mkdir()
        for name in "bash dirname expand find make nproc rm sed sort uname".split():
            (self.programs / name).symlink_to(shutil.which(name))

    def add_compiler(self, name, version):
        (self.programs / name).write_text(f"#!/bin/sh\necho {version}\n")
        (self.programs / name).chmod(0o755)

    def make(self, *arguments):
        command = ["make", "--eval=show-compiler: ; @echo $(CC)", *arguments]
        environment = {"PATH": str(self.programs)}
        return subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True)


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("version_of_gcc, chosen", [("16.2.0", "gcc"), ("16", "gcc"), ("12", "gcc-16")])
def test_make_uses_the_gcc_16_on_the_path(machine, version_of_gcc, chosen):
    machine.add_compiler("gcc", version_of_gcc)
    machine.add_compiler("gcc-16", "16")
    assert machine.make("show-compiler").stdout == f"{machine.programs / chosen}\n"


def test_make_rejects_an_older_gcc_and_says_what_to_install(machine):
    machine.add_compiler("gcc", "12")
    done = machine.make("show-compiler")
    assert done.returncode != 0 and done.stdout == ""
    assert done.stderr.count("Install GCC 16") == 1 and "micromamba" in done.stderr


@pytest.mark.parametrize("target", ["help", "clean"])
def test_a_target_that_compiles_nothing_needs_no_compiler(machine, target):
    done = machine.make(target)
    assert done.returncode == 0 and "GCC" not in done.stderr
