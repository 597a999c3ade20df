"""decode_payload() on a table of serialized orders, against a cast of their JSON to jsonb.

A flat order has nine scalar fields. A nested one also has an array of two records.
"""

import json
from typing import Any

from ..inputs import order
from ..installation import Installation
from ..table import Pair, row

SMALL, LARGE = 1, 500
# The Avro type and the Protobuf type of each scalar field.
SCALARS: dict[str, tuple[Any, str]] = {
    "id": ("long", "int64"),
    "customer": ("string", "string"),
    "status": ({"type": "enum", "name": "Status", "symbols": ["NEW", "PAID"]}, "Status"),
    "total": ("double", "double"),
    "quantity": ("int", "int32"),
    "paid": ("boolean", "bool"),
    "created": ("long", "int64"),
    "note": (["null", "string"], "string"),
    "city": ("string", "string"),
}


def avro_schema(is_nested: bool) -> str:
    def record(name: str, types: dict[str, Any]) -> dict[str, Any]:
        return {"type": "record", "name": name, "fields": [{"name": key, "type": type} for key, type in types.items()]}

    types = {name: avro for name, (avro, _) in SCALARS.items()}
    if is_nested:
        types["items"] = {"type": "array", "items": record("Item", {"sku": "string", "count": "int"})}
    return json.dumps(record("Order", types))


def protobuf_schema(is_nested: bool) -> str:
    fields = [f"{protobuf} {name}" for name, (_, protobuf) in SCALARS.items()]
    if is_nested:
        fields.append("repeated Item items")
    return f"""syntax = "proto3";
        message Order {{ {" ".join(f"{field} = {number};" for number, field in enumerate(fields, 1))} }}
        message Item {{ string sku = 1; int32 count = 2; }}
        enum Status {{ NEW = 0; PAID = 1; }}"""


def declare(title: str, schema_type: str, schema: str, is_nested: bool, target: float) -> None:
    feature = f"decode_payload(), {title}, {'nested' if is_nested else 'flat'}"

    @row(feature, "SQL", (SMALL, LARGE), targets={LARGE: target} if is_nested else None)
    def setup(site: Installation, size: int) -> Pair:
        values = [order(number) for number in range(size)]
        texts = [json.dumps(value if is_nested else {name: value[name] for name in SCALARS}) for value in values]
        topic, encoded, plain = site.create_topic(), site.create_table("payload bytea"), site.create_table("json text")
        site.cli("schema", "register", f"{topic}-value", "-", "--type", schema_type, data=schema.encode())
        site.cli("produce", topic, "--schema", f"{topic}-value", data="\n".join(texts).encode())
        site.execute(f"INSERT INTO {encoded} SELECT payload FROM pgcursus.records('{topic}')")
        site.execute(f"INSERT INTO {plain} SELECT unnest(%(texts)b::text[])", texts=texts)
        decoded, cast = "pgcursus.decode_payload(payload)", "json::jsonb"
        return (
            site.sql(
                f"SELECT count({decoded}) FROM {encoded}",
                outcome=lambda: site.execute(f"SELECT {decoded} FROM {encoded} ORDER BY 1"),
            ),
            site.sql(
                f"SELECT count({cast}) FROM {plain}",
                outcome=lambda: site.execute(f"SELECT {cast} FROM {plain} ORDER BY 1"),
                name="a cast to jsonb",
            ),
        )


for nested in False, True:
    declare("JSON Schema", "json", '{"type": "object"}', nested, target=18)
    declare("Avro", "avro", avro_schema(nested), nested, target=35)
    declare("Protobuf", "protobuf", protobuf_schema(nested), nested, target=70)
