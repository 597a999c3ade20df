"""`pgcursus import`. Another pgcursus stands in for Kafka here; test_import_from_kafka.py uses the real one."""

import contextlib
import http.server
import json
import re
import threading
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

import cli_command
import kafka_wire
import srwv_wire
import streams_member
from cli_process import start  # noqa: F401
from credentials import set_user
from crs2client import BrokerError
from harness import SqlSession, free_port, sql, wait_until
from importing import WAIT, Side, run_import
from registry_client import Registry

pytestmark = pytest.mark.gate


@pytest.fixture
def source(broker):
    return Side(broker.listen)


@pytest.fixture
def target(start_broker, database):
    # Without polling, only the import's notification can wake a fetch.
    return start_broker(database, wait_poll_interval_ms=3600000)


@pytest.fixture
def name(source, new_name):
    """A topic of the source."""
    topic = new_name()
    source.create(topic)
    return topic


@pytest.fixture
def run(source, target, name):
    def run(*options, status=0):
        found, rows, errors = run_import(source.address, target, "--topics", name, "--no-acls", *options)
        assert found == status, errors
        return rows.get(name), errors

    return run


@pytest.mark.parametrize("names", [[b"a\0b"], [b"a", b"\0"], [b"a", b"a\0", b"a"], [b"a", b"", b"a"]])
def test_a_header_name_that_is_cut_at_a_nul_byte_is_reported(broker, name, run, names):
    varint, sized = kafka_wire.varint, kafka_wire.sized
    record = b"\0\0\0" + sized(None) + sized(b"v") + varint(len(names))
    record += b"".join(sized(header) + sized(None) for header in names)
    batch = kafka_wire.encode_batch([], body=sized(record), record_count=1, last_offset_delta=0)
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        client.produce_batch(name, batch)
    is_cut = b"\0" in b"".join(names)
    row, errors = run()
    assert row["records"] == 1 and ("cut at a NUL byte" in errors) == is_cut
    assert ("cut at a NUL byte at offset 0" in run("--verify", status=int(is_cut))[1]) == is_cut


@pytest.mark.slow
def test_consumers_of_every_protocol_read_across_gaps_to_the_end(source, target, name, run):
    source.write(name, range(3))
    source.trim(name, 2)
    producer = source.producer(name)
    for values, commits in (("ab", True), ("cd", False), ("e", True), ("fg", False)):
        source.write_transaction(producer, name, values, commits)
    source.commit(name, name, 4, "note")
    assert run()[0]["records"] == 4

    here, offsets = Side(target.listen), [2, 3, 4, 9]
    assert here.bounds(name) == (2, 14) and here.committed(name) == {name: (4, "note")}
    assert [record[0] for record in here.read(name, group=name)] == [4, 9]
    assert here.committed(name)[name][0] == 14
    with target.client() as client:
        assert [record.offset for record in client.consume_all(name, offset=2)] == offsets
        assert client.consume_all(name, offset=10, isolation="read_uncommitted")[0].transaction_marker == b"commit"
    with srwv_wire.Client(target.listen) as client:
        assert [record["offset"] for record in client.fetch(name, 2)["records"]] == offsets
    taken = f"""SELECT "offset", pgcursus.acknowledge(receipt) FROM pgcursus.take('workers', '{name}', 100)"""
    assert [int(offset) for offset, _ in sql(target.dsn, taken)] == offsets
    assert sql(target.dsn, f"SELECT count(*) FROM pgcursus.consume('readers', '{name}', 100)") == [["4"]]
    assert sql(target.dsn, "SELECT DISTINCT lag FROM pgcursus.group_lag") == [["0"]]


