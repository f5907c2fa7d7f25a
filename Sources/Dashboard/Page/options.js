// The form fields and the display of a job's options. The node says which options exist.

import {connection} from "./connection.js";
import {field} from "./dialog.js";
import {h} from "./dom.js";
import {jobLink, localTime, until} from "./format.js";
import {readNeeds, resourcesText} from "./needs.js";
import {address} from "./route.js";
import {arrayOf, memberName} from "./steps.js";

const CONDITION = String.raw`(failed|timeout|signal|\d{1,3})`;
/** The keyword for an empty `retry_on` list. An empty field leaves the option unset instead. */
const NEVER = "never";

/** How a list of conditions is written in a field. */
export const conditionsText = conditions => conditions && (conditions.join(", ") || NEVER);

/** Parses the format of `conditionsText`. */
export const readConditions = text => text.trim() === NEVER ? []
  : text.split(/[\s,]+/).filter(Boolean).map(word => /^\d+$/.test(word) ? Number(word) : word);

/**
 * How often a job may be started, and after what: `max_attempts` and `retry_on`.
 * @param ifEmpty what an empty one of these means, as a sentence.
 */
export const retryFields = ({max_attempts: most, retry_on: conditions}, ifEmpty = "") => [
  field("Max attempts", h("input", {name: "max_attempts", type: "number", min: 1, max: 1000, value: most}),
    `Includes attempts lost with a node. ${ifEmpty}`),
  field("Retry on", h("input", {
    name: "retry_on", value: conditionsText(conditions), autocomplete: "off",
    pattern: String.raw`\s*(${NEVER}|${CONDITION}(\s*[,\s]\s*${CONDITION})*)?\s*`,
    title: "failed, timeout, signal or exit statuses, separated by commas",
  }), `failed, timeout, signal, exit statuses such as 75, or never. ${ifEmpty}`),
];

export const priorityField = priority => field("Priority",
  h("input", {name: "priority", type: "number", min: -100, max: 100, value: priority ?? 0}),
  "-100 to 100. Higher priorities start first.");

/** The fields for a job's start window. Times in the past are not prefilled. */
export const timeFields = ({run_at: from, start_before: end}) => [
  field("Not before", h("input", {name: "run_at", type: "datetime-local", value: futureTime(from)}),
    "In your local time. Leave empty to start immediately."),
  field("Start deadline", h("input", {name: "start_before", type: "datetime-local", value: futureTime(end)})),
];

/** What the fields above say, for the API; what is empty is left out. */
export function readOptions(data) {
  const options = {
    ...readNeeds(data),
    priority: Number(data.get("priority")), max_attempts: Number(data.get("max_attempts")),
    retry_on: data.get("retry_on") && readConditions(data.get("retry_on")),
    run_at: data.get("run_at") && new Date(data.get("run_at")).toISOString(),
    start_before: data.get("start_before") && new Date(data.get("start_before")).toISOString(),
  };
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value));
}

const futureTime = at => new Date(at ?? 0) < Date.now() ? "" : localTime(at);

const describeLimit = ({key, concurrency, rate}) =>
  `${key}: ${concurrency} at a time${rate ? `, ${rate.starts} starts in ${rate.seconds} s` : ""}`;

const describePauses = ({kind, seconds, max_seconds: most}) =>
  kind === "constant" ? `${seconds} s` : `${kind} from ${seconds} s to ${most} s`;

const plainly = value => value === true ? "yes" : typeof value === "string" ? value : JSON.stringify(value);
const commas = words => words.join(", ");
const dateAndTime = at => new Date(at).toLocaleString();
const upload = id => `upload ${id.slice(0, 12)}`;

/**
 * Links to jobs, each after its name if it has one. A whole array of the context is one link, since a computed one has
 * unused members.
 * @param entries pairs of a name and an ID.
 */
function jobLinks(entries, {context_id: context}) {
  const ids = new Set(entries.map(([, id]) => id));
  const arrays = Map.groupBy(entries, ([, id]) => context && arrayOf(memberName(id, context)) ? `${arrayOf(id)}.` : Symbol());
  return [...arrays].flatMap(([prefix, members]) => {
    const isWhole = members.length > 1 && members.every((_, index) => ids.has(`${prefix}${index + 1}`));
    if (!isWhole) return members.map(([name, id]) => [name && `${name}: `, jobLink(id), " "]);
    const [[name]] = members;
    return [[name && `${arrayOf(name) ?? name}.*: `,
      h("a", {class: "id", href: address("jobs", {context_id: context, search: prefix})}, `${prefix}*`), " "]];
  }).flat();
}

const idLinks = (ids, job) => jobLinks(ids.map(id => [null, id]), job);

/** Labels and formats. A further option needs no entry: it is then shown by its name, with its plain value. */
const FORMATS = {
  priority: ["Priority"],
  run_at: ["Not before", dateAndTime],
  start_before: ["Start deadline", dateAndTime],
  after: ["Depends on", idLinks],
  is_condition: ["Is a condition"],
  is_list: ["Lists an array's items"],
  if_job: ["Condition", jobLink],
  skip_with: ["Skipped with", idLinks],
  item_from: ["Item from", ({job, index, max}) => [jobLink(job), ` (item ${index} of at most ${max})`]],
  on_failure: ["If a dependency fails"],
  strict: ["Strict"],
  always: ["Always runs"],
  allow_failure: ["May fail"],
  limit: ["Limit", describeLimit],
  unique: ["Unique key", ({key}) => key],
  max_attempts: ["Max attempts"],
  retry_on: ["Retry on", conditionsText],
  backoff: ["Backoff", describePauses],
  resources: ["Resources", resourcesText],
  require: ["Required labels", commas],
  directory: ["Directory"],
  stdin: ["Standard input", upload],
  inputs: ["Input files", upload],
  args: ["Arguments", texts => texts.map(text => [h("code", {}, JSON.stringify(text)), " "])],
  artifacts: ["Artifacts", commas],
  input_from: ["Input from", (sources, job) => jobLinks(Object.entries(sources), job)],
  secret_env: ["Secrets", secrets => commas(Object.entries(secrets).map(([variable, name]) => `${name} as ${variable}`))],
};

/** Returns the label of a job's option, and its value for display. */
export function describeOption(name, job) {
  const [label = name[0].toUpperCase() + name.slice(1).replaceAll("_", " "), format = plainly] = FORMATS[name] ?? [];
  return [label, format(job[name], job)];
}

/** Returns the node's table of job options. */
export const loadOptions = async () => (await connection.call("node.features")).job_options;

/** Whether a job waits for its time, or for its next attempt. */
export const isTimed = job => job.status === "queued" && new Date(job.not_before ?? 0) > Date.now();

/** When such a job starts. */
export const timedStart = job =>
  [job.attempt ? `attempt ${job.attempt + 1} starts ` : "starts ", until(job.not_before)];
