// Several jobs at once.

import {actionButton, performAll, retryAll} from "./actions.js";
import {connection} from "./connection.js";
import {ask, notify} from "./dialog.js";
import {h} from "./dom.js";
import {count, someOf} from "./format.js";

/** Which jobs of the page are chosen, and what can be done with them. */
export class Selection {
  all = h("input", {type: "checkbox", "aria-label": "Select all on this page", onchange: () => this.#chooseAll()});
  bar = h("p", {class: "selection", hidden: true});
  #chosen = new Set();
  #boxes = new Map();
  #refresh;
  #expand;
  #planRetry;

  /**
   * @param expand returns the IDs of the jobs that a row stands for.
   * @param planRetry returns the requests that retry a set of rows.
   */
  constructor(refresh, expand, planRetry) {
    this.#refresh = refresh;
    this.#expand = expand;
    this.#planRetry = planRetry;
  }

  box(id) {
    const box = h("input", {type: "checkbox", "aria-label": `Select ${id}`, onchange: () => {
      if (box.checked) this.#chosen.add(id); else this.#chosen.delete(id);
      this.#show();
    }});
    box.checked = this.#chosen.has(id);
    this.#boxes.set(id, box);
    return box;
  }

  /** Forgets the jobs that are no longer shown. */
  keep(ids) {
    const shown = new Set(ids);
    for (const id of this.#boxes.keys()) {
      if (shown.has(id)) continue;
      this.#boxes.delete(id);
      this.#chosen.delete(id);
    }
    this.#show();
  }

  #chooseAll() {
    for (const [id, box] of this.#boxes) {
      box.checked = this.all.checked;
      if (box.checked) this.#chosen.add(id); else this.#chosen.delete(id);
    }
    this.#show();
  }

  #show() {
    const size = this.#chosen.size;
    this.all.checked = size > 0 && size === this.#boxes.size;
    this.all.indeterminate = size > 0 && size < this.#boxes.size;
    if (this.bar.dataset.count === String(size)) return;
    this.bar.dataset.count = size;
    this.bar.hidden = !size;
    this.bar.replaceChildren(...[
      h("span", {role: "status"}, `${size} selected`),
      actionButton("job.stop", "Stop …", () => this.#act("job.stop", "Stop", "stopped"), {danger: true}),
      actionButton("job.retry", "Retry …", () => this.#retry()),
      actionButton("job.delete", "Delete …", () => this.#act("job.delete", "Delete", "deleted"), {danger: true}),
    ].filter(Boolean));
  }

  async #act(method, verb, done) {
    const rows = await Promise.all([...this.#chosen].map(this.#expand)).catch(error => notify(error.message, true));
    if (!rows) return;
    const ids = rows.flat();
    // As with `job stop`, a pipeline still cleans up, unless that step itself is chosen.
    const members = new Set(method === "job.stop" ? rows.filter(Array.isArray).flat() : []);
    const isSpared = async id => {
      const job = members.has(id) && await connection.call("job.get", [id]);
      return job.always && job.status !== "created";
    };
    const options = {text: someOf(ids), action: verb, danger: true};
    if (!await ask(`${verb} ${count(ids.length, "job")}?`, options)) return;
    await performAll(method, ids, done, isSpared);
    this.#finish();
  }

  async #retry() {
    const requests = this.#planRetry(this.#chosen);
    const names = requests.map(({job_id: id, filter}) => id ?? `the ${filter.status ?? "failed"} jobs of ${filter.context_id}`);
    if (!await ask("Retry these jobs?", {text: someOf(names), action: "Retry"})) return;
    await retryAll(requests);
    this.#finish();
  }

  #finish() {
    this.#chosen.clear();
    for (const box of this.#boxes.values()) box.checked = false;
    this.#show();
    this.#refresh();
  }
}
