"""Finding things in the dashboard: in its lists, in a service's stored log, and by following a link."""

import os
from datetime import UTC, datetime, timedelta

import pytest
from harness import BINARY, Cluster
from live_nodes import KEY, Node, Sandbox, wait_for

Keys = pytest.importorskip("selenium.webdriver").Keys
pytestmark = pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")

SEARCH = "//input[@name='search']"
NIGHT = datetime(2020, 3, 1, 2, tzinfo=UTC)
# Each node's half needs two responses.
LINES = 6000
# Holds back each node's second response of the log, until `release()`.
HOLD_LOG = """return import("/dashboard/connection.js").then(({connection}) => {
  const held = new Promise(resolve => window.release = () => { delete connection.call; resolve(); });
  connection.call = async (method, params) => {
    if (method === "service.logs" && params.cursor?.[params.node] > 0) await held;
    return Object.getPrototypeOf(connection).call.call(connection, method, params);
  };
})"""


@pytest.fixture(scope="module")
def cluster():
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store("sqlite"), 2)
        cluster.runner("default", cluster.nodes[0])
        yield cluster


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def page(node):
    from browser import Page

    page = Page(f"http://{node.address}")
    # The driver's own way takes seconds for a page of the log.
    page.text = lambda: page.browser.execute_script("return document.body.innerText")
    try:
        page.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
        page.load()
        log_in(page)
        yield page
        page.has_no_errors()
    finally:
        page.browser.quit()


def log_in(page):
    page.find("//input[@name='key']").send_keys(KEY + Keys.ENTER)
    page.sees("Log out")


def route(page):
    return page.browser.execute_script("return location.hash")


def texts(page, selector):
    script = "return [...document.querySelectorAll(arguments[0])].map(each => each.lastChild.textContent)"
    return page.browser.execute_script(script, selector)


def lists(page, *names):
    page.until(f"the rows {names}", lambda: texts(page, "tbody th > a") == list(names))


def shows_lines(page, numbers):
    wanted = [text_of(number) for number in numbers]
    page.until(f"the lines {numbers}", lambda: texts(page, ".log pre > span") == wanted)


def text_of(number):
    return f"<b>Line {number}</b> " + "." * 60


def time_of(number):
    return f"{NIGHT + timedelta(seconds=number):%FT%T}.000Z"


def download(page, directory):
    page.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(directory)})
    page.click("Download")
    file = directory / "night.log"
    lines = page.until("the file", lambda: file.exists() and file.read_text().splitlines())
    file.unlink()
    return lines


def test_schedules_are_searched_and_sorted(page, node):
    def create(name, days, payload="true"):
        node.call(
            "schedule.create", name=name, every_seconds=int(days * 86400), job={"runner": "default", "payload": payload}
        )

    create("sync-10", 1)
    create("sync-9", 7, "exit 3")
    create("backup", 1.5)
    create("idle", 2)
    node.call("schedule.pause", name="idle")
    for name in "backup", "sync-9":
        node.call("job.result", job_id=node.call("schedule.trigger", name=name))
    page.go("#/schedules?sort=unknown")
    lists(page, "backup", "idle", "sync-9", "sync-10")
    page.sees("every day", "every 7 days", "every 1 day 12 hours")
    page.enter("//th/button[.='Next run']")
    lists(page, "sync-10", "backup", "sync-9", "idle")
    page.press(Keys.ENTER)
    lists(page, "sync-9", "backup", "sync-10", "idle")
    assert page.has_focus("//th[@aria-sort='descending']/button[.='Next run']")
    page.enter("//th/button[.='Last outcome']")
    lists(page, "sync-9", "backup", "idle", "sync-10")

    page.tab_to(SEARCH)
    page.press("SYNC")
    lists(page, "sync-9", "sync-10")
    create("sync-11", 1)
    page.refresh()
    lists(page, "sync-9", "sync-10", "sync-11")
    page.press(" failed")
    lists(page, "sync-9")
    assert route(page) == "#/schedules?sort=outcome&search=SYNC+failed"
    page.go(route(page))
    page.sees("1 of 5")
    page.fill(search="<b>")
    page.sees("No matching schedules.")

    page.resize(360, 740)
    try:
        page.go("#/schedules?search=sync")
        page.find("//select[@name='sort']/option[@value='-name']").choose()
        lists(page, "sync-11", "sync-10", "sync-9")
        assert page.browser.execute_script("return document.querySelector('tbody tr').offsetHeight") < 70
        assert page.browser.execute_script("return document.documentElement.scrollWidth") <= 360
    finally:
        page.resize(1280, 900)


def test_the_other_lists_are_searched_and_sorted(page, cluster, node):
    for name in "mail-a", "mail-b", "other":
        cluster.runner(name, node)
        node.call("template.set", name=name, runner="default", job={"payload": "true"})
        node.call("service.create", name=name, runner="default", payload="sleep 600", count=0)
    for view in "runners", "templates", "services":
        page.go(f"#/{view}?search=mail-&sort=-name")
        lists(page, "mail-b", "mail-a")
    page.go("#/runners?search=other&node=n1")
    lists(page, "other")
    page.fill(node="n2")
    page.sees("No matching runners.")


