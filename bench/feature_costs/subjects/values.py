"""Key-value buckets and objects. The reference is a table with a text key and a bytea column."""

import dataclasses
from collections.abc import Callable

from record_senders import unique_name

from ..inputs import LARGE_BYTEA, text
from ..installation import Installation, Meter, Work
from ..table import Pair, row

KEYS = 10  # the calls use them in turn, so most puts replace a value


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    sizes: tuple[int, ...]
    create: str  # the SQL functions
    put: str
    get: str


KEY_VALUE = Kind("key-value", (100, 100_000), "create_bucket", "kv_put", "kv_get")
OBJECT = Kind("object", (1000, 4_000_000), "create_object_store", "object_put", "object_get")
# Both get the name of a bucket or store, and a key.
Put = Callable[[Installation, str, str, bytes], object]
Get = Callable[[Installation, str, str], bytes]


def table_put(site: Installation, table: str, key: str, value: bytes) -> None:
    query = f"INSERT INTO {table} VALUES (%(key)s, %(value)b) ON CONFLICT (key) DO UPDATE SET value = excluded.value"
    site.execute(query, key=key, value=value)


def table_get(site: Installation, table: str, key: str) -> bytes:
    return bytes(site.execute(f"SELECT value FROM {table} WHERE key = %(key)s", key=key)[0][0])


def declare(kind: Kind, interface: str, put: Put, get: Get) -> None:
    """Adds the rows for putting and for getting."""

    def setup(site: Installation, size: int, is_put: bool) -> Pair:
        store, value = unique_name(), text(size)
        table = site.create_table(f"key text PRIMARY KEY, value {LARGE_BYTEA}")
        site.session.execute(f"SELECT pgcursus.{kind.create}('{store}')")
        keys = [f"key-{number}" for number in range(min(KEYS, site.total_calls))]

        def side(name: str, put: Put, get: Get, meter: Meter) -> Work:
            write = lambda n: put(site, name, keys[n % KEYS], b"%08d" % n + value[8:])
            if is_put:
                return Work(write, meter, lambda: [get(site, name, key) for key in keys], "a bytea column")
            for number in range(len(keys)):
                write(number)
            return Work(lambda n: [get(site, name, keys[n % KEYS])], meter, name="a bytea column")

        meter = site.application_cpu if interface == "SQL" else site.total_cpu
        return side(store, put, get, meter), side(table, table_put, table_get, site.application_cpu)

    row(f"{kind.name} put", interface, kind.sizes, "bytes")(lambda site, size: setup(site, size, is_put=True))
    row(f"{kind.name} get", interface, kind.sizes, "bytes")(lambda site, size: setup(site, size, is_put=False))


def declare_sql(kind: Kind) -> None:
    put, get = f"SELECT pgcursus.{kind.put}(%(s)s, %(k)s, %(v)b::bytea)", f"SELECT pgcursus.{kind.get}(%(s)s, %(k)s)"
    declare(
        kind,
        "SQL",
        lambda site, store, key, value: site.execute(put, s=store, k=key, v=value),
        lambda site, store, key: site.execute(get, s=store, k=key)[0][0],
    )


declare_sql(KEY_VALUE)
declare_sql(OBJECT)
declare(
    KEY_VALUE,
    "SRWV",
    lambda site, bucket, key, value: site.clients.srwv.call("kv_put", bucket=bucket, key=key, value=value),
    lambda site, bucket, key: site.clients.srwv.call("kv_get", bucket=bucket, key=key)["value"],
)
declare(
    OBJECT,
    "SRWV",
    lambda site, store, name, data: site.clients.srwv.call("obj_put_object", store=store, name=name, data=data),
    lambda site, store, name: site.clients.srwv.call("obj_get_object", store=store, name=name)["data"],
)
declare(
    dataclasses.replace(KEY_VALUE, sizes=(1_000_000,)),
    "CLI",
    lambda site, bucket, key, value: site.cli("kv", "put", bucket, key, data=value),
    lambda site, bucket, key: site.cli("kv", "get", bucket, key).encode(),
)
declare(
    dataclasses.replace(OBJECT, sizes=OBJECT.sizes[1:]),
    "CLI",
    lambda site, store, name, data: site.cli("object", "put", store, "-", "--name", name, data=data),
    lambda site, store, name: site.cli("object", "get", store, name).encode(),
)
