"""Boundary values for every field of a request, generated from the broker's message table."""

import copy
import dataclasses
import math
import typing

from kafka_wire import MESSAGES

BITS = {"int8": 7, "int16": 15, "uint16": 16, "int32": 31, "uint32": 32, "int64": 63}
UNKNOWN_ID = "77" * 16


@dataclasses.dataclass
class Variation:
    """Replaces one value of a valid request. Inside an array, it applies to the first element."""

    path: tuple  # the Fields from the request down to the one that changes
    label: str
    replace: typing.Callable  # (the valid value, a name that is unique to the case) -> the new value

    def __str__(self):
        return ".".join(field.name for field in self.path) + "=" + self.label

    def versions(self, served):
        versions = [version for version in served if all(version in field.versions for field in self.path)]
        return [version for version in versions if self.label != "null" or version in self.path[-1].nullable]

    def apply(self, request, name):
        request = parent = copy.deepcopy(request)
        for field in self.path[:-1]:
            parent[field.name] = parent.get(field.name) or ([{}] if field.is_array else {})
            parent = parent[field.name][0] if field.is_array else parent[field.name]
        field = self.path[-1]
        parent[field.name] = self.replace(parent.get(field.name, field.default), name)
        return request


def constants(values):
    return {label: lambda *_, value=value: value for label, value in values.items()}


def scalar_values(kind):
    """Returns {label: replace} for one value of a type."""
    if kind == "bool":
        return {"inverted": lambda value, _: not value}
    if kind == "int8":  # always an enumeration
        return constants({str(number): number for number in (-1, 0, 1, 2, 3, 4, 127)})
    if kind in BITS:
        largest = (1 << BITS[kind]) - 1
        negative = {} if kind.startswith("u") else {"-2": -2, "-1": -1}
        following = {"next": lambda value, _: min((value or 0) + 1, largest)}
        return constants({**negative, "0": 0, "max": largest}) | following
    if kind == "string":
        return {
            "empty": lambda *_: "",
            "unknown": lambda _, name: name + "other",
            "punctuation": lambda _, name: name + " é/:*",
            "nul": lambda _, name: name + "\0",
            "not-utf8": lambda _, name: name + "\udcff",
            "250-bytes": lambda _, name: name.ljust(250, "x"),
            "30000-bytes": lambda _, name: name.ljust(30000, "x"),
        }
    return constants(
        {
            "float64": {"-1": -1.0, "0": 0.0, "fraction": 1e9 + 0.5, "max": 1e300, "nan": math.nan},
            "uuid": {"zero": "00" * 16, "unknown": UNKNOWN_ID},
            "bytes": {"empty": "", "garbage": "ff00fe"},
            "records": {"empty": b"", "garbage": b"\xff" * 100},
            "struct": {},
        }[kind]
    )


def field_values(field):
    values = scalar_values(field.kind)
    if field.is_array:
        values = {
            label: lambda items, name, replace=replace: [replace(items[0] if items else None, name)]
            for label, replace in values.items()
        }
        values |= {"none": lambda *_: [], "duplicate": lambda items, _: items and [items[0], *items]}
    return values | constants({"null": None} if field.nullable else {})


def variations(api):
    def walk(fields, parents):
        for field in fields:
            path = (*parents, field)
            yield from (Variation(path, label, replace) for label, replace in field_values(field).items())
            yield from walk(field.members, path)

    return list(walk(MESSAGES["request", api][3], ()))
