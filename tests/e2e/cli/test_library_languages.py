"""The client library is written in C23, but its users may write C99 or C++."""

import pathlib

import pytest

import compiler

ROOT = pathlib.Path(__file__).resolve().parents[3]
HEADERS = ["client/lib/pgcursus.h", "client/lib/pgcursus_connection.h"]
EXAMPLES = sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("examples/c/*.c"))


def check(file, language, standard):
    options = ["-x", language, f"-std={standard}", "-pedantic-errors", "-Wall", "-Werror", "-fsyntax-only"]
    compiler.run(*options, "-I", ROOT / "client/lib", ROOT / file)


@pytest.mark.parametrize("file", HEADERS + EXAMPLES)
def test_a_public_header_or_example_is_valid_c99(file):
    check(file, "c", "c99")


@pytest.mark.parametrize("file", HEADERS)
def test_a_public_header_is_valid_cpp11(file):
    check(file, "c++", "c++11")


@pytest.mark.parametrize("file", EXAMPLES)
def test_an_example_is_valid_cpp20(file):
    """C++20 is the first standard with designated initializers."""
    check(file, "c++", "c++20")
