// Several jobs at once.

import {actionButton, deleteAll} from "./actions.js";
import {retryJobs, stopJobs} from "./changes.js";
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
  #select;

  /**
   * @param expand returns the IDs of the jobs that a row stands for.
   * @param select returns the selectors of a set of rows, for a stop or retry.
   */
  constructor(refresh, expand, select) {
    this.#refresh = refresh;
    this.#expand = expand;
    this.#select = select;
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
      actionButton("job.stop", "Stop …", () => this.#change(stopJobs), {danger: true}),
      actionButton("job.retry", "Retry …", () => this.#change(retryJobs)),
      actionButton("job.delete", "Delete …", () => this.#delete(), {danger: true}),
    ].filter(Boolean));
  }

  async #change(confirmAndChange) {
    if (await confirmAndChange(this.#select(this.#chosen))) this.#finish();
  }

  async #delete() {
    const rows = await Promise.all([...this.#chosen].map(this.#expand)).catch(error => notify(error.message, true));
    if (!rows) return;
    const ids = rows.flat();
    if (!await ask(`Delete ${count(ids.length, "job")}?`, {text: someOf(ids), action: "Delete", danger: true})) return;
    await deleteAll(ids);
    this.#finish();
  }

  #finish() {
    this.#chosen.clear();
    for (const box of this.#boxes.values()) box.checked = false;
    this.#show();
    this.#refresh();
  }
}
