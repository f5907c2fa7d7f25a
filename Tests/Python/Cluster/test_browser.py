"""The dashboard of a `cluster init` node in Chromium: over HTTPS, by keyboard, and while its views are redrawn."""

import base64
import hashlib
import os
import re
import subprocess
from datetime import datetime

import pytest
from harness import settled
from live_nodes import Sandbox, wait_for
from test_join import Machine

Keys = pytest.importorskip("selenium.webdriver").Keys
pytestmark = pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        node = Machine(sandbox, "n1")
        node.init()
        yield node.start()


@pytest.fixture(scope="module")
def page(node):
    from browser import Page

    public = subprocess.check_output(["openssl", "pkey", "-in", node.data / "node.key", "-pubout", "-outform", "der"])
    pin = base64.b64encode(hashlib.sha256(public).digest()).decode()
    page = Page(f"https://{node.address}", flags=[f"--ignore-certificate-errors-spki-list={pin}"])
    try:
        log_in(page, node)
        yield page
        page.has_no_errors()
    finally:
        page.browser.quit()


def log_in(page, node):
    page.load()
    page.sees("Enter your API key.", "admin.secret")
    page.press((node.data / "admin.secret").read_text().strip(), Keys.ENTER)
    page.sees("Log out")


def submit(node, job_id, payload="true", **fields):
    [outcome] = settled(node, "jobs.submit", jobs=[{"id": job_id, "runner": "default", "payload": payload, **fields}])
    assert "error" not in outcome


def run(node, job_id, payload="true", **fields):
    submit(node, job_id, payload, **fields)
    wait_for(f"the end of {job_id}", lambda: node.call("job.get", job_id=job_id).get("completed_at"))


def keeps_focus(page, control, change, result):
    """The focus stays on `control` while `change` makes the page draw `result`."""
    page.tab_to(control)
    change()
    page.refresh()
    page.find(result)
    assert page.has_focus(control)


def is_on_screen(page, xpath):
    """Whether an element is wholly visible without scrolling."""
    script = """
        const box = document.evaluate(arguments[0], document).iterateNext()?.getBoundingClientRect();
        return box?.width > 0 && box.left >= 0 && box.right <= innerWidth && box.bottom + scrollY <= innerHeight"""
    return page.browser.execute_script(script, xpath)


def milliseconds(time):
    return datetime.fromisoformat(time).timestamp() * 1000


def test_a_login_survives_a_reload_but_no_logout(page, node):
    [cookie] = page.browser.execute_cdp_cmd("Network.getAllCookies", {})["cookies"]
    assert cookie["secure"] and cookie["httpOnly"]
    page.load()
    page.enter("//button[.='Log out']")
    page.sees("Enter your API key.")
    assert page.has_focus("//input[@name='key']")
    log_in(page, node)


def test_job_filters(page, node):
    page.go("#/jobs?caller_id=filters")
    failed = "//a[@name='state-failed']"
    page.enter(failed)
    page.sees("failed 0")
    assert page.has_focus(failed)
    keeps_focus(page, failed, lambda: run(node, "found", "false", caller_id="filters"), f"{failed}[.='failed 1']")
    page.tab_to("//select[@name='last']")
    page.press(Keys.DOWN, Keys.DOWN)
    page.tab_to("//input[@name='search']")
    page.press("fou", Keys.ENTER, "nd", Keys.ENTER)
    assert page.browser.current_url.endswith("?status=failed&search=found&caller_id=filters&last=1h")


def test_a_failure_that_moves_up_neither_loses_the_focus_nor_scrolls(page, node):
    run(node, "older", "echo older >&2; false")
    run(node, "newer", "echo newer >&2; false")
    page.resize(1280, 200)
    page.go("#/")
    link = "//ul[@class='failures']//a[contains(., 'older')]"

    def change():
        page.browser.execute_script("scrollTo(0, 0)")
        run(node, "again", "echo older >&2; false")

    keeps_focus(page, link, change, "//ul[@class='failures']/li[strong='2×'][contains(., 'older')]")
    assert page.browser.execute_script("return scrollY") == 0
    page.resize(1280, 900)


