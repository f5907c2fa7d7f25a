"""Runs in the dashboard: by date, in a backfill, with skipped steps and computed arrays, and by their parameters."""

import os

import pytest
from harness import Cluster
from live_nodes import KEY, Sandbox, wait_for

Keys = pytest.importorskip("selenium.webdriver").Keys
pytestmark = pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store("sqlite"), 1)
        cluster.runner("default", cluster.nodes[0])
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def page(node):
    from browser import Page

    page = Page(f"http://{node.address}")
    page.text = lambda: page.browser.execute_script("return document.body.innerText")
    try:
        # The browser's dates differ from those of the schedules.
        page.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "America/Los_Angeles"})
        page.load()
        page.find("//input[@name='key']").send_keys(KEY + Keys.ENTER)
        page.sees("Log out")
        yield page
        page.has_no_errors()
    finally:
        page.browser.quit()


def shows(page, selector, wanted, read="textContent"):
    """Waits until the elements have exactly these texts, in any order."""
    script = "return [...document.querySelectorAll(arguments[0])].map(each => each[arguments[1]])"

    def is_shown():
        texts = page.browser.execute_script(script, selector, read)
        return sorted(" ".join(text.split()) for text in texts) == sorted(wanted)

    page.until(f"{wanted} in {selector}", is_shown)


def until_exists(path):
    return f"until [ -e {path} ]; do sleep 0.1; done"


def backfill_of(node, name, **wanted):
    def matching():
        backfill = node.call("schedule.get", name=name)["backfill"]
        return backfill and wanted.items() <= backfill.items() and backfill

    return wait_for(f"a backfill with {wanted}", matching)


def ask_for_backfill(page, first, last):
    for name, date in ("from", first), ("to", last):
        page.find(f"//dialog//input[@name='{name}']")
        page.browser.execute_script(f"document.querySelector('dialog [name={name}]').value = '{date}'")
    page.click("Continue")


def test_a_backfill_is_started_followed_and_cancelled(page, node, tmp_path):
    payload = f"case $HERO_DATE in *-01) false;; *-02) {until_exists(tmp_path / 'go')};; esac"
    node.call("template.set", name="night", runner="default", steps={"load": {"payload": payload}})
    node.call("schedule.create", name="night", cron="30 0 * * *", time_zone="Asia/Tokyo", template="night")
    node.call("schedule.pause", name="night")
    page.go("#/schedules/night")
    page.click("Backfill …")
    ask_for_backfill(page, "2024-02-29", "2024-02-01")
    page.find("//dialog//*[@role='alert'][contains(., 'before the first date')]")
    ask_for_backfill(page, "2024-02-29", "2024-03-04")
    page.sees("5 runs to start.")
    page.confirm("Start backfill")
    failed, active = "night@2024-02-29T15:30:00Z", "night@2024-03-01T15:30:00Z"
    backfill_of(node, "night", active_runs=[active])
    wait_for("its run", lambda: node.jobs(context_id=active, status="running"))
    page.refresh()
    page.sees("Backfill of 2024-02-29 to 2024-03-04", "2 of 5 finished")
    shows(page, ".backfill .links", [f"In progress: {active}", f"Failed: {failed}"])
    shows(page, ".months a", ["2024-02-29: completed", "2024-03-01: failed", "2024-03-02: unfinished"], "title")

    page.click("Cancel backfill …")
    page.confirm("Cancel backfill")
    backfill_of(node, "night", state="cancelling")
    (tmp_path / "go").touch()
    backfill_of(node, "night", state="cancelled")
    page.refresh()
    page.sees("3 of 5 finished")
    page.tab_to("//a[@title='2024-03-02: completed']")
    page.press(Keys.LEFT, Keys.ENTER)
    page.find(f"//h1[.='{failed}']")
    page.find("//div[dt='Scheduled for'][dd='2024-03-01 00:30 UTC+09:00']")


def test_a_day_with_several_runs_lists_them(page, node):
    job = {"runner": "default", "payload": "[[ $HERO_SCHEDULED_AT != *-02T12* ]]", "caller_id": "shared"}
    for name, cron in ("often", "0 0,12 * * *"), ("not-often", "0 6 * * *"):
        node.call("schedule.create", name=name, cron=cron, job=job)
        node.call("schedule.pause", name=name)
        node.call("schedule.backfill", name=name, parallel=4, **{"from": "2024-05-01", "to": "2024-05-02"})
    backfill_of(node, "often", state="failed")
    backfill_of(node, "not-often", state="completed")
    page.go("#/schedules/often")
    shows(page, ".months button", ["2024-05-01: 2 completed", "2024-05-02: 1 failed, 1 completed"], "title")
    page.find("//button[@class='day failed']").click()
    shows(page, ".firings li", ["00:00 completed", "12:00 failed"])
    page.click("12:00")
    page.find("//h1[.='often@2024-05-02T12:00:00Z']")


