"""Deployments in the dashboard: their progress, a runner's history, rollbacks and the overview."""

import os
import uuid

import pytest
from harness import ROOT, Cluster, settled
from live_nodes import KEY, Sandbox, wait_for

Keys = pytest.importorskip("selenium.webdriver").Keys
pytestmark = pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")

COMMIT = "9fceb02d0ae598e95dc970b74767f19372d61af8"
UNFINISHED = "//section[@aria-label='Unfinished deployment'][not(@hidden)]"
DETAILS = "//tr[@class='details']"
FAILING_MIGRATION = "printf '<b>no column %s\\n' $((6 * 7)); exit 3"
# axe works over several tasks, and misjudges elements that are replaced in between.
VIOLATIONS = """return axe.run({elementRef: true}).then(({violations}) => violations.flatMap(({help, nodes}) =>
  nodes.filter(node => node.element.isConnected).map(node => [help, node.html])))"""


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        yield Cluster(sandbox, sandbox.store("sqlite"), 2).nodes[0]


@pytest.fixture(scope="module")
def page(node):
    from browser import Page

    page = Page(f"http://{node.address}", os.environ.get("HERO_PICTURES"))
    try:
        page.load()
        log_in(page, KEY)
        yield page
        page.has_no_errors()
    finally:
        page.browser.quit()


def log_in(page, key):
    page.find("//input[@name='key']").send_keys(key + Keys.ENTER)
    page.sees("Log out")


def begin(node, name, code, service=None, **deploy):
    """Begins to deploy a runner with a service of the same name, and returns the deployment."""
    runner = {"name": name, "workers": "cluster", "code": code}
    service = {"name": name, "runner": name, "payload": "exec sleep 600", **(service or {})}
    deploy = {"id": uuid.uuid4().hex, "commit": COMMIT, **deploy}
    return settled(node, "config.apply", name=name, runners=[runner], services=[service], deploy=deploy)["deployment"]


def deploy(node, *arguments, **options):
    """Returns the runner's release in a deployment that has ended."""
    begun = begin(node, *arguments, **options)
    wait_for("the end of the deployment", lambda: node.call("deployment.get", id=begun["id"])["outcome"])
    return begun["runners"][0]["release"]


def row(number, outcome):
    return f"//table[@aria-label='History']//tr[th/text()='{number}'][td='{outcome}']"


def buttons(page):
    script = "return [...document.querySelectorAll('main :is(.deployment, .deployments) button')].map(b => b.ariaLabel)"
    return [label for label in page.browser.execute_script(script) if not label.startswith("Details")]


def check_looks(page, name):
    """The view fits a phone and breaks no rule of axe, in light and dark mode."""
    axe = next(ROOT.glob(".build/pypi/lib/*/site-packages/axe_playwright_python/axe.min.js"), None)
    if axe and not page.browser.execute_script("return 'axe' in window"):
        page.browser.execute_script(axe.read_text())
    for width, is_dark in (1280, False), (360, True):
        page.resize(width, 900, is_dark)
        page.until("the new size", lambda width=width: page.browser.execute_script("return innerWidth") == width)
        assert page.browser.execute_script("return document.documentElement.scrollWidth") <= width
        assert not axe or page.browser.execute_script(VIOLATIONS) == []
        page.picture(f"{name}-{width}", width, 1400, is_dark)
    page.resize(1280, 900)


