"""The text that the admin's pages show for a job."""

import base64
import json
import re
import unicodedata
from typing import Any

from .._operations import MAX_VALUE_BYTES, EndedAttempt, JobDetails

# An escaped backslash is matched too, so that a "u" after it is left alone (RFC 8259, section 7).
_ESCAPE = re.compile(r"\\\\|\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|\\u[0-9a-fA-F]{4}")
_CUT_ESCAPE = re.compile(r"(\\u[dD][89abAB][0-9a-fA-F]{2})?(\\(u[0-9a-fA-F]{0,3})?)?\Z")
# Controls, formatting characters, lone surrogates and line breaks would be invisible, or disturb the text around them.
_HIDDEN_CATEGORIES = "Cc", "Cf", "Cs", "Zl", "Zp"
_JOINERS = "\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"  # part of words in Persian and Indic scripts


def displayed(job: JobDetails) -> dict[str, Any]:
    """The fields of a job for a template."""
    fields: dict[str, Any] = vars(job) | {"summary": (job.error or "").partition("\n")[0]}
    fields["headers"] = list((job.headers or {}).items())  # in a template, a header "items" would hide the method
    fields["key"] = _readable(job.key)
    fields["searchable_key"] = job.key if isinstance(job.key, str) else None
    is_cut = isinstance(job.payload, str) and len(job.payload.encode()) < (job.payload_bytes or 0)
    fields["payload"] = _readable(job.payload, is_cut)
    return fields


def displayed_attempt(attempt: EndedAttempt) -> dict[str, Any]:
    summary, _, details = (attempt.error or "").partition("\n")
    return vars(attempt) | {"summary": summary, "details": details}


def displayed_result(result: str | None) -> str | None:
    if result is None or len(result) <= MAX_VALUE_BYTES:
        return result
    return f"{result[:MAX_VALUE_BYTES]}…"


def _readable(value: str | bytes | None, is_cut: bool = False) -> str | None:
    """JSON is not parsed, because it may be cut, and parsing would change its numbers."""
    if isinstance(value, bytes):
        return "base64: " + base64.b64encode(value).decode()
    if value is not None and value.lstrip().startswith(("{", "[", '"')):
        value = _ESCAPE.sub(_unescape, _CUT_ESCAPE.sub("", value) if is_cut else value)
    return f"{value}…" if is_cut else value


def _unescape(escape: re.Match[str]) -> str:
    character: str = json.loads(f'"{escape[0]}"')
    is_hidden = unicodedata.category(character) in _HIDDEN_CATEGORIES and character not in _JOINERS
    return escape[0] if is_hidden or character in '"\\' else character
