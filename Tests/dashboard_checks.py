#!/usr/bin/python3
"""What people see and do in the dashboard, in a real browser.

    dashboard_checks.py http://HOST:PORT PID KEY [DIRECTORY]

DashboardTests starts it, with two nodes n1 and n2, the runner r at n1, and a webhook at n1 that nobody
answers, whose process it kills in the end. It needs Debian's python3-selenium and
chromium-driver. With a directory it leaves pictures there.
"""

import contextlib
import glob
import json
import os
import pathlib
import re
import signal
import sys
import tempfile
import time
import urllib.request

from selenium import webdriver
from selenium.common.exceptions import ElementClickInterceptedException, NoSuchElementException, StaleElementReferenceException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

url, pid, key, *rest = sys.argv[1:]
PATIENCE_SECONDS = 60
NETWORK_CHANGED = "net::ERR_NETWORK_CHANGED"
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
        """Clicks until it hits: the driver aims first and presses later, and a page that is filling moves in between."""
        run = self._page.browser.execute_script

        def hits():
            element = self._locate()
            run(WATCH_CLICK, element)
            with contextlib.suppress(ElementClickInterceptedException, StaleElementReferenceException):
                element.click()
            return run(END_WATCH)

        self._page.until(f"a click on {self._what}", hits)

    def choose(self):
        """Selects an option, which the driver does without the pointer."""
        self._act(lambda element: element.click())

    def __getattr__(self, method):
        return lambda *arguments: self._act(lambda element: getattr(element, method)(*arguments))


class Page:
    """One tab. What is looked for may still be on its way."""

    def __init__(self):
        options = webdriver.ChromeOptions()
        for word in "--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu", "--hide-scrollbars":
            options.add_argument(word)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.browser = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        self.resize(1280, 900)

    def resize(self, width, height, dark=False):
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    def load(self):
        """Loads the page again as long as Chromium cancels requests because another test has made or removed a network."""

        def is_whole():
            self.browser.get(url)
            messages = self.complaints()
            if any(NETWORK_CHANGED in message for message in messages):
                return False
            assert not messages, messages
            return True

        self.until("a page that loads", is_whole)

    def go(self, route):
        self.browser.execute_script("location.hash = arguments[0]", route)

    def until(self, what, condition):
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                if result := condition():
                    return result
            except (NoSuchElementException, StaleElementReferenceException):
                pass
            if time.monotonic() > deadline:
                raise AssertionError(f"{what} does not come; the page shows:\n{self.text()}\n{self.complaints()}")
            time.sleep(0.05)

    def text(self):
        return self.browser.find_element(By.TAG_NAME, "body").text

    def sees(self, *texts):
        for text in texts:
            self.until(repr(text), lambda: text in self.text())

    def find(self, xpath):
        locate = lambda: self.browser.find_element(By.XPATH, xpath)
        self.until(xpath, locate)
        return Element(self, xpath, locate)

    @property
    def focus(self):
        return Element(self, "the focus", lambda: self.browser.switch_to.active_element)

    def click(self, label, within="//body"):
        """Presses the button or link of this text, as soon as there is one."""
        self.find(f"{within}//*[self::button or self::a][normalize-space()='{label}']").click()

    def confirm(self, label):
        self.click(label, "//dialog")
        self.until("the end of the question", lambda: not self.browser.find_elements(By.TAG_NAME, "dialog"))

    def picture(self, name, width=1280, height=800, dark=False):
        if not rest:
            return
        self.resize(width, height, dark)
        time.sleep(0.5)
        self.browser.save_screenshot(f"{rest[0]}/{name}.png")
        self.resize(1280, 900)

    def fill(self, **fields):
        """Writes into the controls of these names, instead of what is there."""
        for name, text in fields.items():
            control = self.find(f"//*[self::input or self::textarea][@name='{name}']")
            control.clear()
            control.send_keys(text)

    def complaints(self):
        """The console's errors and warnings since the last call."""
        return [entry["message"] for entry in self.browser.get_log("browser") if entry["level"] in ("SEVERE", "WARNING")]

    def has_no_errors(self):
        """Neither scripts nor the policy complain."""
        messages = [message for message in self.complaints() if NETWORK_CHANGED not in message]
        assert not messages, messages


