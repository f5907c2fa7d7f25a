// What a job runs, and where: the fields that new jobs and schedules have in common.

import {field} from "./dialog.js";
import {h} from "./dom.js";
import {needFields} from "./needs.js";
import {describeOption, priorityField, readOptions, retryFields} from "./options.js";

/** The fields of a job that are taken as they are written. */
const TEXTS = ["runner", "executor", "payload", "context_id", "caller_id"];

/** The part of a stored job that describes its work: the basic fields, and the options with these names. */
export const definitionOf = (job, options) =>
  Object.fromEntries([...TEXTS, "timeout", "env_vars", ...options].filter(name => name in job).map(name => [name, job[name]]));

/**
 * @param job whose fields are copied; may be empty. Each that has no control of its own gets a checkbox that keeps it.
 * @param runners their names.
 * @param timing further fields about when it runs.
 */
export function jobFields(job, runners, timing = []) {
  const fields = controls(job, runners, timing);
  const named = fields.flatMap(element => [element, ...element.querySelectorAll("[name]")]).map(({name}) => name);
  const others = Object.keys(job).filter(name => !named.includes(name));
  return [...fields, others.length > 0 &&
    h("fieldset", {class: "kept"}, h("legend", {}, "Options to keep"), others.map(name => keepBox(name, job)))];
}

function keepBox(name, job) {
  const [label, shown] = describeOption(name, job);
  return h("label", {}, h("input", {type: "checkbox", name: "kept", value: name, checked: true}), h("span", {}, `${label}: `, shown));
}

function controls(job, runners, timing) {
  const variables = h("div", {});
  const addVariable = (name = "", value = "") => {
    const line = h("p", {class: "variable"},
      h("input", {"aria-label": "Variable name", name: "env_name", value: name, pattern: "[^=]+"}), "=",
      h("textarea", {"aria-label": "Variable value", name: "env_value", rows: 1}, value),
      h("button", {type: "button", "aria-label": `Remove the variable ${name}`, onclick: () => line.remove()}, "×"));
    variables.append(line);
    return line;
  };
  for (const [name, value] of Object.entries(job.env_vars ?? {})) addVariable(name, value);

  return [
    field("Runner", h("select", {name: "runner", required: true},
      [...new Set(runners.concat(job.runner ?? []))].map(name => h("option", {selected: name === job.runner}, name)))),
    field("Executor", h("input", {name: "executor", required: true, list: "executors", value: job.executor ?? "shell"})),
    h("datalist", {id: "executors"}, ["shell", "python", "echo"].map(value => h("option", {value}))),
    field("Payload", h("textarea", {name: "payload", rows: 8, spellcheck: "false"}, job.payload ?? "")),
    h("label", {}, h("input", {type: "checkbox", name: "strict", checked: job.strict !== false}),
      " Strict: fail a shell script at its first failed command"),
    h("fieldset", {name: "env_vars"}, h("legend", {}, "Environment"), variables,
      h("button", {type: "button", onclick: () => addVariable().firstChild.focus()}, "Add a variable")),
    h("fieldset", {class: "pairs"},
      h("legend", {}, timing.length ? "Timing and retries" : "Priority and retries"),
      timing, priorityField(job.priority),
      field("Timeout (seconds)",
        h("input", {name: "timeout", type: "number", min: 0, max: 31536000, step: "any", value: job.timeout ?? 0}),
        "0 uses the runner default."),
      retryFields(job, "Leave empty for the runner default.")),
    h("fieldset", {class: "pairs"}, h("legend", {}, "Where it runs"), needFields(job)),
    field("Context", h("input", {name: "context_id", value: job.context_id ?? ""})),
    field("Caller", h("input", {name: "caller_id", value: job.caller_id ?? "dashboard"})),
  ];
}

/**
 * The job that a form with these fields describes, without its id.
 * @param original the job that `jobFields` was given.
 */
export function readJob(data, original) {
  const names = data.getAll("env_name");
  const values = data.getAll("env_value");
  const variables = names.map((name, index) => [name, values[index]]).filter(([name]) => name);
  return {
    ...Object.fromEntries(TEXTS.map(name => [name, data.get(name)])),
    timeout: Number(data.get("timeout")), env_vars: Object.fromEntries(variables), ...readOptions(data),
    ...readStrict(data, original),
    ...Object.fromEntries(data.getAll("kept").map(name => [name, original[name]])),
  };
}

/** The box is checked by default. A stated true is kept, because it also applies to a script with a `#!` line. */
function readStrict(data, original) {
  if (data.get("executor") !== "shell") return {};
  return !data.has("strict") ? {strict: false} : original.strict ? {strict: true} : {};
}

/** Has `send` called when a form is sent; it can be sent again only after an error. */
export function onSubmit(form, send) {
  form.addEventListener("submit", async event => {
    event.preventDefault();
    const button = form.querySelector("button.primary");
    // A disabled button would lose the focus.
    if (button.ariaBusy) return;
    button.ariaBusy = "true";
    if (!await send(new FormData(form))) button.ariaBusy = null;
  });
  return form;
}
