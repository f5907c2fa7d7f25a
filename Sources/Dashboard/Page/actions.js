// User actions. Each reports its outcome, and is hidden once the node has rejected it as unauthorized.

import {connection, UNAUTHORIZED} from "./connection.js";
import {ask, notify} from "./dialog.js";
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

export async function deleteJob(id, isRun) {
  const text = `This permanently deletes the ${isRun ? "run with all its steps" : "job"}, its output and its history.`;
  if (await ask(`Delete ${id}?`, {text, action: "Delete", danger: true})) {
    return perform("job.delete", {job_id: id}, `${id} deleted.`);
  }
}

/** Deletes jobs, a few at a time, and reports the outcome. */
export async function deleteAll(ids) {
  const method = "job.delete";
  const errors = [];
  let deleted = 0;
  const rest = [...ids];
  const worker = async () => {
    for (let id = rest.shift(); id !== undefined; id = rest.shift()) {
      try {
        await connection.call(method, {job_id: id});
        deleted += 1;
      } catch (error) {
        errors.push(error);
      }
    }
  };
  await Promise.all(Array.from({length: 8}, worker));
  if (errors.some(error => error.code === UNAUTHORIZED)) session.refuse(method);
  if (deleted) notify(`${count(deleted, "job")} deleted.`);
  if (errors.length) notify(`${count(errors.length, "job")} not deleted: ${errors[0].message}`, true);
}
