"""The migrator: empty, current, modified, newer and restored databases; concurrent runs; privileges."""

import itertools
import subprocess

import pytest

import populated
from harness import BROKER, SLOWNESS, SqlSession, dsn_with, sql

pytestmark = pytest.mark.gate

TIMEOUT = 30 * SLOWNESS
SCHEMAS = "('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)"
OUTDATE_A_FUNCTION = "UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name LIKE '%/topic/describe.sql'"


def start(dsn, *options):
    command = [BROKER, "migrate", "--database", dsn, *options]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def output_of(process, succeeds=True):
    output, _ = process.communicate(timeout=TIMEOUT)
    assert (process.returncode == 0) == succeeds, output
    return output


def migrate(dsn):
    return output_of(start(dsn))


def rejection(dsn, *options):
    return output_of(start(dsn, *options), succeeds=False)


def history(dsn):
    return sql(
        dsn,
        """SELECT version, checksum, applied_at FROM pgcursus_internal.schema_migrations ORDER BY 1;
           SELECT name, checksum, applied_at FROM pgcursus_internal.schema_files ORDER BY 1""",
    )


def owners(dsn):
    query = f"""SELECT pg_get_userbyid(relowner) FROM pg_class WHERE relnamespace IN {SCHEMAS}
                UNION SELECT pg_get_userbyid(proowner) FROM pg_proc WHERE pronamespace IN {SCHEMAS}"""
    return [owner for [owner] in sql(dsn, query)]


def is_permitted(dsn, statement):
    try:
        sql(dsn, statement)
        return True
    except RuntimeError as error:
        assert "permission denied" in str(error) or "must be" in str(error), error
        return False


def create_topic(topic):
    """The statement with which a broker creates a topic."""
    return f"SELECT FROM pgcursus_internal.save_topic('{topic}', 'create');"


def apply_printed_script(dsn):
    script = subprocess.check_output([BROKER, "migrate", "--print"], text=True, timeout=TIMEOUT)
    command = ["psql", "-X", "-q", "-v", "ON_ERROR_STOP=1", "-f", "-", dsn]
    return subprocess.run(command, input=script, text=True, capture_output=True, timeout=TIMEOUT)


# ---- installation and upgrade --------------------------------------------------------------------


@pytest.mark.slow
def test_migrating_twice_changes_nothing(empty_database):
    migrate(empty_database)
    before = history(empty_database)
    migrate(empty_database)
    assert history(empty_database) == before


@pytest.mark.slow
def test_one_of_several_concurrent_migrators_installs_the_schema(empty_database):
    processes = [start(empty_database) for _ in range(6)]
    assert sum(output_of(process).count("migrations_applied") for process in processes) == 1


def test_a_changed_migration_is_rejected_by_name(database):
    sql(database, "UPDATE pgcursus_internal.schema_migrations SET checksum = repeat('0', 64) WHERE version = 57")
    assert "migrations/0057_applications.sql" in rejection(database)


def test_a_newer_schema_is_rejected_and_left_unchanged(database):
    sql(
        database,
        """INSERT INTO pgcursus_internal.schema_migrations VALUES (9999, 'migrations/9999_future.sql', 'x');
           UPDATE pgcursus_internal.schema_files SET checksum = 'future'""",
    )
    before, output = history(database), rejection(database)
    assert "9999" in output and "newer" in output
    assert history(database) == before