def test_a_retry_with_more_time(page, node):
    run(node, "slow", "sleep 600", timeout=0.05)
    page.go("#/job/slow")
    page.enter("//button[.='Retry with more time …']")
    page.fill(timeout="0.5")
    page.confirm("Retry")
    page.sees("Attempt 2.", "timed out after 0.5 s")


def test_the_cost_of_a_failure_and_the_defaults_for_new_runners(page, node):
    page.go("#/overview")
    page.sees("Jobs do not fail over", "run hero-supervisor store move --postgres URL.")
    page.go("#/runners")
    try:
        page.click("Defaults for new runners …")
        page.find("//dialog//option[.='On all nodes']").choose()
        page.fill(concurrency="5")
        page.confirm("Save")
        page.sees("Defaults saved.")
        assert node.call("runner.defaults") == {"workers": "cluster", "concurrency": 5}
    finally:
        node.call("runner.set_defaults", reset=True)


def test_a_pipeline_and_its_artifact(page, node, gates, tmp_path):
    submit(node, "etl.a", gates.job("a", "default")["payload"] + f"; ! mkdir {tmp_path}/ran", context_id="etl")
    submit(node, "etl.b", "echo rows >out.csv", context_id="etl", after=["etl.a"], artifacts=["out.csv"])
    page.go("#/job/etl.a")
    step = "//*[@class='graph']//a[strong='b']"
    keeps_focus(page, step, lambda: gates.open("a"), f"{step}[@class='not-run']")
    page.press(Keys.ENTER)
    page.enter("//button[.='Retry failed …']")
    page.enter("//dialog//button[.='Retry']")
    page.sees("completed 2")
    assert page.has_focus("//*[@class='group']//*[@class='bar']")
    page.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.enter("//button[@aria-label='Download out.csv']")
    file = tmp_path / "out.csv"
    page.until("the file", lambda: file.exists() and file.read_text() == "rows\n")
    keeps_focus(page, "//dd//a[.='etl.a']", lambda: node.call("job.retry", job_id="etl.b"), "//tbody/tr[th='2']")


def test_a_failed_chain_on_a_phone(page, node):
    run(node, "chain.a", "echo broken link >&2; false", context_id="chain")
    for before, step in "ab", "bc", "cd":
        run(node, f"chain.{step}", context_id="chain", after=[f"chain.{before}"])
    page.resize(360, 740)
    page.go("#/")
    page.find("//ul[@class='failures']/li[strong='1×']/a[contains(., 'broken link')]")
    assert "did not complete" not in page.text()
    page.go("#/jobs?context_id=chain")
    cause = "//*[@aria-label='Cause'][p='chain.a failed on n1'][contains(pre, 'broken link')]"
    page.until("the cause", lambda: is_on_screen(page, cause))
    page.find("//tr[td='chain.b'][td='not run']")
    page.go("#/job/chain.d")
    page.find("//*[@role='status'][.='not run']")
    page.until("the cause", lambda: is_on_screen(page, cause))
    page.find("//*[@class='graph']//a[@aria-current]")
    edge = "return document.querySelector('.graph [aria-current]').getBoundingClientRect().right"
    assert page.browser.execute_script(edge) <= 360
    page.resize(1280, 900)


