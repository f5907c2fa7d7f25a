// The nodes with their slots, their table, and what can be done with one.

import {actionButton, perform} from "./actions.js";
import {ask} from "./dialog.js";
import {cell, h, number, showList, table} from "./dom.js";
import {ago, nodeLink, size, state} from "./format.js";
import {address, pageOf, showLinks} from "./route.js";

const STATES = ["failed", "suspect", "left", "alive"];
const MOST_LARGE_CARDS = 21;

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

/** A node of 0.2.0 reports no `limit`. */
const card = ({node, condition, used, total, limit = total}) => h("li", {class: condition},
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
  return draining ? undrainButton(name, refresh) : drainButton(name, refresh);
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
