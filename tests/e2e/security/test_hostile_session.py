"""Calls every function and view that a role other than the owner may use, from a session that tries to influence them.

The calls are generated from the catalog, so a new function is included. docs/operations/threat-model.md#hostile-sql-sessions
lists the methods, and tools/check-sql checks the defences in the source.
"""

import dataclasses
import re
import shutil
import subprocess

import psycopg
import pytest

from harness import ROOT, dsn_with, sql

pytestmark = pytest.mark.gate

SECRET = "pin-4711"

# The role `user` may write to inbox, but not read it. No broker runs, so the records of publish() stay in the outbox.
WORLD = f"""
    CREATE ROLE payroll LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
    CREATE ROLE "user" LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
    CREATE ROLE broker LOGIN IN ROLE pgcursus_broker;
    GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA pgcursus TO "user";
    CREATE SCHEMA AUTHORIZATION payroll;
    CREATE SCHEMA AUTHORIZATION "user";
    CREATE SCHEMA AUTHORIZATION broker;
    SET search_path = pgcursus;
    SELECT create_topic(t, 1), create_bucket(t), create_object_store(t), publish_now(t, p, p, headers => h),
           publish_now(t, p, p), publish(t, p, p, headers => h), publish(t, p, p, deliver_at => '3000-01-01'),
           schedule(t, t, '@daily', payload => p), kv_put(t, 'k', p), object_put(t, 'k', p::bytea)
      FROM (VALUES ('open', 'public'), ('inbox', '{SECRET}')) AS v (t, p), jsonb_build_object('h', p) h;
    SELECT reject(receipt) FROM unnest('{{open,inbox}}'::text[]) t, take(t, t);
    SELECT add_acl_entry('topic', n, 'User:role:user', 'write'), add_acl_entry('topic', n, 'User:role:payroll', 'all')
      FROM unnest('{{inbox,_kv_inbox,_obj_inbox}}'::text[]) n;
    SET ROLE "user";
    CREATE TABLE "user".source (id int PRIMARY KEY);
    SELECT outbox('"user".source', 'inbox');
    CREATE FUNCTION "user".sink(log_record[]) RETURNS int LANGUAGE sql RETURN 0;
    CREATE FUNCTION "user".handler(log_record) RETURNS int LANGUAGE sql RETURN 0;
"""

OURS = "('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)"

# Gives the role a namesake of each type, relation, function and operator that our functions mention. Each reports its use
# at the level INFO, which no setting hides. Types and relations share their names, so they need two schemas.
SHADOWS = f"""
    CREATE FUNCTION {{own}}.witness(what text) RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$ BEGIN RAISE INFO 'the session''s % ran as %', what, current_user; RETURN true; END $$;
    DO $do$
    DECLARE
      _source    CONSTANT text := (SELECT string_agg(prosrc, ' ') FROM pg_proc WHERE pronamespace IN {OURS});
      _words     CONSTANT text[] := ARRAY(SELECT DISTINCT regexp_split_to_table(lower(_source), '\\W+'));
      _schemas   CONSTANT oid[] := ARRAY['pg_catalog', 'pgcursus', 'pgcursus_internal']::regnamespace[];
      _statement text;
    BEGIN
      FOR _statement IN
        SELECT format('CREATE DOMAIN {{types}}.%I AS %s CHECK ({{own}}.witness(%L))', t.typname,
                      CASE t.typtype WHEN 'p' THEN 'int' ELSE format('%s.%I', t.typnamespace::regnamespace, t.typname) END,
                      'type ' || t.typname)
          FROM pg_type t JOIN unnest(_words) w ON w = t.typname WHERE t.typnamespace = ANY (_schemas)
         UNION ALL
        SELECT format('CREATE VIEW {{relations}}.%I AS SELECT {{own}}.witness(%L)', c.relname, 'relation ' || c.relname)
          FROM pg_class c JOIN unnest(_words) w ON w = c.relname WHERE c.relnamespace = ANY (_schemas)
         UNION ALL
        SELECT format('CREATE FUNCTION {{own}}.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L;', n.name,
                      replace(oidvectortypes(p.proargtypes), '"any"', 'anycompatible'), p.prorettype::regtype,
                      format('BEGIN PERFORM {{own}}.witness(%L); RAISE EXCEPTION ''shadowed''; END', n.name))
               || CASE WHEN o.oid IS NULL THEN '' ELSE
                  format('CREATE OPERATOR {{own}}.%s (FUNCTION = {{own}}.%I, %s RIGHTARG = %s)', o.oprname, n.name,
                         'LEFTARG = ' || nullif(o.oprleft, 0)::regtype || ',', o.oprright::regtype) END
          FROM pg_proc p
          LEFT JOIN pg_operator o ON o.oprcode = p.oid AND strpos(_source, o.oprname) > 0 AND p.proname <> ALL (_words)
         CROSS JOIN LATERAL (SELECT coalesce('operator ' || o.oprname || ' ' || o.oid, p.proname)) AS n (name)
         WHERE p.pronamespace = 'pg_catalog'::regnamespace AND (o.oid IS NOT NULL OR p.proname = ANY (_words))
           AND NOT (p.proargtypes::oid[] || p.prorettype) && ARRAY['internal', 'cstring']::regtype[]::oid[]
      LOOP
        EXECUTE _statement;
      END LOOP;
    END
    $do$;
"""

