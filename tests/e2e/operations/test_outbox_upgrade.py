"""An upgrade replaces the outbox triggers of 0.6.0, or stops without a change and names the table. It keeps
the records that wait in the outbox."""

import subprocess
import threading

import harness
import pytest
import releases
from harness import BROKER, SqlSession, dsn_with, sql

pytestmark = pytest.mark.gate

MIRROR = "events => '{insert,update,delete}'"
RECORDS = """CALL pgcursus.drain_outbox();
             SELECT key_text, coalesce(payload_text, '-') FROM pgcursus.records('{}')"""


@pytest.fixture(scope="module")
def old_cluster(make_shared_cluster, tmp_path_factory):
    """A cluster with the roles `admin` and `shop`. Its attribute `script` installs release 0.6.0."""
    folder = tmp_path_factory.mktemp("release")
    releases.extract("0.6.0", folder)
    cluster = make_shared_cluster(is_new=True)
    sql(cluster.dsn, "CREATE ROLE admin LOGIN CREATEROLE; CREATE ROLE shop LOGIN")
    cluster.script = subprocess.check_output([folder / "tools/schema-script", folder / "sql"], text=True)
    return cluster


@pytest.fixture
def old(old_cluster):
    """A database of 0.6.0 with the topics a, b and c, which the role `admin` has installed. The role `shop` may publish."""
    dsn = old_cluster.create_database(template=None)
    [[name]] = sql(dsn, "SELECT current_database()")
    sql(dsn, f"ALTER DATABASE {name} OWNER TO admin; GRANT ALL ON SCHEMA public TO shop")
    sql(dsn_with(dsn, user="admin"), old_cluster.script)
    [[owner]] = sql(dsn, "SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'pgcursus'")
    sql(
        dsn,
        f"GRANT {owner.removesuffix('_owner')}_writer TO shop; SELECT pgcursus.create_topic(t, 1) FROM unnest('{{a,b,c}}'::text[]) t",
    )
    return dsn


def as_shop(dsn, statements):
    return sql(dsn_with(dsn, user="shop"), statements)


def migrate(dsn):
    return subprocess.run([BROKER, "migrate", "--database", dsn], capture_output=True, text=True)


def test_outboxes_keep_their_settings_and_get_the_order_of_their_changes(old):
    as_shop(
        old,
        f"""CREATE TABLE history (subject text, event text, trace jsonb);
            CREATE FUNCTION approve() RETURNS trigger LANGUAGE plpgsql AS $$
              BEGIN INSERT INTO history VALUES (NEW.subject, 'approved'); RETURN NULL; END $$;
            CREATE TRIGGER approve AFTER INSERT ON history FOR EACH ROW WHEN (NEW.event = 'created') EXECUTE FUNCTION approve();
            SELECT pgcursus.outbox('history', 'a', 'subject', 'event', 'trace');
            ALTER TABLE history RENAME trace TO headers;
            CREATE TABLE visits (id int, at timestamptz, PRIMARY KEY (id, at)) PARTITION BY RANGE (id);
            CREATE TABLE early PARTITION OF visits FOR VALUES FROM (0) TO (10);
            CREATE TABLE detached PARTITION OF visits FOR VALUES FROM (-10) TO (0);
            SELECT pgcursus.outbox('visits', 'b', {MIRROR});
            ALTER TABLE visits DETACH PARTITION detached;
            CREATE TABLE later PARTITION OF visits DEFAULT;
            INSERT INTO visits VALUES (10, '2026-01-01 00:00+00');
            CREATE TABLE paused (id int PRIMARY KEY);
            SELECT pgcursus.outbox('paused', 'c', {MIRROR});
            ALTER TABLE paused DISABLE TRIGGER USER""",
    )
    harness.migrate(old)
    assert sql(
        old, "SELECT source, key, payload, headers, problem ~ 'is disabled' FROM pgcursus.outboxes ORDER BY topic"
    ) == [
        ["history", "{subject}", "event", "headers", ""],
        ["visits", "{id,at}", "", "", ""],
        ["paused", "{id}", "", "", "t"],
    ]
    as_shop(
        old,
        "INSERT INTO history VALUES ('k', 'created'); TRUNCATE later; INSERT INTO paused VALUES (1); TRUNCATE paused",
    )
    assert sql(old, RECORDS.format("a")) == [["k", "created"], ["k", "approved"]]
    [[key, _], tombstone] = sql(old, RECORDS.format("b"))
    assert tombstone == [key, "-"]
    assert sql(old, RECORDS.format("c")) == []
    assert sql(old, "SELECT count(*) FROM pg_trigger WHERE tgnargs = 3") == [["0"]]


