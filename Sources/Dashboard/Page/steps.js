// Loads the jobs of an array, a pipeline or a run.

import {connection} from "./connection.js";

const MOST_STEPS = 300;
const FIELDS = ["status", "after", "attempt", "created_at", "started_at", "completed_at", "not_run"];

/** The index of an array's member or the name of a pipeline's step; empty for other jobs. */
export const memberName = (id, context) => id.startsWith(`${context}.`) ? id.slice(context.length + 1) : "";

/** Returns the `steps`, sorted by `name`. They are incomplete if the context `isTooLarge`, or nodes are `unreachable`. */
export async function loadSteps(context) {
  const {jobs, next, unreachable} = await connection.call("jobs.query", {context_id: context, fields: FIELDS, limit: MOST_STEPS});
  const steps = jobs.map(job => ({after: [], ...job, name: memberName(job.id, context) || job.id}))
    .sort((a, b) => a.name.localeCompare(b.name, undefined, {numeric: true}));
  return {steps, isTooLarge: Boolean(next), unreachable};
}