def test_a_topic_is_read_only_for_every_protocol_until_the_cut_over(source, target, name, run):
    source.write(name, range(3))
    assert run()[0]["writable"] is False
    with contextlib.closing(kafka_wire.Client(target.listen)) as client:
        assert "read-only" in client.produce_batch(name, kafka_wire.encode_batch([("k", "v")]))["error_message"]
    with target.client() as client:
        with pytest.raises(BrokerError, match="read-only"):
            client.publish(name, "x")
        producer = client.call("INIT_PRODUCER_ID", transactional_id="t").ok_fields
        session = dict(transactional_id="t", producerId=producer["producerId"], epoch=producer["epoch"])
        client.call("BEGIN_TXN", **session)
        with pytest.raises(BrokerError, match="read-only"):
            client.call("TXN_PUBLISH", topic=name, partition=0, message="x", seqNum=1, **session)
    with srwv_wire.Client(target.listen) as client:
        assert client.error_code("produce", topic=name, records=[(None, b"x")])
        transaction = client.call("cross_topic_txn_begin", timeout_seconds=900)["transaction_id"]
        client.call("cross_topic_txn_add_write", transaction_id=transaction, topic=name, value=b"x")
        with pytest.raises(srwv_wire.Rejected) as rejected:
            client.call("cross_topic_txn_commit", transaction_id=transaction)
        assert "read-only" in str(rejected.value.fields)
    request = urllib.request.Request(
        f"http://{target.http}/api/v1/topics/{name}/records",
        b'{"records": [{"value": 1}]}',
        {"Content-Type": "application/json"},
    )
    with pytest.raises(urllib.error.HTTPError, match="403"):
        urllib.request.urlopen(request)

    assert run("--cut-over")[0]["writable"] is True
    assert Side(target.listen).write(name, ["new"]) == [3]
    assert run("--verify")[0]["result"] == "equal"
    source.write(name, ["late"])
    assert run()[0]["records"] == 0
    assert "no record at offset 3" in run("--verify", status=1)[1]


@pytest.mark.slow
def test_an_import_into_a_packed_topic_keeps_the_records_and_is_verified(source, target, name, run):
    source.write(name, [dict(key=str(n), value="x" * 500, headers=[("h", b"v")]) for n in range(40)])
    source.trim(name, 3)
    run("--packed")
    source.write_transaction(source.producer(name), name, "ab", True)
    assert run("--cut-over")[0]["writable"] is True
    here = Side(target.listen)
    assert here.read(name) == source.read(name)
    assert sql(target.dsn, "SELECT sum(record_count) FROM pgcursus_internal.record_batches WHERE packed > ''") == [
        ["37"]
    ]
    assert run("--verify")[0]["result"] == "equal"


@pytest.mark.slow
def test_a_dry_run_measures_and_changes_nothing(source, target, name, run):
    source.write(name, [dict(key="k", value="x" * 99)] * 5)
    source.commit(name, name, 1)
    row, _ = run("--dry-run")
    assert (row["records"], row["bytes"]) == (5, 500)
    assert sql(target.dsn, 'SELECT topic FROM pgcursus.topics UNION ALL SELECT "group" FROM pgcursus.groups') == []


@pytest.mark.slow
def test_an_existing_topic_is_not_written(source, target, name, run):
    sql(target.dsn, f"SELECT pgcursus.create_topic('{name}')")
    source.write(name, range(3))
    for options in ([], ["--dry-run"], ["--cut-over"]):
        assert "was not created by an import" in run(*options, status=1)[1]
    assert run("--verify", status=1)[0]["result"] == "not imported"
    assert sql(target.dsn, "SELECT count(*) FROM pgcursus.records") == [["0"]]


