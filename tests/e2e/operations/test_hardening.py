"""The programs are hardened, the build honours a packager's flags, and the shipped defaults are safe."""

import os
import pathlib
import re
import subprocess

import pytest

from harness import CLI, dsn_with

pytestmark = pytest.mark.gate

ROOT = pathlib.Path(__file__).resolve().parents[3]


def commands(*arguments, **environment):
    """Returns the commands with which make would compile and link the broker."""
    done = subprocess.run(
        ["make", "-nB", "V=1", "BUILD=build", "build/pgcursusd", *arguments],
        cwd=ROOT,
        env={"PATH": os.environ["PATH"], **environment},
        capture_output=True,
        text=True,
        check=True,
    )
    lines = [line.split() for line in done.stdout.splitlines()]
    return [next(w for w in lines if w[-2:] == ["-o", end]) for end in ("build/obj/broker/main.o", "build/pgcursusd")]


@pytest.mark.parametrize("program", ["pgcursusd", "pgcursus"])
def test_a_program_is_hardened(program):
    path = pathlib.Path(CLI).with_name(program)
    shown = subprocess.check_output(["readelf", "-W", "-d", "-l", "--dyn-syms", path], text=True)
    for pattern in "__stack_chk_fail", "GNU_RELRO", "BIND_NOW", r"Flags:.* PIE", r"GNU_STACK.* RW ":
        assert re.search(pattern, shown), pattern


@pytest.mark.slow
@pytest.mark.parametrize(
    "variable, is_fortified", [("CFLAGS=", True), ("OPTIMIZE=-O0", False), ("CFLAGS=-O0", False), ("SANITIZE=1", False)]
)
def test_only_an_optimized_build_without_sanitizers_is_fortified(variable, is_fortified):
    compile_, _ = commands(variable)
    assert ("-fhardened" in compile_) == ("-D_FORTIFY_SOURCE=3" in compile_) == is_fortified
    assert ("-fstack-protector-strong" in compile_) != is_fortified


def test_flags_from_the_environment_and_the_command_line_are_added():
    flags = dict(CC="other-cc", CPPFLAGS="-D_FORTIFY_SOURCE=2", CFLAGS="-Os", LDFLAGS="-Wl,-O1")
    for compile_, link in commands(**flags), commands(*map("=".join, flags.items())):
        assert compile_[0] == link[0] == "other-cc"
        assert {"-D_FORTIFY_SOURCE=2", "-Os", "-std=c23", "-fhardened"} <= set(compile_)
        assert "-D_FORTIFY_SOURCE=3" not in compile_
        assert {"-Wl,-O1", "-pie"} <= set(link)


@pytest.mark.parametrize("file", ["compose.yaml", "deploy/patroni/compose.yaml", "deploy/garage/compose.yaml"])
def test_compose_publishes_ports_only_on_loopback(file):
    ports = re.findall(r'^ +- "?(.*\d\}?:\d+)"?$', (ROOT / file).read_text(), re.MULTILINE)
    assert ports and all(port.startswith("127.0.0.1:") for port in ports)


def test_a_broker_warns_once_of_an_unverified_remote_database(broker, start_broker):
    def warnings(of):
        return of.log_text().count("the connection to PostgreSQL is not verified")

    # Linux routes 0.0.0.0 to this machine, although it is not a loopback address.
    assert warnings(start_broker(dsn_with(broker.dsn, host="0.0.0.0"))) == 1
    assert warnings(broker) == 0