def test_a_failed_run_shows_its_cause_first(page, node):
    node.call("register_runner", name="held", queue="held")
    node.call("runner.pause", name="held")
    steps = {
        "a": {"payload": "true"},
        "b": {"payload": "true", "after": ["a"]},
        "c": {"payload": "seq 200 >&2; echo '<b>no rows' >&2; exit 3", "after": ["b"]},
        "d": {"payload": "true", "after": ["c"]},
        "side": {"payload": "true", "runner": "held"},
    }
    node.call("template.set", name="import", runner="default", steps=steps)
    node.call("template.run", name="import", id="import:1")
    node.call("job.result", job_id="import:1.d")
    page.resize(360, 740)
    page.go("#/job/import:1")
    cause = "//*[@aria-label='Cause'][p='import:1.c failed on n1'][contains(pre, '<b>no rows')]"
    page.find(cause)
    node.call("runner.resume", name="held")
    page.find("//*[@role='status'][.='failed']")
    page.sees("5 of 5 finished", "failed 1", "not run 1")
    page.until("one cause", lambda: page.text().count("<b>no rows") == 1 and is_on_screen(page, cause))
    assert "did not complete" not in page.text().split("Details")[0]
    page.resize(360, 2000)
    page.until("the failed step", lambda: is_on_screen(page, "//*[@class='graph']//a[strong='c']"))
    page.resize(1280, 900)


def test_the_timeline_separates_waiting_from_running(page, node, tmp_path):
    retry = {"max_attempts": 2, "retry_on": ["failed"], "backoff": {"kind": "constant", "seconds": 1}}
    submit(node, "timed.a", f"sleep 0.2; ! mkdir {tmp_path}/ran", context_id="timed", **retry)
    run(node, "timed.b", "sleep 0.2", context_id="timed", after=["timed.a"])
    a, b = (node.call("job.get", job_id=f"timed.{name}") for name in "ab")
    attempts = a["attempts"] + b["attempts"]
    created = node.call("job.history", job_id="timed.a")[0]["at"]
    times = [created, *(attempt[edge] for attempt in attempts for edge in ("started_at", "ended_at"))]
    times = [milliseconds(time) - milliseconds(created) for time in times]
    starts = times[:-1]
    starts[4] = max(starts[4], milliseconds(b["created_at"]) - milliseconds(created))
    page.go("#/jobs?context_id=timed")
    page.sees("in 2 attempts")
    bars = page.browser.execute_script("""return [...document.querySelectorAll(".track > *")].map(bar =>
        [bar.className, parseFloat(bar.style.left) / 100, parseFloat(bar.style.width) / 100])""")
    assert [kind for kind, _, _ in bars] == ["waited", "ran"] * 3
    assert [left * times[-1] for _, left, _ in bars] == pytest.approx(starts, abs=2)
    assert [(left + width) * times[-1] for _, left, width in bars] == pytest.approx(times[1:], abs=2)
    page.find("//*[@class='graph']//a[strong='b'][contains(small, ' ')]")
    script = "return import('/dashboard/format.js').then(format => arguments[0].map(format.preciseSpan))"
    spans = page.browser.execute_script(script, [0.6, 8.6, 84, 6120, 8640])
    assert spans == ["600 ms", "8.6 s", "1.4 min", "1.7 h", "2.4 h"]


def test_a_schedule_page_explains_each_run(page, node, tmp_path):
    # Triggers within one second would be one run.
    payload = f"mkdir {tmp_path}/ran || exit 0; sleep 1; echo quota $((6 * 7)) >&2; false"
    node.call("template.set", name="sync", runner="default", steps={"copy": {"payload": payload}})
    node.call("schedule.create", name="sync", cron="0 0 29 2 *", template="sync")
    page.go("#/schedules")
    page.click("sync", "//th")
    page.sees("No runs yet.")
    for _ in range(2):
        node.call("job.result", job_id=node.call("schedule.trigger", name="sync"))
    good, bad = node.call("schedule.get", name="sync", runs=2)["runs"]
    page.refresh()
    page.find("//button[@class='completed'][@aria-pressed='true']")
    page.sees("completed: median")
    script = "return [...document.querySelectorAll('.columns span')].map(bar => parseFloat(bar.style.height))"
    older, newer = page.browser.execute_script(script)
    assert older / newer == pytest.approx(bad["seconds"] / good["seconds"], rel=0.01)
    page.enter("//button[@class='failed']")
    page.sees(f"{bad['job_id']}.copy failed on n1", "quota 42")
    page.find("//*[@class='timeline']//li[a='copy'][span='failed']")
    assert page.has_focus("//button[@class='failed'][@aria-pressed='true']")
    page.click("copy")
    page.click("sync", "//div[dt='Schedule']")
    page.click("Delete …")
    page.confirm("Delete")
    page.find("//h1[.='Schedules']")


