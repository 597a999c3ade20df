"""The text of an error, which must show the application's lines although the queue keeps only 4,000 characters."""

import dataclasses
import itertools
import linecache
import os
import sysconfig
import traceback
from types import FrameType
from typing import Any

MAX_ERROR_CHARACTERS = 4000  # what retry() and reject() keep
MAX_MESSAGE_CHARACTERS = 1000
MAX_CAUSE_CHARACTERS = 300
MAX_SOURCE_CHARACTERS = 200
MAX_CAUSES = 3
MAX_FRAMES = 60  # more cannot fit
FIRST_FRAMES = 6  # the task is among them, also if it is installed like a library and has decorators

PACKAGE_FOLDER = os.path.dirname(__file__) + os.sep
STANDARD_LIBRARY_FOLDER = sysconfig.get_path("stdlib") + os.sep


@dataclasses.dataclass(frozen=True, eq=False)
class Frame:
    file: str
    line: int
    function: str

    @classmethod
    def of(cls, frame: FrameType, line: int | None) -> "Frame":
        return cls(frame.f_code.co_filename, line or 0, frame.f_code.co_name)

    @property
    def is_library(self) -> bool:
        if "/site-packages/" in self.file or "/dist-packages/" in self.file:
            return True
        if self.file.endswith(".pyx"):  # Cython records relative paths
            return True
        return self.file.startswith((STANDARD_LIBRARY_FOLDER, "<frozen "))

    def __str__(self) -> str:
        text = f'  File "{self.file}", line {self.line}, in {self.function}'
        source = linecache.getline(self.file, self.line).strip()
        if source:
            text += f"\n    {shorten(source, MAX_SOURCE_CHARACTERS)}"
        return text


@dataclasses.dataclass(frozen=True)
class Section:
    """One exception, or another event with a stack."""

    message: str
    frames: list[Frame]  # the outermost first


def describe(error: BaseException) -> str:
    """The message comes first, because lists of jobs show only the beginning. The causes come last."""
    sections = [Section(shorten(message_of(error), MAX_MESSAGE_CHARACTERS), frames_of(error))]
    for cause in causes_of(error):
        sections.append(Section(f"Caused by {shorten(message_of(cause), MAX_CAUSE_CHARACTERS)}", frames_of(cause)))
    return fit(sections)


def describe_stack(message: str, frames: list[Frame]) -> str:
    return fit([Section(message, without_package(frames))])


def awaiting_frames(coroutine: Any) -> list[Frame]:
    """The stack of a suspended coroutine; see "Types and members" in the documentation of the module inspect."""
    frames: list[Frame] = []
    while True:
        frame = getattr(coroutine, "cr_frame", None)
        if frame is None:
            return frames
        frames.append(Frame.of(frame, frame.f_lineno))
        coroutine = coroutine.cr_await


# ---- exceptions


def message_of(error: BaseException) -> str:
    return "".join(traceback.format_exception_only(error)).strip()


def frames_of(error: BaseException) -> list[Frame]:
    return without_package([Frame.of(frame, line) for frame, line in traceback.walk_tb(error.__traceback__)])


def without_package(frames: list[Frame]) -> list[Frame]:
    return [frame for frame in frames if not frame.file.startswith(PACKAGE_FOLDER)]


def first_member(error: BaseException) -> BaseException | None:
    """For the ExceptionGroup of a TaskGroup, the error that has ended it."""
    return error.exceptions[0] if isinstance(error, BaseExceptionGroup) else None


def direct_cause(error: BaseException) -> BaseException | None:
    context = None if error.__suppress_context__ else error.__context__
    candidates = [first_member(error), error.__cause__, context]
    return next((candidate for candidate in candidates if candidate is not None), None)


def causes_of(error: BaseException) -> list[BaseException]:
    """The nearest first. Of a long chain, it keeps the beginning and the root."""
    causes = []
    seen = {id(error)}
    cause = direct_cause(error)
    while cause is not None and id(cause) not in seen:
        causes.append(cause)
        seen.add(id(cause))
        cause = direct_cause(cause)
    if len(causes) > MAX_CAUSES:
        return causes[: MAX_CAUSES - 1] + causes[-1:]
    return causes


# ---- the text


def shorten(text: str, limit: int) -> str:
    """Also makes it valid as PostgreSQL text."""
    text = text[: limit + 1].replace("\0", "\\0").encode(errors="backslashreplace").decode()
    if len(text) > limit:
        return text[: limit - 3] + "..."
    return text


def fit(sections: list[Section]) -> str:
    """Shows as many frames as fit, beginning with the most useful."""
    shown: set[Frame] = set()
    for frame in by_usefulness(sections)[:MAX_FRAMES]:
        if len(render(sections, shown | {frame})) <= MAX_ERROR_CHARACTERS:
            shown.add(frame)
    return shorten(render(sections, shown), MAX_ERROR_CHARACTERS)


def by_usefulness(sections: list[Section]) -> list[Frame]:
    ranked: list[Frame] = []
    for section in sections:  # where the application was entered, and where it failed
        own = [frame for frame in section.frames if not frame.is_library]
        ranked += own[:1] + own[-1:]
    for section in sections:
        ranked += section.frames[-1:]
    ranked += sections[0].frames[:FIRST_FRAMES]
    for section in sections:
        ranked += [frame for frame in reversed(section.frames) if not frame.is_library]
    for section in sections:
        ranked += reversed(section.frames)
    return list(dict.fromkeys(ranked))


def render(sections: list[Section], shown: set[Frame]) -> str:
    lines = []
    for section in sections:
        lines.append(section.message)
        if section.frames:
            lines.append("Traceback (most recent call last):")
        for is_shown, group in itertools.groupby(section.frames, key=shown.__contains__):
            if is_shown:
                lines.extend(str(frame) for frame in group)
            else:
                lines.append(f"  [frames omitted: {len(list(group))}]")
    return "\n".join(lines)
