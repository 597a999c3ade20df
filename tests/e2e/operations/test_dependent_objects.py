"""An upgrade that replaces a function keeps its grants, and stops without a change if an application's object depends on it."""

import shutil
import subprocess

import pytest

import populated
import releases
from harness import BROKER, BUILD, ROOT, SANITIZER_REPORT, SLOWNESS, sql

pytestmark = pytest.mark.slow

every_way = pytest.mark.parametrize("way", ["migrate", "broker", "script"])

CREATE_VIEW = "CREATE OR REPLACE VIEW public.own_view AS SELECT payload_text FROM pgcursus.records('plain');"
CREATE_FUNCTION = """
    CREATE OR REPLACE FUNCTION public.configure() RETURNS text LANGUAGE sql RETURN pgcursus.configure_queue('own', 7);"""
DROP_BOTH = "DROP VIEW public.own_view; DROP FUNCTION public.configure;"
CREATE_BYSTANDER = "CREATE VIEW public.bystander AS SELECT pgcursus.version();"
OLD_FUNCTIONS = r"SELECT proname FROM pg_proc WHERE proname LIKE '%\_0\_5' ORDER BY 1"


def run(*command, script=None):
    done = subprocess.run(command, input=script, capture_output=True, text=True, timeout=60 * SLOWNESS)
    assert not SANITIZER_REPORT.search(done.stderr), done.stderr
    return done


def script_of(checkout, folder):
    return subprocess.check_output([checkout / "tools/schema-script", folder], text=True)


def apply(dsn, script):
    return run("psql", "-Xq1", "-v", "ON_ERROR_STOP=1", "-f", "-", dsn, script=script)