def test_a_schedule_warns_of_a_slow_run(page, node, gates):
    job = {"runner": "default", "payload": "sleep 1; " + gates.job("hung", "")["payload"]}
    node.call("schedule.create", name="hung", cron="0 0 29 2 *", job=job)
    page.go("#/schedule/hung")
    page.fill(warn_after_seconds="1" + Keys.ENTER)
    page.sees("hung runs next")
    job_id = node.call("schedule.trigger", name="hung")
    wait_for("the problem", lambda: "schedule_slow" in str(node.call("cluster.problems")))
    page.go("#/")
    page.click("A run of hung is taking longer than expected")
    page.sees("Warn after\n1 s", "taking longer than expected")
    gates.open("hung")
    node.call("job.result", job_id=job_id)
    page.refresh()
    page.find("//*[@class='limit']")
    page.click("Edit")
    page.fill(warn_after_seconds=Keys.ENTER)
    page.find("//h1[.='Schedules']")
    assert "warn_after_seconds" not in node.call("schedule.get", name="hung")
    node.call("schedule.delete", name="hung")


def test_the_log_has_times_while_a_job_runs_and_afterwards(page, node, tmp_path):
    def shown():
        return dict(
            page.browser.execute_script("""return [...document.querySelectorAll(".output > *")].flatMap(block =>
            block.textContent.trimEnd().split("\\n").map(line =>
              [line, getComputedStyle(block, "::before").content.replaceAll('"', "")]))""")
        )

    ticks = f"until [ -e {tmp_path}/end ]; do echo tick >&2; sleep 0.2; done"
    submit(node, "clock", f"printf 'été\\nhalf'; {ticks}; sleep 1.2; printf ' done\\nlast\\n'")
    wait_for("its output", lambda: "half" in node.call("job.logs", job_id="clock")["data"])
    page.go("#/job/clock")
    switch = page.find("//label[contains(., 'Times')]/input")
    switch.click()
    page.until("a live time", lambda: ":" in shown().get("tick", "") and "été" in shown())
    assert shown()["été"] == "–"
    (tmp_path / "end").touch()
    node.call("job.result", job_id="clock")
    marks = node.call("job.logs", job_id="clock", times=True)["times"]
    first, last = (f"{datetime.fromisoformat(marks[index]['at']).astimezone():%H:%M:%S}" for index in (0, -1))
    stored = {"été": first, "half done": first, "last": last}
    page.until("the stored times", lambda: stored.items() <= shown().items())
    switch.click()
    page.go("#/job/clock")
    page.until("no times", lambda: shown().get("last") == "none")
    switch.click()
    page.until("the stored times", lambda: stored.items() <= shown().items())
    switch.click()


def test_a_schedule_that_gains_runs(page, node):
    def trigger():
        node.call("job.result", job_id=node.call("schedule.trigger", name="rare"))

    node.call("schedule.create", name="rare", cron="0 0 29 2 *", job={"runner": "default", "payload": "echo"})
    page.go("#/schedules")
    keeps_focus(page, "//a[.='Edit']", trigger, "//*[@class='runs']/a")
    page.press(Keys.ENTER)
    page.tab_to("//input[@name='cron']")
    page.press("never")
    page.enter("//button[.='Save']")
    page.find("//*[@class='notice error']")
    assert page.has_focus("//button[.='Save']")
    page.fill(cron="5 0 29 2 *" + Keys.ENTER)
    page.find("//code[.='5 0 29 2 *']")
    page.enter("//button[.='Pause']")
    page.find("//button[.='Resume']")
    assert page.has_focus("//button[.='Resume']")
    page.enter("//button[.='Delete …']")
    keeps_focus(page, "//button[.='Cancel']", lambda: node.call("schedule.resume", name="rare"), "//button[.='Pause']")
    page.press(Keys.ESCAPE)
    page.until("the focus", lambda: page.has_focus("//button[.='Delete …']"))