def test_an_upgrade_replaces_functions_without_waiting_for_writers_or_a_dump(database):
    sql(
        database,
        f"""{create_topic('t')}
            CREATE OR REPLACE FUNCTION pgcursus_internal.list_topics()
            RETURNS TABLE (topic text, auth_policy text, read_acl text, log_id bigint, partition_count int,
                           revision bigint, write_acl text, replication_factor int, min_in_sync_replicas int,
                           leader_epochs int[], preferred_leaders text[], replica_assignments int[], salted_log_id bigint,
                           source_policy text[])
            LANGUAGE plpgsql AS 'BEGIN END';
            {OUTDATE_A_FUNCTION};
            INSERT INTO pgcursus_internal.schema_files VALUES ('functions/topic/gone.sql', 'x')""",
    )
    with SqlSession(database) as broker, SqlSession(database) as dump:
        assert broker.run("BEGIN; SELECT pgcursus.publish_now('t', NULL, 'v')") == ["0"]
        assert dump.run("BEGIN; LOCK TABLE pgcursus.records, pgcursus.topics IN ACCESS SHARE MODE") == []
        migrate(database)
        assert broker.run("COMMIT; SELECT topic FROM pgcursus_internal.list_topics()") == ["t"]
    outdated = "SELECT name FROM pgcursus_internal.schema_files WHERE name LIKE '%gone%' OR checksum = 'old'"
    assert sql(database, outdated) == []


@pytest.mark.slow
def test_a_migrator_waits_for_another_until_its_timeout(database):
    sql(database, OUTDATE_A_FUNCTION)
    with SqlSession(database) as holder:
        holder.run("SELECT pg_advisory_lock(1885823843, 1)")
        assert "another session is migrating" in rejection(database, "--migration-wait-ms", "1")
        waiting = start(database)
        assert "waiting for another session" in waiting.stdout.readline()
        holder.run("SELECT pg_advisory_unlock(1885823843, 1)")
        output_of(waiting)


@pytest.mark.slow
def test_the_printed_script_can_be_applied_twice_and_leaves_nothing_to_do(empty_database):
    for _ in range(2):
        done = apply_printed_script(empty_database)
        assert (done.returncode, done.stdout) == (0, ""), done.stderr
    before = history(empty_database)
    migrate(empty_database)
    assert history(empty_database) == before


def test_sequences_behind_the_numbers_in_use_are_raised(database):
    """Logical replication copies rows without their sequences."""
    sql(
        database,
        create_topic("t")
        + f"SELECT setval(oid::regclass, 1, false) FROM pg_class WHERE relkind = 'S' AND relnamespace IN {SCHEMAS}",
    )
    assert "log_ids" in migrate(database)
    logs = "SELECT count(DISTINCT log_id) FROM pgcursus_internal.topic_definitions"
    assert sql(database, create_topic("u") + logs) == [["2"]]
    assert "sequences" not in migrate(database)

    # A dead letter keeps its job's ID after the record is gone.
    sql(database, "INSERT INTO pgcursus_internal.job_outcomes VALUES (1, 4711, 1, 0, 0, 'dead', 1)")
    assert "outbox_records_id_seq" in migrate(database)
    assert sql(database, "SELECT pgcursus.publish('u', payload => 'x') > 4711") == [["t"]]


# ---- owners and privileges -----------------------------------------------------------------------


@pytest.fixture(scope="module")
def outsider(cluster):
    """The name of a role without privileges."""
    sql(cluster.dsn, "CREATE ROLE outsider LOGIN")
    return "outsider"


@pytest.fixture(scope="module")
def installations(cluster):
    """The databases `first` and `second`, each installed by its owner, who may create roles."""
    databases = {name: dsn_with(cluster.dsn, dbname=name) for name in ("first", "second")}
    for name, dsn in databases.items():
        installer = f"{name}_installer"
        sql(cluster.dsn, f"CREATE ROLE {installer} LOGIN CREATEROLE; CREATE DATABASE {name} OWNER {installer}")
        migrate(dsn_with(dsn, user=installer))
    return databases


@pytest.mark.slow
@pytest.mark.parametrize("name, other", [("first", "second"), ("second", "first")])
def test_an_owner_with_createrole_gets_an_installation_with_roles_of_its_own(installations, name, other):
    own, foreign = (dsn_with(installations[database], user=f"{name}_installer") for database in (name, other))
    assert owners(own) == [f"pgcursus_{name}_owner"]
    sql(own, create_topic("t") + "SELECT pgcursus.publish('t', 'k', 'secret')")
    for statement in (
        "SELECT * FROM pgcursus_internal.record_batches",
        "SELECT * FROM pgcursus.records",
        "SELECT * FROM pgcursus_internal.login_users()",
        f"SET ROLE pgcursus_{other}_owner; SELECT * FROM pgcursus_internal.record_batches",
    ):
        assert not is_permitted(foreign, statement), statement


