"""The data of every release that can be upgraded opens whole, and its clients continue where they stopped.

The releases are built from the repository's history; see releases.py.
"""

import concurrent.futures
import contextlib
import subprocess
import threading

import pytest

import released_data
import releases
from cli_process import BackgroundCommand, feed
from credentials import log_in
from harness import BROKER, BUILD, SLOWNESS, dsn_with, migrate, sql, wait_until
from kafka_requests import Kafka
from released_data import PASSWORD, SETTINGS, Site

pytestmark = pytest.mark.slow

BASELINE = "0.4.0"
VERSIONS = list(releases.COMMITS)[list(releases.COMMITS).index(BASELINE) :]
TOPIC_AUTHORIZATION_FAILED = 29

every_release = pytest.mark.parametrize("version", VERSIONS)


@pytest.fixture
def start_release(start_broker):
    """start_release(version, dsn, setting=value, ...) returns a Site. The version None is this checkout."""

    def start(version, dsn, **settings):
        programs = releases.build(version) if version else BUILD
        return Site(start_broker(dsn, program=programs / "pgcursusd", **SETTINGS | settings), programs)

    return start


@pytest.fixture
def dsn(make_cluster):
    """An empty database, in a cluster without the roles of this release."""
    server = make_cluster(is_new=True)
    sql(server.dsn, "CREATE DATABASE shop")
    return dsn_with(server.dsn, dbname="shop")


def apply_changed_defaults(shown):
    """Up to release 0.5.0, a queue held its jobs for a week by default, and dead letters expired after a week."""
    for queue in shown["queue_configs"]:
        if queue["max_hold"] == "7 days":
            queue["max_hold"] = None
    [dead_letters] = [topic for topic in shown["topics"] if topic["topic"] == "jobs.dlq"]
    if dead_letters["retention_ms"]:
        dead_letters.update(retention_ms=None, retention_hours=0, revision=dead_letters["revision"] + 1)
    return shown


def assert_unchanged(before, after):
    differences = []
    for name, rows in before.items():
        lost = [row for row in rows if row not in after[name]]
        added = [row for row in after[name] if row not in rows]
        if lost or (len(after[name]) != len(rows) and name != "audit_log"):
            differences.append(f"{name}: {str(lost[:1]):.1000} became {str(added[:1]):.1000}")
    assert not differences, "\n".join(differences)


# ---- continuing ----------------------------------------------------------------------------------


def continue_producers(site, clients):
    with site.kafka() as kafka, site.broker.client() as crs2:
        assert kafka.produce("plain", "once", "only", base_sequence=0, **clients.idempotent_producer) == (0, 0)
        assert kafka.produce("plain", "next", base_sequence=2, **clients.idempotent_producer) == (0, 2)
        released_data.produce_in_transaction(kafka, clients.to_commit, "more", 1)
        assert kafka.call("end_txn", 3, committed=True, **clients.to_commit)["error_code"] == 0
        assert kafka.call("end_txn", 3, committed=False, **clients.to_abort)["error_code"] == 0
        crs2.call("END_TXN", result="commit", **clients.crs2_transaction)
        kafka.produce_batch("compacted", {"records": [(f"k{n}", "new") for n in range(20)]})
    committed = "SELECT payload FROM read_text('in-transactions', 0, 0) ORDER BY 1"
    site.wait_for(committed, "committed", "more", "of-crs2", "to-commit")
    site.wait_for("""SELECT committed FROM group_lag WHERE "group" = 'pending' AND partition = 0""", "42")
    site.wait_for("SELECT count(*), min(payload_text) FROM records WHERE topic = 'compacted'", "20|new")
    [job] = site.sql("SELECT publish('plain', payload => 'again', idempotency_key => 'once')")
    assert int(job) > int(clients.job_ids["scheduled"])
    site.wait_for(f"SELECT state FROM publish_status('plain', {job})", "duplicate")


def continue_consumers(site, clients):
    with site.kafka() as clients.classic_member.client, site.broker.client() as clients.crs2_member.client:
        assert clients.classic_member.heartbeat() == 0
        clients.crs2_member.commit(0, 6)
    assert site.sql("SELECT text_of(payload) FROM consume('in-sql', 'trimmed', 1)") == ["11"]


def continue_workers(site, clients):
    ids, receipts = clients.job_ids, clients.receipts
    site.sql(
        f"""SELECT acknowledge('{receipts['running']}'); SELECT redrive('workers', 'jobs');
            SELECT run_job_now('workers', 'jobs', {ids['retrying']}), run_job_now('workers', 'jobs', {ids['postponed']})"""
    )
    taken = site.sql("SELECT text_of(payload), delivery FROM take('workers', 'jobs', 10);" * 6)
    assert sorted(taken) == ["dead|1", "postponed|1", "redriven|1", "retrying|2", "waiting|1"]
    assert site.sql("SELECT id FROM take('in-order', 'ordered'); SELECT id FROM take('paused', 'ordered')") == []
    site.sql(f"SELECT acknowledge('{receipts['ordered']}')")
    assert site.sql("SELECT text_of(payload) FROM take('in-order', 'ordered')") == ["second"]


