"""An environment with pyarrow and DuckDB, which read the Parquet objects of tiered storage independently of the broker."""

import pathlib

import pytest

import harness
import python_environment

REQUIREMENTS = pathlib.Path(__file__).with_name("query-engines.txt")
FOLDER = harness.BUILD / f"query-engines-{python_environment.PYTHON}"


def download():
    """Downloads the packages, unless FOLDER has them. Returns False if the package index is unreachable."""
    return python_environment.create(FOLDER, REQUIREMENTS)


def interpreter():
    """Returns the path of a Python that can import pyarrow and duckdb, or skips the test."""
    if not download():
        pytest.skip("cannot install pyarrow and DuckDB: the package index is unreachable")
    return FOLDER / "bin/python"