def test_a_worker_that_finishes_a_job(page, node):
    node.call("register_runner", name="far", queue="far")
    node.call("runner.update", name="far", workers="remote", concurrency=2, lease_seconds=3600)
    leases = []
    for job_id in "far-1", "far-2":
        submit(node, job_id, runner="far")
        leases += wait_for("the job", lambda: node.call("work.fetch", runner="far", worker="laptop"))
    page.enter("//nav/a[.='Workers']")
    finish = {"lease": leases[0]["lease"], "success": ""}
    keeps_focus(page, "//a[.='far-2']", lambda: node.call("work.finish", **finish), "//td[.='far-2']")
    page.press(Keys.ENTER)
    page.sees("on worker laptop")


def test_returning_to_a_running_attempt_shows_all_its_output(page, node, gates, tmp_path):
    run(node, "100%", f"mkdir {tmp_path}/ran && echo first && exit; echo second; " + gates.job("b", "")["payload"])
    node.call("job.retry", job_id="100%")
    page.go("#/job/100%")
    page.find("//pre[@aria-label='Output'][contains(., 'second')]")
    page.tab_to("//label[starts-with(., 'Attempt')]/select")
    for key, text in (Keys.UP, "first"), (Keys.DOWN, "second"):
        page.press(key)
        page.find(f"//pre[@aria-label='Output'][contains(., '{text}')]")
    gates.open("b")
    node.call("job.result", job_id="100%")


def test_a_service_shows_its_copies_and_log(node, page):
    node.call("service.create", name="web", runner="default", payload="echo '<b>'$((6 * 7)); exec sleep 600")
    wait_for("the copy", lambda: node.call("service.get", name="web")["ready"])
    wait_for("its output", lambda: "<b>42" in str(node.call("service.logs", name="web")))
    page.go("#/services")
    page.click("web")
    page.sees("1 of 1", "healthy", "n1/0 <b>42")
    page.click("Signal …")
    page.find("//select[@name='signal']").send_keys("WINCH")
    page.confirm("Signal")
    page.sees("Sent WINCH to 1 of the copies of web.", str(node.call("service.get", name="web")["copies"][0]["pid"]))
    page.click("Scale …")
    page.fill(count="2")
    page.confirm("Scale")
    page.sees("web scaled.")
    assert node.call("service.get", name="web")["count"] == 2
    payload = node.call("service.get", name="web")["payload"]
    node.call("service.update", name="web", payload="exec sleep 601")
    page.click("Roll back …")
    page.confirm("Roll back")
    page.sees("web rolled back.")
    assert node.call("service.get", name="web")["payload"] == payload
    page.click("Stop …")
    page.confirm("Stop")
    page.sees("web stopped.", "0 of 0")

    # A restart raises the revision, but leaves no program to return to.
    node.call("service.create", name="restarted", runner="default", payload="exec sleep 600")
    node.call("service.restart", name="restarted")
    assert node.call("service.get", name="restarted")["revision"] == 2
    page.go("#/services")
    page.click("restarted")
    page.find("//h1[.='restarted']")
    page.find("//button[@aria-label='Scale restarted']")
    assert "Roll back" not in page.text()
    node.call("service.delete", name="restarted")