@pytest.mark.slow
def test_readers_read_only_their_own_installation(cluster, installations):
    sql(cluster.dsn, "CREATE ROLE analyst LOGIN IN ROLE pgcursus_first_reader")
    databases = [dsn_with(dsn, user="analyst") for dsn in installations.values()]
    assert [is_permitted(dsn, "SELECT * FROM pgcursus.records") for dsn in databases] == [True, False]


@pytest.mark.slow
def test_the_broker_role_cannot_upgrade_and_a_superuser_keeps_the_owner(installations):
    dsn = installations["first"]
    sql(dsn, "CREATE ROLE broker LOGIN IN ROLE pgcursus_first_broker")
    migrate(dsn_with(dsn, user="broker"))
    sql(
        dsn, "GRANT SELECT ON pgcursus_internal.topic_defaults TO broker; COMMENT ON SCHEMA pgcursus_internal IS 'ours'"
    )
    assert "REVOKE SELECT" in migrate(dsn_with(dsn, user="broker")), "a surplus privilege does not stop a broker"
    assert "pg_read_all_data" in migrate(dsn), "its removal is reported"
    sql(dsn, "UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name = 'grants.sql'")
    rejection(dsn_with(dsn, user="broker"))
    migrate(dsn)
    assert owners(dsn) == ["pgcursus_first_owner"]


@pytest.mark.slow
def test_without_createrole_everything_belongs_to_the_owner_of_the_database(cluster, outsider):
    sql(
        cluster.dsn, "CREATE ROLE tenant LOGIN; CREATE ROLE pgcursus_rented_reader; CREATE DATABASE rented OWNER tenant"
    )
    dsn = dsn_with(cluster.dsn, dbname="rented", user="tenant")
    for user in "tenant", "tenant", "postgres":
        if user == "postgres":
            sql(cluster.dsn, "GRANT tenant TO postgres")  # see docs/operations/threat-model.md#installing-and-upgrading
        migrate(dsn_with(dsn, user=user))
        assert owners(dsn) == ["tenant"]
    grantees = """SELECT DISTINCT grantee FROM information_schema.role_table_grants
                   WHERE table_schema IN ('pgcursus', 'pgcursus_internal') AND grantee <> 'tenant'"""
    assert sql(dsn, grantees) == [["pgcursus_rented_reader"]], "a role that an administrator has created"
    assert sql(dsn, create_topic("t") + "SELECT pgcursus.publish_now('t', 'k', 'v')") == [["0"]]
    assert "owns the schemas of pgcursus" in rejection(dsn_with(dsn, user=outsider))


@pytest.mark.slow
def test_an_installation_warns_once_if_it_has_no_roles(cluster):
    sql(cluster.dsn, "CREATE ROLE lodger LOGIN; CREATE ROLE pgcursus_furnished_reader")
    sql(cluster.dsn, "CREATE DATABASE bare OWNER lodger; CREATE DATABASE furnished OWNER lodger")
    bare, furnished = (dsn_with(cluster.dsn, dbname=name, user="lodger") for name in ("bare", "furnished"))
    assert "may not create roles" in migrate(bare)
    sql(bare, "UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name = 'grants.sql'")
    assert "may not create roles" not in migrate(bare)
    assert "may not create roles" not in migrate(furnished)


def test_a_role_that_does_not_own_the_database_cannot_install(empty_database, outsider):
    message = rejection(dsn_with(empty_database, user=outsider))
    assert "may not install" in message
    assert "GRANT" not in message, "no schema exists whose owner could be granted"
    assert "message from PostgreSQL" not in message, "no advice about an installation that does not happen"


