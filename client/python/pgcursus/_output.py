"""Prints tables and JSON lines as the command `pgcursus` does. No control character of a job reaches the terminal."""

import base64
import dataclasses
import json
import os
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any, TextIO, TypeAlias

Fields: TypeAlias = Mapping[str, Any]  # an object of the JSON output
Columns: TypeAlias = Mapping[str, str]  # for each title, a field such as "id" or "states.waiting"

MAX_CELL_LENGTH = 255


def printable(text: str) -> str:
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


def printable_lines(text: str) -> str:
    return "\n".join(printable(line) for line in text.expandtabs().split("\n"))


def to_json(value: datetime | bytes) -> object:
    if isinstance(value, datetime):
        return value.isoformat()
    return {"base64": base64.b64encode(value).decode()}


def to_text(value: object) -> str:
    if value is None:
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, datetime):
        return value.isoformat(timespec="seconds")
    if isinstance(value, list):
        return ",".join(value)
    if isinstance(value, (dict, bytes)):
        return json.dumps(value, default=to_json, ensure_ascii=False)
    return str(value)


def to_cell(value: object) -> str:
    line = to_text(value).partition("\n")[0]
    if len(line) > MAX_CELL_LENGTH:
        line = line[:MAX_CELL_LENGTH] + "..."
    return printable(line)


def field(fields: Fields, path: str) -> object:
    value: Any = fields
    for name in path.split("."):
        value = value[name]
    return value


@dataclasses.dataclass
class Output:
    stdout: TextIO
    stderr: TextIO
    is_json: bool
    # A failed write does not raise, so that it cannot interrupt a change of jobs.
    write_error: OSError | None = None

    def notice(self, text: str) -> None:
        self.stderr.write(printable_lines(text) + "\n")

    def line(self, text: str) -> None:
        encoding = self.stdout.encoding or "utf-8"
        try:
            self.stdout.write(printable(text).encode(encoding, "backslashreplace").decode(encoding) + "\n")
            self.stdout.flush()
        except OSError as error:
            self.write_error = error
            with open(os.devnull, "w") as null:  # Python flushes again when it exits
                os.dup2(null.fileno(), self.stdout.fileno())

    def json(self, fields: Fields) -> None:
        self.line(json.dumps(fields, default=to_json, separators=(",", ":")))

    def properties(self, columns: Columns, fields: Fields) -> None:
        """Prints one object, with all lines of its values."""
        if self.is_json:
            self.json(fields)
            return
        width = max(len(title) for title in columns)
        for title, path in columns.items():
            first, *others = to_text(field(fields, path)).rstrip("\n").split("\n")
            self.line(f"{title:{width}}  {first}")
            for line in others:
                self.line(f"{'':{width}}  {line}")

    def table(self, columns: Columns, rows: Iterable[Fields]) -> None:
        """If `rows` raises an exception, the rows before it are still printed."""
        if self.is_json:
            for row in rows:
                self.json(row)
            return
        lines = []
        numeric = set()
        try:
            for row in rows:
                values = {title: field(row, path) for title, path in columns.items()}
                numeric |= {title for title, value in values.items() if type(value) is int}
                lines.append({title: to_cell(value) for title, value in values.items()})
        except BaseException:
            if lines:
                self._align(columns, lines, numeric)
            raise
        self._align(columns, lines, numeric)

    def _align(self, columns: Columns, lines: list[dict[str, str]], numeric: set[str]) -> None:
        lines = [{title: title for title in columns}, *lines]
        widths = {title: max(len(line[title]) for line in lines) for title in columns}
        for line in lines:
            cells = []
            for title, width in widths.items():
                cells.append(line[title].rjust(width) if title in numeric else line[title].ljust(width))
            self.line("  ".join(cells).rstrip())