def call(method, **params):
    """Asks the node without the page."""
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {key}"}
    with urllib.request.urlopen(urllib.request.Request(url, body, headers)) as answer:
        return json.load(answer)["result"]


def echo(name):
    return {"id": name, "runner": "r", "executor": "echo", "payload": "", "timeout": 0, "env_vars": {}, "caller_id": "several",
            "context_id": "", "created_at": "", "updated_at": ""}


def logs_in(page):
    page.load()
    page.sees("Log in")
    page.find("//input[@name='key']").send_keys("wrong" + Keys.ENTER)
    page.sees("Unauthorized")
    # By the keyboard only: the field has the focus.
    page.focus.send_keys(key + Keys.ENTER)
    page.sees("Log out", "2 of 2 nodes are alive")
    assert page.browser.execute_script("return sessionStorage.length + document.cookie.length") == 0
    # test_logins.py checks that the proof grants nothing.
    storage = page.browser.execute_script("return {...localStorage}")
    assert list(storage) == ["hero.proof"]
    assert key not in str([storage, page.browser.execute_cdp_cmd("Network.getAllCookies", {})])
    page.load()
    page.sees("Log out", "2 of 2 nodes are alive")
    assert key not in page.browser.execute_script("return document.documentElement.outerHTML + location.href")


def creates(page, name, payload):
    page.go("#/new")
    identifier = page.find("//input[@name='id']")
    identifier.clear()
    identifier.send_keys(name)
    page.find("//textarea[@name='payload']").send_keys(payload)
    page.click("Run")
    page.until("its page", lambda: page.browser.find_element(By.TAG_NAME, "h1").text == name)


def shows_failures(page):
    creates(page, "broken", "echo 'no such table: <b>users</b>' >&2; exit 3")
    page.sees("exit status 3: no such table: <b>users</b>")
    page.picture("failure")
    page.go("#/")
    page.sees("Latest failures", "exit status 3: no such table: <b>users</b>")
    page.click("exit status 3: no such table: <b>users</b>")
    page.sees("Attempts", "Timeline", "5 min (runner default)")


def follows_and_stops(page):
    creates(page, "long", "for i in $(seq 1000); do echo line $i; sleep 0.1; done")
    page.sees("running", "live", "line 3\n")
    seen = page.text().count("line ")
    page.until("more output", lambda: page.text().count("line ") > seen)
    page.picture("output", dark=True)
    page.click("Stop …")
    page.confirm("Stop")
    page.sees("failed", "stopped", "Retry")


def retries(page):
    page.go("#/job/broken")
    page.click("Retry")
    page.sees("Attempt 2.")
    page.until("output of this attempt", lambda: page.find("//pre[@aria-label='Output']").text.count("no such table") == 1)
    page.click("Run again with changes")
    payload = page.find("//textarea[@name='payload']")
    assert "no such table" in payload.get_attribute("value")
    payload.clear()
    payload.send_keys("echo $GREETING")
    page.click("Add a variable")
    page.focus.send_keys("GREETING" + Keys.TAB + "all is well")
    page.click("Run")
    page.sees("completed", "all is well")


