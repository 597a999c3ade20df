"""Object stores through two brokers and SQL."""

import collections
import threading
import time

import pytest

from harness import SqlSession, sql, wait_until
from srwv_wire import Client


@pytest.fixture
def store(first, new_name):
    name = new_name()
    for _ in range(2):
        assert first.call("obj_create_store", store=name) == {"store": name}
    return name


def test_an_object_is_the_same_on_every_broker_and_in_sql(broker, first, second, store):
    data = bytes(range(251)) * 8000  # several parts
    info = first.call("obj_put_object", store=store, name="é/1", content_type="x/y", data=data)
    assert (info["size"], info["chunks"], info["content_type"]) == (len(data), 16, "x/y")
    assert second.call("obj_get_object", store=store, name="é/1") == dict(info, data=data)
    assert second.call("obj_get_object_info", store=store, name="é/1") == info
    assert sql(
        broker.dsn,
        f"SELECT md5(pgcursus.object_get('{store}', 'é/1')) = md5(string_agg(data, '' ORDER BY position))"
        f"  FROM pgcursus.object_parts('{store}', 'é/1')",
    ) == [["t"]]
    sql(broker.dsn, f"SELECT pgcursus.object_put('{store}', 'a', '')")
    listed = first.call("obj_list_objects", store=store)["objects"]
    assert [(each["name"], each["size"], each["chunks"], each["content_type"]) for each in listed] == [
        ("a", 0, 1, None),
        ("é/1", len(data), 16, "x/y"),
    ]
    second.call("obj_delete_object", store=store, name="a")
    assert [
        first.error_code(name, store=store_name, name=what)
        for name, store_name, what in (
            ("obj_get_object", store, "a"),
            ("obj_delete_object", store, "a"),
            ("obj_get_object_info", "none", "a"),
            ("obj_put_object", "none", "a"),
            ("obj_put_object", store, ""),
        )
    ] == [131, 131, 130, 130, 2]
    assert first.error_code("obj_create_store", store="") == 2


@pytest.mark.slow
def test_a_reader_gets_the_old_object_or_the_new_one(broker, second_broker, first, store):
    """Two brokers replace the object concurrently, one with a single part and one with several."""
    over = threading.Event()

    def replace(address, number):
        with Client(address) as connection:
            while not over.is_set():
                connection.call("obj_put_object", store=store, name="o", data=bytes([number]) * (400_000 * number))

    first.call("obj_put_object", store=store, name="o", data=b"")
    threads = [
        threading.Thread(target=replace, args=(target.listen, number))
        for number, target in ((1, broker), (3, second_broker))
    ]
    for thread in threads:
        thread.start()
    seen = collections.Counter()

    def check_object():
        data = first.call("obj_get_object", store=store, name="o")["data"]
        assert data == data[:1] * len(data), "parts of two objects are mixed"
        seen[len(data)] += 1
        return min(seen[400_000], seen[1_200_000]) >= 10

    try:
        wait_until(check_object, what="repeated reads of both objects")
    finally:
        over.set()
        for thread in threads:
            thread.join()
    assert set(seen) <= {0, 400_000, 1_200_000}


def test_puts_to_a_locked_object_block_no_other_requests(broker, first, store, new_name):
    clients = [Client(broker.listen) for _ in range(12)]
    with SqlSession(broker.dsn) as application:
        application.run("BEGIN")
        application.run(f"SELECT pgcursus.object_put('{store}', 'a', 'x')")
        requests = [
            client.begin("obj_put_object", store=store, name="a", content_type=None, data=bytes(size))
            for client, size in zip(clients, [1, 300_000] * 6)
        ]
        time.sleep(0.3)
        first.call("obj_create_store", store=new_name())  # completes while the lock is still held
        application.run("COMMIT")
    for client, request in zip(clients, requests):
        client.finish(request)
        client.close()
