"""Fixtures of the console's tests. The tests of a file share one Chromium."""

import pytest

from browser import Browser
from controls import Controls


@pytest.fixture(scope="module")
def controls():
    """Which controls the tests of this file have used."""
    return Controls()


@pytest.fixture(scope="module")
def chromium(request, controls):
    """It runs the broker's own bundle, unless the file checks its use of controls."""
    instance = Browser()
    if hasattr(request.module, "test_every_control_is_used"):
        controls.watch(instance)
    yield instance
    instance.close()


@pytest.fixture
def browser(chromium, controls):
    """A blank page without cookies. An uncaught error in a page fails the test."""
    yield chromium
    errors = chromium.page_errors()
    controls.note(chromium.log)
    chromium.reset()
    assert not errors, "\n".join(errors)
