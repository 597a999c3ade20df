"""The history of client operations, in the order in which they ended.

An operation is before another if it ended before the other began. Overlapping operations may have happened in
either order, and one without a response may or may not have happened.
"""

import bisect
import collections
import threading
import time
import types


class Operation:
    """One request. `outcome` is "OK", an error code, or None if it is unknown; `trouble` then describes the failure.

    The attributes below are shared by several kinds of operation. None means not applicable.
    """

    outcome = trouble = began = ended = None
    group = member = generation = current = None
    id = epoch = result = state = text = None
    partition = offset = isolation = start = payload = None
    change = may_repeat = queue = deliver_at = path = is_volatile = log_start = end = limit = delay = None
    offsets = times = types.MappingProxyType({})
    seen = ()

    def __init__(self, kind, **facts):
        self.kind, self.began = kind, time.monotonic()
        self.__dict__.update(facts)

    @property
    def key(self):
        """Identifies the transaction."""
        return self.id, self.epoch

    def __repr__(self):
        facts = {k: v for k, v in self.__dict__.items() if v not in (None, {}, ()) and k != "kind"}
        return f"{self.kind} {str(facts)[:600]}"


class History:
    """The operations are indexed by kind, because checkers poll the history in the process that runs their clients."""

    def __init__(self, operations=()):
        self.operations, self.lock = [], threading.RLock()
        self._positions = {}  # in `operations`, by kind
        for operation in operations:
            self.add(operation)

    def add(self, operation):
        """Appends an operation that has already ended."""
        with self.lock:
            self.operations.append(operation)
            self._positions.setdefault(operation.kind, []).append(len(self.operations) - 1)

    def copy(self):
        other = History()
        with self.lock:
            other.operations = list(self.operations)
            other._positions = {kind: list(positions) for kind, positions in self._positions.items()}
        return other

    def end(self, operation, outcome, **facts):
        operation.__dict__.update(facts)
        with self.lock:
            operation.outcome, operation.ended = outcome, time.monotonic()
            self.add(operation)
        return operation

    def of(self, *kinds, outcome="OK"):
        """Operations of these kinds with this outcome, or with any when it is None."""
        with self.lock:
            positions = [position for kind in set(kinds) for position in self._positions.get(kind, ())]
        found = [self.operations[position] for position in sorted(positions)]
        return found if outcome is None else [o for o in found if o.outcome == outcome]


class Latest:
    """The greatest value among the operations that had ended by a given moment, from (ended, value) pairs."""

    def __init__(self, pairs):
        self.ends, self.best = [], []
        for ended, value in sorted(pairs):
            self.ends.append(ended)
            self.best.append(max(value, self.best[-1]) if self.best else value)

    def before(self, moment):
        place = bisect.bisect_left(self.ends, moment)
        return self.best[place - 1] if place else None


class Later:
    """The least value among the operations that began after a given moment, from (began, value) pairs."""

    def __init__(self, pairs):
        self.mirror = Latest((-began, -value) for began, value in pairs)

    def after(self, moment):
        found = self.mirror.before(-moment)
        return None if found is None else -found


def by(attribute, operations):
    found = collections.defaultdict(list)
    for operation in operations:
        found[getattr(operation, attribute)].append(operation)
    return found


def check_never_falls(operations, value, what):
    """Asserts that no operation saw a smaller value than an operation before it."""
    seen = Latest((o.ended, value(o)) for o in operations)
    for o in operations:
        before = seen.before(o.began)
        assert before is None or value(o) >= before, f"{what} fell from {before}: {o}"