@pytest.mark.slow
@pytest.mark.parametrize(
    "damage, problem",
    [
        ("UPDATE pgcursus_internal.record_batches SET payloads[2] = '7'", "not equal at offset 1"),
        ("UPDATE pgcursus_internal.record_batches SET timestamps[3] = 5", "not equal at offset 2"),
        ("SELECT pgcursus_internal.trim_partition(log_id, 0, 1) FROM pgcursus_internal.partition_states", "offset 0"),
    ],
)
def test_verification_finds_a_difference(source, target, name, run, damage, problem):
    source.write(name, range(3))
    run()
    sql(target.dsn, damage)
    row, errors = run("--cut-over", "--verify", status=1)
    assert problem in errors and row["source_hash"] != row["target_hash"]
    assert run()[0]["writable"] is False


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3, 5])
def test_a_re_created_source_topic_is_detected(source, target, name, run, count):
    source.write(name, range(3))
    run()
    source.delete(name)
    source.create(name, retention_ms=3600000)
    source.write(name, ["other"] * count)
    assert "re-created or truncated" in run(status=1)[1]
    here = Side(target.listen)
    assert here.bounds(name) == (0, 3) and here.configs(name)["retention.ms"] != "3600000"


@pytest.mark.slow
def test_records_that_the_source_deleted_first_are_reported(source, target, name, run):
    source.write(name, range(2))
    run()
    source.write(name, range(4))
    source.trim(name, 5)
    assert "offsets 2 to 4 of partition 0" in run("--quiet")[1]
    assert [record[0] for record in Side(target.listen).read(name)] == [0, 1, 5]


@pytest.mark.slow
@pytest.mark.parametrize("value, result", [("new", "equal"), (None, "different")])
def test_verification_finds_a_missed_tombstone(start_broker, cluster, target, value, result):
    old = start_broker(cluster.create_database())
    source, name = Side(old.listen), "compacted"
    source.create(name, cleanup_policy="compact")
    options = (target, "--topics", name, "--no-acls")
    source.write(name, [dict(key="k", value="old")])
    assert run_import(old.listen, *options)[0] == 0
    for record in dict(key="k", value=value), dict(key="other", value="x"):
        source.write(name, [record])
    old.stop()  # it has cached the records
    sql(  # as compaction would, after delete.retention.ms
        old.dsn,
        f"""DELETE FROM pgcursus_internal.record_batches b USING pgcursus_internal.topic_definitions t
             WHERE t.name = '{name}' AND b.log_id = t.log_id AND b.base_offset < {1 if value else 2}""",
    )
    status, rows, errors = run_import(start_broker(old.dsn).listen, *options, "--cut-over", "--verify")
    assert (status, rows[name]["result"]) == (0 if value else 1, result), errors
    assert ("missed the tombstone for the record at offset 0" in errors) == (value is None)


def wait_for_lock(target, function):
    query = f"""SELECT pid FROM pg_stat_activity
                 WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%{function}(%'"""
    wait_until(lambda: sql(target.dsn, query), WAIT, every=0.1, what=f"a blocked {function}()")


@pytest.mark.slow
def test_verification_continues_when_the_source_deletes_records(source, target, new_name, start):  # noqa: F811
    name, last, producer = new_name(), 33, source.producer()  # 32 partitions are read at a time
    source.create(name, last + 1)
    for partition in range(last + 1):
        source.write(name, range(3), producer, partition)
    options = ("--topics", name, "--no-acls")
    assert run_import(source.address, target, *options)[0] == 0
    with SqlSession(target.dsn) as session:
        session.run("BEGIN; LOCK TABLE pgcursus_internal.transaction_partitions")
        command = start(
            None, "import", "--json", "--verify", "--from", source.address, "--database", target.dsn, *options
        )
        wait_for_lock(target, "fetch_batches")
        source.trim(name, 2, last - 1)
        source.trim(name, 3, last)
    assert command.end(terminate=False) == (0, "")
    row = json.loads(command.out.read_text())
    assert (row["removed"], row["target_records"]) == (5, 3 * last - 2)


