// Loads a page of the job list. An array, a pipeline or a run is one row, at the place of its newest matching member.

import {connection} from "./connection.js";
import {progressOf} from "./group.js";
import {parametersText, withoutDate} from "./parameters.js";
import {memberName} from "./steps.js";

const FIELDS = [
  "command", "status", "runner", "context_id", "caller_id", "created_at", "started_at", "completed_at", "attempt", "not_before",
  "not_run",
];
const PAGE = 50;
/** How many calls a page takes before it asks whether to continue. Each examines at most 1,000 jobs. */
const [SEARCH_CALLS, GROUPING_CALLS] = [20, 120];

const isMember = job => Boolean(job.context_id && memberName(job.id, job.context_id));
const groupOf = job => job.run?.role === "closing" ? job.id : isMember(job) ? job.context_id : null;

/** Returns `rows`, each with a `key`, a `job` and perhaps its `group`, and the number of `calls` that it took. */
export async function loadPage(parameters, cursor, isGrouped, signal) {
  const page = {next: cursor ?? undefined, unreachable: new Set(), calls: 0};
  const rows = new Map();
  const mostCalls = parameters.search ? SEARCH_CALLS : isGrouped ? GROUPING_CALLS : 1;
  do {
    // Collapsing makes the node read more, so the first call tries without.
    const grouping = isGrouped && {fields: [...FIELDS, "run"], ...(page.calls > 0 && {collapse: true})};
    const fields = parameters.search ? [...FIELDS, "run", "env_vars"] : FIELDS;
    const part = await connection.call("jobs.query", {...parameters, cursor: page.next, limit: PAGE - rows.size, fields, ...grouping});
    for (const job of part.jobs) {
      const group = isGrouped ? groupOf(job) : null;
      const key = group ? `${group}.*` : job.id;
      if (!rows.has(key) || !isMember(rows.get(key).job)) rows.set(key, {key, job, group});
    }
    page.next = part.next;
    for (const node of part.unreachable ?? []) page.unreachable.add(node);
  } while (++page.calls < mostCalls && page.next && rows.size < PAGE && !signal.aborted);
  const own = await Promise.all([...rows.values()].map(async row => !await isOnOtherPage(row, parameters, cursor) && row));
  return {...page, rows: own.filter(Boolean)};
}

/** The parameters of a run in which a search has found its text. */
export const matchingParameters = ({run, env_vars: variables}, search) => !search || !run || run.role === "step" ? ""
  : parametersText(Object.fromEntries(Object.entries(withoutDate(variables)).filter(pair => pair.join("=").includes(search))));

async function isOnOtherPage({job, group}, parameters, cursor) {
  if (!group || (!cursor && isMember(job))) return false;
  const {jobs} = await connection.call("jobs.query", {...parameters, context_id: group, fields: ["context_id"], limit: 10});
  return (jobs.find(isMember) ?? job).id !== job.id;
}

/** Adds the `totals` of a group, and the `closing` job of a run unless that is deleted or unreachable. */
export async function addProgress(row) {
  if (!row.group) return row;
  const [totals, closing] = await Promise.all([
    connection.call("jobs.count", {context_id: row.group}),
    row.job.run && connection.call("job.status", [row.group]).catch(() => null),
  ]);
  return {...row, totals, closing};
}

/** The selectors of some rows, oldest first: the ID of each job and run, and a filter for each array and pipeline. */
export function selectorsOf(rows, parameters) {
  const [ids, filters] = [[], []];
  for (const {job, group, closing, totals} of rows.toReversed()) {
    if (group && !closing && progressOf(totals).total > 1) filters.push({filter: {...parameters, context_id: group}});
    else ids.push(closing ? group : job.id);
  }
  return ids.length ? [{ids}, ...filters] : filters;
}

/** The IDs of a group's members that match the filters, oldest first. */
export async function listMembers(group, parameters) {
  const ids = [];
  let cursor;
  do {
    const page = await connection.call("jobs.query", {...parameters, context_id: group, fields: ["context_id"], limit: 1000, cursor});
    ids.push(...page.jobs.filter(isMember).map(job => job.id));
    cursor = page.next;
  } while (cursor);
  return ids.reverse();
}
