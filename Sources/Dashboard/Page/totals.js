// The overview's job totals, and its failures by reason.

import {h, shortList, showList} from "./dom.js";
import {ago, count, digits, firstLine, jobAddress, someOf, span} from "./format.js";
import {lastOutput} from "./lastoutput.js";
import {address} from "./route.js";

const SHOWN = 10;

export class Totals {
  #groups = shortList("failures", SHOWN, group => `${group.status} ${group.reason}`, failureLine);
  #sample = h("small");
  /** The last line of standard output of each group's latest job, as a promise. */
  #outputs = new Map();
  #tiles = h("div", {class: "tiles"});
  #gaps = h("small", {class: "warning"});
  element = h("section", {"aria-label": "Totals"}, this.#tiles,
    h("small", {}, "Totals count all stored jobs. Failed includes those that were stopped or never ran. "), this.#gaps);
  failures = h("section", {"aria-label": "Latest failures"}, h("h2", {}, "Latest failures ", this.#sample), this.#groups.element);

  /** Shows the result of `jobs.overview`. */
  async show({counts, capped, oldest_wait: wait, sampled, failures, unreachable}) {
    const total = (title, status) =>
      ({title, value: digits(counts[status]) + (capped.includes(status) ? "+" : ""), filter: {status}});
    showList(this.#tiles, [
      total("Running", "running"), total("Queued", "queued"),
      {...total("Failed", "failed"), isBad: counts.failed > 0}, {...total("Timed out", "timeout"), isBad: counts.timeout > 0},
      {title: "Oldest wait", value: wait ? span(wait.seconds) : "none", filter: {status: "queued", runner: wait?.runner}},
    ], item => item.title, tile);
    this.#gaps.textContent = unreachable ? `The totals omit jobs on unreachable nodes: ${someOf(unreachable)}.` : "";
    this.#sample.textContent = sampled ? `${count(sampled, "job")} that failed or timed out; those whose dependency failed are left out` : "none";
    this.#outputs = new Map(failures.slice(0, SHOWN).map(({job_id: id, last_at: at}) =>
      [`${at} ${id}`, this.#outputs.get(`${at} ${id}`) ?? lastOutput(id, 1)]));
    const outputs = await Promise.all(this.#outputs.values());
    this.#groups.show(failures.map((group, index) => ({...group, output: outputs[index]?.[0]})));
  }
}

const tile = ({title, value, filter, isBad}) => h("a", {href: address("jobs", filter), class: isBad && "bad"},
  h("span", {class: "line"}, title, filter.runner && ` · ${filter.runner}`), h("strong", {}, value));

function failureLine({reason, count: jobs, status, runners, last_at: at, job_id: id, search, output}) {
  const text = firstLine(reason) || status;
  const href = jobs > 1 ? address("jobs", {status, search}) : jobAddress(id);
  return h("li", {}, h("strong", {}, `${jobs}×`),
    h("a", {class: "line reason", title: text, href, "data-control": "reason"}, text),
    h("small", {class: "line", title: someOf(runners)}, runners.length > 1 ? count(runners.length, "runner") : runners[0]), ago(at),
    output && h("samp", {class: "line", title: output}, `stdout: ${output}`));
}