def attempt(dsn, way):
    if way == "script":
        return apply(dsn, (BUILD / "pgcursus.sql").read_text())
    arguments = ["migrate"] if way == "migrate" else ["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
    return run(BROKER, *arguments, "--database", dsn)


@pytest.fixture
def upgrade(start_broker):
    def upgrade(dsn, way):
        if way == "broker":
            start_broker(dsn, **populated.NO_EXPIRY).stop()
        else:
            done = attempt(dsn, way)
            assert done.returncode == 0, done.stderr
        assert sql(dsn, OLD_FUNCTIONS) == []

    return upgrade


def state_of(dsn):
    """The database, and the roles of its cluster with their settings."""
    commands = ["pg_dump", "--create", dsn], ["pg_dumpall", "--roles-only", "--dbname", dsn]
    dumps = "".join(subprocess.check_output(command, text=True) for command in commands)
    return [line for line in dumps.splitlines() if "restrict " not in line]  # \restrict has a random key


def assert_stops(dsn, upgrade, *dependencies):
    """Returns the error."""
    before = state_of(dsn)
    refusal = upgrade()
    assert refusal.returncode != 0
    for phrase in *dependencies, "Nothing was changed. Drop those objects":
        assert phrase in refusal.stderr, refusal.stderr
    assert "bystander" not in refusal.stderr and "CASCADE" not in refusal.stderr
    assert state_of(dsn) == before
    return refusal.stderr


def restore(cluster, version):
    dsn = cluster.create_database(template=None)
    sql(dsn, populated.read_dump(ROOT / f"tests/vectors/schema-{version}.sql.xz"))
    return dsn


@every_way
@pytest.mark.parametrize("version", ["0.4.0", "0.5.0"])
def test_an_upgrade_names_all_objects_that_depend_on_replaced_functions(make_cluster, upgrade, version, way):
    dsn = restore(make_cluster(), version)
    sql(dsn, CREATE_VIEW + CREATE_FUNCTION + CREATE_BYSTANDER)
    sql(dsn, "CREATE FUNCTION public.run_alone(receipt text) RETURNS int RETURN pgcursus.isolate(receipt)")
    error = assert_stops(
        dsn,
        lambda: attempt(dsn, way),
        "view public.own_view depends on function pgcursus.records(",
        "function public.configure() depends on function pgcursus.configure_queue(",
        "function public.run_alone(text) depends on function pgcursus.isolate(text)",
    )
    assert "_0_5" not in error
    sql(dsn, DROP_BOTH + "DROP FUNCTION public.run_alone")
    upgrade(dsn, way)
    sql(dsn, CREATE_VIEW + CREATE_FUNCTION + "TABLE public.own_view; TABLE public.bystander")


@pytest.fixture(scope="module")
def script_of_0_6(tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    releases.extract("0.6.0", folder)
    return script_of(folder, folder / "sql")


@pytest.fixture
def with_old_functions(make_cluster, script_of_0_6):
    """A database in which release 0.6.0 has kept the functions of 0.5.0 for a view and a function."""
    dsn = restore(make_cluster(), "0.5.0")
    sql(dsn, CREATE_VIEW + CREATE_FUNCTION + CREATE_BYSTANDER)
    sql(dsn, script_of_0_6)
    assert sql(dsn, OLD_FUNCTIONS) == [["configure_queue_0_5"], ["records_0_5"]]
    return dsn


@every_way
def test_the_functions_that_0_6_has_kept_are_dropped_once_nothing_depends_on_them(with_old_functions, upgrade, way):
    dsn = with_old_functions
    assert_stops(
        dsn,
        lambda: attempt(dsn, way),
        "view public.own_view depends on function pgcursus.records_0_5(",
        "function public.configure() depends on function pgcursus.configure_queue_0_5(",
    )
    sql(dsn, DROP_BOTH)  # the changelog's step
    upgrade(dsn, way)
    sql(dsn, CREATE_VIEW + CREATE_FUNCTION)
    sql(dsn, "TABLE public.own_view; SELECT public.configure()")


def script_with(migration, directory):
    shutil.copytree(ROOT / "sql", directory / "sql")
    (directory / "sql/migrations/9000_later.sql").write_text(migration)
    return script_of(ROOT, directory / "sql")


@pytest.mark.parametrize(
    "migration",
    [
        "DROP FUNCTION pgcursus.records;",
        "DROP FUNCTION pgcursus.records CASCADE;",
        "ALTER FUNCTION pgcursus.records RENAME TO records_before;",
        "ALTER FUNCTION pgcursus.records SET SCHEMA pgcursus_internal;",
    ],
    ids=["drop", "cascade", "rename", "move"],
)
def test_no_later_migration_can_replace_a_function_that_a_view_uses(database, tmp_path, migration):
    sql(database, CREATE_VIEW + CREATE_BYSTANDER)
    script = script_with(migration, tmp_path)
    dependency = "view public.own_view depends on function pgcursus.records("
    assert_stops(database, lambda: apply(database, script), dependency)


def test_an_upgrade_also_stops_for_an_object_that_depends_on_a_dropped_view(database, tmp_path):
    sql(database, "CREATE VIEW public.own_view AS TABLE pgcursus.schedules")
    script = script_with("DROP VIEW pgcursus.schedules;", tmp_path)
    assert_stops(database, lambda: apply(database, script), "view public.own_view depends on view pgcursus.schedules")


def grants_on(dsn, function):
    query = f"""SELECT DISTINCT a.grantee::regrole::text, a.is_grantable FROM pg_proc p, aclexplode(p.proacl) a
                 WHERE p.pronamespace = 'pgcursus'::regnamespace AND p.proname = '{function}' AND a.grantee <> p.proowner"""
    return sorted(sql(dsn, query))


def test_a_replaced_function_keeps_its_grants_and_gets_no_others(make_cluster, tmp_path):
    dsn = make_cluster().create_database(template=None)
    sql(dsn, (BUILD / "pgcursus.sql").read_text())
    [[owner]] = sql(dsn, "SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'pgcursus'")
    sql(
        dsn,
        f"""CREATE ROLE "Team lead"; CREATE ROLE deputy; CREATE ROLE outsider;
            GRANT USAGE ON SCHEMA pgcursus TO "Team lead";
            GRANT EXECUTE ON FUNCTION pgcursus.drop_topic TO "Team lead" WITH GRANT OPTION;
            GRANT EXECUTE ON PROCEDURE pgcursus.drain_outbox TO deputy;
            SET ROLE "Team lead"; GRANT EXECUTE ON FUNCTION pgcursus.drop_topic TO deputy; RESET ROLE;
            ALTER DEFAULT PRIVILEGES FOR ROLE {owner} GRANT EXECUTE ON FUNCTIONS TO outsider, deputy WITH GRANT OPTION""",
    )
    names = "drop_topic", "drain_outbox", "create_topic", "take"
    before = {name: grants_on(dsn, name) for name in names}
    assert before["drop_topic"] == [['"Team lead"', "t"], ["deputy", "f"]]
    done = apply(dsn, script_with(f"DROP ROUTINE {', '.join(f'pgcursus.{name}' for name in names)};", tmp_path))
    assert done.returncode == 0, done.stderr
    assert {name: grants_on(dsn, name) for name in names} == before
