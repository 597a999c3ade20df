"""The invariants of consumer groups (G1 to G7) and committed offsets (O1 to O4), as assertions on a history."""

import collections

from history import Latest, by, check_never_falls

# A broker may respond to a heartbeat from memory, which lags behind the database by one notification.
CACHED_SECONDS = 2.5
COMMITS = "COMMIT_OFFSET", "BATCH_COMMIT"
RENEWALS = "JOIN_GROUP", "RESUME", "SYNC_GROUP", "HEARTBEAT"


def shares(members, partitions):
    """The expected range assignment: member -> partitions."""
    members, given, place = sorted(members, key=lambda m: m.encode()), {}, 0
    for number, member in enumerate(members):
        count = len(partitions) // len(members) + (number < len(partitions) % len(members))
        given[member] = partitions[place : place + count]
        place += count
    return given


# ---- groups -----------------------------------------------------------------------------------------


def check_generations_never_fall(history):
    """G1: a group's generation never decreases."""

    def current(o):
        return o.current if o.outcome == "GEN_MISMATCH" else o.generation if o.outcome == "OK" else None

    told = [o for o in history.operations if o.kind != "HEARTBEAT" and current(o) is not None]
    for operations in by("group", told).values():
        check_never_falls(operations, current, "the generation")


def check_assignments(history, expansions):
    """G2: each generation has one range assignment. expansions: group -> its partitions in order."""
    of_generation = {}
    for o in history.of("GROUP_STATUS"):
        given = shares(o.assignments, expansions[o.group]) if o.assignments else {}
        assert o.assignments == given, f"not the formula: {o}, expected {given}"
        known = of_generation.setdefault((o.group, o.generation), o.assignments)
        assert known == o.assignments, f"two assignments of one generation: {o} and {known}"
    for o in history.of("JOIN_GROUP", "RESUME", "SYNC_GROUP"):
        known = of_generation.get((o.group, o.generation))
        assert known is None or known.get(o.member) == o.assigned, f"{o}, but the generation has {known}"


def commits(history, outcome="OK"):
    return [
        (o, partition, offset) for o in history.of(*COMMITS, outcome=outcome) for partition, offset in o.offsets.items()
    ]


def check_one_owner(history):
    """G3: in each generation, only one member commits a partition."""
    owners, of_partition = {}, collections.defaultdict(list)
    for o, partition, _ in commits(history):
        owner = owners.setdefault((o.group, partition, o.generation), o.member)
        assert owner == o.member, f"two owners of one generation: {owner} and {o}"
        of_partition[o.group, partition].append(o)
    for operations in of_partition.values():
        check_never_falls(operations, lambda o: o.generation, "the generation that commits")


def check_removed_members_stay_removed(history):
    """G4: a member that has left or expired is not accepted again."""
    gone = {}
    for o in history.operations:
        if (o.kind == "LEAVE_GROUP" and o.outcome == "OK") or o.outcome == "member_not_found":
            gone.setdefault((o.group, o.member), o.ended)
    for o in history.operations:
        left = gone.get((o.group, o.member))
        if left is None or o.outcome != "OK" or o.kind in ("FETCH_OFFSET", "GROUP_STATUS"):
            continue
        allowed = left + (CACHED_SECONDS if o.kind == "HEARTBEAT" else 0)
        assert o.began <= allowed, f"{o.began - left:.3f} s after it was gone: {o}"


def check_steps(history, final):
    """G5: each generation has a cause. final: group -> its generation at the end, when it is empty."""
    for group, generation in final.items():
        own = [o for o in history.operations if o.group == group]
        joins = [o for o in own if o.kind == "JOIN_GROUP"]
        leaves = [o for o in own if o.kind == "LEAVE_GROUP"]
        done = sum(o.outcome == "OK" for o in joins + leaves)
        unknown = sum(o.outcome is None for o in joins + leaves)
        # A member that joined and was not seen to leave may have expired, which adds at most one generation.
        swept = sum(o.outcome in ("OK", None) for o in joins) - sum(o.outcome == "OK" for o in leaves)
        assert (
            done <= generation <= done + unknown + swept
        ), f"{group}: {done} steps, {unknown} unknown, at {generation}"


