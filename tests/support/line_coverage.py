"""Line coverage for `make coverage`. As a script, this writes the reports of the C and the SQL code.

The profiler of plpgsql_check counts PL/pgSQL statements in shared memory, so the test runners collect its counts before
a cluster stops. tests/README.md says what is counted. The hooks do nothing unless the coverage build is under test.
"""

import collections
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import uuid

import compiler

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILD = ROOT / os.environ.get("PGCURSUS_BUILD", "build")
IS_ACTIVE = BUILD.name == "build-coverage"
PROFILES, REPORT = BUILD / "profiles", BUILD / "report"

SETTINGS = ("shared_preload_libraries=plpgsql_check", "plpgsql_check.profiler=on", "track_functions=all")
# Options for `private-postgres start`.
SERVER_OPTIONS = [word for setting in SETTINGS for word in ("--conf", setting)] if IS_ACTIVE else []

# The transaction is never committed, so the database stays as the test left it. A function's key includes its body,
# because OIDs differ between databases and some tests replace functions.
PROLOGUE = """
BEGIN READ WRITE;
SET LOCAL lock_timeout = '5s';
SET LOCAL search_path = public, pgcursus_internal, pgcursus;  -- the profiler compiles the functions
CREATE EXTENSION IF NOT EXISTS plpgsql_check;
CREATE TEMPORARY VIEW functions AS
SELECT p.oid, n.nspname || '.' || p.proname AS name, p.prosrc AS body, l.lanname AS language,
       md5(n.nspname || p.proname || p.prosrc) AS key
  FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace JOIN pg_language l ON l.oid = p.prolang
 WHERE n.nspname IN ('pgcursus', 'pgcursus_internal');
"""
# Prints KEY|LINE for executed lines and KEY for called SQL functions, then frees the profiler's memory.
EXECUTED = """
CREATE TEMPORARY TABLE profiled AS SELECT funcoid FROM plpgsql_profiler_functions_all();
WITH own AS MATERIALIZED (SELECT oid, key FROM functions JOIN profiled ON funcoid = oid)
SELECT key, lineno FROM own, plpgsql_profiler_function_tb(oid::regprocedure) WHERE exec_stmts > 0;
SELECT key FROM functions WHERE language = 'sql' AND pg_stat_get_function_calls(oid) > 0;
SELECT FROM profiled, plpgsql_profiler_reset(funcoid);
"""
# The profiler cannot compile a polymorphic function, so a copy with fixed types takes its place, and has the same key.
# varchar does not clash with the overloads for text.
COPY_POLYMORPHIC = r"""
CREATE TEMPORARY TABLE polymorphic AS
SELECT oid FROM functions WHERE language = 'plpgsql' AND pg_get_function_arguments(oid) ~ ' any[a-z]+';
SELECT replace(with_arrays, 'anymultirange', 'int8multirange')
  FROM polymorphic,
       regexp_replace(pg_get_functiondef(oid), '\many(element|compatible)\M', 'varchar', 'g') AS with_elements,
       regexp_replace(with_elements, '\many(compatible)?array\M', 'varchar[]', 'g') AS with_arrays \gexec
"""
# Blocks are not counted, nor is the implicit RETURN at the end of a function, which has no line.
DEFINED = """
SELECT json_agg(d)
  FROM (SELECT name, body, language, key,
               CASE language WHEN 'plpgsql' THEN
                 (SELECT json_agg(DISTINCT lineno) FROM plpgsql_profiler_function_statements_tb(oid::regprocedure)
                   WHERE lineno > 0 AND stmtname <> 'statement block') END AS lines
          FROM functions
         WHERE oid NOT IN (TABLE polymorphic)) d;
"""


def output_of(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, text=True, **options).stdout


def query(directory, database, text):
    port = (pathlib.Path(directory) / "port").read_text().strip()
    server = f"host=127.0.0.1 port={port} user=postgres connect_timeout=20"
    command = ["psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", "-d", server]
    return output_of(*command, input=text, env=os.environ | {"PGDATABASE": database})


def collect(directory, database=None):
    """Saves the counts of one database, or of all, of the cluster in `directory`.

    A test may have broken the cluster on purpose, so an error is only noted for the report.
    """
    if not IS_ACTIVE or not (pathlib.Path(directory) / "data" / "postmaster.pid").exists():
        return
    PROFILES.mkdir(exist_ok=True)
    file = PROFILES / uuid.uuid4().hex
    try:
        if database:
            file.with_suffix(".executed").write_text(query(directory, database, PROLOGUE + EXECUTED))
        else:
            writable = "SELECT datname FROM pg_database WHERE NOT datistemplate AND NOT pg_is_in_recovery()"
            for name in query(directory, "postgres", writable).splitlines():
                collect(directory, name)
    except subprocess.CalledProcessError as error:
        file.with_suffix(".error").write_text(f"{directory} {database or ''}: {error.stderr}")