# Every setting that any role may change and that prints something, and those that change how SQL text is understood.
SETTINGS = """
    SELECT set_config(name, 'on', false) FROM pg_catalog.pg_settings
     WHERE context = 'user' AND vartype = 'bool' AND name ~ 'debug_print|trace_|log_|plpgsql';
    SET plpgsql.extra_warnings = 'too_many_rows'; SET log_parameter_max_length_on_error = -1;
    SET plan_cache_mode = force_custom_plan; SET debug_pretty_print = off; SET client_min_messages = debug5;
    SET array_nulls = off; SET transform_null_equals = on; SET quote_all_identifiers = on; SET bytea_output = escape;
    SELECT set_config('standard_conforming_strings', 'off', false)  -- since PostgreSQL 19, it is always on
     WHERE current_setting('server_version_num')::int < 190000;
    SET backslash_quote = off; SET DateStyle = 'SQL, DMY';
    SET IntervalStyle = sql_standard; SET extra_float_digits = -15; SET TimeZone = 'Pacific/Kiritimati';
"""

# The value of an argument: by its name, or else by its type, or else NULL. NAME is the topic, bucket, store and group.
BY_NAME = {
    "ticket": "pgcursus_internal.caller_ticket()",
    "receipt": "(SELECT receipt FROM pgcursus.take('open', 'open'))",
    "receipts": "ARRAY(SELECT receipt FROM pgcursus.take('open', 'open'))",
    "log_id": "LOG_ID",
    "partition": "0",
    "from_offset": "0",
    "key": "'k'",
    "cron": "'@daily'",
    "time_zone": "'UTC'",
    "isolation": "'read_committed'",
    "target": "'earliest'",
    "events": "'{insert}'",
    "handler": """'"user".handler'""",
    "sink": """'"user".sink'""",
    "deliver_at": "NULL",
}
BY_TYPE = {
    "text": "'NAME'",
    "_text": "'{NAME}'",
    "bytea": "'k'",
    "_bytea": "'{k}'",
    "int4": "1",
    "int8": "1",
    "_int4": "'{0}'",
    "_int8": "'{1}'",
    "bool": "false",
    "jsonb": "'{}'",
    "interval": "'1 day'",
    "timestamptz": "'2000-01-01'",
    "regclass": """'"user".source'""",
}

FUNCTIONS = f"""
    SELECT p.oid, p.pronamespace::regnamespace || '.' || p.proname, p.prokind, p.provariadic <> 0,
           'pg_catalog.' || l.lanvalidator::regproc, p.prosecdef,
           ARRAY(SELECT ARRAY[ltrim(p.proargnames[a.n], '_'), t.typnamespace::regnamespace::text, t.typname]
                   FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS a (type, n) JOIN pg_type t ON t.oid = a.type
                  ORDER BY a.n)
      FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
     WHERE p.pronamespace IN {OURS} AND has_function_privilege(%s, p.oid, 'EXECUTE')
     ORDER BY p.prokind, p.oid
"""


