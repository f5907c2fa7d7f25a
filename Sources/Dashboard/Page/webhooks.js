// The table of webhooks, where there are any.

import {cell, h, number, showList, table} from "./dom.js";
import {ownerNote} from "./format.js";

export class Webhooks {
  #table = table("Webhooks", ["Webhook", "Node", "Source", "Server", "Delivered", "Waiting", "Problem"]);
  #gaps = h("p", {hidden: true});
  element = h("section", {"aria-label": "Webhooks", hidden: true}, h("h2", {}, "Webhooks"), this.#table, this.#gaps);

  /** Shows them as `webhook.list` answers them. */
  show(webhooks) {
    this.element.hidden = !webhooks.length;
    const gaps = new Set(webhooks.filter(hook => hook.missing_on?.length)
      .map(hook => `${hook.name} is missing on ${hook.missing_on.join(", ")}.`));
    this.#gaps.hidden = !gaps.size;
    this.#gaps.textContent = [...gaps].join(" ");
    showList(this.#table.tBodies[0], webhooks, ({name, node}) => `${name} ${node}`, row);
  }
}

const row = ({name, owner, node, source, server, delivered, waiting, problem}) => h("tr", {},
  h("th", {scope: "row"}, name, ownerNote({owner})), cell("node", node), cell("source", source ?? "config"), cell("server", server),
  number("delivered", delivered), number("waiting", waiting), cell("problem", problem ?? ""));
