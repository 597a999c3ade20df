"""Key-value buckets through two brokers and SQL."""

import json
import threading
import time
import uuid

import pytest

from harness import SLOWNESS, SqlSession, metric_of, sql, wait_until
from srwv_wire import Client, Rejected

pytestmark = pytest.mark.smoke


@pytest.fixture
def make_bucket(first, new_name):
    def make(**fields):
        name = new_name()
        fields = {"max_history": 1, "max_value_bytes": 1 << 20, **fields}
        assert first.call("kv_create_bucket", name=name, **fields) == {"name": name, "key_count": 0, "revision": 0}
        return name

    return make


def test_a_watch_gets_every_change_once_and_in_order(broker, second_broker, first, second, make_bucket):
    """Two brokers and an SQL session write to a bucket concurrently. A third watch covers a single key."""
    bucket, each = make_bucket(max_history=3), 100
    for connection in first, second:
        connection.call("kv_watch", bucket=bucket)
    first.call("kv_watch", bucket=bucket, key="last")

    def put(address, name):
        with Client(address) as connection:
            for number in range(each):
                connection.call("kv_put", bucket=bucket, key=f"{name}{number % 5}", value=b"%d" % number)

    threads = [
        threading.Thread(target=put, args=(target.listen, name))
        for target, name in ((broker, "a"), (second_broker, "b"))
    ]
    for thread in threads:
        thread.start()
    sql(broker.dsn, f"SELECT pgcursus.kv_put('{bucket}', 'c', '7');\n" * each)
    for thread in threads:
        thread.join()
    assert second.call("kv_delete", bucket=bucket, key="last")["revision"] == 3 * each + 1
    second.call("kv_purge", bucket=bucket, key="a0")
    seen = {}
    for connection in first, second:
        changes = [connection.push() for _ in range(3 * each + (3 if connection is first else 2))]
        for change in changes:
            seen.setdefault(change["watch_id"], []).append(
                (change["revision"], change["operation"], change["key"], change["value"])
            )
    short, *whole = sorted(seen.values(), key=len)
    assert short == [(301, 1, "last", b"")]
    assert whole[0] == whole[1] and [change[0] for change in whole[0]] == list(range(1, 303))
    assert [change[1:] for change in whole[0][-2:]] == [(1, "last", b""), (2, "a0", b"")]
    assert first.push(0.01) is None


def test_pipelined_puts_are_applied_in_order(broker, first, make_bucket):
    """The order holds while an application locks the bucket, and when one of the values is large."""
    bucket = make_bucket(max_history=100)
    values = [bytes(200_000) if number == 20 else b"%d" % number for number in range(40)]
    with SqlSession(broker.dsn) as application:
        application.run("BEGIN")
        application.run(f"SELECT pgcursus.kv_put('{bucket}', 'other', '')")
        requests = [first.begin("kv_put", bucket=bucket, key="k", value=value) for value in values[:10]]
        time.sleep(0.1)  # lets the first put block on the lock
        requests += [first.begin("kv_put", bucket=bucket, key="k", value=value) for value in values[10:]]
        application.run("COMMIT")
    for request in requests:
        first.finish(request)
    assert [entry["value"] for entry in first.call("kv_history", bucket=bucket, key="k")["entries"]] == values


@pytest.mark.slow
def test_large_puts_to_a_locked_bucket_block_no_other_requests(broker, first, make_bucket, new_name):
    bucket = make_bucket()
    clients = [Client(broker.listen) for _ in range(10)]
    with SqlSession(broker.dsn) as application:
        application.run("BEGIN")
        application.run(f"SELECT pgcursus.kv_put('{bucket}', 'other', '')")
        requests = [client.begin("kv_put", bucket=bucket, key="k", value=bytes(200_000)) for client in clients]
        time.sleep(0.1)
        first.call("kv_create_bucket", name=new_name())  # completes while the lock is still held
        application.run("COMMIT")
    assert sorted(client.finish(request)["revision"] for client, request in zip(clients, requests)) == list(
        range(2, 12)
    )
    for client in clients:
        client.close()


