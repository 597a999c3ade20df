"""The rows of the table: how they are declared, measured, checked and printed."""

import contextlib
import dataclasses
import itertools
from collections.abc import Callable, Sequence
from typing import Any

import rig

from .installation import Installation, Work

Pair = tuple[Work, Work]  # ours, and the reference
Setup = Callable[[Installation, int], Pair]

# A round repeats a call on a small input, so that its cost is well above the broker's background work.
MAX_CALLS_PER_ROUND = 30
UNITS_PER_ROUND = {"bytes": 500_000}
DEFAULT_UNITS_PER_ROUND = 2000


@dataclasses.dataclass(frozen=True)
class Row:
    feature: str
    interface: str
    size: int
    unit: str
    has_acls: bool
    target: float | None
    calls_per_round: int
    setup: Setup

    @property
    def subject(self) -> str:
        return self.setup.__module__.rpartition(".")[2]

    @property
    def label(self) -> str:
        acls = "with ACLs" if self.has_acls else "no ACLs"
        target = ", target" if self.target else ""
        return f"{self.subject}: {self.feature}, {self.interface}, {amount(self.size, self.unit)}, {acls}{target}"


@dataclasses.dataclass(frozen=True)
class Result:
    """The costs are microseconds of CPU time for one call, which handles `size` units."""

    subject: str
    feature: str
    interface: str
    size: int
    unit: str
    has_acls: bool
    cost_us: float
    reference: str
    reference_us: float
    ratio: float
    target: float | None

    @property
    def verdict(self) -> str:
        return "**missed**" if self.target is not None and self.ratio > self.target else "met"


ROWS: list[Row] = []


def row(
    feature: str,
    interface: str,
    sizes: Sequence[int] = (1, 1000),
    unit: str = "records",
    targets: dict[int, float] | None = None,
    calls_per_round: int | None = None,
) -> Callable[[Setup], Setup]:
    """A decorator that adds a row for each size, with and without ACL entries.

    `targets` maps sizes to the highest acceptable ratio without ACL entries.
    """

    def declare(setup: Setup) -> Setup:
        for size, has_acls in itertools.product(sizes, (False, True)):
            target = None if has_acls else (targets or {}).get(size)
            calls = UNITS_PER_ROUND.get(unit, DEFAULT_UNITS_PER_ROUND) // size
            calls = calls_per_round or min(max(calls, 1), MAX_CALLS_PER_ROUND)
            ROWS.append(Row(feature, interface, size, unit, has_acls, target, calls, setup))
        return setup

    return declare


class Side:
    """Runs the rounds of one Work, and keeps what its calls return."""

    def __init__(self, installation: Installation, work: Work, calls_per_round: int) -> None:
        self._work, self._calls_per_round = work, calls_per_round
        self._calls = 0
        self._returned: list[Any] = []
        self._cost = installation.cost(self._run_calls, units=calls_per_round, meter=work.meter)

    def _run_calls(self) -> None:
        for _ in range(self._calls_per_round):
            returned = self._work.call(self._calls)
            self._calls += 1
            if not self._work.outcome:
                self._returned += returned
        self._work.finish(self._calls)

    def run_round(self) -> float:
        self._work.prepare()
        return float(self._cost())

    def outcome(self) -> list[Any]:
        return self._work.outcome() if self._work.outcome else self._returned


def measure(installation: Installation, row: Row, rounds: int) -> Result:
    """Raises AssertionError unless both sides have the same outcome, and it is not empty."""
    installation.calls_per_round = row.calls_per_round
    installation.total_calls = (rounds + 1) * row.calls_per_round
    with contextlib.ExitStack() as installation.row_cleanup:
        pair = row.setup(installation, row.size)
        ours, reference = (Side(installation, work, row.calls_per_round) for work in pair)
        cost, reference_cost = rig.alternate(ours.run_round, reference.run_round, rounds)
        found, expected = ours.outcome(), reference.outcome()
    if not found or found != expected:
        raise AssertionError(f"wrong result: {len(found)} rows {found!r:.400}, not {len(expected)} {expected!r:.400}")
    return Result(
        subject=row.subject,
        feature=row.feature,
        interface=row.interface,
        size=row.size,
        unit=row.unit,
        has_acls=row.has_acls,
        cost_us=round(cost, 1),
        reference=pair[1].name,
        reference_us=round(reference_cost, 1),
        ratio=round(cost / reference_cost, 2),
        target=row.target,
    )


def amount(size: int, unit: str) -> str:
    return f"{size:,} {unit.removesuffix('s') if size == 1 else unit}"


def as_markdown(results: list[Result]) -> str:
    """Leaves out the columns for ACLs and targets if they would be empty."""
    rows = [
        {
            "ratio": f"{result.ratio:.1f}",
            "feature": result.feature,
            "interface": result.interface,
            "input": amount(result.size, result.unit),
            "ACLs": "yes" if result.has_acls else "",
            "µs": f"{result.cost_us:,.0f}",
            "reference": result.reference,
            "its µs": f"{result.reference_us:,.0f}",
            "target": "" if result.target is None else f"{result.target}, {result.verdict}",
        }
        for result in results
    ]
    columns = [name for name in (rows[0] if rows else ()) if any(cells[name] for cells in rows)]
    lines = [f"| {' | '.join(cells[name] for name in columns)} |" for cells in rows]
    return "\n".join([f"| {' | '.join(columns)} |", "|---" * len(columns) + "|", *lines])