def check_live_members_stay(history, timeout):
    """G6, first half: no member expires before its session timeout."""
    renewals = collections.defaultdict(list)
    for o in history.of(*RENEWALS):
        renewals[o.group, o.member].append(o)
    left = {(o.group, o.member) for o in history.of("LEAVE_GROUP", outcome=None) if o.outcome in ("OK", None)}
    for o in history.operations:
        if o.outcome != "member_not_found" or (o.group, o.member) in left:
            continue
        last = [r.began for r in renewals[o.group, o.member] if r.ended <= o.began]
        assert not last or o.ended - max(last) > timeout, f"expired {o.ended - max(last):.2f} s after: {o}"


def check_silent_members_expire(history, calm, bound):
    """G6, second half: after `calm`, when faults have stopped, a member that is silent for `bound` seconds expires."""
    last = collections.defaultdict(lambda: calm)
    for o in history.operations:
        if o.kind in RENEWALS and o.outcome in ("OK", None) and o.member:
            last[o.group, o.member] = max(last[o.group, o.member], o.ended)
    for o in history.of("GROUP_STATUS"):
        for member in o.assignments:
            silent = o.began - last[o.group, member]
            assert silent <= bound, f"{member} is still there, silent for {silent:.1f} s: {o}"


def check_groups_stay(history):
    """G7: a registered group is never lost."""
    registered = {}
    for o in history.of("JOIN_GROUP", "RESUME", "REGISTER_GROUP"):
        registered[o.group] = min(o.ended, registered.get(o.group, o.ended))
    for o in history.operations:
        if o.outcome == "group_not_found":
            assert o.began < registered.get(o.group, o.began + 1), f"a registered group was not found: {o}"


# ---- offsets ----------------------------------------------------------------------------------------


def fetched(history):
    found = collections.defaultdict(list)
    for o in history.of("FETCH_OFFSET"):
        for partition, offset in o.offsets.items():
            found[o.group, partition].append((o, -1 if offset is None else offset))
    return found


def check_offsets_never_fall(history):
    """O1, O2: a fetched offset is at least any offset that was committed or fetched before."""
    stored = collections.defaultdict(list)
    for o, partition, offset in commits(history):
        stored[o.group, partition].append((o.ended, offset))
    for place, fetches in fetched(history).items():
        committed = Latest(stored[place])
        seen = Latest((o.ended, offset) for o, offset in fetches)
        for o, offset in fetches:
            for before in (committed.before(o.began), seen.before(o.began)):
                assert before is None or offset >= before, f"{before} was there before: {o}"


def check_offsets_were_committed(history):
    """O2: every fetched offset was committed, and no rejected commit is stored."""
    sent = collections.defaultdict(set)
    for o, partition, offset in commits(history, outcome=None):
        if o.outcome in ("OK", None):
            sent[o.group, partition].add(offset)
    for place, fetches in fetched(history).items():
        for o, offset in fetches:
            assert offset == -1 or offset in sent[place], f"no client committed that: {o}"


def check_batches_are_whole(history):
    """O3: a batch commit is atomic. A PAIR is one snapshot of two offsets that are always committed together."""
    for o in history.of("PAIR"):
        assert len(set(o.offsets.values())) == 1, f"a part of a batch was seen: {o}"


def check_regressions(history):
    """O4: a commit is rejected as a regression only if a larger offset may have been committed."""
    tried = collections.defaultdict(list)
    for o, partition, offset in commits(history, outcome=None):
        if o.outcome in ("OK", None):
            tried[o.group, partition].append((o.began, offset))
    for o in history.of(*COMMITS, outcome="offset_regression"):
        larger = any(
            began < o.ended and other > offset
            for partition, offset in o.offsets.items()
            for began, other in tried[o.group, partition]
        )
        assert larger, f"nothing larger was ever committed: {o}"
