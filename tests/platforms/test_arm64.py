"""Cross-compiles for arm64, and runs the unit tests and the Kafka clients against that build under qemu-user."""

import os
import re
import shlex
import shutil
import subprocess

import pytest

import collectors
from harness import BUILD, ROOT, conda_programs

pytestmark = pytest.mark.platform

FOLDER = BUILD / "arm64"
SYSROOT, PROGRAMS, WRAPPERS = FOLDER / "sysroot", FOLDER / "programs", FOLDER / "wrappers"
EMULATOR = f"qemu-aarch64 -L {shlex.quote(str(SYSROOT))}"
# Of the cross compiler from conda-forge. A mirror of conda-forge may have only another version.
GCC_VERSION = os.environ.get("PGCURSUS_ARM64_GCC", "16")


def create_sysroot():
    """Unpacks the arm64 libraries of this machine's release of Debian. None of their programs is run."""
    libraries = sorted(set(re.findall(r" ([\w.-]+-dev)'", (ROOT / "tools/check-libraries").read_text())))
    packages = ",".join(["libcmocka-dev", *libraries])
    marker = SYSROOT / "complete"
    if marker.exists() and marker.read_text() == packages:
        return
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir()
    release = subprocess.check_output(". /etc/os-release && echo $VERSION_CODENAME", shell=True, text=True).strip()
    options = ["--quiet", "--variant=extract", "--architectures=arm64", "--skip=check/qemu", f"--include={packages}"]
    subprocess.run(["mmdebstrap", *options, release, SYSROOT], check=True)
    for link in SYSROOT.rglob("*.so*"):
        if link.is_symlink() and (target := link.readlink()).is_absolute():
            link.unlink()
            link.symlink_to(os.path.relpath(SYSROOT / target.relative_to("/"), link.parent))
    if not (SYSROOT / "lib").exists():
        (SYSROOT / "lib").symlink_to("usr/lib")
    marker.write_text(packages)


@pytest.fixture(scope="module")
def build():
    """Returns a build directory whose programs are scripts that start the emulator."""
    create_sysroot()
    programs = conda_programs(f"gcc_impl_linux-aarch64={GCC_VERSION}")
    # A cross compiler from conda-forge may not know Debian's folders for an architecture.
    folders = "-idirafter {0}/usr/include/{1} -B{0}/usr/lib/{1} -Wl,-rpath-link,{0}/usr/lib/{1}:{0}/lib/{1}"
    folders = folders.format(SYSROOT, "aarch64-linux-gnu")
    compiler = f"{programs}/aarch64-conda-linux-gnu-gcc --sysroot={SYSROOT} {folders}"
    variables = [f"BUILD={PROGRAMS}", f"CC={compiler}", f"EMULATOR={EMULATOR}", "WERROR=1", "V=quiet"]
    libraries = {
        "PKG_CONFIG_SYSROOT_DIR": SYSROOT,
        "PKG_CONFIG_LIBDIR": SYSROOT / "usr/lib/aarch64-linux-gnu/pkgconfig",
    }
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")} | libraries
    subprocess.run(["make", "-C", ROOT, *variables, "build", "unit"], env=environment, check=True)

    shutil.rmtree(WRAPPERS, ignore_errors=True)
    for program in PROGRAMS.rglob("*"):
        if program.is_file() and os.access(program, os.X_OK):
            assert program.read_bytes()[18:20] == (183).to_bytes(2, "little"), f"{program} is not for AArch64"
            wrapper = WRAPPERS / program.relative_to(PROGRAMS)
            wrapper.parent.mkdir(parents=True, exist_ok=True)
            wrapper.write_text(f'#!/bin/sh\nexec {EMULATOR} {shlex.quote(str(program))} "$@"\n')
            wrapper.chmod(0o755)
    return WRAPPERS


@pytest.mark.parametrize("tests", ["tests/unit", "tests/e2e/kafka/test_kafka_clients.py", "tests/e2e -m smoke"])
def test_the_quick_tests_pass(build, tests):
    command = ["pytest", "--quiet", "--numprocesses=auto", "--tier=quick", *tests.split()]
    output, status = collectors.execute(command, env=os.environ | {"PGCURSUS_BUILD": str(build)})
    assert status == 0 and "SKIPPED" not in output, output