def summary(title, rows):
    """Formats (name, executed, total) rows as a table with the sums of each name and of all."""
    executed, total = collections.Counter(), collections.Counter()
    for name, row_executed, row_total in rows:
        executed.update({name: row_executed, "total": row_executed})
        total.update({name: row_total, "total": row_total})
    lines = [
        f"  {name:<26}{executed[name]:>7} of {total[name]:>6}{executed[name] / total[name]:>8.1%}"
        for name in sorted(+total, key=lambda name: (name == "total", name))
    ]
    return "\n".join([title, *lines])


def report_c():
    """Writes the HTML report and returns the summary. The filters leave out tests and generated files."""
    for notes in (BUILD / "obj").rglob("*.gcno"):
        source = str(notes.relative_to(BUILD / "obj").with_suffix(".c")).removeprefix("library/")
        if source.startswith(("broker/", "client/")) and not (ROOT / source).exists():
            notes.unlink()  # the source was renamed or deleted since an earlier run
    command = ["gcovr", BUILD / "obj", "--filter", "broker/", "--filter", "client/"]
    command += ["--gcov-executable", "gcov".join(compiler.command().rsplit("gcc", 1))]  # of the same version
    command += ["--html-details", REPORT / "index.html", "--json-summary", REPORT / "c.json"]
    subprocess.run(command, cwd=ROOT, check=True)
    rows = [
        ("/".join(file["filename"].split("/")[:-1][:2]), file["line_covered"], file["line_total"])
        for file in json.loads((REPORT / "c.json").read_text())["files"]
    ]
    return summary("C lines executed (index.html)", rows)


def defined_functions():
    """Installs the schema in a new cluster, and returns its functions with the lines on which statements start."""
    schema = (BUILD / "pgcursus.sql").read_text()
    tool = ROOT / "tools" / "private-postgres"
    with tempfile.TemporaryDirectory(prefix="pgcursus-coverage-") as directory:
        try:
            output_of(tool, "start", directory)
            query(directory, "pgcursus", f"BEGIN; {schema} COMMIT;")
            return json.loads(query(directory, "pgcursus", PROLOGUE + COPY_POLYMORPHIC + DEFINED))
        finally:
            output_of(tool, "stop", directory, "--mode", "immediate")


def find_sources(functions):
    """Yields the path and the text of each function's module, with the function."""
    for path in sorted((ROOT / "sql" / "functions").rglob("*.sql")):
        text = path.read_text()
        defined = set(re.findall(r"(?m)^CREATE OR REPLACE \w+ ([\w.]+)\(", text))
        for function in functions:
            if function["name"] in defined and function["body"] in text:
                yield path.relative_to(ROOT), text, function


def report_sql():
    """Writes the list of unexecuted lines and returns the summary."""
    executed = {line for file in PROFILES.glob("*.executed") for line in file.read_text().splitlines()}
    functions = defined_functions()
    plpgsql_rows, sql_rows, unexecuted, uncalled = [], [], [], []
    for name, text, function in find_sources(functions):
        folder = "/".join(name.parts[:3])
        if function["language"] == "sql":
            sql_rows.append((folder, int(function["key"] in executed), 1))
            uncalled += [] if function["key"] in executed else [f"{name}: {function['name']}"]
            continue
        offset = text[: text.index(function["body"])].count("\n")
        lines = function["lines"] or []
        missed = [offset + line for line in lines if f"{function['key']}|{line}" not in executed]
        plpgsql_rows.append((folder, len(lines) - len(missed), len(lines)))
        unexecuted += [f"{name}:{line}: {text.splitlines()[line - 1].strip()}" for line in missed]
    errors = [file.read_text().strip() for file in PROFILES.glob("*.error")]
    sections = {
        "PL/pgSQL lines that were not executed": unexecuted,
        "LANGUAGE sql functions that were not called, or only inlined": uncalled,
        "Databases whose counts could not be read": errors,
    }
    (REPORT / "sql.txt").write_text(
        "\n".join("\n".join([f"# {title}", *lines, ""]) for title, lines in sections.items())
    )
    return "\n".join(
        [
            summary("PL/pgSQL lines executed (sql.txt)", plpgsql_rows),
            summary("LANGUAGE sql functions called (a lower bound: inlined calls are not counted)", sql_rows),
            f"Databases whose counts could not be read: {len(errors)}",
        ]
    )


def main():
    REPORT.mkdir(exist_ok=True)
    with open(REPORT / "summary.txt", "w") as file:
        for report in report_c, report_sql:
            text = report()
            print(text, file=file)
            print(text, flush=True)
    print(f"The reports are in {REPORT}.")


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error}\n{error.stderr or ''}")