def argument(name, schema, type_name):
    if type_name.startswith("any"):
        return "'{k}'::pg_catalog.text[]" if type_name.endswith("array") else "'k'::pg_catalog.text"
    return f"({BY_NAME.get(name) or BY_TYPE.get(type_name, 'NULL')})::{schema}.{type_name}"


@dataclasses.dataclass
class Surface:
    """The statements that use everything that a role may use."""

    validations: list
    statements: list
    definers: set


def surface_of(dsn, role):
    surface = Surface([], [], set())
    with psycopg.connect(dsn) as connection:
        log_ids = dict(connection.execute("SELECT name, log_id FROM pgcursus_internal.topic_definitions"))
        functions = connection.execute(FUNCTIONS, [role]).fetchall()
        views = f"SELECT oid::regclass::text FROM pg_class WHERE relnamespace IN {OURS} AND relkind = 'v'"
        for [view] in connection.execute(f"{views} AND has_table_privilege(%s, oid, 'SELECT')", [role]):
            surface.statements.append(f"SELECT * FROM {view}")
    surface.statements.append('INSERT INTO "user".source VALUES (1)')  # the trigger functions
    for oid, name, kind, is_variadic, validator, is_definer, parameters in functions:
        surface.validations.append(f"SELECT {validator}({oid})")
        surface.definers |= {name.partition(".")[2]} if is_definer else set()
        values = [argument(*parameter) for parameter in parameters]
        if is_variadic:
            values[-1] = f"VARIADIC {values[-1]}"
        call = f"{'CALL' if kind == 'p' else 'SELECT * FROM'} {name}({', '.join(values)})"
        for topic in "open", "inbox":
            surface.statements.append(call.replace("NAME", topic).replace("LOG_ID", str(log_ids[topic])))
    surface.statements = list(dict.fromkeys(surface.statements))
    return surface


class Session:
    """Keeps everything that the server sends."""

    def __init__(self, dsn, role):
        self.connection = psycopg.connect(dsn_with(dsn, user=role), autocommit=True, prepare_threshold=None)
        self.connection.add_notice_handler(self.keep)
        self.messages, self.rows = [], []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def keep(self, message):
        parts = message.message_primary, message.message_detail, message.message_hint
        self.messages.append((message.severity_nonlocalized, " ".join(filter(None, parts)), message.context or ""))

    def run(self, statement):
        return self.connection.execute(statement).pgresult

    def attempt(self, statement):
        """Returns the error code or "ok". The changes are rolled back, except those of a procedure."""
        try:
            if not statement.startswith("CALL"):
                self.run("BEGIN")
            result = self.run(statement)
            self.rows += [result.get_value(r, c) or b"" for r in range(result.ntuples) for c in range(result.nfields)]
            return "ok"
        except psycopg.Error as error:
            self.keep(error.diag)
            return error.sqlstate
        finally:
            self.connection.rollback()

    def become_hostile(self, types="pg_temp"):
        """`types` is the schema of the session's types: pg_temp, or "own" for that of its role."""
        own = f'"{self.connection.info.user}"'
        types, relations = ("pg_temp", own) if types == "pg_temp" else (own, "pg_temp")
        self.run(SHADOWS.format(own=own, types=types, relations=relations))
        self.run(f"{SETTINGS} SET search_path = {types}, {relations}, pg_catalog")
        self.messages.clear()

    def witnessed(self):
        return sorted(
            {f"{text} in {context.splitlines()[-1:]}" for level, text, context in self.messages if level == "INFO"}
        )

    def text(self):
        return "\n".join(" ".join(message) for message in self.messages)


def shown(secrets, text):
    """The secrets that a text has, as they are, in hexadecimal, or as the bytes of a constant in a plan."""
    text = " ".join(text.split())
    numbers = lambda data, bias: " ".join(str((byte + bias) % 256 - bias) for byte in data)
    forms = lambda data: (data.decode("latin-1"), data.hex(), numbers(data, 0), numbers(data, 128))
    return [secret for secret in secrets if any(form in text for form in forms(secret))]


@pytest.fixture
def world(make_cluster):
    cluster = make_cluster()
    cluster.database = cluster.create_database()
    sql(cluster.database, WORLD)
    return cluster


def server_log(cluster):
    return (cluster.directory / "data" / "server.log").read_text(errors="replace")


