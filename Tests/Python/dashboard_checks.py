#!/usr/bin/python3
"""What people see and do in the dashboard, in a real browser.

    dashboard_checks.py http://HOST:PORT PID KEY [DIRECTORY]

DashboardTests starts it, with two nodes n1 and n2, the runner r at n1, and a webhook at n1 that always
fails. It kills n1 in the end. It needs Debian's python3-selenium and
chromium-driver. With a directory it leaves pictures there.
"""

import glob
import json
import os
import pathlib
import re
import signal
import sys
import tempfile
import urllib.request

from browser import Page
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

url, pid, key, *rest = sys.argv[1:]
# Each view, with something that it shows only once its data has arrived.
VIEWS = {
    "#/": (" slots", "exit status 3", "Webhook crm", "waited up to"), "#/runners": ("other",), "#/jobs": ("3 of 3 finished",),
    "#/job/colours": ("Error 3",), "#/job/broken": ("Payload",), "#/job/soon": ("Payload",), "#/events": ("was queued",),
    "#/keys": ("No keys yet",), "#/new": ("Payload",), "#/schedules": ("nightly",), "#/newschedule": ("Payload",),
    "#/workers": (), "#/templates": ("No templates yet",), "#/job/etl.load": ("3 of 3 finished", "Artifacts"),
    "#/schedules/nightly": ("Duration of recent runs", "Waiting and running"),
    "#/runners/r": ("Code and variables", "Settings …"), "#/services": ("No services yet",),
}


def respond(method, params, at=url, secret=key):
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {secret}"}
    with urllib.request.urlopen(urllib.request.Request(at, body, headers)) as answer:
        return json.load(answer)


def call(method, **params):
    """Asks the node without the page."""
    response = respond(method, params)
    assert "result" in response, response
    return response["result"]


def echo(name):
    return {"id": name, "runner": "r", "executor": "echo", "payload": "", "timeout": 0, "env_vars": {}, "caller_id": "several",
            "context_id": "", "created_at": "", "updated_at": ""}


def logs_in(page):
    page.load()
    page.sees("Log in")
    page.find("//input[@name='key']").send_keys("wrong" + Keys.ENTER)
    page.sees("Unauthorized")
    # By the keyboard only: the field has the focus.
    page.press(key + Keys.ENTER)
    page.sees("Log out", "2 of 2 nodes are alive")
    assert page.browser.execute_script("return sessionStorage.length + document.cookie.length") == 0
    # test_logins.py checks that the proof grants nothing.
    storage = page.browser.execute_script("return {...localStorage}")
    assert list(storage) == ["hero.proof"]
    assert key not in str([storage, page.browser.execute_cdp_cmd("Network.getAllCookies", {})])
    page.load()
    page.sees("Log out", "2 of 2 nodes are alive")
    assert key not in page.browser.execute_script("return document.documentElement.outerHTML + location.href")


def creates(page, name, payload, timeout=0):
    page.go("#/new")
    identifier = page.find("//input[@name='id']")
    identifier.clear()
    identifier.send_keys(name)
    page.find("//textarea[@name='payload']").send_keys(payload)
    page.browser.execute_script("document.querySelector('[name=timeout]').value = arguments[0]", timeout)
    page.click("Run")
    page.until("its page", lambda: page.browser.find_element(By.TAG_NAME, "h1").text == name)


def shows_failures(page):
    creates(page, "broken", "echo 'no such table: <b>users</b>' >&2; exit 3")
    page.sees("exit status 3: no such table: <b>users</b>")
    page.picture("failure")
    page.go("#/")
    page.sees("Latest failures", "exit status 3: no such table: <b>users</b>")
    page.click("exit status 3: no such table: <b>users</b>")
    page.sees("Attempts", "History", "24 h (runner default)")


def follows_and_stops(page):
    # On a busy machine, a page that keeps growing fast makes the browser ever slower.
    creates(page, "long", "for i in $(seq 9000); do echo line $i; [ $i -lt 5 ] || sleep 1; done", timeout=3600)
    page.sees("running", "live", "line 3\n")
    assert "runner default" not in page.text()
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
    page.press("GREETING" + Keys.TAB + "all is well")
    page.click("Run")
    page.sees("completed", "all is well")