@pytest.mark.slow
def test_a_database_restored_without_owners_and_privileges_gets_them_back(database, empty_database, outsider):
    def user_administrators():
        query = """SELECT rolname FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_|_owner$'
                      AND has_function_privilege(oid, 'pgcursus.list_users()', 'EXECUTE')"""
        return [role for [role] in sql(empty_database, query)]

    sql(database, create_topic("t"))
    dump = subprocess.check_output(["pg_dump", "-Fc", database], timeout=TIMEOUT)
    restore = ["pg_restore", "--no-owner", "--no-privileges", "-d", empty_database]
    subprocess.run(restore, input=dump, check=True, timeout=TIMEOUT)
    assert outsider in user_administrators(), "functions are executable by PUBLIC"
    migrate(empty_database)
    assert user_administrators() == []
    assert owners(empty_database) == ["pgcursus_owner"]
    may_append = f"""SELECT has_function_privilege('pgcursus_broker', oid, 'EXECUTE') FROM pg_proc
                      WHERE proname = 'append' AND pronamespace IN {SCHEMAS}"""
    assert sql(empty_database, may_append) == [["t"]]
    assert sql(empty_database, "SELECT pgcursus.publish_now('t', NULL, 'w', 0)") == [["0"]]


@pytest.mark.slow
def test_wrong_privileges_are_repaired_and_an_administrators_grants_are_kept(database, outsider):
    """A restore by the owner leaves correct owners but wrong privileges."""
    sql(
        database,
        f"""GRANT EXECUTE ON FUNCTION pgcursus_internal.login_users TO public;
            REVOKE SELECT ON pgcursus.topics FROM pgcursus_reader;
            GRANT EXECUTE ON FUNCTION pgcursus.list_users TO {outsider}""",
    )
    command = [BROKER, "--no-migrate", "--database", database]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode != 0 and "pgcursus_internal.login_users" in done.stderr
    migrate(database)
    privileges = f"""SELECT has_function_privilege('{outsider}', 'pgcursus_internal.login_users()', 'EXECUTE'),
                            has_function_privilege('{outsider}', 'pgcursus.list_users()', 'EXECUTE'),
                            has_table_privilege('pgcursus_reader', 'pgcursus.topics', 'SELECT')"""
    assert sql(database, privileges) == [["f", "t", "t"]]


@pytest.mark.slow
def test_changing_the_owner_of_the_schema_moves_an_installation_to_roles_of_its_own(database):
    sql(database, "CREATE ROLE pgcursus_apart_owner; ALTER SCHEMA pgcursus OWNER TO pgcursus_apart_owner")
    migrate(database)
    assert owners(database) == ["pgcursus_apart_owner"]
    users = (
        "SELECT rolname FROM pg_roles WHERE rolname ~ '^pgcursus' AND has_schema_privilege(oid, 'pgcursus', 'USAGE')"
    )
    assert sorted(sql(database, users)) == [
        [f"pgcursus_apart_{role}"] for role in ("broker", "owner", "reader", "writer")
    ]


# ---- default privileges, renamed databases and schema-only dumps ---------------------------------


def run_script(dsn):
    done = apply_printed_script(dsn)
    assert done.returncode == 0, done.stderr


ROLE_NAMES = (f"role_{number}" for number in itertools.count())
in_both_ways = pytest.mark.parametrize("install", [migrate, run_script])


def owned_database(cluster, name, owner=None, attributes=""):
    """Creates a database, and by default a role of the same name that owns it. Returns the owner's connection."""
    if owner is None:
        sql(cluster.dsn, f"CREATE ROLE {name} LOGIN {attributes}")
    sql(cluster.dsn, f"CREATE DATABASE {name} OWNER {owner or name}")
    return dsn_with(cluster.dsn, dbname=name, user=owner or name)


def dump_of(dsn, *options):
    return subprocess.check_output(["pg_dump", *options, dsn], text=True, timeout=TIMEOUT)


