"""A small Protobuf schema must not expand without bound when its defaults are resolved."""

import pytest

from registry_client import Registry


@pytest.mark.parametrize("option", ["", "[default = ALIAS]"])
def test_fields_cannot_multiply_a_long_enum_value_name(broker, new_name, option):
    def register(length):
        enum = f"enum E {{ option allow_alias = true; {'A' * length} = 0; ALIAS = 0; }}"
        fields = "".join(f"optional E f{number} = {number} {option};" for number in range(1, 100))
        text = f'syntax = "proto2"; {enum} message M {{ {fields} }}'
        return Registry(broker).register(new_name(), text, schemaType="PROTOBUF")

    assert register(500)[0] == 200
    status, response = register(501)
    assert status == 422 and 'enum "E" has a name longer than 500 bytes' in response["message"]