def test_a_deployment_is_followed_through_nodes_migration_and_services(page, node, tmp_path):
    def gate(name):
        return f"until [ -e {tmp_path}/{name} ]; do sleep 0.1; done"

    # Only the first node to prepare passes the gate.
    code = {"prepare": f"mkdir {tmp_path}/first || {gate('prepared')}", "before_update": gate("migrated") + "; echo ok"}
    check = {"command": f"test -e {tmp_path}/healthy", "interval": 1, "start_period": 600}
    [part] = begin(node, "shop", code, {"check": check}, commit=COMMIT + "+dirty")["runners"]
    page.go("#/runners/shop")
    page.find(f"{UNFINISHED}//ul[@aria-label='Nodes'][li/span='ready'][li/span='preparing']")
    page.sees("Next release\n" + part["release"])
    check_looks(page, "preparing")
    page.tab_to("//button[.='Undo …']")
    (tmp_path / "prepared").touch()
    page.find(f"{UNFINISHED}//h3[starts-with(., 'before_update on n')][small='running']")
    assert page.has_focus("//button[.='Undo …']")
    (tmp_path / "migrated").touch()
    page.find(f"{UNFINISHED}//ul[@aria-label='Services']/li[strong='shop'][contains(., '0 of 1 ready')]")
    page.picture("updating")
    (tmp_path / "healthy").touch()
    page.find(f"{row(1, 'succeeded')}[th/small=' current'][td='{COMMIT[:12]}+dirty'][td='{part['release']}']")
    page.until("the end of the progress", lambda: "Undo" not in page.text() and "Next release" not in page.text())
    page.enter("//button[@aria-label='Details of 1']")
    page.find(f"{DETAILS}[.//li='create service shop']//pre[normalize-space()='ok']")
    assert page.has_focus("//button[@aria-expanded='true']")
    assert page.browser.current_url.endswith("#/runners/shop?deployment=1")


def test_a_failure_is_explained_and_a_runner_is_rolled_back(page, node):
    first = deploy(node, "blog", {"prepare": "touch first"})
    deploy(node, "blog", {"prepare": "touch second"}, {"payload": "exec sleep 601"})
    deploy(node, "blog", {"before_update": FAILING_MIGRATION}, commit="<i>v3")
    page.go("#/")
    page.find("//table[@aria-label='Services']//tr[th='blog'][td='1 of 1']")
    page.find("//table[@aria-label='Recent deployments']//tr[th='blog 3'][td='<i>v3'][td='failed']")
    check_looks(page, "overview")
    page.click("blog 2")
    page.find(f"{DETAILS}//li[.='update service blog']")
    # A failure notice links to the runner, whose latest failure is open.
    page.go("#/runners/blog")
    page.find(f"{DETAILS}//pre[@aria-label='Error'][contains(., 'before_update')]")
    page.find(f"{DETAILS}//pre[@aria-label='Output of before_update'][contains(., '<b>no column 42')]")
    check_looks(page, "failed")
    assert buttons(page) == ["Roll back to 1"]
    page.click("Roll back …")
    page.sees("Roll blog back to deployment 1?", f"(release {first})")
    page.picture("question")
    page.confirm("Cancel")
    assert len(node.call("deployment.list", runner="blog")) == 3
    page.click("Roll back …")
    page.confirm("Roll back")
    page.find(f"{row(4, 'succeeded')}[td='rollback to 1'][td='{first}']")
    assert node.call("runner.get", name="blog")["release"] == first
    assert node.call("service.get", name="blog")["payload"] == "exec sleep 600"


def test_a_halted_deployment_is_undone_only_by_a_key_that_may_and_only_once(page, node):
    def halt():
        deploy(node, "wiki", {"before_update": FAILING_MIGRATION}, keep_on_failure=True)
        page.go("#/runners/wiki")
        page.find(f"{UNFINISHED}[.//h2/small='halted']//pre[contains(., '<b>no column 42')]")

    def is_undone():
        return not node.call("runner.get", name="wiki").get("deployment_id")

    deploy(node, "wiki", {"prepare": "touch first"})
    second = deploy(node, "wiki", {"prepare": "touch second"})
    halt()
    assert buttons(page) == ["Undo deployment 3"]
    page.picture("halted")
    page.click("Undo …")
    page.confirm("Undo")
    page.find(row(3, "failed"))
    assert is_undone()

    # While the question is open, someone else undoes it. Another rollback would take the good release away.
    halt()
    page.click("Undo …")
    node.call("runner.rollback", name="wiki")
    wait_for("the undo", lambda: node.call("deployment.list", runner="wiki")[0]["outcome"] == "failed")
    page.confirm("Undo")
    page.sees("deployment 4, so nothing was changed")
    assert is_undone() and node.call("runner.get", name="wiki")["release"] == second

    page.click("Log out")
    try:
        log_in(page, node.call("key.create", name="reader", scopes=["read"], runners=["wiki"])["key"])
        page.find(row(1, "succeeded"))
        assert buttons(page) == []
        halt()
        assert buttons(page) == []
        page.go("#/")
        page.find("//table[@aria-label='Recent deployments']//tr[th='wiki 5'][td='halted']")
    finally:
        page.click("Log out")
        log_in(page, KEY)