def grant_by_default(dsn, owner, role):
    for kind in "SCHEMAS", "TABLES", "SEQUENCES", "FUNCTIONS", "TYPES":
        sql(dsn, f"ALTER DEFAULT PRIVILEGES FOR ROLE {owner} GRANT ALL ON {kind} TO {role} WITH GRANT OPTION")


def granted_objects(dsn, role):
    query = f"""SELECT o.identity FROM pg_shdepend d, pg_identify_object(classid, objid, 0) o
                 WHERE refobjid = '{role}'::regrole AND deptype = 'a' AND o.identity ~ '^pgcursus'
                   AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())"""
    return {name for [name] in sql(dsn, query)}


@pytest.mark.slow
@in_both_ways
def test_new_objects_do_not_inherit_default_privileges(cluster, outsider, install):
    dsn = owned_database(cluster, next(ROLE_NAMES))
    grant_by_default(dsn, "CURRENT_USER", outsider)
    sql(dsn, "ALTER DEFAULT PRIVILEGES REVOKE USAGE ON TYPES FROM PUBLIC")
    install(dsn)
    assert granted_objects(dsn, outsider) == set()
    assert sql(dsn, f"SELECT has_type_privilege('{outsider}', 'pgcursus.log_record', 'USAGE')") == [["t"]]
    sql(dsn, "SELECT pgcursus_internal.release_disk_reserve(), pgcursus_internal.create_disk_reserve(8192)")
    assert granted_objects(dsn, outsider) == set()

    sql(
        dsn,
        f"""GRANT USAGE ON SCHEMA pgcursus TO {outsider}; GRANT SELECT ON pgcursus.audit_log TO {outsider};
            GRANT EXECUTE ON FUNCTION pgcursus.list_users TO {outsider};
            DROP FUNCTION pgcursus.drop_user; {OUTDATE_A_FUNCTION}""",
    )
    install(dsn)  # an upgrade that adds a public function
    assert granted_objects(dsn, outsider) == {"pgcursus", "pgcursus.audit_log", "pgcursus.list_users()"}


@pytest.mark.slow
@in_both_ways
def test_inherited_privileges_are_revoked_and_documented_grants_are_kept(empty_database, outsider, install):
    auditor = next(ROLE_NAMES)
    grant_by_default(empty_database, "postgres", f"{outsider}, pgcursus_reader")
    sql(empty_database, populated.read_dump())
    sql(
        empty_database,
        f"""CREATE ROLE {auditor}; GRANT USAGE ON SCHEMA pgcursus TO {auditor};
            GRANT SELECT ON pgcursus.audit_log TO {auditor}; GRANT EXECUTE ON FUNCTION pgcursus.list_users TO {auditor}""",
    )
    assert "pgcursus_internal.cluster_settings" in granted_objects(empty_database, outsider)
    install(empty_database)
    assert granted_objects(empty_database, outsider) == set()
    assert granted_objects(empty_database, auditor) == {"pgcursus", "pgcursus.audit_log", "pgcursus.list_users()"}
    readable = granted_objects(empty_database, "pgcursus_reader")
    assert "pgcursus.records" in readable
    assert not readable & {"pgcursus.audit_log", "pgcursus.list_users()", "pgcursus_internal.cluster_settings"}
    assert "schema migrated" not in migrate(empty_database)


def may_publish(dsn, role):
    statement = f"SET ROLE {role}; SELECT pgcursus.publish('t', payload => 'a')"
    return is_permitted(dsn_with(dsn, user="postgres"), statement)


