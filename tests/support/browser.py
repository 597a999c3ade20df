"""Drives Chromium through Selenium and finds elements by their accessible names. Requires chromium-driver."""

import os
import pathlib

from selenium import webdriver
from selenium.common.exceptions import ElementClickInterceptedException, StaleElementReferenceException
from selenium.webdriver.chrome.options import Options
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys

import axe
from harness import SLOWNESS, wait_until

# Finds a visible element by its ARIA label, label, text or placeholder.
FIND = """
const [kinds, name] = arguments;
const nameOf = (node) => (node.getAttribute('aria-label') || node.labels?.[0]?.firstChild.textContent
                          || node.textContent || node.placeholder || '').trim();
const shown = [...document.querySelectorAll(document.querySelector('dialog') ? kinds.map((kind) => `dialog ${kind}`) : kinds)]
  .filter((node) => node.checkVisibility() && !node.disabled);
return shown.find((node) => nameOf(node) === name) || shown.find((node) => nameOf(node).startsWith(name)) || null;
"""

# Returns one line for each element that violates a rule of WCAG 2.2 AA or one of axe-core's best practices.
RUN_AXE = """
const [rules, done] = arguments;
const tags = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
axe.run({ runOnly: rules || tags, preload: false, resultTypes: ['violations'] }).then(
  (result) => done(result.violations.flatMap((rule) => rule.nodes.map((node) => `${rule.id}: ${node.html}: ${node.failureSummary}`))),
  (error) => done([String(error)]));
"""
# The console removes a message after a few seconds, which a stalled machine can miss.
KEEP_MESSAGES = """
window.messagesSinceClick = [];
addEventListener('click', (event) => event.isTrusted && messagesSinceClick.splice(0), true);
new MutationObserver((changes) => changes.filter((change) => change.target.id === 'messages').forEach(
  (change) => change.addedNodes.forEach((node) => messagesSinceClick.push(node.textContent)),
)).observe(document, { childList: true, subtree: true });
"""
NEXT_FRAME = "requestAnimationFrame(() => requestAnimationFrame(arguments[0]))"
DEFAULT_SIZE = (1200, 760)


class Browser:
    def __init__(self):
        options = Options()
        for argument in (
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--force-prefers-reduced-motion",
        ):
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver"))
        self.driver.set_script_timeout(30 * SLOWNESS)
        self.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": KEEP_MESSAGES})
        self.resize(*DEFAULT_SIZE)

    def reset(self):
        """Leaves the page, which would keep polling its broker, and discards cookies and logged errors."""
        self.driver.get("about:blank")
        self.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.resize(*DEFAULT_SIZE)
        self.logged_errors()

    def close(self):
        self.driver.quit()

    def resize(self, width, height, theme="light"):
        self.driver.execute_cdp_cmd(
            "Emulation.setDeviceMetricsOverride",
            {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600},
        )
        self.driver.execute_cdp_cmd(
            "Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": theme}]}
        )

    def open(self, broker, path=""):
        self.driver.get(f"http://{broker.http}/console/{path}")

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def text(self):
        return self.run("return document.body.innerText")

    def see(self, *texts):
        """Waits until the page shows all of the texts. A message counts even if it has already faded."""

        def is_shown():
            shown = self.run("return [document.body.innerText, ...window.messagesSinceClick ?? []].join('\\n')")
            return all(text in shown for text in texts)

        try:
            wait_until(is_shown, what=f"{texts} on the page")
        except AssertionError as problem:
            raise AssertionError(f"{problem}; the page shows:\n{self.text()}") from None

    def _find(self, kinds, name):
        return wait_until(lambda: self.run(FIND, kinds, name), what=f"{kinds[0]} {name!r}")

    def click(self, name):
        """Clicks the button, link or label with this name."""

        def press():
            try:
                self._find(["button", "a", "label"], name).click()
                return True
            except (StaleElementReferenceException, ElementClickInterceptedException):  # being re-rendered
                return False

        wait_until(press, what=f"click on {name!r}")

    def open_dialog(self, name):
        """Clicks, and waits for the dialog. Until it appears, fill() would find the fields of the page behind it."""
        self.click(name)
        wait_until(lambda: self.run("return !!document.querySelector('dialog[open]')"), what=f"the dialog {name!r}")

    def fill(self, name, text):
        field = self._find(["input", "textarea", "select"], name)
        if field.tag_name == "select":
            field.send_keys(text)
        else:
            field.send_keys(Keys.CONTROL, "a")
            field.send_keys(text)
        return field

    def logged_errors(self):
        """Returns the errors in the browser's log, such as script errors and CSP violations."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] == "SEVERE"]

    def accessibility_violations(self, rules=None):
        """Runs axe-core, or only the named rules, on the page as it is now."""
        if not self.run("return 'axe' in window"):
            self.run(axe.source())
        return self.driver.execute_async_script(RUN_AXE, rules)

    def check_page(self, name):
        """Checks the current page or dialog at 1,400 and 400 pixels, light and dark.

        It must pass axe-core and fit the width, and the browser must not have logged an error since the last call
        of logged_errors(). If CONSOLE_REVIEW names a directory, each variant is saved there as NAME-WIDTH-THEME.png.
        """
        problems = []
        for width, theme in ((1400, "light"), (1400, "dark"), (400, "dark"), (400, "light")):
            self.resize(width, 800, theme)
            self.driver.execute_async_script(NEXT_FRAME)  # charts redraw after a resize
            found = self.accessibility_violations(["color-contrast"] if theme == "dark" else None)
            if self.run("return document.documentElement.scrollWidth") > width:
                found.append("the page is wider than the window")
            problems += [f"{width} px, {theme}: {problem}" for problem in found]
            if folder := os.environ.get("CONSOLE_REVIEW"):
                self.resize(width, self.run("return document.documentElement.scrollHeight"), theme)
                self.driver.save_screenshot(str(pathlib.Path(folder) / f"{name}-{width}-{theme}.png"))
        self.resize(*DEFAULT_SIZE)
        problems += self.logged_errors()
        assert not problems, f"page {name}:\n" + "\n".join(problems)