def finds_and_saves_output(page):
    creates(page, "colours", "for i in 1 2 3; do printf '\\033[1;31mError\\033[0m %s\\ttab\\r\\n' $i; done; echo Last error >&2")
    page.sees("completed", "Last error")
    words = page.find("//input[@aria-label='Find in the output']")
    words.send_keys("error" + Keys.ENTER + Keys.ENTER)
    page.sees("2 of 4")
    assert page.browser.execute_script("return [...CSS.highlights.get('found')].join()") == "Error"
    words.send_keys(Keys.SHIFT + Keys.ENTER + Keys.ENTER)
    page.sees("4 of 4")
    words.send_keys("s")
    words.send_keys(Keys.ENTER)
    page.sees("not found")
    with tempfile.TemporaryDirectory() as folder:
        page.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
        whole = "".join(f"\033[1;31mError\033[0m {i}\ttab\r\n" for i in "123") + "Last error\n"
        for label, text in ("Download", whole), ("Download as text", re.sub("\033\\[[0-9;]*m|\r", "", whole)):
            page.click(label)
            file = pathlib.Path(folder, "colours.log")
            page.until("the file", lambda: file.exists() and file.read_bytes() == text.encode())
            file.unlink()


def is_accessible(page):
    """No violation of a rule of axe, which scripts/pypi installs, in any view, light and dark."""
    scripts = glob.glob(f"{pathlib.Path(__file__).parents[1]}/.build/pypi/lib/*/site-packages/axe_playwright_python/axe.min.js")
    if not scripts:
        return print("axe is not here")
    axe = pathlib.Path(scripts[0]).read_text()

    def violations():
        page.browser.execute_script(axe)
        return page.browser.execute_async_script(
            "const done = arguments[0]; axe.run().then(({violations}) => done(violations.map("
            "({help, nodes}) => [help, ...nodes.map(node => node.html)])), error => done(String(error)))")

    for dark in False, True:
        page.resize(1280, 900, dark)
        for route in "#/", "#/runners", "#/jobs", "#/job/colours", "#/events", "#/keys", "#/new", "#/schedules", \
                "#/newschedule", "#/workers", "#/job/etl.load":
            page.go(route)
            page.find("//h1")
            time.sleep(0.5)
            found = violations()
            assert not found, f"{route}{' in the dark' if dark else ''}: {found}"
    page.resize(1280, 900)
    # It finds what is wrong.
    page.browser.execute_script("document.querySelector('main').append(document.createElement('input'))")
    assert violations()
    page.go("#/")


def shows_each_attempt(page):
    output = lambda: page.find("//pre[@aria-label='Output']").text
    creates(page, "twice", "echo process $$; exit 1")
    first = page.until("its output", output)
    page.click("Retry")
    page.until("another output", lambda: output() not in ("", first))
    page.find("//label[starts-with(normalize-space(), 'Attempt')]//option[.='1']").choose()
    page.until("the first output", lambda: output() == first)


def works_by_keyboard(page):
    """From the top of the page to the jobs, a chosen job, and its deletion."""
    page.go("#/")
    page.sees("Latest failures")

    def tab_to(name):
        for _ in range(100):
            page.focus.send_keys(Keys.TAB)
            if name in (page.focus.text, page.focus.get_attribute("aria-label")):
                return
        raise AssertionError(f"the Tab key does not reach {name}")

    page.browser.execute_script("document.querySelector('.skip').focus()")
    tab_to("Jobs")
    page.focus.send_keys(Keys.ENTER)
    page.sees("long")
    tab_to("Select long")
    page.focus.send_keys(Keys.SPACE)
    page.sees("1 selected")
    page.browser.execute_script("document.querySelector('.skip').focus()")
    tab_to("Delete …")
    page.focus.send_keys(Keys.ENTER)
    page.sees("Delete 1 job?")
    tab_to("Delete")
    page.focus.send_keys(Keys.ENTER)
    page.sees("1 job deleted.")
    page.until("the end of the job", lambda: not page.browser.find_elements(By.LINK_TEXT, "long"))


