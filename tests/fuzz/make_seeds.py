#!/usr/bin/env python3
"""Write a seed corpus for every fuzz target from the golden vectors.

usage: make_seeds.py CORPUS_DIRECTORY

Writes CORPUS_DIRECTORY/<target>/<vector name>. Invalid inputs are included, because they are often one mutation away
from a branch that random input would not reach.
"""
import base64
import json
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
COMPRESSIONS = {"none": 0, "gzip": 1, "snappy": 2, "lz4": 3}
FIX_CHECKSUM = 8  # fuzz_frame.c: fix up the checksum
ROUND_TRIP = 4  # fuzz_compress.c: the input is plain, not compressed


def frame_seeds(vectors):
    frames = vectors["frames"] + [item for item in vectors["invalid"] if item["layer"] == "frame"]
    for item in frames:
        data, compression = bytes.fromhex(item["hex"]), item["compression"]
        yield item["name"], bytes([compression]) + data
        yield item["name"] + "-fixed", bytes([compression | FIX_CHECKSUM]) + data


def compress_seeds(vectors):
    for item in vectors["compression"]:
        encoded, plain = bytes.fromhex(item["encoded_hex"]), bytes.fromhex(item["decoded_hex"])
        head = bytes([COMPRESSIONS[item["algorithm"]]])
        yield item["name"], head + len(plain).to_bytes(4, "big") + encoded
        yield item["name"] + "-plain", bytes([head[0] | ROUND_TRIP]) + bytes(4) + plain
    for item in vectors["frames"] + vectors["invalid"]:
        data = bytes.fromhex(item["hex"])
        if item.get("compression") and len(data) > 32:
            yield item["name"], bytes([item["compression"]]) + data[24:28] + data[32:]


def invalid_of(vectors, *layers):
    return [item for item in vectors["invalid"] if item["layer"] in layers]


def payload_seeds(items):
    for item in items:
        yield item["name"], bytes.fromhex(item["hex"])


def request_seeds(vectors):
    yield from payload_seeds(vectors["commands"] + invalid_of(vectors, "command"))
    for item in vectors["commands"]:
        if "text" in item:
            yield item["name"] + "-text", item["text"].encode("utf-8")


def batch_seeds(vectors):
    yield from payload_seeds(vectors["batches"] + invalid_of(vectors, "batch", "record"))
    yield from payload_seeds([vectors["public_fixture_record_v2"]])


def error_seeds(vectors):
    return payload_seeds(vectors["errors"] + invalid_of(vectors, "error"))


def negotiate_seeds(vectors):
    yield from payload_seeds(vectors["negotiation"])
    yield from payload_seeds(invalid_of(vectors, "negotiation_request", "negotiation_response"))
    yield "response", bytes.fromhex("000203")


def kafka_message_seeds(vectors):
    """Prefixes each message with the layout and version indexes that fuzz_kafka_message.c expects."""
    layouts = {}
    for line in (ROOT / "broker/protocol/kafka/wire/messages.tsv").read_text(encoding="utf-8").splitlines():
        if line.startswith("!"):
            _, kind, name, _, versions, _ = line.split("\t")
            layouts[kind, name] = len(layouts), int(versions.split("-")[0])
    for number, item in enumerate(vectors["messages"]):
        if (item["kind"], item["api"]) in layouts:
            layout, first = layouts[item["kind"], item["api"]]
            yield f"{item['api']}-{number}", bytes([layout, item["version"] - first]) + bytes.fromhex(item["hex"])


def kafka_batch_seeds(vectors):
    for number, item in enumerate(vectors["batches"] + vectors["refused_batches"]):
        yield str(number), bytes.fromhex(item["hex"])


def srwv_seeds(vectors):
    """Prefixes each payload with the layout index that fuzz_srwv.c expects."""
    lines = (ROOT / "broker/protocol/srwv/wire/messages.tsv").read_text(encoding="utf-8").splitlines()
    layouts = ["_".join(line.split("\t")[2:0:-1]).removesuffix("_data") for line in lines if line.startswith("!")]
    for item in vectors["golden"]:
        kind, _, name = item.get("layout", "").partition(" ")
        name = re.sub("(?<!^)([A-Z])", r"_\1", name).lower() + ("" if kind in ("push", "struct") else "_" + kind)
        if name in layouts:
            yield item["id"], bytes([layouts.index(name)]) + bytes.fromhex(item["payload"])


def schema_seeds(vectors):
    """Joins reader and writer with the separator that fuzz_schema.h expects."""
    for number, item in enumerate(vectors):
        texts = [item[side] if isinstance(item[side], str) else json.dumps(item[side]) for side in ("reader", "writer")]
        yield str(number), "\n---\n".join(texts).encode("utf-8")


