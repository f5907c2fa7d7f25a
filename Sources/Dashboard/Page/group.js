// The jobs of one context: an array as a progress bar, a pipeline also as a graph and a timeline.

import {actionButton} from "./actions.js";
import {causeOf, firstFailure, showCause} from "./cause.js";
import {retryJobs} from "./changes.js";
import {connection} from "./connection.js";
import {h, showList} from "./dom.js";
import {digits, NOT_RUN, state, stateOf} from "./format.js";
import {drawGraph, revealCurrent} from "./graph.js";
import {keepFresh, PROMPTLY} from "./refresh.js";
import {address} from "./route.js";
import {loadSteps, memberName, MOST_STEPS} from "./steps.js";
import {Timeline} from "./timeline.js";

const STATES = ["completed", "skipped", "failed", "timeout", NOT_RUN, "running", "queued", "created"];
/** The states of jobs that ended without a start, and the status under which the node counts and lists them. */
const UNSTARTED = {skipped: "completed", [NOT_RUN]: "failed"};
const MOST_COUNTED = 1000000;

export const isGrouped = ({id, context_id: context, after, dependents}) =>
  Boolean(context && (memberName(id, context) || after?.length || dependents?.length));

function kindOf(jobs, context) {
  const names = jobs.map(job => memberName(job.id, context));
  const ids = new Set(jobs.map(job => job.id));
  if (jobs.some(job => job.after?.some(id => ids.has(id)))) return "Pipeline";
  if (names.some(name => /^\d+$/.test(name))) return "Array";
  return names.some(Boolean) ? "Pipeline" : null;
}

/**
 * Fills `parent` if the context is an array or a pipeline. Returns a function that requests a refresh.
 * @param current the ID of the job to mark.
 * @param changed is called after a retry.
 * @param isExplained returns whether the page already shows the cause of a failure.
 */
export function showGroup(parent, {context, current = context, changed, isExplained}, signal, report) {
  const [head, progress, graph] = [h("div"), h("div"), h("div", {class: "graph"})];
  const [cause, timeline] = [h("div"), new Timeline()];
  const element = h("section", {class: "group", "aria-label": "Progress", hidden: true}, head, progress, graph, timeline.element);
  parent.append(cause, element);
  const retry = async () => {
    await retryJobs([{filter: {context_id: context}}], {title: `Retry the failed jobs of ${context}?`});
    refresh();
    changed();
  };
  let kind, knownFailures, explained;
  let [steps, isTooLarge] = [[], false];
  const refresh = keepFresh(async () => {
    const countJobs = () => connection.call("jobs.count", {context_id: context, limit: MOST_COUNTED});
    let totals = kind && await countJobs();
    // A computed array shrinks once its list is known.
    if (isTooLarge && totals && Object.values(totals.counts).reduce((sum, jobs) => sum + jobs) <= MOST_STEPS) isTooLarge = false;
    // Of an array's members, only the failed ones matter here.
    if (!isTooLarge && (kind !== "Array" || failuresOf(totals) !== knownFailures)) {
      knownFailures = totals && failuresOf(totals);
      ({steps, isTooLarge} = await loadSteps(context, steps));
      kind = kindOf(steps, context);
      element.hidden = cause.hidden = !kind;
      if (!kind) return steps.length && "final";
      if (isTooLarge) steps = [];
    }
    totals ??= await countJobs();
    showList(head, [failuresOf(totals) > 0], () => kind, hasFailures => h("div", {class: "bar"},
      h("h2", {}, `${kind} `, h("a", {class: "id", href: address("jobs", {context_id: context})}, context)),
      hasFailures && actionButton("jobs.retry", "Retry failed …", retry)));
    showList(progress, [separateUnstarted(totals, steps)], () => "progress", item => progressBar(context, item));

    const failed = firstFailure(steps);
    const isNew = !graph.firstChild || failed && !graph.querySelector("[data-cause]");
    showList(graph, kind === "Pipeline" ? [steps] : [], () => "graph", () =>
      isTooLarge ? h("p", {class: "none"}, "Too many steps to draw.") : drawGraph(steps, current));
    if (isNew) revealCurrent(graph);
    const unexplained = !isExplained?.() && failed;
    if (JSON.stringify(unexplained) !== explained) showCause(cause, unexplained && causeOf(await connection.call("job.get", [failed.id])));
    explained = JSON.stringify(unexplained);
    // On a step's own page, its output matters more.
    if (kind === "Pipeline" && current === context) await timeline.show(steps);
  }, signal, report, PROMPTLY);
  return refresh;
}

const failuresOf = ({counts}) => counts.failed + counts.timeout;

function separateUnstarted(totals, steps) {
  const counts = {...totals.counts};
  for (const [name, status] of Object.entries(UNSTARTED)) {
    counts[name] = Math.min(counts[status], steps.reduce((sum, step) => sum + (stateOf(step) === name ? step.jobs : 0), 0));
    counts[status] -= counts[name];
  }
  return {...totals, counts};
}

/** Sums up the result of `jobs.count`, as a `bar` and in `words`. */
export function progressOf({counts, capped}) {
  const present = STATES.filter(name => counts[name]);
  const total = present.reduce((sum, name) => sum + counts[name], 0);
  const ended = total - counts.created - counts.queued - counts.running;
  const parts = present.map(name => {
    const part = h("span", {class: name});
    part.style.flexGrow = counts[name];
    return part;
  });
  return {
    present, total, words: `${digits(ended)} of ${digits(total)}${capped.length ? "+" : ""} finished`,
    bar: h("div", {class: "progress", role: "progressbar", "aria-label": "Finished jobs", "aria-valuenow": ended, "aria-valuemax": total}, parts),
  };
}

function progressBar(context, totals) {
  const {counts, unreachable} = totals;
  const {bar, words, present} = progressOf(totals);
  return h("div", {}, bar,
    h("p", {class: "tally"}, h("strong", {}, words),
      present.map(status => h("a", {href: address("jobs", {context_id: context, status: UNSTARTED[status] ?? status})},
        state(status), ` ${digits(counts[status])}`)),
      unreachable && h("span", {class: "warning"}, `Omits jobs on unreachable nodes: ${unreachable.join(", ")}.`)));
}
