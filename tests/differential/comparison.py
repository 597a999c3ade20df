"""Runs a scenario against both brokers, and checks the differences against differences.toml."""

import collections
import concurrent.futures
import contextlib
import pathlib
import random
import re
import tomllib

import pytest

import responses
from boundaries import variations
from harness import SEED
from session import Session, versions_of, wait_for_coordinators

INTENDED = tomllib.loads(pathlib.Path(__file__).with_name("differences.toml").read_text())["difference"]

# differences.toml describes the attributes.
Difference = collections.namedtuple("Difference", "case api version field kafka pgcursus line")


# Kafka's address, a harness.Broker, and optionally a second one on the same database.
Pair = collections.namedtuple("Pair", "kafka broker second", defaults=[None])


class Comparison:
    def __init__(self, plain, secure, clustered):
        """The clients of the Pair `secure` have to authenticate."""
        self.plain, self.secure, self.clustered = plain, secure, clustered
        self.compared = set()  # (API, version)
        self.patterns = [pattern for entry in INTENDED for pattern in entry.get("matches", [])]
        self.unused_patterns = list(self.patterns)
        self.runs = 0
        wait_for_coordinators(plain.kafka, f"d{responses.START_MS}")

    def run(self, name, play, secure, clustered):
        """Calls play(session) for both brokers. Fails if their responses differ in a way that is not listed."""
        pair = self.secure if secure else self.clustered if clustered else self.plain
        if not pair.kafka:
            pytest.skip("PGCURSUS_TEST_KAFKA names no SASL listener")
        self.runs += 1
        prefix = f"d{responses.START_MS:x}-{self.runs}"
        kafka, ours = (Session(address, pair.kafka, prefix, secure) for address in (pair.kafka, pair.broker.listen))
        ours.second_address = (pair.second or pair.broker).listen
        with contextlib.closing(kafka), contextlib.closing(ours), concurrent.futures.ThreadPoolExecutor() as pool:
            outcomes = [pool.submit(play, session) for session in (kafka, ours)]
        pair.broker.check()
        differences = [found for cases in zip(kafka.cases, ours.cases) for found in self._compare_case(name, *cases)]
        if unexpected := [difference for difference in differences if not self._is_intended(difference)]:
            pytest.fail(report(unexpected).replace(prefix, ""), pytrace=False)
        for outcome in outcomes:
            outcome.result()

    def _compare_case(self, name, kafka_steps, our_steps):
        """Stops after a request that had different errors, because the brokers' states may differ from then on."""
        for kafka, ours in zip(kafka_steps, our_steps):
            assert (kafka.api, kafka.version) == (ours.api, ours.version), f"{name}: the requests depend on the broker"
            self.compared.add((kafka.api, kafka.version))
            for field, *values in responses.compare(kafka.api, kafka.response, ours.response):
                yield Difference(f"{name}/{kafka.label}", kafka.api, str(kafka.version), field, *values, kafka.line)
                if field == "errors":
                    return

    def _is_intended(self, difference):
        matching = [
            pattern
            for pattern in self.patterns
            if all(re.fullmatch(text, getattr(difference, name)) for name, text in pattern.items())
        ]
        self.unused_patterns = [pattern for pattern in self.unused_patterns if pattern not in matching]
        return bool(matching)


def report(differences):
    """One paragraph for each distinct difference, with the cases and versions that show it."""

    def brief(value):
        return re.sub(r"x{20,}", "x...", re.sub(r"<(\w+) [\d.]+>", r"<\1>", value))[:200]

    groups = collections.defaultdict(lambda: collections.defaultdict(set))
    for found in differences:
        heading = f"{found.api} {found.field}: Kafka {brief(found.kafka)}, pgcursus {brief(found.pgcursus)}"
        groups[heading][f"{found.case} (line {found.line})"].add(int(found.version))
    return "\n".join(
        heading + "".join(f"\n    {case}, versions {sorted(versions)}" for case, versions in cases.items())
        for heading, cases in groups.items()
    )


def scenario(play=None, secure=False, clustered=False):
    """Turns play(session) into a test. With `secure`, the session is that of an administrator who has logged in.

    With `clustered`, pgcursus has two brokers, and the connection "second broker" goes to the other one.
    """
    if play is None:
        return lambda play: scenario(play, secure, clustered)
    return lambda comparison: comparison.run(play.__name__.removeprefix("test_"), play, secure, clustered)


def boundary_values(api, skip=None, secure=False):
    """Turns play(session), which calls session.vary(api, ...) once, into a test.

    The valid request is sent in every version. Each variation is sent in the latest version that has the field, and
    a third of them also in an older one. The seed chooses both.
    `skip` is a regular expression for variations that cannot be compared.
    """

    def plan():
        yield from ((version, None) for version in versions_of(api))
        for variation in variations(api):
            versions = variation.versions(versions_of(api))
            if versions and not (skip and re.fullmatch(skip, str(variation))):
                chance = random.Random(f"{SEED} {api} {variation}")
                older = chance.choice(versions[:-1] or versions)
                if older != versions[-1] and chance.random() < 1 / 3:
                    yield older, variation
                yield versions[-1], variation

    def decorate(play):
        def play_all(session):
            for session.version, session.variation in plan():
                session.case("setup")
                play(session)

        play_all.__name__ = play.__name__
        return scenario(play_all, secure)

    return decorate
