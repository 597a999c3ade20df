"""The migrations in the dump of each release are frozen, because a broker rejects a database with other checksums.

operations/test_upgrade.py upgrades these dumps, but is too slow for `make test`.
"""

import re

import pytest

import populated
from harness import sql


@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS, ids=lambda dump: dump.name)
def test_the_migrations_of_a_release_are_unchanged(database, dump):
    copy = r"(?ms)^COPY pgcursus_internal\.schema_migrations .*?\n(.*?)^\\\.$"
    rows = re.search(copy, populated.read_dump(dump))[1].splitlines()
    released = {tuple(row.split("\t")[:3]) for row in rows}
    installed = sql(database, "SELECT version, name, checksum FROM pgcursus_internal.schema_migrations")
    assert released
    assert released - {tuple(row) for row in installed} == set()