def test_a_template_is_run_and_scheduled(node, page):
    params = {"TENANT": {"pattern": "[a-z<>]+"}, "FORMAT": {"default": "pdf", "choices": ["pdf", "csv"]}}
    steps = {"build": {"payload": 'echo "$TENANT.$FORMAT"'}, "send": {"payload": "true", "after": ["build"]}}
    node.call("template.set", name="report", runner="default", params=params, steps=steps)
    page.go("#/templates")
    page.click("report")
    page.fill(**{"id": "first", "param-TENANT": "1" + Keys.ENTER})
    page.find("//*[@class='notice error'][contains(., 'TENANT')]")
    page.fill(**{"param-TENANT": "<b>" + Keys.ENTER})
    page.sees("2 of 2 finished")
    assert node.call("job.result", job_id="first.build") == {"success": "<b>.pdf\n"}
    page.click("Run again with changes")
    assert page.find("//input[@name='param-TENANT']").get_property("value") == "<b>"
    page.find("//table[@aria-label='Recent runs']//tr[td='first'][contains(., 'TENANT=<b>')]")
    page.click("Schedule …")
    page.fill(**{"name": "acme", "cron": "0 0 29 2 *", "param-TENANT": "acme" + Keys.ENTER})
    page.click("Edit", "//tr[contains(., 'template report')][contains(., 'TENANT=acme')]")
    page.fill(**{"param-TENANT": "other" + Keys.ENTER})
    page.sees("TENANT=other")
    assert node.call("schedule.get", name="acme")["params"] == {"TENANT": "other"}


def test_a_run_or_array_is_one_row_across_pages(node, page):
    def create(ids, context=""):
        jobs = [
            {"id": each, "runner": "default", "payload": "", "context_id": context, "caller_id": "rows"} for each in ids
        ]
        node.call("jobs.submit", jobs=jobs, start=False)

    def rows():
        script = "return [...document.querySelectorAll('.jobs a.id')].map(link => link.textContent)"
        return page.until("the rows", lambda: page.browser.execute_script(script))

    singles = [f"single-{number}" for number in range(49)]
    node.call("template.set", name="pair", runner="default", steps={"a": {"payload": "true"}, "b": {"payload": "true"}})
    create(["wide.0"], "wide")
    node.call("template.run", name="pair", id="pair:1", caller_id="rows")
    create(singles)
    create([f"wide.{number}" for number in range(1, 60)], "wide")
    page.go("#/jobs?caller_id=rows")
    assert rows() == ["wide", *reversed(singles)]
    page.sees("0 of 60 finished")
    page.click("Older")
    assert rows() == ["pair:1"]
    page.click("Newest")
    page.find("//input[@aria-label='Select wide.*']").click()
    page.click("Delete …")
    page.confirm("Delete")
    page.sees("60 jobs deleted.")


def test_applied_definitions_name_their_file_and_nodes_their_resources(node, page, gates):
    work = {"runner": "sized", "payload": "true"}
    hook = {"name": "chat", "url": f"https://{node.address}/", "events": ["job.timeout"], "signing_secret": "s" * 32}
    node.call(
        "config.apply",
        name="shop",
        runners=[{"name": "sized", "resources": {"cpus": 0.5}}],
        templates=[{"name": "owned", "job": work}],
        schedules=[{"name": "owned", "cron": "0 0 29 2 *", "template": "owned"}],
        services=[{"name": "owned", "count": 0, **work}],
        webhooks=[hook | {"allow_private": True}],
    )
    submit(node, "sized", gates.job("sized", "")["payload"], runner="sized")
    gates.wait_for_start("sized")
    for view in "runners", "templates", "schedules", "services", "":
        page.go(f"#/{view}")
        page.sees("applied from shop")
    page.find("//progress[@aria-label='Reserved cpus of n1'][@value='0.5']")
    gates.open("sized")
    node.call("job.result", job_id="sized")


