"""`make install`, `make uninstall` and the symbols of libpgcursus."""

import subprocess

import pytest

import line_coverage
from harness import make

pytestmark = pytest.mark.slow


def files(directory):
    return {str(path.relative_to(directory)) for path in directory.rglob("*") if not path.is_dir()}


@pytest.mark.skipif(line_coverage.IS_ACTIVE, reason="libgcov adds symbols and calls exit()")
def test_the_library_exports_only_prefixed_symbols_and_never_exits(tmp_path):
    make("install", DESTDIR=tmp_path)
    for option, library in ("-g", "libpgcursus.a"), ("-D", "libpgcursus.so"):
        listing = subprocess.run(
            ["nm", option, tmp_path / "usr/local/lib" / library], capture_output=True, text=True, check=True
        )
        symbols = [line.split()[-2:] for line in listing.stdout.splitlines() if len(line.split()) > 1]
        shown = {name for kind, name in symbols if kind not in "Uw"}
        assert "pgcursus_connect" in shown
        assert [name for name in shown if not name.startswith("pgcursus_")] == []
        assert {name.split("@")[0] for kind, name in symbols} & {"abort", "exit", "_exit", "__assert_fail"} == set()


def test_uninstall_removes_every_installed_file(tmp_path):
    make("install", DESTDIR=tmp_path)
    assert {"usr/local/bin/pgcursusd", "usr/local/include/pgcursus.h", "usr/local/share/man/man1/pgcursus.1"} <= files(
        tmp_path
    )
    assert "usr/local/share/pgcursus/pgcursus.sql" in files(tmp_path)
    examples = {
        f"usr/local/share/pgcursus/examples/{name}.c" for name in ("produce", "consume", "exactly_once", "aggregate")
    }
    assert examples <= files(tmp_path)
    make("uninstall", DESTDIR=tmp_path)
    assert files(tmp_path) == set()
