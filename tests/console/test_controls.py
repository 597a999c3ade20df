"""Every source file of the console belongs to a test file that checks the use of its controls."""

import pathlib
import re

import pytest

from controls import SOURCES, controls_in

pytestmark = pytest.mark.slow


def test_every_control_is_checked_by_some_test_file():
    calls = [
        call
        for path in pathlib.Path(__file__).parent.glob("test_*.py")
        for call in re.findall(r"^    controls\.check\(([^)]*)\)", path.read_text(), re.MULTILINE)
    ]
    checked = {path for call in calls for pattern in re.findall(r'"(.*?)"', call) for path in SOURCES.glob(pattern)}
    assert {path for path in SOURCES.rglob("*.tsx") if any(controls_in(path))} - checked == set()