def test_a_restart_shows_a_failed_check_and_outlasts_the_connection(page, node):
    def restart(outcome):
        page.click("Restart …")
        page.confirm("Restart")
        page.sees(outcome)

    page.go("#/")
    file = node.data / "node.json"
    settings = file.read_text()
    file.write_text(settings.replace("{", '{"misspelt": 1,', 1))
    try:
        restart("misspelt")
    finally:
        file.write_text(settings)
    restart("n1 restarted with version")
    assert node.call("node.status", node="n1")["restart"]["state"] == "done"
    # The browser logs the connections that it could not make.
    assert [entry for entry in page.browser.get_log("browser") if entry["source"] != "network"] == []
    # The notice of the failure would cover other tests' buttons.
    page.load()


@pytest.mark.parametrize("is_strict", [True, False])
def test_a_new_job_takes_its_needs_and_strict(page, node, is_strict):
    page.go("#/new")
    name = f"careful-{is_strict}"
    page.fill(id=name, payload="echo $HERO_CPUS $PWD >&2; false; exit 2", resources="cpus=1", directory="/usr")
    page.find("//select[@name='runner']/option[.='default']").choose()
    if not is_strict:
        page.find("//input[@name='strict']").click()
    page.click("Run")
    page.sees(f"exit status {1 if is_strict else 2}", "1 /usr")
    assert node.call("job.get", job_id=name).get("strict", True) == is_strict


def retry_all(page, query):
    page.go(f"#/jobs?{query}")
    page.find("//input[@aria-label='Select all on this page']").click()
    page.click("Retry …")
    page.confirm("Retry")


def test_retrying_a_pipeline_row_keeps_completed_steps_and_shows_refusals(page, node):
    group = {"caller_id": "mend", "context_id": "mend"}
    run(node, "mend.build", **group)
    run(node, "mend.check", f"! mkdir {node.sandbox.path}/tried", after=["mend.build"], **group)
    run(node, "mend.send", after=["mend.check"], **group)
    run(node, "mend.late", start_before="2020-01-01T00:00:00Z", **group)
    retry_all(page, "caller_id=mend")
    page.sees("queued for retry.", "1 job not retried: ")
    # The error notice would cover other tests' buttons.
    page.load()
    assert node.call("job.result", job_id="mend.send") == {"success": ""}
    assert node.call("job.get", job_id="mend.build")["attempt"] == 1


def test_retrying_single_jobs_starts_with_their_dependencies(page, node):
    run(node, "first-link", "false")
    run(node, "second-link", caller_id="links", after=["first-link"])
    run(node, "third-link", caller_id="links", after=["second-link"])
    # The dependency becomes the newest job, so that no order by age is right.
    node.call("job.delete", job_id="first-link")
    run(node, "first-link", "false", caller_id="links")
    page.go("#/jobs?caller_id=links")
    page.find("//input[@aria-label='Select all on this page']").click()
    page.click("Retry …")
    assert re.findall(r"(\w+)-link", page.find("//dialog//ul").text) == ["first", "second", "third"]
    page.confirm("Retry")
    page.sees("3 jobs queued for retry.")


def test_stop_and_retry_without_a_plan(page, node):
    """The connection is made to respond as to a key that may only change single jobs."""
    name = "unplanned"
    submit(node, name, "exec sleep 600", caller_id=name)
    script = """
        return import("/dashboard/connection.js").then(({connection, CallError, UNAUTHORIZED}) => {
          const call = connection.call.bind(connection);
          connection.call = async (method, params) => {
            if (!["jobs.stop", "jobs.retry"].includes(method)) return call(method, params);
            throw new CallError({code: UNAUTHORIZED, message: "rejected"});
          };
        })"""
    page.browser.execute_script(script)
    try:
        for verb, done in ("Stop", "stopped"), ("Retry", "queued for retry"), ("Stop", "stopped"):
            page.go(f"#/jobs?caller_id={name}")
            page.find("//input[@aria-label='Select all on this page']").click()
            page.click(f"{verb} …")
            page.confirm(verb)
            page.sees(f"{name} {done}.")
    finally:
        page.load()
    assert {job["status"] for job in node.jobs(caller_id=name)} == {"failed"}


