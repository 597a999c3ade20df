"""Modules of the console that need no page: durations and sizes, and the quoting of commands to copy."""

import json
import random
import re
import subprocess

import pytest

from controls import SOURCES
from harness import SEED, sql

pytestmark = pytest.mark.slow

SECOND, MINUTE, HOUR, DAY = 1000, 60_000, 3_600_000, 86_400_000


def evaluate(module, function, values):
    """Applies a JavaScript function, in which the module is `m`, to each value. An error becomes its message."""
    bundle = subprocess.check_output(["esbuild", SOURCES / module, "--bundle", "--global-name=m"], text=True)
    script = f"""{bundle}
        const attempt = (value) => {{ try {{ return String(({function})(value)); }} catch (e) {{ return e.message; }} }};
        console.log(JSON.stringify({json.dumps(list(values))}.map(attempt)));"""
    return json.loads(subprocess.check_output(["node"], input=script, text=True))


def parse(scale, texts, syntax="{}"):
    return dict(zip(texts, evaluate("core/units.ts", f"(text) => m.parseQuantity(m.{scale}, text, {syntax})", texts)))


def show(scale, numbers):
    return evaluate("core/units.ts", f"(digits) => m.formatLimit(m.{scale}, BigInt(digits))", map(str, numbers))


@pytest.mark.parametrize(
    "scale, spellings",
    [
        (
            "durations",
            {
                2 * DAY: ["2 days", "2d", "2 D", " 2days ", "2 day", "48h", "48 hrs", "172,800 s", "172800000ms"],
                90 * SECOND: ["90s", "90 sec", "90 secs", "90 Seconds", "1.5m", "1m30s", "1 minute and 30 seconds"],
                90 * MINUTE: ["1.5 hours", "1h 30m", "1 hr, 30 mins", "1 hour, and 30 minutes", "30min 1h"],
                14 * DAY: ["2 weeks", "2w", "2 wks"],
                365 * DAY: ["1 year", "1y"],
                500: [".5s", "0.5 s", "500 ms", "500 milliseconds"],
                0: ["0", "0s"],
            },
        ),
        (
            "sizes",
            {
                1_500_000_000: ["1.5 GB", "1.5gb", "1,500 MB", "1500000 kB", "1GB 500MB", "1,500,000,000 bytes"],
                3 << 29: ["1.5 GiB", "1536MiB", "1.5 gib"],
                1 << 40: ["1 TiB"],
                1: ["1 B", "1 byte"],
                2**63 - 1: ["9223372036854775807 B"],
            },
        ),
    ],
    ids=["durations", "sizes"],
)
def test_a_quantity_is_understood_as_people_write_it(scale, spellings):
    expected = {text: str(value) for value, texts in spellings.items() for text in texts}
    assert parse(scale, list(expected)) == expected


@pytest.mark.parametrize(
    "scale, texts",
    [
        ("durations", ["", "soon", "d", "7", "-2 days", "-1", "1,5 h", "1h30", "1e3 s", "1 month", "2 GB", "1..5s"]),
        ("durations", ["1 000 s", "1:30", "2 days ago", "unlimited", "300000000 years", "1.5.5s", "1h.30m", "0.4 ms"]),
        ("durations", ["1M", "1 M", "1h 30M", "1mo"]),
        ("sizes", ["10 Mb", "1Gib", "1M"]),
        ("sizes", ["100", "1,5 GB", "1 G", "2 days", "1.5.GB", "0x10 B", "9223372036854775808 B", "0.1 B"]),
    ],
)
def test_an_unclear_quantity_is_rejected_with_a_reason(scale, texts):
    assert {text: result for text, result in parse(scale, texts).items() if not result.startswith("“")} == {}


def test_a_limit_can_be_absent_and_a_rate_needs_no_unit():
    assert set(parse("durations", ["unlimited", "Forever", "-1"], "{ isLimit: true }").values()) == {"-1"}
    assert parse("sizes", ["1,024", "1 KiB"], "{ hasBaseUnit: true }") == {"1,024": "1024", "1 KiB": "1024"}


def test_a_quantity_is_shown_exactly():
    assert show("durations", [60 * HOUR, 90 * MINUTE, 7 * DAY, 1001, 0, -1]) == [
        *("2 days 12 hours", "1 hour 30 minutes", "7 days", "1 second 1 ms", "0 ms", "unlimited")
    ]
    assert show("sizes", [10 << 30, 1_500_000, 1050, 1025, 1]) == [
        "10 GiB",
        "1.5 MB",
        "1.05 kB",
        "1,025 bytes",
        "1 byte",
    ]


@pytest.mark.parametrize("scale", ["durations", "sizes"])
def test_a_shown_quantity_parses_to_itself(scale):
    choose = random.Random(SEED)
    units = [1, 10, 256, 1000, 1024, MINUTE, DAY, 10**7, 1 << 28, 10**10, 1 << 38]
    numbers = [-1, 0, 2**53 + 1, 2**63 - 1]
    numbers += [choose.randrange(1 << choose.randrange(64)) // unit * unit for unit in units for _ in range(200)]
    texts = show(scale, numbers)
    parsed = parse(scale, texts, "{ isLimit: true }")
    assert [parsed[text] for text in texts] == list(map(str, numbers))


def test_the_commands_to_copy_quote_their_values(database):
    """The broker and PostgreSQL restrict these names, so the test calls the module directly."""
    value = "it's \\ $(echo a) `echo b`; \"ü😀"
    word, literal, name = evaluate(
        "core/quoting.ts", f"(name) => m[name]({json.dumps(value)})", ["shellWord", "quote", "identifier"]
    )
    assert subprocess.check_output(["sh", "-c", f"printf %s {word}"], text=True) == value
    is_always_on = int(sql(database, "SHOW server_version_num")[0][0]) >= 190000
    for conforms in ["on"] if is_always_on else ["on", "off"]:
        assert sql(database, f"SET standard_conforming_strings = {conforms};\nSELECT {literal}") == [[value]]
    with pytest.raises(RuntimeError, match=re.escape(value)):
        sql(database, f"VACUUM pgcursus_internal.{name}")
