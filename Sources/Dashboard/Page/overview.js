// The first look: what is wrong with the cluster, which jobs failed and why, how services are, what happened lately.

import {connection} from "./connection.js";
import {showRecentDeployments} from "./deployments.js";
import {h, shortList, showList} from "./dom.js";
import {describe} from "./events.js";
import {follow, watchCluster} from "./feed.js";
import {count} from "./format.js";
import {Nodes} from "./nodes.js";
import {showPlots} from "./plots.js";
import {loadProblems, problemItem} from "./problems.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {showServices} from "./services.js";
import {session} from "./session.js";
import {Totals} from "./totals.js";
import {Webhooks} from "./webhooks.js";

/** The noteworthy job events other than failures. Not deletions: resuming a run deletes its jobs to replace them. */
const TURNS = ["job.requeued", "job.unstarted", "job.moved"];
const SHOWN = 10;
const SHOWN_PROBLEMS = 6;

export function show(main, {query}, signal, report) {
  const summary = h("p", {class: "summary", role: "status"}, "Loading …");
  const failover = h("p", {class: "failover", hidden: true});
  const problems = shortList("problems", SHOWN_PROBLEMS, ({text, href, detail}) => `${text} ${href ?? detail}`, problemItem);
  const open = h("section", {"aria-label": "Problems", hidden: true}, h("h2", {}, "Problems"), problems.element);
  const notes = shortList("problems notes", SHOWN_PROBLEMS, ({text}) => text, problemItem);
  const noted = h("section", {"aria-label": "Notes", hidden: true}, h("h2", {}, "Notes"), notes.element);
  const trouble = h("div", {class: "trouble"}, open, noted);
  const [nodes, hooks, news, totals] = [new Nodes(), new Webhooks(), new News(), new Totals()];
  const deployed = h("div", {class: "deployed"},
    session.may("service.list") && showServices(signal, report), session.may("deployment.list") && showRecentDeployments(signal, report));
  main.append(h("div", {class: "headline"}, h("h1", {}, "Overview"), summary), failover, totals.element, nodes.slots,
    trouble, deployed, nodes.element, hooks.element);

  if (session.may("jobs.query")) {
    trouble.append(totals.failures);
    main.append(news.element);
    keepFresh(async () => totals.show(await connection.call("jobs.overview")), signal, report, PROMPTLY);
    follow({kinds: TURNS}, 50, signal, events => news.add(events));
  }
  let members, status, found;
  const refreshProblems = keepFresh(async () => {
    if (!session.may("cluster.attention")) return "final";
    const all = await loadProblems();
    found = all.filter(item => !item.isNote);
    notes.show(all.filter(item => item.isNote));
    noted.hidden = all.length === found.length;
    problems.show(found);
    open.hidden = !found.length;
    draw();
  }, signal, report, REGULARLY);
  if (!session.may("cluster.members")) {
    summary.textContent = "Your key does not have access to cluster status.";
    return;
  }

  deployed.after(showPlots(signal, report));

  // Polled separately from the nodes: a long runner list is fetched less often, and unresponsive nodes delay the
  // webhook list.
  let [runners, slots] = [[], []];
  keepFresh(async () => {
    slots = await connection.call("cluster.slots");
    draw();
  }, signal, report, PROMPTLY);
  keepFresh(async () => {
    hooks.show(await connection.call("webhook.list"));
  }, signal, report, REGULARLY);
  const refreshRunners = keepFresh(async () => {
    runners = await connection.call("get_all_runner_status");
    draw();
  }, signal, report);
  const refresh = keepFresh(async () => {
    [members, status] = await Promise.all([
      connection.call("cluster.members"), connection.call("cluster.status"),
    ]);
    draw();
  }, signal, report, REGULARLY);

  function draw() {
    if (!members) return;
    const isWell = found?.length === 0;
    const words = summarize(members, status, isWell);
    if (summary.textContent !== words) summary.textContent = words;
    summary.classList.toggle("well", isWell);
    showFailover(failover, status.failover);
    nodes.show(members, slots, runners, query, refresh);
    news.add(members.map(changeOf));
  }

  watchCluster(signal, change => {
    // Node changes come from `cluster.members` instead, which includes their times.
    if (change.runner || change.schedule) news.add([change]);
    refreshProblems();
    refresh();
    refreshRunners();
  });
}

function summarize(members, {node, runners}, isWell) {
  const alive = members.filter(member => member.state === "alive").length;
  const nodes = members.length > 1 ? `${alive} of ${members.length} nodes are alive` : `${node} is alive`;
  return `${nodes}, with ${count(runners.total, "runner")}.${isWell ? " No problems detected." : ""}`;
}

/** Says what a failure costs. The node's text has commands between backticks. */
function showFailover(element, {summary, size_warning}) {
  const text = [summary, size_warning].filter(Boolean).join(" ");
  element.hidden = !text;
  // Redrawing would end a selection of the command.
  if (element.textContent === text.replaceAll("`", "")) return;
  element.replaceChildren(...text.split("`").map((part, index) => index % 2 ? h("code", {}, part) : part));
}

/** How a member came to be in its state, as an event. */
const changeOf = ({name, state, since}) =>
  ({event: `node.${state === "alive" ? "joined" : state}`, node: name, at: since});

/** What happened lately to nodes, runners and jobs, but for failures. */
class News {
  #list = h("ol", {class: "events"});
  #latest = new Map();
  #none = h("small", {}, " none");
  element = h("div", {}, h("h2", {}, "Recent activity", this.#none), this.#list,
    h("p", {}, h("a", {href: "#/events"}, "All job events")));

  add(events) {
    for (const event of events) {
      // Keep one entry per node, because the time of its state change varies slightly between polls.
      const key = event.job || event.runner || event.schedule ? JSON.stringify(event) : event.node;
      this.#latest.set(key, event);
    }
    const sorted = [...this.#latest].sort(([, a], [, b]) => b.at.localeCompare(a.at)).slice(0, SHOWN);
    this.#latest = new Map(sorted);
    this.#none.hidden = sorted.length > 0;
    showList(this.#list, sorted, ([key]) => key, ([, event]) => describe(event));
  }
}