def keeps_a_press(page):
    """A row that changes between the press and the release is still clicked, and is redrawn afterwards."""
    page.browser.execute_async_script("""
        const [done] = arguments;
        import("/dashboard/dom.js").then(({h, showList}) => {
          const list = h("div", {id: "pressed"});
          let version = 0;
          const change = () => showList(list, [++version], () => "row", item =>
            h("button", {onpointerdown: change, onkeydown: change, onclick: () => window.clicks++}, `version ${item}`));
          window.clicks = 0;
          change();
          document.body.prepend(list);
          done();
        });""")
    # Not an `Element`, which would press again.
    button = lambda: page.browser.find_element(By.CSS_SELECTOR, "#pressed button")
    clicks = lambda: page.browser.execute_script("return clicks")
    page.sees("version 1")
    button().click()
    page.sees("version 2")
    assert clicks() == 1, "the pointer's click is lost"
    button().send_keys(Keys.SPACE)
    page.sees("version 3")
    assert clicks() == 2, "the space bar's click is lost"
    # A press whose release never comes.
    page.browser.execute_script("arguments[0].dispatchEvent(new PointerEvent('pointerdown'))", button())
    page.sees("version 4")
    page.browser.execute_script("document.getElementById('pressed').remove()")


def waits_and_tries_again(page):
    """A job that waits for its time, and then for its next attempt."""
    job = {"id": "later", "runner": "r", "executor": "shell", "payload": "exit 75", "timeout": 0, "env_vars": {},
           "caller_id": "", "context_id": "", "created_at": "", "updated_at": "", "run_at": "2090-01-02T03:04:00Z",
           "retry_on": [75], "max_attempts": 2, "backoff": {"kind": "constant", "seconds": 600, "jitter": 0}}
    call("jobs.create", job=job)
    page.go("#/job/later")
    page.click("Run again with changes")
    assert page.find("//input[@name='run_at']").get_attribute("value").startswith("2090-01-0")
    assert page.find("//input[@name='retry_on']").get_attribute("value") == "75"
    page.fill(id="soon", priority="7", max_attempts="3")
    page.picture("job-form", height=1300)
    page.click("Run")
    page.sees("Scheduled: starts in", "Priority\n7", "Max attempts\n3", "Retry on\n75", "Not before")
    page.picture("job-waits")
    page.click("Start now")
    page.sees("Retrying: attempt 2 starts in 10 min")
    page.go("#/jobs?status=queued")
    page.sees("queued, attempt 2 starts in 10 min")
    page.picture("jobs")
    page.click("soon")
    page.click("Start now")
    page.sees("Retrying: attempt 3 starts in")
    page.click("Start now")
    page.sees("Attempt 3.", "exit status 75")
    assert call("job.get", job_id="soon")["priority"] == 7


def sets_runners(page):
    page.go("#/runners")
    page.click("Pause")
    page.sees("r paused. New jobs will wait in its queue.", "Resume")
    page.find("//td/span[text()='paused']")
    creates(page, "patient", "echo")
    page.sees("runner r is paused")
    page.go("#/")
    page.sees("1 paused runner with queued jobs")
    page.go("#/runners")
    page.click("Settings …")
    page.fill(concurrency="4", retry_on="timeout, 75", default_timeout_seconds="60", prefer="fast, !old")
    page.picture("runner-settings")
    page.confirm("Save")
    page.sees("r updated.")
    settings = call("runner.get", name="r")
    assert settings["concurrency"] == 4 and settings["retry_on"] == ["timeout", 75], settings
    assert settings["default_timeout_seconds"] == 60 and settings["prefer"] == ["fast", "!old"], settings
    page.click("Settings …")
    assert page.find("//input[@name='concurrency']").get_attribute("value") == "4"
    page.confirm("Reset")
    page.sees("r reset to its configured settings.")
    assert call("runner.get", name="r")["concurrency"] == 1
    page.click("Resume")
    page.sees("r resumed.")
    page.go("#/job/patient")
    page.sees("completed")


