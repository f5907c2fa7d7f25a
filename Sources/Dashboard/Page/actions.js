// User actions. Each reports its outcome, and is hidden once the node has rejected it as unauthorized.

import {connection, UNAUTHORIZED} from "./connection.js";
import {ask, field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {count} from "./format.js";
import {session} from "./session.js";

/**
 * Calls a method and shows the outcome. Returns whether it succeeded.
 * @param done the success message, or a function that builds it from the result.
 */
export async function perform(method, params, done) {
  try {
    const result = await connection.call(method, params);
    notify(typeof done === "function" ? done(result) : done);
    return true;
  } catch (error) {
    if (error.code === UNAUTHORIZED) session.refuse(method);
    notify(error.message, true);
    return false;
  }
}

/** Buttons that replace each other, and so share the focus. */
const OPPOSITES = {
  "runner.resume": "runner.pause", "schedule.resume": "schedule.pause", "start_runner": "stop_runner", "service.start": "service.stop",
};

/** A button for an action; nothing if the key does not allow it. */
export function actionButton(method, text, run, {danger = false, label} = {}) {
  if (!session.may(method)) return null;
  return h("button", {
    type: "button", class: danger && "danger", "aria-label": label, "data-control": OPPOSITES[method] ?? method,
    onclick: async event => {
      const button = event.currentTarget;
      // A disabled button would lose the focus to which a dialog returns.
      if (button.ariaBusy) return;
      button.ariaBusy = "true";
      await run();
      button.ariaBusy = null;
      if (!session.may(method)) button.remove();
    },
  }, text);
}

export async function stopJob(id, isRun) {
  const fields = isRun ? [h("label", {}, h("input", {type: "checkbox", name: "force"}), " Also stop its steps with “always”")] : [];
  const answer = await ask(`Stop ${id}?`, {text: "The job will fail with the error “stopped”.", fields, action: "Stop", danger: true});
  if (answer) return perform("job.stop", {job_id: id, ...answer.force && {force: true}}, `${id} stopped.`);
}

export const retryJob = (id, changes = {}) => perform("job.retry", {job_id: id, ...changes}, `${id} queued for retry.`);

/** Retries in the given order, and sums up. Each request has a `job_id` or a `filter`. */
export async function retryAll(requests) {
  const errors = [];
  let retried = 0;
  for (const request of requests) {
    const method = request.filter ? "jobs.retry" : "job.retry";
    try {
      const result = await connection.call(method, request);
      const {ids, refused, more, unreachable} = request.filter ? result : {ids: [request.job_id], refused: []};
      retried += ids.length - refused.length;
      errors.push(...refused.map(job => job.error));
      if (more) notify("More jobs have failed than one retry covers. Retry again for the rest.", true);
      if (unreachable) notify(`Jobs on unreachable nodes were not retried: ${unreachable.join(", ")}.`, true);
    } catch (error) {
      if (error.code === UNAUTHORIZED) session.refuse(method);
      if (request.filter) notify(`${request.filter.context_id} not retried: ${error.message}`, true); else errors.push(error);
    }
  }
  if (retried || !errors.length) notify(`${count(retried, "job")} queued for retry.`);
  if (errors.length) notify(`${count(errors.length, "job")} not retried: ${errors[0].message}`, true);
}

/** Confirms a retry, and offers a longer timeout. Returns the further parameters of the call, or null. */
export async function askRetry(title, text, {needsTimeout = false} = {}) {
  const input = h("input", {name: "timeout", type: "number", min: 0.001, max: 31536000, step: "any", required: needsTimeout});
  const hint = `A job whose own timeout is longer keeps it.${needsTimeout ? "" : " Leave empty for no change."}`;
  const answer = await ask(title, {text, fields: [field("Longer timeout (seconds)", input, hint)], action: "Retry"});
  if (!answer?.timeout) return answer && {};
  // An older node would ignore the timeout.
  const features = await connection.call("node.features", {}).catch(error => ({error}));
  if (features.retry_timeout) return {timeout: Number(answer.timeout)};
  notify(features.error?.message ?? "A retry with a timeout needs 0.4.0 or later on every member.", true);
  return null;
}

export async function deleteJob(id, isRun) {
  const text = `This permanently deletes the ${isRun ? "run with all its steps" : "job"}, its output and its history.`;
  if (await ask(`Delete ${id}?`, {text, action: "Delete", danger: true})) {
    return perform("job.delete", {job_id: id}, `${id} deleted.`);
  }
}

/** Calls a method for each of some jobs, a few at a time, and sums up. */
export async function performAll(method, ids, done, isSpared = async () => false) {
  const errors = [];
  let changed = 0;
  const rest = [...ids];
  const worker = async () => {
    for (let id = rest.shift(); id !== undefined; id = rest.shift()) {
      try {
        if (await isSpared(id)) continue;
        await connection.call(method, {job_id: id});
        changed += 1;
      } catch (error) {
        errors.push(error);
      }
    }
  };
  await Promise.all(Array.from({length: 8}, worker));
  if (errors.some(error => error.code === UNAUTHORIZED)) session.refuse(method);
  const spared = ids.length - changed - errors.length;
  if (changed) notify(`${count(changed, "job")} ${done}.`);
  if (spared) notify(`${count(spared, "step")} with “always” not ${done}.`);
  if (errors.length) notify(`${count(errors.length, "job")} not ${done}: ${errors[0].message}`, true);
}