@pytest.mark.slow
def test_the_offsets_of_a_streams_group_are_copied_and_a_queue_is_not(broker, source, target, name, run):
    source.write(name, range(3))
    with contextlib.closing(kafka_wire.Client(source.address)) as client:
        streams_member.Member(client, name, [dict(subtopology_id="0", source_topics=[name])]).heartbeat().leave()
    source.commit(name, name, 2)
    sql(broker.dsn, f"SELECT pgcursus.take('{name}-queue', '{name}')")
    run("--cut-over")
    assert sql(target.dsn, 'SELECT "group" FROM pgcursus.groups') == [[name]]
    assert Side(target.listen).committed(name) == {name: (2, "")}


@pytest.mark.slow
def test_a_cut_over_and_a_copy_wait_for_each_other(target):
    log = "(SELECT log_id FROM topic_definition('t'))"
    prepare = "SET search_path = pgcursus_internal, pgcursus;"
    sql(target.dsn, f"{prepare} SELECT import_topic('t', 'source', 1, 1, '{{}}')")
    with SqlSession(target.dsn) as first, SqlSession(target.dsn) as second, ThreadPoolExecutor() as pool:
        first.run(f"{prepare} BEGIN; SELECT advance_import({log}, 0, 0, 5, 0, NULL, NULL)")
        cut_over = pool.submit(second.run, f"{prepare} BEGIN; SELECT cut_over_topic('t', '{{5}}')")
        wait_for_lock(target, "cut_over_topic")
        first.run(f"SELECT skip_to_offset({log}, 0, 5, false); COMMIT")
        assert cut_over.result() == [""]
        copy = pool.submit(first.run, f"SELECT advance_import({log}, 0, 5, 9, 0, NULL, NULL)")
        wait_for_lock(target, "advance_import")
        second.run("COMMIT")
        assert copy.result() == ["f"]


@pytest.mark.slow
def test_an_open_transaction_prevents_the_cut_over_unless_it_is_forced(source, target, name, run):
    producer = source.producer(name)
    producer.begin_transaction()
    source.write(name, ["open"], producer)
    assert "Stop the producers" in run("--cut-over", status=1)[1]
    assert run_import(f"127.0.0.1:{free_port()}", target, "--cut-over", "--force")[0] == 0
    assert Side(target.listen).write(name, ["new"]) == [0]
    producer.abort_transaction(WAIT)


@pytest.mark.slow
def test_two_followers_copy_each_record_once_and_stop_at_the_cut_over(source, target, name, run, start):  # noqa: F811
    options = ("import", "--from", source.address, "--database", target.dsn, "--topics", name, "--follow")
    followers = [start(None, *options) for _ in range(2)]
    for follower in followers:
        wait_until(lambda: "caught up" in follower.errors.read_text(), WAIT, what="the first round")
    with srwv_wire.Client(target.listen) as client:
        waiting = client.begin("fetch", topic=name, offset=0, max_wait_ms=600000)
        source.write(name, range(2000))
        assert client.finish(waiting)["records"]
    run("--cut-over")
    assert [follower.end(terminate=False)[0] for follower in followers] == [0, 0]
    assert Side(target.listen).read(name) == source.read(name)


