// The table of webhooks, where there are any.

import {cell, h, number, showList, table} from "./dom.js";
import {ownerNote, someOf} from "./format.js";

export class Webhooks {
  #table = table("Webhooks", ["Webhook", "Nodes", "Source", "Server", "Delivered", "Waiting", "Problem"]);
  #gaps = h("p", {hidden: true});
  element = h("section", {"aria-label": "Webhooks", hidden: true}, h("h2", {}, "Webhooks"), this.#table, this.#gaps);

  /** Takes the result of `webhook.list`, which has an entry for each node, and shows one row for each webhook. */
  show(webhooks) {
    this.element.hidden = !webhooks.length;
    const gaps = new Set(webhooks.filter(hook => hook.missing_on?.length)
      .map(hook => `${hook.name} is missing on ${hook.missing_on.join(", ")}.`));
    this.#gaps.hidden = !gaps.size;
    this.#gaps.textContent = [...gaps].join(" ");
    showList(this.#table.tBodies[0], [...Map.groupBy(webhooks, hook => hook.name)], ([name]) => name, row);
  }
}

function row([name, entries]) {
  const distinct = read => someOf([...new Set(entries.map(read))]);
  const total = field => entries.reduce((sum, entry) => sum + entry[field], 0);
  const problems = [...Map.groupBy(entries.filter(entry => entry.problem), entry => entry.problem)]
    .map(([problem, failing]) => `${someOf(failing.map(entry => entry.node))}: ${problem}`);
  return h("tr", {},
    h("th", {scope: "row"}, name, ownerNote(entries[0])), cell("nodes", distinct(entry => entry.node)),
    cell("source", distinct(entry => entry.source)), cell("server", distinct(entry => entry.server)),
    number("delivered", total("delivered")), number("waiting", total("waiting")), cell("problem", problems.join("; ")));
}
