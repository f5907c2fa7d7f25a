"""Drives the dashboard in Debian's Chromium, however slow the browser, the node or the test is."""

import contextlib
import time

from live_nodes import PATIENCE
from selenium import webdriver
from selenium.common.exceptions import (
    ElementClickInterceptedException,
    ElementNotInteractableException,
    NoSuchElementException,
    StaleElementReferenceException,
    WebDriverException,
)
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

NOT_YET = (ElementNotInteractableException, NoSuchElementException, StaleElementReferenceException)
# Chromium cancels requests with ERR_NETWORK_CHANGED or ERR_CERT_VERIFIER_CHANGED, whatever the page does.
CANCELLED = "_CHANGED"
# Records whether the next click reaches the element, and keeps it from all others.
WATCH_CLICK = """
const [element] = arguments;
window.isHit = false;
window.onNextClick = event => {
  isHit = element.contains(event.target);
  if (isHit) return;
  event.preventDefault();
  event.stopPropagation();
};
addEventListener("click", onNextClick, {capture: true, once: true});
"""
END_WATCH = "removeEventListener('click', onNextClick, {capture: true}); return isHit"
# Records the route that is drawn, which lags behind the URL, and the notices, which vanish after a few seconds.
WATCH_PAGE = """
window.drawnRoute = location.hash;
addEventListener("hashchange", () => drawnRoute = location.hash);
history.replaceState = (...given) => {
  History.prototype.replaceState.apply(history, given);
  drawnRoute = location.hash;
};
window.pastNotices = [];
new MutationObserver(changes => {
  for (const {addedNodes} of changes) pastNotices.push(...[...addedNodes].filter(node => !node.matches(".error")));
}).observe(document.getElementById("notices"), {childList: true});
"""
GO = """
const [route, done] = arguments;
pastNotices = [];
addEventListener("hashchange", () => done(), {once: true});
if (location.hash === route) dispatchEvent(new Event("hashchange")); else location.hash = route;
"""
HAS_FOCUS = "return document.evaluate(arguments[0], document).iterateNext() === document.activeElement"


class Element:
    """An element that is looked up again for each action, because the page may be redrawn at any moment."""

    def __init__(self, page, what, locate):
        self._page, self._what, self._locate = page, what, locate

    def _act(self, action):
        # The list keeps an empty result from counting as "not yet".
        return self._page.until(self._what, lambda: [action(self._locate())])[0]

    @property
    def text(self):
        return self._act(lambda element: element.text)

    def click(self):
        """Clicks until it hits: the driver aims first and presses later, and the page may move in between."""
        run = self._page.browser.execute_script

        def hits():
            element = self._locate()
            # A button ignores clicks until the node has answered the previous one.
            if element.get_dom_attribute("aria-busy"):
                return False
            run(WATCH_CLICK, element)
            with contextlib.suppress(ElementClickInterceptedException, *NOT_YET):
                element.click()
            return run(END_WATCH)

        self._page.until(f"a click on {self._what}", hits)
        self._page.settle()

    def choose(self):
        """Selects an option, which the driver does without the pointer."""
        self._act(lambda element: element.click())

    def __getattr__(self, method):
        return lambda *arguments: self._act(lambda element: getattr(element, method)(*arguments))


