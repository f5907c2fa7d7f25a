// The nodes with their slots, their table, and what can be done with one.

import {actionButton, perform} from "./actions.js";
import {connection, UNAUTHORIZED} from "./connection.js";
import {ask, notify} from "./dialog.js";
import {cell, h, number, showList, table} from "./dom.js";
import {ago, count, nodeLink, size, state} from "./format.js";
import {address, pageOf, showLinks} from "./route.js";

const STATES = ["failed", "suspect", "left", "alive"];
const MOST_LARGE_CARDS = 21;
/** Longer than a node's guard allows a restart to take. */
const RESTART_PATIENCE_MS = 60000;

export class Nodes {
  #table = table("Nodes", ["Node", "State", "Since", "Runners", "Running", "Queued", "Reserved", "Zone", "Labels", "Version", "API", ""]);
  #pages = h("nav", {class: "pages", "aria-label": "Pages"});
  /** Every node in brief, for the first screen. */
  slots = h("ul", {class: "slots", "aria-label": "Used slots"});
  element = h("section", {"aria-label": "Nodes", hidden: true}, h("h2", {}, "Nodes"), this.#table, this.#pages);

  /** Shows the result of `cluster.members`, absent members first, with job counts. Calls `refresh` after a change. */
  show(members, slots, runners, query, refresh) {
    this.element.hidden = false;
    const sorted = members.toSorted((a, b) =>
      STATES.indexOf(a.state) - STATES.indexOf(b.state) || a.name.localeCompare(b.name));
    const usage = new Map(slots.map(entry => [entry.node, entry]));
    this.slots.classList.toggle("many", members.length > MOST_LARGE_CARDS);
    showList(this.slots, sorted.map(member => ({...usage.get(member.name), node: member.name, condition: conditionOf(member)})),
      entry => entry.node, card);
    const page = pageOf(sorted, "overview", query);
    const items = page.items.map(member => ({
      ...member, running: usage.get(member.name)?.used ?? 0, queued: backlog(runners.filter(runner => runner.node === member.name)),
      resources: usage.get(member.name)?.resources, isEnforced: usage.get(member.name)?.memory_enforced,
    }));
    showList(this.#table.tBodies[0], items, member => member.name, member => row(member, refresh));
    showLinks(this.#pages, page.links);
  }
}

const conditionOf = member => member.draining && member.state === "alive" ? "draining" : member.state;

const card = ({node, condition, used, limit}) => h("li", {class: condition},
  h("a", {class: "line", href: address("runners", {node}), title: node}, node),
  limit !== undefined && h("small", {}, `${used}/${limit}`, h("span", {}, " slots")),
  condition !== "alive" ? state(condition) : limit === undefined ? h("small", {}, "slots unknown")
    : h("progress", {value: used, max: limit || 1, "aria-label": `Used slots of ${node}`}));

/** Runners that share a queue each report its backlog, which must count only once. */
const backlog = runners =>
  [...new Map(runners.map(runner => [runner.queue, runner.queued])).values()].reduce((sum, size) => sum + size, 0);

const row = (member, refresh) => h("tr", {},
  h("th", {scope: "row"}, member.name), cell("", state(conditionOf(member))),
  cell("since", ago(member.since)), number("runners", member.runners, address("runners", {node: member.name})),
  number("running", member.running), number("queued", member.queued), cell("", reserved(member)),
  cell("zone", member.zone), cell("labels", labels(member)), cell("version", member.version), cell("API", nodeLink(member.api)),
  h("td", {class: "actions"}, actions(member, refresh)));

/** How much of each resource the node's jobs and services hold. */
const reserved = ({name: node, resources, isEnforced}) => resources && h("div", {class: "resources"},
  Object.entries(resources).map(([name, {used, total}]) => [
    h("span", {}, name), h("progress", {value: used, max: total || 1, "aria-label": `Reserved ${name} of ${node}`}),
    h("span", {}, [used, total].map(amount => name === "memory" && amount ? size(amount) : amount).join(" / "),
      name === "memory" && used > 0 && isEnforced === false && h("small", {}, " not enforced")),
  ]));

/** A member's labels, except the built-in `node` and `zone`. */
const labels = member => (member.labels ?? []).filter(label => !/^(node|zone)(=|$)/.test(label)).join(", ");

function actions({name, state, draining}, refresh) {
  if (state === "failed" || state === "left") return forgetButton(name, refresh);
  return [restartButton(name, refresh), draining ? undrainButton(name, refresh) : drainButton(name, refresh)];
}

const restartButton = (node, refresh) => actionButton("node.restart", "Restart …", async () => {
  const text = "It checks its installed program and its configuration, and then runs them. Its jobs and services keep running.";
  if (!await ask(`Restart ${node} in place?`, {text, action: "Restart"})) return;
  let id;
  const begun = report => {
    id = report.id;
    return `${node} is restarting.`;
  };
  if (!await perform("node.restart", {node}, begun)) return;
  try {
    const {version, jobs, copies} = await endOfRestart(node, id);
    notify(`${node} restarted with version ${version}. It kept ${count(jobs, "job")} and ${copies} service ${copies === 1 ? "copy" : "copies"}.`);
  } catch (error) {
    notify(error.message, true);
  }
  refresh();
}, {label: `Restart ${node}`});

const sleep = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds));

/** Returns a restart's report once it is done, or throws why it has failed. */
async function endOfRestart(node, id) {
  let isLate = false;
  const deadline = sleep(RESTART_PATIENCE_MS).then(() => { isLate = true; });
  while (!isLate) {
    await sleep(250);
    // Until the node is ready, calls fail or wait for a connection.
    const status = await Promise.race([connection.call("node.status", {node}), deadline]).catch(error => {
      if (error.code === UNAUTHORIZED) throw error;
    });
    if (!status) continue;
    const report = status.restart;
    if (!report) throw new Error(`${node} went down during its restart. See its log.`);
    if (report.id !== id) throw new Error(`${node} was restarted again by another client.`);
    if (report.state === "failed") throw new Error(`${node} continues with its former program: ${report.error}`);
    if (report.state === "done") return report;
  }
  throw new Error(`${node} did not return from its restart. See its log.`);
}

const forgetButton = (node, refresh) => actionButton("cluster.forget", "Forget …", async () => {
  const text = "With SQLite, its jobs, their history and its undelivered webhooks are lost, unless it rejoins.";
  if (!await ask(`Forget ${node}?`, {text, action: "Forget", danger: true})) return;
  if (await perform("cluster.forget", {node}, `${node} removed from the member list.`)) refresh();
}, {label: `Forget ${node}`});

const drainButton = (node, refresh) => actionButton("node.drain", "Drain …", async () => {
  const text = "Its runners and queued jobs move to other nodes. Running jobs finish on this node.";
  if (!await ask(`Drain ${node}?`, {text, action: "Drain", danger: true})) return;
  if (await perform("node.drain", {node}, `${node} is drained.`)) refresh();
}, {label: `Drain ${node}`});

const undrainButton = (node, refresh) => actionButton("node.drain", "Undo drain", async () => {
  if (await perform("node.drain", {node, undo: true}, `${node} accepts runners again.`)) refresh();
}, {label: `Undo the drain of ${node}`});