def test_a_watch_ends_on_unsubscribe_or_bucket_deletion(first, second, make_bucket):
    bucket = make_bucket()

    def watch():
        """Starts a watch and returns its id in the byte order of .NET's Guid.ToString("N")."""
        return uuid.UUID(first.call("kv_watch", bucket=bucket)["watch_id"]).bytes_le.hex()

    assert first.call("unsubscribe", subscription_id=watch().upper())["removed"] is True
    others = [watch() for _ in range(12)]
    second.call("kv_delete_bucket", name=bucket)

    def has_ended():
        """The question itself ends a watch, so each attempt asks about another, after twice the pause."""
        time.sleep(0.01 * 2 ** (12 - len(others)))
        return not first.call("unsubscribe", subscription_id=others.pop())["removed"]

    wait_until(has_ended, what="the end of the watches")
    assert first.error_code("kv_get", bucket=bucket, key="k") == 120


@pytest.mark.slow
@pytest.mark.parametrize("buffered", ["unsubscribe", "invalid frame"])
def test_watches_end_for_lack_of_access_while_input_waits_for_their_output(start_broker, database, buffered):
    """The input ends other watches of the connection. A use of their memory shows under AddressSanitizer."""
    users = [dict(principal="ann", password="a long enough password", permissions=["topic.read"])]
    broker = start_broker(database, enable_sasl=True, sasl_users=users)
    sql(database, "SELECT pgcursus.create_bucket('b')")
    with Client(broker.listen) as watcher, Client(broker.listen) as reader:
        for client in watcher, reader:
            client.call("authenticate", principal="ann", token=users[0]["password"])
        watches = [uuid.UUID(watcher.call("kv_watch", bucket="b")["watch_id"]).bytes_le.hex() for _ in range(40)]
        sql(database, "SELECT pgcursus.kv_put('b', 'k', repeat('x', 900000))")
        wait_until(lambda: metric_of(broker, "pgcursus_request_memory_bytes") > 20_000_000, what="unsent changes")
        sql(database, "SELECT pgcursus.add_acl_entry('topic', '_kv_b', 'User:ann', 'read', 'deny')")
        wait_until(lambda: reader.error_code("kv_get", bucket="b", key="k"), what="the ACL entry")
        if buffered == "unsubscribe":
            for request in [watcher.begin("unsubscribe", subscription_id=watch) for watch in watches]:
                watcher.finish(request)
        else:
            watcher.socket.sendall(b"\x7f" * 12)
            with pytest.raises(EOFError):
                while watcher.push():
                    pass
    broker.stop()


@pytest.mark.slow
def test_a_connection_becomes_idle_when_its_last_watch_ends(start_broker, database):
    broker = start_broker(database, client_idle_timeout_ms=1000 * SLOWNESS)
    sql(database, "SELECT pgcursus.create_bucket('b')")
    with Client(broker.listen) as watcher:
        watcher.call("kv_watch", bucket="b")
        sql(database, "SELECT pgcursus.drop_bucket('b')")
        with pytest.raises(EOFError):
            watcher.push()


def test_an_expired_key_is_deleted_and_watchers_are_notified(broker, first, make_bucket):
    bucket = make_bucket(max_history=5, ttl_ms=3600000)
    first.call("kv_watch", bucket=bucket)
    first.call("kv_put", bucket=bucket, key="k", value=b"v")
    put = first.push()
    assert first.call("kv_get", bucket=bucket, key="k")["value"] == b"v"
    own = f"bucket_id = (SELECT bucket_id FROM pgcursus_internal.kv_buckets WHERE name = '{bucket}')"
    sql(
        broker.dsn,
        f"""UPDATE pgcursus_internal.kv_entries SET created_at = created_at - interval '1 hour' WHERE {own};
            UPDATE pgcursus_internal.kv_cleaner_states SET expires_at = expires_at - interval '1 hour' WHERE {own}""",
    )
    assert first.error_code("kv_get", bucket=bucket, key="k") == 122
    assert first.call("kv_list_keys", bucket=bucket)["keys"] == []
    assert [(change["revision"], change["operation"]) for change in (put, first.push())] == [(1, 0), (2, 1)]
    assert [entry["operation"] for entry in first.call("kv_history", bucket=bucket, key="k")["entries"]] == [0, 1]


