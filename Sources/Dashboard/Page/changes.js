// Stops and retries. The node plans them in a dry run; the page shows that plan, and sends it back.
//
// A selector is `{ids}` or `{filter}`. A change is the result of a dry run, with its `selectors`. It has no `plan` if the key
// may not ask for one.

import {connection, UNAUTHORIZED} from "./connection.js";
import {ask, field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {count, digits, someOf, state} from "./format.js";
import {session} from "./session.js";

const STOP = {verb: "stop", label: "Stop", done: "stopped", notDone: "not stopped"};
const RETRY = {verb: "retry", label: "Retry", done: "queued for retry", notDone: "not retried"};
/** The most jobs that a call takes, and that a dialog lists. */
const [MOST_CHANGED, MOST_LISTED] = [10000, 200];
/** The notes about a filter itself, which a dry run of its jobs by ID cannot repeat. */
const FILTER_NOTES = ["spared", "not_started", "clean_up_repeated", "stopped"];
const NOTHING = {refused: [], notes: [], more: false, unreachable: []};

/**
 * Confirms and stops. Returns whether the user confirmed.
 * @param offersForce whether to offer the stop of clean-ups even if there is no plan to tell that there are any.
 */
export async function stopJobs(selectors, {title, offersForce = false} = {}) {
  const gentle = await prepare(STOP, selectors);
  if (!gentle) return false;
  const spares = gentle.plan ? gentle.notes.some(note => note.kind === "spared") : offersForce;
  const forced = spares && await prepare(STOP, selectors, {force: true});
  if (!forced && reportIfEmpty(STOP, gentle)) return false;
  const preview = h("div", {}, describe(STOP, gentle));
  const box = h("input", {
    type: "checkbox", name: "force", onchange: () => preview.replaceChildren(describe(STOP, box.checked ? forced : gentle)),
  });
  const answer = await ask(title ?? "Stop these jobs?", {
    text: "A stopped job fails with the error “stopped”.", action: STOP.label, danger: true,
    fields: [preview, forced && h("label", {}, box, " Also stop the steps with “always”")],
  });
  if (answer) await (answer.force ? carryOut(STOP, forced, {force: true}) : carryOut(STOP, gentle));
  return Boolean(answer);
}

/** Confirms and retries, and offers a longer timeout. Returns whether the user confirmed. */
export async function retryJobs(selectors, {title, needsTimeout = false} = {}) {
  const change = await prepare(RETRY, selectors);
  if (!change || reportIfEmpty(RETRY, change)) return false;
  const input = h("input", {name: "timeout", type: "number", min: 0.001, max: 31536000, step: "any", required: needsTimeout, autofocus: true});
  const hint = `A job whose own timeout is longer keeps it.${needsTimeout ? "" : " Leave empty for no change."}`;
  const answer = await ask(title ?? "Retry these jobs?", {
    fields: [describe(RETRY, change), field("Longer timeout (seconds)", input, hint)], action: RETRY.label,
  });
  if (!answer) return false;
  await carryOut(RETRY, change, answer.timeout ? {timeout: Number(answer.timeout)} : {});
  return true;
}

/** Retries one job without a question, and shows the notes afterwards. */
export async function retryJob(id) {
  const change = await prepare(RETRY, [{ids: [id]}]);
  if (!change || reportIfEmpty(RETRY, change)) return false;
  if (await carryOut(RETRY, change)) for (const text of remarksOn(change)) notify(text, true);
  return true;
}

/** Returns the change, or shows an error and returns nothing. */
async function prepare(action, selectors, options = {}) {
  try {
    const plan = selector => dryRun(action, selector, options);
    return {...NOTHING, ...await (selectors.length === 1 ? plan(selectors[0]) : combine(selectors, plan)), selectors};
  } catch (error) {
    notify(error.message, true);
  }
}

/** Returns null if the key may not ask for a plan. */
async function dryRun({verb}, selector, options) {
  try {
    return {...NOTHING, ...await connection.call(`jobs.${verb}`, {...selector, ...options, dry_run: true})};
  } catch (error) {
    if (error.code === UNAUTHORIZED) return null;
    throw error;
  }
}

/** Has the node select the jobs of each filter, and then order all of them together: one row may depend on another. */
async function combine(selectors, plan) {
  const parts = await Promise.all(selectors.filter(({filter}) => filter).map(plan));
  if (parts.includes(null)) return null;
  const ofParts = key => parts.flatMap(part => part[key]);
  const selected = ofParts("plan").filter(entry => !entry.run).map(entry => entry.id);
  const ids = [...new Set([...selectors.flatMap(selector => selector.ids ?? []), ...selected])];
  const whole = ids.length ? await plan({ids: ids.slice(0, MOST_CHANGED)}) : {...NOTHING, plan: []};
  return whole && {
    plan: whole.plan, refused: [...ofParts("refused"), ...whole.refused],
    notes: [...ofParts("notes").filter(note => FILTER_NOTES.includes(note.kind)), ...whole.notes],
    more: ids.length > MOST_CHANGED || whole.more || ofParts("more").includes(true),
    unreachable: [...new Set([...ofParts("unreachable"), ...whole.unreachable])],
  };
}

/** What the user should know besides the list of jobs. */
function remarksOn({notes = [], more, unreachable = []}) {
  return [
    ...notes.map(({message, retry}) => `Note: ${message}.${retry ? ` To cover that, retry ${someOf(retry)}.` : ""}`),
    more && "More jobs match than one call covers. Repeat the action for the rest.",
    unreachable.length > 0 && `Jobs on unreachable nodes are left out: ${unreachable.join(", ")}.`,
  ].filter(Boolean);
}

function describe(action, change) {
  const {plan, refused, selectors} = change;
  if (!plan) return h("p", {}, someOf(selectors.flatMap(({ids, filter}) => ids ?? `the matching jobs of ${filter.context_id}`)));
  const list = (label, items, render) => h("ul", {"aria-label": label, tabindex: 0},
    items.slice(0, MOST_LISTED).map(item => h("li", {}, h("span", {class: "id"}, item.id), " ", render(item))),
    items.length > MOST_LISTED && h("li", {}, `and ${digits(items.length - MOST_LISTED)} more`));
  return h("div", {class: "plan"},
    h("p", {}, `${count(plan.length, "job")} will be ${action.done}${plan.length ? ":" : "."}`),
    plan.length > 0 && list("Planned jobs", plan, entry => entry.status && state(entry.status)),
    refused.length > 0 && [
      h("p", {}, `${count(refused.length, "job")} cannot be ${action.done}:`), list("Refused jobs", refused, ({error}) => error.message),
    ],
    remarksOn(change).map(text => h("p", {class: "warning"}, text)));
}

/** If there is nothing to confirm, shows why and returns true. */
function reportIfEmpty(action, change) {
  if (change.plan?.length !== 0) return false;
  if (change.refused.length) reportRefusals(action, change.refused); else notify(`No jobs to ${action.verb}.`);
  for (const text of remarksOn(change)) notify(text, true);
  return true;
}

function reportRefusals(action, refused) {
  if (refused.length) notify(`${count(refused.length, "job")} ${action.notDone}: ${refused[0].error.message}`, true);
}

/** Changes the jobs, and sums up. Returns whether any has changed. */
async function carryOut(action, {plan, refused: known, selectors}, options = {}) {
  const [changed, refused] = [[], [...known]];
  const requests = plan ? [{plan}] : selectors.flatMap(selector => selector.ids?.map(id => ({job_id: id})) ?? selector);
  for (const request of requests) {
    const method = `${request.job_id ? "job" : "jobs"}.${action.verb}`;
    try {
      const response = await connection.call(method, {...request, ...options});
      const result = request.job_id ? {ids: [request.job_id], refused: []} : response;
      const failed = new Set(result.refused.map(({id}) => id));
      // A step shares the outcome of its run.
      changed.push(...(plan ?? result.ids.map(id => ({id}))).filter(({id, run}) => !failed.has(run ?? id)).map(({id}) => id));
      refused.push(...result.refused);
      for (const text of remarksOn(result)) notify(text, true);
    } catch (error) {
      if (error.code === UNAUTHORIZED) session.refuse(method);
      if (request.job_id) refused.push({error}); else notify(error.message, true);
    }
  }
  const isSingle = changed.length === 1 && selectors.length === 1 && selectors[0].ids?.length === 1;
  if (changed.length) notify(`${isSingle ? changed[0] : count(changed.length, "job")} ${action.done}.`);
  reportRefusals(action, refused);
  return changed.length > 0;
}