class Page:
    """One tab. What is looked for may still be on its way."""

    def __init__(self, url, pictures=None, flags=()):
        self.url, self.pictures = url, pictures
        options = webdriver.ChromeOptions()
        for word in "--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu", "--hide-scrollbars":
            options.add_argument(word)
        options.arguments.extend(flags)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.browser = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        self.browser.set_script_timeout(PATIENCE)
        self.resize(1280, 900)

    def resize(self, width, height, dark=False):
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        # A notice that is fading in has too little contrast.
        motion = {"name": "prefers-reduced-motion", "value": "reduce"}
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme, motion]})

    def load(self):
        """Loads the page, and again if Chromium cancels requests because another test has changed a network."""

        def is_whole():
            try:
                self.browser.get(self.url)
            except WebDriverException as error:
                if CANCELLED in str(error):
                    return False
                raise
            messages = self.complaints()
            if any(CANCELLED in message for message in messages):
                return False
            assert not messages, messages
            return True

        self.until("a page that loads", is_whole)
        self.browser.execute_script(WATCH_PAGE)

    def go(self, route):
        """Opens a view afresh. The previous one, which may have the same texts and buttons, is gone on return."""
        self.browser.execute_async_script(GO, route)

    def refresh(self):
        """Makes the view poll now."""
        self.browser.execute_script("dispatchEvent(new Event('focus'))")

    def settle(self):
        """Waits for the view that a link or a form has opened."""
        self.until("the view", lambda: self.browser.execute_script("return drawnRoute === location.hash"))

    def until(self, what, condition, pause=0.05):
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                if result := condition():
                    return result
            except NOT_YET:
                pass
            if time.monotonic() > deadline:
                raise AssertionError(f"{what} does not come; the page shows:\n{self.text()}\n{self.complaints()}")
            time.sleep(pause)

    def text(self):
        return self.browser.find_element(By.TAG_NAME, "body").text

    def sees(self, *texts):
        notices = "return pastNotices.map(notice => notice.textContent).join()"
        for text in texts:
            self.until(repr(text), lambda text=text: text in self.text() + self.browser.execute_script(notices))

    def find(self, xpath):
        def locate():
            return self.browser.find_element(By.XPATH, xpath)

        self.until(xpath, locate)
        return Element(self, xpath, locate)

    def press(self, *keys):
        """Types wherever the focus is. An element's `send_keys` would move the focus there first."""
        for text in keys:
            webdriver.ActionChains(self.browser).send_keys(text).perform()
            self.settle()

    def has_focus(self, xpath):
        return self.browser.execute_script(HAS_FOCUS, xpath)

    def tab_to(self, xpath):
        """Reaches an element with Tab or Shift+Tab."""
        is_behind = "return document.activeElement.compareDocumentPosition(arguments[0]) & 2"

        def step():
            keys = webdriver.ActionChains(self.browser)
            if self.browser.execute_script(is_behind, self.browser.find_element(By.XPATH, xpath)):
                keys.key_down(Keys.SHIFT).send_keys(Keys.TAB).key_up(Keys.SHIFT).perform()
            else:
                keys.send_keys(Keys.TAB).perform()

        self.until(f"the focus on {xpath}", lambda: self.has_focus(xpath) or step(), pause=0)

    def enter(self, xpath):
        self.tab_to(xpath)
        self.press(Keys.ENTER)

    def click(self, label, within="//body"):
        """Presses the button or link of this text, as soon as there is one."""
        self.find(f"{within}//*[self::button or self::a][normalize-space()='{label}']").click()

    def confirm(self, label):
        self.click(label, "//dialog")
        self.until("the end of the question", lambda: not self.browser.find_elements(By.TAG_NAME, "dialog"))

    def picture(self, name, width=1280, height=800, dark=False):
        if not self.pictures:
            return
        self.resize(width, height, dark)
        time.sleep(0.5)
        self.browser.save_screenshot(f"{self.pictures}/{name}.png")
        self.resize(1280, 900)

    def fill(self, **fields):
        """Writes into the controls of these names, instead of what is there."""
        for name, text in fields.items():
            control = self.find(f"//*[self::input or self::textarea][@name='{name}']")
            control.clear()
            control.send_keys(text)

    def complaints(self):
        """The console's errors and warnings since the last call."""
        log = self.browser.get_log("browser")
        return [entry["message"] for entry in log if entry["level"] in ("SEVERE", "WARNING")]

    def has_no_errors(self):
        """Neither scripts nor the policy complain."""
        messages = [message for message in self.complaints() if CANCELLED not in message]
        assert not messages, messages