def protobuf_seeds(vectors):
    """Adds raw descriptors in the form that fuzz_schema_protobuf.c expects."""
    yield from schema_seeds(vectors)
    for number, item in enumerate(vectors):
        for side in ("reader", "writer"):
            if re.fullmatch("[A-Za-z0-9+/=]+", item[side]):
                yield f"{number}-{side}", bytes(1) + base64.b64decode(item[side])


def schema_payload_seeds(vectors):
    """Gives each schema some data, and adds values of the types that have their own JSON forms."""
    for number, kind in enumerate(("avro", "json", "protobuf")):
        for name, pair in schema_seeds(vectors[kind]):
            data = b'{"a":[1,"x"]}' if kind == "json" else bytes(1) if kind == "avro" else b"\0\x08\1\x12\0"
            yield f"{kind}-{name}", bytes([number]) + pair.split(b"\n---\n")[0] + b"\n---\n" + data
    for logical, base, text in (
        ("decimal", '"fixed","name":"F","size":9,"precision":9,"scale":2', "-1.50"),
        ("uuid", '"fixed","name":"F","size":16', '"00010203-0405-0607-0809-0a0b0c0d0e0f"'),
        ("timestamp-nanos", '"long"', '"1969-05-17T08:30:00.25+02:00"'),
    ):
        yield logical, f'\0["null",{{"logicalType":"{logical}","type":{base}}}]\n---\n{text}'.encode()
    for kind, text in (
        ("Any", '{"@type":"x/M","m":{"1":{}}}'),
        ("Duration", '"-1.5s"'),
        ("Struct", '{"a":[null,1.5,"x",true]}'),
        ("Timestamp", '"2024-05-17T08:30:00Z"'),
    ):
        fields = f"optional google.protobuf.{kind} a=1; map<int32,M> m=2; repeated group G=3 {{repeated sint32 n=1;}}"
        schema = f'import "google/protobuf/{kind.lower()}.proto"; message M {{{fields}}}'
        yield kind, f'\2{schema}\n---\n{{"a":{text},"g":[{{"n":[-1]}}]}}'.encode()


def sasl_seeds(_):
    yield "plain", b"ann\0ann\0secret"
    for size in 32, 64:
        key = base64.b64encode(bytes(size))
        yield f"scram-{size}", b"n,,n=a=2Cb,r=client\nc=biws,r=clientserver,p=" + key
        yield f"scram-authzid-{size}", b"y,a=b,n=b,r=client,x=1\nc=eSxhPWIs,r=clientserver,x=1,p=" + key
        yield f"credential-{size}", b"SCRAM-SHA-%d$4096:c2FsdA==$%s:%s" % (size * 8, key, key)


def proxy_header_seeds(_vectors):
    signature = b"\r\n\r\n\0\r\nQUIT\n"
    yield "local", signature + b"\x20\0\0\0"
    yield "tcp4", signature + b"\x21\x11\0\x10" + bytes(range(12)) + b"\x04\0\x01\0"
    yield "tcp6", signature + b"\x21\x21\0\x24" + bytes(10) + b"\xff\xff" + bytes(range(24))
    yield "version-1", b"PROXY TCP4 192.0.2.1 192.0.2.2 4711 9000\r\n"


def http_seeds(_):
    yield "body", rb'{"schema":"\"int\u00e9\"","references":[{"version":-1.5e3}],"a":true,"b":null}'
    yield "containers", b'{"x":[' + b"{}," * 1990 + b"[]]}"
    records = rb'{"key":"k\ud83d\ude00","value":{"n":[-1.5e3,true]},"partition":1,"timestamp":9223372036854775807},'
    records += rb'{"key_base64":"/w==","value_text":"\u0000","headers":{"a":null,"b":{"base64":"AA=="},'
    records += rb'"cursus-event-type":"t"}},{"key_json":[],"value_base64":""},{"value":null}'
    yield "records", b'{"records":[' + records + b"]}"
    yield "basic", b"Basic " + base64.b64encode(b"ann:secret")
    yield "cookie", b"616e6e." + b"0f" * 32


TARGETS = {
    "fuzz_http": http_seeds,
    "fuzz_proxy_header": proxy_header_seeds,
    "fuzz_frame": frame_seeds,
    "fuzz_compress": compress_seeds,
    "fuzz_request": request_seeds,
    "fuzz_batch": batch_seeds,
    "fuzz_error": error_seeds,
    "fuzz_negotiate": negotiate_seeds,
}
KAFKA_TARGETS = {
    "fuzz_kafka_message": kafka_message_seeds,
    "fuzz_kafka_batch": kafka_batch_seeds,
    "fuzz_sasl": sasl_seeds,
}