def keeps_schedules(page):
    page.go("#/schedules")
    page.sees("No schedules yet.")
    page.click("New schedule")
    page.fill(name="nightly", cron="30 2 * *", time_zone="Europe/Berlin", payload="echo saved")
    page.picture("schedule-form", height=1300)
    page.click("Create")
    page.sees("5 fields")
    # What was written is still there.
    page.fill(cron="30 2 * * *")
    page.click("Create")
    page.sees("nightly runs next at", "30 2 * * * Europe/Berlin")
    page.click("Run now")
    page.sees("queued.")
    page.click("Pause")
    page.sees("nightly paused.", "Resume")
    page.click("New schedule")
    page.fill(name="pulse", payload="echo beat")
    page.find("//select[@name='kind']/option[@value='every']").choose()
    page.fill(every_seconds="1")
    page.find("//select[@name='overlap']/option[@value='allow']").choose()
    page.click("Create")
    page.sees("every 1 s")
    assert {each["name"]: each["overlap"] for each in call("schedule.list")} == {"nightly": "queue", "pulse": "allow"}
    page.until("a firing", lambda: call("schedule.get", name="pulse")["last"])
    # The list is fresh whenever it is opened.
    page.go("#/")
    page.go("#/schedules")
    page.sees("echo beat")
    page.picture("schedules")
    page.find("//a[starts-with(@href, '#/job/pulse%40')]").click()
    page.sees("completed", "beat", "schedule:pulse")
    page.go("#/schedules")
    page.find("//button[@aria-label='Delete pulse']").click()
    page.confirm("Delete")
    page.sees("pulse deleted.")
    page.until("its end", lambda: [schedule["name"] for schedule in call("schedule.list")] == ["nightly"])
    page.click("Resume")
    page.sees("nightly resumed.")


def shows_failing_schedules(page):
    call("register_runner", name="doomed", queue="doomed")
    call("schedule.create", name="orphan", every_seconds=1, job={"runner": "doomed", "payload": "true"})
    call("remove_runner", actor_id="doomed")
    problem = page.until("its failure", lambda: call("schedule.get", name="orphan")["problem"])
    page.go("#/")
    page.sees("Schedule orphan is failing", problem)
    page.go("#/schedules")
    page.find("//td/span[text()='failing']")
    page.sees(problem)
    page.picture("failing-schedule")
    call("schedule.delete", name="orphan")


def shows_truncation(page):
    notice = lambda: page.find("//section[@aria-label='Output']//span[@class='warning']").text
    with tempfile.TemporaryDirectory() as folder:
        # Only the first attempt exceeds the cap. The page does not draw these escape sequences, which keeps it quick.
        creates(page, "verbose", f"mkdir {folder}/ran && yes \"$(printf '\\033[%061dm' 0)\" | tr -d '\\n' | head -c 1048581")
        assert notice().startswith("Truncated: 5 bytes dropped")
        page.sees("[output truncated: 5 bytes dropped]")
        page.click("Retry")
        page.sees("Attempt 2.", "exit status 1")
        page.until("the end of the notice", lambda: "Truncated" not in page.text())
        page.find("//label[starts-with(normalize-space(), 'Attempt')]//option[.='1']").choose()
        assert notice().startswith("Truncated: 5 bytes dropped")
        page.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
        page.click("Download")
        file = pathlib.Path(folder, "verbose.log")
        page.until("the file", lambda: file.exists() and b"[output truncated: 5 bytes dropped]" in file.read_bytes())


def draws_the_last_hour(page):
    """What it shows is what the node counted."""
    history = call("node.history")
    completed, failed = sum(history["completed"]), sum(history["failed"])
    assert completed > 0 and failed > 0
    page.go("#/")
    summary = f"In the last hour {completed} jobs completed and {failed} failed"
    page.find(f"//*[@role='img'][starts-with(@aria-label, '{summary}')]")
    page.sees(f"{completed} completed", f"{failed} failed", "waited up to", "ran up to")
    page.sees("Webhook crm is failing on n1", "http://127.0.0.1:9")
    page.picture("overview")


