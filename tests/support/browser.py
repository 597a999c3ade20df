"""Drives Chromium through Selenium and finds elements by their accessible names. Requires chromium-driver."""

import contextlib
import os
import pathlib
import re

from selenium import webdriver
from selenium.common.exceptions import ElementClickInterceptedException, StaleElementReferenceException
from selenium.webdriver.chrome.options import Options
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys

import axe
from harness import SLOWNESS, wait_until

# Finds a visible element of the topmost dialog or the page, by its ARIA label, label, text or placeholder.
FIND = """
const [kinds, name] = arguments;
const nameOf = (node) => (node.getAttribute('aria-label') || node.labels?.[0]?.firstChild.textContent
                          || node.textContent || node.placeholder || '').trim();
const scope = [...document.querySelectorAll('dialog[open]')].pop() ?? document;
const shown = [...scope.querySelectorAll(kinds)].filter((node) => node.checkVisibility());
const found = shown.find((node) => nameOf(node) === name) || shown.find((node) => nameOf(node).startsWith(name));
return found && !found.disabled ? found : null;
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
# A headless browser has no clipboard to read.
KEEP_CLIPBOARD = "if (navigator.clipboard) navigator.clipboard.writeText = async (text) => { window.copied = text; };"
# Disturbs the requests whose "METHOD URL" matches a pattern; see Browser.disturb().
DISTURB = """
window.network = { rules: [], held: [], requests: [] };
const realFetch = fetch;
window.fetch = async (url, options = {}) => {
  const line = `${options.method ?? 'GET'} ${url}`;
  network.requests.push(line);
  const how = network.rules.find(([pattern]) => new RegExp(pattern).test(line))?.[1];
  if (how === 'refuse') throw new TypeError('refused');
  const response = await realFetch(url, { ...options, signal: how ? undefined : options.signal });
  if (how === 'lose') throw new TypeError('lost');
  if (how === 'hold' || how === 'stall') {
    await new Promise((resolve, reject) => {
      network.held.push(resolve);
      if (how === 'stall') options.signal?.addEventListener('abort', reject);
    });
  }
  return response;
};
"""
# React ignores a value that is simply assigned.
SET_VALUE = """
const [field, value] = arguments;
Object.getOwnPropertyDescriptor(Object.getPrototypeOf(field), 'value').set.call(field, value);
field.dispatchEvent(new Event(field.localName === 'select' ? 'change' : 'input', { bubbles: true }));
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
        options.accept_insecure_certs = True
        self.driver = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver"))
        self.driver.set_script_timeout(30 * SLOWNESS)
        self.log = []  # of the current test
        self.reported = 0  # the entries that logged_errors() has seen
        for script in KEEP_MESSAGES, KEEP_CLIPBOARD, DISTURB:
            self.add_script(f"{{ {script} }}")
        self.resize(*DEFAULT_SIZE)

    def reset(self):
        """Leaves the page, which would keep polling its broker, and discards cookies and logged errors."""
        self.driver.get("about:blank")
        self.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.resize(*DEFAULT_SIZE)
        self.read_log()
        self.log, self.reported = [], 0

    def add_script(self, source):
        """Runs the script at the start of every page."""
        self.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": source})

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

    @contextlib.contextmanager
    def time_zone(self, name):
        self.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": name})
        try:
            yield
        finally:
            self.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})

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
        """Clicks the button, link, label, summary or checkbox with this name, once it is enabled."""

        def press():
            try:
                self._find(["button", "a", "label", "summary", "input[aria-label]"], name).click()
                return True
            except (StaleElementReferenceException, ElementClickInterceptedException):  # being re-rendered
                return False

        wait_until(press, what=f"click on {name!r}")

    def open_dialog(self, name):
        """Clicks, and waits for the dialog. Until it appears, fill() would find the fields of the page behind it."""
        self.click(name)
        wait_until(lambda: self.run("return !!document.querySelector('dialog[open]')"), what=f"the dialog {name!r}")

    def fill(self, name, text):
        """Types into a field, or chooses the first option whose text begins with `text`. A time is 2027-01-31T14:00:05."""
        field = self._find(["input", "textarea", "select"], name)
        if field.tag_name == "select":
            script = "return [...arguments[0].options].find((option) => option.text.startsWith(arguments[1]))"
            wait_until(lambda: self.run(script, field, text), what=f"the option {text!r}").click()
        elif field.get_attribute("type") == "datetime-local":
            self.run(SET_VALUE, field, text)
        else:
            field.send_keys(Keys.CONTROL, "a")
            field.send_keys(text or Keys.DELETE)
        return field

    def paste(self, name, text):
        """Like fill() for a long text."""
        self.run(SET_VALUE, self._find(["input", "textarea"], name), text)

    def see_no(self, *texts):
        """Waits until the page shows none of the texts."""
        wait_until(lambda: not any(text in self.text() for text in texts), what=f"the end of {texts}")

    def texts(self, selector):
        """The texts of the visible elements that match a CSS selector."""
        script = "return [...document.querySelectorAll(arguments[0])].filter((n) => n.checkVisibility()).map((n) => n.innerText)"
        return self.run(script, selector)

    def copied(self):
        """Waits for the text that the page writes to the clipboard, and forgets it."""
        return wait_until(
            lambda: self.run("const text = window.copied; delete window.copied; return text"), what="a copy"
        )

    def log_in(self, user, password):
        self.fill("User", user)
        self.fill("Password", password)
        self.click("Log in")
        self.see_no("Create users with")

    def disturb(self, how, pattern=""):
        """Disturbs this page's requests whose "METHOD URL" matches a regular expression, until restore().

        refuse  The request fails without reaching the broker.
        lose    It reaches the broker, and then fails.
        hold    Its response arrives at restore(), even if the page has given up on it.
        stall   Likewise, but the page can abort it.
        """
        self.run("network.rules.push([arguments[0], arguments[1]])", pattern, how)

    def wait_until_held(self):
        wait_until(lambda: self.run("return network.held.length"), what="a held response")

    def restore(self, releases=True):
        """Ends the disturbances. Without `releases`, held responses stay so until the next call."""
        self.run(
            "network.rules = []; if (arguments[0]) network.held.splice(0).forEach((release) => release())", releases
        )

    def requests(self, pattern=""):
        """The "METHOD URL" of the requests of this page that match a regular expression."""
        return [line for line in self.run("return network.requests") if re.search(pattern, line)]

    def read_log(self):
        entries = self.driver.get_log("browser")
        self.log += [entry for entry in entries if "ERR_BLOCKED_BY_CLIENT" not in entry["message"]]
        return self.log

    def logged_errors(self):
        """Returns the errors in the browser's log since the last call, including failed requests."""
        entries = self.read_log()[self.reported :]
        self.reported = len(self.log)
        return [entry["message"] for entry in entries if entry["level"] == "SEVERE"]

    def page_errors(self):
        """Returns the uncaught errors and the CSP violations of the current test."""
        return [e["message"] for e in self.read_log() if e["level"] == "SEVERE" and e["source"] != "network"]

    def accessibility_violations(self, rules=None):
        """Runs axe-core, or only the named rules, on the page as it is now."""
        if not self.run("return 'axe' in window"):
            self.run(axe.source())
        return self.driver.execute_async_script(RUN_AXE, rules)

    def check_page(self, name):
        """Checks the current page or dialog at 1,400 and 400 pixels, light and dark.

        It must pass axe-core and fit the width. If CONSOLE_REVIEW names a directory, each variant is saved there
        as NAME-WIDTH-THEME.png.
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
        assert not problems, f"page {name}:\n" + "\n".join(problems)