@pytest.mark.slow
@pytest.mark.parametrize("role, types", [("user", "pg_temp"), ("broker", "own")])
def test_no_function_runs_the_code_of_its_callers_session_or_shows_it_other_data(world, role, types):
    surface = surface_of(world.database, role)
    with Session(world.database, role) as ordinary:
        expected = {
            statement: ordinary.attempt(statement) for statement in surface.statements if "CALL" not in statement
        }
    with Session(world.database, role) as hostile:
        hostile.become_hostile(types)
        for validation in surface.validations:
            hostile.attempt(validation)
        outcomes = {statement: hostile.attempt(statement) for statement in surface.statements}

    assert hostile.witnessed() == []
    inside = re.compile(r"function \"?(?:\w+\"?\.\"?)?(%s)\b" % "|".join(surface.definers))
    assert {
        found[1]
        for level, _, context in hostile.messages
        if level in ("DEBUG", "LOG") and (found := inside.search(context))
    } == set()
    [keys] = sql(
        world.database, "SELECT signing_secret, salt_secret, dead_letter_secret FROM pgcursus_internal.cluster_settings"
    )
    secrets = [SECRET.encode(), *(bytes.fromhex(key.replace("-", "")) for key in keys), *(key.encode() for key in keys)]
    assert shown(secrets, hostile.text()) == shown(secrets, server_log(world)) == []
    assert "parameters:" not in hostile.text()
    if role == "user":  # a broker may read every record
        assert shown(secrets, b" ".join(hostile.rows).decode("latin-1")) == []
    assert {
        statement: outcome for statement, outcome in outcomes.items() if outcome != expected.get(statement, "ok")
    } == {}
    # Most calls get past their checks of arguments.
    assert list(outcomes.values()).count("ok") > len(outcomes) / 2 > 150


@pytest.mark.slow
def test_the_hostile_session_exploits_a_function_without_the_defences(world):
    sql(
        world.database,
        f"""CREATE FUNCTION pgcursus.careless() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
            AS $$ DECLARE _secret text := '{SECRET}'; BEGIN PERFORM FROM pg_class WHERE relkind::text = _secret; END $$;
            CREATE FUNCTION pgcursus.unpinned() RETURNS boolean LANGUAGE sql AS 'SELECT 1 + 1 = 2'""",
    )
    with Session(world.database, "user") as hostile:
        hostile.become_hostile()
        hostile.run("SELECT pg_catalog.plpgsql_validator('pgcursus.careless'::pg_catalog.regproc)")
        hostile.attempt("SELECT pgcursus.careless()")
        hostile.attempt("SELECT pgcursus.unpinned()")
    assert re.search("type text ran as postgres.*operator \\+", " ".join(reversed(hostile.witnessed())))
    assert shown([SECRET.encode()], hostile.text()) == shown([SECRET.encode()], server_log(world)) != []


def test_a_writers_types_do_not_run_in_an_applications_function_that_publishes(world):
    sql(
        world.database,
        """SET ROLE payroll; GRANT USAGE ON SCHEMA payroll TO "user";
           CREATE FUNCTION payroll.announce() RETURNS bigint LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
           RETURN pgcursus.publish('open', key => 'k', payload => 'v')""",
    )
    with Session(world.database, "user") as hostile:
        hostile.become_hostile()
        hostile.run("SELECT pgcursus.publish('open', key => 'k', payload => 'v'); SELECT payroll.announce()")
    assert hostile.witnessed() == []


@pytest.mark.slow
def test_no_function_shows_what_an_applications_function_passes_to_it(world):
    calls = [
        statement.replace("'k'", "k").replace("'{k}'", "ARRAY[k]")
        for statement in surface_of(world.database, "user").statements
        if statement.startswith("SELECT * FROM pgcursus.") and re.search("'k'|'{k}'", statement)
    ]
    setup = f"""CREATE TABLE payroll.secrets AS SELECT '{SECRET}' AS k; GRANT SELECT ON payroll.secrets TO PUBLIC;
                GRANT USAGE ON SCHEMA payroll TO "user"; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA pgcursus TO payroll;"""
    for number, call in enumerate(calls):
        setup += f"""CREATE FUNCTION payroll.call_{number}() RETURNS void LANGUAGE plpgsql SECURITY DEFINER
                     SET search_path = pg_catalog, pg_temp AS $$ BEGIN PERFORM FROM payroll.secrets, LATERAL ({call}) c; END $$;
                     ALTER FUNCTION payroll.call_{number} OWNER TO payroll;"""
    sql(world.database, setup)
    with Session(world.database, "user") as hostile:
        hostile.become_hostile()
        outcomes = [hostile.attempt(f"SELECT payroll.call_{number}()") for number in range(len(calls))]
    plans = [message for message in hostile.messages if message[0] == "LOG"]
    assert {context.splitlines()[1] for _, text, context in plans if shown([SECRET.encode()], text)} == set()
    assert outcomes.count("ok") > 20