def continue_the_application(site, clients):
    assert released_data.register_schemas(site) == clients.schema_ids
    site.sql(
        f"""SELECT append_stream('events', 'order-1', 5, 'E', '5');
            SELECT object_append({clients.upload}, ' and half'); SELECT object_finish({clients.upload});
            DELETE FROM tariffs WHERE country = 'de'; INSERT INTO readings (v) VALUES ('b')"""
    )
    assert site.sql("SELECT kv_put('settings', 'k0', 'x', 12)") == ["14"]
    assert site.sql("SELECT text_of(object_get('files', 'unfinished'))") == ["half and half"]
    assert site.sql("SELECT cancel_delayed('later', key => 'a')") == ["t"]
    site.wait_for("SELECT count(*) FROM records WHERE topic IN ('tariffs', 'readings')", "5")
    assert site.sql("SET ROLE migrator; SELECT create_topic('by-migrator')") == ["t"]
    with pytest.raises(RuntimeError, match="denies"):
        site.sql("SET ROLE analyst; SELECT * FROM read('salaries', 0, 0)")


def continue_everything(site, clients):
    assert site.sql("SELECT * FROM pgcursus_internal.invariant_violations()") == []
    continue_producers(site, clients)
    continue_consumers(site, clients)
    continue_workers(site, clients)
    continue_the_application(site, clients)


def assert_passwords_and_acls_work(broker):
    for mechanism, user, jobs_error in ("SCRAM-SHA-512", "ops", 0), (
        "SCRAM-SHA-256",
        "billing",
        TOPIC_AUTHORIZATION_FAILED,
    ):
        with contextlib.closing(log_in(broker, mechanism, user, PASSWORD, Kafka)) as client:
            assert client.read("salaries") == {0: "secret"}
            assert client.fetch("jobs")["error_code"] == jobs_error


# ---- load ----------------------------------------------------------------------------------------

WORK = """WITH jobs AS MATERIALIZED (SELECT * FROM take('load-queue', 'load-jobs', 100)),
               stored AS (INSERT INTO done SELECT text_of(payload)::int FROM jobs)
          SELECT acknowledge(receipt) FROM jobs"""
PUBLISH = """WITH new AS (INSERT INTO sent SELECT FROM generate_series(1, 5) RETURNING n)
             SELECT publish('load-jobs', payload => n) FROM new"""


@contextlib.contextmanager
def verified_load(site, folder):
    """The old release's command produces numbers, and an application publishes jobs and works on them."""
    site.sql(
        """SELECT create_topic('load-lines'), create_topic('load-jobs');
           SELECT configure_queue('load-queue', topic => 'load-jobs');
           CREATE TABLE sent (n serial); CREATE TABLE done (n int)"""
    )
    program, is_over, errors = site.programs / "pgcursus", threading.Event(), []
    producer = BackgroundCommand(
        folder, site.broker.listen, "produce", "load-lines", program=program, stdin=subprocess.PIPE
    )

    def produce():
        count = 0
        while not is_over.wait(0.005):
            feed(producer, [count])
            count += 1
        return count

    def work():
        while not is_over.is_set():
            try:
                site.sql(f"{PUBLISH}; {WORK}")
            except RuntimeError as error:
                errors.append(error)

    def wait_for_progress():
        for source in "records('load-lines')", "done":
            [count] = site.sql(f"SELECT count(*) FROM {source}")
            site.wait_for(f"SELECT count(*) > {count} + 20 FROM {source}", "t")

    with producer.process, concurrent.futures.ThreadPoolExecutor() as threads:
        produced, worked = threads.submit(produce), threads.submit(work)
        try:
            wait_for_progress()
            yield
            wait_for_progress()
        except BaseException:
            producer.process.kill()
            raise
        finally:
            is_over.set()
        worked.result()
        lines = [str(number) for number in range(produced.result())]
    assert producer.end(terminate=False)[0] == 0
    assert site.sql("SELECT payload_text FROM records('load-lines')") == lines
    assert len(errors) <= 1, "only a call that has waited for the migration may fail"
    is_done = "SELECT ARRAY(SELECT n FROM sent ORDER BY n) = ARRAY(SELECT n FROM done ORDER BY n)"
    wait_until(lambda: site.sql(f"{WORK}; {is_done}")[-1] == "t", what="every job to be done once")


# ---- tests ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("version", [*VERSIONS[:-1], pytest.param(VERSIONS[-1], marks=pytest.mark.gate)])
def test_an_upgrade_under_load_keeps_everything(start_release, dsn, bucket, tmp_path, version):
    store = bucket.direct_settings | dict(remote_storage_check_interval_ms=500)
    old = start_release(version, dsn, **store)
    clients, queries = released_data.store_everything(old), released_data.view_queries(old)
    before = apply_changed_defaults(released_data.read_everything(old, clients, queries))
    with verified_load(old, tmp_path):
        if version == BASELINE:  # its broker cannot share an address
            old.broker.stop()
        new = start_release(None, dsn, listen=old.broker.listen, replace_brokers=True, **store)
        old.broker.stop()
    assert_unchanged(before, released_data.read_everything(new, clients, queries))
    assert "revoking privileges" not in new.broker.log_text()
    continue_everything(new, clients)
    assert_passwords_and_acls_work(start_release(None, dsn, enable_sasl=True, **store).broker)


