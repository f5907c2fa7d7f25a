// Loads the jobs of an array, a pipeline or a run.

import {connection} from "./connection.js";
import {decisionOf, stateOf} from "./format.js";

export const MOST_STEPS = 300;
const FIELDS = ["status", "after", "attempt", "created_at", "started_at", "completed_at", "not_run", "array_size"];

/** The index of an array's member or the name of a pipeline's step; empty for other jobs. */
export const memberName = (id, context) => id.startsWith(`${context}.`) ? id.slice(context.length + 1) : "";

/** The array of a step's member, such as `load` for `load.3`. */
export const arrayOf = name => /^(.+)\.\d+$/.exec(name)?.[1];

/**
 * Returns the `steps`, sorted by `name`. They are incomplete if the context `isTooLarge`, or nodes are `unreachable`.
 * Each stands for a number of `jobs`, and a completed condition has its `decision`.
 * @param known the steps of an earlier call, whose decisions are not read again.
 */
export async function loadSteps(context, known = []) {
  const jobs = [];
  let [cursor, unreachable, omitsUnused] = [];
  // Unused members can make a page short.
  do {
    const page = await connection.call("jobs.query", {context_id: context, fields: FIELDS, limit: MOST_STEPS + 1 - jobs.length, cursor});
    jobs.push(...page.jobs);
    [cursor, unreachable, omitsUnused] = [page.next, unreachable ?? page.unreachable, omitsUnused || page.omits_unused];
  } while (cursor && jobs.length <= MOST_STEPS);
  const isTooLarge = jobs.length > MOST_STEPS;
  const steps = foldItemless(jobs.map(job => ({after: [], jobs: 1, ...job, name: memberName(job.id, context) || job.id})))
    .sort((a, b) => a.name.localeCompare(b.name, undefined, {numeric: true}));
  if (omitsUnused || steps.length < jobs.length) {
    const shown = new Set(steps.map(step => step.id));
    for (const step of steps) step.after = step.after.filter(id => shown.has(id) || !arrayOf(memberName(id, context)));
  }
  if (!isTooLarge) await Promise.all(steps.map(step => addDecision(step, known)));
  return {steps, isTooLarge, unreachable};
}

/** Until its list is known, a computed array has its greatest number of members, none with a size. The first stands for them. */
function foldItemless(steps) {
  const itemless = new Map(steps.filter(step => arrayOf(step.name) && step.after.length && !step.attempt && !step.array_size)
    .map(step => [step.name, step]));
  return steps.filter(step => {
    const array = arrayOf(step.name);
    const first = itemless.has(step.name) && itemless.get(`${array}.1`);
    if (!first || first === step || stateOf(first) !== stateOf(step) || String(first.after) !== String(step.after)) return true;
    Object.assign(first, {name: `${array}.*`, jobs: first.jobs + 1});
    return false;
  });
}

/** A list with results would also have the output of all other steps. */
async function addDecision(step, known) {
  if (!step.name.endsWith(".if") || stateOf(step) !== "completed") return;
  const same = known.find(({id, completed_at: end}) => id === step.id && end === step.completed_at);
  step.decision = same ? same.decision : decisionOf(await connection.call("job.get", [step.id]));
}
