#!/usr/bin/env python3
"""The migrator: empty, current, modified, newer and restored databases; concurrent runs; privileges."""

import subprocess
import sys

from sessions import DAEMON, Session, create_topic, database, equal, finish, ok, psql

SNAPSHOT = (
    "SELECT md5(string_agg(t::text, ',' ORDER BY t::text)) FROM (SELECT version::text, checksum, applied_at"
    " FROM pgcursus_internal.schema_migrations UNION ALL SELECT name, checksum, applied_at FROM pgcursus_internal.schema_files) t"
)


def start(uri, *options):
    return subprocess.Popen(
        [DAEMON, "migrate", "--database", uri, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


def migrate(uri, *options):
    process = start(uri, *options)
    output, _ = process.communicate(timeout=90)
    return process.returncode, output


def fresh(name, owner="postgres"):
    psql(f"CREATE DATABASE {name} OWNER {owner}")
    return database(name)


def migrated(name):
    """Returns a new database with the current schema. Copying one is much faster than installing the schema."""
    psql(f"CREATE DATABASE {name} TEMPLATE twice")
    return database(name)


def as_user(uri, user):
    scheme, _, rest = uri.partition("//")
    return f"{scheme}//{user}@{rest.partition('@')[2]}"


if not DAEMON:
    print("1..0 # SKIP there is no pgcursusd")
    sys.exit(0)

uri = fresh("twice")
status, output = migrate(uri)
ok(status == 0, "an_empty_database_is_migrated", output)
before = psql(SNAPSHOT, uri)
status, output = migrate(uri)
ok(status == 0, "migrating_twice_succeeds", output)
equal(psql(SNAPSHOT, uri), before, "migrating_twice_is_a_no_op")

uri = fresh("at_once")
outputs = [(process.communicate(timeout=90)[0], process.returncode) for process in [start(uri) for _ in range(6)]]
ok(all(status == 0 for _, status in outputs), "several_brokers_may_migrate_at_once", *outputs)
equal(sum(output.count("migrations_applied") for output, _ in outputs), 1, "one_of_them_applies")

uri = migrated("changed")
psql("UPDATE pgcursus_internal.schema_migrations SET checksum = repeat('0', 64) WHERE version = 2", uri)
status, output = migrate(uri)
ok(status != 0 and "migrations/0002_topics.sql" in output, "a_changed_migration_is_rejected_by_name", output)

uri = migrated("newer")
psql("INSERT INTO pgcursus_internal.schema_migrations VALUES (9999, 'migrations/9999_future.sql', 'x')", uri)
psql("UPDATE pgcursus_internal.schema_files SET checksum = 'future'", uri)
before = psql(SNAPSHOT, uri)
status, output = migrate(uri)
ok(status != 0 and "9999" in output and "newer" in output, "a_newer_schema_is_rejected", output)
equal(psql(SNAPSHOT, uri), before, "a_newer_schema_is_left_unchanged")

# Upgrading an older database while a broker is running.
uri = migrated("older")
psql(create_topic("t"), uri)
psql(
    "CREATE OR REPLACE FUNCTION pgcursus_internal.list_topics() RETURNS TABLE (topic text, auth_policy text, read_acl text,"
    " log_id bigint, partition_count int, revision bigint, write_acl text, replication_factor int)"
    " LANGUAGE sql AS"
    " $$ SELECT 'old', '', '', 1::bigint, 1, 1::bigint, '', 1 $$;"
    "UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name LIKE '%/list_topics.sql';"
    "INSERT INTO pgcursus_internal.schema_files VALUES ('functions/topic/gone.sql', 'x')",
    uri,
)
with Session(uri) as broker, Session(uri) as dump:
    broker.run("BEGIN; SELECT publish_now('t', NULL, 'v')")
    dump.run("BEGIN; LOCK TABLE pgcursus.records, pgcursus.topics IN ACCESS SHARE MODE")
    status, output = migrate(uri)
    ok(status == 0, "an_upgrade_waits_neither_for_writers_nor_for_a_dump", output)
    broker.run("COMMIT")
    equal(broker.run("SELECT topic FROM list_topics()"), "t", "running_brokers_see_the_new_functions")
equal(
    psql("SELECT count(*) FROM pgcursus_internal.schema_files WHERE name LIKE '%gone%' OR checksum = 'old'", uri),
    "0",
    "an_upgrade_re_applies_functions_and_forgets_those_that_are_gone",
)

# A lock that is never released is reported after a configurable timeout.
uri = migrated("locked")
psql("UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name LIKE '%/list_topics.sql'", uri)
with Session(uri) as holder:
    holder.run("SELECT pg_advisory_lock(1885823843, 1)")
    status, output = migrate(uri, "--migration-wait-ms", "1")
    ok(status != 0 and "another session is migrating" in output, "waiting_for_another_migrator_ends_in_time", output)
    waiting = start(uri)
    ok("waiting for another session" in waiting.stdout.readline(), "a_migrator_waits_for_another")
    holder.run("SELECT pg_advisory_unlock(1885823843, 1)")
    output, _ = waiting.communicate(timeout=60)
    ok(waiting.returncode == 0, "a_waiting_migrator_continues_when_the_other_finishes", output)


# Ordinary roles that own their databases: two that may create roles, with an installation each, and one that may not.
def owner_of_all(uri):
    return psql(
        "SELECT string_agg(DISTINCT pg_get_userbyid(o), ' ') FROM (SELECT relowner FROM pg_class WHERE relnamespace IN"
        " ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) UNION ALL SELECT proowner FROM pg_proc WHERE pronamespace IN"
        " ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)) x (o)",
        uri,
    )


def may(statement, uri):
    """Returns whether the statement is permitted."""
    try:
        psql(statement, uri)
        return True
    except RuntimeError as error:
        assert "permission denied" in str(error) or "must be" in str(error), error
        return False


installers = {}
for user in "first", "second":
    psql(f"CREATE ROLE {user}_installer LOGIN CREATEROLE")
    installers[user] = uri = as_user(fresh(user, f"{user}_installer"), f"{user}_installer")
    status, output = migrate(uri)
    ok(status == 0, f"the_{user}_role_with_createrole_that_owns_the_database_may_migrate", output)
    equal(owner_of_all(uri), f"pgcursus_{user}_owner", f"everything_belongs_to_roles_of_the_{user}_installation")
    equal(
        psql(create_topic("t") + "; SELECT pgcursus.publish('t', 'k', 'secret')", uri).split()[0],
        "1",
        f"the_{user}_installer_may_act_as_a_broker",
    )
for user, other in ("first", "second"), ("second", "first"):
    foreign = as_user(database(other), f"{user}_installer")
    ok(
        not may("SELECT * FROM pgcursus_internal.record_batches", foreign)
        and not may("SELECT * FROM pgcursus.records", foreign)
        and not may("SELECT * FROM pgcursus_internal.login_users()", foreign)
        and not may(f"SET ROLE pgcursus_{other}_owner; SELECT * FROM pgcursus_internal.record_batches", foreign),
        f"the_{user}_installation_s_owner_sees_nothing_of_the_{other}",
    )
psql("CREATE ROLE broker LOGIN IN ROLE pgcursus_first_broker; CREATE ROLE analyst LOGIN IN ROLE pgcursus_first_reader")
status, output = migrate(as_user(database("first"), "broker"))
ok(status == 0, "a_role_that_may_only_execute_finds_a_current_schema_current", output)
equal(
    [may("SELECT * FROM pgcursus.records", as_user(database(name), "analyst")) for name in ("first", "second")],
    [True, False],
    "readers_read_their_own_installation_only",
)
psql("UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name = 'grants.sql'", database("first"))
status, output = migrate(as_user(database("first"), "broker"))
ok(status != 0, "a_role_that_may_only_execute_cannot_upgrade_the_schema", output)
status, output = migrate(database("first"))
equal(
    (status, owner_of_all(database("first"))),
    (0, "pgcursus_first_owner"),
    "the_owner_is_kept_when_another_role_migrates",
)

psql("CREATE ROLE tenant LOGIN; CREATE ROLE pgcursus_rented_reader; CREATE ROLE outsider LOGIN")
uri = as_user(fresh("rented", "tenant"), "tenant")
for user in "tenant", "tenant", "postgres":
    status, output = migrate(as_user(uri, user))
    equal((status, owner_of_all(uri)), (0, "tenant"), "without_createrole_everything_belongs_to_the_database_s_owner")
equal(
    psql(
        "SELECT string_agg(DISTINCT grantee, ' ') FROM information_schema.role_table_grants"
        " WHERE table_schema IN ('pgcursus', 'pgcursus_internal') AND grantee <> 'tenant'",
        uri,
    ),
    "pgcursus_rented_reader",
    "other_roles_get_privileges_once_an_administrator_creates_them",
)
equal(
    psql(create_topic("t") + "; SELECT pgcursus.publish_now('t', 'k', 'v')", uri),
    "1\n0",
    "an_installation_without_createrole_works",
)
status, output = migrate(as_user(uri, "outsider"))
ok(status != 0 and "permission denied" in output, "an_unrelated_role_finds_nothing", output)
psql("CREATE DATABASE outsiders")
status, output = migrate(as_user(database("outsiders"), "outsider"))
ok(status != 0 and "may not install" in output, "a_role_that_owns_no_database_gets_an_error", output)


# A dump restored without owners and privileges leaves functions executable by PUBLIC.
def user_admin_roles(uri):
    return psql(
        "SELECT string_agg(rolname, ' ') FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_|_owner$'"
        " AND has_function_privilege(oid, 'pgcursus.list_users()', 'EXECUTE')",
        uri,
    )


uri = fresh("orphan")
dump = subprocess.run(["pg_dump", "-Fc", database("older")], capture_output=True, timeout=60).stdout
subprocess.run(["pg_restore", "--no-owner", "--no-privileges", "-d", uri], input=dump, check=True, timeout=60)
ok("outsider" in user_admin_roles(uri), "without_privileges_any_role_may_manage_users")
status, output = migrate(uri)
ok(status == 0, "a_database_restored_without_owners_is_taken_over", output)
equal(user_admin_roles(uri), "", "a_restored_database_is_closed_to_other_roles")
equal(
    psql(
        "SELECT DISTINCT pg_get_userbyid(relowner) FROM pg_class WHERE relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)"
        " UNION SELECT DISTINCT pg_get_userbyid(proowner) FROM pg_proc WHERE pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)",
        uri,
    ),
    "pgcursus_owner",
    "a_restored_database_belongs_to_pgcursus_owner_again",
)
equal(
    psql(
        "SELECT has_function_privilege('pgcursus_broker', oid, 'EXECUTE') FROM pg_proc WHERE proname = 'append'"
        " AND pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)",
        uri,
    ),
    "t",
    "a_restored_database_has_its_grants_again",
)
equal(psql("SELECT pgcursus.publish_now('t', NULL, 'w', 0) >= 0", uri), "t", "a_restored_database_works")

# A restore by the owner leaves correct owners but wrong privileges.
psql(
    "GRANT EXECUTE ON FUNCTION pgcursus_internal.login_users TO public; REVOKE SELECT ON pgcursus.topics FROM pgcursus_reader;"
    "GRANT EXECUTE ON FUNCTION pgcursus.list_users TO outsider",
    uri,
)
done = subprocess.run([DAEMON, "--no-migrate", "--database", uri], capture_output=True, text=True, timeout=60)
ok(
    done.returncode != 0 and "pgcursus_internal.login_users" in done.stderr,
    "a_broker_that_cannot_repair_privileges_rejects_them",
    done.stderr,
)
migrate(uri)
equal(
    psql(
        "SELECT has_function_privilege('outsider', 'pgcursus_internal.login_users()', 'EXECUTE'),"
        " has_function_privilege('outsider', 'pgcursus.list_users()', 'EXECUTE'),"
        " has_table_privilege('pgcursus_reader', 'pgcursus.topics', 'SELECT')",
        uri,
    ),
    "f|t|t",
    "another_role_repairs_them_and_keeps_an_administrators_grants",
)


def apply_script(uri):
    command = ["psql", "-X", "-q", "-1", "-v", "ON_ERROR_STOP=1", "-f", "-", uri]
    return subprocess.run(command, input=script, text=True, capture_output=True, timeout=90)


def dump_of(uri):
    dump = subprocess.run(["pg_dump", uri], capture_output=True, text=True, check=True, timeout=60).stdout
    return [line for line in dump.splitlines() if "restrict " not in line]  # \restrict has a random key


# The script from `migrate --print`, applied to an empty database and to an earlier version.
script = subprocess.run([DAEMON, "migrate", "--print"], capture_output=True, text=True, check=True, timeout=60).stdout
by_hand = fresh("by_hand")
for outcome in "installs", "can_be_applied_twice":
    done = apply_script(by_hand)
    ok(done.returncode == 0 and not done.stdout, f"a_printed_schema_{outcome}", done.stdout, done.stderr)
before = psql(SNAPSHOT, by_hand)
status, output = migrate(by_hand)
equal((status, psql(SNAPSHOT, by_hand)), (0, before), "the_migrator_finds_nothing_to_do")

# A development database from before the baseline.
uri = fresh("before_baseline")
psql(
    "CREATE SCHEMA pgcursus; SET SCHEMA 'pgcursus'; CREATE TABLE schema_files (name text, checksum text);"
    "CREATE TABLE schema_migrations (version int, name text, checksum text);"
    "INSERT INTO schema_migrations"
    " VALUES (1, 'migrations/0001_schema_history.sql', 'x'), (63, 'migrations/0063_first_epoch.sql', 'x')",
    uri,
)
before = dump_of(uri)
status, output = migrate(uri)
ok(status != 0 and "before the schema baseline" in output, "a_database_from_before_the_baseline_is_rejected", output)
done = apply_script(uri)
ok(
    done.returncode != 0 and "before the schema baseline" in done.stderr,
    "the_script_rejects_a_database_from_before_the_baseline",
    done.stderr,
)
equal(dump_of(uri), before, "a_database_from_before_the_baseline_is_left_unchanged")

uri = migrated("plans")
psql(create_topic("t0") + "; CREATE TABLE orders (id int PRIMARY KEY); SELECT pgcursus.outbox('orders', 't0')", uri)
with Session(uri) as session:
    output = session.run(
        """SET client_min_messages = log; SET debug_print_plan = on; SET debug_pretty_print = off;
                          \\set VERBOSITY default
                          INSERT INTO orders VALUES (123456)"""
    )
    ok(
        "PLANNEDSTMT" in output and "49 50 51 52 53 54" not in " ".join(output.split()),
        "an_outbox_shows_no_rows_in_plans",
    )

# An installation that shared its roles gets its own.
psql("CREATE ROLE pgcursus_apart_owner; ALTER SCHEMA pgcursus OWNER TO pgcursus_apart_owner", by_hand)
migrate(by_hand)
equal(owner_of_all(by_hand), "pgcursus_apart_owner", "changing_the_schema_owner_transfers_all_objects")
equal(
    psql(
        "SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE rolname ~ '^pgcursus' AND"
        " has_schema_privilege(oid, 'pgcursus', 'USAGE')",
        by_hand,
    ),
    "pgcursus_apart_broker pgcursus_apart_owner pgcursus_apart_reader pgcursus_apart_writer",
    "the_old_roles_lose_their_privileges",
)

# Rows that came by logical replication, without their sequences.
psql(
    "SELECT setval(oid::regclass, 1, false) FROM pg_class WHERE relkind = 'S'"
    " AND relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)",
    uri,
)
status, output = migrate(uri)
ok(status == 0 and "log_ids" in output, "sequences_behind_the_numbers_in_use_are_raised", output)
equal(
    psql(create_topic("u") + "; SELECT count(DISTINCT log_id) FROM pgcursus_internal.topic_definitions", uri),
    "1\n2",
    "a_new_topic_gets_a_log_of_its_own",
)
status, output = migrate(uri)
ok(status == 0 and "sequences" not in output, "correct_sequences_are_left_unchanged", output)
finish()