def acts_on_several(page):
    for number in "123":
        call("job.run", job=echo(f"several-{number}"))
    page.go("#/jobs?caller_id=several")
    page.sees("several-1", "several-2", "several-3")
    page.find("//input[@aria-label='Select all on this page']").click()
    page.click("Retry …")
    page.confirm("Retry")
    page.sees("3 jobs queued for retry.")
    for number in "123":
        page.until("another attempt", lambda: call("job.get", job_id=f"several-{number}")["attempt"] == 2)


def filters_jobs(page):
    page.go("#/jobs?status=completed")
    page.until("no failed job", lambda: page.browser.find_elements(By.CSS_SELECTOR, ".completed")
               and not page.browser.find_elements(By.CSS_SELECTOR, ".failed"))
    page.go("#/jobs?status=timeout")
    page.sees("No matching jobs.")


def searches_jobs(page):
    listed = lambda: [link.text for link in page.browser.find_elements(By.CSS_SELECTOR, "tbody a.id")]
    page.go("#/jobs")
    page.sees(f"failed {call('jobs.count')['counts']['failed']}", "echo $GREETING")
    page.fill(search="status 3: no such" + Keys.ENTER)
    page.until("the match", lambda: listed() == ["broken"])
    page.find("//option[@value='24h']").choose()
    page.until("the filters", lambda: page.browser.current_url.endswith("?search=status+3%3A+no+such&last=24h"))
    page.go("#/jobs?created_before=2001-01-01T12:00:00Z")
    page.sees("No matching jobs.", "all 0")
    page.browser.back()
    page.until("the match", lambda: listed() == ["broken"])


def renders_terminal_output(page):
    cases = {
        "10%\r50%\r100%\ndone": "100%\ndone", "longer\rab": "abnger", "longer\r\033[Kab": "ab", "a\r\nb\r": "a\nb",
        "abc\033[2K\033[1Gd": "d", "a|\b/\b-": "a-", "🙂🙂\rx": "x🙂", "\033[?25l\033[38;2;1;2;3ma\033(B\033[m": "a",
        "\033]8;;http://a.example\033\\link\033]8;;\a": "link", "a\n\033[1Ab": "a\nb",
    }
    # Whole, and in chunks of one character.
    shown = page.browser.execute_script("""
        return import("/dashboard/terminal.js").then(({Terminal, plainText}) => arguments[0].map(text => {
          const terminal = new Terminal();
          const writes = [...text].map(character => terminal.write(character));
          const runs = [...writes.flatMap(write => write.finished), ...writes.at(-1).current];
          return [plainText(text), runs.map(run => run[1]).join("")];
        }));""", list(cases))
    assert shown == [[text, text] for text in cases.values()], shown
    call("job.run", job=echo("bar") | {"payload": "1 %\r99 %\r100 % \033[38;5;46mgreen\033[0m\n", "caller_id": ""})
    page.go("#/job/bar")
    assert page.find("//pre//span[text()='green']").value_of_css_property("color") == "rgba(0, 255, 0, 1)"
    assert page.find("//pre[@aria-label='Output']").text.strip() == "100 % green"


