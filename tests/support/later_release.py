"""Builds a later release: this one with two more migrations, a changed function body and an added overload.

While a table public.blocker exists, its upgrade fails after the migrations have run. While a session holds the advisory
lock PAUSE_LOCK, it waits at that point.
"""

import shutil
import subprocess

from harness import ROOT, SANITIZED

PAUSE_LOCK = 9001
ADDED = {
    "migrations/9000_nothing.sql": "-- Only a later number.\n",
    "migrations/9001_column.sql": """ALTER TABLE pgcursus_internal.record_batches ADD COLUMN later int;
        DO $$ BEGIN
          EXECUTE 'CREATE OR REPLACE VIEW pgcursus_internal.newest_batches AS TABLE pgcursus_internal.record_batches_'
                  || pgcursus_internal.newest_batches_table();
        END $$;\n""",
    "functions/zz_last.sql": f"""DO $$ BEGIN
        WHILE NOT pg_try_advisory_xact_lock({PAUSE_LOCK}) LOOP PERFORM pg_sleep(0.01); END LOOP;
        ASSERT to_regclass('public.blocker') IS NULL;
    END $$;\n""",
    "functions/partition_bounds_later.sql": "CREATE OR REPLACE FUNCTION pgcursus_internal.partition_bounds(_log_ids bigint[], _partitions int[], _later int)"
    " RETURNS int LANGUAGE sql SECURITY DEFINER SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp"
    " AS 'SELECT _later';\n",
}


def change_sql(folder):
    """Turns a copy of sql/ into that of the later release."""
    for name, text in ADDED.items():
        (folder / name).write_text(text)
    body = folder / "functions/internal/topic/describe.sql"
    body.write_text(body.read_text().replace("AS $$", "AS $$ -- later"))


def build_later_release(directory):
    """Returns the path of its broker."""
    folder = directory / "later"
    daemon = directory / "pgcursusd-later"
    shutil.copytree(ROOT / "sql", folder)
    change_sql(folder)
    variables = [f"SANITIZE={int(SANITIZED)}", f"FOLDER={folder}", f"OUTPUT={daemon}"]
    subprocess.run(["make", "-s", "-C", ROOT, "next-release", *variables], check=True, timeout=600)
    return daemon