def test_the_overview_names_a_job_that_cannot_run_and_shows_it_first_on_a_phone(page, node):
    submit(node, "too-big", resources={"gpus": 99})
    page.go("#/")
    page.sees("Job too-big cannot run", "it needs gpus=99", "Totals count all stored jobs.")
    page.resize(390, 740)
    try:
        above = """const top = label => document.querySelector(`[aria-label=${label}]`).getBoundingClientRect().top;
            return top("Problems") < top("Totals")"""
        page.until("the problems above the totals", lambda: page.browser.execute_script(above))
    finally:
        page.resize(1280, 900)
    page.click("Job too-big cannot run")
    page.find("//h1[.='too-big']")
    node.call("job.stop", job_id="too-big")


def test_a_resumed_run_does_not_appear_as_deleted(page, node, tmp_path):
    file = tmp_path / "pipeline.yaml"
    file.write_text(f"steps: {{load: {{payload: test -e {tmp_path}/fixed}}}}")
    node.run("job", "run", "--pipeline", file, "--id", "again", status=1)
    (tmp_path / "fixed").touch()
    node.run("job", "run", "--pipeline", file, "--resume", "again")
    page.go("#/")
    page.sees("n1 joined the cluster")
    page.settle()
    assert "was deleted" not in page.text()


def test_a_webhook_has_one_row(page):
    script = """
        const [entries] = arguments;
        return import("/dashboard/webhooks.js").then(({Webhooks}) => {
          const hooks = new Webhooks();
          hooks.show(entries);
          return [...hooks.element.querySelectorAll("tbody tr")].map(row => [...row.cells].map(c => c.textContent));
        })"""
    entry = {"name": "crm", "source": "config", "server": "crm.example", "delivered": 2, "waiting": 1}
    entries = [entry | {"node": "n1"}, entry | {"node": "n2", "problem": "refused"}]
    rows = page.browser.execute_script(script, entries)
    assert rows == [["crm", "n1, n2", "config", "crm.example", "4", "2", "n2: refused"]]


def test_the_overview_has_notes_and_failures_show_their_standard_output(page, node):
    run(node, "talkative", "printf '<b>no %s</b>\\n' tape; exit 77")
    run(node, "after-talkative", after=["talkative"])
    page.go("#/job/after-talkative")
    page.sees("Standard output ends:", "<b>no tape</b>")
    settled(node, "register_runner", name="resting", queue="resting")
    node.call("stop_runner", actor_id="resting")
    submit(node, "held-back", runner="resting")
    page.go("#/")
    assert "Runner resting is stopped" in page.find("//section[@aria-label='Notes']//li").text
    page.sees("stdout: <b>no tape</b>")
    node.call("remove_runner", actor_id="resting")


def test_runners_jobs_and_services_name_their_release(page, node):
    runner = {"name": "coded", "env_vars": {"MODE": "live"}, "code": {"prepare": "touch first"}}
    service = {"name": "coded", "runner": "coded", "payload": "sleep 600"}
    settled(node, "config.apply", name="coded", runners=[runner], services=[service], deploy={"id": "coded"})
    wait_for("the deployment", lambda: node.call("deployment.get", id="coded")["outcome"])
    release = node.call("runner.get", name="coded")["release"]
    run(node, "coded", runner="coded")
    for view in "job/coded", "services/coded":
        page.go(f"#/{view}")
        page.find(f"//table//small[.='release {release}']")
    run(node, "coded.step", runner="coded", env_vars={"HERO_STEP": "step"})
    page.go("#/job/coded.step")
    page.find(f"//div[dt='Release'][dd='{release}']")
    page.go("#/runners?search=coded")
    page.click("Settings …")
    page.click("Reset", within="//dialog")
    page.sees("This also removes its code")
    page.confirm("Cancel")
    page.click("History")
    page.sees(f"Release\n{release}", "MODE", "touch first")
    node.call("config.apply", name="coded", services=[], prune=True)