def test_a_problem_leads_to_its_runner_also_through_a_login(page, cluster, node):
    cluster.runner("resting", node)
    node.call("runner.pause", name="resting")
    node.call("jobs.submit", jobs=[{"id": "waits", "runner": "resting", "payload": "true"}])
    page.go("#/")
    page.click("1 paused runner with queued jobs")
    assert route(page) == "#/runners/resting"
    page.click("Log out")
    page.sees("Enter your API key.")
    page.browser.get("about:blank")
    page.url += "/#/runners/resting"
    page.load()
    log_in(page)
    page.find("//h1[.='resting']")
    page.sees("1 paused runner with queued jobs")
    page.click("Resume")
    page.sees("resting resumed.")


def test_a_reader_without_a_key_returns_from_the_login(sandbox):
    from browser import Page

    node = Node(sandbox, BINARY, "open", {"auth": {}}).start()
    page = Page(f"http://{node.address}/#/runners/default")
    sandbox.callback(page.browser.quit)
    page.load()
    page.click("Log in")
    page.find("//input[@name='key']").send_keys((node.data / "admin.secret").read_text().strip() + Keys.ENTER)
    page.sees("Log out")
    assert route(page) == "#/runners/default"


def test_a_stored_log_is_read_by_time(page, cluster, node, tmp_path):
    node.call("service.create", name="night", runner="default", payload="echo begun; exec sleep 600")
    wait_for("its output", lambda: "begun" in str(node.call("service.logs", name="night")))
    [current] = node.data.glob("services/night*/*.log")
    # The nodes take turns. The name of n2's file says that rotation has deleted its first bytes.
    for index, each in enumerate(cluster.nodes):
        directory = each.data / "services" / current.parent.name
        directory.mkdir(parents=True, exist_ok=True)
        stored = (f"{time_of(number)} 0 stdout {text_of(number)}\n" for number in range(index, LINES, 2))
        (directory / f"{index * 500:016}.log").write_text("".join(stored))
    saved = [f"{time_of(number)} n{number % 2 + 1}/0 stdout {text_of(number)}" for number in range(LINES)]

    page.go("#/services/night?to=2021-01-01T00:00Z")
    page.sees("6,000 lines", "Showing 1 to 1,000 of 6,000", "Log rotation has deleted the output on n2 before")
    shows_lines(page, range(1000))
    page.click("Last")
    shows_lines(page, range(5000, 6000))
    page.click("Previous")
    shows_lines(page, range(4000, 5000))
    warning, *lines = download(page, tmp_path)
    assert "rotation" in warning and lines == saved

    # The form has the browser's time zone, and the URL has UTC.
    for name, value in ("from", "2020-03-01T11:01"), ("to", "2020-03-01T11:03"):
        page.browser.execute_script(f"document.querySelector('[name={name}]').value = '{value}'")
    page.click("Apply")
    page.sees("120 lines")
    shows_lines(page, range(60, 180))
    assert "rotation" not in page.text()
    page.fill(search="<B>line 7" + Keys.ENTER)
    assert "from=2020-03-01T02%3A01%3A00.000Z" in route(page)
    page.go(route(page))
    page.sees("10 matching lines")
    shows_lines(page, range(70, 80))
    assert download(page, tmp_path) == saved[70:80]

    page.find("//select[@name='last']/option[.='latest lines']").choose()
    page.sees("The last 200 lines")
    assert route(page) == "#/services/night"
    page.fill(search="line 3<" + Keys.ENTER)
    page.sees("1 matching line")
    shows_lines(page, [3])
    page.find("//select[@name='last']/option[.='last hour']").choose()
    page.sees("No matching lines")
    for query, error in ("from=soon", "is not a time"), ("last=1y", "Unknown"), ("from=2021&to=2020", "must end after"):
        page.go(f"#/services/night?{query}")
        page.sees(error)

    page.browser.execute_script(HOLD_LOG)
    page.go("#/services/night?last=all")
    page.find("//*[@class='log']//progress[@value > 0 and @value < 1]")
    page.click("Cancel")
    page.browser.execute_script("release()")
    page.sees("Cancelled. Only a part of the log was read.")
    assert "[Cancelled. Only a part of the log was read.]" in download(page, tmp_path)

    page.browser.execute_script(HOLD_LOG)
    page.click("Apply")
    page.sees("Reading", "Showing 1 to")
    cluster.kill(cluster.nodes[1])
    page.browser.execute_script("release()")
    page.sees("Download", "Omits the rest of the output on n2: the node became unreachable.")
    page.click("Apply")
    page.sees("Download", "Omits the output on unreachable nodes: n2.")
    cluster.start(cluster.nodes[1])
