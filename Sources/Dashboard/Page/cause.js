// The cause of a failure: the job that failed by itself, where it ran, and the end of its error and output.

import {h, showList} from "./dom.js";
import {executedBy, jobLink, stateOf} from "./format.js";
import {lastOutput} from "./lastoutput.js";
import {plainText} from "./terminal.js";

export const hasFailed = job => ["failed", "timeout"].includes(stateOf(job));

export const firstFailure = jobs => jobs.filter(hasFailed).sort((a, b) => a.completed_at.localeCompare(b.completed_at))[0];

/** Why a result of `job.get` did not complete, in the form of its `failed_step`. */
export function causeOf({id, status, cause, attempts, result, failed_step: step}) {
  if (step || result?.error === undefined) return step;
  const {node, worker} = attempts.at(-1) ?? {};
  return {id, status, cause, node, worker, error_lines: [result.error.trimEnd()]};
}

/** Empties `parent` if there is no failure. */
export const showCause = (parent, failure) => showList(parent, failure ? [failure] : [], () => "cause", describe);

function describe(failure) {
  const {id, status, cause, error_lines: lines} = failure;
  const outcome = status === "timeout" ? "timed out" : cause === "stopped" ? "was stopped" : "failed";
  const place = executedBy(failure);
  const section = h("section", {class: "cause", "aria-label": "Cause"},
    h("p", {}, jobLink(id), ` ${outcome}`, place && ` on ${place}`),
    lines.length > 0 && h("pre", {class: "reason", role: "group", tabindex: "0", "aria-label": "Error"}, plainText(lines.join("\n"))));
  lastOutput(id, 5).then(output => output.length && section.append(h("small", {}, "Standard output ends:"),
    h("pre", {class: "reason", role: "group", tabindex: "0", "aria-label": "End of standard output"}, output.join("\n"))));
  return section;
}
