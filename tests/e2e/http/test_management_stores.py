"""The management API's routes for buckets, objects and the history of topics."""

import base64
import hashlib

import pytest

from api_client import Api
from harness import sql, wait_until

pytestmark = pytest.mark.gate


@pytest.fixture
def api(broker):
    return Api(broker)


def all_pages(api, path, member, **query):
    page = api.get(path, **query)
    return page[member] + (all_pages(api, path, member, **query | {"after": page["next"]}) if page["next"] else [])


def test_key_pages_have_each_live_key_once(api, broker, new_name):
    bucket, long = new_name(), "b" * 2000
    assert api.post("/buckets", dict(bucket=bucket, max_history=3))[0] == 204
    path = f"/buckets/{bucket}/keys"
    keys = ["..", "a", "a%", "ab", long + "1", long + "2", long[:1500] + "c", "é"]
    for key in [*keys, "a", "gone"]:
        assert api.request("PUT", "/api/v1" + path, dict(key=key, value="x" + "é" * 200))[0] == 200
    assert api.request("DELETE", "/api/v1" + path, dict(key="gone"))[1] == {"revision": 11}
    rows = all_pages(api, path, "keys", limit=1)
    assert sorted(row["key"] for row in rows) == sorted(keys)
    assert {(row["value"], row["bytes"]) for row in rows} == {("x" + "é" * 99, 401)}
    for prefix, count in (("a", 3), ("a%", 1), (long, 2), ("gone", 0), ("é", 1)):
        assert len(all_pages(api, path, "keys", prefix=prefix, limit=2)) == count


def test_a_key_changes_only_at_the_expected_revision(api, new_name):
    bucket = new_name()
    assert api.post("/buckets", dict(bucket=bucket, max_history=5))[0] == 204

    def change(method, **fields):
        return api.request(method, f"/api/v1/buckets/{bucket}/keys", dict(key="k", **fields))[0]

    assert [change("PUT", value=value, expected_revision=0) for value in "ab"] == [200, 409]
    assert [change("PUT", value=value, expected_revision=1) for value in "cd"] == [200, 409]
    assert [row["value"] for row in api.get(f"/buckets/{bucket}/keys")["keys"]] == ["c"]
    assert [change("DELETE", expected_revision=revision) for revision in (1, 2)] == [409, 200]
    assert change("PUT", value="e", expected_revision=2) == 409
    assert [row["key"] for row in api.get(f"/buckets/{bucket}/keys", deleted="true")["keys"]] == ["k"]


def test_a_name_with_white_space_at_an_end_is_rejected(api):
    acl = dict(resource_type="topic", resource_name="t", principal="ann", operation="read")
    requests = [
        ("POST", "/buckets", dict(bucket="b ")),
        ("POST", "/stores", dict(store=" s")),
        ("POST", "/acls", acl | dict(principal="ann ")),
        ("POST", "/acls", acl | dict(resource_name="t ")),
        ("PATCH", "/quotas", dict(principal="ann ", values={"max_topics": 1})),
    ]
    for method, path, body in requests:
        status, response, _ = api.request(method, "/api/v1" + path, body)
        assert status == 400 and "space" in response["message"], (path, response)


def test_expired_keys_are_not_listed(api, broker, new_name):
    bucket = new_name()
    api.post("/buckets", dict(bucket=bucket, ttl_ms=1))
    sql(broker.dsn, f"SELECT pgcursus.kv_put('{bucket}', 'k', 'v'); SELECT pg_sleep(0.002)")
    assert api.get(f"/buckets/{bucket}/keys")["keys"] == []


def test_invalid_values_are_rejected(api, new_name):
    bucket = new_name()
    api.post("/buckets", dict(bucket=bucket, max_value_bytes=3))
    for body, status in (
        (dict(value="long"), 413),
        (dict(value="a\0b"), 400),
        (dict(key="k" * 40000), 413),
        (dict(base64="!"), 400),
    ):
        assert api.request("PUT", f"/api/v1/buckets/{bucket}/keys", dict(key="k") | body)[0] == status, body
    assert api.get(f"/buckets/{bucket}/keys")["keys"] == []


