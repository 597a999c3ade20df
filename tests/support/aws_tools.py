"""An environment with moto, which emulates AWS's services, and botocore, the core of AWS's SDK for Python."""

import pathlib

import pytest

import harness
import python_environment

REQUIREMENTS = pathlib.Path(__file__).with_name("aws-tools.txt")
FOLDER = harness.BUILD / f"aws-tools-{python_environment.PYTHON}"


def download():
    """Downloads the packages, unless FOLDER has them. Returns False if the package index is unreachable."""
    return python_environment.create(FOLDER, REQUIREMENTS)


def interpreter():
    """Returns the path of a Python that can import moto and boto3, or skips the test."""
    if not download():
        pytest.skip("cannot install moto and botocore: the package index is unreachable")
    return FOLDER / "bin/python"