@pytest.mark.slow
def test_schemas_keep_their_ids_references_deletions_and_levels(start_broker, cluster, target):
    old = start_broker(cluster.create_database())
    there, here = Registry(old), Registry(target)
    part = json.dumps({"type": "record", "name": "Part", "fields": []})
    whole = json.dumps({"type": "record", "name": "Whole", "fields": [{"name": "part", "type": "Part"}]})
    there.request("PUT", "/mode", {"mode": "IMPORT"})
    references = [{"name": "Part", "subject": "z/part", "version": 2}]
    for subject, text, fields in (
        ("z%2Fpart", part, dict(id=70, version=2)),
        ("a-value", whole, dict(id=7, version=1, references=references)),
        ("gone", 'syntax = "proto3"; message M { int32 a = 1; }', dict(id=90, version=1, schemaType="PROTOBUF")),
    ):
        assert there.register(subject, text, **fields)[0] == 200
    there.request("DELETE", "/subjects/gone")
    there.request("PUT", "/config", {"compatibility": "FULL"})
    there.request("PUT", "/config/a-value", {"compatibility": "NONE", "normalize": True})

    options = (old.listen, target, "--registry", f"http://{old.http}", "--target-registry", f"http://{target.http}")
    assert run_import(*options, "--dry-run")[0] == 0 and here.get("/subjects?deleted=true") == []
    assert run_import(*options, "--verify")[0] == 1
    assert run_import(*options)[0] == 0 and here.get("/mode") == {"mode": "IMPORT"}
    assert run_import(*options, "--cut-over", "--verify")[0] == 0
    for path in ("/subjects", "/schemas?deleted=true", "/schemas/ids/7", "/config", "/config/a-value"):
        assert len({re.sub(r'"ts": \d+', "", json.dumps(side.get(path))) for side in (here, there)}) == 1
    assert here.register("new", '"long"')[1]["id"] == 91

    assert there.register("other", '"int"', id=91, version=1)[0] == 200
    status, _, errors = run_import(*options)
    assert status == 1 and 'cannot import version 1 of subject "other" with ID 91' in errors


@pytest.mark.slow
def test_an_import_restores_a_soft_deleted_version_but_keeps_another_id(start_broker, cluster, target):
    old = start_broker(cluster.create_database())
    there, here = Registry(old), Registry(target)
    options = (old.listen, target, "--registry", f"http://{old.http}", "--target-registry", f"http://{target.http}")
    for side in there, here:
        side.register("a", '"int"')
    here.register("b", '"long"')
    for subject in "ab":
        here.request("DELETE", f"/subjects/{subject}")
    assert run_import(*options)[0] == 0 and here.get("/subjects") == ["a"]
    there.register("b", '"int"')
    status, _, errors = run_import(*options)
    assert status == 1 and "the target has that version with ID 2" in errors
    assert here.get("/schemas/ids/2")["schema"] == '"long"'


@pytest.mark.slow
def test_schemas_are_not_skipped_after_the_cut_over_of_the_topics(start_broker, cluster, target, name, run):
    old = start_broker(cluster.create_database())
    there, here = Registry(old), Registry(target)
    registries = ("--registry", f"http://{old.http}", "--target-registry", f"http://{target.http}")
    here.request("PUT", "/mode", {"mode": "IMPORT"})
    run("--cut-over")
    assert there.register(name, '"int"')[0] == 200
    run("--cut-over", *registries)
    assert name in here.get("/subjects") and here.get("/mode") == {"mode": "READWRITE"}
    assert there.register(f"{name}-late", '"int"')[0] == 200
    assert f"of subject {name}-late" in run(*registries, status=1)[1]
    assert here.get("/mode") == {"mode": "READWRITE"}


@pytest.mark.slow
def test_a_follower_does_not_undo_the_cut_over_of_the_registry(source, target, name, run, start):  # noqa: F811
    is_asked, may_respond = threading.Event(), threading.Event()

    class SlowEmptyRegistry(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            is_asked.set()
            may_respond.wait(3 * WAIT)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"{}" if self.path == "/config" else b"[]")

    with http.server.HTTPServer(("127.0.0.1", 0), SlowEmptyRegistry) as registry:
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        follower = start(
            None,
            *("import", "--from", source.address, "--database", target.dsn, "--topics", name, "--follow"),
            *("--registry", f"http://127.0.0.1:{registry.server_port}", "--target-registry", f"http://{target.http}"),
        )
        assert is_asked.wait(WAIT)
        run("--cut-over")
        may_respond.set()
        status, errors = follower.end(terminate=False)
        registry.shutdown()
    assert status == 0, errors
    assert Registry(target).get("/mode") == {"mode": "READWRITE"}


@pytest.mark.slow
def test_spaces_around_patterns_are_ignored(source, target, name):
    options = (source.address, target, "--dry-run", "--no-acls")
    assert list(run_import(*options, "--topics", f"other, {name} ")[1]) == [name]
    assert run_import(*options, "--topics", name, "--exclude-topics", f" {name} , other")[0] == 1