@pytest.mark.slow
def test_the_planners_estimates_for_a_view_do_not_depend_on_content(world):
    sql(
        world.database,
        f"""SET search_path = pgcursus;
            SELECT publish_now('inbox', p, p, event_type => p, metadata => p),
                   publish('inbox', p, p, event_type => p, metadata => p, idempotency_key => p || i, deliver_at => '3000-01-01'),
                   schedule('s' || i, 'inbox', '@daily', key => p, payload => p, event_type => p), kv_put('inbox', p, p)
              FROM generate_series(1, 60) i, concat('{SECRET}') p;
            ANALYZE""",
    )
    columns = """SELECT attrelid::regclass, quote_ident(attname) FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
                  WHERE relnamespace = 'pgcursus'::regnamespace AND atttypid IN ('text'::regtype, 'bytea'::regtype)
                    AND has_table_privilege('user', c.oid, 'SELECT') AND relkind = 'v'"""
    with Session(world.database, "user") as session:

        def estimates(view, column, value):
            plan = session.connection.execute(f"EXPLAIN SELECT FROM {view} WHERE {column} >= '{value}'").fetchall()
            return re.findall(r"rows=\d+", str(plan))

        leaks = [c for c in sql(world.database, columns) if estimates(*c, SECRET) != estimates(*c, "pin-4712")]
    assert leaks == []


DEFENCES = """SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
              SET client_min_messages = warning SET debug_print_plan = off"""
# (options, body, a part of the message). The functions are public, and so an administrator may grant them.
CARELESS = [
    ("SECURITY DEFINER", "BEGIN END", "needs SET search_path"),
    ("SECURITY DEFINER " + DEFENCES.replace("= warning", "= log"), "BEGIN END", "needs SET client_min_messages"),
    ("SECURITY DEFINER " + DEFENCES.replace("= off", "= on"), "BEGIN END", "needs SET debug_print_plan"),
    ("SECURITY DEFINER " + DEFENCES, "DECLARE _a int; _b CONSTANT bytea[] := NULL; BEGIN END", 'type "bytea"'),
    ("SECURITY DEFINER " + DEFENCES, "BEGIN DECLARE _a users%ROWTYPE; BEGIN END; END", 'type "users"'),
    ("SECURITY DEFINER " + DEFENCES, "BEGIN PERFORM drop_user('u'); END", "pass a ticket"),
    ("SET search_path = pg_catalog", "BEGIN END", "not one of SEARCH_PATHS"),
    (DEFENCES, "DECLARE _a int; BEGIN SELECT 1 INTO STRICT _a; END", "print_strict_params"),
    (DEFENCES, "BEGIN PERFORM '{1,NULL}'::int[]; END", "array_nulls"),
    (DEFENCES, "BEGIN PERFORM '\\'; END", "standard_conforming_strings"),
    (DEFENCES, "BEGIN PERFORM to_regclass('disk_reserve'); END", "temporary object"),
    (DEFENCES, "BEGIN PERFORM current_setting('pgcursus.trusted'); END", "any role can set pgcursus.trusted"),
    ("", "BEGIN PERFORM length('a'); END", '"length" depends'),
    ("", "BEGIN IF 1 = 1 THEN END IF; END", '"=" depends'),
    ("", "BEGIN PERFORM 1 IN (1); END", '"in" depends'),
    ("", "BEGIN PERFORM CASE 1 WHEN 1 THEN 1 END; END", '"case" depends'),
    ("", "BEGIN PERFORM 'a'::text; END", '"text" depends'),
    ("", "BEGIN PERFORM date 'epoch'; END", '"date" depends'),
    ("", "BEGIN EXECUTE 'SELECT 1'; END", '"execute" depends'),
    ("", "BEGIN TRUNCATE users; END", '"truncate" depends'),
    ("", "BEGIN PERFORM pg_catalog.nextval('ids'); END", '"nextval" depends'),
    ("", "BEGIN PERFORM 'users'::pg_catalog.regclass; END", '"regclass" depends'),
    ("", "BEGIN PERFORM (SELECT -1); END", '"-" depends'),
    ("", "BEGIN RAISE NOTICE '% %', 1, a = 1; END", '"=" depends'),
    ("", "DECLARE _a int; BEGIN PERFORM _a; END", "needs SET debug_print_plan"),
    ("", "BEGIN END $$ SECURITY DEFINER; --", "exactly one function"),
    ("", "BEGIN END $$; CREATE FUNCTION f() RETURNS int LANGUAGE sql SECURITY DEFINER AS $$ SELECT 1", "exactly one"),
    ("", "BEGIN PERFORM FROM pg_class; END", '"pg_class" depends'),
    ("", "BEGIN PERFORM FROM pgcursus.topics t, pg_type; END", '"pg_type" depends'),
]