def test_skipped_steps_are_shown_and_unused_members_are_not(page, node, tmp_path):
    steps = {
        "list": {"payload": f"{until_exists(tmp_path / 'go')}; echo '<b>one</b>'; echo two"},
        "work": {"payload": "touch out", "artifacts": ["out"], "array": {"from": "list", "max": 4}},
        "merge": {"payload": "true", "input_from": ["work"]},
        "mail": {"payload": "true", "if": "false"},
    }
    node.call("template.set", name="fan", runner="default", steps=steps)
    node.call("template.run", name="fan", id="fan")
    page.go("#/job/fan")
    shows(page, ".graph strong", ["list", "work.*", "merge", "mail.if", "mail"])
    (tmp_path / "go").touch()
    node.call("job.result", job_id="fan")
    page.refresh()
    shows(page, ".group .tally > *", ["6 of 6 finished", "completed 5", "skipped 1"])
    shows(page, ".graph strong", ["list", "work.1", "work.2", "merge", "mail.if", "mail"])
    page.find("//*[@class='graph']//a[@title='fan.merge, after fan.work.1, fan.work.2']")
    for name, state in ("mail.if", "false"), ("mail", "skipped"):
        page.find(f"//*[@class='graph']//a[strong='{name}'][span='{state}']")
        page.find(f"//*[@class='timeline']//li[a='{name}'][span='{state}']")

    page.go("#/job/fan.mail")
    page.find("//*[@role='status'][.='skipped']")
    page.find("//pre[@class='reason'][contains(., 'its condition is false')]")
    page.find("//*[@class='graph']//a[@aria-current][@class='skipped']")
    page.click("fan.mail.if", "//div[dt='Condition']")
    page.sees("The condition is false.")
    page.go("#/jobs?context_id=fan")
    page.find("//table//tr[td='fan.mail'][td='skipped']")
    page.go("#/job/fan.merge")
    page.find("//div[dt='Input from'][normalize-space(dd)='work.*: fan.work.*']")
    page.click("fan.work.*", "//div[dt='Depends on']")
    shows(page, ".jobs a.id", ["fan.work.1", "fan.work.2"])
    page.click("fan.work.1")
    page.sees("Item: <b>one</b>", "fan.list (item 1 of at most 4)")

    page.go("#/new?copy=fan.work.2")
    page.fill(id="copy" + Keys.ENTER)
    page.find("//h1[.='copy']")
    node.call("job.result", job_id="copy")
    assert node.call("job.get", job_id="copy")["item"] == "two"


def test_runs_are_found_by_a_parameter_and_repeated_with_their_time(page, node):
    node.call("template.set", name="bill", runner="default", params={"TENANT": {}}, steps={"a": {"payload": "true"}})
    time = "2024-03-01T00:30:00+09:00"
    node.call("template.run", name="bill", id="first", params={"TENANT": "<b>&"}, scheduled_at=time)
    node.call("template.run", name="bill", id="second", params={"TENANT": "other"})
    page.go("#/templates/bill")
    shows(page, "tbody a.id", ["first", "second"])
    page.fill(value="<b>&" + Keys.ENTER)
    shows(page, "tbody a.id", ["first"])
    page.go(page.browser.execute_script("return location.hash"))
    shows(page, "tbody a.id", ["first"])
    page.find("//tr[td='first'][td='2024-03-01 00:30 UTC+09:00'][td='TENANT=<b>&']")
    page.go("#/templates/bill?param=TENANT&value=nobody")
    page.sees("No runs with TENANT=nobody.")

    page.go("#/jobs?search=TENANT%3D%3Cb")
    shows(page, ".jobs .match", ["TENANT=<b>&"])
    page.click("first")
    shows(page, "pre[aria-label=Parameters]", ["TENANT=<b>&"])
    page.click("Run again with changes")
    page.fill(id="third" + Keys.ENTER)
    page.find("//h1[.='third']")
    [run] = node.call("template.runs", name="bill", limit=1)["runs"]
    assert (run["id"], run["params"], run["scheduled_at"]) == ("third", {"TENANT": "<b>&"}, time)