@pytest.mark.slow
def test_source_properties_come_from_a_file(broker, tmp_path):
    (tmp_path / "wrong").write_text("# a comment\n\nsasl.jaas.config = secret\n")
    status, _, errors = run_import(broker.listen, broker, "--source-config", tmp_path / "wrong")
    assert status == 2 and 'invalid source property "sasl.jaas.config"' in errors and "secret" not in errors
    (tmp_path / "tls").write_text("security.protocol=SSL\n")
    status, _, errors = run_import(broker.listen, broker, "--source-config", tmp_path / "tls", "--timeout-ms", 500)
    assert status == 2 and "cannot reach a broker at the source" in errors


@pytest.mark.slow
def test_the_topics_of_an_open_source_stay_open(target, name, run):
    run()
    assert sql(target.dsn, "SELECT FROM pgcursus.list_acl_entries()") == []


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["--no-acls"]], ids=["with ACLs", "without ACLs"])
def test_the_topics_of_a_secured_source_admit_only_the_principals_of_their_acls(
    cluster, start_broker, tmp_path, options
):
    databases = cluster.create_database(), cluster.create_database()
    for dsn in databases:
        for user, permissions in ("root", "*"), ("billing", "topic.read,group"), ("other", "topic.read,group"):
            set_user(dsn, user, permissions, "secret")
    sql(
        databases[0],
        """SELECT pgcursus.create_topic(t, 1), pgcursus.publish_now(t, payload => 'x') FROM unnest('{plain,listed}'::text[]) t;
           SELECT pgcursus.add_acl_entry('topic', 'listed', 'User:billing', 'read')""",
    )
    source, target = (start_broker(dsn, enable_sasl=True) for dsn in databases)
    login = tmp_path / "login"
    login.write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=root\nsasl.password=secret")

    def copy():
        status, _, errors = run_import(source.listen, target, "--source-config", login, *options)
        assert status == 0, errors

    def readers(topic):
        def reads(user):
            command = "consume", topic, "-e", "--user", user, "--password", "secret"
            return cli_command.run(target, *command)[1] == "x\n"

        rows = sql(target.dsn, f"SET ROLE pgcursus_reader; SELECT 'sql' FROM pgcursus.records WHERE topic = '{topic}'")
        return {*filter(reads, ("root", "billing", "other")), *(row[0] for row in rows)}

    copy()
    wait_until(lambda: readers("plain") == {"root"}, what="the broker to load the ACLs")
    wait_until(lambda: readers("listed") == {"root"} | (set() if options else {"billing"}), what="the copied entry")
    sql(target.dsn, "SELECT pgcursus.drop_acl_entry('topic', 'plain', 'User:role:pgcursus_owner', 'describe')")
    copy()
    wait_until(lambda: readers("plain") == {"root", "billing", "other", "sql"}, what="an opened topic")


@pytest.mark.slow
@pytest.mark.parametrize("remedy", ["lower", "declare"])
def test_an_import_stops_before_a_topic_would_reject_writes(start_broker, broker, target, name, run, remedy):
    sql(broker.dsn, f"""SELECT pgcursus.alter_topic('{name}', settings => '{{"min.insync.replicas": 2}}')""")
    errors = run(status=1)[1]
    assert all(words in errors for words in (f'"{name}" (2)', "storage_copies", "--min-in-sync-replicas 1")), errors
    assert sql(target.dsn, "SELECT topic FROM pgcursus.topics") == []
    if remedy == "declare":
        target.stop()
        start_broker(target.dsn, storage_copies=2)
    run("--cut-over", *(["--min-in-sync-replicas", "1"] if remedy == "lower" else []))
    sql(target.dsn, f"SELECT pgcursus.publish('{name}', payload => 'x')")
