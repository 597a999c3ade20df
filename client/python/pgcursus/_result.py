"""The return value of a task, on its way into the queue's history.

A task that has returned has done its work, so a result that cannot be stored must not cause a retry. Result.of() finds
most such values in the task's own process. The database has the last word, and refusal_of() recognizes its errors.
"""

import dataclasses
import json

from ._database import Call
from ._json import encode_json

MAX_RESULT_BYTES = 1024 * 1024  # what acknowledge() accepts
UNSTORABLE = "could not store the result"

# The codes are from "PostgreSQL Error Codes" in the PostgreSQL manual.
INVALID_VALUE_CODES = "22", "54", "0A000"  # invalid, too large or too deep, or not in the database's encoding
STORAGE_LIMIT_CODE = "53400"
OLDER_SCHEMA_CODES = "42703", "42883"  # an undefined column or function
PREREQUISITE_CODE = "55000"  # also for a lost lease

ACKNOWLEDGE = "SELECT pgcursus.acknowledge(receipt => %s::text, result => %s::text::jsonb)"
# The view reads the settings of all queues, which costs more than the acknowledgement. The worker avoids it where it can.
ACKNOWLEDGE_OPTIONAL = """
    SELECT pgcursus.acknowledge(receipt => %s::text,
                                result => (SELECT %s::text::jsonb FROM pgcursus.queue_configs c
                                            WHERE c."group" = %s AND c.history > interval '0'))"""


@dataclasses.dataclass(frozen=True)
class Result:
    text: str  # JSON, in ASCII
    is_optional: bool = False  # a queue without a history drops it, instead of failing the job

    @classmethod
    def of(cls, value: object, *, is_optional: bool = False) -> "Result":
        """Raises TypeError or ValueError unless jsonb can hold the value."""
        text = encode_json(value)
        if "\\u0000" in text.replace("\\\\", ""):
            raise ValueError("it contains a NUL character")
        try:
            size = len(json.dumps(value, ensure_ascii=False).encode())
        except UnicodeEncodeError:
            raise ValueError("it contains a lone surrogate") from None
        if size > MAX_RESULT_BYTES:
            raise ValueError(f"its JSON has {size} bytes, and the maximum is {MAX_RESULT_BYTES}")
        return cls(text, is_optional)

    def call(self, group: str, receipt: str) -> Call:
        """The statement that completes a job with this result."""
        if self.is_optional:
            return Call(ACKNOWLEDGE_OPTIONAL, [receipt, self.text, group])
        return Call(ACKNOWLEDGE, [receipt, self.text])


@dataclasses.dataclass(frozen=True)
class Refusal:
    """The database does not store a result, and repeating the statement would not help."""

    message: str
    lacks_history: bool


def refusal_of(error: BaseException | None) -> Refusal | None:
    """For an error of Result.call() from any driver. Django and SQLAlchemy have the driver's error as their cause."""
    while error is not None:
        code = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
        if code is not None:
            reason = str(error).partition("\n")[0]
            lacks_history = code in OLDER_SCHEMA_CODES or (code == PREREQUISITE_CODE and "has no history" in reason)
            if lacks_history or code == STORAGE_LIMIT_CODE or code.startswith(INVALID_VALUE_CODES):
                return Refusal(f"{UNSTORABLE}: {reason}", lacks_history)
            return None
        error = error.__cause__
    return None