@pytest.mark.slow
@in_both_ways
def test_the_roles_keep_their_privileges_when_the_database_is_renamed(cluster, install):
    name = next(ROLE_NAMES)
    dsn, writer = owned_database(cluster, name), f"pgcursus_{name}_writer"
    sql(cluster.dsn, f"CREATE ROLE {writer}")
    install(dsn)
    sql(dsn, create_topic("t") + "COMMENT ON SCHEMA pgcursus_internal IS NULL")  # as after pg_dump --no-comments
    sql(cluster.dsn, f"ALTER DATABASE {name} RENAME TO {name}_old")
    dsn = dsn_with(dsn, dbname=f"{name}_old")
    install(dsn)
    assert may_publish(dsn, writer)

    sql(cluster.dsn, f"CREATE ROLE pgcursus_{name}_old_writer")
    install(dsn)
    assert may_publish(dsn, writer) and not may_publish(dsn, f"pgcursus_{name}_old_writer")


@pytest.mark.slow
@pytest.mark.parametrize("attributes", ["NOCREATEROLE", "CREATEROLE"])
def test_a_restore_under_another_name_keeps_the_roles_only_if_the_same_user_replaces_the_original(cluster, attributes):
    name = attributes.lower() + "_shop"
    dsn, writer = owned_database(cluster, name, attributes=attributes), f"pgcursus_{name}_writer"
    sql(cluster.dsn, f"CREATE ROLE {writer}")
    migrate(dsn)
    sql(dsn, create_topic("t"))
    dump = dump_of(dsn, "--no-owner", "--no-privileges")
    for suffix, owner in ("beside", name), ("foreign", None), ("replacement", name):
        if suffix == "foreign":
            migrate(dsn)
            assert may_publish(dsn, writer)
            sql(cluster.dsn, f"DROP DATABASE {name} WITH (FORCE)")
        copy = owned_database(cluster, f"{name}_{suffix}", owner, attributes)
        sql(copy, dump)
        migrate(copy)
        assert may_publish(copy, writer) == (suffix == "replacement")


def row_counts(dsn):
    query = """SELECT format('SELECT %L, count(*) FROM %s', relname, oid::regclass) FROM pg_class
                WHERE relnamespace = 'pgcursus_internal'::regnamespace AND relkind IN ('r', 'm') \\gexec"""
    return dict(sql(dsn, query))


@pytest.mark.slow
@in_both_ways
@pytest.mark.parametrize("is_old, options", [(False, []), (False, ["-Ox", "--no-comments"]), (True, ["-Ox"])])
def test_a_schema_only_dump_becomes_a_new_installation(cluster, database, start_broker, install, is_old, options):
    fresh, source, copy = row_counts(database), database, cluster.create_database(template=None)
    if is_old:
        source = cluster.create_database(template=None)
        sql(source, populated.read_dump())
    sql(source, "CREATE OR REPLACE VIEW pgcursus_internal.newest_batches AS TABLE pgcursus_internal.record_batches_3")
    sql(copy, dump_of(source, "--schema-only", *options))
    for call in [] if is_old else ["create_topic('t')", "set_test_database()", "set_audit_retention('1 day')"]:
        with pytest.raises(RuntimeError, match="schema-only dump"):
            sql(copy, f"SELECT pgcursus.{call}")
    install(copy)
    assert row_counts(copy) == fresh
    assert sql(copy, "SELECT table_number FROM pgcursus_internal.storage_tables WHERE state = 'newest'") == [["3"]]
    with start_broker(copy, no_migrate=True).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        assert client.publish("t", "x")["last_offset"] == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "change, option, error",
    [
        ("", "--section=pre-data", "during a restore"),
        ("", "--exclude-table-data=*.schema_migrations", "not a complete schema-only dump"),
        (
            "CREATE OR REPLACE VIEW pgcursus_internal.applied_migrations (version, name, checksum) AS"
            " VALUES (9999, 'migrations/9999_future.sql', 'x')",
            "--schema-only",
            "newer",
        ),
    ],
)
def test_a_partial_or_newer_dump_is_rejected(database, empty_database, change, option, error):
    sql(database, change)
    sql(empty_database, dump_of(database, option))
    assert error in rejection(empty_database)
    assert error in apply_printed_script(empty_database).stderr
    assert sql(empty_database, "TABLE pgcursus_internal.schema_migrations") == []