@every_release
def test_a_dump_is_restored_whole_on_another_server(start_release, make_cluster, dsn, bucket, tmp_path, version):
    """It follows docs/operations/backup.md."""

    def run(*command):
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=60 * SLOWNESS).stdout

    store = bucket.direct_settings | dict(remote_storage_check_interval_ms=500)
    old = start_release(version, dsn, **store)
    clients, queries = released_data.store_everything(old), released_data.view_queries(old)
    before = apply_changed_defaults(released_data.read_everything(old, clients, queries))
    roles = run("pg_dumpall", "--roles-only", "--dbname", dsn)
    run("pg_dump", "--format=directory", "--jobs=2", "--file", tmp_path / "dump", dsn)
    old.broker.stop()

    server = make_cluster(is_new=True)
    sql(server.dsn, roles.replace("CREATE ROLE postgres;", "") + "CREATE DATABASE shop")
    copy = dsn_with(server.dsn, dbname="shop")
    run("pg_restore", "--jobs=2", "--dbname", copy, tmp_path / "dump")
    migrate(copy)
    sql(copy, "SELECT pgcursus.after_restore()")
    new = start_release(None, copy, **store)
    assert_unchanged(before, released_data.read_everything(new, clients, queries))
    continue_everything(new, clients)
    assert_passwords_and_acls_work(start_release(None, copy, enable_sasl=True, **store).broker)


def test_a_deny_entry_without_the_principal_s_type_denies_after_the_upgrade(start_release, dsn):
    """Release 0.4.0 accepted such an entry, which matched no request."""
    old = start_release(BASELINE, dsn)
    old.sql(
        """CREATE ROLE analyst IN ROLE pgcursus_reader; SELECT create_topic('t');
           SELECT add_acl_entry('topic', 't', 'User:*', 'read'), add_acl_entry('topic', 't', 'role:analyst', 'read', 'deny')"""
    )
    old.broker.stop()
    migrate(dsn)
    with pytest.raises(RuntimeError, match="denies"):
        old.sql("SET ROLE analyst; SELECT * FROM read('t', 0, 0)")


@pytest.mark.parametrize("version", ["0.4.0", "0.5.0"])
def test_the_old_broker_keeps_serving_if_a_view_of_records_stops_the_upgrade(start_release, dsn, version):
    create_view = """CREATE VIEW public.of_k AS SELECT payload_text FROM records('t', key => 'k');
                     GRANT SELECT ON public.of_k TO viewer"""
    old = start_release(version, dsn)
    old.sql(
        f"""CREATE ROLE viewer IN ROLE pgcursus_reader; SELECT create_topic('t'); SELECT publish_now('t', 'k', '{{"a": 1}}');
            CREATE ROLE grantee; GRANT EXECUTE ON FUNCTION records TO grantee; {create_view}"""
    )
    command = [BROKER, "migrate", "--database", dsn, "--replace-brokers"]
    refusal = subprocess.run(command, capture_output=True, text=True)
    assert refusal.returncode == 1 and "view public.of_k depends on function pgcursus.records(" in refusal.stderr
    with old.broker.client() as client:
        client.publish("t", "after the refusal")
    assert old.sql("SELECT count(*) FROM records('t') UNION ALL SELECT count(*) FROM of_k") == ["2", "1"]

    old.broker.stop()
    old.sql("DROP VIEW public.of_k")
    migrate(dsn)
    old.sql(create_view)
    query = (
        """SET ROLE viewer; SELECT count(*) FROM of_k JOIN records('t', contains => '{"a": 1}') USING (payload_text)"""
    )
    assert old.sql(query) == ["1"]
    assert old.sql("SELECT has_function_privilege('grantee', 'records'::regproc, 'EXECUTE')") == ["t"]


def test_release_0_3_0_is_upgraded_through_the_commit_that_the_refusal_names(start_release, dsn):
    old, clients = start_release("0.3.0", dsn), released_data.Clients()
    released_data.store_records(old, clients)
    released_data.store_transactions_and_groups(old, clients)
    before = released_data.read_records(old)
    old.broker.stop()

    refusal = subprocess.run([BROKER, "migrate", "--database", dsn], capture_output=True, text=True)
    assert refusal.returncode == 1 and f"commit {releases.COMMITS[BASELINE][:8]}" in refusal.stderr
    subprocess.run([releases.build(BASELINE) / "pgcursusd", "migrate", "--database", dsn], check=True)
    new = start_release(None, dsn)
    assert_unchanged(before, released_data.read_records(new))
    assert new.sql("SELECT * FROM pgcursus_internal.invariant_violations()") == []
    clients.job_ids["scheduled"] = 0
    continue_producers(new, clients)
    continue_consumers(new, clients)
