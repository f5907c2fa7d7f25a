// The jobs of one context: an array as a progress bar, a pipeline also as a graph.

import {actionButton, askRetry, retryJob} from "./actions.js";
import {connection} from "./connection.js";
import {notify} from "./dialog.js";
import {h, showList} from "./dom.js";
import {count, digits, state} from "./format.js";
import {drawGraph, revealCurrent} from "./graph.js";
import {keepFresh, PROMPTLY} from "./refresh.js";
import {address} from "./route.js";

const STATES = ["completed", "failed", "timeout", "running", "queued", "created"];
const MOST_STEPS = 300;
const MOST_COUNTED = 1000000;

/** The index of an array's member or the name of a pipeline's step; empty for other jobs. */
export const memberName = (id, context) => id.startsWith(`${context}.`) ? id.slice(context.length + 1) : "";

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
 */
export function showGroup(parent, {context, current, changed}, signal, report) {
  const [head, progress, graph] = [h("div"), h("div"), h("div", {class: "graph"})];
  const element = h("section", {class: "group", "aria-label": "Progress", hidden: true}, head, progress, graph);
  parent.append(element);
  const retry = async () => {
    await retryFailed(context);
    refresh();
    changed();
  };
  let kind;
  let isTooLarge = false;
  const refresh = keepFresh(async () => {
    if (kind !== "Array" && !isTooLarge) {
      const {jobs, next} = await connection.call("jobs.query", {context_id: context, fields: ["status", "after"], limit: MOST_STEPS});
      kind = kindOf(jobs, context);
      element.hidden = !kind;
      if (!kind) return jobs.length && "final";
      isTooLarge = Boolean(next);
      const steps = jobs.map(job => ({after: [], ...job, name: memberName(job.id, context) || job.id}))
        .sort((a, b) => a.name.localeCompare(b.name, undefined, {numeric: true}));
      const isNew = !graph.firstChild;
      showList(graph, kind === "Pipeline" ? [steps] : [], () => "graph", () =>
        isTooLarge ? h("p", {class: "none"}, "Too many steps to draw.") : drawGraph(steps, current));
      if (isNew) revealCurrent(graph);
    }
    const totals = await connection.call("jobs.count", {context_id: context, limit: MOST_COUNTED});
    showList(head, [totals.counts.failed + totals.counts.timeout > 0], () => kind, hasFailures => h("div", {class: "bar"},
      h("h2", {}, `${kind} `, h("a", {class: "id", href: address("jobs", {context_id: context})}, context)),
      hasFailures && actionButton("jobs.retry", "Retry failed …", retry)));
    showList(progress, [totals], () => "progress", () => progressBar(context, totals));
  }, signal, report, PROMPTLY);
  return refresh;
}

/** Sums up the result of `jobs.count`, as a `bar` and in `words`. */
export function progressOf({counts, capped}) {
  const present = STATES.filter(name => counts[name]);
  const total = present.reduce((sum, name) => sum + counts[name], 0);
  const ended = counts.completed + counts.failed + counts.timeout;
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
      present.map(status => h("a", {href: address("jobs", {context_id: context, status})}, state(status), ` ${digits(counts[status])}`)),
      unreachable && h("span", {class: "warning"}, `Omits jobs on unreachable nodes: ${unreachable.join(", ")}.`)));
}

async function retryFailed(context) {
  const text = "Jobs that failed or timed out run again, including those whose dependency failed. Completed jobs are kept.";
  const changes = await askRetry(`Retry the failed jobs of ${context}?`, text);
  if (!changes) return;
  // A run's closing job is outside its context, and must be retried too.
  const closing = await connection.call("job.get", [context]).catch(() => null);
  if (closing?.run?.role === "closing" && closing.completed_at) return retryJob(context, changes);
  try {
    const {ids, refused, more, unreachable} = await connection.call("jobs.retry", {filter: {context_id: context}, ...changes});
    const skipped = new Set(refused.map(job => job.id));
    notify(`${count(ids.filter(id => !skipped.has(id)).length, "job")} queued for retry.`);
    if (refused.length) notify(`${count(refused.length, "job")} not retried: ${refused[0].error.message}`, true);
    if (more) notify("More jobs have failed than one retry covers. Retry again for the rest.", true);
    if (unreachable) notify(`Jobs on unreachable nodes were not retried: ${unreachable.join(", ")}.`, true);
  } catch (error) {
    notify(error.message, true);
  }
}