SRWV_TARGETS = {"fuzz_srwv": srwv_seeds}
SCHEMA_TARGETS = {
    "fuzz_payload": schema_payload_seeds,
    "fuzz_schema_avro": lambda vectors: schema_seeds(vectors["avro"]),
    "fuzz_schema_json": lambda vectors: schema_seeds(vectors["json"]),
    "fuzz_schema_protobuf": lambda vectors: protobuf_seeds(vectors["protobuf"]),
}


def jwt_seeds(vectors):
    for name, token in vectors["tokens"].items():
        yield name, token.encode()
        yield f"{name}-payload", base64.urlsafe_b64decode(token.split(".")[1] + "==")


OAUTH_TARGETS = {
    "fuzz_jwt": jwt_seeds,
    "fuzz_jwks": lambda vectors: [("key_set", json.dumps(vectors["key_set"]).encode())],
    "fuzz_oauthbearer": lambda _: [("sasl", b"n,a=a=3Db,\1auth=Bearer a.b.c\1x=y\1\1"), ("http", b"Bearer a.b.c")],
}


def block_seeds(vectors):
    """Prefixes the block and its sections with the flags and the expected memory that fuzz_block.c expects."""
    memory = vectors["memory"].to_bytes(4, "big")
    *pages, directory = map(bytes.fromhex, vectors["sections"])
    sections = b"".join(len(page).to_bytes(4, "big") + page for page in pages) + directory
    yield "block", b"\0" + memory + bytes.fromhex(vectors["block"])
    yield "sections", b"\1" + memory + sections
    yield "sections-fixed", b"\3" + memory + sections


def client_seeds(_):
    """The responses of whole conversations, after the choices that fuzz_client.c expects."""
    offsets = [b"OK offset=0 found=false history=1.0 log_epoch=0", b"OK offsets=P0:earliest=1:latest=5:leo=5:hwm=5"]
    joined = [b"OK", b"OK member=m generation=1", b"OK assignments=[0]", *offsets, b"@0#123", b"@0#45"]
    acknowledgement = b'{"status":"OK","last_offset":2}'
    snapshot = b'{"status":"OK","has_more":false,"snapshot":{"version":1,"payload":"a\\n"}}'
    fence = [b"!GEN_MISMATCH current=2", b"OK topic_assignments=t:P0", b"OK offset=2 history=1.7 log_epoch=7", b"OK"]
    lost = b"@0!OFFSET_OUT_OF_RANGE earliest=0 latest=1 lost=3"
    conversations = {
        "producer": (0, [*joined, b"OK partitions=1 partitioner=murmur2", acknowledgement, acknowledgement, *fence]),
        "transaction": (
            1,
            [
                *joined,
                b"OK producerId=p epoch=1",
                b"OK log_epoch=0",
                b"OK partitions=1",
                *[b"OK"] * 4,
                b"!transaction_commit_failed",
                *fence,
            ],
        ),
        "pattern": (2 | 4, [*joined[:2], *fence, b"@0#123", lost, b"@0!history_changed", b"!NOT_LEADER leader=h:1"]),
        "aggregate": (8 | 16, [snapshot, b"#23", b"OK", b"OK"]),
        "conflict": (8, [b'{"status":"OK"}', b"#12", b"!version_conflict current=3"]),
    }
    for name, (choices, responses) in conversations.items():
        yield name, bytes([choices]) + b"\n".join(responses)


def main(arguments):
    if len(arguments) != 1:
        sys.exit(__doc__)
    files = {
        "crs2-wire-v2.json": TARGETS | {"fuzz_client": client_seeds},
        "kafka.json": KAFKA_TARGETS,
        "srwv.json": SRWV_TARGETS,
        "schemas.json": SCHEMA_TARGETS,
        "oauth.json": OAUTH_TARGETS,
        "block.json": {"fuzz_block": block_seeds},
    }
    every = [
        (*item, json.loads((ROOT / "tests/vectors" / name).read_text(encoding="utf-8")))
        for name, targets in files.items()
        for item in targets.items()
    ]
    for target, seeds, vectors in every:
        directory = pathlib.Path(arguments[0]) / target
        directory.mkdir(parents=True, exist_ok=True)
        count = 0
        for name, data in seeds(vectors):
            (directory / name).write_bytes(data)
            count += 1
        if count == 0:
            sys.exit(f"no seeds for {target}")
        print(f"{target}: {count} seeds")


if __name__ == "__main__":
    main(sys.argv[1:])
