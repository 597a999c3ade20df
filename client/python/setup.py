"""Adds the SQL schema and the license when building in the source tree. A source distribution already has them."""

import pathlib
import shutil
import subprocess

import setuptools

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent

if not (HERE / "PKG-INFO").exists():
    (HERE / "pgcursus/schema.sql").write_bytes(subprocess.check_output([ROOT / "tools/schema-script", ROOT / "sql"]))
    shutil.copy(ROOT / "LICENSE", HERE)

setuptools.setup()
