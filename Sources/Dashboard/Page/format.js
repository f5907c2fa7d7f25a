// How times, states and reasons are written.

import {h} from "./dom.js";
import {plainText} from "./terminal.js";

/** A relative time that `tick` updates, with the exact time as its tooltip. */
export function ago(at) {
  if (!at) return "";
  return h("time", {datetime: at, title: new Date(at).toLocaleString()}, sinceNow(at));
}

/** Like `ago`, for a time in the future. */
export const until = at =>
  h("time", {datetime: at, title: new Date(at).toLocaleString(), class: "until"}, fromNow(at));

setInterval(() => {
  if (document.hidden) return;
  for (const element of document.querySelectorAll("time")) {
    const text = element.className === "until" ? fromNow(element.dateTime) : sinceNow(element.dateTime);
    if (element.textContent !== text) element.textContent = text;
  }
}, 5000);

function sinceNow(at) {
  const seconds = (Date.now() - new Date(at)) / 1000;
  return seconds < 5 ? "just now" : `${span(Math.max(10, seconds))} ago`;
}

function fromNow(at) {
  const seconds = (new Date(at) - Date.now()) / 1000;
  return seconds < 10 ? "in a moment" : `in ${span(seconds)}`;
}

/** A span of time in one unit, or two where one would say little. */
export function span(seconds) {
  if (seconds < 10) return `${Math.max(0, seconds).toFixed(1)} s`;
  if (seconds < 60) return `${Math.round(seconds)} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  if (seconds < 129600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

/** Like `span`, but with at least two digits, so that durations can be compared. */
export function preciseSpan(seconds) {
  if (seconds < 1) return `${Math.round(Math.max(0, seconds) * 1000)} ms`;
  const [unit, length] = seconds < 5400 ? ["min", 60] : seconds < 129600 ? ["h", 3600] : ["days", 86400];
  return seconds >= length && seconds < 10 * length ? `${(seconds / length).toFixed(1)} ${unit}` : span(seconds);
}

/** A setting's duration, which must not be rounded. */
export const exactSpan = seconds =>
  seconds % 3600 === 0 ? `${seconds / 3600} h` : seconds % 60 === 0 ? `${seconds / 60} min` : `${seconds} s`;

/** An exact interval as people say it: `every hour`, `every 7 days`, `every 1 hour 30 minutes`. */
export function every(seconds) {
  const units = [["day", 86400, Infinity], ["hour", 3600, 24], ["minute", 60, 60], ["second", 1, 60]];
  const parts = units.map(([unit, length, limit]) => [Math.floor(seconds / length) % limit, unit]).filter(([number]) => number);
  return `every ${parts.length === 1 && parts[0][0] === 1 ? parts[0][1] : parts.map(part => count(...part)).join(" ")}`;
}

/** How long something took, or has taken until now. */
export const took = (from, to) => from ? preciseSpan(((to ? new Date(to) : Date.now()) - new Date(from)) / 1000) : "";

/** `1 job`, `2 jobs`. */
export const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

/** Names in a sentence: the first five, and how many more there are. */
export const someOf = names =>
  names.slice(0, 5).join(", ") + (names.length > 5 ? ` and ${names.length - 5} more` : "");

/** A state, in its colour and with its sign. */
export const state = name => h("span", {class: `state ${name}`}, name === NOT_RUN ? "not run" : name);

/** Shown instead of `failed` for a job that never started, because a dependency failed or it was stopped. */
export const NOT_RUN = "not-run";

export const stateOf = job => job.not_run ? NOT_RUN : job.skipped ? "skipped" : job.status;

/** The result of a completed condition, "true" or "false", from `job.get`. */
export const decisionOf = job => job.is_condition && job.status === "completed" && !job.skipped ? job.result?.success : undefined;

/** The state of a step, or its result if it is a condition. */
export const stepState = (name, decision) => decision ? h("span", {class: "state decided"}, decision) : state(name);

/** Whether an event is the end of a skipped job. Its reason says so, and why. */
export const isSkip = ({event, attempt, reason}) => event === "job.completed" && !attempt && Boolean(reason);

/** A run's `HERO_SCHEDULED_AT`. It keeps its offset, because the browser's zone could give another date. */
export const scheduledTime = text => h("span", {class: "scheduled", title: text},
  text.replace(/^(.{10})T(\d\d:\d\d)(?::00|(:\d\d))([+-]\d\d:\d\d)$/, "$1 $2$3 UTC$4").replace("UTC+00:00", "UTC"));

export const executedBy = ({node, worker}) => worker ? `worker ${worker}` : node;

/** A reason without colours. Events of 0.1.0 have spaces for their escapes; a reset gives such sequences away. */
export const plainReason = text => plainText(/ \[(0|39)m/.test(text) ? text.replaceAll(/ \[\d[\d;]*m/g, "") : text);

/** The first line of a reason, for lists. */
export function firstLine(text = "") {
  const lines = plainReason(text).split("\n").filter(line => line.trim());
  return lines.length > 1 ? `${lines[0]} … ${lines.at(-1)}` : lines[0] ?? "";
}

export const jobAddress = id => `#/job/${encodeURIComponent(id)}`;

export const scheduleAddress = name => `#/schedules/${encodeURIComponent(name)}`;

export const serviceAddress = name => `#/services/${encodeURIComponent(name)}`;

export const runnerAddress = name => `#/runners/${encodeURIComponent(name)}`;

export const releaseNote = ({release}) => release && h("small", {class: "note"}, `release ${release}`);

export const templateLink = name => h("a", {href: `#/templates/${encodeURIComponent(name)}`}, name);

/** What an edit of an applied definition has to say first. */
export const applyWarning = owner => `Applied from the file named “${owner}”. Applying it again reverts edits made here.`;

/** Names the applied file that owns a definition, if any. */
export const ownerNote = ({owner}) => owner && h("small", {class: "note", title: applyWarning(owner)}, `applied from ${owner}`);

export const jobLink = id => h("a", {href: jobAddress(id), class: "id"}, id);

/** The table cell of a command or task name. */
export const command = text => h("td", {class: "command"}, h("code", {class: "line", title: text}, text));

/** A number with thousands separators. */
export const digits = number => number.toLocaleString("en");

/** A number of bytes in a suitable unit. */
export function size(bytes) {
  const power = [4, 3, 2, 1].find(each => bytes >= 1024 ** each);
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${" KMGT"[power]}iB` : count(bytes, "byte");
}

/** A time as the value of a `datetime-local` input; empty if it is missing or invalid. */
export function localTime(at) {
  const time = new Date(at);
  return new Date(time - time.getTimezoneOffset() * 60000).toJSON()?.slice(0, 16) ?? "";
}

/** A member's own dashboard. What members say of themselves is checked before it becomes a link. */
export function nodeLink(api, text = api) {
  const match = /^(https:\/\/)?([\w.-]+|\[[\da-f:.]+\]):\d+$/i.exec(api);
  return match ? h("a", {href: match[1] ? api : `http://${api}`, rel: "noreferrer"}, text) : text;
}