def finds_and_saves_output(page):
    creates(page, "colours", "printf '\\033[1;31mError\\033[0m %s\\ttab\\r\\n' 1 2 3; echo Last error >&2")
    page.sees("completed")
    # The payload has the same words.
    page.find("//pre[@aria-label='Output'][contains(., 'Error 3')][contains(., 'Last error')]")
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
    scripts = glob.glob(f"{pathlib.Path(__file__).parents[2]}/.build/pypi/lib/*/site-packages/axe_playwright_python/axe.min.js")
    if not scripts:
        return print("axe is not here")
    axe = pathlib.Path(scripts[0]).read_text()
    page.browser.execute_script(axe)

    def violations():
        # axe works over several tasks, and misjudges elements that are replaced in between.
        return page.browser.execute_async_script(
            "const done = arguments[0]; axe.run({elementRef: true}).then(({violations}) => done(violations.flatMap("
            "({help, nodes}) => nodes.filter(node => node.element.isConnected).map(node => [help, node.html]))),"
            "error => done(String(error)))")

    for dark in False, True:
        page.resize(1280, 900, dark)
        for route, texts in VIEWS.items():
            page.go(route)
            page.sees(*texts)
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
    page.enter("//nav/a[.='Jobs']")
    page.tab_to("//input[@aria-label='Select long']")
    page.press(Keys.SPACE)
    page.sees("1 selected")
    page.enter("//button[.='Delete …']")
    page.sees("Delete 1 job?")
    page.enter("//dialog//button[.='Delete']")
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
          // A stall between press and release must not reach the limit of a press.
          window.realTimeout = setTimeout;
          window.setTimeout = (action, delay) => delay < 5000 ? realTimeout(action, delay) : 0;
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
    page.browser.execute_script("window.setTimeout = realTimeout")
    page.browser.execute_script("arguments[0].dispatchEvent(new PointerEvent('pointerdown'))", button())
    page.sees("version 4")
    page.browser.execute_script("document.getElementById('pressed').remove()")


def waits_and_tries_again(page):
    """A job that waits for its time, and then for its next attempt."""
    job = {"id": "later", "runner": "r", "executor": "shell", "payload": "exit 75", "timeout": 0, "env_vars": {},
           "caller_id": "", "context_id": "", "created_at": "", "updated_at": "", "run_at": "2090-01-02T03:04:00Z",
           "retry_on": [75], "max_attempts": 2, "backoff": {"kind": "constant", "seconds": 36000, "jitter": 0}}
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
    page.sees("Retrying: attempt 2 starts in 10 h")
    page.go("#/jobs?status=queued")
    page.sees("queued, attempt 2 starts in 10 h")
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
    page.sees("every second")
    assert {each["name"]: each["overlap"] for each in call("schedule.list")} == {"nightly": "queue", "pulse": "allow"}
    page.until("a firing", lambda: call("jobs.query", caller_id="schedule:pulse")["jobs"])
    # On a slow machine its jobs would pile up.
    call("schedule.pause", name="pulse")
    # The list is fresh whenever it is opened.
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
    page.click("Resume", "//tr[contains(., 'nightly')]")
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
    # A job that was created before the runner was removed would count in later totals.
    for job in call("jobs.query", caller_id="schedule:orphan", status="queued")["jobs"]:
        respond("job.stop", {"job_id": job["id"]})