def retries_groups(page):
    def member(name, payload="true", **fields):
        return {"id": name, "context_id": name.split(".")[0], "runner": "r", "payload": payload, **fields}

    def ended(*names):
        page.until("their end", lambda: all(call("job.get", job_id=name).get("completed_at") for name in names))

    with tempfile.TemporaryDirectory() as folder:
        markup = "<script>document.title = 1</script>"
        call("jobs.submit", jobs=[
            member("etl.fetch"), member("etl.clean", f"! mkdir {folder}/a", after=["etl.fetch"]),
            member("etl.load", f"(echo '{markup}'; seq 100000) >a.html", after=["etl.clean"], artifacts=["a.html"]),
            member("fan.1"), member("fan.2", f"! mkdir {folder}/b")])
        ended("etl.load", "fan.1", "fan.2")
        page.go("#/jobs?context_id=fan")
        page.sees("Array fan")
        page.find("//*[@role='progressbar'][@aria-valuenow='2']/*[@class='failed']")
        page.click("Retry failed …")
        page.confirm("Retry")
        page.sees("1 job queued for retry.")
        page.go("#/job/etl.load")
        page.sees("Pipeline etl", "failed 2")
        assert page.find("//*[@class='graph']").text.split() == "fetch completed clean failed load failed".split()
        assert len(page.browser.find_elements(By.CSS_SELECTOR, ".graph path")) == 2
        page.click("Retry failed …")
        page.confirm("Retry")
        page.sees("completed 3")
        assert call("job.get", job_id="etl.fetch")["attempt"] == 1
        assert page.find("//td[@data-label='CPU']").text.endswith("s")
        assert page.find("//td[@data-label='memory']").text.endswith("iB")
        page.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
        page.find("//button[@aria-label='Download a.html']").click()
        file, lines = pathlib.Path(folder, "a.html"), [markup, *map(str, range(1, 100001))]
        page.until("the file", lambda: file.exists() and file.read_text().splitlines() == lines)
        assert page.browser.title.startswith("etl.load") and len(page.browser.window_handles) == 1


def edits_schedules(page):
    """Fields that the form does not offer are kept."""
    job = {"runner": "r", "payload": "echo old", "args": ["a b"], "limit": {"key": "k", "concurrency": 2}, "max_attempts": 2}
    before = call("schedule.create", name="yearly", cron="0 0 1 7 *", time_zone="Asia/Tokyo", overlap="skip",
                  jitter_seconds=9, job=job)
    page.go("#/schedules")
    page.find("//a[@aria-label='Edit yearly']").click()
    page.fill(payload="exit 9")
    page.click("Save")
    page.sees("yearly runs next at")
    after = call("schedule.get", name="yearly")
    assert after == before | {"command": "exit 9", "job": before["job"] | {"payload": "exit 9"}}, (before, after)
    call("job.result", job_id=call("schedule.trigger", name="yearly"))
    page.go("#/")
    page.sees("The last run of yearly failed")
    page.go("#/schedules")
    page.find("//*[@class='runs']/a[@class='failed']").click()
    page.sees("exit status 9")
    call("schedule.delete", name="yearly")


def shows_workers_and_totals(page):
    call("register_runner", name="far", queue="far")
    call("runner.update", name="far", workers="remote")
    call("jobs.submit", jobs=[{"id": name, "runner": "far", "payload": "true"} for name in ("leased", "behind")])
    [work] = call("work.fetch", runner="far", worker="laptop", executors=["shell"])
    page.go("#/workers")
    page.sees("laptop", "busy", "shell")
    page.click("leased")
    page.sees("on worker laptop")
    page.go("#/")
    page.sees("Running\n1", "Queued\n1", "Oldest wait · far", "Failed\n", " slots", "exit status 3", "Webhook crm")
    assert page.browser.execute_script("return document.querySelector('.trouble').getBoundingClientRect().bottom + scrollY") < 800
    call("job.stop", job_id="behind")
    call("work.finish", lease=work["lease"], success="")
    call("remove_runner", actor_id="far")


def ends_logins(page):
    page.click("Log out")
    page.find("//input[@name='key']")
    assert page.browser.execute_cdp_cmd("Network.getAllCookies", {})["cookies"] == []
    page.load()
    page.find("//input[@name='key']").send_keys(call("key.create", name="brief", scopes=["read"])["key"] + Keys.ENTER)
    page.sees("Log out")
    call("key.revoke", name="brief")
    page.go("#/jobs")
    page.sees("Your login has ended")
    page.go("#/runners")
    page.sees("Your login has ended")
    page.load()
    page.find("//input[@name='key']").send_keys(key + Keys.ENTER)
    page.sees("Log out")


