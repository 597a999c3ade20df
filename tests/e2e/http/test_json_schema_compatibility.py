"""JSON Schema compatibility is sound: Python's jsonschema finds no value that a "compatible" reader rejects."""

import contextlib
import copy
import itertools
import json
import random

import jsonschema
import pytest

from api_client import Api
from registry_client import Registry

DRAFTS = {
    4: "http://json-schema.org/draft-04/schema#",
    6: "http://json-schema.org/draft-06/schema#",
    7: "http://json-schema.org/draft-07/schema#",
    2019: "https://json-schema.org/draft/2019-09/schema",
    2020: "https://json-schema.org/draft/2020-12/schema",
}
NAMES = ["a", "ab", "b"]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]
SCALARS = [None, True, -1, 0, 1, 2, 3, 1.5, "", "a", "ab", "b", "bbb"]
ELEMENTS = [None, 1, 2.5, "a", "bb", [], {}, {"a": 1}]
VALUES = (
    SCALARS
    + [list(items) for count in range(3) for items in itertools.product(ELEMENTS, repeat=count)]
    + [[1, "a", 1], [1, 1, 1], ["a", "bb", None]]
    + [{name: value} for name in [*NAMES, "c"] for value in ELEMENTS]
    + [
        dict(zip(names, pair))
        for names in itertools.combinations(NAMES, 2)
        for pair in itertools.product([1, "a"], repeat=2)
    ]
    + [{}, {"a": 1, "ab": 1, "b": 1}]
)


class Generator:
    """Generates small schemas of one draft over the names and values above."""

    def __init__(self, rng, draft):
        self.rng, self.draft, self.may_refer = rng, draft, False

    def keywords(self, depth):
        """Returns the keyword families, each a dict of functions that generate a keyword's value."""
        rng = self.rng

        def one():
            return self.schema(depth + 1)

        def several():
            return [one() for _ in range(rng.randint(1, 3))]

        def named(names, value=one):
            return lambda: {name: value() for name in rng.sample(names, rng.randint(1, 2))}

        def count():
            return rng.randint(0, 2)

        def names():
            return rng.sample(NAMES, rng.randint(1, 2))

        exclusive = (lambda: rng.random() < 0.5) if self.draft == 4 else count
        numbers = dict(minimum=count, maximum=count, exclusiveMinimum=exclusive, exclusiveMaximum=exclusive)
        numbers["multipleOf"] = lambda: rng.choice([0.5, 1, 2])
        strings = dict(minLength=count, maxLength=count, pattern=lambda: rng.choice(["^a", "b"]))
        values = dict(enum=lambda: rng.sample(SCALARS[2:], 3), const=lambda: rng.choice(SCALARS[2:]))
        values["type"] = lambda: rng.sample(TYPES, rng.randint(1, 3))
        if self.may_refer:
            values["$ref"] = lambda: "#/definitions/shared"
        if depth >= 2:
            return {"number": numbers, "string": strings, None: values}
        arrays = dict(minItems=count, maxItems=count, uniqueItems=lambda: True, contains=one, unevaluatedItems=one)
        arrays |= dict(minContains=count, maxContains=count, prefixItems=several, additionalItems=one)
        arrays["items"] = one if self.draft == 2020 else lambda: rng.choice([one, several])()
        objects = dict(properties=named(NAMES), patternProperties=named(["^a", "b"]), additionalProperties=one)
        objects |= dict(unevaluatedProperties=one, propertyNames=one, required=names, minProperties=count)
        objects |= dict(maxProperties=count, dependentRequired=named(NAMES, names), dependentSchemas=named(NAMES))
        objects["dependencies"] = named(NAMES, lambda: rng.choice([one, names])())
        logic = dict(allOf=several, anyOf=several, oneOf=several) | dict.fromkeys(["not", "if", "then", "else"], one)
        return {"number": numbers, "string": strings, None: values, "array": arrays, "object": objects, "": logic}

    def schema(self, depth):
        rng = self.rng
        if depth and self.draft > 4 and rng.random() < 0.15:
            return rng.random() < 0.5
        families = self.keywords(depth)
        kind = rng.choice(list(families) if depth else ["array", "object", "object", "", "", "number"])
        schema = {"type": kind} if kind and rng.random() < 0.7 else {}
        keywords = families[kind] | (families[""] if depth == 0 and rng.random() < 0.2 else {})
        for name in rng.sample(list(keywords), rng.randint(0, 2) if depth else rng.randint(2, 4)):
            schema[name] = keywords[name]()
        return schema

    def document(self):
        self.may_refer = False
        definitions = {"shared": self.schema(1)}
        self.may_refer = True
        return self.schema(0) | {"$schema": DRAFTS[self.draft], "definitions": definitions}

    def change(self, document):
        """Returns a copy with one keyword added, replaced or removed, or with another draft."""
        rng, changed = self.rng, copy.deepcopy(document)
        if self.draft in (6, 7) and rng.random() < 0.1:
            return changed | {"$schema": DRAFTS[rng.choice([6, 7, 2019])]}
        schema, depth = rng.choice([(changed, 0)] * 2 + [(part, 1) for part in subschemas(changed)])
        self.may_refer = depth == 0
        keywords = {name: make for family in self.keywords(depth).values() for name, make in family.items()}
        present = [name for name in schema if name in keywords]
        name = rng.choice(present if present and rng.random() < 0.7 else list(keywords))
        if name in schema and rng.random() < 0.4:
            del schema[name]
        elif name in ("allOf", "anyOf", "oneOf") and name in schema:
            schema[name].append(self.schema(1))
        else:
            schema[name] = keywords[name]()
        return changed


