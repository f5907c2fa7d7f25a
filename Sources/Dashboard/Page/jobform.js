// A new job, from nothing or from another one.

import {connection} from "./connection.js";
import {field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {jobFields, keptNote, onSubmit, readJob} from "./jobfields.js";
import {timeFields} from "./options.js";

const INHERITED = [
  "backoff", "args", "stdin", "inputs", "artifacts", "input_from", "secret_env", "allow_failure",
];
const inherited = job => Object.fromEntries(Object.entries(job).filter(([name]) => INHERITED.includes(name)));

export async function show(main, {query}, signal, report) {
  const copied = query.get("copy");
  main.append(h("h1", {}, copied ? "Run again with changes" : "New job"));
  try {
    const [job, runners] = await Promise.all([
      copied ? connection.call("job.get", [copied]) : {}, connection.call("list_runners"),
    ]);
    if (job.omitted?.some(name => name !== "result")) throw new Error("This job is too large to copy in the dashboard.");
    if (!signal.aborted) main.append(jobForm(job, runners));
  } catch (error) {
    report(error);
  }
}

const jobForm = (job, runners) => onSubmit(h("form", {class: "job"},
  field("ID", h("input", {name: "id", required: true, maxlength: 256, value: newID(job.id), autocomplete: "off"}),
    "Must be unique. Submitting the same ID twice runs the job once."),
  jobFields(job, runners, timeFields(job)), keptNote(inherited(job)),
  h("p", {class: "buttons"}, h("button", {class: "primary"}, "Run"))), data => submit(data, inherited(job)));

/** @param kept the fields inherited from the job being copied. */
async function submit(data, kept) {
  const id = data.get("id");
  const job = {...readJob(data), id, ...kept, created_at: "", updated_at: ""};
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