def test_keys_and_values_are_validated_against_the_bucket_limits(broker, first, second, make_bucket):
    bucket, long, large = make_bucket(max_value_bytes=3_000_000), "é" * 16000, bytes(range(250)) * 12000
    assert first.call("kv_put", bucket=bucket, key=long, value=b"1")["revision"] == 1
    assert first.call("kv_put", bucket=bucket, key="large", value=large)["revision"] == 2
    assert second.call("kv_get", bucket=bucket, key="large")["value"] == large
    assert second.call("kv_list_keys", bucket=bucket)["keys"] == ["large", long]
    assert sql(
        broker.dsn, f"SELECT length(key), length(value) FROM pgcursus.kv WHERE bucket = '{bucket}' ORDER BY 1"
    ) == [["5", "3000000"], ["16000", "1"]]
    for value in large + b"x", bytes(4_000_000):
        assert first.error_code("kv_put", bucket=bucket, key="k", value=value) == 123
    for key in "", "a\0b":
        assert first.error_code("kv_put", bucket=bucket, key=key, value=b"") == 2
    assert first.error_code("kv_create_bucket", name=bucket) == 121
    assert [
        first.error_code("kv_create_bucket", name=name, max_history=history) for name, history in (("", 1), ("b", 0))
    ] == [2, 2]
    assert bucket in first.call("kv_list_buckets")["buckets"]


@pytest.mark.slow
def test_no_response_is_larger_than_a_frame(broker, first, make_bucket):
    bucket = make_bucket(max_history=2, max_value_bytes=100 << 20)
    sql(broker.dsn, f"SELECT pgcursus.kv_put('{bucket}', 'k', repeat('x', 60000000))" + " FROM generate_series(1, 2)")
    assert first.error_code("kv_history", bucket=bucket, key="k") == 9
    assert first.call("kv_list_keys", bucket=bucket)["keys"] == ["k"]


@pytest.mark.slow
def test_slow_listings_of_a_bucket_use_one_database_connection(broker, first, make_bucket):
    bucket = make_bucket()
    busy = """SELECT count(*) FROM pg_stat_activity
               WHERE state = 'active' AND query LIKE '/* broker %pgcursus_internal.list_keys%'"""
    with SqlSession(broker.dsn) as holder, SqlSession(broker.dsn) as observer:
        holder.run("BEGIN; LOCK TABLE pgcursus_internal.kv_entries")
        requests = [first.begin("kv_list_keys", bucket=bucket) for _ in range(6)]
        wait_until(lambda: observer.run(busy) != ["0"], what="the first listing")
        for _ in range(20):
            assert int(*observer.run(busy)) <= 1
            time.sleep(0.02)
    assert [first.finish(request)["keys"] for request in requests] == [[]] * 6


@pytest.mark.slow
def test_a_long_put_to_a_locked_bucket_pauses_between_attempts_until_its_deadline(start_broker, database):
    broker = start_broker(database, client_request_timeout_ms=3000)
    sql(database, "SELECT pgcursus.create_bucket('b'); CREATE SEQUENCE public.attempts")
    sql(database, "GRANT USAGE ON public.attempts TO PUBLIC")
    [[text]] = sql(database, "SELECT to_json(pg_get_functiondef('pgcursus_internal.change_bucket'::regproc))")
    with Client(broker.listen) as client, SqlSession(database) as holder:
        holder.run("BEGIN; SELECT pgcursus.kv_put('b', 'k', 'v')")
        sql(database, json.loads(text).replace("\nBEGIN\n", "\nBEGIN\nPERFORM nextval('public.attempts');\n", 1))
        with pytest.raises(Rejected):
            client.call("kv_put", bucket="b", key="k", value=bytes(200_000))
    [[attempts]] = sql(database, "SELECT last_value FROM public.attempts")
    assert int(attempts) <= 16
