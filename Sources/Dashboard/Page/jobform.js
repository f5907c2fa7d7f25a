// A new job, from nothing or from another one.

import {connection} from "./connection.js";
import {field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {definitionOf, jobFields, onSubmit, readJob} from "./jobfields.js";
import {describeOption, loadOptions, timeFields} from "./options.js";

export async function show(main, {query}, signal, report) {
  const copied = query.get("copy");
  main.append(h("h1", {}, copied ? "Run again with changes" : "New job"));
  try {
    const [job, runners, options] = await Promise.all([
      copied ? connection.call("job.get", [copied]) : {}, connection.call("list_runners"), copied ? loadOptions() : [],
    ]);
    if (job.omitted?.some(name => name !== "result")) throw new Error("This job is too large to copy in the dashboard.");
    if (!signal.aborted) main.append(jobForm(job, runners, options.filter(({name}) => name in job)));
  } catch (error) {
    report(error);
  }
}

/** @param options the rows of the node's table for the options that the job has. */
function jobForm(job, runners, options) {
  const original = definitionOf(job, options.filter(option => option.is_copied).map(({name}) => name));
  const timing = timeFields(job);
  const isPrefilled = name => timing.some(({control}) => control.name === name && control.value);
  const dropped = options.filter(({name}) => !(name in original) && !isPrefilled(name));
  return onSubmit(h("form", {class: "job"},
    field("ID", h("input", {name: "id", required: true, maxlength: 256, value: newID(job.id), autocomplete: "off"}),
      "Must be unique. Submitting the same ID twice runs the job once."),
    jobFields(original, runners, timing),
    dropped.length > 0 && h("p", {class: "none"}, `Not copied: ${dropped.map(({name}) => describeOption(name, job)[0]).join(", ")}.`),
    h("p", {class: "buttons"}, h("button", {class: "primary"}, "Run"))), data => submit(data, original));
}

async function submit(data, original) {
  const id = data.get("id");
  const job = {...readJob(data, original), id, created_at: "", updated_at: ""};
  try {
    const [{error}] = await connection.call("jobs.submit", {jobs: [job]});
    if (error) throw new Error(error.message.replace("jobs[0]", "job"));
    location.hash = `#/job/${encodeURIComponent(id)}`;
    return true;
  } catch (error) {
    notify(error.message, true);
    return false;
  }
}

/** Returns a new ID derived from the original's. */
function newID(id = "job") {
  const random = crypto.getRandomValues(new Uint8Array(3));
  const mark = Array.from(random, byte => byte.toString(16).padStart(2, "0")).join("");
  return `${id.replace(/-[0-9a-f]{6}$/, "").slice(0, 200)}-${mark}`;
}
