"""Encodes the values that reach their reader unchanged as JSON."""

import json


def check_keys(value: object) -> None:
    """Raises TypeError for a key that json.dumps() would turn into a string. `value` must not be circular."""
    pending = [value]
    while pending:
        item = pending.pop()
        if isinstance(item, dict):
            for key in item:
                if not isinstance(key, str):
                    raise TypeError(f"keys must be str, not {type(key).__name__}")
            pending.extend(item.values())
        elif isinstance(item, (list, tuple)):
            pending.extend(item)


def encode_json(value: object) -> str:
    text = json.dumps(value, allow_nan=False)
    check_keys(value)
    return text


def is_json(value: object) -> bool:
    try:
        encode_json(value)
    except (TypeError, ValueError):
        return False
    return True