def shows_truncation(page):
    notice = lambda: page.find("//section[@aria-label='Output']//span[@class='warning']").text
    with tempfile.TemporaryDirectory() as folder:
        # Only the first attempt exceeds the cap. The page does not draw these escape sequences, which keeps it quick.
        creates(page, "verbose", f"mkdir {folder}/ran && yes \"$(printf '\\033[%061dm' 0)\" | tr -d '\\n' | head -c 1048581")
        assert notice().startswith("Truncated: 5 bytes dropped")
        # A page that has kept up with the running job has received those bytes too, and so shows no gap.
        page.go(page.browser.execute_script("return location.hash"))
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
    page.go("#/")

    def agrees():
        # Jobs of earlier checks may still be ending.
        history = call("node.history")
        completed, failed = sum(history["completed"]), sum(history["failed"])
        summary = f"In the last hour {completed} jobs completed and {failed} failed"
        page.browser.find_element(By.XPATH, f"//*[@role='img'][starts-with(@aria-label, '{summary}')]")
        return completed and failed and f"{completed} completed" in page.text() and f"{failed} failed" in page.text()

    page.until("the node's counts", agrees)
    page.sees("waited up to", "ran up to", "Webhook crm is failing on n1", call("webhook.list")[0]["server"])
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
    page.sees(f"failed {call('jobs.count')['counts']['failed']}")
    page.go("#/jobs?caller_id=dashboard")
    page.sees("echo $GREETING")
    page.go("#/jobs")
    page.fill(search="status 3: no such" + Keys.ENTER)
    page.until("the match", lambda: listed() == ["broken"])
    page.find("//option[@value='24h']").choose()
    page.until("the filters", lambda: page.browser.current_url.endswith("?search=status+3%3A+no+such&last=24h"))
    page.settle()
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
    call("job.run", job=echo("red") | {"executor": "shell", "payload": "printf '\\033[1;31mno\\033[m rows\\033x' >&2; false"})
    assert call("job.get", job_id="red")["attempts"][0]["reason"] == "exit status 1: no rows x"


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
        page.sees("Pipeline etl", "failed 1", "not run 1", "etl.clean failed on n")
        graph = " ".join(page.find("//*[@class='graph']").text.split())
        assert re.fullmatch(r"fetch completed \S+ \w+ clean failed \S+ \w+ load not run", graph), graph
        assert len(page.browser.find_elements(By.CSS_SELECTOR, ".graph path")) == 2
        page.click("Retry failed …")
        page.confirm("Retry")
        page.sees("completed 3")
        assert call("job.get", job_id="etl.fetch")["attempt"] == 1
        # The graph and the attempts are polled separately.
        page.until("its CPU time", lambda: page.find("//td[@data-label='CPU']").text.endswith("s"))
        assert page.find("//td[@data-label='memory']").text.endswith("iB")
        page.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
        page.find("//button[@aria-label='Download a.html']").click()
        file, lines = pathlib.Path(folder, "a.html"), [markup, *map(str, range(1, 100001))]
        page.until("the file", lambda: file.exists() and file.read_text().splitlines() == lines)
        assert page.browser.title.startswith("etl.load") and len(page.browser.window_handles) == 1


def edits_schedules(page):
    """Fields that the form does not offer are kept."""
    job = {"runner": "r", "payload": "echo old", "args": ["a b"], "limit": {"key": "k", "concurrency": 2}, "max_attempts": 2,
           "retry_on": []}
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
    call("runner.update", name="far", workers="remote", lease_seconds=3600)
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
    page.press("other" + Keys.ENTER)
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
        assert not page.browser.find_elements(By.CSS_SELECTOR, "main button:not(thead button)"), page.text()
        page.go("#/schedules")
        page.sees("nightly" if name == "reader" else "No schedules yet.")
        assert not page.browser.find_elements(By.CSS_SELECTOR, "main button:not(thead button)"), page.text()
        page.go("#/jobs?caller_id=dashboard")
        page.sees("broken" if name == "reader" else "No matching jobs.")
        assert ("New job" in page.text()) == (name == "one-runner")
        page.go("#/")
        page.sees("Nodes" if name == "reader" else "Your key does not have access to cluster status.")
        assert "Drain" not in page.text() and "Restart" not in page.text()
        assert name == "reader" or "last hour" not in page.text()


def fits_a_phone(page):
    for route, texts in VIEWS.items():
        page.go(route)
        page.sees(*texts)
        for screen in 1024, 360:
            page.resize(screen, 740)
            page.until("the new size", lambda: page.browser.execute_script("return innerWidth") == screen)
            width = page.browser.execute_script("return document.documentElement.scrollWidth")
            assert width <= screen, f"{route} is {width} pixels wide on a screen of {screen}"
    page.resize(1280, 900)


def outlives_its_node(page):
    """The page goes on by the other node, with its key and where it was."""
    page.click("Log out")
    page.find("//input[@name='key']").send_keys(key + Keys.ENTER)
    page.sees("2 of 2 nodes are alive")
    page.go("#/jobs?caller_id=dashboard")
    page.sees("broken")
    [other] = [f"http://{member['api']}" for member in call("cluster.members") if member["name"] == "n2"]
    token = page.browser.execute_script("return import('/dashboard/login.js').then(login => login.resumeLogin())")
    page.until("the login at n2", lambda: "result" in respond("key.current", {}, other, token))
    os.kill(int(pid), signal.SIGKILL)
    page.sees("is not responding. Connected to ")
    runners = lambda: respond("get_all_runner_status", {}, other).get("result", [])
    page.until("the takeover", lambda: {(runner["node"], runner["state"]) for runner in runners()} == {("n2", "running")})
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


page = Page(url, *rest)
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