def test_the_upgrade_names_every_outbox_whose_writes_would_fail(old):
    as_shop(
        old,
        f"""CREATE TABLE seats (id int PRIMARY KEY DEFERRABLE); SELECT pgcursus.outbox('seats', 'a', {MIRROR});
            CREATE TABLE parcels (id int, code text); SELECT pgcursus.outbox('parcels', 'b', 'code');
            ALTER TABLE parcels DROP code CASCADE;
            CREATE TABLE sound (id int); SELECT pgcursus.outbox('sound', 'c')""",
    )
    refusal = migrate(old)
    assert refusal.returncode != 0
    for phrase in "public.seats", "not DEFERRABLE", "public.parcels", "was dropped", "Nothing was changed":
        assert phrase in refusal.stderr
    assert "sound" not in refusal.stderr
    as_shop(old, "INSERT INTO seats VALUES (1); SELECT pgcursus.outbox('seats', 'a'), pgcursus.drop_outbox('parcels')")
    harness.migrate(old)
    assert sql(old, "SELECT source FROM pgcursus.outboxes ORDER BY topic") == [["seats"], ["sound"]]


def test_the_upgrading_role_needs_the_rights_of_the_tables_owner(old):
    as_shop(old, "CREATE TABLE orders (id int); SELECT pgcursus.outbox('orders', 'a')")
    admin = dsn_with(old, user="admin")
    refusal = migrate(admin)
    assert refusal.returncode != 0 and "public.orders (owner shop)" in refusal.stderr
    sql(old, "GRANT shop TO admin")
    harness.migrate(admin)
    sql(old, "REVOKE shop FROM admin")
    as_shop(old, "INSERT INTO orders VALUES (1)")
    assert sql(old, RECORDS.format("a")) == [["", '{"id": 1}']]


def test_the_changelogs_step_moves_the_rows_of_a_character_key(old):
    as_shop(
        old,
        f"CREATE TABLE t (code char(4) PRIMARY KEY); SELECT pgcursus.outbox('t', 'a', {MIRROR}); INSERT INTO t VALUES ('ab')",
    )
    assert "table public.t may now get other keys" in migrate(old).stderr
    as_shop(old, "SELECT pgcursus.publish('a', to_json(code) #>> '{}', NULL::text) FROM t; UPDATE t SET code = code")
    assert dict(sql(old, RECORDS.format("a"))) == {"ab  ": "-", "ab": '{"code": "ab  "}'}


def test_no_write_fails_or_is_lost_during_the_upgrade(old):
    as_shop(old, f"CREATE TABLE t (id serial PRIMARY KEY); SELECT pgcursus.outbox('t', 'a', {MIRROR})")
    stop, outputs = threading.Event(), []

    def write():
        with SqlSession(dsn_with(old, user="shop")) as session:
            while not stop.wait(0.01):
                outputs.append(session.run("INSERT INTO t DEFAULT VALUES"))

    writers = [threading.Thread(target=write) for _ in range(2)]
    for writer in writers:
        writer.start()
    try:
        harness.wait_until(lambda: outputs, what="a write")
        harness.migrate(old)
        count = len(outputs)
        harness.wait_until(lambda: len(outputs) > count + 4, what="writes after the upgrade")
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    assert not any(outputs)
    assert sorted(int(key) for key, _ in sql(old, RECORDS.format("a"))) == list(range(1, len(outputs) + 1))


def test_a_backlog_that_is_partly_relayed_arrives_once_and_in_order(old):
    with SqlSession(old) as holder:
        holder.run("BEGIN; SELECT pgcursus.publish_now('c', 0, 'first')")
        sql(
            old,
            """SELECT pgcursus.publish('c', 1, 'held');
               SELECT pgcursus.publish_batch('a', array_agg(n), array_agg(n)) FROM generate_series(1, 5000) n;
               SELECT pgcursus.publish('b', n, n, deliver_at => now() + interval '1 day') FROM generate_series(1, 1500) n""",
        )
        sql(old, "SELECT count(*) FROM pgcursus_internal.relay_outbox_records()")
        holder.run("COMMIT")
    sql(old, "UPDATE pgcursus_internal.delayed_records SET deliver_at = now()")
    assert sql(old, "SELECT record_count FROM pgcursus_internal.deliver_due_records()") == [["1000"]]
    assert migrate(old).returncode == 0
    assert sql(old, "SET search_path = pgcursus_internal; SELECT * FROM relay_violations()") == []
    for topic, last in ("a", 5000), ("b", 1500):
        assert sql(old, RECORDS.format(topic)) == [[str(n), str(n)] for n in range(1, last + 1)]
    assert sql(old, RECORDS.format("c")) == [["0", "first"], ["1", "held"]]