def subschemas(schema):
    for name, value in schema.items():
        if name in ("properties", "patternProperties", "dependencies", "dependentSchemas", "definitions"):
            parts = value.values()
        else:
            parts = value if isinstance(value, list) else [value]
        for part in parts:
            if isinstance(part, dict) and name != "dependentRequired":
                yield part
                yield from subschemas(part)


def select(schema, values, is_valid):
    """Returns the values that are valid under the schema, or those that are not."""
    validator, selected = jsonschema.validators.validator_for(schema)(schema), []
    for value in values:
        with contextlib.suppress(TypeError):  # jsonschema 4.10 sorts unevaluated items of any type
            if validator.is_valid(value) == is_valid:
                selected.append(value)
    return selected


def is_compatible(registry, subject, reader):
    query = {"schema": json.dumps(reader), "schemaType": "JSON"}
    status, response = registry.request("POST", f"/compatibility/subjects/{subject}/versions/latest", query)
    assert status == 200, (reader, response)
    return response["is_compatible"]


@pytest.mark.slow
@pytest.mark.parametrize("draft", DRAFTS)
def test_a_compatible_reader_accepts_every_value_of_the_writer(broker, new_name, draft):
    registry, generator, verdicts = Registry(broker), Generator(random.Random(draft), draft), []
    for _ in range(40):
        subject, writer = new_name(), generator.document()
        assert registry.register(subject, json.dumps(writer), schemaType="JSON")[0] == 200, writer
        annotated = copy.deepcopy(writer)
        for part in [annotated, *subschemas(annotated)]:
            part["description"] = "changed"
        assert is_compatible(registry, subject, annotated), json.dumps(writer)
        written = select(writer, VALUES, True)
        for reader in (generator.change(writer) for _ in range(8)):
            verdicts.append(is_compatible(registry, subject, reader))
            rejected = select(reader, written, False) if verdicts[-1] else []
            assert not rejected, f"{json.dumps(writer)}\n{json.dumps(reader)}\n{rejected[0]}"
    assert 0.25 < sum(verdicts) / len(verdicts) < 0.75


@pytest.mark.slow
def test_validation_of_unevaluated_members_agrees_with_the_python_library(broker, new_name):
    api, rng = Api(broker), random.Random(2020)
    generator, verdicts = Generator(rng, 2020), []
    for _ in range(60):
        kind, keyword = rng.choice([(dict, "unevaluatedProperties"), (list, "unevaluatedItems")])
        schema = generator.document() | {keyword: rng.choice([False, {"type": "integer"}])}
        schema[rng.choice(["allOf", "anyOf", "oneOf"])] = [generator.schema(1), generator.schema(0)]
        registered = Registry(broker).register(new_name(), json.dumps(schema), schemaType="JSON")[1]
        values = rng.sample([value for value in VALUES if isinstance(value, kind)], 15)
        valid = [json.dumps(value) for value in select(schema, values, True)]
        for text in map(json.dumps, values):
            status, response = api.post(f"/schemas/{registered['id']}/encode", {"json": text})
            if "cannot validate" in response.get("message", ""):
                break
            verdicts.append(status == 200)
            assert verdicts[-1] == (text in valid), f"{json.dumps(schema)}\n{text}\n{response}"
    assert verdicts.count(True) > 20 and verdicts.count(False) > 20