def test_objects_are_paged_and_read_from_any_position(api, broker, new_name):
    store = new_name()
    data = b"".join(hashlib.sha256(str(n).encode()).digest() for n in range(40000))
    put = f"""SELECT pgcursus.object_put('{store}', 'big', string_agg(sha256(n::text::bytea), '' ORDER BY n))
                FROM generate_series(0, 39999) n"""
    api.post("/stores", dict(store=store))
    sql(broker.dsn, f"SELECT pgcursus.object_put('{store}', name, 'x') FROM unnest('{{a,b,c}}'::text[]) name; {put}")
    path = f"/stores/{store}"
    assert [row["name"] for row in all_pages(api, f"{path}/objects", "objects", prefix="b", limit=1)] == ["b", "big"]
    assert [row["objects"] for row in all_pages(api, "/stores", "stores", limit=1) if row["store"] == store] == [4]
    for position in (0, 200001, len(data) - 1, len(data), 2**62):
        part = api.get(f"{path}/content", name="big", position=position)
        found = base64.b64decode(part["base64"])
        assert bool(found) == (position < len(data)) and data[position:].startswith(found) and len(found) <= 2**20
    sql(broker.dsn, put)
    assert api.get(f"{path}/content", name="big")["version"] != part["version"]


def test_changes_are_returned_once_for_a_bucket_or_a_key(api, broker, new_name):
    bucket = new_name()
    api.post("/buckets", dict(bucket=bucket))
    path = f"/buckets/{bucket}/changes"
    assert api.get(path)["next"] == 0
    for key in "a", "b":
        sql(broker.dsn, f"SELECT pgcursus.kv_put('{bucket}', '{key}', 'v'::text)")
    api.request("DELETE", f"/api/v1/buckets/{bucket}/keys", dict(key="a", purge=True))
    assert api.get(path, after=0, key="a")["changes"] == [
        dict(revision=1, operation="put", key="a", base64="dg=="),
        dict(revision=3, operation="purge", key="a", base64=None),
    ]
    assert [change["revision"] for change in api.get(path, after=1)["changes"]] == [2, 3]
    assert (api.get(path)["changes"], api.get(path)["next"]) == ([], 3)


def test_an_upload_accepts_only_its_next_or_latest_part_in_its_own_store(api, new_name):
    store, other = new_name(), new_name()

    def put(store, data, **fields):
        body = dict(name="o", base64=base64.b64encode(data).decode()) | fields
        return api.request("PUT", f"/api/v1/stores/{store}/content", body)

    for name in store, other:
        api.post("/stores", dict(store=name))
    upload = put(store, b"one", is_last=False)[1]["upload"]
    assert api.get(f"/stores/{store}/objects")["objects"] == []
    assert put(other, b"two", upload=upload, position=3)[0] == 400
    assert [put(store, b"two", upload=upload, position=position)[0] for position in (2, 4, 3, 3)] == [
        400,
        400,
        200,
        200,
    ]
    assert put(store, b"more", upload=upload, position=6)[0] == 404
    assert base64.b64decode(api.get(f"/stores/{store}/content", name="o")["base64"]) == b"onetwo"


@pytest.mark.slow
def test_a_requested_topic_gets_a_history_beyond_the_limit_of_sampled_topics(start_broker, database):
    api = Api(start_broker(database))
    sql(
        database,
        """SELECT count(pgcursus.create_topic('t' || n)) FROM generate_series(100, 399) n;
           SELECT pgcursus.publish_now('t399', 'k', 'value')""",
    )
    api.post("/topics", dict(topic="new"))
    assert api.get("/topics")["total"] == 301  # waits for new statistics
    api.get("/overview")  # samples them
    assert len(api.get("/topics/t100/history")["times"]) > 0
    assert api.get("/topics/t399/history")["times"] == []

    def size():
        api.request("PATCH", "/api/v1/topics/new", {})
        api.get("/topics")
        return api.get("/topics/t399/history")["bytes"]

    assert wait_until(size, what="a point")[-1] > 0


def test_the_byte_rate_counts_records_of_mixed_sizes(api, broker, topic):
    def points():
        api.request("PATCH", f"/api/v1/topics/{topic}", {})
        api.get("/topics")  # waits for new statistics
        history = api.get(f"/topics/{topic}/history")
        return list(zip(history["records_in"], history["bytes_in"], history["bytes"]))

    wait_until(points, what="the first point")
    sql(
        broker.dsn,
        f"""SELECT pgcursus.publish_now('{topic}', 'k', repeat('x', CASE n WHEN 100 THEN 99900 ELSE 0 END))
              FROM generate_series(1, 100) n""",
    )
    [(records_in, bytes_in, size)] = wait_until(lambda: [point for point in points() if point[0]], what="a rate")
    assert size == 100_000 and bytes_in / records_in == pytest.approx(1000, rel=0.02)
