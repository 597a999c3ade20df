"""Finds the controls of the console that no test has used.

A control is a JSX element in console/src/ with one of the tags below. The browser runs a bundle of the same sources whose JSX
runtime, in tests/console/stamped/, logs the places of all elements around the target of a click, an input or a submission.
"""

import os
import re
import subprocess

from harness import ROOT

SOURCES = ROOT / "console/src"
# The event by which each kind of control is used.
EVENTS = {
    "click": "a button summary Opener CopyButton Pager Tabs",
    "input": "input select textarea TextField FilterField TimeField QuantityField TextArea Select Checkbox CheckList Radio SearchBox",
    "submit": "form Dialog NamedDeletion",
}
WRAPPERS = SOURCES / "parts/fields.tsx"  # its components are controls themselves


def build_bundle():
    modules = f"{ROOT / 'tests/console'}:{os.environ.get('NODE_MODULES', '/usr/share/nodejs')}"
    options = f"--tsconfig={ROOT / 'tests/console/stamped/tsconfig.json'}", '--define:process.env.NODE_ENV="production"'
    command = ["esbuild", "main.tsx", "--bundle", "--minify", *options]
    return subprocess.check_output(command, cwd=SOURCES, env=os.environ | {"NODE_PATH": modules}, text=True)


def controls_in(path):
    """Yields the event, the place and the text of each control in a source file."""
    for number, line in enumerate(path.read_text().splitlines(), 1):
        for event, tags in EVENTS.items():
            if path != WRAPPERS and re.search(rf"(?<!\w)<({tags.replace(' ', '|')})\b", line):
                yield event, f"{path.relative_to(SOURCES)}:{number}", line.strip()


class Controls:
    def __init__(self):
        self.used = set()

    def watch(self, browser):
        browser.driver.execute_cdp_cmd("Network.enable", {})
        browser.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/console/assets/main.js"]})
        start = f"document.getElementById('root') && (() => {{ {build_bundle()} }})()"
        browser.add_script(f"addEventListener('DOMContentLoaded', () => {start});")

    def note(self, log):
        for entry in log:
            if match := re.search(r'"used (\w+) ([^"]*)"', entry["message"]):
                self.used |= {(match[1], place) for place in match[2].split()}

    def check(self, *patterns):
        """Fails unless the earlier tests of this file have used every control in the matching source files."""
        paths = sorted(path for pattern in patterns for path in SOURCES.glob(pattern))
        assert paths
        found = [control for path in paths for control in controls_in(path)]
        unused = [f"{place}: {text}" for event, place, text in found if (event, place) not in self.used]
        assert not unused, "no test has used these controls:\n" + "\n".join(unused)