def moves_runners(page):
    page.go("#/runners")
    page.click("Move …")
    page.confirm("Move")
    page.sees("r moved to n2.", "moved 1×")
    page.picture("runners")
    page.click("Register a runner …")
    page.focus.send_keys("other" + Keys.ENTER)
    page.sees("other registered.")
    page.find("//button[@aria-label='Stop other']").click()
    page.confirm("Stop")
    page.sees("other stopped.")
    page.find("//button[@aria-label='Start other']").click()
    page.sees("other started.")


def drains(page):
    page.go("#/")
    page.find("//td[@data-label='labels' and text()='gpu']")
    page.find("//button[@aria-label='Drain n2']").click()
    page.confirm("Drain")
    page.sees("n2 is drained", "Undo drain")
    page.click("Undo drain")
    page.sees("n2 accepts runners again.")


def shows_what_the_key_allows(page):
    keys = {
        "reader": call("key.create", name="reader", scopes=["read"])["key"],
        "one-runner": call("key.create", name="one-runner", scopes=["user"], runners=["other"])["key"],
    }
    page.go("#/keys")
    page.sees("one-runner", "valid")
    for name, secret in keys.items():
        page.click("Log out")
        page.find("//input[@name='key']").send_keys(secret + Keys.ENTER)
        page.sees("Log out")
        page.go("#/keys")
        page.sees("Logged in with " + name)
        assert "valid" not in page.text()
        page.go("#/runners")
        page.sees("other")
        assert not page.browser.find_elements(By.CSS_SELECTOR, "main button"), page.text()
        page.go("#/schedules")
        page.sees("nightly" if name == "reader" else "No schedules yet.")
        assert not page.browser.find_elements(By.CSS_SELECTOR, "main button"), page.text()
        page.go("#/jobs")
        page.sees("broken" if name == "reader" else "No matching jobs.")
        assert ("New job" in page.text()) == (name == "one-runner")
        page.go("#/")
        page.sees("Nodes" if name == "reader" else "Your key does not have access to cluster status.")
        assert "Drain" not in page.text()
        assert name == "reader" or "last hour" not in page.text()


def fits_a_phone(page):
    page.resize(360, 740)
    for route in "#/", "#/runners", "#/jobs", "#/job/broken", "#/job/soon", "#/events", "#/keys", "#/new", \
            "#/schedules", "#/newschedule", "#/workers", "#/job/etl.load":
        page.go(route)
        page.find("//h1")
        time.sleep(0.3)
        width = page.browser.execute_script("return document.documentElement.scrollWidth")
        assert width <= 360, f"{route} is {width} pixels wide"
    page.resize(1280, 900)


def outlives_its_node(page):
    """The page goes on by the other node, with its key and where it was."""
    page.click("Log out")
    page.find("//input[@name='key']").send_keys(key + Keys.ENTER)
    page.sees("2 of 2 nodes are alive")
    page.go("#/jobs")
    page.sees("broken")
    os.kill(int(pid), signal.SIGKILL)
    page.sees("is not responding. Connected to ")
    creates(page, "afterwards", "echo still here")
    page.sees("completed", "still here")
    page.go("#/")
    page.sees("n1 is down")
    page.find("//button[@aria-label='Forget n1']").click()
    page.confirm("Forget")
    page.sees("n1 removed from the member list.")
    page.picture("substitute")
    # The browser tells of the connections that it could not make.
    page.browser.get_log("browser")


page = Page()
try:
    for check in (logs_in, shows_failures, follows_and_stops, retries, shows_each_attempt, finds_and_saves_output,
                  shows_truncation, filters_jobs, acts_on_several, works_by_keyboard, keeps_a_press,
                  waits_and_tries_again, sets_runners, keeps_schedules, moves_runners, draws_the_last_hour, drains,
                  shows_failing_schedules, searches_jobs, renders_terminal_output, retries_groups, edits_schedules,
                  shows_workers_and_totals, fits_a_phone, is_accessible, shows_what_the_key_allows, ends_logins,
                  outlives_its_node):
        check(page)
        print(check.__name__, flush=True)
        page.has_no_errors()
finally:
    page.browser.quit()