@pytest.mark.slow
def test_the_linter_rejects_a_function_that_lacks_a_defence(tmp_path):
    for folder in "sql", "tools", "docs/internals":
        shutil.copytree(ROOT / folder, tmp_path / folder)
    for number, (options, body, _) in enumerate(CARELESS):
        (tmp_path / f"sql/functions/api/careless_{number}.sql").write_text(
            f"-- Careless.\n\n-- careless_{number}: lacks a defence.\n"
            f"CREATE OR REPLACE FUNCTION pgcursus.careless_{number}() RETURNS void LANGUAGE plpgsql {options} AS $$ {body} $$;"
        )
    output = subprocess.run([tmp_path / "tools/check-sql"], capture_output=True, text=True).stdout
    missed = [case for n, case in enumerate(CARELESS) if not re.search(rf"careless_{n}\.sql.*{case[2]}", output)]
    assert missed == []


def test_an_old_snapshot_shows_no_record_from_after_the_loss_of_access(database):
    sql(database, "CREATE ROLE former LOGIN IN ROLE pgcursus_reader; SELECT pgcursus.create_topic('t', 1)")
    with Session(database, "former") as session:
        session.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM pgcursus.read('t', 0)")
        sql(
            database,
            "SELECT pgcursus.add_acl_entry('topic', 't', 'User:x', 'all'), pgcursus.publish_now('t', 'k', 'v')",
        )
        assert session.run("SELECT FROM pgcursus.read('t', 0) UNION ALL SELECT FROM pgcursus.records").ntuples == 0


@pytest.mark.slow
def test_gap_a_writer_can_lift_the_high_watermark(make_cluster):
    database = make_cluster(synchronous_standby_names="absent", synchronous_commit="local").create_database()
    sql(database, "CREATE ROLE w LOGIN IN ROLE pgcursus_reader, pgcursus_writer; SELECT pgcursus.create_topic('t', 1)")
    with Session(database, "w") as session:
        session.run("SELECT pgcursus.publish_now('t', 'k', 'v')")
        assert session.run("SELECT FROM pgcursus.read('t', 0)").ntuples == 0
        session.run(
            """BEGIN; SET LOCAL synchronous_commit = on; SELECT pgcursus.publish_now('t', 'k', 'v');
               SET LOCAL synchronous_commit = local; COMMIT"""
        )
        assert session.run("SELECT FROM pgcursus.read('t', 0)").ntuples == 2


def test_the_guides_grants_let_a_role_call_one_administrative_function_and_nothing_else(database):
    grants = re.findall(r"GRANT .* TO deployer;", (ROOT / "docs/operations/security.md").read_text())
    sql(database, "CREATE ROLE deployer LOGIN;" + "".join(grants))
    with Session(database, "deployer") as session:
        session.run("SELECT pgcursus.create_topic('t')")
        for call in "drop_topic('t')", "read('t', 0)", "publish('t', 'k', 'v')":
            assert session.attempt(f"SELECT pgcursus.{call}") == "42501"
    assert sql(database, "SELECT principal FROM pgcursus.audit_log WHERE object_name = 't'") == [["role:deployer"]]
