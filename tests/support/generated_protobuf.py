"""Random Protobuf schemas and messages. protoc compiles the schemas, and protobuf for Python encodes and decodes."""

import base64
import subprocess

from generated_avro import Real, integer, real, text
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

KEYS = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
SCALARS = KEYS + ["float", "double", "bytes"]
DEFAULTS = {
    "sint32": "-0x10",
    "uint64": "18446744073709551615",
    "bool": "true",
    "string": r'"a\"\0é"',
    "bytes": r'"\377\0\"\\"',
    "float": "-inf",
    "double": "1.1e30",
    "E": "B",
}


def compile_files(directory, files):
    """Compiles {path: text}. Returns a function from a full name to a message class, and the last file's descriptor."""
    for path, source in files.items():
        (directory / path).write_text(source)
    subprocess.run(["protoc", "-I.", "-I/usr/include", "--include_imports", "-oset", *files], cwd=directory, check=True)
    descriptors = descriptor_pb2.FileDescriptorSet.FromString((directory / "set").read_bytes()).file
    pool = descriptor_pool.DescriptorPool()
    for descriptor in descriptors:
        pool.Add(descriptor)
    return lambda name: message_factory.GetMessageClass(pool.FindMessageTypeByName(name)), descriptors[-1]


def body(rng, is_proto2, messages):
    numbers = iter(rng.sample([*range(1, 60), 2047, 2048, 536870911], 40))
    types = SCALARS + ["E"] * 2 + messages * 2
    lines = []
    for number in [next(numbers) for _ in range(12)]:
        kind, shape = rng.choice(types), rng.choice(
            ["single"] * 3 + ["optional", "repeated", "repeated", "map", "oneof", "group"]
        )
        if shape == "map":
            lines.append(f"map<{rng.choice(KEYS)}, {kind}> f{number} = {number};")
        elif shape == "oneof":
            other = next(numbers)
            lines.append(f"oneof o{number} {{ {kind} f{number} = {number}; {rng.choice(types)} f{other} = {other}; }}")
        elif shape == "group" and is_proto2:
            lines.append(
                f"{rng.choice(['optional', 'repeated'])} group G{number} = {number} {{ optional {kind} g = 1; }}"
            )
        elif shape == "repeated":
            packed = "" if kind in ["string", "bytes", *messages] else f"[packed = {rng.choice(['true', 'false'])}]"
            lines.append(f"repeated {kind} f{number} = {number} {packed};")
        else:
            default = f"[default = {DEFAULTS[kind]}]" if is_proto2 and kind in DEFAULTS else ""
            lines.append(
                f"{'optional' if is_proto2 or shape == 'optional' else ''} {kind} f{number} = {number} {default};"
            )
    return "\n".join(lines)


def files(rng):
    """Returns lib.proto and main.proto, which imports it and defines main.First and main.Second.Inner."""
    lib2, main2 = rng.random() < 0.5, rng.random() < 0.5
    enum = "enum E { A = 0; B = 1; C = -5; }"
    types = ["lib.Item", "First", "Second.Inner"]
    return {
        "lib.proto": f'syntax = "proto{3 - lib2}"; package lib; {enum} message Item {{ {body(rng, lib2, ["Item"])} }}',
        "main.proto": f"""syntax = "proto{3 - main2}"; package main; import "lib.proto"; {enum}
            message First {{ {body(rng, main2, types)} }}
            message Second {{ message Unused {{}} map<int32, E> m = 1; message Inner {{ {body(rng, main2, types)} }} }}""",
    }


def scalar(rng, field):
    if field.enum_type:
        return rng.choice(field.enum_type.values).number
    return {
        field.CPPTYPE_INT32: integer(rng, 32),
        field.CPPTYPE_INT64: integer(rng, 64),
        field.CPPTYPE_UINT32: integer(rng, 32, signed=False),
        field.CPPTYPE_UINT64: integer(rng, 64, signed=False),
        field.CPPTYPE_FLOAT: real(rng, "f"),
        field.CPPTYPE_DOUBLE: real(rng, "d"),
        field.CPPTYPE_BOOL: rng.random() < 0.5,
        field.CPPTYPE_STRING: text(rng) if field.type == field.TYPE_STRING else rng.randbytes(rng.choice([0, 2, 130])),
    }[field.cpp_type]


def map_fields(field):
    return field.message_type and field.message_type.GetOptions().map_entry and field.message_type.fields


def fill(rng, message, depth=0):
    message.SetInParent()
    for field in message.DESCRIPTOR.fields:
        if rng.random() < 0.4 + 0.2 * depth:
            continue
        target = getattr(message, field.name)
        if entry := map_fields(field):
            for key in [scalar(rng, entry[0]) for _ in range(2)]:
                if entry[1].message_type:
                    fill(rng, target[key], depth + 1)
                else:
                    target[key] = scalar(rng, entry[1])
        elif field.is_repeated:
            for _ in range(rng.randrange(4)):
                fill(rng, target.add(), depth + 1) if field.message_type else target.append(scalar(rng, field))
        elif field.message_type:
            fill(rng, target, depth + 1)
        else:
            setattr(message, field.name, scalar(rng, field))
    return message


def expected_value(field, value):
    if field.message_type:
        return expected(value)
    if field.enum_type:
        return field.enum_type.values_by_number[value].name
    if isinstance(value, float):
        return Real(value, "f" if field.type == field.TYPE_FLOAT else "d")
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    return value.replace("\0", "\ufffd") if isinstance(value, str) else value


def expected(message):
    """The documented JSON for a message without well-known types."""
    result = {}
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if entry := map_fields(field):
            result[field.name] = {
                expected_value(entry[0], key)
                if isinstance(key, str)
                else str(key).lower(): expected_value(entry[1], item)
                for key, item in value.items()
            }
        elif field.is_repeated:
            result[field.name] = [expected_value(field, item) for item in value]
        elif not (field.containing_oneof or field.message_type) or message.HasField(field.name):
            result[field.name] = expected_value(field, value)
    return result
