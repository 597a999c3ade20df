"""The baseline in sql/migrations is the schema of release 0.4.0. Older schemas and older forms of data are refused."""

import re
import subprocess

import pytest

import populated
from harness import BROKER, SLOWNESS, sql

pytestmark = pytest.mark.gate

in_both_ways = pytest.mark.parametrize("way", ["migrate", "script"])


def upgrade(dsn, way="migrate"):
    if way == "migrate":
        command, script = [BROKER, "migrate", "--database", dsn], None
    else:
        command = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", "-", dsn]
        script = subprocess.check_output([BROKER, "migrate", "--print"], text=True)
    return subprocess.run(command, input=script, capture_output=True, text=True, timeout=60 * SLOWNESS)


def dump_of(dsn, *options):
    lines = subprocess.check_output(["pg_dump", *options, dsn], text=True).splitlines()
    return [line for line in lines if "restrict " not in line]  # \restrict has a random key


def normalized(dump):
    """Removes what a restore changes, such as the order of grants, which depends on the OIDs of the roles."""
    restored_differently = (
        r"[()]",  # around the terms of a CHECK
        r' AS [\w"?]+(?=,?$)',  # aliases in a view's UNION
        r" CONSTRAINT \w+(?= NOT NULL)",  # PostgreSQL 18 names these constraints,
        r"^    NOT NULL \w+,?$",  # and repeats inherited ones
    )
    grants = sorted(line for line in dump if line.startswith("GRANT "))
    others = [re.sub("|".join(restored_differently), "", line) for line in dump if not line.startswith("GRANT ")]
    return [line for line in others if line] + grants


def assert_is_refused_unchanged(dsn, way, *phrases):
    before = dump_of(dsn)
    refusal = upgrade(dsn, way)
    assert refusal.returncode != 0 and all(phrase in refusal.stderr for phrase in phrases), refusal.stderr
    assert dump_of(dsn) == before


@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS, ids=lambda dump: dump.name)
def test_an_upgraded_release_has_the_schema_of_a_new_installation(database, empty_database, dump):
    """This also finds a function that no migration has dropped."""
    sql(empty_database, populated.read_dump(dump))
    assert upgrade(empty_database).returncode == 0
    newest = "CREATE OR REPLACE VIEW pgcursus_internal.newest_batches AS TABLE pgcursus_internal.record_batches_1"
    sql(empty_database, newest)
    options = ["--schema-only", "--no-comments", "--schema=pgcursus*"]
    options.append("--exclude-table=*.applied_migrations")  # a restore rewords its VALUES list
    assert normalized(dump_of(empty_database, *options)) == normalized(dump_of(database, *options))


@in_both_ways
@pytest.mark.parametrize("gate", ["", "CREATE TABLE pgcursus_internal.schema_gate (version_55 boolean)"])
def test_an_older_schema_is_told_to_pass_through_the_baseline(empty_database, way, gate):
    sql(
        empty_database,
        f"""CREATE SCHEMA pgcursus; CREATE SCHEMA pgcursus_internal;
            CREATE TABLE pgcursus_internal.schema_migrations AS SELECT 38 AS version, 'x' AS name, 'x' AS checksum; {gate}""",
    )
    assert_is_refused_unchanged(empty_database, way, "older than release 0.4.0", "Upgrade it to 0.4.0 first")


OLDER_DATA = {
    "records in partition": "UPDATE record_batches SET counts_all_columns = false",
    "in tiered storage": """
        INSERT INTO remote_objects (key, log_id, partition, base_offset, end_offset, state, blocks, size)
        SELECT 'old', min(log_id), 0, 0, 1, 'stored', '{}', 1 FROM topic_definitions""",
    "of subject": "UPDATE schema_texts SET schema_type = 'PROTOBUF', registered_at = '2000-01-01'",
}


@pytest.mark.slow
@pytest.mark.parametrize("description", OLDER_DATA)
def test_data_in_an_older_form_is_refused(empty_database, description):
    sql(empty_database, populated.read_dump())
    sql(empty_database, f"SET search_path = pgcursus_internal; {OLDER_DATA[description]}")
    assert_is_refused_unchanged(empty_database, "script", description, "pgcursus import")


@pytest.mark.slow
def test_unknown_retention_settings_still_remove_nothing(empty_database):
    sql(empty_database, populated.read_dump())
    sql(empty_database, "UPDATE pgcursus_internal.housekeeping_settings SET log_retention_hours = NULL")
    assert upgrade(empty_database).returncode == 0
    hours = "SELECT log_retention_hours / 8760 FROM pgcursus_internal.housekeeping_settings"
    assert sql(empty_database, hours) == [["100"]]
